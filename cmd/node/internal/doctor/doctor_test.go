package doctor

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/membership"
)

func wantVerdicts(t *testing.T, what string, checks []Check, want ...Verdict) {
	t.Helper()
	if got := xslices.Map(checks, func(c Check) Verdict { return c.Verdict }); !slices.Equal(got, want) {
		t.Errorf("%s: the findings are %+v, want the verdicts %v", what, checks, want)
	}
	for _, c := range checks {
		if (c.Verdict == Warning || c.Verdict == Problem) && c.Action == "" {
			t.Errorf("%s: %+v has no next step", what, c)
		}
	}
}

func TestHangingCheckIsAProblemAndHidesNoOtherCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fine := probe{"fine", func(context.Context) []Check { return []Check{ok("fine", "fine")} }}
		hangs := probe{"hangs", func(context.Context) []Check {
			<-t.Context().Done()
			return nil
		}}

		checks := runAll(t.Context(), time.Second, []probe{fine, hangs, fine})

		wantVerdicts(t, "runAll", checks, OK, Problem, OK)
	})
}

func TestEveryLimitOfTheAPIHasItsOwnNextStep(t *testing.T) {
	for number, name := range pb.Usage_Bound_name {
		if number != 0 && limitActions[pb.Usage_Bound(number)] == "" {
			t.Errorf("limitActions is missing %s", name)
		}
	}
}

func TestLimitIsReportedBeforeItIsReached(t *testing.T) {
	for used, want := range map[int64]Verdict{79: OK, 80: Warning, 100: Problem} {
		wantVerdicts(t, "usage", rateUsage([]*pb.Usage{{Bound: pb.Usage_BOUND_KEYS, Used: used, Limit: 100}}), want)
	}
}

func TestFullDiskIsReportedBeforeAWriteFails(t *testing.T) {
	checks := []Check{rateSpace(2<<30, -1), rateSpace(500<<20, 1000), rateSpace(10<<20, 1000), rateSpace(2<<30, 5)}
	wantVerdicts(t, "space", checks, OK, Warning, Problem, Problem)
}

func TestBitcoinNodeNeedsPeersExceptOnRegtest(t *testing.T) {
	tip := chain.BlockID{Height: 7}
	connected, alone := chain.RelayPolicy{}, chain.RelayPolicy{HasNoPeers: true}

	checks := []Check{rateTip(tip, connected, false), rateTip(tip, alone, false), rateTip(tip, alone, true)}

	wantVerdicts(t, "with peers, without, and without on regtest", checks, OK, Warning, OK)
}

func TestFeesAreGreenOnlyWithAnEstimateAndWithTRUC(t *testing.T) {
	good := chain.RelayPolicy{EnforcesTRUC: true, FeeRate: 500}
	bad := chain.RelayPolicy{}
	wantVerdicts(t, "estimate", []Check{rateEstimate(good), rateEstimate(bad)}, OK, Warning)

	wallets := map[Verdict]*pb.WalletStatus{
		OK:      {FeeRateSatPerKvb: 1000, UsesTruc: true},
		Warning: {FeeRateSatPerKvb: 1000},
		Skipped: nil,
	}
	for want, wallet := range wallets {
		wantVerdicts(t, "pinning", []Check{ratePinning(good, wallet), ratePinning(bad, wallet)}, want, Warning)
	}
}

func TestMissingMembersAreAProblemOnlyAfterSetup(t *testing.T) {
	silent := []*target{{name: "bob", err: errors.New("connection refused")}}
	wantVerdicts(t, "nobody answers a new member", rateDials(silent, false), Warning, Warning)
	wantVerdicts(t, "nobody answers a member that has run", rateDials(silent, true), Warning, Problem)
}

func TestUnreadableTermsAreAssumedToHoldFunds(t *testing.T) {
	dc := doctorContext{charter: &membership.Charter{Network: "mainnet"}}
	dc.Dir = t.TempDir()
	wantVerdicts(t, "no backup, and no terms", dc.checkBackup(t.Context()), Warning)

	dc.charter.Modules = []membership.ModuleSpec{{Name: "chain", Version: 1, Params: []byte("?")}}
	wantVerdicts(t, "no backup, and unreadable terms", dc.checkBackup(t.Context()), Problem)
}

func TestFailureThatTheDaemonAlsoSeesIsReportedOnce(t *testing.T) {
	node := rateDiagnosis(&pb.Diagnosis{Level: pb.Diagnosis_LEVEL_PROBLEM, Kind: "bitcoin_node", Action: "act"})
	theft := rateDiagnosis(&pb.Diagnosis{Level: pb.Diagnosis_LEVEL_PROBLEM, Kind: "unrecognized_spend", Action: "act"})

	down := withoutRepeats([]Check{problem("bitcoin node", "down", "start it"), node, theft})
	up := withoutRepeats([]Check{ok("bitcoin node", "synced"), node})

	wantVerdicts(t, "a node that's down, and a theft", down, Problem, Problem)
	wantVerdicts(t, "a node that only the daemon can't use", up, OK, Problem)
}

func TestUpkeepIsNeverTheLikelyCause(t *testing.T) {
	upkeep := []Check{problem(copyCheck, "", ""), problem(backupCheck, "", ""), warning("member", "", "")}
	if cause, ok := (Report{Checks: upkeep}).LikelyCause(); ok {
		t.Errorf("the likely cause of upkeep is %q, want none", cause.Name)
	}

	halted := Report{Checks: append(upkeep, problem("health", "", ""), problem("limit", "", ""))}
	if cause, _ := halted.LikelyCause(); cause.Name != "health" {
		t.Errorf("the likely cause during a halt is %q, want health", cause.Name)
	}
}

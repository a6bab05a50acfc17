package commands

import (
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/test/testutil/must"
)

func TestACopyOfAPayoutUnderAnotherPayoutIDGetsAWarning(t *testing.T) {
	propose := func(name, payoutID string, sat int64) *pb.Proposal {
		order := &pb.PayoutOrder{Payees: []*pb.Payee{{AmountSat: sat}}}
		payout := &pb.Proposal_CreatePayout{PayoutId: payoutID, Order: order}
		change := &pb.Proposal_CreatePayout_{CreatePayout: payout}
		return &pb.Proposal{Name: name, State: pb.Proposal_STATE_OPEN, Change: change}
	}
	p := propose("proposals/9", "week 10", 5000)
	open := []*pb.Proposal{p, propose("proposals/7", "Week  1O ", 5001), propose("proposals/8", "week 11", 6000), {}}
	payouts := []*pb.Payout{
		{Name: "payouts/wages", AmountSat: 5000, State: pb.Payout_STATE_PAID},
		{Name: "payouts/week-10", AmountSat: 5000, State: pb.Payout_STATE_CANCELED},
	}
	reviewer := responses{
		"GetProposal":   p,
		"ListProposals": &pb.ListProposalsResponse{Proposals: open},
		"ListPayouts":   &pb.ListPayoutsResponse{Payouts: payouts},
	}

	o := reviewer.execute(t, "", "proposal show 9").want(t, cli.ExitOK)
	got := strings.Split(o.stdout, "WARNING: ")[1:]
	if len(got) != 2 {
		t.Fatalf("the warnings are %q, want two", got)
	}
	if !strings.Contains(got[0], "proposal 7") {
		t.Errorf("the first warning is %q, want one about proposal 7", got[0])
	}
	if !strings.Contains(got[1], `"wages" has the same`) {
		t.Errorf("the second warning is %q, want one about wages", got[1])
	}

	member := responses{
		"GetStatus":     &pb.Status{Network: "regtest"},
		"Approve":       p,
		"ListProposals": &pb.ListProposalsResponse{Proposals: []*pb.Proposal{propose("proposals/7", "week-1", 5000)}},
	}

	// Anyone who submits a copy gets a warning instead of the suggestion to approve.
	for id, isCopy := range map[string]bool{"week-1": false, "week_1": true} {
		o = member.execute(t, "address,sats\n"+rescueAddress+",5000\n", "payout create - --id "+id).want(t, cli.ExitOK)
		if warns := strings.Contains(o.stderr, "BOTH"); warns != isCopy {
			t.Errorf("%s: warning = %t, want %t\n%s", id, warns, isCopy, o.stderr)
		}
		if advises := strings.Contains(o.stdout, "proposal approve"); advises == isCopy {
			t.Errorf("%s: advice to approve = %t, want %t\n%s", id, advises, !isCopy, o.stdout)
		}
	}
}

func TestARefusalIsUncertainWhileAnyProposalHasThePayoutID(t *testing.T) {
	check := &pb.CheckPayoutResponse{
		Refusal:      "above the limit",
		RefusalInfo:  &pb.ErrorInfo{Reason: pb.ErrorInfo_REASON_OUTCOME_UNKNOWN},
		OpenProposal: "proposals/7",
	}
	member := responses{"GetStatus": &pb.Status{Network: "regtest"}, "CheckPayout": check}
	for _, line := range []string{"payout create - --id a", "payout create - --id a --dry-run"} {
		member.execute(t, "address,sats\n"+rescueAddress+",5000\n", line).want(t, cli.ExitUnknown, "proposal show 7")
	}
}

// Another proposal may pay the same ID, so a refusal is only definite once the member has ruled that out.
func TestARefusalIsUncertainIfTheSecondCheckFails(t *testing.T) {
	refused := &pb.Proposal{Name: "proposals/7", State: pb.Proposal_STATE_REFUSED}
	member := responses{"GetStatus": &pb.Status{Network: "regtest"}, "Approve": refused, "GetProposal": refused}
	list := "address,sats\n" + rescueAddress + ",5000\n"
	tests := []struct {
		name          string
		workingChecks int32
		want          int
	}{
		{name: "both checks work", workingChecks: 2, want: cli.ExitRefused},
		{name: "the second check fails", workingChecks: 1, want: cli.ExitUnknown},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var checks atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				method := path.Base(req.URL.Path)
				if method == "CheckPayout" {
					if count := checks.Add(1); count > test.workingChecks {
						w.WriteHeader(http.StatusInternalServerError)
						return
					}
				}
				w.Header().Set("Content-Type", "application/proto")
				_, _ = w.Write(must.Get(proto.Marshal(member[method]))) // the command reports a broken connection
			}))
			defer server.Close()

			execute(t, "", list, "payout", "create", "-", "--id", "a", "--api", server.URL).
				want(t, test.want, "proposal 7 was refused")
		})
	}
}

func TestTheHintOfAnInvalidPayoutNamesTheCommand(t *testing.T) {
	const reason = pb.ErrorInfo_REASON_INVALID_ARGUMENT
	member := responses{
		"GetStatus":   &pb.Status{Network: "regtest"},
		"CheckPayout": &pb.CheckPayoutResponse{Refusal: "dust", RefusalInfo: &pb.ErrorInfo{Reason: reason}},
	}

	member.execute(t, "address,sats\n"+rescueAddress+",5000\n", "payout create - --id a").
		want(t, cli.ExitError, "run 'frostfed payout create --help'")
}

func TestANameThatTwoNodesHaveHadNeedsThePeerID(t *testing.T) {
	nodes := []*pb.Member{
		{Name: "members/old", DisplayName: "dave", Role: pb.Role_ROLE_DEPARTED},
		{Name: "members/new", DisplayName: "dave", Role: pb.Role_ROLE_PENDING},
	}
	member := responses{"ListMembers": &pb.ListMembersResponse{Members: nodes}}

	member.execute(t, "", "member remove dave").want(t, cli.ExitError, "multiple nodes are named")
	member.execute(t, "", "member remove new").want(t, cli.ExitError, "Vote to remove dave", "not confirmed")
}

func TestTheReviewOfASmallBumpShowsThatTheFeeRisesByHalf(t *testing.T) {
	bump := &pb.Proposal_BumpFee{FeeRateSatPerKvb: 10_004}
	member := responses{
		"GetProposal": &pb.Proposal{Change: &pb.Proposal_BumpFee_{BumpFee: bump}},
		"GetPayment":  &pb.Payment{Attempts: []*pb.Payment_Attempt{{FeeSat: 10_000, Weight: 4000}}},
	}

	member.execute(t, "", "proposal show 1").want(t, cli.ExitOK, `^new fee +about 0\.00015000 BTC`)
}

func TestAnApprovedCancellationIsNotTakenForASuccess(t *testing.T) {
	payment := &pb.Payment{Name: "payments/12", Purpose: "payday 3", Cancellation: pb.Cancellation_CANCELLATION_PENDING}
	member := responses{
		"Approve":       new(pb.Proposal),
		"GetPayment":    payment,
		"ListProposals": new(pb.ListProposalsResponse),
		"ListPayouts":   new(pb.ListPayoutsResponse),
		"ListPayments":  &pb.ListPaymentsResponse{Payments: []*pb.Payment{payment}},
	}

	member.execute(t, "", "payout list").want(t, cli.ExitOK, "payday 3")
	member.execute(t, "", "payout cancel --payment 12").want(t, cli.ExitOK, "may still be paid")

	payment.Cancellation = pb.Cancellation_CANCELLATION_FAILED
	member.execute(t, "", "payout cancel --payment 12 --wait").want(t, cli.ExitError, "too late")
}

func TestARefusedCancellationSaysWhatToDo(t *testing.T) {
	const pending = pb.Cancellation_CANCELLATION_PENDING
	wait := &pb.Wait{Reason: pb.Wait_REASON_CANCELLATION_REFUSED, EndingEvent: "3 operators bump payment 12"}
	payment := &pb.Payment{
		Name:         "payments/12",
		Cancellation: pending,
		Wait:         wait,
		Attempts:     []*pb.Payment_Attempt{{Txid: "newest", FeeSat: 100, Weight: 400}},
		NodeAnswer:   &pb.NodeAnswer{Txid: "newest", Refusal: "insufficient fee"},
	}
	member := responses{
		"Approve":       new(pb.Proposal),
		"ListProposals": new(pb.ListProposalsResponse),
		"GetPayment":    payment,
		"GetPayout": &pb.Payout{
			Name:         "payouts/a",
			State:        pb.Payout_STATE_PAYING,
			Cancellation: pending,
			Waits:        []*pb.Wait{wait},
			Parts:        []*pb.Payout_Part{{State: pb.Payout_STATE_PAYING, Payment: payment.Name}},
		},
	}

	bumps := []string{"bump a --fee-rate 9 --wait", "bump --payment 12 --fee-rate 9 --wait"}
	for _, args := range append([]string{"cancel a", "cancel --payment 12 --wait", "show a --wait"}, bumps...) {
		member.execute(t, "", "payout "+args).want(t, cli.ExitUnknown, wait.EndingEvent, "payout bump --payment")
	}

	// A higher fee doesn't help with a permanent rejection.
	wait.Reason = pb.Wait_REASON_TRANSACTION_REJECTED
	for _, args := range []string{"cancel a", "cancel --payment 12"} {
		member.execute(t, "", "payout "+args).want(t, cli.ExitUnknown, wait.EndingEvent, "FrostfedTransactionRejected")
	}

	payment.Wait = nil
	payment.NodeAnswer.Refusal = ""
	for _, args := range bumps {
		member.execute(t, "", "payout "+args).want(t, cli.ExitOK, "newest")
	}
}

func TestAPartialCancellationIsNotTakenForAPayment(t *testing.T) {
	payout := &pb.Payout{
		Name:         "payouts/a",
		State:        pb.Payout_STATE_PAYING,
		Cancellation: pb.Cancellation_CANCELLATION_PARTIAL,
	}
	member := responses{"Approve": new(pb.Proposal), "GetPayout": payout}

	member.execute(t, "", "payout show a").want(t, cli.ExitOK, "in time for ONLY SOME ROWS")
	member.execute(t, "", "payout cancel a").want(t, cli.ExitUnknown, "in time for only some rows")

	payout.Cancellation = pb.Cancellation_CANCELLATION_FAILED
	member.execute(t, "", "payout cancel a").want(t, cli.ExitError, "too late")
}

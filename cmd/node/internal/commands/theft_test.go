package commands

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/thief"
)

// TestEveryAddressIsWithheldOrFlaggedAfterATheft checks rule wallet-10.
func TestEveryAddressIsWithheldOrFlaggedAfterATheft(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000)),
		frostfedtest.WithPool(funds.DefaultPoolTerms()))
	all := terminalsOf(t, c)
	alice := all[0]
	must.Get(funds.PoolOf(c.Member("member1")).Address(t.Context()))

	const warning = "keys may be stolen"
	commands := []string{"wallet address --list", "wallet descriptor", "bond status", "pool status", "pool address"}
	federation := must.Get(c.Member("member1").Status(t.Context())).Federation
	fromMirrors := []string{"pool", "address", "--json", "--federation", federation.String()}
	for _, operator := range all {
		fromMirrors = append(fromMirrors, "--mirror", filepath.Join(operator.dir, "public"))
	}
	c.Regtest().SetTime(time.Now()) // or the statements would be old
	c.Mine(1)

	wantWarnings := func(want bool) {
		t.Helper()
		inJSON := map[bool]string{false: `"addressWarning":""`, true: warning}
		addressCode := map[bool]int{false: cli.ExitOK, true: cli.ExitError}[want]
		kit.Eventually(t, "the mirrors agree", func(context.Context) error {
			o := execute(t, "", "", fromMirrors...)
			if o.code != addressCode || !strings.Contains(o.stdout, inJSON[want]) {
				return errors.New(o.stdout + o.stderr)
			}
			return nil
		})
		for _, command := range commands {
			code := cli.ExitOK
			if command == "pool address" {
				code = addressCode
			}
			if got := alice.run(command, code).stderr; strings.Contains(got, warning) != want {
				t.Errorf("%s printed %q on stderr, want warning = %t", command, got, want)
			}
			if got := alice.run(command+" --json", code).stdout; strings.Contains(got, warning) != want {
				t.Errorf("%s --json printed %s, want warning = %t", command, got, want)
			}
		}
	}
	wantWarnings(false)

	theft := thief.New(c, c.Names()).Steal(t, c.Fund(50_000), 50_000)
	alice.run("wallet address", cli.ExitError, "FrostfedUnrecognizedSpend")
	wantWarnings(true)
	alice.run("status", cli.ExitError, "FrostfedUnrecognizedSpend")

	for _, operator := range all {
		got := operator.run("admin resume --yes --after "+theft.TxID(), cli.ExitOK).stderr
		if !strings.Contains(got, "If the keys are stolen") {
			t.Errorf("admin resume --after printed %q on stderr, want a warning", got)
		}
	}
	alice.until("wallet address", "^bcrt1")
	alice.run("status", cli.ExitOK)
	wantWarnings(false)

	for _, late := range []string{theft.TxID(), cli.Short(theft.TxID())} {
		alice.run("admin resume --yes --after "+late, cli.ExitOK, "already voted to resume")
	}
	alice.run("admin resume --yes --after "+strings.Repeat("ab", 32), cli.ExitError, "nothing to resume")
}

// The log keeps working after a theft, so the health check alone would pass.
func TestStatusFailsAfterATheftOrALocalFault(t *testing.T) {
	tests := map[string]struct {
		kind string
		want int
	}{
		"an unrecognized spend":    {kind: wallet.WaitUnrecognizedSpend, want: cli.ExitError},
		"a spend of the reserve":   {kind: bonds.WaitStateSpent, want: cli.ExitError},
		"a problem without a loss": {kind: "paused", want: cli.ExitOK},
		"a failed validator":       {kind: "validator_failed", want: cli.ExitNotReady},
		"a dropped final block":    {kind: "deep_reorganization", want: cli.ExitNotReady},
		"a wrong clock":            {kind: "own_clock", want: cli.ExitNotReady},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			problem := &pb.Diagnosis{Level: pb.Diagnosis_LEVEL_PROBLEM, Kind: test.kind, Cause: "the cause"}
			status := &pb.Status{Healthy: true, Diagnoses: []*pb.Diagnosis{problem}}
			r := responses{"CheckHealth": &pb.CheckHealthResponse{Healthy: true, Status: status}}

			for _, line := range []string{"status", "status --json"} {
				got, _ := r.record(t, "", line)
				got.want(t, test.want, "the cause")
			}
		})
	}
}

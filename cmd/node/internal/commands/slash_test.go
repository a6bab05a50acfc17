package commands

import (
	"errors"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/membership"
)

// TestSlashingFailsOnceItIsTooLate checks rule bonds-5 for every way to escape the penalty, and every way to vote.
func TestSlashingFailsOnceItIsTooLate(t *testing.T) {
	level.Need(t, level.CI)
	const slash = "member remove member3 --slash --weaken --yes"
	const tooLate = "member3 was not slashed"
	terms := funds.DefaultBondTerms(1_000_000)
	terms.LeaveTimeout = 2
	tests := []struct {
		name    string
		members int
		escape  func(*frostfedtest.Cluster, []terminal)
	}{
		{"leaves", 5, func(c *frostfedtest.Cluster, _ []terminal) { c.Leave("member3") }},
		{"is removed without the penalty", 3, func(c *frostfedtest.Cluster, _ []terminal) { c.Remove("member3") }},
		{"is departing", 5, func(c *frostfedtest.Cluster, all []terminal) {
			c.Stop("member5") // the handover waits for every member that stays
			all[2].run("member leave --yes", cli.ExitOK)
		}},
		{"has left but keeps its seat", 3, func(_ *frostfedtest.Cluster, all []terminal) {
			all[2].run("member leave --yes", cli.ExitOK)
		}},
		{"keeps its seat beyond the leave timeout", 3, func(c *frostfedtest.Cluster, all []terminal) {
			all[2].run("member leave --yes", cli.ExitOK)
			c.Mine(int(terms.LeaveTimeout))
		}},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, test.members, frostfedtest.WithBonds(terms))
			all := terminalsOf(t, c)
			alice, bob := all[0], all[1]
			number := alice.proposalOf(alice.run(slash, cli.ExitOK))

			test.escape(c, all)
			bob.until("member list", "^member3 .*(depart|leav|left)")

			bob.run(slash, cli.ExitError, tooLate)
			bob.run(slash+" --no-vote", cli.ExitError, tooLate)
			if got := bob.exec("", "proposal approve --weaken --yes "+number); got.code == cli.ExitOK {
				t.Errorf("approving by number succeeded:\n%s", got.stdout)
			}
			err := funds.BondsOf(c.Member("member2")).RemoveAndSlash(t.Context(), 1, "member3")
			if !errors.Is(err, membership.ErrDeparting) || !strings.Contains(err.Error(), tooLate) {
				t.Errorf("RemoveAndSlash = %v, want ErrDeparting with %q", err, tooLate)
			}
		})
	}
}

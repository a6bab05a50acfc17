package commands

import (
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestAQuorumOverridesItsLimitsOneOperatorAtATime checks rule policy-2.
func TestAQuorumOverridesItsLimitsOneOperatorAtATime(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 4, frostfedtest.WithBitcoin())
	for _, m := range c.Members() {
		must.Do(t, funds.WalletOf(m).SetLimits(t.Context(), funds.Limits{Spend: 10_000}))
	}
	all := terminalsOf(t, c)
	alice, bob, carol := all[0], all[1], all[2]
	create := "payout create --id cold --amount 10001sat --to " + firstPayee

	alice.run(create, cli.ExitRefused, "per-spend limit", "hint: .*--override")
	alice.run(create+" --dry-run", cli.ExitRefused, "per-spend limit")
	alice.run(create+" --dry-run --override", cli.ExitOK)
	alice.run(create+" --no-vote --override", cli.ExitUsage)
	number := alice.proposalOf(alice.run(create+" --override", cli.ExitOK, `^Next, .*approve \d+ --override'`))

	// The others don't vote by themselves, even after an ordinary approval. They tell their operators what to do.
	approve := "proposal approve " + number
	bob.until("proposal show "+number, "^Vote with 'frostfed "+approve+" --override'")
	bob.until("status", "exceeds this node's limits")
	bob.run(approve+" --yes", cli.ExitOK, "^yes +member1$", "^your vote waits +until the operator overrides",
		"^You haven't voted yet.*'frostfed "+approve+" --override'")

	bob.run(approve+" --yes --override", cli.ExitOK, "^yes +.*member2", "bypasses .* validator")
	carol.run(create+" --override", cli.ExitOK)
	alice.until("payout show cold", "^state +queued")
}

func TestAQuorumOverridesTheRefusalOfARestRow(t *testing.T) {
	t.Parallel()
	all := terminalsOf(t, newCluster(t, 4, frostfedtest.WithBitcoin()))
	alice, bob, carol := all[0], all[1], all[2]
	create := "payout create --id last " + alice.file("address,sats\n"+firstPayee+",rest\n")

	alice.run(create, cli.ExitRefused, "policy.allow", "hint: .*--override")
	number := alice.proposalOf(alice.run(create+" --override", cli.ExitOK))
	bob.until("proposal show "+number, "^your vote waits +until the operator overrides")

	bob.run(create+" --override", cli.ExitOK)
	carol.run(create+" --override", cli.ExitOK)
	alice.until("payout show last", "^state +queued")
}

package commands

import (
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
)

func TestBatchedPayoutsShowTheirReceipts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin(), libtest.Allow("batch"))
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]
	c.Fund(10_000_000)
	create := "payout create --to " + firstPayee + " --amount 50000sat --id "

	number := alice.proposalOf(alice.run(create+"a --batch", cli.ExitOK))
	bob.until("proposal show "+number, "^batch +it asks to wait for the next block")
	bob.run("proposal list", cli.ExitOK, "to 1 address, batched")
	bob.run(create+"a --dry-run", cli.ExitOK, "only one of them asks to be batched")
	bob.run(create+"a --batch", cli.ExitOK)
	together(all, create+"b --batch")
	alice.until("payout show b", "^waiting +until the next block")
	alice.run("payout create --id all --batch --amount rest --to "+firstPayee, cli.ExitUsage, "can't be batched")

	c.Mine(1)
	txid := c.AwaitBroadcast()[0].TxHash().String()
	c.Mine(1)

	for id, output := range map[string]string{"a": ":0", "b": ":1"} {
		shown := bob.run("payout show "+id, cli.ExitOK).stdout
		fee := bob.capture(shown, firstPayee+` +0.00050000 +(\S+) +\d+ +`+txid+output)
		bob.run("wallet history", cli.ExitOK, `payout +- +0.00050000 +`+fee+` +\S+ +`+id)
		bob.run("wallet history --csv", cli.ExitOK, ",0.00050000,"+fee+","+id+",,"+firstPayee+",.*,"+txid+output)
	}
}

func TestBatchingIsRefusedByDefault(t *testing.T) {
	t.Parallel()
	alice := terminalsOf(t, newCluster(t, 2, frostfedtest.WithBitcoin()))[0]

	alice.run("payout create --id a --batch --amount 50000sat --to "+firstPayee, cli.ExitRefused,
		"policy.allow", "hint: .*without batching")
}

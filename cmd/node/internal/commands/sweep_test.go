package commands

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
)

func TestSweepIsExplainedAndOldAddressesAreMarked(t *testing.T) {
	t.Parallel()
	const (
		sweepNote   = "A sweep is moving funds to the federation's own current key"
		addressNote = "give payers new addresses"
		listNote    = "Don't hand out old or retired addresses"
	)
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	all := terminalsOf(t, c)
	alice := all[0]
	wantNone := func(command string, notes ...string) {
		t.Helper()
		out := alice.run(command, cli.ExitOK).stdout
		for _, note := range notes {
			if strings.Contains(out, note) {
				t.Errorf("%s says %q, want it absent:\n%s", command, note, out)
			}
		}
	}

	old := strings.TrimSpace(alice.run("wallet address --request-id invoice", cli.ExitOK).stdout)
	c.Send(old, 100_000_000)
	c.Mine(6)
	c.Send(old, 50_000_000)
	c.Mine(1)
	alice.run("wallet balance", cli.ExitOK, "^total +1.50000000 BTC", "^spendable +1.00000000", "^immature +0.50000000")
	wantNone("wallet balance", sweepNote, addressNote)
	wantNone("wallet address --list", listNote)
	c.Mine(5)

	together(all, "key rotate --wait", "have new shares")
	c.AwaitBroadcast()
	for _, command := range []string{"wallet balance", "status --timeout 1m"} {
		alice.until(command, sweepNote).want(t, cli.ExitOK, "^total +1.50000000 BTC", "^spendable +0.00000000 BTC",
			"^reserved +1.50000000 BTC", `^  sweep +1.4999\d+ BTC`, addressNote)
	}
	wantNone("wallet balance", "  change")
	alice.run("payout list", cli.ExitOK, "sweep of 2 UTXOs +pending", sweepNote)
	alice.run("wallet address --list", cli.ExitOK, old+` +old +member1 +in block \d+`, listNote)
	retry := alice.run("wallet address --request-id invoice", cli.ExitOK, old)
	if !strings.Contains(retry.stderr, "is old") {
		t.Errorf("an old address was printed without a warning: %q", retry.stderr)
	}

	// The reminder outlasts the sweep, and ends with the member's own first new address.
	c.Mine(1)
	bobs := strings.TrimSpace(all[1].run("wallet address", cli.ExitOK).stdout)
	alice.until("wallet address --list", bobs)
	alice.run("wallet balance", cli.ExitOK, `^spendable +1.4999\d+ BTC`, addressNote)
	fresh := strings.TrimSpace(alice.run("wallet address", cli.ExitOK).stdout)
	alice.run("wallet address --list", cli.ExitOK, old+" +old", fresh+" +current +member1 +not yet")
	wantNone("wallet balance", sweepNote, addressNote)
}

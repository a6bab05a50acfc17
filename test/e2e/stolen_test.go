package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestOperatorsSaveTheRestFromAThief checks rule wallet-10. A thief with t backups spends from the current key. The
// status points the operators to a rescue, which saves the rest of the treasury and all bonds.
func TestOperatorsSaveTheRestFromAThief(t *testing.T) {
	level.Need(t, level.Long)
	if _, err := kit.FindBitcoind(); err != nil {
		t.Skip(err)
	}
	f := newFederation(t)
	d := &drill{federation: f, tracker: newTracker(t, f.Node), safe: t.TempDir()}
	d.createFederation()
	d.deposit(d.admit("erin", []string{"alice", "bob", "carol"}, "--replace", "dave"))
	d.awaitBonds("alice", "bob", "carol", "erin")
	d.member("dave").Kill()
	d.mineWhileShown("returning")

	// The thief empties the treasury, but misses a later deposit.
	const rest bitcoin.Sat = 20_000_000
	address := d.address("wallet", "address")
	d.destination = "thief"
	d.rescueTreasury()
	d.pay(address, rest)
	d.Node.Mine(t, 1)

	kit.Eventually(t, "the status names the key and the procedure", func(context.Context) error {
		shown := fmt.Sprint(d.member("alice").Try("status"))
		if !strings.Contains(shown, "from treasury/2") || !strings.Contains(shown, "FrostfedUnrecognizedSpend") {
			return fmt.Errorf("the status is %s", shown)
		}
		return nil
	})

	g := d.guide("rescue.md", rescuers...)
	for _, m := range d.Running() {
		m.Run(strings.Fields(g.command("^frostfed admin"))[1:]...)
	}
	d.destination = "treasury"
	d.rescueTreasury()
	g.follow("^frostfed rescue bond descriptors")
	g.scan("bond-scan.json")
	g.run(d.planCommand(g, "^frostfed rescue bond plan"))
	d.sign(g, "^frostfed rescue sign bonds")
	g.follow("^frostfed rescue finish bonds")
	for _, m := range d.Members {
		if _, err := m.Try("wallet", "balance"); err == nil {
			t.Errorf("%s is still running, so a bond renewal could void the signed refunds", m.Name)
		}
	}
	g.follow("bonds-1/.*sendrawtransaction")
	d.Node.Mine(t, 1)

	end := d.follow()
	saved := end.at(t, daemons.Payee("treasury"))
	if saved < rest {
		t.Errorf("the operators saved %d sat, want %d plus the fee reserve", saved, rest)
	}
	accounted := saved + end.fees + end.at(t, daemons.Payee("thief"))
	for _, m := range d.Members {
		refund := end.at(t, daemons.Payee(m.Name))
		if refund < drillBond-ownerFee {
			t.Errorf("%s has %d sat, want its bond of %d minus one fee", m.Name, refund, drillBond)
		}
		accounted += refund
	}
	if accounted != end.total {
		t.Errorf("%d sat are still within the thief's reach", end.total-accounted)
	}
}

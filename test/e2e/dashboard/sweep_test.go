package dashboard

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/browser"
)

func TestSweepIsExplainedAndOldAddressesAreMarked(t *testing.T) {
	const (
		sweepNote   = "A sweep is moving funds to the federation’s own current key"
		addressNote = "give payers new addresses"
	)
	p := newPage(t, frostfedtest.WithBitcoin())
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("New address")
	paid := p.reserveAddress("shop")
	p.confirm("Close")
	unpaid := p.reserveAddress("donations")
	p.confirm("Close")
	p.cluster.Send(paid, 1_000_000_000)
	p.cluster.Mine(6)
	p.AwaitText("Spendable 10.00000000")
	p.WantNoText(sweepNote, addressNote, unpaid)

	offered := p.reserveAddress("left open")

	p.cluster.Add()
	p.cluster.AwaitBroadcast()
	p.awaitDialog("don’t hand out this address")
	p.WantNoText(offered)
	p.confirm("Close")
	p.AwaitText(sweepNote, addressNote, "Sweep of 1 UTXO Pending", "Total balance 10.00000000",
		"Sweep moving to the federation’s current key 9.9999", "No approved payouts yet",
		"Reserve a new address for each payment")
	p.WantNoText("Cancel", "Change returns", unpaid)
	p.CheckLayout("sweep")

	// The reminder stays after the sweep, until the first new address is created.
	p.cluster.Mine(1)
	p.AwaitText("Spendable 9.9999", addressNote)
	p.await(`!document.querySelector('#sweeps')`)
	fresh := p.reserveAddress("shop, new")
	p.confirm("Close")
	p.await(`!document.querySelector('#new-addresses')`)

	p.Click("All addresses")
	p.AwaitText(paid+" Old", unpaid+" Old", fresh+" Current", "Paid in block", "Don’t hand out old")
	if first := browser.Eval[string](p.Browser, `document.querySelector('dialog li .mono').innerText`); first != fresh {
		t.Errorf("the list starts with %s, want the newest address, %s", first, fresh)
	}
	p.CheckLayout("addresses")
}

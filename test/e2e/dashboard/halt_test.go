package dashboard

import (
	"context"
	"testing"
	"time"

	"github.com/btcsuite/btcd/txscript/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
)

const unseenPauses = "can’t see each other’s new ones"

// TestHaltedDashboardSaysWhatWasPaid checks rules wallet-20 and replica-6 with two members down and a payout in flight.
func TestHaltedDashboardSaysWhatWasPaid(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.cluster.Fund(100_000_000)
	p.approve(p.propose("alice", payout(t, "rent", 1_000_000)), "alice", "bob", "carol")
	p.cluster.AwaitBroadcast()
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("rent Paying", "unconfirmed", "Cancel…")
	p.WantNoText("not in the log yet", unseenPauses)

	p.cluster.Stop("carol")
	p.cluster.Stop("dave")
	p.AwaitText("Halted.", "This node not paused")
	_, err := p.cluster.Regtest().Mine(6, []byte{txscript.OP_TRUE})
	p.check("mine", err)
	p.AwaitText("rent Confirmed by your Bitcoin node", "(6 confirmations)")
	p.WantNoText("unconfirmed", "Cancel…", "bump")

	p.AwaitText("can’t reserve or list addresses")
	p.WantNoText("New address…", "All addresses…")

	// Bob is connected, but his pause can't reach Alice without the log.
	_, err = p.cluster.Server("bob").Client().Pause(t.Context(), new(pb.PauseRequest))
	p.check("pause", err)
	p.AwaitText(unseenPauses)
	p.Click("Pause signing")
	p.awaitDialog(unseenPauses)
	p.CheckLayout("halted-pause")
	p.confirm("Close")

	// The call can't succeed during the halt, so it runs until the payout is listed.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	request := &pb.ApproveRequest{Proposal: payout(t, "<b>limbo</b>", 2_000_000)}
	api := p.cluster.Server("alice").Client()
	go func() { _, _ = api.Approve(ctx, request) }() // fails once it's canceled
	p.AwaitText("not in the log yet", `as "<b>limbo</b>"`, "They can still enter the log", "A restart may drop them")
	cancel()
	p.CheckLayout("halted-payouts")

	p.cluster.Start("carol")
	p.AwaitText(`Pay "<b>limbo</b>"`, "6 confirmations", "bob is paused", "New address…")
	p.WantNoText(unseenPauses)
	p.await(`!document.querySelector('#submissions')`)
	p.await(`!document.querySelector('#payouts').innerText.includes('your Bitcoin node')`)
}

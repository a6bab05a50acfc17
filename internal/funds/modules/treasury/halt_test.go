package treasury_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// halt stops two of the four members.
func (w *world) halt() {
	w.Members[2].Stop()
	w.Members[3].Stop()
}

// look lets the members read their nodes while the log is halted.
func (w *world) look() {
	w.sync()
	w.Run(chainstate.SurveyDelay)
}

// newestTx returns the transaction that was last broadcast for a payout.
func (w *world) newestTx(id string) *wire.MsgTx { return w.market.Tx(w.payment(id).Newest().TxID) }

// mineOnly mines a block with just this transaction, without telling the members.
func (w *world) mineOnly(tx *wire.MsgTx) {
	w.t.Helper()
	if _, err := w.market.MineBlock(market.Template{Txs: []*wire.MsgTx{tx}, IgnoreMempool: true}); err != nil {
		w.t.Fatal(err)
	}
}

// wantVerdict checks what the first member's node says about a payout's first part.
func (w *world) wantVerdict(id string, want wallet.Verdict) (treasury.Part, wallet.Confirmation) {
	w.t.Helper()
	m := w.Members[0]
	p := w.payout(id)
	part, confirmation := m.App.reactor.Confirmation(m.Local(treasury.Name), p, p.Parts[0])
	if confirmation.Verdict != want {
		w.t.Fatalf("the node's verdict on %q is %q, want %q", id, confirmation.Verdict, want)
	}
	return part, confirmation
}

// TestHaltedMemberSaysWhichTransactionConfirmed checks rules wallet-20 and chain-12 for each transaction that can
// decide a payment, more blocks into the halt than fit in one observation.
func TestHaltedMemberSaysWhichTransactionConfirmed(t *testing.T) {
	cases := []struct {
		name    string
		prepare func(w *world) (winner *wire.MsgTx)
		verdict wallet.Verdict
		words   string
		logged  string
	}{
		{"the only attempt", func(w *world) *wire.MsgTx {
			return w.newestTx("rent")
		}, wallet.NodeConfirmed, "confirmed transaction", `it pays payout "rent"`},
		{"the attempt before a bump", func(w *world) *wire.MsgTx {
			original := w.newestTx("rent")
			w.MustDecide(wallet.Name, wallet.BumpProposal(1, perVByte(20)))
			return original
		}, wallet.NodeConfirmed, "the earlier transaction", `it pays payout "rent"`},
		{"the attempt before a cancellation", func(w *world) *wire.MsgTx {
			original := w.newestTx("rent")
			w.cancel("rent")
			return original
		}, wallet.NodeConfirmed, "the original transaction", `it pays payout "rent"`},
		{"the cancellation", func(w *world) *wire.MsgTx {
			w.cancel("rent")
			return w.newestTx("rent")
		}, wallet.NodeReplaced, "the original wasn't paid", `it doesn't pay payout "rent"`},
		{"a theft", func(w *world) *wire.MsgTx {
			inputs := []wire.OutPoint{w.payment("rent").Conflict}
			return w.market.Trust(w.market.Spend(inputs, market.Output(market.Script("thief"), btc/2)))
		}, wallet.NodeConflicted, "the conflicting transaction", "see who was paid"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, options{})
			w.fund(btc)
			w.pay(list("rent", 50_000))
			winner := c.prepare(w)
			w.halt()

			w.market.MineEmpty(70)
			w.look()
			w.wantVerdict("rent", wallet.NodeUnconfirmed)

			w.mineOnly(winner)
			where := fmt.Sprintf("%v in block %d (6 confirmations)", winner.TxHash(), w.market.Height())
			w.market.MineEmpty(5)
			var events []module.Event
			w.OnEvent = func(m *member, event module.Event) {
				if m == w.Members[0] {
					events = append(events, event)
				}
			}
			for _, step := range []func(){func() {}, w.Members[0].Restart} {
				events = nil
				step()
				w.look()

				part, confirmation := w.wantVerdict("rent", c.verdict)
				reason := wallet.WaitUnrecorded
				if c.verdict == wallet.NodeConflicted {
					reason = wallet.WaitConflict
				}
				w.wantWait("rent", reason, where)
				w.wantWait("rent", reason, c.words)
				if isPaid := part.TxID == winner.TxHash(); isPaid != (c.verdict == wallet.NodeConfirmed) {
					t.Errorf("the part has txid %v after %v confirmed", part.TxID, winner.TxHash())
				}
				if !confirmation.IsConclusive() {
					t.Error("six confirmations aren't conclusive")
				}
				if early := moduletest.Only[wallet.Unrecorded](events); len(early) > 0 {
					t.Errorf("the confirmation was logged immediately: %v", early[0].Description)
				}

				w.Run(3 * wallet.ReportDelay)
				logged := moduletest.Only[wallet.Unrecorded](events)
				if len(logged) != 1 || !strings.Contains(logged[0].Description, c.logged) {
					t.Errorf("logged %+v, want one event with %q", logged, c.logged)
				}
			}
		})
	}
}

// TestHaltedMemberTellsABatchsPayoutsApart checks rule wallet-20 for a replacement that drops one of two payouts.
func TestHaltedMemberTellsABatchsPayoutsApart(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	for _, id := range []string{"first", "right", "wrong"} {
		w.pay(list(id, 50_000))
	}
	w.step(1)
	w.cancel("wrong")
	w.pay(list("queued", btc*9/10))
	w.halt()

	w.market.Mine(1)
	w.look()

	w.wantVerdict("right", wallet.NodeConfirmed)
	w.wantVerdict("wrong", wallet.NodeReplaced)
	w.wantWait("wrong", wallet.WaitUnrecorded, "wasn't paid")
	w.wantWait("queued", treasury.WaitUTXOsBusy, "the log records")
}

// TestHaltedMemberFollowsItsNode checks rules wallet-20 and chain-12 through reorgs and a node failure.
func TestHaltedMemberFollowsItsNode(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.pay(list("earlier", 50_000))
	w.step(2)
	w.pay(list("rent", 50_000))
	earlier := w.market.Tx(w.payment("earlier").Mined().TxID)
	tx := w.newestTx("rent")
	w.halt()
	var reorged []wallet.Reorged
	w.OnEvent = func(m *member, event module.Event) {
		if e, ok := event.(wallet.Reorged); ok && m == w.Members[0] {
			reorged = append(reorged, e)
		}
	}
	reorg := func(depth int, txs ...*wire.MsgTx) {
		t.Helper()
		if err := w.market.Reorg(depth, txs...); err != nil {
			t.Fatal(err)
		}
		w.look()
	}

	w.mineOnly(tx)
	w.sync()
	w.wantVerdict("rent", wallet.NodeChecking)
	w.wantWait("rent", wallet.WaitUnknown, "hasn't checked")
	w.look()
	if _, confirmation := w.wantVerdict("rent", wallet.NodeConfirmed); confirmation.IsConclusive() {
		t.Error("one confirmation is conclusive")
	}
	w.Run(wallet.ReportDelay)

	w.node().source.Down = true
	w.look()
	w.wantVerdict("rent", wallet.NodeUnknown)
	w.wantWait("rent", wallet.WaitUnknown, "last reported transaction "+tx.TxID())
	w.node().source.Down = false

	reorg(1)
	w.wantVerdict("rent", wallet.NodeUnconfirmed)
	if len(reorged) != 1 {
		t.Errorf("the reorg was logged %d times, want once", len(reorged))
	}

	// This reorg also replaces the state's tip, which can't be rewound during the halt.
	reorg(3, tx)
	w.wantVerdict("rent", wallet.NodeConfirmed)
	w.wantVerdict("earlier", "")
	reorg(5, earlier)
	w.wantVerdict("rent", wallet.NodeUnconfirmed)
	w.wantVerdict("earlier", wallet.NodeReorganized)

	w.market.Mine(1)
	w.Members[2].Start()
	w.sync()
	w.step(1)
	w.wantState("rent", treasury.Confirmed)
	w.wantVerdict("rent", "")
}

// TestHealthyMemberReadsEachBlockOnce checks rule chain-12: there's no survey while the state keeps up.
func TestHealthyMemberReadsEachBlockOnce(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.pay(list("rent", 50_000))
	before := w.node().source.Downloads

	w.market.MineEmpty(1)
	w.look()

	if got := w.node().source.Downloads - before; got != 1 {
		t.Errorf("the member downloaded %d blocks, want 1", got)
	}
	isUnconfirmed := func(wait module.Wait) bool { return wait.Reason == wallet.WaitUnconfirmed }
	if waits := w.waits("rent"); !slices.ContainsFunc(waits, isUnconfirmed) {
		t.Errorf("the payout is waiting for %v, want a confirmation", waits)
	}
}

// TestHaltedMemberSaysThatASweepConfirmed checks rule wallet-20 for a payment that has no payout.
func TestHaltedMemberSaysThatASweepConfirmed(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.Rotate()
	w.Settle()
	w.halt()

	w.market.Mine(1)
	w.look()

	m := w.Members[0]
	status, _ := m.App.walletReactor.Status(m.Local(wallet.Name), 1)
	if status.Confirmation.Verdict != wallet.NodeConfirmed || status.Wait.Reason != wallet.WaitUnrecorded {
		t.Errorf("the sweep is %q and waiting for %+v, want it confirmed", status.Confirmation.Verdict, status.Wait)
	}
}

// TestHaltedMemberSaysWhatReplacedARecordedOutcome checks rule wallet-20 for a reorg that lets the original win after
// the log has recorded its cancellation.
func TestHaltedMemberSaysWhatReplacedARecordedOutcome(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.pay(list("rent", 50_000))
	original := w.newestTx("rent")
	w.cancel("rent")
	cancellation := w.newestTx("rent")
	w.step(1)
	w.halt()

	cases := []struct {
		winner *wire.MsgTx
		want   string
	}{
		{original, "confirmed the original transaction instead"},
		{cancellation, "confirmed the same transaction again"},
	}
	for i, c := range cases {
		must.Do(t, w.market.Reorg(i+1, c.winner))
		w.look()

		_, confirmation := w.wantVerdict("rent", wallet.NodeReorganized)
		if got := confirmation.Summary(); !strings.Contains(got, c.want) {
			t.Errorf("the summary is %q, want %q", got, c.want)
		}
		if got := confirmation.Description(); !strings.Contains(got, c.winner.TxID()) {
			t.Errorf("the description is %q, want it to name %s", got, c.winner.TxID())
		}
	}
}

// TestHaltedMemberDoubtsAConflictThatWasReorganized checks rule wallet-20: the payees may have been paid after all.
func TestHaltedMemberDoubtsAConflictThatWasReorganized(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.pay(list("rent", 50_000))
	original := w.newestTx("rent")
	inputs := []wire.OutPoint{w.payment("rent").Conflict}
	w.mineOnly(w.market.Trust(w.market.Spend(inputs, market.Output(market.Script("thief"), btc/2))))
	w.sync()
	w.halt()

	must.Do(t, w.market.Reorg(1, original))
	w.look()

	if _, confirmation := w.wantVerdict("rent", wallet.NodeReorganized); confirmation.TxID != original.TxHash() {
		t.Errorf("the node has confirmed %v, want %v", confirmation.TxID, original.TxHash())
	}
}

// TestConfirmationOnAnotherBranchIsNotConclusive checks rule wallet-20. The node may be the one that's on the wrong
// branch, so it must not stop its operator from canceling.
func TestConfirmationOnAnotherBranchIsNotConclusive(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.market.MineEmpty(1)
	w.sync()
	w.pay(list("rent", 50_000))
	tx := w.newestTx("rent")
	w.halt()

	must.Do(t, w.market.Reorg(1, tx))
	w.market.MineEmpty(chainstate.SafeDepth)
	w.look()

	if _, confirmation := w.wantVerdict("rent", wallet.NodeConfirmed); confirmation.IsConclusive() {
		t.Error("the confirmation is conclusive, although the node disagrees with the log")
	}
}

// TestBumpedReplacementIsNotCalledTheOriginal checks rule wallet-20 for a batch that dropped one of its payouts.
func TestBumpedReplacementIsNotCalledTheOriginal(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	for _, id := range []string{"first", "right", "wrong"} {
		w.pay(list(id, 50_000))
	}
	w.step(1)
	w.cancel("wrong")
	replacement := w.newestTx("right")
	w.MustDecide(wallet.Name, wallet.BumpProposal(w.payment("right").ID, perVByte(40)))
	w.halt()

	w.mineOnly(replacement)
	w.look()

	w.wantVerdict("wrong", wallet.NodeReplaced)
	w.wantWait("right", wallet.WaitUnrecorded, "the earlier transaction")
}

// TestHaltedMemberHasNoVerdictWhileItReadsBlocks checks rule chain-12 for a node that's slow to return its blocks.
func TestHaltedMemberHasNoVerdictWhileItReadsBlocks(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc)
	w.pay(list("rent", 50_000))
	w.halt()
	w.mineOnly(w.newestTx("rent"))
	w.sync()

	w.Members[0].HoldsJobs = true
	w.Run(chainstate.SurveyDelay)
	w.wantVerdict("rent", wallet.NodeChecking)

	w.Members[0].HoldsJobs = false
	w.look()
	w.wantVerdict("rent", wallet.NodeConfirmed)
}

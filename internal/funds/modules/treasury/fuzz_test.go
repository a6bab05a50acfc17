package treasury_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// busyWorld returns a federation that has accepted every kind of operation, and has payouts in several states.
func busyWorld(t testing.TB) *world {
	w := newWorld(t, options{founders: 2})
	w.fund(btc, btc, btc)
	must.Get(w.reserve(w.Members[0]))
	w.pay(list("paying", 50_000, 60_000))
	w.pay(listWithRest("waiting", 9*btc))
	w.pay(list("canceled", 9*btc))
	w.cancel("canceled")
	w.MustDecide(treasury.Name, must.Get(treasury.WatchProposal(treasury.Quota{GapLimit: gapLimit, Unpaid: 1001})))
	return w
}

// FuzzOperations applies arbitrary operations. The cluster checks that nothing panics and that errors leave the state
// unchanged.
func FuzzOperations(f *testing.F) {
	f.Add(moduletest.EncodeOps(busyWorld(f).History(treasury.Name)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		w := newWorld(t, options{founders: 2})
		w.fund(btc, btc, btc)
		w.Fuzz(treasury.Name, data)
		w.Members[0].Waits()
	})
}

func FuzzParseProposal(f *testing.F) {
	w := busyWorld(f)
	for _, op := range w.History(treasury.Name) {
		f.Add(op.Body)
	}
	m := w.Members[0]
	f.Fuzz(func(t *testing.T, body []byte) {
		_, err := treasury.ParseProposal(body)
		if m.Check(treasury.Name, module.Proposal, body) == nil && err != nil {
			t.Errorf("the module accepted a proposal that ParseProposal rejects: %v", err)
		}
		m.App.reactor.Describe(body)
	})
}

// anyBlob is a view in which every blob has the same content.
type anyBlob struct {
	module.View
	content []byte
}

func (v anyBlob) Blob(module.Hash) []byte { return v.content }

func FuzzRestore(f *testing.F) {
	w := busyWorld(f)
	m := w.Members[0]
	for _, hash := range m.App.treasury.Blobs() {
		f.Add(w.Snapshot(treasury.Name), m.Local(treasury.Name).Blob(hash))
	}
	f.Fuzz(func(t *testing.T, snapshot, blob []byte) {
		state := m.App.treasury
		if state.Restore(snapshot) != nil {
			return
		}
		if again := state.Snapshot(); !bytes.Equal(again, snapshot) {
			t.Errorf("snapshot %x was re-encoded as %x", snapshot, again)
		}
		_ = state.Load(anyBlob{content: blob})
	})
}

func TestMutatedOperationsAreHarmless(t *testing.T) {
	count := 100
	if level.AtLeast(level.Long) {
		count = 300
	}
	w := busyWorld(t)
	w.Mutate(treasury.Name, 1, count)
	w.mine(1)
}

// TestNoRowIsPaidTwiceInRandomHistories checks rules treasury-5 and treasury-12 against the market: payouts,
// cancellations, fee changes, reorganizations, key changes, and old attempts that are mined at random moments.
func TestNoRowIsPaidTwiceInRandomHistories(t *testing.T) {
	for seed := range level.Seeds(level.Pick(1, 1, 10)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			treasury.ShrinkVolumes(t)
			h := history{world: newWorld(t, options{founders: 2}), random: rand.New(rand.NewPCG(seed, 0))}
			h.fund(btc/2, btc/4, 300_000)
			h.mine(10)
			for range 50 {
				h.act()
				h.checkWaits()
			}
			h.setRate(2)
			h.fund(10 * btc)
			for range 3 {
				h.step(8)
				h.bumpPinnedParents()
				h.mine(wallet.FinalDepth)
			}
			h.checkPayees()
		})
	}
}

// A history is a world in which things happen at random.
type history struct {
	*world
	random *rand.Rand
	lists  []bitcoin.PayoutList
}

func (h *history) act() {
	switch r := h.random; r.IntN(12) {
	case 0, 1, 2:
		rows := []int{1, 1, 3, 300}[r.IntN(4)]
		amount := bitcoin.Sat(1000 << r.IntN(16) / rows)
		h.lists = append(h.lists, h.pay(list(fmt.Sprint("list ", len(h.lists)), repeat(1000+amount, rows)...)))
	case 3:
		if len(h.lists) > 0 {
			h.Decide(treasury.Name, must.Get(treasury.CancelProposal(h.lists[r.IntN(len(h.lists))].PayoutID)))
		}
	case 4:
		h.setRate(1 << r.IntN(6))
	case 5:
		if err := h.market.Reorg(1 + r.IntN(3)); err != nil {
			h.t.Fatal(err)
		}
		h.sync()
	case 6, 7:
		h.mineAnyAttempt(r, r.IntN(6))
	case 8:
		h.Rotate()
	default:
		h.mine(1)
	}
}

func (h *history) checkWaits() {
	for p := range h.node().treasury.Select(treasury.Query{}) {
		waits := h.waits(p.ID)
		isWaiting := p.State == treasury.Queued || p.State == treasury.Paying
		lacksReason := slices.ContainsFunc(waits, func(wait module.Wait) bool { return wait.Reason == "" })
		if isWaiting != (len(waits) > 0) || lacksReason {
			h.t.Fatalf("payout %q is %v and waits for %v", p.ID, p.State, waits)
		}
	}
}

// bumpPinnedParents has the operators outbid the payments that a reorganization returned to the mempool along with
// their parent, if automatic bumps can't (wallet-13). The market's mempool never expires, so waiting wouldn't help.
func (h *history) bumpPinnedParents() {
	payments := slices.Collect(h.node().wallet.Payments())
	for _, parent := range payments {
		isChild := func(p wallet.Payment) bool {
			isSpent := func(a wallet.Attempt) bool { return a.TxID == p.Conflict.Hash }
			return p.State == wallet.Orphaned && slices.ContainsFunc(parent.Attempts, isSpent)
		}
		status, _ := h.node().walletReactor.Status(h.Voters()[0].Local(wallet.Name), parent.ID)
		if status.Wait.Reason == wallet.WaitAtLimit && slices.ContainsFunc(payments, isChild) {
			h.MustDecide(wallet.Name, wallet.BumpProposal(parent.ID, h.node().chain.FeeMax()))
			h.step(8)
		}
	}
}

// checkPayees checks that each payout has ended, and that its status says exactly which rows the market has paid.
func (h *history) checkPayees() {
	for _, l := range h.lists {
		p := h.payout(l.PayoutID)
		if !p.State.IsFinal() || (!p.CancelApproved && p.State != treasury.Paid) {
			h.t.Fatalf("payout %q is %v at the end, and waits for %v", p.ID, p.State, h.waits(p.ID))
		}
		for row := range l.Payees {
			one := l
			one.Payees = l.Payees[row : row+1]
			if slices.ContainsFunc(p.Parts, func(part treasury.Part) bool {
				return part.State == treasury.Paid && part.From <= row && row < part.To
			}) {
				h.wantPaid(one)
			} else {
				h.wantUnpaid(one)
			}
		}
	}
}

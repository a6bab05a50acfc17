package treasury_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestRandomWalkAcrossUpgrades checks rules treasury-5 and treasury-14 for payouts that are in any state when a version
// begins. In the end, each one that wasn't canceled must have been paid exactly once, unless it's too small for its
// fee.
func TestRandomWalkAcrossUpgrades(t *testing.T) {
	const steps = 40
	newest := module.NewestVersion(new(treasury.Module))

	for seed := range level.Seeds(level.Pick(2, 10, 200)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newUpgradeWalk(t, seed)
			upgrades := make(map[int]int) // by step; two can begin in consecutive entries
			for range newest - 1 {
				upgrades[5+w.random.IntN(steps-10)]++
			}

			for step := range steps {
				for range upgrades[step] {
					w.upgrade()
				}
				w.act()
			}
			w.payEverything()

			for _, l := range w.lists {
				w.checkPayout(l)
			}
		})
	}
}

// An upgradeWalk is a walk that starts at version 1.
type upgradeWalk struct {
	walk
	version  uint32
	canceled map[string]bool // the payout IDs whose cancellation was decided

	// hasReceipts contains the IDs of the payouts that were ordered under version 3 or later.
	hasReceipts map[string]bool
}

func newUpgradeWalk(t *testing.T, seed uint64) *upgradeWalk {
	o := options{version: 1, founders: 2, validate: always(policy.RetryLater)}
	w := &upgradeWalk{
		walk:        walk{world: newWorld(t, o), random: rand.New(rand.NewPCG(seed, 12))},
		version:     o.version,
		canceled:    make(map[string]bool),
		hasReceipts: make(map[string]bool),
	}
	w.Unchecked = true
	return w
}

func (w *upgradeWalk) upgrade() {
	w.Upgrade(treasury.Name)
	w.version++
}

func (w *upgradeWalk) act() {
	oneOf(w.random,
		w.orderList, w.orderList, w.orderList, w.orderTwo, w.cancelRecent, w.advance, w.changeRate, w.undoBlock,
		func() { w.fund(oneOf[sat](w.random, 5000, 100_000, 1_000_000)) },
		func() { w.mineAnyAttempt(w.random, w.random.IntN(3)) },
		func() { w.Members[0].Restart() },
	)()
}

// orderList orders a payout, which may be batched once the version allows that.
func (w *upgradeWalk) orderList() {
	l := list(fmt.Sprint(len(w.lists)), w.amounts(1+w.random.IntN(3))...)
	w.lists = append(w.lists, l)
	w.hasReceipts[l.PayoutID] = w.version >= 3

	if w.version >= 3 && w.random.IntN(2) == 0 {
		w.MustDecide(treasury.Name, batched(l))
	} else {
		w.pay(l)
	}
}

func (w *upgradeWalk) orderTwo() {
	w.Together(func() {
		w.orderList()
		w.orderList()
	})
}

// cancelRecent tries to cancel one of the last four payouts, which may be too late.
func (w *upgradeWalk) cancelRecent() {
	id := fmt.Sprint(len(w.lists) - 1 - w.random.IntN(4))
	if w.Decide(treasury.Name, cancelID(id)).Err == nil {
		w.canceled[id] = true
	}
}

func (w *upgradeWalk) undoBlock() {
	w.mine(1)
	w.reorg(1)
}

// payEverything lowers the fees and adds funds, and mines until all payments are final. Small payouts can join the last
// one.
func (w *upgradeWalk) payEverything() {
	w.at(250)
	w.fund(btc)
	w.lists = append(w.lists, w.pay(list("last", 1_000_000)))
	w.step(12)
	w.mine(wallet.FinalDepth)
	w.step(4)
}

// checkPayout checks how often a payout's payees were paid, and that its receipts agree.
func (w *upgradeWalk) checkPayout(l bitcoin.PayoutList) {
	const tooSmall = 1000
	id := l.PayoutID

	outputs := 0
	for _, payee := range l.Payees {
		got := w.market.Received(payee.Script)
		outputs += len(got)
		isOwed := !w.canceled[id] && payee.Amount > tooSmall
		if len(got) > 1 || (isOwed && len(got) == 0) {
			w.t.Errorf("a payee of %q received %v, want %v once; %v", id, got, payee.Amount, w.waits(id))
		}
	}

	// A payment that became final before version 3 has no receipts.
	receipts := len(receiptsOf(w.Members[0], id))
	if receipts > outputs || (w.hasReceipts[id] && receipts < outputs) {
		w.t.Errorf("payout %q has %d receipts, want %d", id, receipts, outputs)
	}
}

package treasury_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestRandomWalkNearTheLimits checks rule treasury-5 in a poor treasury, where fees, ties and quotas matter, and with
// several operations in an entry. Any of them may be refused.
func TestRandomWalkNearTheLimits(t *testing.T) {
	level.Need(t, level.CI)
	for seed := range level.Seeds(level.Pick(0, 2, 100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 11))
			o := options{founders: 2 + r.IntN(2), gapLimit: 1 + r.Uint32N(7), validate: always(policy.RetryLater)}
			w := &walk{world: newWorld(t, o), random: r}
			w.Unchecked = true
			w.noteKey()

			// Each walk leaves out some actions, so that the others interact more.
			actions := []func(){w.order, w.deposit, w.advance}
			for _, action := range []func(){
				w.order, w.advance, w.advance, w.changeRate, w.changeRate, w.changeKeys, w.changeKeys, w.disturb,
				w.operate, w.operate, w.operate, w.reserveSome, w.reserveSome, w.answerSweep, w.answerSweep,
				w.combine, w.combine,
			} {
				if r.IntN(3) > 0 {
					actions = append(actions, action)
				}
			}
			for range 60 {
				oneOf(r, actions...)()
			}

			w.mine(wallet.FinalDepth)
			for _, l := range w.lists {
				for _, payee := range l.Payees {
					if got := w.market.Received(payee.Script); len(got) > 1 {
						t.Errorf("a payee of %q received %v", l.PayoutID, got)
					}
				}
			}
		})
	}
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

type walk struct {
	*world
	random *rand.Rand
	keys   []bitcoin.Key
	lists  []bitcoin.PayoutList
}

func (w *walk) noteKey() {
	if key, _ := w.node().chain.CurrentKey(); len(w.keys) == 0 || key.PublicKey() != w.keys[len(w.keys)-1].PublicKey() {
		w.keys = append(w.keys, key)
	}
}

func (w *walk) amounts(count int) (amounts []sat) {
	for range count {
		amounts = append(amounts, oneOf[sat](w.random, 330, 600, 1160, 2500, 2500, 9000, 30_001, 100_000, 400_000))
	}
	return amounts
}

func (w *walk) order() {
	id, r := fmt.Sprint(len(w.lists)), w.random
	l := list(id, w.amounts(1+r.IntN(3))...)
	switch r.IntN(30) {
	case 0, 1, 2:
		l = listWithRest(id, w.amounts(r.IntN(2))...)
	case 3:
		l = list(id, repeat(700, 300)...)
	}
	w.lists = append(w.lists, w.pay(l))
}

func (w *walk) deposit() {
	r := w.random
	key := w.keys[max(0, len(w.keys)-1-r.IntN(3))]
	path := bitcoin.Path{Branch: oneOf(r, bitcoin.Receive, bitcoin.Receive, bitcoin.Change), Index: r.Uint32N(4)}
	script := must.Get(key.Derive(path)).Script
	switch r.IntN(20) {
	case 0:
		w.withAt(script, repeat(oneOf[sat](r, 400, 2500), 210)...)
	case 1, 2:
		missed := chainstate.Import{OutPoint: w.market.Pay(script, 100_000), Key: key.PublicKey(), Path: path}
		w.mine(wallet.DepositDepth)
		w.Decide(chainstate.Name, chainstate.ImportProposal([]chainstate.Import{missed}))
		w.sync()
	case 3, 4, 5, 6:
		w.market.Pay(script, w.amounts(1)[0])
		w.mine(1)
	default:
		w.withAt(script, w.amounts(1+r.IntN(6))...)
	}
}

func (w *walk) advance() { w.mine(oneOf(w.random, 1, 1, 1, 1, 1, 1, 2, 6, wallet.FinalDepth)) }

// combine puts several operations in one entry, which may also have a block or a new key.
func (w *walk) combine() {
	oneOf(w.random, w.Together, w.withBlock)(func() {
		for range 4 {
			oneOf(w.random, w.order, w.operate, w.reserveSome, w.answerSweep, w.changeKeys)()
		}
	})
	w.noteKey()
}

func (w *walk) changeRate() {
	w.at(oneOf[bitcoin.SatPerKWU](w.random, 25, 137, 250, 500, 500, 777, 1500, 2500, 2501, 6000, 30_000, 200_000))
}

func (w *walk) changeKeys() {
	switch r := w.random; {
	case w.Holds.KeyProofs:
		w.Holds.KeyProofs = false
		w.Settle()
	case len(w.keys) > 1 && r.IntN(3) == 0:
		w.Decide(keys.Name, keys.RetireProposal(fmt.Sprint(keys.TreasuryPrefix, 1+r.IntN(len(w.keys)-1))))
	case len(w.keys) < 4:
		w.Holds.KeyProofs = r.IntN(4) == 0
		w.Rotate()
	}
	w.noteKey()
}

// disturb mines a theft, an old attempt or a reorg. The reorg may double-spend a deposit.
func (w *walk) disturb() {
	r, utxos := w.random, w.utxos()
	if len(utxos) == 0 {
		return
	}
	utxo := oneOf(r, utxos...).OutPoint
	txo, isMined := w.market.TXO(utxo)
	switch depth := w.market.Depth(utxo.Hash); r.IntN(5) {
	case 0:
		if isMined && txo.SpentAt == 0 {
			w.steal(utxo)
		}
	case 1:
		if isMined && depth < 15 && w.market.Tx(utxo.Hash).Version != 3 {
			w.reorg(depth, w.market.DoubleSpend(utxo.Hash))
		}
	case 2:
		w.reorg(1)
	default:
		w.mineAnyAttempt(r, r.IntN(3))
	}
}

func (w *walk) operate() {
	r := w.random
	if len(w.node().wallet.UnrecognizedSpends()) > 0 && r.IntN(2) == 0 {
		w.Decide(wallet.Name, w.resumeProposal())
	}
	if payments := w.node().wallet.Unconfirmed(treasury.Name); len(payments) > 0 && r.IntN(2) == 0 {
		id := oneOf(r, payments...).ID
		bump := wallet.BumpProposal(id, 1000<<r.IntN(5))
		w.Decide(wallet.Name, oneOf(r, bump, bump, wallet.CancelProposal(id), wallet.AbandonProposal(id)))
	} else {
		w.Decide(treasury.Name, must.Get(treasury.CancelProposal(fmt.Sprint(len(w.lists)-1-r.IntN(4)))))
	}
}

func (w *walk) reserveSome() {
	r := w.random
	if quota := w.node().treasury.Quota(); r.IntN(8) == 0 {
		quota.GapLimit++
		w.Decide(treasury.Name, must.Get(treasury.WatchProposal(quota)))
	}
	for range 1 + r.IntN(4) {
		op := must.Get(treasury.ReserveOp(oneOf(r, "", "1", "2", fmt.Sprint(w.Entries)), oneOf(r, "ann", "bob")))
		_ = oneOf(r, w.Members...).Submit(treasury.Name, op)
	}
}

func (w *walk) answerSweep() {
	for _, sweep := range w.SystemProposals(treasury.Name) {
		oneOf(w.random, w.Approve, w.Approve, w.Refuse)(sweep)
	}
}

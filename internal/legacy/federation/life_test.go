//go:build legacy

package federation

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// life is the life cycle of a federation: founding, join, payout, leave, expulsion of a
// silent member. between is called after each block.
func (w *club) life(between func()) {
	w.Helper()
	step := func(what string, blocks int, done func() bool) {
		w.Helper()
		w.until(what, blocks, func() bool {
			if done() {
				return true
			}
			between()
			w.plead()
			return done()
		})
	}
	for _, p := range w.people {
		w.payDeposit(p)
	}
	all := func(number uint32, n int) func() bool {
		return func() bool { return w.acts(number) && len(w.members()) == n }
	}
	step("epoch 0 acts", 30, all(0, 5))
	w.earn(w.people[0], 400_000)
	w.apply(10)
	step("epoch 1 acts with six", 90, all(1, 6))
	step("the coins came along", 20, w.funded)
	id := w.payout("in epoch 1", 50_000)
	step("the payout is in a block", 20, func() bool { return w.confirmed(id) })
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	step("epoch 2 acts with five", 90, all(2, 5))
	step("the coins came along", 20, w.funded)
	id = w.payout("in epoch 2", 50_000)
	step("the payout is in a block", 20, func() bool { return w.confirmed(id) })
	step("shares of epoch 1 are gone", 30, func() bool {
		for _, p := range w.people {
			if !p.core.gone(1) {
				return false
			}
		}
		return true
	})
	for _, p := range w.people {
		w.clean(p)
		for _, o := range p.out {
			if _, lost := o.(EpochUnknown); lost {
				w.Errorf("%s lost track", p.card.Name)
			}
		}
	}
	w.until("the payout is in a block, if the last of them were replaced", 2, func() bool { return w.confirmed(id) })
	w.paidOnce("in epoch 1", "in epoch 2")
}

// funded reports whether the key of the current epoch can pay.
func (w *club) funded() bool {
	for _, p := range w.people {
		v, _ := p.core.Membership()
		for _, k := range p.core.Keys() {
			if v.Role == RoleMember && k.Label == epochLabel(v.Epoch) && k.Balance-k.Pending < 150_000 {
				return false
			}
		}
	}
	return w.acts(w.state().Number)
}

// gone reports whether nothing is left of an epoch.
func (c *Core) gone(number uint32) bool {
	return c.eraOfEpoch(number) == nil && len(c.bonded.erasing) == 0
}

// paidOnce holds that the chain pays each of those lists once; they differ by nothing
// but the reference.
func (w *club) paidOnce(references ...string) {
	w.Helper()
	payee, n := payouts(w, references[0], 2, 50_000).Payees[0], 0
	for _, b := range w.blocks {
		for _, tx := range b.Transactions {
			for _, o := range tx.TxOut {
				if bytes.Equal(o.PkScript, payee.Script) && o.Value == int64(payee.Amount) {
					n++
				}
			}
		}
	}
	if n != len(references) {
		w.Errorf("%d lists, and %d payments", len(references), n)
	}
}

// A federation lives through all that, whatever happens between the blocks.
func TestLife(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name        string
		every, full int // blocks between; 0: does not run
		happens     func(w *club, turn int)
	}{
		{"nothing", 0, 1, func(*club, int) {}},
		{"a block is replaced", 0, 2, func(w *club, _ int) { w.reorg(1) }},
		{"six blocks are replaced", 2, 2, func(w *club, _ int) { w.reorg(6) }},
		{"a member restarts", 1, 1, func(w *club, turn int) { w.restart(w.people[turn%len(w.people)]) }},
		{"all restart at once", 0, 1, func(w *club, _ int) {
			for _, p := range w.people {
				w.kill(p)
			}
			for _, p := range w.people {
				w.start(p)
			}
		}},
	} {
		if *full {
			c.every = c.full
		}
		if c.every == 0 {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newClub(t, 5)
			begin, turn := w.height()+6, 0
			w.life(func() {
				if turn++; turn%c.every == 0 && w.height() > begin {
					c.happens(w, turn/c.every)
					w.run()
				}
			})
		})
	}
}

// A hundred and one blocks are replaced, and with them all that ever happened but the
// founding: epochs that were final, whose shares are erased.
func TestDeepReorg(t *testing.T) {
	t.Parallel()
	const depth = 101
	w := foundedClub(t, 4)
	start := w.height()
	w.renew(1)
	w.mine(1) // else nobody gets its addresses
	w.earn(w.people[0], 500_000)
	for w.height() < start+depth {
		w.mine(1) // epochs are renewed by their age
	}
	last := w.state().Number
	if last < 2 {
		t.Fatalf("epoch %d after %d blocks", last, depth)
	}
	w.reorg(depth)
	w.until("an epoch acts again, and no other one is decided", 40, func() bool {
		v, _ := w.people[0].core.Membership()
		return v.Epoch >= last && v.Stage == membership.Waiting && len(w.members()) == 4 && w.funded()
	})
	id := w.payout("after all", 50_000)
	w.settled(w.people[2], id, StateSigned)
}

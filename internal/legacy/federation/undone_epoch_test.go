//go:build legacy

package federation

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// take replaces all blocks above a height, and has somebody spend a coin in them that they spent otherwise.
func (w *club) take(coin wire.OutPoint, height int) {
	w.Helper()
	theft := wire.NewMsgTx(2)
	theft.AddTxIn(&wire.TxIn{PreviousOutPoint: coin, Sequence: wire.MaxTxInSequenceNum, Witness: wire.TxWitness{{txscript.OP_TRUE}}})
	theft.AddTxOut(wire.NewTxOut(900_000, anyone))
	blocks := w.height() - height
	w.must(w.chain.Invalidate(w.blocks[height+1].BlockHash()))
	_, err := w.chain.MineTxs(anyone, theft)
	w.must(err)
	_, err = w.chain.Mine(blocks, anyone)
	w.must(err)
	w.tell()
}

// Two strangers join while a member leaves. A reorganisation takes away the deposit of one of them, and the
// epoch with it. The members make another one, and everybody learns where it belongs.
func TestAnotherEpochInstead(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		w := foundedClub(t, 5)
		epochs, leaver := w.past(nil), w.people[4]
		adam := w.apply(10)
		purse, before := w.purse[0], w.height()
		eve := w.apply(11)
		w.do(leaver, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
		w.until("epoch 1 acts with six", 60, func() bool { w.plead(); return w.acts(1) && len(w.members()) == 6 })
		was := w.state()
		w.take(purse, before)
		if v, _ := adam.core.Membership(); !w.acts(0) || v.Role != RoleApplicant {
			t.Fatalf("epoch 0 does not act again, or %s is not back at it: %+v", adam.card.Name, v)
		}
		if restart {
			for _, p := range w.people {
				w.restart(p)
			}
		}
		w.until("another epoch 1 acts", 60, func() bool { return w.acts(1) && len(w.members()) == 5 })
		if w.state().Hash() == was.Hash() {
			t.Error("it is the same one")
		}
		epochs = w.past(epochs)
		w.until("the old shares are gone", 40, func() bool { return leaver.erased[0] && adam.core.eraOfEpoch(0) == nil })
		w.leap(eve, epochs)
		if len(decisions[PassedOver](eve)) != 1 {
			t.Errorf("%s does not know that it was not admitted", eve.card.Name)
		}
		for p, want := range map[*person]Role{adam: RoleMember, leaver: RoleOutsider, eve: RoleApplicant} {
			if v, _ := p.core.Membership(); v.Role != want {
				t.Errorf("%s is %s, want %s", p.card.Name, v.Role, want)
			}
			w.clean(p)
		}
	}
}

// A member saw an epoch begin, and was away while a reorganisation undid that and another one began instead. When it
// comes back the others have forgotten how.
func TestAwayWhileAnotherEpochBegan(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	epochs, away := w.past(nil), w.people[4]
	purse, before := w.purse[0], w.height()
	eve := w.apply(11)
	w.until("epoch 1 acts with six", 60, func() bool { w.plead(); return w.acts(1) && len(w.members()) == 6 })
	w.kill(away)
	w.kill(eve)
	w.take(purse, before)
	w.until("another epoch 1 acts, and epoch 0 is forgotten", 80, func() bool { return w.acts(1) && w.forgotten(0) })
	epochs = w.past(epochs)
	w.start(away)
	w.run()
	w.leap(away, epochs)
	w.mine(1)
	w.knows(away, 1)
	w.clean(away)
}

// A member comes back when the others have forgotten its epoch, and have just expelled it. A reorganisation undoes that, by taking
// away a coin that the transition brings along.
func TestLeapBeforeReorganisation(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	epochs, away := w.past(nil), w.people[4]
	w.renewWithout(away)
	w.until("epoch 1 acts, and epoch 0 is forgotten", 40, func() bool { return w.acts(1) && w.forgotten(0) })
	epochs = w.past(epochs)
	purse, before := w.purse[0], w.height()
	w.earn(w.people[0], 500_000)
	w.until("epoch 2 acts", 60, func() bool { return w.acts(2) })
	epochs = w.past(epochs)
	was := w.state()
	w.start(away)
	w.run()
	w.leap(away, epochs)
	w.mine(1)
	w.take(purse, before)
	w.until("another epoch 2 acts", 60, func() bool { return w.acts(2) && w.state().Hash() != was.Hash() })
	w.knows(away, 2)
}

// knows fails if somebody takes another epoch for the current one, or none.
func (w *club) knows(p *person, number uint32) {
	w.Helper()
	if v, _ := p.core.Membership(); v.Epoch != number || !v.Alive || v.State.Hash() != w.state().Hash() {
		w.Errorf("%s is left behind: %s of epoch %d, alive %v", p.card.Name, v.Role, v.Epoch, v.Alive)
	}
}

// A member is killed while it reads old blocks again. The next process does not take the epoch of those blocks for the current one.
func TestKilledWhileReadingAgain(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.renew(1)
	w.mine(2)
	p := w.people[2]
	var stopped Effects
	p.core.rewind(&stopped, bitcoin.Height(w.height()-6))
	stopped.Out = nil // it has read none yet
	w.settle(p, stopped)
	p.out = nil
	w.restart(p)
	if all := decisions[EpochActive](p); len(all) != 1 || all[0].Epoch != 1 || len(decisions[EpochUndone](p)) > 0 {
		t.Errorf("epochs that it takes for the current one: %+v", all)
	}
	w.knows(p, 1)
}

// A stranger joins. Then a reorganisation puts the transition into the chain with a higher fee: the same epoch begins with other outputs.
// The new member sees that at once, or comes back when the others have forgotten how the epoch began, and another one acts.
func TestNewMemberSeesAnotherVariant(t *testing.T) {
	t.Parallel()
	for _, away := range []bool{false, true} {
		w := foundedClub(t, 4)
		epochs := w.past(nil)
		adam := w.apply(10)
		var variants []*wire.MsgTx
		w.after = func(_ *person, e *Effects) { // miners take the transition later
			e.Out = slices.DeleteFunc(e.Out, func(d Decision) bool {
				s, ok := d.(SubmitTx)
				if ok && !slices.ContainsFunc(variants, func(o *wire.MsgTx) bool { return o.TxHash() == s.Tx.TxHash() }) {
					variants = append(variants, s.Tx)
				}
				return ok
			})
		}
		w.until("two variants are signed", 60, func() bool { w.plead(); return len(variants) > 1 })
		before := w.height()
		_, err := w.chain.MineTxs(anyone, variants[0])
		w.must(err)
		w.tell()
		w.until("epoch 1 acts with five", 6, func() bool { return w.acts(1) && len(w.members()) == 5 })
		if away {
			w.kill(adam)
		}
		w.must(w.chain.Invalidate(w.blocks[before+1].BlockHash()))
		_, err = w.chain.MineTxs(anyone, variants[1])
		w.must(err)
		w.mine(3)
		if away {
			w.until("epoch 0 is forgotten", 60, func() bool { return w.forgotten(0) })
			epochs = w.past(epochs)
			w.after = nil
			w.renew(2)
			epochs = w.past(epochs)
			w.start(adam)
			w.run()
			w.leap(adam, epochs)
			w.mine(1)
			w.knows(adam, 2)
		} else {
			w.knows(adam, 1)
		}
		w.restart(adam)
		w.run()
		w.mine(1)
		w.knows(adam, w.state().Number)
		if n := len(slices.DeleteFunc(slices.Clone(adam.core.eras), func(e *era) bool { return e.state == nil || e.number != 1 })); n != 1 {
			t.Errorf("it has epoch 1 %d times", n)
		}
		w.clean(adam)
		if w.after = nil; !away { // else it was expelled for its silence
			w.renew(2)
			w.knows(adam, 2)
		}
	}
}

// A member without a database begins with the last final epoch, though another one acts. The others tell it how that began, and it
// gets its share of the key.
func TestBeginBeforeYoungEpoch(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	epochs, p := w.past(nil), w.people[3]
	w.renew(1)
	w.until("epoch 0 is forgotten", 60, func() bool { return w.forgotten(0) })
	epochs = w.past(epochs)
	w.renew(2)
	w.kill(p)
	p.Disk, p.older = make(map[string][]byte), true
	p.cfg.Start, p.cfg.StartHeight, p.cfg.Past = &epochs[1].State, epochs[1].Height, epochs[:1]
	w.start(p)
	w.run()
	w.mine(3)
	w.knows(p, 2)
	if k := p.core.bonded.keyMade(w.state().Key); k == nil || !k.active {
		t.Error("it has no part of the key")
	}
	w.renew(3)
	w.knows(p, 3)
	w.clean(p)
}

//go:build legacy

package federation

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// A new member knows what was paid before, and which payments may still confirm. So all see one state,
// and no list is paid again, however many members are new.
func TestNewcomerKnowsWhatWasPaid(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.earn(w.people[0], 400_000)
	w.mine(3)
	id := w.payout("week 1", 50_000)
	w.until("the payout is in a block", 5, func() bool { return w.confirmed(id) })
	newcomer := w.apply(10)
	w.until("epoch 1 acts with five", 90, func() bool { w.plead(); return w.acts(1) && len(w.members()) == 5 })
	for _, p := range w.members() {
		s := p.core.acting.log.state
		if s.Hash() != w.people[0].core.acting.log.state.Hash() {
			t.Errorf("%s has another state", p.card.Name)
		}
		if _, settled := s.Settled(treasury.DebtID(id)); !settled && len(s.Attempts(treasury.DebtID(id))) != 1 {
			t.Errorf("%s does not know that the list was paid", p.card.Name)
		}
	}
	w.consent(payouts(t, "week 1", 2, 50_000), newcomer, w.people[1], w.people[2], w.people[3])
	w.mine(treasury.Final)
	if p := newcomer.core.paid[treasury.DebtID(id)]; p == nil || p.settled.Height == 0 {
		t.Error("the new member never learnt that the payment is settled")
	}
	w.paidOnce("week 1")
}

// A new member that gets nothing from one of the others asks the next one.
func TestHandoverFromAnother(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.apply(10)
	w.after = func(p *person, e *Effects) {
		if p != w.people[0] || p.core == nil {
			return
		}
		for id, payload := range p.core.payloads { // it lost what it should hand on
			if payload.kind == fetchHandover {
				delete(p.core.payloads, id)
			}
		}
	}
	w.until("epoch 1 acts with five", 90, func() bool { w.plead(); return w.acts(1) && len(w.members()) == 5 })
	w.Now += 2 * fetchEvery
	w.run()
	for _, p := range w.members() {
		if err := p.core.Status().Log.Silent; err != nil {
			t.Errorf("%s does not vote: %v", p.card.Name, err)
		}
	}
}

// One of four members stops just before a new one joins, so that nothing is decided without the new member. It votes, although the others
// spoke to it before it had what the last epoch left, and do not repeat that before an entry is decided.
func TestNewcomerIsNeededAtOnce(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	withhold(w, func(SubmitTx) bool { return true }) // miners take the transition later
	w.apply(10)
	w.until("the transition is signed", 40, func() bool { return w.stage() == membership.Signed })
	w.kill(w.people[3])
	w.after = nil
	w.until("epoch 1 acts", 10, func() bool { return w.acts(1) && len(w.members()) == 4 })
	w.mine(int(w.charter.Terms.Depth))
	w.earn(w.people[0], 400_000)
	w.mine(3)
	id := w.payout("week 1", 50_000)
	w.until("the payout is in a block", 5, func() bool { return w.confirmed(id) })
}

// Once a transition is decided, the epoch that ends begins no payment; the next one makes it.
func TestPayDuringTransition(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.earn(w.people[0], 400_000)
	w.mine(3)
	withhold(w, func(SubmitTx) bool { return true }) // miners take the transition later
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("the transition is signed", 20, func() bool {
		v, _ := w.people[0].core.Membership()
		return v.Stage == membership.Signed
	})
	id := w.payout("meanwhile", 50_000)
	w.mine(3)
	if r, err := w.people[0].core.Request(id.String()); err != nil || r.State != StateApproved || !strings.Contains(r.Waits, "the next one pays") {
		t.Errorf("%s, waits for %q, %v", r.State, r.Waits, err)
	}
	w.after = nil
	w.until("epoch 1 acts", 10, func() bool { return w.acts(1) })
	w.until("the list is paid", 10, func() bool { return w.confirmed(id) })
	w.paidOnce("meanwhile")
}

// The next epoch pays from the first block on that holds the transition, however deep deposits have to be. A
// reorganisation puts transition and payment into other blocks, and nothing is paid twice.
func TestPayFromTheFirstBlockOn(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4, func(terms *membership.Terms) { terms.Depth, terms.Final, terms.MinEpoch = 6, 12, 12 })
	w.found()
	w.earn(w.people[0], 400_000)
	w.mine(8)
	w.renew(1)
	begun := int(w.people[0].core.bonded.since)
	if w.height() != begun {
		t.Errorf("epoch 1 acts at block %d, and began in %d", w.height(), begun)
	}
	id := w.payout("at once", 50_000)
	w.mine(1)
	if !w.confirmed(id) {
		r, err := w.people[0].core.Request(id.String())
		t.Errorf("not paid in the next block: %s, %q, %v", r.State, r.Waits, err)
	}
	w.reorg(2)
	w.until("the payment is in a block again", 3, func() bool { return w.acts(1) && w.confirmed(id) })
	w.mine(12)
	w.paidOnce("at once")
}

// There is no coin that a transition could bring along. All the same the next epoch pays from its first income, and does not wait until
// the transition is final.
func TestPayFromTheFirstIncome(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4, func(terms *membership.Terms) { terms.Final, terms.MinEpoch = 20, 20 })
	w.found()
	w.mine(20)
	w.renew(1)
	w.mine(int(w.charter.Terms.Depth))
	w.earn(w.people[0], 400_000)
	first, second := w.payout("first", 50_000), w.payout("second", 50_000)
	w.mine(2)
	if !w.confirmed(first) || !w.confirmed(second) {
		r, err := w.people[0].core.Request(first.String())
		t.Errorf("not paid: %s, waits for %q, %v", r.State, r.Waits, err)
	}
	w.mine(treasury.Final)
	w.paidOnce("first", "second")
}

// The treasury is one coin, the change of a payment in the last block. The transition takes it along, so that the next
// epoch can pay at once.
func TestTransitionTakesFreshChange(t *testing.T) {
	t.Parallel()
	w := newClub(t, 4, func(terms *membership.Terms) { terms.Depth, terms.Final, terms.MinEpoch = 6, 12, 12 })
	w.found()
	w.earn(w.people[0], 400_000)
	w.mine(8)
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("the next key is made", 20, func() bool { return w.stage() >= membership.Generating })
	first := w.payout("first", 50_000)
	w.until("epoch 1 acts", 40, func() bool { return w.acts(1) })
	second := w.payout("second", 50_000)
	w.mine(1)
	if !w.confirmed(first) || !w.confirmed(second) {
		t.Error("not paid")
	}
	w.paidOnce("first", "second")
}

// Nobody gets an address of the new key while a reorganisation might make its epoch impossible.
func TestNoAddressOfAYoungEpoch(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.renew(1)
	p := w.people[0]
	before := w.poolAddress()
	if _, _, err := p.core.NewAddress(w.Now, "epoch-1", ""); !errors.Is(err, ErrKeyYoung) {
		t.Errorf("an address in the first block: %v", err)
	}
	w.mine(int(w.charter.Terms.Depth) - 1)
	w.address(p, "epoch-1")
	w.mine(int(p.core.firstPaid()) - w.height() - 1)
	if w.poolAddress().Address == before.Address {
		t.Error("pools go on paying the last epoch")
	}
}

func (w *club) stage() membership.Stage {
	v, _ := w.people[0].core.Membership()
	return v.Stage
}

// An applicant joins with the next epoch, which pays a list. Then a reorganisation takes away the applicant's deposit, and
// with it the transition and the payment. The last epoch acts again, makes another transition, and the list is paid once.
func TestTransitionUndone(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.earn(w.people[0], 500_000)
	w.mine(3)
	purse, before := w.purse[0], w.height()
	eve := w.apply(10)
	w.until("epoch 1 acts with five", 60, func() bool { w.plead(); return w.acts(1) && len(w.members()) == 5 })
	was := w.state()
	id := w.payout("first", 50_000)
	w.mine(1)
	if !w.confirmed(id) {
		t.Fatal("epoch 1 does not pay")
	}
	w.take(purse, before)
	if !w.acts(0) {
		t.Fatal("epoch 0 does not act again")
	}
	w.kill(eve) // there is no epoch to which it belongs
	w.until("another epoch 1 acts", 60, func() bool { return w.acts(1) && len(w.members()) == 4 })
	if w.state().Hash() == was.Hash() {
		t.Error("it is the same one")
	}
	w.until("the list is paid", 10, func() bool { return w.confirmed(id) })
	for _, p := range w.members() {
		w.restart(p)
	}
	w.until("the old shares are gone", 40, func() bool { return w.forgotten(0) })
	w.paidOnce("first")
}

// The next epoch pays a list. Then a reorganisation puts the transition into the chain with a higher fee, so the payment can never
// confirm. The list is paid again a few blocks later.
func TestAnotherVariantAfterAPayment(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.earn(w.people[0], 400_000)
	w.mine(3)
	var variants []*wire.MsgTx
	withhold(w, func(s SubmitTx) bool { variants = withTx(variants, s.Tx); return true }) // miners take the transition later
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("two variants are signed", 40, func() bool { return len(variants) > 1 })
	before := w.height()
	_, err := w.chain.MineTxs(anyone, variants[0])
	w.must(err)
	w.tell()
	id := w.payout("once", 50_000)
	w.mine(1)
	if !w.acts(1) || !w.confirmed(id) {
		t.Fatal("epoch 1 does not pay")
	}
	w.must(w.chain.Invalidate(w.blocks[before+1].BlockHash()))
	_, err = w.chain.MineTxs(anyone, variants[1])
	w.must(err)
	w.mine(3)
	if !w.acts(1) || !w.confirmed(id) {
		r, err := w.people[0].core.Request(id.String())
		t.Errorf("not paid again: %s, waits for %q, %v", r.State, r.Waits, err)
	}
	w.mine(treasury.Final)
	w.paidOnce("once")
}

// A reorganisation takes an applicant's deposit away, and the members give up the transition that spends it. Much later somebody
// has both mined. The epoch that this begins pays a list that was added meanwhile, and no other does.
func TestGivenUpTransitionIsMined(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	to, before := w.address(w.people[0], "epoch-0").Script, w.height()
	w.apply(10)
	deposit := w.blocks[before+1].Transactions[1]
	var transitions, payments []*wire.MsgTx
	w.after = func(_ *person, e *Effects) { // miners take what the test gives them
		e.Out = slices.DeleteFunc(e.Out, func(d Decision) bool {
			switch d := d.(type) {
			case SubmitTx:
				transitions = append(transitions, d.Tx)
				return true
			case Submit:
				payments = append(payments, d.Tx)
				return true
			}
			return false
		})
	}
	w.until("the transition is signed", 40, func() bool { w.plead(); return len(transitions) > 0 })

	blocks := w.height() - before
	income := wire.NewMsgTx(2)
	income.AddTxIn(&wire.TxIn{PreviousOutPoint: w.purse[0], Sequence: wire.MaxTxInSequenceNum, Witness: wire.TxWitness{{txscript.OP_TRUE}}})
	income.AddTxOut(wire.NewTxOut(900_000, to))
	w.must(w.chain.Invalidate(w.blocks[before+1].BlockHash()))
	_, err := w.chain.MineTxs(anyone, income)
	w.must(err)
	for range blocks {
		_, err := w.chain.MineTxs(anyone)
		w.must(err)
	}
	w.tell()
	id := w.payout("meanwhile", 50_000)
	given := transitions[0]
	other := func(tx *wire.MsgTx) bool { return !bytes.Equal(tx.TxOut[0].PkScript, given.TxOut[0].PkScript) }
	for i := 0; !slices.ContainsFunc(transitions, other); i++ {
		if i > 60 {
			t.Fatal("no other transition")
		}
		_, err := w.chain.MineTxs(anyone)
		w.must(err)
		w.tell()
	}
	if len(payments) > 0 {
		t.Error("the epoch that ends pays")
	}

	_, err = w.chain.MineTxs(anyone, deposit, given)
	w.must(err)
	w.after = nil
	w.tell()
	w.until("epoch 1 acts with five", 5, func() bool { return w.acts(1) && len(w.members()) == 5 })
	w.until("the list is paid", 10, func() bool { return w.confirmed(id) })
	w.mine(treasury.Final)
	w.paidOnce("meanwhile")
}

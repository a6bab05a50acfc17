package bonds_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestFirstBondTxWaitsForAllFounders checks rules bonds-1, bonds-3, bonds-7 and bonds-11: deposits count once they have
// six confirmations, the first bond transaction spends every founder's deposit, and each wait until then has a reason.
func TestFirstBondTxWaitsForAllFounders(t *testing.T) {
	w := newWorld(t, 4)
	late := w.Members[3]
	for _, m := range w.Members[:3] {
		w.deposit(m)
	}
	w.mine(6)
	w.wantNoBondTx("while a founder has not paid")
	got := w.wantWait(bonds.WaitDeposit, true, "while a founder has not paid").Members
	if !slices.Equal(got, []module.MemberID{late.ID}) {
		t.Errorf("the wait names %x, want only %v", got, late)
	}

	w.deposit(late)
	w.mine(5)
	w.wantNoBondTx("while a deposit has five confirmations")
	w.wantStage(late, bonds.Deposited, "after five blocks")
	w.wantWait(bonds.WaitBond, true, "while a deposit has five confirmations")
	w.mine(1)
	w.mine(6)

	first := w.verify(1)[0]
	if len(first.Joined) != 4 || len(first.Descriptor.Members) != 4 || first.Reserve != 4*entryFee-first.Fee {
		t.Errorf("the first bond transaction bonds %v with a reserve of %v, "+
			"want four founders and their entry fees minus %v",
			owners(first.Joined), first.Reserve, first.Fee)
	}
	if s := w.status(late); s.Stage != bonds.Locked || s.Value != amount || s.ExitHeight != first.Height+60 {
		t.Errorf("status = %+v, want a locked bond of %v that opens at height %d", s, amount, first.Height+60)
	}
	if waits := w.Members[0].Waits(); len(waits) > 0 {
		t.Errorf("waits after the first bond transaction = %v, want none", waits)
	}
}

// TestFirstBondTxWaitsForTheNewKey removes a founder before the first bond transaction. The bonds must not be locked to
// the old key, since that founder still has a share of it (spec bonds-3).
func TestFirstBondTxWaitsForTheNewKey(t *testing.T) {
	w := newWorld(t, 3)
	w.deposit(w.Members[0])
	w.deposit(w.Members[1])
	w.Holds.KeyProofs = true
	w.Remove(w.Members[2])
	w.mine(6)
	w.wantNoBondTx("before the new key is usable")

	w.Holds.KeyProofs = false
	w.Settle()
	w.mine(6)
	w.verify(1)
}

// TestDepositIsCheckedAgainWithinAnEntry checks rule bonds-1. Deposits are classified at the end of an entry, but
// blocks or a leave can precede a bond transaction in the same entry.
func TestDepositIsCheckedAgainWithinAnEntry(t *testing.T) {
	cases := map[string]struct {
		blocks         int
		leaves, isBond bool
	}{
		"in time":       {blocks: 1, isBond: true},
		"expired":       {blocks: 2},
		"after a leave": {blocks: 1, leaves: true},
	}
	for name, test := range cases {
		w := newWorld(t, 2)
		m := w.Members[0]
		deposit := w.deposit(m)
		w.mine(18)
		w.deposit(w.Members[1])
		w.mine(5)

		m.Muted = true // stops the log
		w.mine(test.blocks)
		_, updates := m.App.watcher.Desired(m.Local(chainstate.Name))
		m.Muted = false
		w.Together(func() { // The results are pending until the entry ends.
			for _, update := range updates {
				_ = w.Observe(chainstate.Name, update)
			}
			if test.leaves {
				directOp, err := m.Membership.LeaveOp(m.ID)
				must.Do(w.t, err)
				_ = m.Submit(membership.Name, directOp)
			}
			_ = w.Observe(bonds.Name, make([]byte, 36)) // the first bond transaction doesn't spend a state output
		})

		p, ok := m.App.wallet.ReservedBy(deposit.OutPoint)
		if got := ok && len(p.Newest().Tx.TxOut) > 1; got != test.isBond { // a return has one output
			t.Errorf("%s: the bond transaction spends the deposit: %t, want %t", name, got, test.isBond)
		}
	}
}

// TestPendingMemberDoesNotWaitForSignatures checks rule wallet-20 for the bond transaction that locks a pending
// member's bond.
func TestPendingMemberDoesNotWaitForSignatures(t *testing.T) {
	w := newBonded(t, 2)
	pendingMember := w.Admit()
	w.deposit(pendingMember)
	w.mine(6)
	isUnconfirmed := func(wait module.Wait) bool { return wait.Reason == wallet.WaitUnconfirmed }
	if waits := pendingMember.Waits(); !slices.ContainsFunc(waits, isUnconfirmed) {
		t.Errorf("the pending member is waiting for %v, want the confirmation of %v", waits, w.pending().TxID())
	}
}

// TestFounderThatNeverPaysIsRemovedOrReplaced checks rule bonds-3: the first bond transaction doesn't wait for a
// founder that is being removed or replaced.
func TestFounderThatNeverPaysIsRemovedOrReplaced(t *testing.T) {
	level.Need(t, level.CI)
	for _, isReplaced := range []bool{false, true} {
		w := newWorld(t, 4)
		for _, m := range w.Members[:3] {
			w.deposit(m)
		}
		want := 3
		if isReplaced {
			replacement := w.NewNode()
			w.MustDecide(membership.Name,
				membership.AdmitProposal(w.Committee().Number, replacement.Card, w.Members[3].ID, 0))
			w.deposit(replacement)
			want++
		} else {
			w.Remove(w.Members[3])
		}
		w.mine(6)
		w.mine(6)
		w.wantMember(w.Members[3], false, "after the first bond transaction")
		if got := owners(w.verify(1)[0].Joined); len(got) != want || len(w.Committee().Members) != want {
			t.Errorf("replaced %t: bonds of %v and %d members, want %d of each",
				isReplaced, got, len(w.Committee().Members), want)
		}
	}
}

// TestLeavingFounderDoesNotBlockTheFirstBondTx has a founder ask to leave without paying. It keeps its seat because
// too few members would remain, but no longer owes a deposit (spec bonds-3).
func TestLeavingFounderDoesNotBlockTheFirstBondTx(t *testing.T) {
	w := newWorld(t, 2)
	alice, bob := w.Members[0], w.Members[1]
	w.leave(bob)

	w.deposit(alice)
	w.mine(6)
	w.mine(6)

	w.wantMember(bob, true, "after asking to leave")
	w.wantStage(alice, bonds.Locked, "after the first bond transaction")
}

// TestUnpaidReplacementDoesNotExcuseAFounder checks that the first bond transaction keeps waiting until a founder's
// replacement has paid (spec bonds-3).
func TestUnpaidReplacementDoesNotExcuseAFounder(t *testing.T) {
	w := newWorld(t, 2)
	alice, bob := w.Members[0], w.Members[1]
	w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, w.NewNode().Card, bob.ID, 0))

	w.deposit(alice)
	w.mine(6)

	w.wantNoBondTx("while neither the founder nor its replacement has paid")
}

// TestSpareReplacesAFounderThatNeverPays checks rules bonds-3 and membership-11: a manual promotion counts like any
// other replacement.
func TestSpareReplacesAFounderThatNeverPays(t *testing.T) {
	w := newWorld(t, 4)
	miser := w.Members[3]
	spare := w.NewNode()
	w.MustDecide(membership.Name, membership.SpareProposal(w.Committee().Number, spare.Card, 0))
	for _, m := range append(w.Members[:3:3], spare) {
		w.deposit(m)
	}
	w.mine(6)
	w.wantNoBondTx("while a founder has not paid")

	serial := miser.Membership.SpareSerial(spare.ID)
	w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, spare.Card, miser.ID, serial))
	w.mine(6)
	w.wantMember(spare, true, "after its promotion")
}

// TestNewMemberHasAnInputAndAnOutput checks rules bonds-2 and bonds-4: a pending member only joins once the bond
// transaction that spends its deposit and creates its bond has six confirmations. A second one then moves the bonds to
// the new key.
func TestNewMemberHasAnInputAndAnOutput(t *testing.T) {
	w := newBonded(t, 4)
	joiner, deposit := w.apply()
	tx := w.pending()
	w.mine(5)
	s := w.status(joiner)
	if !spends(tx, deposit.OutPoint) || s.Stage != bonds.Locked || s.OutPoint.Hash != tx.TxHash() {
		t.Fatalf("bond transaction %v spends the deposit: %t; status %+v; want its input and its output",
			tx.TxHash(), spends(tx, deposit.OutPoint), s)
	}
	if _, isChanging := joiner.Membership.Reconfiguration(); isChanging || w.Committee().Has(joiner.ID) {
		t.Fatal("the pending member entered the next committee after five confirmations, want six")
	}
	w.mine(1)
	w.wantMember(joiner, true, "after six confirmations")
	w.mine(6)

	history := w.verify(3)
	admits, moves := history[1].Descriptor, history[2].Descriptor
	if got := owners(history[1].Joined); !slices.Equal(got, []string{joiner.Card.Name}) || len(admits.Members) != 4 {
		t.Errorf("bond transaction 1 bonds %v under %d members, want the new member under 4", got, len(admits.Members))
	}
	if moves.Key == admits.Key || len(moves.Members) != 5 || !slices.Equal(moves.Bonds, admits.Bonds) {
		t.Errorf("bond transaction 2 = %+v, want the same five bonds under the key of five members", moves)
	}
}

// TestDoubleSpentDepositAdmitsNobody checks rules bonds-4 and bonds-6: when a reorganization double-spends a deposit,
// the bond transaction is rebuilt without it, and its owner isn't admitted until it pays again.
func TestDoubleSpentDepositAdmitsNobody(t *testing.T) {
	w := newBonded(t, 4)
	w.Unchecked = false
	cheat, deposit := w.apply()
	w.mine(3)
	w.wantStage(cheat, bonds.Locked, "before the reorganization")
	w.reorg(9, w.market.DoubleSpend(deposit.OutPoint.Hash))
	w.wantStage(cheat, bonds.Missing, "after the reorganization")
	w.mine(6)
	w.wantMember(cheat, false, "without a deposit")
	if got := w.verify(2)[1].Joined; len(got) > 0 {
		t.Errorf("the rebuilt bond transaction bonds %v, want nobody new", owners(got))
	}

	w.deposit(cheat)
	w.mine(6)
	w.mine(6)
	w.wantMember(cheat, true, "after a second deposit")
	w.verify(3)
}

// TestFoundersEndorseARebuiltFirstBondTx checks rules bonds-6 and bonds-7: a founder that double-spends its deposit
// doesn't block the others, and the history is endorsed whichever descriptor becomes the first.
func TestFoundersEndorseARebuiltFirstBondTx(t *testing.T) {
	w := newWorld(t, 4)
	for _, m := range w.Members[:3] {
		w.deposit(m)
	}
	w.mine(1)
	cheat := w.Members[3]
	deposit := w.deposit(cheat)
	w.mine(6)
	w.reorg(6, w.market.DoubleSpend(deposit.OutPoint.Hash))
	w.mine(6)
	first := w.verify(1)[0].Descriptor
	if len(first.Bonds) != 3 || len(first.Members) != 4 {
		t.Errorf("the first descriptor has %d bonds and %d members, want 3 and 4", len(first.Bonds), len(first.Members))
	}
	w.wantStage(cheat, bonds.Missing, "after its double spend")
}

func TestCharterWithoutBondsHasNoFederation(t *testing.T) {
	if _, err := bonds.FederationOf(new(membership.Charter)); !errors.Is(err, bonds.ErrNoBonds) {
		t.Errorf("FederationOf = %v, want %v", err, bonds.ErrNoBonds)
	}
}

// TestOnlyFoundersEndorse checks rule bonds-7: an invalid endorsement is rejected, and a threshold of founders is
// enough.
func TestOnlyFoundersEndorse(t *testing.T) {
	w := newWorld(t, 4)
	w.Members[3].Muted = true
	for _, m := range w.Members {
		w.deposit(m)
	}
	w.mine(6)
	w.mine(6)
	w.wantWait(bonds.WaitEndorsements, false, "with three of four founders")
	w.verify(1)

	ops := w.History(bonds.Name)
	directOp := ops[slices.IndexFunc(ops, func(op moduletest.Op) bool { return op.Kind == moduletest.DirectOp })].Body
	if err := w.app().bonds.Apply(nil, w.Members[3].ID, directOp); !errors.Is(err, module.ErrForged) {
		t.Errorf("another founder's endorsement: error %v, want %v", err, module.ErrForged)
	}
	if err := w.app().bonds.Apply(nil, w.NewNode().ID, directOp); !errors.Is(err, bonds.ErrMalformed) {
		t.Errorf("an outsider's endorsement: error %v, want %v", err, bonds.ErrMalformed)
	}
	if err := w.app().bonds.Apply(nil, w.Members[3].ID, bytes.Repeat([]byte{1}, 96)); !errors.Is(err, bonds.ErrStale) {
		t.Errorf("endorsement of an unknown descriptor: error %v, want %v", err, bonds.ErrStale)
	}
}

// TestOnlyAMissingDepositTimesOut checks rule bonds-8: a pending member without a deposit is dropped after five days,
// but one that's waiting for confirmations or for its bond transaction is never dropped.
func TestOnlyAMissingDepositTimesOut(t *testing.T) {
	w := newBonded(t, 4)
	idle, payer := w.Admit(), w.Admit()
	w.Run(5*moduletest.Day - moduletest.Hour)
	w.deposit(payer)
	w.mine(1)
	w.wantStage(idle, bonds.Missing, "an hour before the timeout")
	w.Run(2 * moduletest.Hour)
	dropped := moduletest.Only[membership.Dropped](w.Events)
	if len(dropped) != 1 || dropped[0].Card.Name != idle.Card.Name || dropped[0].Cause.Reason != membership.Unbonded {
		t.Fatalf("dropped after the timeout: %+v, want only %v as unbonded", dropped, idle)
	}
	w.mine(5)
	w.Run(7 * moduletest.Hour)
	w.mine(1)
	w.Run(7 * moduletest.Hour)
	w.mine(5)
	w.wantMember(payer, true, "after slow blocks")
}

// TestDepositIsFoundAgainAfterADeepReorganization checks rule bonds-1. After a deposit, four more treasury keys are
// generated before a reorg moves it to another block. The member must not have to pay twice.
func TestDepositIsFoundAgainAfterADeepReorganization(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 4, func(p *bonds.Params) {
		p.Renewal = 200
		p.Delay = 300
		p.DepositDelay = 300
	})
	fork := w.market.Height()
	joiner, deposit := w.apply()
	w.mine(6)
	w.wantMember(joiner, true, "after six confirmations")

	for range 4 {
		w.mine(6)
		w.Rotate()
	}

	payment := w.market.Tx(deposit.OutPoint.Hash)
	w.reorg(int(w.market.Height() - fork))
	w.mineTx(payment)
	w.wantWait(bonds.WaitDeposit, false, "when the deposit is in a block again")
}

package bonds_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// TestRenewalNeedsNoOperatorAndNoCeremony checks rule bonds-3: paused members renew the bonds under the same key, but
// only while their nodes are synced.
func TestRenewalNeedsNoOperatorAndNoCeremony(t *testing.T) {
	w := newBonded(t, 4)
	w.Unchecked = false
	for _, m := range w.Members {
		m.Pause("strike")
	}

	due := w.app().bonds.Reserve().RenewalHeight
	w.mine(int(due - w.market.Height() - 1))
	w.wantNoBondTx("one block before the renewal")

	w.node.Syncing = true
	w.mine(1)
	w.wantNoBondTx("while the nodes are syncing")

	w.node.Syncing = false
	w.sync()
	w.mine(6)

	history := w.verify(2)
	old, renewed := history[0], history[1]
	if renewed.Height != old.Height+40 || renewed.Descriptor.Key != old.Descriptor.Key {
		t.Errorf("renewal at height %d after %d, want the same key after 40 blocks", renewed.Height, old.Height)
	}
	if got, want := renewed.Descriptor, old.Descriptor.Renewal(); got.Hash() != want.Hash() {
		t.Errorf("renewal = %+v, but an old recovery file expects %+v", got, want)
	}

	observation := w.History(bonds.Name)[len(w.History(bonds.Name))-1].Body
	if err := w.Observe(bonds.Name, observation); !errors.Is(err, bonds.ErrStale) {
		t.Errorf("the observation of the last bond transaction again: error %v, want %v", err, bonds.ErrStale)
	}
}

// TestWithdrawnDepositDoesNotStallTheBondTx uses a deposit that's older than the state output. If it became the
// conflict input, its owner could freeze everyone's bonds for 100 blocks by withdrawing it (spec bonds-2, bonds-6).
func TestWithdrawnDepositDoesNotStallTheBondTx(t *testing.T) {
	w := newBonded(t, 2)
	w.Rotate()
	pendingMember := w.Admit()
	deposit := w.deposit(pendingMember).OutPoint
	w.mineTx(w.market.Tx(deposit.Hash))
	w.mine(6)
	if !spends(w.pending(), deposit) {
		t.Fatal("the bond transaction doesn't spend the deposit")
	}

	w.idle(int(w.params.DepositDelay))
	w.mineTx(w.exit(pendingMember, w.claims(pendingMember), bond.DepositPath))
	w.mine(6)

	w.verify(3)
	w.wantMember(pendingMember, false, "after withdrawing its deposit")
}

// TestWithheldSignaturesDoNotBlockBondTxs checks rules bonds-2 and bonds-12: a faulty member withholds every signed
// attempt and mines the oldest at the worst moment. It loses its seat without a transaction being needed, and every
// bond transaction stands.
func TestWithheldSignaturesDoNotBlockBondTxs(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 5)
	faulty := w.Members[4]
	joiner, _ := w.apply()
	kept := []*wire.MsgTx{w.pending(), w.bump(3), w.bump(5)}

	faulty.RefusesToSign = true
	w.Remove(faulty)
	w.wantMember(faulty, false, "while a bond transaction of its committee is unconfirmed")
	w.mineTx(kept[0])
	w.mine(5)
	w.wantMember(joiner, true, "after the oldest attempt has confirmed")
	for _, tx := range kept[1:] {
		if err := w.market.Submit(tx); !errors.Is(err, market.ErrMissingInputs) {
			t.Errorf("a kept attempt after the bond transaction: error %v, want %v", err, market.ErrMissingInputs)
		}
	}

	first := w.pending()
	w.bump(7)
	w.mineTx(first)
	w.mine(5)
	if got := w.refunded(faulty); got != amount {
		t.Errorf("refund = %v, want %v", got, amount)
	}
	if history := w.verify(3); history[1].TxID != kept[0].TxHash() || history[2].TxID != first.TxHash() {
		t.Errorf("the history has %v and %v, want the attempts that were withheld", history[1].TxID, history[2].TxID)
	}
}

// TestReorganizationsRefundOnce checks rule bonds-12: reorganizations swap two attempts of a bond transaction after the
// next one was built on each. The history follows the chain, and the departing member has exactly one refund.
func TestReorganizationsRefundOnce(t *testing.T) {
	level.Need(t, level.CI)
	w := newBonded(t, 5)
	leaver := w.Members[4]
	w.Rotate()
	cheap := w.pending()
	bumped := w.bump(3)
	fork := w.market.Height()
	w.mine(6)
	w.leave(leaver)
	onBumped := w.pending()
	w.mine(2)

	w.reorg(int(w.market.Height()-fork), cheap)
	w.wantStage(leaver, bonds.RefundDue, "after the reorganization")
	w.mine(6)
	if history := w.verify(3); history[1].TxID != cheap.TxHash() || w.refunded(leaver) != amount {
		t.Fatalf("bond transaction 1 = %v with a refund of %v, want %v and %v",
			history[1].TxID, w.refunded(leaver), cheap.TxHash(), amount)
	}

	w.reorg(int(w.market.Height()-fork), bumped, onBumped)
	w.verify(3)
	w.mine(1)
	w.wantStage(leaver, bonds.Refunded, "after the second reorganization")
	w.wantNoBondTx("when the refund is back in the chain")
	for range 4 { // until the bond transactions of both branches have ended
		w.mine(35)
		w.mine(6)
	}
	if got := w.refunded(leaver); got != amount || w.status(leaver).Stage == bonds.RefundDue {
		t.Errorf("refunds = %v with status %+v, want %v once", got, w.status(leaver), amount)
	}
	w.verify(len(w.app().bonds.History()))
}

// TestEndedBondTxKeepsSharedScriptsWatched checks rule bonds-12: a dead bond transaction can have the descriptor of a
// bond transaction that is still unconfirmed, and the outputs of that bond transaction must be seen when it confirms.
func TestEndedBondTxKeepsSharedScriptsWatched(t *testing.T) {
	w := newBonded(t, 4, func(p *bonds.Params) { p.Renewal, p.Delay = 200, 300 })
	w.Rotate()
	cheap := w.pending()
	w.bump(3)
	w.mine(6)
	w.Rotate()
	w.reorg(6, cheap)
	for range 5 { // the fee bumps must end first, because each attempt watches its scripts again
		w.idle(2)
	}
	w.idle(90)
	isDead := func(e wallet.StateChanged) bool { return e.Payment.State == wallet.Dead }
	if !slices.ContainsFunc(moduletest.Only[wallet.StateChanged](w.Events), isDead) {
		t.Fatal("the bond transaction on the other branch is not dead after 100 blocks")
	}
	w.mine(6)
	w.wantStage(w.Members[0], bonds.Locked, "after the bond transaction")
	w.verify(3)
}

// TestSecondSetupWaitsForTheOperators checks rule bonds-3: two first bond transactions could both confirm, so the
// members don't start another while a reorg could still bring back the original.
func TestSecondSetupWaitsForTheOperators(t *testing.T) {
	w := newWorld(t, 4)
	deposits := xslices.Map(w.Members, w.deposit)
	w.mine(6)
	w.reorg(6, xslices.Map(deposits, func(d bond.Deposit) *wire.MsgTx {
		return w.market.DoubleSpend(d.OutPoint.Hash)
	})...)
	for _, m := range w.Members {
		w.deposit(m)
	}
	w.mine(6)
	open := w.app().wallet.Unconfirmed(bonds.Name)
	if len(open) != 1 || open[0].State != wallet.Orphaned {
		t.Fatalf("%d bond transactions are unconfirmed, want only the orphaned first bond transaction", len(open))
	}
	w.MustDecide(wallet.Name, wallet.AbandonProposal(open[0].ID))
	w.mine(6)
	w.verify(1)
}

// TestDonationsFillTheFeeReserve checks rules bonds-9 and bonds-11: a bond transaction waits while the reserve can't
// pay, the status gives an address, and an old address keeps working. Dust is left alone.
func TestDonationsFillTheFeeReserve(t *testing.T) {
	w := newBonded(t, 4, func(p *bonds.Params) {
		p.Renewal = 80
		p.Delay = 120
	})
	w.wantWait(bonds.WaitReserve, false, "at 2 sat/vB")
	w.market.SetFeeRate(bitcoin.PerVByte(40))
	w.mine(1)
	w.wantWait(bonds.WaitReserve, true, "at 40 sat/vB")

	w.market.SetFeeRate(bitcoin.PerVByte(180))
	w.mine(wallet.SpikeBlocks)
	donation, dust := w.donate(500_000), w.donate(5_000)
	w.Rotate()
	w.mine(5)
	w.wantNoBondTx("while the reserve cannot pay")
	wait := w.wantWait(bonds.WaitReserve, true, "while the reserve cannot pay")
	if address := w.app().bonds.Reserve().Address; !strings.Contains(wait.Until, address) {
		t.Errorf("the wait ends when %q, which doesn't mention the address %s", wait.Until, address)
	}

	w.mine(1)
	if tx := w.pending(); !spends(tx, donation) || spends(tx, dust) {
		t.Errorf("the bond transaction spends the donation: %t, and the dust: %t",
			spends(tx, donation), spends(tx, dust))
	}

	w.mine(6)
	w.wantWait(bonds.WaitReserve, false, "after the donation")
	w.verify(2)
}

// TestDonationRescuesAStuckBondTx checks rule bonds-9: a fee bump adds donations, and at most 16 of them.
func TestDonationRescuesAStuckBondTx(t *testing.T) {
	w := newBonded(t, 4, func(p *bonds.Params) { p.EntryFee = 1000 })
	w.Rotate()
	w.market.SetFeeRate(bitcoin.PerVByte(10))
	w.mine(2)
	w.mine(2)
	w.verify(1)
	for i := range bitcoin.Sat(20) {
		w.donate(10_000 + i)
	}
	w.mine(6)
	if got, want := len(w.pending().TxIn), 1+4+bond.MaxDonations; got != want {
		t.Errorf("the bump has %d inputs, want %d", got, want)
	}
	w.mine(6)
	w.verify(2)
}

// TestLargestDonationsAreChosenAcrossKeys checks that small donations to one key can't crowd out a large one to
// another, and that fee bumps stay within the limit on donations (spec bonds-9).
func TestLargestDonationsAreChosenAcrossKeys(t *testing.T) {
	w := newBonded(t, 2)
	var large []wire.OutPoint
	for range 2 {
		script := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, w.app().bonds.Reserve().Address))
		w.market.PayMany(slices.Repeat([]*wire.TxOut{market.Output(script, 2000)}, 300)...) // too many for a snapshot
		large = append(large, w.donate(500_000))
		w.Rotate()
	}
	w.mine(6)
	w.Members[0].Restart()

	for _, tx := range []*wire.MsgTx{w.pending(), w.bump(5)} {
		if !spends(tx, large[0]) || !spends(tx, large[1]) {
			t.Errorf("transaction %v doesn't spend both large donations", tx.TxID())
		}
		if got, want := len(tx.TxIn), 1+len(w.Members)+bond.MaxDonations; got != want {
			t.Errorf("transaction %v has %d inputs, want %d", tx.TxID(), got, want)
		}
	}
	w.mine(6)
	w.verify(3)
}

// TestTheftPausesEverybody checks rules bonds-6 and bonds-11: a bond that is spent before its delay can't have been
// spent by its owner.
func TestTheftPausesEverybody(t *testing.T) {
	w := newBonded(t, 4)
	state := w.app().bonds.History()[0]
	for i, stolen := range []wire.OutPoint{state.BondOutPoint(0), state.OutPoint()} {
		w.mineTx(w.market.Spend([]wire.OutPoint{stolen}, market.Output(market.Script("thief"), 1000)))
		if got := len(moduletest.Only[wallet.UnrecognizedSpendSeen](w.Events)); got != i+1 {
			t.Errorf("%d unrecognized spends after the theft of %v, want %d", got, stolen, i+1)
		}
	}
	w.wantWait(bonds.WaitStateSpent, true, "after the theft of the state output")
	if exits := moduletest.Only[bonds.Exited](w.Events); len(exits) > 0 {
		t.Errorf("the theft is reported as the exits %+v", exits)
	}
}

// TestBondsMoveOnFromARetiredKey checks rule wallet-21: the key is retired while it still holds the bonds.
func TestBondsMoveOnFromARetiredKey(t *testing.T) {
	w := newBonded(t, 4, func(p *bonds.Params) { p.Renewal, p.Delay = 200, 300 })
	w.Rotate()
	w.MustDecide(keys.Name, keys.RetireProposal("treasury/1"))
	w.mine(6)
	w.Rotate()
	w.mine(6)
	w.verify(3)
}

func TestLargestDescriptorFitsIntoANote(t *testing.T) {
	b := bond.Bond{Holder: bond.Holder{Name: strings.Repeat("n", 32)}}
	d := bond.Descriptor{
		Members: slices.Repeat([]bond.Holder{b.Holder}, protocols.MaxMembers),
		Bonds:   slices.Repeat([]bond.Bond{b}, protocols.MaxMembers),
		Refunds: slices.Repeat([]bond.Refund{{Bond: b}}, protocols.MaxMembers),
	}
	size := len(d.Bytes()) + 1 + bond.MaxDonations*len(codec.Write(new(bond.Donation).Layout))
	if size > wallet.MaxNoteSize {
		t.Errorf("the largest note has %d bytes, and the wallet's limit is %d", size, wallet.MaxNoteSize)
	}
}

package bonds_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

func (w *world) wantReturn(at wire.OutPoint, reason, until string) {
	w.t.Helper()
	returns := w.app().bonds.Returns()
	if !slices.ContainsFunc(returns, func(r bonds.Return) bool {
		return r.OutPoint == at && strings.Contains(r.Reason, reason) && strings.Contains(r.Until, until)
	}) {
		w.t.Fatalf("returns = %+v, want %v with %q and %q", returns, at, reason, until)
	}
}

func (w *world) wantRefunded(m *member, want bitcoin.Sat) {
	w.t.Helper()
	if got := w.refunded(m); got != want {
		w.t.Fatalf("%v got back %v, want %v; returns: %+v", m, got, want, w.app().bonds.Returns())
	}
}

// TestShortAndDoubleDepositsAreShownAndReturned checks rules bonds-1 and bonds-13. Neither a pause nor dust stops the
// returns.
func TestShortAndDoubleDepositsAreShownAndReturned(t *testing.T) {
	w := newWorld(t, 2)
	stingy, eager := w.Members[0], w.Members[1]
	eager.Pause("strike")
	w.market.PayMany(slices.Repeat([]*wire.TxOut{market.Output(w.address(stingy).Script, 1000)}, 10)...)
	script := w.address(stingy).Script
	short := w.market.Pay(script, amount)
	w.deposit(eager)
	w.mine(1)
	if address := w.status(eager).DepositAddress; address != "" {
		t.Errorf("a node that already paid was told to pay %s", address)
	}

	second := w.market.Pay(w.address(eager).Script, w.params.Deposit())
	w.mine(1)
	w.wantReturn(short, entryFee.String()+" short", "confirmations")
	w.wantReturn(second, "second", "confirmations")
	if wait := w.wantWait(bonds.WaitDeposit, true, "after a short deposit"); !strings.Contains(wait.Until, "short") {
		t.Errorf("the wait ends when %q, which does not mention the short deposit", wait.Until)
	}

	w.deposit(stingy)
	w.mine(6)
	stingy.Restart()
	w.mine(6)
	w.wantRefunded(stingy, amount)
	w.wantRefunded(eager, w.params.Deposit())
	if joined := w.verify(1)[0].Joined; len(joined) != 2 {
		t.Errorf("the first bond transaction bonds %v, want both founders", owners(joined))
	}

	extra := w.market.Pay(script, entryFee)
	w.mine(1)
	w.wantReturn(extra, "no longer needed", "confirmations") // "short" would ask a bonded member to pay more
}

// TestFloodOfDepositsIsReturnedFourAtATime pays a node's deposit more often in one block than a snapshot could list.
// One payment is kept for the bond, and the others are returned in batches (spec bonds-1, bonds-13).
func TestFloodOfDepositsIsReturnedFourAtATime(t *testing.T) {
	w := newWorld(t, 2)
	alice := w.Members[0]
	deposit := market.Output(w.address(alice).Script, w.params.Deposit())
	w.market.PayMany(slices.Repeat([]*wire.TxOut{deposit}, 300)...)

	w.mine(6)
	alice.Restart()

	w.wantRefunded(alice, 4*w.params.Deposit()) // Mines the first batch, which starts the second.
	w.wantRefunded(alice, 8*w.params.Deposit())
	w.wantStage(alice, bonds.Deposited, "after two batches of returns")
}

// TestDustAtOneAddressDoesNotHideAReturnAtAnother gives a node deposit addresses at two keys. Each gets a short deposit
// and enough dust to fill the node's list of returns (spec bonds-13).
func TestDustAtOneAddressDoesNotHideAReturnAtAnother(t *testing.T) {
	w := newWorld(t, 2)
	alice := w.Members[0]
	old := w.address(alice).Script
	w.Rotate()

	for _, script := range [][]byte{old, w.address(alice).Script} {
		w.market.Pay(script, amount)
		w.market.PayMany(slices.Repeat([]*wire.TxOut{market.Output(script, 1000)}, 4)...)
	}
	w.mine(6)

	w.wantRefunded(alice, 2*amount)
}

// TestLateDepositIsReturned checks rules bonds-1 and bonds-13: an address stays watched long after its node was dropped
// and its key was replaced. Once its return has started, a deposit doesn't count toward a new admission.
func TestLateDepositIsReturned(t *testing.T) {
	w := newBonded(t, 2, func(p *bonds.Params) { p.Renewal, p.Delay = 200, 300 })
	late := w.Admit()
	address := w.address(late)
	w.Remove(late)
	w.Rotate()
	w.mine(110)
	at := w.market.Pay(address.Script, w.params.Deposit())
	w.mine(6)
	w.wantReturn(at, "no longer needed", w.bump(5).TxID())
	w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, late.Card, "", 0))
	w.wantStage(late, bonds.Missing, "while its deposit is being returned")
	w.wantRefunded(late, w.params.Deposit())
	w.verify(2)
}

// TestExpiredDepositIsReturned checks rule bonds-1 for a founder whose deposit expired while waiting for another
// founder.
func TestExpiredDepositIsReturned(t *testing.T) {
	w := newWorld(t, 2)
	deposit := w.deposit(w.Members[0])
	w.mine(24)
	w.wantRefunded(w.Members[0], 0)
	w.mine(1)
	w.wantReturn(deposit.OutPoint, "expired", "confirms")
	w.wantRefunded(w.Members[0], w.params.Deposit())
}

// TestReturnWaitsOutAFeeSpike checks rule bonds-13.
func TestReturnWaitsOutAFeeSpike(t *testing.T) {
	w := newWorld(t, 2)
	at := w.market.Pay(w.address(w.Members[0]).Script, 50_000)
	w.mine(1)
	w.market.SetFeeRate(bitcoin.PerVByte(100))
	w.mine(1)
	w.mine(6)
	w.wantReturn(at, "short", "the fee falls")
	w.market.SetFeeRate(bitcoin.PerVByte(2))
	w.mine(1)
	w.wantRefunded(w.Members[0], 50_000)
}

// TestUnreturnedRefundStaysRecoverable checks rules bonds-10 and bonds-13: until its return is mined, a refund stays in
// the recovery file no matter how many bond transactions follow, and its owner can exit.
func TestUnreturnedRefundStaysRecoverable(t *testing.T) {
	w := newBonded(t, 3, func(p *bonds.Params) { p.Renewal, p.Delay = 110, 116 })
	leaver := w.Members[2]
	w.Remove(leaver)
	w.mine(6)
	isCovered := func() bool {
		return slices.ContainsFunc(w.app().bonds.States(), func(s bond.State) bool { return s.Descriptor.Number == 1 })
	}
	w.Rotate()
	w.mineTx(slices.DeleteFunc(w.market.Mempool(), func(tx *wire.MsgTx) bool { return len(tx.TxIn) == 1 })...)
	w.idle(110)
	if !isCovered() {
		t.Error("the recovery file is missing an unspent refund")
	}
	w.mineTx(w.exit(leaver, w.claims(leaver), bond.BondPath))
	w.mine(101)
	if isCovered() || w.status(leaver).Stage != 0 {
		t.Errorf("the state still lists a refund that is gone for good: %+v", w.status(leaver))
	}
	w.verify(4)
}

// TestAdmissionNeedsARefundAddress checks rule bonds-13.
func TestAdmissionNeedsARefundAddress(t *testing.T) {
	w := newWorld(t, 2)
	secrets, aux := w.NewNode().Secrets, func() [32]byte { return [32]byte{} }
	for _, address := range []string{"", "junk", "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"} {
		card, err := membership.NewCard(secrets, "erin", 0, nil, aux)
		must.Do(w.t, err)
		card, err = card.WithRefundAddress(secrets, address, aux)
		must.Do(w.t, err)
		err = w.Members[0].Check(membership.Name, module.Proposal, membership.AdmitProposal(1, card, "", 0))
		if !errors.Is(err, bonds.ErrRefundAddress) {
			t.Errorf("admission with the refund address %q: error %v, want %v", address, err, bonds.ErrRefundAddress)
		}
	}
}

// TestPaymentsToARetiredKeyStayOutOfBondTxs checks rules bonds-1 and bonds-9: former members could spend them, and so
// break one bond transaction after another.
func TestPaymentsToARetiredKeyStayOutOfBondTxs(t *testing.T) {
	w := newBonded(t, 2)
	pendingMember := w.Admit()
	w.deposit(pendingMember)
	donation := w.donate(500_000)
	w.Rotate()
	w.MustDecide(keys.Name, keys.RetireProposal("treasury/1"))
	w.mine(6)
	w.wantRefunded(pendingMember, w.params.Deposit())
	w.mine(6)
	w.Rotate()
	if tx := w.pending(); spends(tx, donation) || tx.TxOut[0].Value < 500_000 {
		t.Errorf("the reserve is %d sat, want the donation in it via the current key", tx.TxOut[0].Value)
	}
	w.mine(6)
	w.verify(3)
}

// TestSmallDonationToARetiredKeyStaysOutOfBondTxs uses a donation that's worth spending as an extra input, but too
// small for its own transaction, so it's never reserved by a return (spec bonds-9).
func TestSmallDonationToARetiredKeyStaysOutOfBondTxs(t *testing.T) {
	w := newBonded(t, 2)
	donation := w.donate(1000)
	w.Rotate()
	w.MustDecide(keys.Name, keys.RetireProposal("treasury/1"))
	w.mine(6)
	w.wantReturn(donation, "retired key", "the fee falls")

	w.Rotate()

	if spends(w.pending(), donation) {
		t.Error("the bond transaction spends a donation that former members could double-spend")
	}
}

// TestFinalBondsStayRecoverable checks rule bonds-10: the recovery file lists the bonds after their payment has ended.
func TestFinalBondsStayRecoverable(t *testing.T) {
	w := newBonded(t, 2)
	first := w.app().bonds.States()[0].TxID
	w.mine(101)
	if !slices.ContainsFunc(w.app().bonds.States(), func(s bond.State) bool { return s.TxID == first }) {
		t.Error("the recovery file is missing the last final bond transaction")
	}
}

// TestReadmissionCorrectsARefundAddress checks rule bonds-13 for the advice in the status.
func TestReadmissionCorrectsARefundAddress(t *testing.T) {
	w := newBonded(t, 4)
	m := w.NewNode()
	aux := func() [32]byte { return [32]byte{} }
	outdated := must.Get(m.Card.WithRefundAddress(m.Secrets, market.Address("lost"), aux))
	admit := func(card *membership.Card) {
		w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, card, "", 0))
	}
	admit(outdated)

	w.Remove(m)
	admit(m.Card)

	if got, want := w.status(m).RefundAddress, m.Card.Refund.Address; got != want {
		t.Errorf("the refund address is %s, want %s", got, want)
	}
	w.deposit(m)
	w.mineRounds(3)
	w.wantMember(m, true, "after its deposit")
}

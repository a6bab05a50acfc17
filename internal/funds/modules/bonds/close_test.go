package bonds_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

func (w *world) closeProposal(heir string) []byte {
	w.t.Helper()
	proposal, err := bonds.CloseProposal(bitcoin.Regtest, market.Address(heir))
	must.Do(w.t, err)
	return proposal
}

func (w *world) wantClosed() {
	w.t.Helper()
	_, isDone := w.app().bonds.Closing()
	if rest, waits := w.app().wallet.Balance(bonds.Name), w.Members[0].Waits(); !isDone || rest > 0 || len(waits) > 0 {
		w.t.Fatalf("closed: %t, remaining: %v, waits: %v; want nothing left", isDone, rest, waits)
	}
}

// TestClosingReturnsEverything checks rule bonds-14: the last bond transaction waits for an open payout while renewals
// continue. The bonds and the reserve are returned exactly once, even though a reorg replaces that transaction.
func TestClosingReturnsEverything(t *testing.T) {
	w := newBonded(t, 2)
	w.Unchecked = false
	w.market.Pay(w.firstAddress(), 50_000)
	w.mine(6)
	w.decidePayout("payee", 10_000)
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	w.wantNoBondTx("while a payout is unconfirmed")
	w.wantWait(bonds.WaitClosing, true, "while a payout is unconfirmed")
	w.idle(28)
	w.mine(6)
	if renewal := w.verify(2)[1].Descriptor; len(renewal.Bonds) != 2 {
		t.Fatalf("the bond transaction alongside the payout is %+v, want a renewal", renewal)
	}

	cheap := w.pending()
	w.bump(3)
	w.mine(1)
	if _, isDone := w.app().bonds.Closing(); isDone {
		t.Error("closing finished before the returns confirmed")
	}
	w.mine(4)
	w.wantNoBondTx("while the last bond transaction has five confirmations") // and no return (bonds-13)
	w.wantWait(bonds.WaitClosing, true, "before the returns begin")
	w.mine(1)
	w.mine(1)
	w.reorg(7, cheap)
	w.mine(50)
	w.wantClosed()
	for _, m := range w.Members {
		w.wantRefunded(m, amount)
	}
	if last := w.verify(3)[2]; !last.Descriptor.IsLast() || w.returnedTo("heir") != last.Reserve {
		t.Errorf("the heir has %v after %+v, want the reserve of %v", w.returnedTo("heir"), last, last.Reserve)
	}
}

// TestClosingBeforeTheFirstBondTx checks rule bonds-14: founders that give up get their deposits back, and the decision
// is final.
func TestClosingBeforeTheFirstBondTx(t *testing.T) {
	w := newWorld(t, 2)
	w.deposit(w.Members[0])
	w.donate(30_000)
	w.mine(6)

	named := make(map[string]bitcoin.Sat)
	for _, posted := range moduletest.Only[wallet.LedgerPosted](w.Events) {
		named[posted.Entry.Reference] += posted.Entry.In
	}
	if named[w.Members[0].Card.Name] != w.params.Deposit() {
		t.Errorf("the ledger's income by reference is %v, want the deposit under its owner's name", named)
	}

	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	w.wantRefunded(w.Members[0], w.params.Deposit())
	if got := w.returnedTo("heir"); got != 30_000 {
		t.Errorf("the heir has %v, want the donation", got)
	}
	w.wantClosed()

	proposals := map[string][]byte{
		bonds.Name:      w.closeProposal("thief"),
		membership.Name: membership.AdmitProposal(w.Committee().Number, w.NewNode().Card, "", 0),
	}
	for name, proposal := range proposals {
		err := w.Members[0].Check(name, module.Proposal, proposal)
		if !errors.Is(err, bonds.ErrClosed) || errors.Is(err, module.ErrDecided) {
			t.Errorf("proposal to %s after the closing: error %v, want %v", name, err, bonds.ErrClosed)
		}
	}

	err := w.Members[0].Check(bonds.Name, module.Proposal, w.closeProposal("heir"))
	if !errors.Is(err, module.ErrDecided) {
		t.Errorf("the same closing again: error %v, want %v", err, module.ErrDecided)
	}
}

// TestClosingRefusesTheAddressForDonations checks rule bonds-14: the reserve would pay itself in every block until fees
// had consumed it.
func TestClosingRefusesTheAddressForDonations(t *testing.T) {
	w := newWorld(t, 2)
	old := w.app().bonds.Reserve().Address
	w.Rotate()
	for _, address := range []string{old, w.app().bonds.Reserve().Address} {
		proposal, err := bonds.CloseProposal(bitcoin.Regtest, address)
		must.Do(w.t, err)
		if err := w.Members[0].Check(bonds.Name, module.Proposal, proposal); !errors.Is(err, bitcoin.ErrAddress) {
			t.Errorf("closing to %s: error %v, want %v", address, err, bitcoin.ErrAddress)
		}
	}
}

// TestClosingRefusesARetiredAddress checks rule bonds-14, even if the key is retired while the proposal is open.
func TestClosingRefusesARetiredAddress(t *testing.T) {
	w := newWorld(t, 2)
	old := w.firstAddress()
	w.Rotate()
	open := w.Members[0].Open(bonds.Name, old)
	w.MustDecide(keys.Name, keys.RetireProposal(keys.TreasuryPrefix+"1"))
	if err := w.Members[0].Check(bonds.Name, module.Proposal, old); !errors.Is(err, bitcoin.ErrAddress) {
		t.Errorf("a new proposal: error %v, want %v", err, bitcoin.ErrAddress)
	}
	if open.IsOpen() {
		w.Approve(open)
	}
	if reserveTo, _ := w.app().bonds.Closing(); reserveTo != "" {
		t.Errorf("the earlier proposal sends the reserve to %s, want it refused", reserveTo)
	}
}

// TestClosingWaitsOnlyForReturnsThatMatter checks rule bonds-14: a fee spike delays closing for a deposit, but not for
// a stranger's payment that isn't worth its fee.
func TestClosingWaitsOnlyForReturnsThatMatter(t *testing.T) {
	w := newWorld(t, 2)
	script := w.address(w.Members[0]).Script
	w.market.Pay(script, 1000)
	large := w.market.Pay(script, 100_000)
	w.mine(1)
	w.market.SetFeeRate(bitcoin.PerVByte(200))
	w.mine(1)
	w.mine(6)

	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	w.wantReturn(large, "no longer needed", "the fee falls")
	if wait := w.wantWait(bonds.WaitClosing, true, "in a fee spike"); !strings.Contains(wait.Until, "the fee falls") {
		t.Errorf("closing is waiting until %q, want the reason of the return", wait.Until)
	}
	if _, isDone := w.app().bonds.Closing(); isDone {
		t.Error("closing finished while a large deposit was waiting")
	}

	w.market.SetFeeRate(bitcoin.PerVByte(2))
	w.mine(1)
	w.wantRefunded(w.Members[0], 100_000)
	if _, isDone := w.app().bonds.Closing(); !isDone {
		t.Errorf("closing is waiting for %d returns, want none", len(w.app().bonds.Returns()))
	}
}

// TestNoReturnPaysADepositAddress checks rules bonds-13 and bonds-14. Such a return would trigger another one, so a
// dropped pending member could make the members sign in every block and keep them from ever closing.
func TestNoReturnPaysADepositAddress(t *testing.T) {
	w := newWorld(t, 2)
	node := w.NewNode()
	address := w.address(node)
	card, err := node.Card.WithRefundAddress(node.Secrets, address.Address, func() [32]byte { return [32]byte{} })
	must.Do(w.t, err)
	w.MustDecide(membership.Name, membership.AdmitProposal(w.Committee().Number, card, "", 0))
	w.Remove(node)
	at := w.market.Pay(address.Script, amount)
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	for range 12 {
		w.mine(1)
	}
	_, isDone := w.app().bonds.Closing()
	if left := w.app().wallet.Balance(bonds.Name); !isDone || left != amount {
		t.Fatalf("closed: %t, with %v left; want true and %v", isDone, left, amount)
	}
	w.wantReturn(at, "no longer needed", "withdraws it")
}

// TestLastBondTxWaitsForAQueuedPayout checks rule bonds-14.
func TestLastBondTxWaitsForAQueuedPayout(t *testing.T) {
	w := newBonded(t, 2)
	w.market.Pay(w.firstAddress(), 50_000)
	w.mine(1)
	w.decidePayout("payee", 40_000)
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	w.wantNoBondTx("while a payout is queued")
	if wait := w.wantWait(bonds.WaitClosing, true, "for the payout"); !strings.Contains(wait.Until, `"payee"`) {
		t.Errorf("closing is waiting until %s, want it to mention the payout", wait.Until)
	}
	w.mine(5)
	w.mine(1) // the payout
	w.mine(1) // the last bond transaction
	w.wantStage(w.Members[0], bonds.Returning, "after the payout")
}

// TestLastBondTxDoesNotWaitForSweeps checks rule bonds-14: a stranger could trigger a sweep in every block.
func TestLastBondTxDoesNotWaitForSweeps(t *testing.T) {
	w := newBonded(t, 2)
	w.market.Pay(w.firstAddress(), 2000)
	w.Rotate()
	w.mine(6)
	w.Approve(w.Proposals(treasury.Name)[0])
	sweep := w.pending().TxHash()
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	if txs := w.market.Mempool(); len(txs) != 2 || !w.market.InMempool(sweep) {
		t.Errorf("the mempool has %d transactions, want the sweep and the last bond transaction", len(txs))
	}
}

// TestClosingAccountsForAllFunds checks rule bonds-14, for an immature donation, a pool and a payment to a retired key.
func TestClosingAccountsForAllFunds(t *testing.T) {
	w := newWorld(t, 2)
	old := w.firstAddress()
	w.Rotate()
	w.MustDecide(keys.Name, keys.RetireProposal(keys.TreasuryPrefix+"1"))
	donation := w.donate(30_000)
	w.mine(1)
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	w.wantReturn(donation, "closing", "confirmations")
	if _, isDone := w.app().bonds.Closing(); isDone {
		t.Error("closing finished while a donation was immature")
	}
	w.mine(5)
	w.mine(1)
	w.wantClosed()

	owed := amount
	w.app().bonds.SetPool(func() bitcoin.Sat { return owed })
	if _, isDone := w.app().bonds.Closing(); isDone {
		t.Error("closing finished while miners were unpaid")
	}
	owed = 0

	w.market.Pay(old, amount)
	w.mine(6)
	w.wantWait(bonds.WaitClosing, true, "with funds at a retired key")
	if _, isDone := w.app().bonds.Closing(); isDone {
		t.Error("closing finished while a retired key held funds")
	}
}

// TestClosingIgnoresAStuckSmallReturn checks rule bonds-14, for a stranger's payment whose return began at a low fee
// rate.
func TestClosingIgnoresAStuckSmallReturn(t *testing.T) {
	w := newWorld(t, 2)
	at := w.market.Pay(w.address(w.Members[0]).Script, 3000)
	w.mine(6)
	w.market.SetFeeRate(bitcoin.PerVByte(5))
	w.mine(1)
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	w.wantReturn(at, "no longer needed", "transaction")
	if _, isDone := w.app().bonds.Closing(); isDone {
		t.Error("one block's fee rate ended the wait for a return")
	}
	w.mine(wallet.SpikeBlocks)
	if _, isDone := w.app().bonds.Closing(); !isDone {
		t.Error("closing is waiting for a return that can't confirm")
	}
}

// TestClosingOnlyAsksForNeededDonations checks rule bonds-14: there are no renewals after the last bond transaction.
func TestClosingOnlyAsksForNeededDonations(t *testing.T) {
	w := newBonded(t, 2)
	w.market.SetFeeRate(bitcoin.PerVByte(40))
	w.mine(1)
	w.wantWait(bonds.WaitReserve, true, "before the closing")
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	w.wantWait(bonds.WaitReserve, false, "while the reserve pays for the last bond transaction")
	w.market.SetFeeRate(bitcoin.PerVByte(400))
	w.idle(1)
	w.wantWait(bonds.WaitReserve, true, "while the reserve cannot pay for the last bond transaction")
}

// TestCancelingAPayoutLetsTheFederationClose follows the status's advice for a payout that the treasury can't cover.
func TestCancelingAPayoutLetsTheFederationClose(t *testing.T) {
	w := newBonded(t, 2)
	w.decidePayout("payee", 40_000)
	w.MustDecide(bonds.Name, w.closeProposal("heir"))
	if wait := w.wantWait(bonds.WaitClosing, true, "for the payout"); !strings.Contains(wait.Until, "cancel it") {
		t.Fatalf("closing is waiting until %s, want the advice to cancel the payout", wait.Until)
	}

	w.MustDecide(treasury.Name, must.Get(treasury.CancelProposal("payee")))
	w.mineRounds(3)

	w.wantClosed()
	for _, m := range w.Members {
		w.wantRefunded(m, amount)
	}
}

package treasury_test

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func batched(l bitcoin.PayoutList) []byte { return must.Get(treasury.PayoutProposal(l, nil, true)) }

func (w *world) batch(name string, count int) (lists []bitcoin.PayoutList) {
	for i := range count {
		lists = append(lists, list(fmt.Sprint(name, " ", i), 50_000))
		w.MustDecide(treasury.Name, batched(lists[i]))
	}
	return lists
}

// TestOnlyBatchedPayoutsWait checks rule treasury-3.
func TestOnlyBatchedPayoutsWait(t *testing.T) {
	w := newWorld(t, options{version: 2})
	w.fund(repeat(btc, 10)...)
	w.wantRefusal(batched(list("early", 50_000)), treasury.ErrVersion)
	w.Upgrade(treasury.Name)

	lists := w.batch("order", 10)
	w.Members[0].Restart()
	w.pay(list("urgent", 50_000))
	w.wantState("urgent", treasury.Paying)
	w.wantWait("order 9", treasury.WaitBatch, "the next block")
	w.wantRefusal(proposal(lists[0]), treasury.ErrDuplicate)

	w.step(2)
	for _, l := range lists {
		w.wantPaid(l)
	}
	first := w.payment("order 0")
	if size := first.Mined().Weight().VBytes(); size > 430 || w.payment("order 9").ID != first.ID {
		t.Errorf("the ten orders don't share one payment of about 420 vB: the first has %d", size)
	}
}

// TestRestDoesNotOvertakeABatch checks rule treasury-3.
func TestRestDoesNotOvertakeABatch(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(repeat(btc, 10)...)
	lists := w.batch("order", 2)
	w.pay(listWithRest("all"))
	w.stepUntilConfirmed("all", 2)
	for _, l := range lists {
		w.wantPaid(l)
	}
}

// TestOneMemberCannotBatchAnOrder checks rule policy-1 with validators that ignore Spend.Batch.
func TestOneMemberCannotBatchAnOrder(t *testing.T) {
	for _, isAllowed := range []bool{false, true} {
		cold := map[string]bool{string(list("move", btc).Payees[0].Script): true}
		w := newWorld(t, options{limits: policy.Limits{Batch: isAllowed, Cold: cold}, validate: always(policy.Approve)})
		w.fund(repeat(btc, 10)...)
		for id, want := range map[string]bool{"order": isAllowed, "move": false} {
			if p := w.Members[3].Open(treasury.Name, batched(list(id, btc/2))); p.IsDecided() != want {
				t.Errorf("allowed: %t: %q has the outcome %q", isAllowed, id, p.Outcome)
			}
		}
	}
}

// TestSmallOrdersWaitForTheirBatch checks rules treasury-2 and treasury-3 for orders that are only worth a shared fee.
func TestSmallOrdersWaitForTheirBatch(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(btc)
	w.setRate(10)
	small := list("small", 2000)
	w.MustDecide(treasury.Name, batched(small))
	w.batch("order", 1)

	w.wantWait("small", treasury.WaitBatch, "the next block")
	w.step(2)
	w.wantPaid(small)
}

// nextChangeList starts a key change, holds it, and returns a list that pays the next key's first change addresses.
func (w *world) nextChangeList(count uint32) bitcoin.PayoutList {
	w.Holds.KeyProofs = true
	w.Rotate()
	newest, _ := w.node().chain.NewestKey()
	next := must.Get(bitcoin.NewKey(bitcoin.Regtest, bitcoin.PublicKey(newest.Public), newest.ChainCode))
	var rows []bitcoin.Payee
	for index := range count {
		address := must.Get(next.Derive(bitcoin.Path{Branch: bitcoin.Change, Index: index}))
		rows = append(rows, bitcoin.Payee{Script: address.Script, Amount: 1000})
	}
	return must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, "hostile", rows))
}

// TestPayeeAtTheNextKeyIsNeverChange checks rule treasury-4. Members know the next key before it's current, so
// treasury-1 can't keep a faulty one from ordering a payment to its change addresses.
func TestPayeeAtTheNextKeyIsNeverChange(t *testing.T) {
	for _, hasBegun := range []bool{false, true} {
		t.Run(fmt.Sprint("begun before the key change: ", hasBegun), func(t *testing.T) {
			w := newWorld(t, options{founders: 2})
			w.fund(btc, btc)
			hostile := w.nextChangeList(treasury.ChangeAddresses)
			w.MustDecide(treasury.Name, batched(hostile))
			honest := w.batch("order", 1)[0]
			if hasBegun {
				w.mine(1)
			}

			w.Holds.KeyProofs = false
			w.Settle()
			w.market.SetFeeRate(perVByte(8))
			w.stepUntilConfirmed("order 0", 10)

			w.wantPaid(honest)
			w.wantReceipts(len(hostile.Payees)+1, "hostile", "order 0")
			for _, entry := range w.ledger(treasury.KindPayout) {
				if want := w.payout(entry.Reference).Amount; entry.Out != want {
					t.Errorf("the ledger paid %v for %q, want %v", entry.Out, entry.Reference, want)
				}
			}

			// The change is still the treasury's to spend, even after the wallet has forgotten the payment.
			w.mine(wallet.FinalDepth)
			w.Members[0].Restart()
			later := w.pay(list("later", 2*btc-1_000_000))
			w.stepUntilConfirmed("later", 10)
			w.wantPaid(later)
		})
	}
}

// TestChangePastTheUsualAddressesIsSwept checks rule treasury-4 through a bump, a lost disk, a reorg and a key change.
func TestChangePastTheUsualAddressesIsSwept(t *testing.T) {
	const skipped = 2 * treasury.ChangeAddresses
	w := newWorld(t, options{verifyScripts: true})
	w.fund(btc)
	w.MustDecide(treasury.Name, batched(w.nextChangeList(skipped)))
	w.Holds.KeyProofs = false
	w.Settle()
	original := w.payment("hostile").Newest()
	w.MustDecide(wallet.Name, wallet.BumpProposal(w.payment("hostile").ID, perVByte(20)))
	w.Members[0].LoseDisk()
	w.Members[0].Start()
	w.mine(2)
	w.reorg(2, w.market.Trust(original.Tx))
	w.mine(wallet.FinalDepth)
	w.wantState("hostile", treasury.Paid)

	w.Admit()
	w.step(wallet.DepositDepth)

	for _, change := range original.Change {
		if left := w.market.Balance(change.Script); left > 0 || change.Path.Index < skipped {
			t.Errorf("%v is left at %v, want change past the payees that has been swept", left, change.Path)
		}
		for _, m := range w.Members {
			if extent := m.App.chain.SharedExtents()[bitcoin.Change]; extent <= change.Path.Index {
				t.Errorf("the recovery file of %v covers %d change addresses, but not %v", m, extent, change.Path)
			}
		}
	}
}

// TestUpgradeDoesNotFreezeAFee checks rule treasury-4 for a payment whose change went to a payee's address under
// version 2. The wallet refuses a bump that moves the change, because it would seem to add a payee.
func TestUpgradeDoesNotFreezeAFee(t *testing.T) {
	w := newWorld(t, options{version: 2, founders: 2})
	w.pay(w.nextChangeList(treasury.ChangeAddresses))
	honest := w.pay(list("order", 500_000))
	w.Holds.KeyProofs = false
	w.Settle()
	w.fund(btc)

	w.Upgrade(treasury.Name)
	w.market.SetFeeRate(perVByte(8))

	w.stepUntilConfirmed("order", 10)
	w.wantPaid(honest)
}

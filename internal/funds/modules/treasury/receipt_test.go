package treasury_test

import (
	"bytes"
	"fmt"
	"os"
	"reflect"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func receiptsOf(m *member, ids ...string) (receipts []treasury.Receipt) {
	for _, id := range ids {
		payout, _ := m.App.treasury.Payout(id)
		for _, part := range payout.Parts {
			receipts = append(receipts, m.App.treasury.Receipts(payout, part)...)
		}
	}
	return receipts
}

// wantReceipts checks that every member has the same count receipts for some payouts, and that they agree with the
// chain and with the fees in the ledger. The payouts must cover their transactions.
func (w *world) wantReceipts(count int, ids ...string) []treasury.Receipt {
	w.t.Helper()
	receipts := receiptsOf(w.Members[0], ids...)
	if len(receipts) != count {
		w.t.Fatalf("there are %d receipts, want %d", len(receipts), count)
	}
	for _, m := range w.Members {
		if got := receiptsOf(m, ids...); !reflect.DeepEqual(got, receipts) {
			w.t.Errorf("%v has the receipts %+v, want %+v", m, got, receipts)
		}
	}

	seen := make(map[wire.OutPoint]bool)
	shares := make(map[chainhash.Hash]bitcoin.Sat)
	for _, r := range receipts {
		txo, _ := w.market.TXO(r.OutPoint)
		if seen[r.OutPoint] || txo.Value != r.Amount || !bytes.Equal(txo.Script, r.Script) || txo.Height != r.Height {
			w.t.Errorf("the receipt %+v is a duplicate, or doesn't match %+v", r, txo)
		}
		seen[r.OutPoint] = true
		shares[r.OutPoint.Hash] += r.Fee
	}
	for _, entry := range w.ledger(treasury.KindPayout) {
		if got, ok := shares[entry.TxID]; ok && entry.Fee > 0 && got != entry.Fee {
			w.t.Errorf("the shares of %v add up to %v, want %v", entry.TxID, got, entry.Fee)
		}
	}
	return receipts
}

// identicalBatch batches one order to the same address for each ID.
func (w *world) identicalBatch(ids ...string) {
	rows := []bitcoin.Payee{{Script: market.Script("payee"), Amount: 50_000}}
	for _, id := range ids {
		w.MustDecide(treasury.Name, batched(must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, id, rows))))
	}
	w.mine(1)
}

// TestReceiptsOutliveTheirPayments checks rule treasury-14 for identical orders, a list with several parts and the
// remaining balance.
func TestReceiptsOutliveTheirPayments(t *testing.T) {
	treasury.ShrinkVolumes(t)
	w := newWorld(t, options{})
	w.fund(repeat(btc, 10)...)
	w.identicalBatch("a", "b", "c")
	long := w.pay(listWithRest("long", repeat(20_000, 400)...))
	w.wantReceipts(0, "a", "long")
	w.stepUntilConfirmed("long", 5)
	before := w.wantReceipts(404, "a", "b", "c", "long")

	w.mine(wallet.FinalDepth)
	w.Members[0].Restart()
	w.Members[1].LoseDisk()
	w.Members[1].Start()
	w.sync()

	w.wantState("long", treasury.Paid)
	if after := w.wantReceipts(404, "a", "b", "c", "long"); !reflect.DeepEqual(after, before) {
		t.Error("the receipts changed when they became final")
	}
	if got, _ := w.Members[1].App.treasury.List("long"); got.Hash() != long.Hash() {
		t.Errorf("the final payout has the list %+v", got)
	}
	if volumes, _ := w.node().treasury.Archive(); volumes == 0 && os.Getenv("FROSTFED_TEST_LOGS") == "" {
		t.Error("no record was moved into a volume")
	}
}

// TestReceiptsFollowTheAttemptThatConfirms checks rule treasury-14 through a cancellation that a reorg undoes.
func TestReceiptsFollowTheAttemptThatConfirms(t *testing.T) {
	for _, isUndone := range []bool{false, true} {
		t.Run(fmt.Sprint("undone: ", isUndone), func(t *testing.T) {
			w := newWorld(t, options{})
			w.fund(repeat(btc, 10)...)
			w.identicalBatch("a", "b", "c")
			original := w.payment("a").Newest()
			w.cancel("a")
			w.mine(1)
			w.wantReceipts(0, "a")
			want := len(w.wantReceipts(2, "b", "c"))

			if isUndone {
				must.Do(t, w.market.Reorg(1))
				w.sync()
				w.wantReceipts(0, "a", "b", "c")
				must.Do(t, w.market.Reorg(1, w.market.Trust(original.Tx)))
				want++
			}
			w.mine(wallet.FinalDepth)

			w.wantReceipts(want, "a", "b", "c")
			if _, ok := w.node().treasury.List("a"); !ok {
				t.Error("the canceled payout lost its list")
			}
		})
	}
}

// TestReceiptsAcrossTheUpgrade checks rule treasury-14. Version 2 can't store receipts, so its final payouts have none.
func TestReceiptsAcrossTheUpgrade(t *testing.T) {
	w := newWorld(t, options{version: 2})
	w.fund(repeat(btc, 10)...)
	w.pay(list("final", 50_000))
	w.mine(wallet.FinalDepth)
	w.pay(list("open", 50_000, 60_000))
	w.mine(1)
	w.wantReceipts(2, "open")

	w.Upgrade(treasury.Name)
	w.mine(wallet.FinalDepth)
	w.Members[0].Restart()

	w.wantState("open", treasury.Paid)
	w.wantReceipts(2, "final", "open")
}

// TestReceiptsOfRequeuedParts checks rules treasury-5 and treasury-14 when two abandoned parts of a batched order
// return in one transaction. Each has its own ledger entry.
func TestReceiptsOfRequeuedParts(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.Unchecked = true
	deposit := w.fund(repeat(10_000, 190)...).TxHash()
	l := list("a", 900_000, 900_000)
	w.MustDecide(treasury.Name, batched(l))
	w.mine(1)
	abandoned := w.payout("a").Parts
	w.reorg(w.market.Depth(deposit), w.market.DoubleSpend(deposit))
	for _, part := range abandoned {
		w.MustDecide(wallet.Name, wallet.AbandonProposal(part.Payment))
	}

	w.fund(btc)
	w.mine(wallet.FinalDepth)

	w.wantPaid(l)
	entries := w.ledger(treasury.KindPayout)
	if len(entries) != 2 || entries[0].TxID != entries[1].TxID {
		t.Fatalf("the ledger has %+v, want two entries for one transaction", entries)
	}
	for i, r := range w.wantReceipts(2, "a") {
		if want := fmt.Sprint(r.OutPoint.Hash, "/treasury/", r.Entry); entries[i].ID != want {
			t.Errorf("row %d has the ledger entry %s, but its receipt names %s", r.Row, entries[i].ID, want)
		}
	}
}

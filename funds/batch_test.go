package funds_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

var allowBatch = frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Allow = []string{"batch"} })

func batched(payoutID string, amount bitcoin.Sat) funds.PayoutOrder {
	o := order(payoutID, amount)
	o.Batch = true
	return o
}

func bumpAll(c *frostfedtest.Cluster, id string, rate bitcoin.SatPerKWU) {
	c.Each(func(ctx context.Context, m *frostfed.Member) error { return funds.WalletOf(m).Bump(ctx, id, rate) })
}

func TestBatchedOrdersHaveTheSameReceiptsEverywhere(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin(), allowBatch)
	c.Fund(1_000_000)
	ids := []string{"a", "b", "c"}
	for _, id := range ids {
		c.Each(func(ctx context.Context, m *frostfed.Member) error {
			_, err := funds.WalletOf(m).Pay(ctx, batched(id, 50_000))
			return err
		})
	}
	wallet := funds.WalletOf(c.Member("member1"))
	rate := bitcoin.PerVByte(31)
	wantError(t, "Bump before the next block", wallet.Bump(t.Context(), "a", rate), funds.ErrUnknownPayment)

	c.Mine(1)
	bumpAll(c, "b", rate)
	bumped := c.AwaitBroadcast()
	wantEqual(t, "the number of transactions", len(bumped), 1)
	c.Mine(1)

	for _, state := range []funds.PayoutState{funds.PayoutConfirmed, funds.PayoutPaid} {
		api := c.Server("member2").Client()
		entries := must.Get(api.ListLedgerEntries(t.Context(), &pb.ListLedgerEntriesRequest{})).LedgerEntries
		var fees bitcoin.Sat
		outputs := make(map[uint32]bool)
		for _, id := range ids {
			payout := must.Get(wallet.Payout(t.Context(), id))
			wantEqual(t, "the state", payout.State, state)
			wantEqual(t, "the number of receipts", len(payout.Receipts), 1)
			r := payout.Receipts[0]
			wantEqual(t, "the txid", r.OutPoint.Hash, bumped[0].TxHash())
			wantEqual(t, "the output's amount", bumped[0].TxOut[r.OutPoint.Index].Value, int64(r.Amount))
			outputs[r.OutPoint.Index] = true
			fees += r.Fee

			want := &pb.Receipt{
				Address:   addressOf("payee"),
				AmountSat: 50_000,
				Outpoint:  r.OutPoint.String(),
				Height:    int32(r.Height),
				FeeSat:    int64(r.Fee),
			}
			got := must.Get(api.GetPayout(t.Context(), &pb.GetPayoutRequest{Name: "payouts/" + id}))
			wantEqual(t, "the number of payees", len(got.Order.GetPayees()), 1)
			wantEqual(t, "the order's flag", got.Order.GetBatch(), true)
			entry := entries[slices.IndexFunc(entries, func(e *pb.LedgerEntry) bool { return e.Reference == id })]
			for _, receipts := range [][]*pb.Receipt{got.Receipts, entry.Receipts} {
				if len(receipts) != 1 || !proto.Equal(receipts[0], want) {
					t.Errorf("%s %q has the receipts %v, want %v", state, id, receipts, want)
				}
			}
		}
		wantEqual(t, "the number of distinct outputs", len(outputs), len(ids))
		wantEqual(t, "the sum of the shares", fees, rate.Fee(bitcoin.SignedWeight(bumped[0])))

		bumpAll(c, "a", 2*rate) // There's nothing left to raise.
		c.Mine(100)
	}
}

func TestReversedLedgerEntriesHaveNoReceipts(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin(), allowBatch)
	c.Fund(1_000_000)
	paid := c.Pay(batched("a", 50_000))

	must.Do(t, c.Regtest().Invalidate(must.Get(c.Regtest().BlockHashAt(t.Context(), int32(paid.Receipts[0].Height)))))
	c.Mine(2)

	request := &pb.ListLedgerEntriesRequest{Filter: `reference = "a"`}
	entries := must.Get(c.Server("member1").Client().ListLedgerEntries(t.Context(), request)).LedgerEntries
	var counts []int
	for _, e := range entries {
		counts = append(counts, len(e.Receipts))
	}
	wantEqual(t, "the receipts in the entry, its reversal and its repetition", fmt.Sprint(counts), "[0 0 1]")
}

// TestWaitersDoNotRecomputeReceipts covers an application that waits for each order to be final. The event loop checks
// every waiter after every message. The test counts allocations, because timings are noisy, so it can't be parallel.
func TestWaitersDoNotRecomputeReceipts(t *testing.T) {
	const rows, waiters, queries = 250, 20, 50
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	c.Fund(100_000_000)
	long := funds.PayoutOrder{PayoutID: "long"}
	for i := range rows {
		long.Payees = append(long.Payees, funds.Payee{Address: addressOf(fmt.Sprint(i)), Amount: 50_000})
	}
	c.Pay(long)
	wallet := funds.WalletOf(c.Member("member1"))
	var started sync.WaitGroup
	started.Add(waiters)
	for range waiters {
		noteStart := sync.OnceFunc(started.Done)
		isFinal := func(p funds.Payout) bool {
			noteStart()
			return p.State == funds.PayoutPaid
		}
		go func() { _, _ = wallet.Await(t.Context(), "long", isFinal) }() // It fails when the test ends.
	}
	started.Wait()

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range queries {
		wantError(t, "Payout", errorOf(wallet.Payout(t.Context(), "unknown")), funds.ErrUnknownPayout)
	}
	runtime.ReadMemStats(&after)

	if perCheck := (after.TotalAlloc - before.TotalAlloc) / (waiters * queries); perCheck > 20_000 {
		t.Errorf("checking one waiter allocates %d bytes, want at most 20,000", perCheck)
	}
}

// TestBatchingNeedsTheMembersConsent checks rule policy-1.
func TestBatchingNeedsTheMembersConsent(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	orders := map[string]funds.PayoutOrder{"plain": order("plain", 50_000), "batched": batched("batched", 50_000)}
	validate := frostfedtest.WithFunds(func(_ string, cfg *funds.Config) {
		cfg.Validator = func(_ context.Context, s funds.Spend) error { return s.Match(orders[s.Reference]) }
	})

	byDefault := funds.WalletOf(frostfedtest.NewCluster(t, 2, validate).Member("member1"))
	wantError(t, "Pay by default", errorOf(byDefault.Pay(ctx, orders["batched"])), funds.ErrBatch)

	wallet := funds.WalletOf(frostfedtest.NewCluster(t, 2, validate, allowBatch).Member("member1"))
	must.Do(t, wallet.SetLimits(ctx, funds.Limits{Daily: 1_000_000}))
	for _, o := range orders {
		forged := o
		forged.Batch = !o.Batch
		wantError(t, "Pay with the wrong flag", errorOf(wallet.Pay(ctx, forged)), frostfed.ErrRefused)
		must.Succeed(t, "Pay", errorOf(wallet.Pay(ctx, o)))
	}
}

func TestBumpRefusesBadRates(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	c.Fund(100_000_000)
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		return errorOf(funds.WalletOf(m).Pay(ctx, order("a", 50_000)))
	})
	wallet := funds.WalletOf(c.Member("member1"))

	for _, rate := range []bitcoin.SatPerKWU{-1, 0, bitcoin.MaxFeeRate, bitcoin.MaxFeeRate + 1} {
		wantError(t, fmt.Sprint("Bump to ", rate), wallet.Bump(ctx, "a", rate), funds.ErrFeeRate)
	}
	wantError(t, "Bump of an unknown ID", wallet.Bump(ctx, "b", bitcoin.PerVByte(30)), funds.ErrUnknownPayout)
}

// TestUnbatchedOrdersDoNotWaitForABlock follows the documentation of Pay and AwaitBroadcast.
func TestUnbatchedOrdersDoNotWaitForABlock(t *testing.T) {
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	for range 4 {
		c.Fund(1_000_000)
	}
	payees := []funds.Payee{{Address: "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", Amount: 50_000}}
	for i := range 4 {
		c.Each(func(ctx context.Context, m *frostfed.Member) error {
			_, err := funds.WalletOf(m).Pay(ctx, funds.PayoutOrder{PayoutID: fmt.Sprint(i), Payees: payees})
			return err
		})
	}

	c.AwaitBroadcast()
	c.Mine(1)

	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		payout, err := funds.WalletOf(m).Payout(ctx, "3")
		wantEqual(t, "the fourth order's state", payout.State, funds.PayoutConfirmed)
		return err
	})
}

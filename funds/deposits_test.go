package funds_test

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestCursorOnlyWorksInItsOwnFederation(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	old := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	old.Fund(100_000)
	cursor := must.Get(funds.WalletOf(old.Member("member1")).PollDeposits(ctx, "")).Cursor

	page := must.Get(funds.WalletOf(old.Restart("member2")).PollDeposits(ctx, cursor))
	if len(page.Credit) > 0 || page.Cursor != cursor {
		t.Errorf("another member's page = %+v, want no deposits and the cursor %q", page, cursor)
	}

	later := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	wallet := funds.WalletOf(later.Member("member1"))
	api := later.Server("member1").Client()
	for range 2 { // before and after its ledger reaches the cursor
		_, err := wallet.PollDeposits(ctx, cursor)
		wantError(t, "a foreign cursor", err, funds.ErrOtherFederation)
		_, err = api.PollDeposits(ctx, &pb.PollDepositsRequest{FeedCursor: cursor})
		wantInvalid(t, "a foreign cursor in the API", err, "wrong federation")
		later.Fund(100_000)
	}

	own := must.Get(api.PollDeposits(ctx, new(pb.PollDepositsRequest)))
	for _, text := range []string{"0", "1", own.FeedCursor + "x", own.FeedCursor[:66]} {
		_, err := wallet.PollDeposits(ctx, text)
		wantError(t, "the cursor "+text, err, funds.ErrInvalidCursor)
	}
	_, err := api.PollDeposits(ctx, &pb.PollDepositsRequest{Cursor: own.Cursor})
	wantInvalid(t, "a client of 0.3.0", err, "skip the outpoints")
}

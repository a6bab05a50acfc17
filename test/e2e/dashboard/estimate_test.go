package dashboard

import (
	"context"
	"errors"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
)

func TestApproverSeesTheFeeAndMissingFunds(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.cluster.Fund(1_000_000)
	payee := &pb.Payee{Address: "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", AmountSat: 500_000_000}
	order := &pb.PayoutOrder{Payees: []*pb.Payee{payee}}
	request := &pb.CheckPayoutRequest{PayoutId: "large", Order: order}
	check, err := p.cluster.Server("bob").Client().CheckPayout(p.t.Context(), request)
	p.check("check the payout", err)
	payout := &pb.Proposal_CreatePayout{PayoutId: "large", Order: order}
	p.propose("bob", &pb.Proposal{Change: &pb.Proposal_CreatePayout_{CreatePayout: payout}})

	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Estimated fee "+bitcoin.Sat(check.FeeSat).BTC(), bitcoin.Sat(check.MissingSat).BTC()+" BTC short")
	p.CheckLayout("missing-funds")

	// The estimate follows the balance. They come from separate calls, so it can lag by one refresh.
	p.cluster.Fund(600_000_000)
	p.AwaitText("6.01000000")
	kit.Eventually(t, "the warning disappears", func(context.Context) error {
		if text := p.Text(); strings.Contains(text, "BTC short") {
			return errors.New(text)
		}
		return nil
	})
	p.Click("Review and approve")
	p.AwaitText("Approve: Pay", "paid by the federation")
	p.WantNoText("BTC short")
}

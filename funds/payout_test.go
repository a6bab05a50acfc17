package funds_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func federationOf(t *testing.T, c *frostfedtest.Cluster) frostfed.FederationID {
	return must.Get(c.Members()[0].Status(t.Context())).Federation
}

func wantInvalid(t *testing.T, action string, err error, text string) {
	t.Helper()
	isInvalid := client.ErrorInfo(err).GetReason() == pb.ErrorInfo_REASON_INVALID_ARGUMENT
	if !isInvalid || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: error = %v, want an invalid argument that mentions %q", action, err, text)
	}
}

func TestOrderIsOnlyPaidByTheFederationThatItNames(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	named := order("w1", 300_000)
	validate := frostfedtest.WithFunds(func(_ string, cfg *funds.Config) {
		cfg.Validator = func(_ context.Context, s funds.Spend) error { return s.Match(named) }
	})
	old, later := frostfedtest.NewCluster(t, 2, validate), frostfedtest.NewCluster(t, 2, validate)
	named.Federation = federationOf(t, old)
	request := &pb.CheckPayoutRequest{PayoutId: "w1", Order: &pb.PayoutOrder{
		FederationId: strings.ToUpper(named.Federation.String()),
		Payees:       []*pb.Payee{{Address: addressOf("payee"), AmountSat: 300_000}},
	}}

	// Naming the federation doesn't make it another order.
	for _, o := range []funds.PayoutOrder{named, order("w1", 300_000)} {
		payout, err := funds.WalletOf(old.Member("member1")).Pay(ctx, o)
		must.Succeed(t, "Pay", err)
		wantEqual(t, "the outcome", payout.Outcome, funds.OutcomeAccepted)
	}
	check := must.Get(old.Server("member1").Client().CheckPayout(ctx, request))
	wantEqual(t, "CheckPayout's outcome", check.Outcome, pb.Payout_OUTCOME_ACCEPTED)

	wallet := funds.WalletOf(later.Member("member1"))
	payout, err := wallet.Pay(ctx, named)
	wantError(t, "Pay at the later federation", err, funds.ErrOtherFederation)
	wantEqual(t, "the outcome there", payout.Outcome, funds.OutcomeNeedsReview)

	api := later.Server("member1").Client()
	proposal := &pb.Proposal{Change: &pb.Proposal_CreatePayout_{
		CreatePayout: &pb.Proposal_CreatePayout{PayoutId: "w1", Order: request.Order},
	}}
	calls := map[string]error{
		"CheckPayout":    errorOf(api.CheckPayout(ctx, request)),
		"CreateProposal": errorOf(api.CreateProposal(ctx, &pb.CreateProposalRequest{Proposal: proposal})),
		"Approve":        errorOf(api.Approve(ctx, &pb.ApproveRequest{Proposal: proposal})),
	}
	for name, err := range calls {
		wantInvalid(t, name, err, "wrong federation")
	}

	// A faulty member can leave the name out, so the validators must notice too.
	_, err = wallet.Pay(ctx, order("w1", 300_000))
	wantError(t, "Pay without the name", err, frostfed.ErrRefused)
}

func TestInvalidOrderNeedsReview(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin())
	c.Fund(1_000_000)
	paid := c.Pay(order("paid", 300_000))

	var change string
	for index := range uint32(2) {
		out := must.Get(c.Regtest().Output(t.Context(), wire.OutPoint{Hash: paid.TxIDs[0], Index: index}))
		if out.Value != 300_000 {
			change = must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, out.PkScript))
		}
	}
	to := func(address string) funds.PayoutOrder {
		return funds.PayoutOrder{PayoutID: "new", Payees: []funds.Payee{{Address: address, Amount: 5000}}}
	}
	longContext := order("new", 5000)
	longContext.Context = make([]byte, 16<<10+1)
	orders := map[string]funds.PayoutOrder{
		"dust":                 order("new", 1),
		"dust under a paid ID": order(paid.ID, 1),
		"no ID":                order("", 5000),
		"a bad address":        to("nonsense"),
		"a change address":     to(change),
		"a long context":       longContext,
	}
	for name, o := range orders {
		payout, err := funds.WalletOf(c.Member("member1")).Pay(testContext(t), o)
		if err == nil || errors.Is(err, context.DeadlineExceeded) || payout.Outcome != funds.OutcomeNeedsReview {
			t.Errorf("%s: Pay = %q, %v; want a refusal that needs review", name, payout.Outcome, err)
		}
	}

	request := &pb.CheckPayoutRequest{
		PayoutId: "new",
		Order:    &pb.PayoutOrder{Payees: []*pb.Payee{{Address: change, AmountSat: 5000}}},
	}
	check := must.Get(c.Server("member1").Client().CheckPayout(t.Context(), request))
	wantEqual(t, "CheckPayout's outcome for a change address", check.Outcome, pb.Payout_OUTCOME_NEEDS_REVIEW)
	wantEqual(t, "its number of conflicts", len(check.Conflicts), 0)
}

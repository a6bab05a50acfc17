package funds

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// wantNothingPaid mines a block, and checks that no payout exists or can still be approved.
func (b *bank) wantNothingPaid() {
	b.t.Helper()
	b.mine(1)
	payouts, err := b.nodes[0].Payouts().List(b.context(), treasury.Query{}, 0)
	must.Do(b.t, err)
	open := b.openProposals()
	defer b.lock()()
	if paid := b.market.Balance(market.Script("payee")); len(payouts.Items) > 0 || len(open) > 0 || paid != 0 {
		b.t.Errorf("payouts = %+v, open proposals = %+v, and the payee has %v; want none", payouts.Items, open, paid)
	}
}

func TestRefusedPayIsNotPaidWhenTheLimitIsLifted(t *testing.T) {
	level.Need(t, level.CI)
	limit := func(cfg *nodeConfig) {
		if cfg.Name != "node0" {
			cfg.wiring.Limits.Payee = 50_000
		}
	}
	inBank(t, nil, limit, func(t *testing.T, b *bank) {
		b.fund(1_000_000)
		for n, want := range map[*testNode]error{b.nodes[0]: member.ErrRefused, b.nodes[1]: policy.ErrPayeeLimit} {
			err := <-b.startPay(n, b.list("rent", 100_000))
			if !errors.Is(err, want) || errors.As(err, new(*member.UnknownOutcomeError)) {
				t.Fatalf("Pay at %s = %v, want %v", n.Card.Name, err, want)
			}
		}
		b.each(b.founders, func(ctx context.Context, n *testNode) error {
			return n.Policy().SetLimits(ctx, Limits{})
		})
		b.wantNothingPaid()
	})
}

func TestTimedOutPayNamesTheMissingVotesInOneShortLine(t *testing.T) {
	level.Need(t, level.CI)
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		b.payByAll(b.list("unfunded", 100_000)) // its wait reason is irrelevant to the call
		must.Do(t, b.nodes[2].Pause(b.context(), "audit"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := b.nodes[0].Payouts().Pay(ctx, b.list("rent", 100_000), nil, false)
		if !errors.As(err, new(*member.UnknownOutcomeError)) {
			t.Fatalf("Pay without the other operators = %v, want an unknown outcome", err)
		}
		text := err.Error()
		_, missing, _ := strings.Cut(text, "votes are missing from ")
		if len(text) > 220 || len(strings.Split(missing, ", ")) != 3 || strings.Contains(missing, "node0") ||
			!strings.Contains(text, `node2 paused (reason: "audit")`) {
			t.Errorf("the error is %q, want a short line with the three other members and the pause", text)
		}
	})
}

func TestObjectionSurvivesARestart(t *testing.T) {
	level.Need(t, level.CI)
	limit := func(cfg *nodeConfig) {
		if cfg.Name == "node3" {
			cfg.wiring.Limits.Payee = 50_000
		}
	}
	inBank(t, nil, limit, func(t *testing.T, b *bank) {
		b.startPay(b.nodes[0], b.list("rent", 100_000))
		b.nodes[3].stopLoop()
		b.start(3)
		page, err := b.nodes[3].Proposals().List(b.context(), archive.ProposalQuery{OpenOnly: true}, 0)
		if err != nil || len(page.Items) != 1 || page.Items[0].AwaitsOperator ||
			!strings.Contains(page.Items[0].Objection, policy.ErrPayeeLimit.Error()) {
			t.Errorf("open proposals = %+v, %v; want one with the limit as the objection", page.Items, err)
		}
	})
}

// TestPayoutIsOnlyUnknownAfterAProbe checks rule treasury-13. A probe that was committed just before the call proves
// nothing about what has been submitted since.
func TestPayoutIsOnlyUnknownAfterAProbe(t *testing.T) {
	level.Need(t, level.CI)
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice := b.nodes[0]
		wantFind := func(when, id string, want error) {
			t.Helper()
			if _, err := alice.Payouts().Find(b.context(), id); !errors.Is(err, want) {
				t.Errorf("Find(%q) %s = %v, want %v", id, when, err, want)
			}
		}

		b.startPay(b.nodes[1], b.list("proposed", 100_000))
		wantFind("in a healthy federation", "proposed", ErrPayoutPossible)
		wantFind("in a healthy federation", "rent", ErrUnknownPayout)

		b.nodes[2].stopLoop()
		b.nodes[3].stopLoop()
		wantFind("without a quorum", "rent", ErrPayoutPossible)
		b.startPay(alice, b.list("rent", 100_000))
		wantFind("after submitting it", "rent", errSubmitted)

		b.start(2)
		b.start(3)
		b.pass()
		wantFind("once the log has resumed", "rent", ErrPayoutPossible)
		wantFind("once the log has resumed", "other", ErrUnknownPayout)
	})
}

// Any token can look for a payout, so lookups must not be able to flood the log.
func TestLookupsOfUnknownPayoutsArePaced(t *testing.T) {
	level.Need(t, level.CI)
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		const callers, duration = 50, 20 * time.Second
		applied := func() uint64 { return must.Get(b.nodes[0].Member.Report(b.context())).Log.Slot }
		before := applied()
		end := time.Now().Add(duration)

		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				for time.Now().Before(end) {
					<-time.After(time.Duration(i) * 19 * time.Millisecond)
					if _, err := b.nodes[0].Payouts().Find(b.context(), "rent"); !errors.Is(err, ErrUnknownPayout) {
						t.Errorf("Find = %v, want %v", err, ErrUnknownPayout)
						return
					}
				}
			})
		}
		wg.Wait()

		if got, limit := applied()-before, uint64(duration/time.Second)+5; got > limit {
			t.Errorf("the lookups added %d entries in %v, want at most %d", got, duration, limit)
		}
	})
}

// A call that's waiting for room in the proposal quota hasn't submitted anything, so the probe overtakes it.
func TestPayoutIsPossibleWhileACallWaitsForQuota(t *testing.T) {
	level.Need(t, level.CI)
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice := b.nodes[0]
		padding := make([]byte, treasury.MaxContext)
		order := func(id string) []byte {
			return must.Get(treasury.PayoutProposal(b.list(id, 100_000), padding, false))
		}
		for i := range replica.MaxOpenBytes / len(order("0000")) {
			b.open(alice, treasury.Name, order(fmt.Sprintf("%04d", i)))
		}

		ctx, cancel := context.WithCancel(b.context())
		go func() { _, _ = alice.Payouts().Pay(ctx, b.list("rent", 100_000), padding, false) }() // It can only fail.
		b.settle()
		if _, err := alice.Payouts().Find(b.context(), "rent"); !errors.Is(err, ErrPayoutPossible) {
			t.Errorf("Find during the call = %v, want %v", err, ErrPayoutPossible)
		}

		cancel()
		b.settle()
		if _, err := alice.Payouts().Find(b.context(), "rent"); !errors.Is(err, ErrUnknownPayout) {
			t.Errorf("Find after the call = %v, want %v", err, ErrUnknownPayout)
		}
	})
}

// TestPayAnswersForThePayoutID checks rule treasury-13 for a call whose own proposal is refused because another one
// passes.
func TestPayAnswersForThePayoutID(t *testing.T) {
	level.Need(t, level.CI)
	tests := []struct {
		name    string
		amount  bitcoin.Sat
		context string
		want    error
	}{
		{name: "different context", amount: 100_000, context: "other"},
		{name: "different amount", amount: 100_001, want: treasury.ErrNeedsReview},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inBank(t, nil, nil, func(t *testing.T, b *bank) {
				result := b.startPay(b.nodes[0], b.list("rent", 100_000))

				b.each(b.nodes[1:4], func(ctx context.Context, n *testNode) error {
					_, err := n.Payouts().Pay(ctx, b.list("rent", test.amount), []byte(test.context), false)
					return err
				})

				if err := <-result; !errors.Is(err, test.want) || errors.Is(err, member.ErrRefused) {
					t.Errorf("Pay = %v, want %v", err, test.want)
				}
			})
		})
	}
}

func TestLimitIsNoVerdictWhileAnotherProposalCanPay(t *testing.T) {
	level.Need(t, level.CI)
	limit := func(cfg *nodeConfig) {
		if cfg.Name == "node0" {
			cfg.wiring.Limits.Payee = 50_000
		}
	}
	inBank(t, nil, limit, func(t *testing.T, b *bank) {
		b.startPay(b.nodes[1], b.list("rent", 100_001))

		p, err := b.nodes[0].Payouts().Pay(b.context(), b.list("rent", 100_000), nil, false)

		if !errors.Is(err, policy.ErrPayeeLimit) || !errors.As(err, new(*member.UnknownOutcomeError)) {
			t.Errorf("Pay = %v, want an unknown outcome that names the limit", err)
		}
		if p.Outcome != treasury.OutcomePossible {
			t.Errorf("outcome = %q, want %q", p.Outcome, treasury.OutcomePossible)
		}

		order := must.Get(treasury.PayoutProposal(b.list("rent", 100_000), nil, false))
		forecast := must.Get(b.nodes[0].Payouts().Forecast(b.context(), order, false /* override */))
		if !errors.As(forecast.Refusal, new(*member.UnknownOutcomeError)) || forecast.Payout.OpenProposal == 0 {
			t.Errorf("forecast = %+v, want an unknown outcome and the open proposal", forecast)
		}
	})
}

// TestOrderIsUnknownIfTheMemberStopsBeforeAnswering checks rule treasury-13 for a member that stops after the order has
// gone through, but before the call has read the payout's status.
func TestOrderIsUnknownIfTheMemberStopsBeforeAnswering(t *testing.T) {
	inBank(t, nil, nil, func(t *testing.T, b *bank) {
		alice := b.nodes[0]
		list := b.list("rent", 100_000)
		b.payByAll(list)
		alice.stopLoop()

		order := member.Change{Module: treasury.Name, Body: must.Get(treasury.PayoutProposal(list, nil, false))}
		_, err := alice.Payouts().Resolve(b.context(), order, nil)
		if !errors.As(err, new(*member.UnknownOutcomeError)) {
			t.Errorf("Resolve = %v, want an unknown outcome", err)
		}
	})
}

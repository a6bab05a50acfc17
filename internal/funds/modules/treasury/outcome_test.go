package treasury_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// A payoutStory takes payout "a" through a series of steps.
type payoutStory struct {
	*world
	list              bitcoin.PayoutList
	deposit, original *wire.MsgTx
}

// begin funds the payout, so that its first transaction is signed.
func (s *payoutStory) begin() {
	s.deposit = s.fund(btc)
	s.original, _ = s.node().walletReactor.Transaction(s.payment("a").ID)
}

func (s *payoutStory) cancelIt()     { s.cancel("a") }
func (s *payoutStory) confirm()      { s.mine(1) }
func (s *payoutStory) finalize()     { s.mine(wallet.FinalDepth) }
func (s *payoutStory) mineOriginal() { s.mineTx(s.original) }
func (s *payoutStory) resume()       { s.MustDecide(wallet.Name, s.resumeProposal()) }
func (s *payoutStory) stealDust()    { s.steal(wire.OutPoint{Hash: s.fund(1000).TxHash()}) }

// conflict confirms a foreign transaction that spends the payout's input.
func (s *payoutStory) conflict() { s.steal(wire.OutPoint{Hash: s.deposit.TxHash()}) }

func (s *payoutStory) undoBlock() {
	must.Do(s.t, s.market.Reorg(1))
	s.sync()
}

func (s *payoutStory) orphan() {
	must.Do(s.t, s.market.Reorg(wallet.DepositDepth))
	s.sync()
}

func (s *payoutStory) abandon() { s.MustDecide(wallet.Name, wallet.AbandonProposal(s.payment("a").ID)) }

// reviveOriginal confirms the orphaned deposit again, along with the transaction that spent it.
func (s *payoutStory) reviveOriginal() {
	s.mineTx(s.deposit)
	s.mineTx(s.original)
	s.wantPaid(s.list)
}

// wantOutcome checks the outcome for a caller who ordered l, and the error for ordering it again.
func (w *world) wantOutcome(l bitcoin.PayoutList, want treasury.Outcome) {
	w.t.Helper()
	p, _ := w.node().treasury.PayoutFor(l)
	if p.Outcome != want || p.OutcomeDescription == "" {
		w.t.Errorf("outcome = %q (%s), want %q and a description", p.Outcome, p.OutcomeDescription, want)
	}

	err := w.Members[0].Check(treasury.Name, module.Proposal, proposal(l))
	errs := map[treasury.Outcome]error{
		treasury.OutcomeAccepted:    module.ErrDecided,
		treasury.OutcomePossible:    treasury.ErrBeingCanceled,
		treasury.OutcomeNeedsReview: treasury.ErrNeedsReview,
		treasury.OutcomeCanceled:    treasury.ErrCanceled,
	}
	for outcome, target := range errs {
		if got := errors.Is(err, target); got != (outcome == want) {
			w.t.Errorf("errors.Is(%q, %q) = %v with the outcome %q", err, target, got, want)
		}
	}
}

// TestOutcomes checks every row of rule treasury-13, for the approved list and for a different one.
func TestOutcomes(t *testing.T) {
	type step = func(*payoutStory)
	var (
		begin, cancel, confirm = (*payoutStory).begin, (*payoutStory).cancelIt, (*payoutStory).confirm
		finalize, mineOriginal = (*payoutStory).finalize, (*payoutStory).mineOriginal
		orphan, abandon        = (*payoutStory).orphan, (*payoutStory).abandon
		steal, resume          = (*payoutStory).stealDust, (*payoutStory).resume
		conflict               = (*payoutStory).conflict
		undoBlock, revive      = (*payoutStory).undoBlock, (*payoutStory).reviveOriginal
	)
	const (
		accepted, possible = treasury.OutcomeAccepted, treasury.OutcomePossible
		review, canceled   = treasury.OutcomeNeedsReview, treasury.OutcomeCanceled
	)
	tests := []struct {
		name    string
		hasRest bool
		steps   []step
		want    treasury.Outcome
	}{
		{name: "queued", want: accepted},
		{name: "paying", steps: []step{begin}, want: accepted},
		{name: "confirmed", steps: []step{begin, confirm}, want: accepted},
		{name: "paid", steps: []step{begin, confirm, finalize}, want: accepted},
		{name: "abandoned and requeued", steps: []step{begin, orphan, abandon}, want: accepted},

		{name: "canceled in the queue", steps: []step{cancel}, want: canceled},
		{name: "cancellation pending", steps: []step{begin, cancel}, want: possible},
		{name: "cancellation confirmed", steps: []step{begin, cancel, confirm}, want: possible},
		{name: "cancellation final", steps: []step{begin, cancel, confirm, finalize}, want: canceled},
		{name: "cancellation failed", steps: []step{begin, cancel, mineOriginal}, want: accepted},
		{name: "failure reorganized", steps: []step{begin, cancel, mineOriginal, undoBlock}, want: possible},
		{name: "failure final", steps: []step{begin, cancel, mineOriginal, finalize}, want: accepted},
		{name: "partial", hasRest: true, steps: []step{begin, cancel, mineOriginal}, want: possible},
		{name: "partly paid", hasRest: true, steps: []step{begin, cancel, mineOriginal, finalize}, want: review},

		{name: "orphaned and canceled", steps: []step{begin, orphan, cancel}, want: possible},
		{name: "canceled, then abandoned", steps: []step{begin, orphan, cancel, abandon}, want: review},
		{name: "abandoned, then canceled", steps: []step{begin, orphan, abandon, cancel}, want: review},
		{name: "canceled, but paid", steps: []step{begin, orphan, cancel, abandon, revive}, want: review},

		{name: "canceled, then conflicted", steps: []step{begin, cancel, conflict}, want: possible},
		{name: "conflict final", steps: []step{begin, cancel, conflict, finalize}, want: review},
		{name: "conflicted, then canceled", steps: []step{begin, conflict, finalize, resume, cancel}, want: review},

		{name: "canceled after a theft", steps: []step{steal, cancel}, want: review},
		{name: "canceled after a theft, resumed", steps: []step{steal, cancel, resume}, want: review},
		{name: "canceled before a theft", steps: []step{cancel, steal}, want: canceled},
		{name: "canceled after resuming", steps: []step{steal, resume, cancel}, want: canceled},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := &payoutStory{world: newWorld(t, options{founders: 2}), list: list("a", 50_000)}
			if test.hasRest {
				s.list = listWithRest("a", 50_000)
			}
			s.pay(s.list)

			for _, step := range test.steps {
				step(s)
			}
			for _, m := range s.Members {
				m.Restart()
			}

			s.wantOutcome(s.list, test.want)
			if got := s.payout("a").Outcome; got != test.want {
				t.Errorf("outcome without a list = %q, want %q", got, test.want)
			}
			if test.want == canceled {
				s.wantOutcome(list("a", 50_001), canceled)
				s.wantUnpaid(s.list)
			} else {
				s.wantOutcome(list("a", 50_001), review)
			}
		})
	}
}

// TestAbandoningAPaymentOnlyAffectsItsPayouts checks that rule treasury-13 covers each payout in a shared payment.
func TestAbandoningAPaymentOnlyAffectsItsPayouts(t *testing.T) {
	s := &payoutStory{world: newWorld(t, options{founders: 2})}
	shared := []bitcoin.PayoutList{s.pay(list("first", 40_000)), s.pay(list("a", 50_000)), s.pay(list("last", 60_000))}
	unfunded := s.pay(list("unfunded", 2*btc))
	s.begin()
	s.orphan()
	s.abandon()

	for _, l := range shared {
		s.cancel(l.PayoutID)
		s.wantOutcome(l, treasury.OutcomeNeedsReview)
	}
	s.cancel(unfunded.PayoutID)
	s.wantOutcome(unfunded, treasury.OutcomeCanceled)
}

// The rows that a partly paid payout left out look unpaid, so the description must say if they may not be.
func TestPartlyPaidPayoutWarnsAboutItsOtherRows(t *testing.T) {
	tests := map[string]func(*payoutStory){
		"abandoned": func(s *payoutStory) {
			s.orphan()
			s.abandon()
			s.reviveOriginal()
		},
		"outside the wallet": func(s *payoutStory) {
			s.conflict()
			s.finalize()
		},
	}
	for want, losePayment := range tests {
		t.Run(want, func(t *testing.T) {
			s := &payoutStory{world: newWorld(t, options{founders: 2}), list: listWithRest("a", 50_000)}
			s.pay(s.list)
			s.begin()
			losePayment(s)

			s.deposit = s.fund(btc)
			s.resume()
			s.original, _ = s.node().walletReactor.Transaction(s.payment("a").ID)
			s.cancelIt()
			s.mineOriginal()
			s.finalize()

			if p := s.wantState("a", treasury.PartlyPaid); !strings.Contains(p.OutcomeDescription, want) {
				t.Errorf("description = %q, want it to contain %q", p.OutcomeDescription, want)
			}
		})
	}
}

package treasury_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// The stages a payment can be in when the operators try to stop it.
const (
	proposed = iota
	queued
	unsigned
	inMempool
	inBlock
)

// TestEveryWayToStopAPaymentHolds checks rules treasury-8, treasury-11, policy-1, wallet-11, wallet-16 and wallet-21
// together. It combines operator actions, payment kinds and stages. The long level runs every combination, the ci level
// runs all pairs of the three dimensions, and the default level runs the emergency procedure.
func TestEveryWayToStopAPaymentHolds(t *testing.T) {
	kinds := []struct {
		name  string
		wrong bitcoin.PayoutList
	}{
		{"single", list("wrong", btc/2)},
		{"batched", list("wrong", btc/2)},
		{"large", list("wrong", repeat(100_000, 200)...)},
		{"in a spike", list("wrong", 3*btc/2)},
		{"rest", listWithRest("wrong")},
		{"sweep", bitcoin.PayoutList{}},
	}

	for b, stops := range moduletest.Stops() {
		for k, kind := range kinds {
			for stage, name := range []string{"proposed", "queued", "unsigned", "in the mempool", "in a block"} {
				if stage == queued && kind.name == "sweep" {
					continue // Sweeps have no queue.
				}
				isEmergency := slices.Equal(stops, []moduletest.Stop{moduletest.Pause, moduletest.Cancel}) &&
					(stage == unsigned || stage == inMempool)
				coversPair := (b+k+stage)%(inBlock+1) == 0
				if !isEmergency && !level.Pick(false, coversPair, true) {
					continue
				}

				t.Run(fmt.Sprint(stops, " ", kind.name, " ", name), func(t *testing.T) {
					newIncident(t, kind.name, kind.wrong, stage).check(stops)
				})
			}
		}
	}
}

// An incident is a world in which a wrong payment is held at a stage until goOn is called.
type incident struct {
	*world
	kind         string
	wrong, right bitcoin.PayoutList // right shares the transaction of a batched payout
	stage        int
	goesOn       bool
	funded       []byte // the script that holds the funds
}

func newIncident(t *testing.T, kind string, wrong bitcoin.PayoutList, stage int) *incident {
	w := &incident{kind: kind, wrong: wrong, stage: stage}
	w.world = newWorld(t, options{founders: 2, validate: func(policy.Validate) policy.Vote {
		if stage == proposed && !w.goesOn {
			return policy.RetryLater
		}
		return policy.Approve
	}})
	w.Unchecked = true
	w.funded = w.script(bitcoin.Receive, 0)
	for _, m := range w.Members {
		m.App.walletReactor.SetHold(treasury.Name, func(module.Local, wallet.Payment) error {
			if stage == unsigned && !w.goesOn {
				return errors.New("not yet")
			}
			return nil
		})
	}

	if kind == "large" {
		w.setRate(15) // so that a small replacement pays far more than fee_max
	}
	if kind != "sweep" {
		w.Members[0].Open(treasury.Name, proposal(wrong))
	}
	if kind == "batched" {
		w.right = list("right", 50_000)
		w.Members[0].Open(treasury.Name, proposal(w.right))
	}

	if stage != queued {
		w.fundAt(w.funded, btc, btc)
	}
	if kind == "sweep" {
		w.Rotate()
	}
	if stage == inBlock {
		w.mine(1)
	}
	if kind == "in a spike" {
		w.setRate(400)
	}
	return w
}

func (w *incident) apply(stop moduletest.Stop) {
	switch stop {
	case moduletest.Pause:
		for _, m := range w.Members {
			m.Pause("wrong payment")
		}

	case moduletest.Cancel:
		if w.stage == proposed {
			if p := w.Proposals(treasury.Name)[0]; p.IsOpen() {
				w.Refuse(p)
			}
			return
		}

		name := treasury.Name
		body := must.Get(treasury.CancelProposal("wrong"))
		want := treasury.ErrTooLate
		if w.kind == "sweep" {
			name = wallet.Name
			body = wallet.CancelProposal(1)
			want = wallet.ErrCannotCancel
		}
		if w.stage != inBlock {
			want = nil
		}
		if err := w.Decide(name, body).Err; !errors.Is(err, want) {
			w.t.Fatalf("canceling: %v, want %v", err, want)
		}
		if w.kind != "sweep" && want == nil {
			if w.payout("wrong").State == treasury.Canceled {
				w.wantRefusal(proposal(w.wrong), treasury.ErrCanceled)
			} else {
				w.wantRefusal(proposal(w.wrong), treasury.ErrBeingCanceled)
			}
		}

	case moduletest.Limit:
		limits := policy.Limits{Payee: 50_000}
		if w.kind == "sweep" {
			limits.Spend = 1
		}
		for _, m := range w.Members {
			if err := m.App.policy.SetLimits(limits); err != nil {
				w.t.Fatal(err)
			}
		}

	case moduletest.Retire:
		if w.kind != "sweep" {
			w.Rotate()
		}
		w.MustDecide(keys.Name, keys.RetireProposal(w.Members[0].Keys.Keys()[0].Name))
	}
}

// goOn lets the payment leave its stage, and mines for a day.
func (w *incident) goOn() {
	w.goesOn = true
	w.Run(1000)
	if w.stage == queued {
		w.fundAt(w.funded, btc, btc)
	}
	w.step(2)
	for utxo, p := range w.node().wallet.Reserved(treasury.Name) {
		if w.node().chain.IsRetired(utxo.Key) && !p.State.IsUnconfirmed() {
			w.t.Errorf("payment %d strands %v at a retired key", p.ID, utxo.Value)
		}
	}

	if w.kind == "in a spike" {
		w.setRate(2)
	}
	w.mine(144)
	w.step(2)
}

func (w *incident) check(stops []moduletest.Stop) {
	for _, stop := range stops {
		w.apply(stop)
	}

	has := func(b moduletest.Stop, lastStage int) bool {
		return slices.Contains(stops, b) && w.stage <= lastStage
	}
	isHeld := has(moduletest.Pause, unsigned)
	isStopped := has(moduletest.Cancel, inMempool) || has(moduletest.Limit, proposed)

	w.goOn()
	w.wantWrongPaid(!isHeld && !isStopped)
	if isHeld {
		w.wantUnpaid(w.right)
	} else {
		w.wantPaid(w.right)
	}
	if isHeld && isStopped && w.kind == "batched" && w.stage == unsigned {
		w.wantWait("wrong", treasury.WaitReplaced, `cancel its other payouts too`)
	}

	for _, m := range w.Members {
		m.Resume()
	}
	w.Run(1000)
	w.step(3)
	w.wantWrongPaid(!isStopped)
	w.wantPaid(w.right)
	if has(moduletest.Retire, queued) && !isStopped && len(w.ledger(treasury.KindSweep)) == 0 {
		w.t.Error("the funds left the retired key without a sweep")
	}

	if has(moduletest.Cancel, inMempool) && w.kind == "sweep" && !slices.Contains(stops, moduletest.Limit) {
		for _, m := range w.Members {
			m.Cosponsor(w.SystemProposals(treasury.Name)[0])
		}
		w.step(1)
		w.wantWrongPaid(true)
	}
}

func (w *incident) wantWrongPaid(want bool) {
	w.t.Helper()
	var got bool
	switch w.kind {
	case "sweep":
		got = w.market.Balance(w.funded) == 0
	case "rest":
		got = w.market.Balance(w.wrong.Rest) > 0
	default:
		got = w.market.Balance(w.wrong.Payees[0].Script) > 0
	}
	if got != want {
		w.t.Fatalf("the payment is made: %t, want %t; waits: %v", got, want, w.Members[0].Waits())
	}
}

// TestEveryOperatorLearnsThatAPauseHoldsAReplacement checks rule wallet-16. Only the first member is missing the
// original's signatures, and the last is silent.
func TestEveryOperatorLearnsThatAPauseHoldsAReplacement(t *testing.T) {
	w := newWorld(t, options{})
	w.Unchecked = true
	w.pay(list("right", 100_000))
	wrong := w.pay(list("wrong", btc/2))
	w.Members[0].Pause("early")
	w.fund(btc)
	w.Members[1].Pause("late")
	w.Members[3].Stop()

	w.cancel("wrong")
	for _, m := range w.Running() {
		if waits := fmt.Sprint(m.Waits()); !strings.Contains(waits, "cancel its other payouts too") {
			t.Errorf("%v is waiting for %s, want the advice to cancel the rest", m, waits)
		}
	}

	w.cancel("right")
	w.step(1)
	w.wantUnpaid(wrong)
	w.wantCancellation("wrong", wallet.CancellationSucceeded)
}

package treasury_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/policy"
	"github.com/frostfed/frostfed/internal/modules/treasury"
	"github.com/frostfed/frostfed/internal/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/test/sim/moduletest"
	"github.com/frostfed/frostfed/test/testutil/level"
	"github.com/frostfed/frostfed/test/testutil/must"
)

// The stages that a payment can have reached when the operators brake.
const (
	proposed = iota
	queued
	unsigned
	inMempool
	inBlock
)

// TestEveryBrakeHolds checks rules T8, T11, V1, W11, W16 and W21 together. Level long runs every
// cell, level ci all pairs of the three dimensions, and the default level the steps of an emergency.
func TestEveryBrakeHolds(t *testing.T) {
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
	for b, brakes := range moduletest.Brakes() {
		for k, kind := range kinds {
			for stage, name := range []string{"proposed", "queued", "unsigned", "in the mempool", "in a block"} {
				isEmergency := slices.Equal(brakes, []moduletest.Brake{moduletest.Pause, moduletest.Cancel}) &&
					(stage == unsigned || stage == inMempool)
				if (stage == queued && kind.name == "sweep") || // sweeps have no queue
					(!isEmergency && !level.Pick(false, (b+k+stage)%(inBlock+1) == 0, true)) {
					continue
				}
				t.Run(fmt.Sprint(brakes, " ", kind.name, " ", name), func(t *testing.T) {
					newIncident(t, kind.name, kind.wrong, stage).check(brakes)
				})
			}
		}
	}
}

// An incident is a world in which a wrong payment stands still at a stage, until goOn is called.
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
			return policy.Later
		}
		return policy.Approve
	}})
	w.Unchecked, w.funded = true, w.script(bitcoin.Receive, 0)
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

func (w *incident) apply(brake moduletest.Brake) {
	switch brake {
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
		name, body, want := treasury.Name, must.Get(treasury.CancelProposal("wrong")), treasury.ErrTooLate
		if w.kind == "sweep" {
			name, body, want = wallet.Name, wallet.CancelProposal(1), wallet.ErrCannotCancel
		}
		if w.stage != inBlock {
			want = nil
		}
		if err := w.Decide(name, body).Err; !errors.Is(err, want) {
			w.t.Fatalf("cancelling: %v, want %v", err, want)
		}
		if w.kind != "sweep" && want == nil {
			w.wantRefusal(proposal(w.wrong), treasury.ErrPayoutIDUsed)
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

func (w *incident) check(brakes []moduletest.Brake) {
	for _, brake := range brakes {
		w.apply(brake)
	}
	has := func(b moduletest.Brake, lastStage int) bool {
		return slices.Contains(brakes, b) && w.stage <= lastStage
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
		w.t.Error("the funds have left the retired key without a sweep")
	}
	if has(moduletest.Cancel, inMempool) && w.kind == "sweep" && !slices.Contains(brakes, moduletest.Limit) {
		for _, m := range w.Members {
			m.Back(w.Drafts(treasury.Name)[0])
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

// TestEveryOperatorLearnsThatAPauseHoldsAReplacement checks rule W16. Only the first member lacks the signatures of the
// original, and the last is silent.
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
			t.Errorf("%v waits for %s, want the advice to cancel the rest", m, waits)
		}
	}
	w.cancel("right")
	w.step(1)
	w.wantUnpaid(wrong)
}

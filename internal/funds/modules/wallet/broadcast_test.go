package wallet_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

var errBadGateway = fmt.Errorf("%w: HTTP 502", chain.ErrUnavailable)

// answerWith makes the first member's node answer every submission with err, or work normally if it's nil.
func (w *world) answerWith(err error) { w.nodes[0].Intercept = func(*wire.MsgTx) error { return err } }

func (w *world) wantWaitReported(when, reason string, want bool) {
	w.t.Helper()
	waits := w.Members[0].Waits()
	if slices.ContainsFunc(waits, func(wait module.Wait) bool { return wait.Reason == reason }) != want {
		w.t.Errorf("%s: waits = %v, want %s reported: %t", when, waits, reason, want)
	}
}

// TestFailedBroadcastIsRetriedWithoutABlock checks rule wallet-15 for each kind of error that isn't a rejection.
func TestFailedBroadcastIsRetriedWithoutABlock(t *testing.T) {
	failures := []error{errBadGateway, context.DeadlineExceeded, &chain.NotReadyError{Kind: chain.Restricted}}
	for _, failure := range failures {
		w := newSmallWorld(t)
		w.fund(shop, 1_000_000)
		w.answerWith(failure)
		id := w.pay("alice", 300_000)
		if got := w.status(w.Members[0], id).Broadcast; got != (wallet.Broadcast{}) {
			t.Errorf("%v: broadcast = %+v, want no verdict", failure, got)
		}

		w.answerWith(nil)
		w.Run(1000)
		if got, want := w.status(w.Members[0], id), w.status(w.Members[1], id); got.Broadcast != want.Broadcast {
			t.Errorf("%v: broadcast = %+v, want %+v", failure, got.Broadcast, want.Broadcast)
		}

		w.Run(wallet.FailureDelay)
		w.wantWaitReported("after one failure", wallet.WaitUnanswered, false)
		if got := moduletest.Only[wallet.Unanswered](w.Members[0].Events); len(got) > 0 {
			t.Errorf("%v: got warnings %v, want none", failure, got)
		}
	}
}

// TestPersistentBroadcastFailureWarns checks rules wallet-15 and wallet-20. A failure neither hides an earlier
// rejection nor keeps a later one from being reported.
func TestPersistentBroadcastFailureWarns(t *testing.T) {
	w := newSmallWorld(t)
	w.fund(shop, 1_000_000)
	w.answerWith(errBadGateway)
	id := w.pay("alice", 300_000)

	w.Run(wallet.FailureDelay - 1)
	w.wantWaitReported("just before the delay", wallet.WaitUnanswered, false)
	w.Run(1)
	if wait := w.wantWait("after the delay", id, wallet.WaitUnanswered); !strings.Contains(wait.Until, "502") {
		t.Errorf("wait = %q, want the error", wait.Until)
	}
	w.Run(10 * wallet.FailureDelay)
	if got := moduletest.Only[wallet.Unanswered](w.Members[0].Events); len(got) != 1 {
		t.Errorf("got warnings %v, want one", got)
	}

	w.answerWith(chain.Rejection("tokens-olga"))
	w.Run(wallet.FailureDelay)
	w.wantWaitReported("after a rejection", wallet.WaitUnanswered, false)
	w.wantWaitReported("after a rejection", wallet.WaitRejected, true)

	w.answerWith(errBadGateway)
	w.idle(1)
	w.Run(wallet.FailureDelay)
	w.wantWaitReported("after more failures", wallet.WaitUnanswered, true)
	w.wantWaitReported("after more failures", wallet.WaitRejected, true)
}

// TestRetriesShareOneBackoff checks rule wallet-15: more payments don't cause more retries, and a payment that always
// fails doesn't block the others.
func TestRetriesShareOneBackoff(t *testing.T) {
	w := newSmallWorld(t)
	w.fund(shop, 1_000_000, 900_000, 800_000, 700_000)
	w.answerWith(errBadGateway)
	ids := []wallet.PaymentID{w.pay("alice", 100_000), w.pay("bob", 100_000), w.pay("carol", 100_000)}
	w.Run(60_000)

	calls := 0
	w.nodes[0].Intercept = func(*wire.MsgTx) error {
		calls++
		return errBadGateway
	}
	w.Run(300_000)
	if calls != 10 {
		t.Errorf("got %d calls in five minutes, want 10", calls)
	}

	stuck := w.payment(ids[0]).Newest().TxID
	w.nodes[0].Intercept = func(tx *wire.MsgTx) error {
		if tx.TxHash() == stuck {
			return errBadGateway
		}
		return nil
	}
	w.Run(60_000)
	w.wantWait("while it keeps failing", ids[0], wallet.WaitUnanswered)
	ids = append(ids, w.pay("dave", 100_000)) // a new payment doesn't wait for the next retry
	for _, id := range ids[1:] {
		if got := w.status(w.Members[0], id); got.Accepted != got.Newest().TxID {
			t.Errorf("payment %d: broadcast = %+v, want it accepted", id, got.Broadcast)
		}
	}
}

// addCancellation adds an attempt that returns all of a payment's inputs to the shop, and returns its txid.
func (w *world) addCancellation(id wallet.PaymentID) chainhash.Hash {
	w.t.Helper()
	must.Do(w.t, w.decide(func(t *toy, env module.Env) error {
		p, _ := t.wallet.Payment(id)
		change := p.Newest().Change
		a := t.wallet.NewAttempt(p.Newest().Inputs, []*wire.TxOut{market.Output(change[0].Script, 0)})
		a.Change = change
		a.Cancels = true

		fee := must.Get(must.Get(t.wallet.QuoteReplacement(p)).Fee(a.Weight(), bitcoin.MaxMoney))
		a.Tx.TxOut[0].Value = int64(a.Fee() - fee)
		return t.addAttempt(env, id, a)
	}))
	return w.payment(id).Newest().TxID
}

// newFailingWorld returns three payments whose broadcasts have failed for long enough to reach the longest delay. The
// next retry is a whole delay away. The first member's node keeps failing, and adds each later call to calls.
func newFailingWorld(t *testing.T, calls *[]chainhash.Hash) (*world, []wallet.PaymentID) {
	w := newSmallWorld(t)
	w.fund(shop, 1_000_000, 900_000, 800_000, 700_000)
	w.nodes[0].Intercept = func(tx *wire.MsgTx) error {
		*calls = append(*calls, tx.TxHash())
		return errBadGateway
	}
	ids := []wallet.PaymentID{w.pay("alice", 100_000), w.pay("bob", 100_000), w.pay("carol", 100_000)}

	w.Run(60_000)
	for before := len(*calls); len(*calls) == before; {
		w.Run(1000)
	}
	*calls = nil
	return w, ids
}

// TestNewlySignedAttemptSkipsTheBackoff checks rule wallet-15.
func TestNewlySignedAttemptSkipsTheBackoff(t *testing.T) {
	tests := map[string]func(*world, wallet.PaymentID) chainhash.Hash{
		"cancellation": (*world).addCancellation,
		"payment": func(w *world, _ wallet.PaymentID) chainhash.Hash {
			return w.payment(w.pay("dave", 100_000)).Newest().TxID
		},
	}
	for name, add := range tests {
		var calls []chainhash.Hash
		w, ids := newFailingWorld(t, &calls)

		txid := add(w, ids[2])

		if slices.Index(calls, txid) != 0 {
			t.Errorf("%s: sent %v, want %v first and without a delay", name, calls, txid)
		} else if slices.Contains(calls[1:], txid) {
			t.Errorf("%s: sent %v, want %v to skip the delay only once", name, calls, txid)
		}
	}
}

// TestFailedCancellationIsRetriedFirst checks rule wallet-15.
func TestFailedCancellationIsRetriedFirst(t *testing.T) {
	var calls []chainhash.Hash
	w, ids := newFailingWorld(t, &calls)
	cancellation := w.addCancellation(ids[2])

	for _, delay := range []protocols.Time{1000, 2000, 4000} {
		calls = nil
		w.Run(delay)
		if len(calls) != 2 || calls[0] != cancellation {
			t.Errorf("after %d ms: sent %v, want %v and one other transaction", delay, calls, cancellation)
		}
	}
}

// TestFailingCancellationBlocksNothing checks rule wallet-15.
func TestFailingCancellationBlocksNothing(t *testing.T) {
	var calls []chainhash.Hash
	w, ids := newFailingWorld(t, &calls)
	stuck := w.addCancellation(ids[0])
	w.addCancellation(ids[1])

	w.nodes[0].Intercept = func(tx *wire.MsgTx) error {
		if tx.TxHash() == stuck {
			return errBadGateway
		}
		return nil
	}
	w.Run(60_000)

	for _, id := range ids[1:] {
		if got := w.status(w.Members[0], id); got.Accepted != got.Newest().TxID {
			t.Errorf("payment %d: broadcast = %+v, want it accepted", id, got.Broadcast)
		}
	}
}

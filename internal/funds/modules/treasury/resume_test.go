package treasury_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// These tests cover resuming after an unrecognized spend (rule wallet-10).

// stealDeposit pays script and mines an unrecognized spend of that payment.
func (w *world) stealDeposit(script []byte) {
	w.t.Helper()
	deposit := w.market.Pay(script, 330)
	w.mine(1)
	w.steal(deposit)
}

// resumeProposal returns a proposal to resume after the latest unrecognized spend.
func (w *world) resumeProposal() []byte {
	spends := w.node().wallet.UnrecognizedSpends()
	return wallet.ResumeProposal(spends[len(spends)-1].TxID)
}

func TestResumeNeedsEverySpentOldKeyRetired(t *testing.T) {
	const current = 3
	tests := map[string]struct {
		spentKeys []int
		retire    int // the oldest key whose retirement is enough, or 0 if none has to be retired
	}{
		"the current key":       {spentKeys: []int{current}},
		"the oldest key":        {spentKeys: []int{1}, retire: 1},
		"an old key first":      {spentKeys: []int{2, current, current}, retire: 2},
		"an old key in between": {spentKeys: []int{current, 2, current}, retire: 2},
		"an old key last":       {spentKeys: []int{current, current, 2}, retire: 2},
		"two old keys":          {spentKeys: []int{1, 2, 1}, retire: 2},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, options{founders: 2})
			scripts := map[int][]byte{1: w.script(bitcoin.Receive, 0)}
			for key := 2; key <= current; key++ {
				w.Rotate()
				scripts[key] = w.script(bitcoin.Receive, 0)
			}
			for _, key := range test.spentKeys {
				w.stealDeposit(scripts[key])
			}

			for key := 1; key <= test.retire; key++ {
				err := w.Members[0].Check(wallet.Name, module.Proposal, w.resumeProposal())
				if !errors.Is(err, wallet.ErrUnrecognizedSpend) {
					t.Errorf("Resume before retiring key %d = %v, want %v", key, err, wallet.ErrUnrecognizedSpend)
				}
				w.retire(key)
			}
			w.MustDecide(wallet.Name, w.resumeProposal())
		})
	}
}

// In each case, two of four operators vote to resume while the spent key is the current one. A faulty member casts the
// last vote once a new committee has taken over, and withholds its vote to retire the key.
func TestLateVoteDoesNotResumeAfterAHandover(t *testing.T) {
	for name, isUsable := range map[string]bool{"the new key is usable": true, "the new key isn't usable": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, options{founders: 4})
			alice, bob, faulty := w.Members[0], w.Members[1], w.Members[2]
			w.stealDeposit(w.script(bitcoin.Receive, 0))
			resume := alice.Open(wallet.Name, w.resumeProposal())
			alice.Vote(resume, true)
			bob.Vote(resume, true)
			w.Members[3].Stop() // Otherwise there would be enough automatic no votes to end the proposal.

			w.Holds.KeyProofs = !isUsable
			w.Rotate()
			faulty.Vote(resume, true)
			if len(w.node().wallet.UnrecognizedSpends()) == 0 {
				t.Fatal("spending resumed, so applications would credit the stolen deposit")
			}

			w.Holds.KeyProofs = false
			w.Settle()
			w.retire(1)
			w.MustDecide(wallet.Name, w.resumeProposal())
		})
	}
}

// TestRetryDoesNotCallACanceledPayoutUnpaid covers a payout that the operators cancel because an unrecognized spend has
// already paid it. An application that repeats its order must not be told to pay again.
func TestRetryDoesNotCallACanceledPayoutUnpaid(t *testing.T) {
	w := newWorld(t, options{})
	deposit := w.fund(btc)
	l := w.pay(list("a", 50_000))
	payment := w.payment("a").ID
	signed, _ := w.node().walletReactor.Transaction(payment)

	// A reorg removes the deposit, the operators abandon the payment, and then both confirm after all.
	must.Do(t, w.market.Reorg(wallet.DepositDepth))
	w.sync()
	w.MustDecide(wallet.Name, wallet.AbandonProposal(payment))
	w.mineTx(deposit)
	w.mineTx(signed)
	w.wantPaid(l)

	w.cancel("a")
	w.MustDecide(wallet.Name, wallet.ResumeProposal(signed.TxHash()))
	w.fund(btc)
	w.step(2)
	w.wantPaid(l)

	err := w.Decide(treasury.Name, proposal(l)).Err
	if !errors.Is(err, treasury.ErrNeedsReview) {
		t.Fatalf("retry = %v, want %v", err, treasury.ErrNeedsReview)
	}
	if text := err.Error(); strings.Contains(text, "without paying anyone") || strings.Contains(text, "new ID") {
		t.Errorf("retry = %v, want no advice to pay again", err)
	}
}

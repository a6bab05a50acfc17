package treasury_test

import (
	"fmt"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// These tests check that strangers and former members can't delay a payout.

func (w *world) retire(committee int) {
	w.t.Helper()
	w.MustDecide(keys.Name, keys.RetireProposal(fmt.Sprint(keys.TreasuryPrefix, committee)))
}

// steal mines a spend by someone who has the key of a UTXO.
func (w *world) steal(utxo wire.OutPoint) {
	w.t.Helper()
	w.mineTx(w.market.Spend([]wire.OutPoint{utxo}, market.Output(market.Script("former member"), 330)))
}

// rotatedWorld returns a federation with a bitcoin at its second key, and an address of its first key.
func rotatedWorld(t *testing.T, o options) (w *world, old []byte) {
	o.founders = 2
	w = newWorld(t, o)
	old = w.script(bitcoin.Receive, 0)
	w.Rotate()
	w.fund(btc)
	return w, old
}

// TestRetiringEndsThePowerOfFormerMembers checks rules keys-8, wallet-10 and treasury-4. The bait isn't swept away.
func TestRetiringEndsThePowerOfFormerMembers(t *testing.T) {
	w, old := rotatedWorld(t, options{validate: always(policy.RetryLater)})
	baits := w.fundAt(old, 500, 5*btc).TxHash()
	w.steal(wire.OutPoint{Hash: baits})
	w.retire(1)
	w.MustDecide(wallet.Name, wallet.ResumeProposal(w.node().wallet.UnrecognizedSpends()[0].TxID))
	w.pay(list("large", 2*btc))
	w.wantWait("large", treasury.WaitFunds, "at retired keys")

	first := w.pay(list("first", 1_000_000))
	w.steal(wire.OutPoint{Hash: baits, Index: 1})
	second := w.pay(list("second", 1_000_000))
	w.step(2)
	w.wantPaid(first)
	w.wantPaid(second)
}

// TestNoPayoutWaitsForASweepOfARetiredKey checks rules treasury-3 and treasury-11: each key has its own sweep, which
// former members may keep from confirming.
func TestNoPayoutWaitsForASweepOfARetiredKey(t *testing.T) {
	w, old := rotatedWorld(t, options{})
	second := w.script(bitcoin.Receive, 0)
	w.Rotate()
	w.retire(1)
	w.market.Pay(second, btc/2)
	w.fundAt(old, 5*btc)
	if sweeps := w.node().wallet.Unconfirmed(treasury.Name); len(sweeps) != 2 {
		t.Fatalf("%d sweeps are unconfirmed, want one for each key", len(sweeps))
	}
	w.pay(list("large", 3*btc))
	w.pay(list("small", 50_000))
	w.wantState("small", treasury.Paying)
	w.stepUntilConfirmed("large", 2)
}

// TestRetirementWithdrawsASweepOfSeveralKeys checks rule treasury-11, wherever the retired key's UTXO appears in the
// proposal.
func TestRetirementWithdrawsASweepOfSeveralKeys(t *testing.T) {
	level.Need(t, level.CI)
	const most = treasury.MaxInputs
	for _, position := range []int{0, most / 2, most - 1} {
		w := newWorld(t, options{founders: 2, validate: always(policy.RetryLater)})
		w.fund(1_000_001)
		w.Rotate()
		w.fund(append(repeat(1_000_002, position), repeat(1_000_000, most+2-position)...)...)
		w.pay(list("large", (most+1)*1_000_000)) // It needs a sweep of the largest UTXOs.
		sweep := w.SystemProposals(treasury.Name)[0]
		w.retire(1)
		if sweep.IsOpen() {
			t.Errorf("the proposal is still open, although its UTXO %d is at a retired key", position)
		}
	}
}

// TestRetirementDuringASpikeLosesNothing checks rule chain-10.
func TestRetirementDuringASpikeLosesNothing(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(repeat(100_000, 10)...)
	w.setRate(200)
	w.Rotate()
	w.retire(1)
	w.setRate(2)
	w.mine(1)
	w.wantAllAtCurrentKey(1)
	if got := w.node().treasury.Balance().Spendable; got < 998_000 {
		t.Errorf("balance = %v, want 1000000 sat less the fee at 2 sat/vB", got)
	}
}

// TestStuckSweepDoesNotDelayTheRest checks rule treasury-3.
func TestStuckSweepDoesNotDelayTheRest(t *testing.T) {
	w, old := rotatedWorld(t, options{})
	w.fundAt(old, 1200)
	w.setRate(10)
	w.pay(listWithRest("all"))
	w.stepUntilConfirmed("all", 1)
}

// TestRestWaitsForAValuableSweep checks rule treasury-3.
func TestRestWaitsForAValuableSweep(t *testing.T) {
	w, old := rotatedWorld(t, options{})
	w.fundAt(old, btc/100)
	w.setRate(10)
	w.pay(listWithRest("all"))
	w.stepUntilConfirmed("all", 4)
	if len(w.utxos()) > 0 {
		t.Errorf("the UTXOs %v are left", w.utxos())
	}
}

// TestSmallUTXOsDoNotDelayTheRest checks rule treasury-3, for UTXOs that are not worth a sweep and for a negligible
// sum.
func TestSmallUTXOsDoNotDelayTheRest(t *testing.T) {
	level.Need(t, level.CI)
	for _, small := range [][]bitcoin.Sat{repeat(chainstate.DustLimit, 600), repeat(2000, 160)} {
		w := newWorld(t, options{founders: 2})
		w.Unchecked = true
		w.fund(append(small, btc)...)
		w.pay(listWithRest("all"))
		if p := w.wantState("all", treasury.Paying); p.Parts[0].Amount < btc {
			t.Errorf("the rest is %v, want more than the large UTXO", p.Parts[0].Amount)
		}
	}
}

// TestStuckSweepsLeaveRoomForOtherPayments checks rule treasury-11.
func TestStuckSweepsLeaveRoomForOtherPayments(t *testing.T) {
	w, old := rotatedWorld(t, options{})
	w.Unchecked, w.Members[0].RefusesToSign = true, true
	for range 40 {
		w.fundAt(old, 1200)
	}
	w.fundAt(old, btc)
	if got := w.node().wallet.Unconfirmed(treasury.Name); len(got) != 33 || got[32].Newest().Inputs[0].Value != btc {
		t.Errorf("%d sweeps are unconfirmed, want 32 small sweeps and then the large sweep", len(got))
	}
}

// TestDustIsConsolidatedWhenFeesAreLow checks rules chain-8 and treasury-11, at a current and at a retired key.
func TestDustIsConsolidatedWhenFeesAreLow(t *testing.T) {
	level.Need(t, level.CI)
	w, old := rotatedWorld(t, options{})
	w.Unchecked = true
	w.retire(1)
	w.setRate(3)
	w.fund(repeat(300_000, treasury.ManyUTXOs)...)
	w.fundAt(old, repeat(chainstate.DustLimit, treasury.ManyUTXOs+1)...)
	if sweeps := w.Proposals(treasury.Name); len(sweeps) > 0 {
		t.Fatalf("%d sweeps were proposed at 3 sat/vB, want none", len(sweeps))
	}
	w.setRate(1)
	w.mine(1)
	if got, want := len(w.utxos()), 2*(treasury.ManyUTXOs+2-treasury.MaxInputs); got != want {
		t.Errorf("%d UTXOs are left, want %d", got, want)
	}
}

// TestNoPayoutPaysARetiredKey checks rule treasury-1: former members could take the funds.
func TestNoPayoutPaysARetiredKey(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	var scripts [][]byte
	for committee := 1; committee <= 2; committee++ { // The second retirement runs with the first one's scripts cached.
		must.Get(w.reserve(w.Members[0]))
		scripts = append(scripts, scriptOf(must.Get(w.reserve(w.Members[1]))), w.script(bitcoin.Pool, 0))
		w.Rotate()
		w.retire(committee)
		for _, script := range scripts {
			l := list("own", 50_000)
			l.Payees[0].Script = script
			w.wantRefusal(proposal(l), treasury.ErrPayee)
		}
	}
}

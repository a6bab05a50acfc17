package treasury_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

func (w *world) wantAllAtCurrentKey(count int) {
	w.t.Helper()
	key := must.Get(currentKey(w))
	utxos := w.utxos()
	if len(utxos) != count || slices.ContainsFunc(utxos, func(utxo chainstate.Output) bool { return utxo.Key != key }) {
		w.t.Fatalf("the treasury has the UTXOs %+v, want %d, all at the current key", utxos, count)
	}
}

// TestFirstAddressIsSweptAfterManyMembershipChanges checks rules treasury-9 and treasury-11: addresses don't expire.
func TestFirstAddressIsSweptAfterManyMembershipChanges(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{verifyScripts: true})
	first := must.Get(w.reserve(w.Members[0]))
	for _, founder := range slices.Clone(w.Members) {
		w.Unchecked = !level.AtLeast(level.Long)
		w.Admit()
		w.Remove(founder)
		founder.Stop()
		w.Rotate()
		w.mine(10)
	}
	w.Unchecked = false
	if keys := w.node().chain.TreasuryKeys(); len(keys) != 13 {
		t.Fatalf("the federation has had %d keys, want 13", len(keys))
	}
	w.fundAt(scriptOf(first), btc)
	w.mine(1)
	w.wantAllAtCurrentKey(1)
	if e := w.ledger(treasury.KindSweep); len(e) != 1 || e[0].In != 0 || e[0].Out != 0 || e[0].Fee > 300 {
		t.Errorf("sweeps in the ledger = %+v, want one that only pays a small fee", e)
	}
}

// TestLatePaymentSurvivesALostDiskAndADeadMember checks rules treasury-9 and treasury-11: addresses and UTXOs aren't
// given up after a timeout.
func TestLatePaymentSurvivesALostDiskAndADeadMember(t *testing.T) {
	w := newWorld(t, options{verifyScripts: true})
	address := must.Get(w.reserve(w.Members[0]))
	w.Rotate()
	w.Members[0].LoseDisk()
	w.Members[3].Stop()
	w.mine(345)
	w.fundAt(scriptOf(address), 90_000_000)
	w.mine(200)
	w.wantAllAtCurrentKey(1)
	l := w.pay(list("a", 89_000_000))
	w.mine(1)
	w.wantPaid(l)
}

// TestOneMemberCannotBurnFees checks rules treasury-7 and treasury-11: a member can neither choose UTXOs by proposing a
// sweep, nor get a transfer approved by rule.
func TestOneMemberCannotBurnFees(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(btc, btc)
	faulty := w.Members[3]
	utxo := w.utxos()[0].OutPoint
	sweep := append(append([]byte{byte(treasury.Sweep), 1}, utxo.Hash[:]...), 0, 0, 0, byte(utxo.Index))
	if r, err := treasury.ParseProposal(sweep); err != nil || !slices.Equal(r.UTXOs, outpoints(w.utxos()[:1])) {
		t.Fatalf("the forged sweep decodes to %+v, %v", r, err)
	}
	w.wantRefusal(sweep, treasury.ErrMalformed)

	rows := []bitcoin.Payee{{Script: w.script(bitcoin.Receive, 1), Amount: 1000}}
	r := faulty.Open(treasury.Name, proposal(must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, "a", rows))))
	faulty.Vote(r, true)
	if !r.IsOpen() || len(r.Yes) != 1 {
		t.Errorf("a transfer to the federation itself has %d votes and the error %v, want one vote", len(r.Yes), r.Err)
	}

	w.step(3)
	if got := w.node().treasury.Balance().Spendable; got != 2*btc {
		t.Errorf("balance = %v, want all of %v", got, 2*btc)
	}
}

// TestDustIsNotSwept checks rule treasury-11: third parties can't make the federation pay for sweeps.
func TestDustIsNotSwept(t *testing.T) {
	w := newWorld(t, options{})
	old := w.script(bitcoin.Receive, 0)
	worthwhile := treasury.SweepFactor * bitcoin.InputFee(bitcoin.PerVByte(2))
	w.Rotate()
	w.fund(btc, btc)

	w.fundAt(old, repeat(worthwhile-1, treasury.ManyUTXOs+50)...)
	if sweeps := w.Proposals(treasury.Name); len(sweeps) > 0 {
		t.Fatalf("the module has proposed %d sweeps of dust, want none", len(sweeps))
	}
	// The dust is spent first, but must not keep the large UTXOs from paying.
	l := w.pay(list("a", btc/2))
	w.mine(1)
	w.wantPaid(l)

	w.fundAt(old, worthwhile)
	w.step(3)
	if sweeps := w.ledger(treasury.KindSweep); len(sweeps) != 1 || sweeps[0].Fee > worthwhile/4 {
		t.Errorf("sweeps = %+v, want one sweep that costs at most a quarter of its UTXO", sweeps)
	}
}

// TestRefusedSweepWaitsOnlyForTheOperators checks rules treasury-11 and policy-4: a sweep is neither retried nor
// delayed by a timer.
func TestRefusedSweepWaitsOnlyForTheOperators(t *testing.T) {
	for _, blocks := range []int{0, 200} {
		vote := policy.Refuse
		w := newWorld(t, options{founders: 2, validate: func(policy.Validate) policy.Vote { return vote }})
		w.fund(btc)
		w.Rotate()
		vote = policy.Approve
		w.mine(blocks)
		sweeps := w.Proposals(treasury.Name)
		if len(sweeps) != 2 || sweeps[0].Outcome != replica.Refused || !sweeps[1].IsOpen() {
			t.Fatalf("after %d blocks there are %d proposals, want a refused and an open one", blocks, len(sweeps))
		}
		w.wantReported(policy.WaitRefused, true)
		for _, m := range w.Members {
			m.Cosponsor(sweeps[1])
		}
		w.step(1)
		w.Rotate() // Nothing was left to sweep, so the next sweep doesn't need operator approval.
		w.step(1)
		w.wantAllAtCurrentKey(1)
	}
}

// TestRefusalCoversEveryOlderKey checks that after a refusal, approving one key's sweep doesn't let the members sweep a
// second key automatically, even after a restart (spec treasury-11).
func TestRefusalCoversEveryOlderKey(t *testing.T) {
	vote := policy.RetryLater
	w, first := rotatedWorld(t, options{validate: func(policy.Validate) policy.Vote { return vote }})
	second := w.script(bitcoin.Receive, 0)
	w.Rotate()
	w.fundAt(first, btc/2)
	w.Refuse(w.SystemProposals(treasury.Name)[0])
	vote = policy.Approve
	for _, m := range w.Members {
		m.Restart()
	}

	w.Approve(w.SystemProposals(treasury.Name)[0])
	w.step(2)

	if got := w.market.Balance(second); got != 0 {
		t.Errorf("the second key has %v after its sweep was approved, want nothing", got)
	}
	if got := w.market.Balance(first); got != btc/2 {
		t.Errorf("the first key has %v, want %v until the operators approve its sweep", got, btc/2)
	}
}

// TestDustSweepIsNotProposedAtTheLowestFeeRate checks that no sweep is proposed if its output would be dust. It would
// fail and count as a refusal, which would let an outsider turn off automatic sweeps (spec treasury-11).
func TestDustSweepIsNotProposedAtTheLowestFeeRate(t *testing.T) {
	w, old := rotatedWorld(t, options{})
	w.market.SetFeeRate(bitcoin.LowestFeeRate)
	w.step(2)

	w.fundAt(old, chainstate.DustLimit)

	if sweeps := w.Proposals(treasury.Name); len(sweeps) > 0 {
		t.Errorf("got %d sweep proposals, want none", len(sweeps))
	}
}

// TestLimitOnlyDelaysASweep checks rule policy-2: neither a stranger's dust nor a spike causes an objection.
func TestLimitOnlyDelaysASweep(t *testing.T) {
	liftLimits := func(w *world) {
		for _, m := range w.Members {
			if err := m.App.policy.SetLimits(policy.Limits{}); err != nil {
				w.t.Fatal(err)
			}
		}
		w.Settle()
	}
	addDust := func(w *world) { w.fund(repeat(1200, 10)...) }
	spike := func(w *world) { w.setRate(100) }
	override := func(w *world) { w.Approve(w.SystemProposals(treasury.Name)[0]) }
	for name, c := range map[string]struct{ cause, cure func(*world) }{
		"dust":              {addDust, liftLimits},
		"dust, overridden":  {addDust, override},
		"spike":             {spike, func(w *world) { w.setRate(2) }},
		"spike, overridden": {spike, override},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, options{founders: 2, limits: policy.Limits{Spend: 1000}})
			w.fund(btc)
			c.cause(w)
			w.Rotate()
			w.retire(1)
			w.wantReported(policy.WaitSweepLimit, true)
			c.cure(w)
			w.step(1)
			w.wantAllAtCurrentKey(1)
		})
	}
}

// TestSmallSweepProposalDoesNotBlockALargeOne checks rule treasury-11: a stranger's dust at an old key can't occupy the
// only slot for a sweep proposal.
func TestSmallSweepProposalDoesNotBlockALargeOne(t *testing.T) {
	w := newWorld(t, options{founders: 2, limits: policy.Limits{Spend: 1000}})
	old := w.script(bitcoin.Receive, 0)
	w.Rotate()
	w.fundAt(old, repeat(1200, 10)...)
	sweep := w.SystemProposals(treasury.Name)[0]
	w.fundAt(old, 12_000)
	if !sweep.IsOpen() {
		t.Error("a small payment ended the proposal and discarded the operators' votes")
	}
	w.fund(btc)
	w.Rotate()
	w.retire(2)
	w.pay(list("wages", btc/2))
	w.stepUntilConfirmed("wages", 10)
}

// TestNewCommitteeIsNotAnObjection checks rule policy-4, because one departing member can cause a new committee while a
// proposal is open.
func TestNewCommitteeIsNotAnObjection(t *testing.T) {
	w := newWorld(t, options{founders: 2, validate: always(policy.RetryLater)})
	w.fund(btc)
	w.Rotate()
	w.Rotate()
	w.step(1)
	w.wantReported(policy.WaitRefused, false)
}

// wantReported checks whether the first member's status has a wait with the given reason.
func (w *world) wantReported(reason string, want bool) {
	w.t.Helper()
	waits := w.Members[0].Waits()
	if slices.ContainsFunc(waits, func(wait module.Wait) bool { return wait.Reason == reason }) != want {
		w.t.Errorf("waits = %v; want %q among them: %t", waits, reason, want)
	}
}

// TestImpossibleSweepIsNotARefusal checks rule treasury-11: former members can't cause an objection by spending a
// proposal's UTXO just before the decision.
func TestImpossibleSweepIsNotARefusal(t *testing.T) {
	w, old := rotatedWorld(t, options{validate: always(policy.RetryLater)})
	w.retire(1)
	bait := w.fundAt(old, btc).TxHash()
	sweep := w.SystemProposals(treasury.Name)[0]
	w.Members[0].Muted = true // The block waits for a quorum, and so shares an entry with the votes.
	w.steal(wire.OutPoint{Hash: bait})
	w.Together(func() {
		w.Members[0].Muted = false
		w.Approve(sweep)
	})
	if sweep.Outcome != replica.Approved || !errors.Is(sweep.Err, treasury.ErrSweep) {
		t.Fatalf("the proposal has the outcome %q with %v, want it approved but impossible", sweep.Outcome, sweep.Err)
	}
	w.fundAt(old, btc)
	if sweeps := w.SystemProposals(treasury.Name); len(sweeps) != 1 {
		t.Errorf("there are %d proposals, want one for the next UTXO", len(sweeps))
	}
}

// TestSweepProposalReservesNoUTXOs checks rule treasury-11: payouts continue while a sweep waits for votes.
func TestSweepProposalReservesNoUTXOs(t *testing.T) {
	w := newWorld(t, options{validate: always(policy.RetryLater)})
	w.fund(btc, btc/2)
	w.Rotate()
	w.pay(list("a", 50_000))
	w.Approve(w.SystemProposals(treasury.Name)[0])
	if sweep, _ := w.node().wallet.Payment(2); len(sweep.Attempts) != 1 || len(sweep.Newest().Inputs) != 1 {
		t.Fatalf("the sweep is %+v, want it to spend the UTXO that is still free", sweep)
	}
	w.mine(1)
	w.wantAllAtCurrentKey(3)

	w.Rotate()
	sweep := w.SystemProposals(treasury.Name)[0]
	w.pay(listWithRest("all"))
	if sweep.Outcome != replica.Withdrawn {
		t.Errorf("a proposal whose UTXOs are all gone has the outcome %q, want it withdrawn", sweep.Outcome)
	}
}

// TestSweepThatCannotPayTheMarketWaits checks rule treasury-11.
func TestSweepThatCannotPayTheMarketWaits(t *testing.T) {
	w := newWorld(t, options{})
	w.fund(10_000)
	w.Rotate()
	w.setRate(100)
	w.step(6)
	if sweep, _ := w.node().wallet.Payment(1); len(sweep.Attempts) != 1 {
		t.Errorf("the sweep of 10000 sat pays %v in a fee spike, want its first fee", sweep.Newest().Fee())
	}
}

// TestManySmallUTXOsPayALargeList checks rules treasury-3 and treasury-11: sweeps consolidate until each row fits into
// a transaction.
func TestManySmallUTXOsPayALargeList(t *testing.T) {
	level.Need(t, level.CI)
	count := 320
	if level.AtLeast(level.Long) {
		count = 2000
	}
	for _, l := range []bitcoin.PayoutList{list("a", bitcoin.Sat(count)*700, 10_000), listWithRest("a")} {
		vote := policy.RetryLater
		w := newWorld(t, options{founders: 2, validate: func(policy.Validate) policy.Vote { return vote }})
		w.fund(repeat(1000, count)...) // too small for a routine sweep
		w.pay(l)
		w.wantWait("a", treasury.WaitUTXOsBusy, "approve the sweep")
		vote = policy.Approve
		w.Run(1000)
		blocks := w.stepUntilConfirmed("a", 4)
		w.wantPaid(l)
		if rest := w.market.Balance(market.Script("rest")); l.Rest != nil && len(w.utxos()) > 0 {
			t.Errorf("the rest got %v, and %d UTXOs are left, want none", rest, len(w.utxos()))
		}
		t.Logf("%d UTXOs: %d sweeps and %d blocks", count, len(w.ledger(treasury.KindSweep)), blocks)
	}
}

// TestSmallestOfManyUTXOsAreConsolidated checks rule treasury-11.
func TestSmallestOfManyUTXOsAreConsolidated(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	w.fund(repeat(20_000, treasury.ManyUTXOs)...)
	if sweeps := w.Proposals(treasury.Name); len(sweeps) > 0 {
		t.Fatalf("%d UTXOs triggered a sweep", treasury.ManyUTXOs)
	}
	large := w.fund(btc)
	w.step(3)
	utxos := w.utxos()
	if want := treasury.ManyUTXOs + 2 - treasury.MaxInputs; len(utxos) != want ||
		!slices.ContainsFunc(utxos, func(utxo chainstate.Output) bool { return utxo.OutPoint.Hash == large.TxHash() }) {
		t.Errorf("%d UTXOs are left, want %d with the large UTXO among them", len(utxos), want)
	}
}

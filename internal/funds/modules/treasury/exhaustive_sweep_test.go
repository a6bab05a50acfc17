package treasury_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/fundslog"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

// sweepModel restates rules membership-10, treasury-11, wallet-10 and wallet-21. It takes the payments from the wallet,
// which has its own model. Keys are numbered from 0.
type sweepModel struct {
	rate, baseline bitcoin.SatPerKWU

	stolenKeys []int // of the unrecognized spends that caused the pause
	lastTheft  chainhash.Hash

	proposed      []fundslog.Output // what the open proposal lists
	proposals     module.ProposalID // how many there have been
	needsApproval bool

	deposits     int
	hasRestarted bool
}

// A sweepWorld is a treasury with several keys, and its model.
type sweepWorld struct {
	*fundslog.Log
	sweepModel
	fatalf    exhaust.Fatalf
	treasury  *treasury.Module
	keys      []keys.Key // including future ones
	addresses []*chainstate.Watch
}

// newSweepWorld returns a world that has had three committees, and can have a fourth.
func newSweepWorld(t *testing.T) *sweepWorld {
	w := &sweepWorld{fatalf: t.Fatalf}
	for n := range 4 {
		w.keys = append(w.keys, fundslog.Key(n))
		w.addresses = append(w.addresses, fundslog.Address(treasury.Name, w.keys[n], bitcoin.Receive))
	}

	w.Log = fundslog.New(w)
	for range 3 {
		w.handOver()
		w.proveKey()
	}
	w.rate = bitcoin.PerVByte(2)
	w.baseline = w.rate
	w.ReportRate(w.rate)
	return w
}

func (w *sweepWorld) fork(fatalf exhaust.Fatalf) *sweepWorld {
	fork := *w
	fork.fatalf = fatalf
	fork.Log = w.Fork(&fork)
	return &fork
}

func (w *sweepWorld) Build(chain *chainstate.Module, state *wallet.Module) []fundslog.Module {
	w.treasury = treasury.New(chain, state)
	return []fundslog.Module{w.treasury}
}

func (w *sweepWorld) isPaused() bool { return len(w.stolenKeys) > 0 }
func (w *sweepWorld) newestKey() int { return len(w.Treasury) - 1 }

func (w *sweepWorld) currentKey() int {
	return xslices.Count(w.Treasury, func(key keys.Key) bool { return key.Usable }) - 1
}

func (w *sweepWorld) keyNumber(public bitcoin.PublicKey) int {
	return slices.IndexFunc(w.addresses, func(address *chainstate.Watch) bool { return address.Key == public })
}

func (w *sweepWorld) utxosAt(key int) []fundslog.Output {
	return slices.DeleteFunc(w.UTXOs(), func(o fundslog.Output) bool { return o.Key != w.addresses[key].Key })
}

func sumOutputs(utxos []fundslog.Output) bitcoin.Sat {
	var sum bitcoin.Sat
	for _, o := range utxos {
		sum += o.Value
	}
	return sum
}

// isWorthASweep reports whether the fee for sweeping utxos is at most a quarter of their value.
func isWorthASweep(utxos []fundslog.Output, rate bitcoin.SatPerKWU) bool {
	return rate.Fee(bitcoin.Weight(222+230*len(utxos))) <= sumOutputs(utxos)/4
}

func withoutSweepDust(utxos []fundslog.Output, rate bitcoin.SatPerKWU) []fundslog.Output {
	return slices.DeleteFunc(utxos, func(o fundslog.Output) bool { return o.Value < 10*bitcoin.InputFee(rate) })
}

// isHeld restates rule membership-10.
func (w *sweepWorld) isHeld() bool {
	var behind bitcoin.Sat
	for key := range w.newestKey() {
		if !w.Treasury[key].Retired {
			behind += sumOutputs(withoutSweepDust(w.utxosAt(key), w.baseline))
		}
	}
	total := behind + sumOutputs(w.utxosAt(w.newestKey()))
	return w.isPaused() || (behind > 100_000 && 10*behind > total)
}

// free returns those of the outputs that a new payment may spend and that are worth their fee (wallet-2, wallet-3).
func (w *sweepWorld) free(outputs []fundslog.Output) []fundslog.Output {
	return slices.DeleteFunc(slices.Clone(outputs), func(o fundslog.Output) bool {
		isChange := false
		for p := range w.Wallet.Payments() {
			isReleased := w.IsRetired(o.Key) && !p.State.IsUnconfirmed()
			for _, a := range p.Attempts {
				if a.Spends(o.OutPoint) && !isReleased {
					return true
				}
				isChange = isChange || a.TxID == o.Hash
			}
		}
		return !w.AreUnspent(o.OutPoint) || !(isChange || w.IsDeep(o)) || o.Value <= bitcoin.InputFee(w.rate)
	})
}

func (w *sweepWorld) isSweep(p wallet.Payment) bool { return w.Wallet.Purpose(p) != "" }

func (w *sweepWorld) spendsRetired(a wallet.Attempt) bool {
	return slices.ContainsFunc(a.Inputs, func(in wallet.Input) bool { return w.IsRetired(in.Key) })
}

// sweepPayout is far from any sum of this test's deposits, so fees never decide whether it's covered.
const sweepPayout bitcoin.Sat = 7_500_000

func (w *sweepWorld) isQueued() bool {
	p, ok := w.treasury.Payout("payout")
	return ok && p.State == treasury.Queued
}

// funds returns what the payout can spend now, and the pending change that it can count on (treasury-2).
func (w *sweepWorld) funds() (spendable, pending bitcoin.Sat) {
	for _, o := range w.free(w.UTXOs()) {
		if !w.IsRetired(o.Key) {
			spendable += o.Value
		}
	}
	for p := range w.Wallet.Payments() {
		a := p.Newest()
		isStuck := a.Cancels && a.Fee() < w.rate.Fee(a.Weight())
		if p.State == wallet.Pending && !w.spendsRetired(a) && !isStuck {
			pending += sumOutputs(fundslog.Signed(a).Creates)
		}
	}
	return spendable, pending
}

// due returns the UTXOs of the sweep that's due (treasury-11). This test never has enough UTXOs for a consolidation.
func (w *sweepWorld) due() []fundslog.Output {
	isWaitingForChange := false
	if w.isQueued() {
		spendable, pending := w.funds()
		isWaitingForChange = spendable+pending > sweepPayout
	}

	var best []fundslog.Output
	for key := range w.currentKey() {
		utxos := withoutSweepDust(w.free(w.utxosAt(key)), w.rate)
		if sumOutputs(utxos) > sumOutputs(best) && (w.Treasury[key].Retired || !isWaitingForChange) {
			best = utxos
		}
	}
	return best
}

// Applied withdraws and opens the model's proposals, and then compares the treasury with the model.
func (w *sweepWorld) Applied(events []module.Event) {
	left, due := w.free(w.proposed), w.due()
	if w.isPaused() || !isWorthASweep(left, w.rate) || sumOutputs(due) > 2*sumOutputs(left) {
		w.proposed = nil
	}
	if w.proposed == nil && due != nil && !w.isPaused() {
		w.proposed = due
		w.proposals++
	}

	for _, event := range events {
		if added, ok := event.(wallet.AttemptAdded); ok {
			w.checkAttempt(added.Payment)
		}
	}
	w.checkProposal()
	w.checkPause()
	if err := w.treasury.CheckSweeps(); (err != nil) != w.isHeld() {
		w.fatalf("CheckSweeps = %v, want held = %t", err, w.isHeld())
	}
	if w.isQueued() && !w.isPaused() {
		if spendable, _ := w.funds(); spendable > sweepPayout {
			w.fatalf("the payout is queued although %v is spendable, want it to begin", spendable)
		}
	}
}

// checkAttempt checks the attempt that was just added to p (treasury-11, wallet-21).
func (w *sweepWorld) checkAttempt(p wallet.Payment) {
	a := p.Newest()
	for _, change := range a.Change {
		if got := w.keyNumber(change.Key); got != w.currentKey() {
			w.fatalf("payment %d pays key %d, want the current key %d", p.ID, got, w.currentKey())
		}
	}
	if w.isSweep(p) && (len(a.Tx.TxOut) != 1 || len(a.Change) != 1) {
		w.fatalf("sweep %d has %d outputs, %d of them change, want 1 and 1", p.ID, len(a.Tx.TxOut), len(a.Change))
	}
	if moved := a.Fee() + bitcoin.Sat(a.Tx.TxOut[0].Value); w.isSweep(p) && !a.Cancels && a.Fee() > moved/4 {
		w.fatalf("sweep %d pays %v to move %v, want at most a quarter", p.ID, a.Fee(), moved)
	}

	isFirst := len(p.Attempts) == 1
	for _, in := range a.Inputs {
		isNew := isFirst || !p.Attempts[0].Spends(in.OutPoint)
		if isNew && w.IsRetired(in.Key) && !(isFirst && w.isSweep(p)) {
			w.fatalf("payment %d takes %v from a retired key, want it left for a sweep", p.ID, in.Value)
		}
	}
}

// wantOutputs compares two sets of outputs.
func (w *sweepWorld) wantOutputs(what string, got []wire.OutPoint, want []fundslog.Output) {
	isMissing := func(o fundslog.Output) bool { return !slices.Contains(got, o.OutPoint) }
	if len(got) != len(want) || slices.ContainsFunc(want, isMissing) {
		listed := slices.DeleteFunc(w.Outputs(), isMissing)
		w.fatalf("%s %v, want %v", what, xslices.Map(listed, w.describe), xslices.Map(want, w.describe))
	}
}

func (w *sweepWorld) describe(o fundslog.Output) string {
	return fmt.Sprintf("%v at key %d", o.Value, w.keyNumber(o.Key))
}

func (w *sweepWorld) checkProposal() {
	for id, body := range w.Proposals {
		proposal, err := treasury.ParseProposal(body)
		if err != nil {
			w.fatalf("proposal %d: %v", id, err)
		}
		w.wantOutputs("the proposal sweeps", proposal.UTXOs, w.proposed)
		if id != w.proposals {
			w.fatalf("proposal %d is open, want %d", id, w.proposals)
		}
		if spend, _ := w.treasury.Spend(body); spend.FollowsObjection != w.needsApproval {
			w.fatalf("the proposal needs the operators = %t, want %t", spend.FollowsObjection, w.needsApproval)
		}
		if w.treasury.Check(w, module.Motion{Kind: module.Proposal, Body: body, Author: "member"}) == nil {
			w.fatalf("a member can propose the same sweep, want it refused")
		}
	}
	if len(w.Proposals) == 0 {
		w.wantOutputs("the proposal sweeps", nil, w.proposed)
	}
}

// checkPause checks that a pause can only end once the past committees' stolen keys are retired (wallet-10).
func (w *sweepWorld) checkPause() {
	if err := w.Wallet.CheckUnrecognizedSpends(); (err != nil) != w.isPaused() {
		w.fatalf("CheckUnrecognizedSpends = %v, want paused = %t", err, w.isPaused())
	}
	err := w.Wallet.Check(w, module.Motion{Kind: module.Proposal, Body: wallet.ResumeProposal(w.lastTheft)})
	if (err == nil) != w.canResume() {
		w.fatalf("Resume after thefts from the keys %v: %v, want allowed = %t", w.stolenKeys, err, w.canResume())
	}
}

func (w *sweepWorld) canResume() bool {
	isExposed := func(key int) bool { return key < w.newestKey() && !w.Treasury[key].Retired }
	return w.isPaused() && !slices.ContainsFunc(w.stolenKeys, isExposed)
}

func (w *sweepWorld) mustDecide(m module.Module, proposal []byte) {
	if err := w.Decide(m, proposal); err != nil {
		w.fatalf("the proposal was refused: %v", err)
	}
}

func (w *sweepWorld) handOver() {
	w.Entry(func() { w.Treasury = append(w.Treasury, w.keys[len(w.Treasury)]) })
}

func (w *sweepWorld) proveKey() { w.Entry(func() { w.Treasury[w.newestKey()].Usable = true }) }

// deposit pays one UTXO for each value, in one block.
func (w *sweepWorld) deposit(key int, values ...bitcoin.Sat) {
	w.Mine(xslices.Map(values, func(value bitcoin.Sat) *fundslog.Tx {
		w.deposits++
		return fundslog.Deposit(fmt.Sprint(w.deposits), w.addresses[key], value)
	})...)
}

// approve decides the open proposal.
func (w *sweepWorld) approve() {
	motion := module.Motion{Kind: module.Proposal, ID: w.proposals, Body: w.Proposals[w.proposals]}
	want := w.free(w.proposed)
	w.Entry(func() {
		if err := w.treasury.Decide(w, motion); err != nil {
			w.fatalf("the sweep was refused: %v", err)
		}
		w.Withdraw(motion.ID)

		payments := slices.Collect(w.Wallet.Payments())
		w.wantOutputs("the sweep spends", fundslog.Signed(payments[len(payments)-1].Newest()).Spends, want)
		isCanceled := func(p wallet.Payment) bool { return p.Cancellation() != wallet.NotCanceled }
		w.needsApproval = w.needsApproval && (w.due() != nil || slices.ContainsFunc(payments, isCanceled))
		w.proposed = nil
	})
}

func (w *sweepWorld) refuse() {
	w.proposed = nil
	w.needsApproval = true
	w.Entry(func() { w.Withdraw(w.proposals) })
}

// spike raises the fee rate to 100 sat/vB.
func (w *sweepWorld) spike() {
	high := bitcoin.PerVByte(100)
	w.ReportRate(high)
	w.rate = high
	w.Skip(1)
}

// wait adds enough blocks for the fee rate to become the baseline rate (wallet-13).
func (w *sweepWorld) wait(blocks int) {
	w.baseline = w.rate
	w.Skip(blocks)
}

type sweepStep = exhaust.Step[*sweepWorld]

func payKeyStep(key int, value bitcoin.Sat, confirmations int) sweepStep {
	return sweepStep{
		Name: fmt.Sprintf("pay %v to key %d", value, key),
		When: func(w *sweepWorld) bool { return key <= w.currentKey() },
		Do: func(w *sweepWorld) {
			w.deposit(key, value)
			w.Skip(confirmations - 1)
		},
	}
}

func retireKeyStep(key int) sweepStep {
	return sweepStep{
		Name: fmt.Sprint("retire key ", key),
		When: func(w *sweepWorld) bool { return key < w.currentKey() && !w.Treasury[key].Retired },
		Do:   func(w *sweepWorld) { w.Retire(key) },
	}
}

// robKeyStep steals a key's oldest UTXO. That only causes a pause if the key isn't retired (wallet-10).
func robKeyStep(key int) sweepStep {
	return sweepStep{
		Name: fmt.Sprint("steal from key ", key),
		When: func(w *sweepWorld) bool { return len(w.utxosAt(key)) > 0 },
		Do: func(w *sweepWorld) {
			theft := fundslog.Theft(w.utxosAt(key)[0].OutPoint)
			if !w.Treasury[key].Retired {
				w.stolenKeys = append(slices.Clip(w.stolenKeys), key)
				w.lastTheft = theft.ID
			}
			w.Mine(theft)
		},
	}
}

// keySteps returns the steps that every search shares.
func keySteps() []sweepStep {
	return []sweepStep{
		{Name: "handover", When: func(w *sweepWorld) bool { return w.newestKey() < 3 }, Do: (*sweepWorld).handOver},
		{
			Name: "the new key becomes usable",
			When: func(w *sweepWorld) bool { return w.currentKey() < w.newestKey() },
			Do:   (*sweepWorld).proveKey,
		},
		retireKeyStep(0),
		retireKeyStep(1),
		robKeyStep(0),
		{
			Name: "resume",
			When: (*sweepWorld).canResume,
			Do: func(w *sweepWorld) {
				w.stolenKeys = nil
				w.mustDecide(w.Wallet, wallet.ResumeProposal(w.lastTheft))
			},
		},
		{
			Name: "fee spike",
			When: func(w *sweepWorld) bool { return w.rate < wallet.CheapRate },
			Do:   (*sweepWorld).spike,
		},
		{
			Name: "remove a block",
			When: func(w *sweepWorld) bool { return len(w.Removable()) > 0 },
			Do:   func(w *sweepWorld) { w.Reorg(w.Removable()[0]) },
		},
		{
			Name: "restart",
			When: func(w *sweepWorld) bool { return !w.hasRestarted },
			Do: func(w *sweepWorld) {
				w.hasRestarted = true
				w.Restart()
				w.Applied(nil)
			},
		},
	}
}

// sweepAndPayoutSteps returns what operators and miners can do to sweeps and to a payout.
func sweepAndPayoutSteps() []sweepStep {
	type world = *sweepWorld

	// onPayment applies do to the oldest unconfirmed payment that satisfies when.
	onPayment := func(name string, when func(world, wallet.Payment) bool, do func(world, wallet.Payment)) sweepStep {
		find := func(w world) wallet.Payment {
			return xslices.Find(w.Wallet.AllUnconfirmed(), func(p wallet.Payment) bool { return when(w, p) })
		}
		return sweepStep{
			Name: name,
			When: func(w world) bool { return find(w).ID != 0 },
			Do:   func(w world) { do(w, find(w)) },
		}
	}

	isProposed := func(w world) bool { return w.proposed != nil }
	payout := proposal(list("payout", sweepPayout))
	return []sweepStep{
		{Name: "approve the sweep", When: isProposed, Do: world.approve},
		{Name: "refuse the sweep", When: isProposed, Do: world.refuse},
		{
			Name: "queue the payout",
			When: func(w world) bool {
				_, exists := w.treasury.Payout("payout")
				return !exists
			},
			Do: func(w world) { w.mustDecide(w.treasury, payout) },
		},
		onPayment("cancel a sweep",
			func(w world, p wallet.Payment) bool { return w.isSweep(p) && p.Cancellation() == wallet.NotCanceled },
			func(w world, p wallet.Payment) {
				w.needsApproval = true
				w.mustDecide(w.Wallet, wallet.CancelProposal(p.ID))
			}),
		onPayment("mine a latest attempt",
			func(_ world, p wallet.Payment) bool { return p.State == wallet.Pending },
			func(w world, p wallet.Payment) { w.Mine(fundslog.Signed(p.Newest())) }),
		onPayment("mine a replaced attempt",
			func(w world, p wallet.Payment) bool {
				return len(p.Attempts) > 1 && w.CanMine(fundslog.Signed(p.Attempts[0]))
			},
			func(w world, p wallet.Payment) { w.Mine(fundslog.Signed(p.Attempts[0])) }),
		{
			Name: "100 blocks",
			When: func(w world) bool { return len(w.Removable()) > 0 },
			Do:   func(w world) { w.wait(100) },
		},
	}
}

// explore tries the given steps and keySteps, starting from w.
func (w *sweepWorld) explore(t *testing.T, depth int, steps ...sweepStep) {
	search := exhaust.Search[*sweepWorld]{
		Start: w.fork,
		Steps: append(steps, keySteps()...),
		State: func(w *sweepWorld) any {
			payments := slices.Collect(w.Wallet.Payments())
			return []any{w.sweepModel, w.Blocks, w.Treasury, w.isQueued(), payments}
		},
	}
	search.Run(t, depth)
}

// TestEverySequenceOfSweepsAndRetirements checks when membership changes are held, and which UTXOs are swept (rules
// membership-10, keys-8, treasury-11, wallet-10 and wallet-21).
func TestEverySequenceOfSweepsAndRetirements(t *testing.T) {
	depth := level.Pick(3, 3, 4)

	// The older keys start with the most that never causes a hold.
	t.Run("balances", func(t *testing.T) {
		w := newSweepWorld(t)
		w.deposit(0, 45_000)
		w.deposit(1, 55_000)
		largestDust := 10*bitcoin.InputFee(w.rate) - 1

		w.explore(t, depth,
			payKeyStep(0, 9_000_000, 1),
			payKeyStep(1, largestDust, 1),
			payKeyStep(1, largestDust+1, 1),
			payKeyStep(1, 900_000, 1),
			payKeyStep(2, 9_000_000, 1),
			payKeyStep(3, 90_000_000, 1),
			robKeyStep(2),
			sweepStep{Name: "36 blocks", Do: func(w *sweepWorld) { w.wait(wallet.SpikeBlocks) }},
		)
	})

	// The payout needs the funds at every key.
	newFunded := func(t *testing.T) *sweepWorld {
		w := newSweepWorld(t)
		w.deposit(0, 3_000_000, 1_000_000, 20_000)
		w.deposit(1, 2_000_000, 50_000)
		w.deposit(2, 2_000_000)
		w.Skip(100)
		return w
	}
	steps := append(sweepAndPayoutSteps(), payKeyStep(1, 4_000_000, 6), payKeyStep(1, 7_000_000, 6))

	t.Run("a proposed sweep", func(t *testing.T) {
		newFunded(t).explore(t, depth, steps...)
	})

	t.Run("a canceled sweep", func(t *testing.T) {
		w := newFunded(t)
		w.approve()
		w.needsApproval = true
		w.mustDecide(w.Wallet, wallet.CancelProposal(1))
		w.explore(t, depth, steps...)
	})

	t.Run("a payout that waits for a sweep", func(t *testing.T) {
		w := newFunded(t)
		w.deposit(1, 7_000_000)
		w.Skip(5)
		w.approve()
		w.mustDecide(w.treasury, proposal(list("payout", sweepPayout)))
		w.refuse() // No routine sweep is proposed in its place.
		w.explore(t, depth-1, steps...)
	})
}

package treasury

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// minSplit is the minimum value of each output when change is split in two.
const minSplit bitcoin.Sat = 100_000

func isEnoughToSplit(change bitcoin.Sat) bool { return change >= splitChange*minSplit }

// Possible numbers of change outputs in an attempt.
const (
	noChange    = 0
	oneChange   = 1
	splitChange = 2 // see fewUTXOs
)

// errInsufficientInputs means that the inputs don't cover the payees plus the fee.
var errInsufficientInputs = errors.New("treasury: available UTXOs don't cover the payment")

// A builder constructs a single attempt (spec treasury-4).
type builder struct {
	wallet *wallet.Module
	quote  wallet.Quote
	note   note
	inputs []wallet.Input

	// payees contains the fixed-amount rows. rest is the script that receives the remaining balance; that row never
	// shares a payment with other rows.
	payees []bitcoin.Payee
	rest   []byte

	// change contains one change address at the current key, or two if note.split is set.
	change []chainstate.Watch
}

func (m *Module) newBuilder(n note, inputs []wallet.Input, quote wallet.Quote) (*builder, error) {
	b := &builder{wallet: m.wallet, quote: quote, note: n, inputs: inputs}
	for _, s := range n.portions {
		list := m.payouts.list(s.number)
		if m.payouts.get(s.number).isRest(s.span) {
			b.rest = list.Rest
		} else {
			b.payees = append(b.payees, list.Payees[s.from:s.to]...)
		}
	}

	count := oneChange
	if n.split {
		count = splitChange
	}

	// A payee can be a change address of a key that wasn't current when its list was accepted. The wallet would mistake
	// its output for change, so skip that address, going past the usual ones if need be (spec treasury-4).
	for i := uint32(0); len(b.change) < count; i++ {
		index := i
		if i < ChangeAddresses {
			index = (n.change + i) % ChangeAddresses
		}
		watch, err := m.changeAddress(index)
		if err != nil {
			return nil, err
		}
		isPaid := func(payee bitcoin.Payee) bool { return bytes.Equal(payee.Script, watch.Script) }
		if m.version < 3 || !slices.ContainsFunc(b.payees, isPaid) {
			b.change = append(b.change, watch)
		}
	}
	return b, nil
}

// firstAttempt builds an attempt that spends exactly the given UTXOs.
func (m *Module) firstAttempt(n note, utxos []chainstate.Output) (wallet.Attempt, error) {
	quote, err := m.wallet.Quote(xslices.Map(utxos, func(o chainstate.Output) wire.OutPoint { return o.OutPoint })...)
	if err != nil {
		return wallet.Attempt{}, err
	}

	n.change = m.nextChange
	b, err := m.newBuilder(n, nil, quote)
	if err != nil {
		return wallet.Attempt{}, err
	}

	for _, utxo := range utxos {
		if err := b.addInput(utxo); err != nil {
			return wallet.Attempt{}, err
		}
	}
	return b.build(func() []chainstate.Output { return nil })
}

// nextAttempt builds an attempt that pays the same rows as p's newest attempt, minus those of canceled payouts. It
// reuses the inputs that are still unspent and worth their fee, and adds more UTXOs if needed.
func (m *Module) nextAttempt(p wallet.Payment, quote wallet.Quote) (wallet.Attempt, error) {
	if isSweep(p) && p.Newest().Cancels {
		return owner{m}.Cancel(p, quote)
	}

	n := noteOf(p.Newest())
	n.portions = slices.DeleteFunc(n.portions, m.isCanceled)

	// A cancellation only works if it confirms before the original. To win that race, it pays the market rate even
	// during a fee spike, plus enough to evict a payee's CPFP child. Racing isn't worth it if other rows remain and the
	// canceled amount is no more than the original's fee at the market rate, since the payee would gain nothing by
	// paying to confirm the original (spec treasury-8).
	cancelsAll := !n.isSweep && len(n.portions) == 0
	races := cancelsAll || m.canceledAmount(p) > quote.Rate.Fee(p.Attempts[0].Weight())
	if !races {
		quote = quote.WithoutRace()
	}

	b, err := m.newBuilder(n, m.wallet.Remaining(p.Newest()), quote)
	if err != nil {
		return wallet.Attempt{}, err
	}
	isChange := func(payee bitcoin.Payee) bool { return p.Newest().IsChange(payee.Script) }
	if m.version >= 3 && slices.ContainsFunc(b.payees, isChange) {
		b.change = p.Newest().Change // An earlier version chose it, and moving it would seem to add a payee.
	}
	if n.isSweep && m.canWait(p) {
		cheapFee := consolidationRate.Fee(b.weight(oneChange))
		return b.withChange(min(cheapFee, b.surplus()-bitcoin.P2TR.Dust()))
	}

	// A cancellation has fewer payees, so it could save fees by dropping inputs. But the original spends those inputs
	// too, so they'd stay reserved until the payment is 100 blocks deep, whereas change is spendable after one block.
	// We therefore drop unneeded inputs only if fees are high and have more than doubled since the first attempt. Even
	// then, we keep inputs at retired keys: former members could steal them, and moving them later requires a sweep,
	// which paused members won't sign.
	rate := m.chain.MarketRate()
	first := p.Attempts[0]
	wantsFewestInputs := races && rate > wallet.CheapRate && rate.Fee(first.Weight()) > 2*first.Fee()
	b.dropInputs(p.Conflict, func(in wallet.Input) bool { return wantsFewestInputs && !m.chain.IsRetired(in.Key) })

	return b.build(func() []chainstate.Output {
		return largestFirst(append(m.funds().utxos, m.droppedInputs(p)...))
	})
}

// dropInputs removes inputs that cost more to spend than they're worth, smallest first. It also removes optional inputs
// that aren't needed to cover the payees and the fee (spec treasury-4).
func (b *builder) dropInputs(conflict wire.OutPoint, isOptional func(wallet.Input) bool) {
	weight := b.weight(oneChange)
	surplus := b.surplus()
	byValue := func(x, y wallet.Input) int { return cmp.Compare(x.Value, y.Value) }
	for _, in := range slices.SortedStableFunc(slices.Values(b.inputs), byValue) {
		if in.OutPoint == conflict {
			continue
		}

		// An input's cost isn't just its weight times the fee rate. A replacement must exceed the original's absolute
		// fee (BIP 125), so below a certain size, dropping an input saves almost nothing. That's why we quote both
		// ways.
		with, errWith := b.quote.Fee(weight, bitcoin.MaxMoney)
		without, errWithout := b.quote.Fee(weight-inputWeight, bitcoin.MaxMoney)
		if errWith != nil || errWithout != nil {
			continue
		}
		isWorthItsFee := with-without <= in.Value
		isUnneeded := isOptional(in) && surplus-in.Value >= without+bitcoin.P2TR.Dust()
		if isWorthItsFee && !isUnneeded {
			continue
		}

		b.inputs = slices.DeleteFunc(b.inputs, func(other wallet.Input) bool { return other.OutPoint == in.OutPoint })
		weight -= inputWeight
		surplus -= in.Value
	}
}

// droppedInputs returns the inputs of p's first attempt that its newest attempt doesn't spend, as long as they're
// unspent and worth their fee.
func (m *Module) droppedInputs(p wallet.Payment) []chainstate.Output {
	var utxos []chainstate.Output
	rate := m.chain.FeeRate()
	for _, in := range m.wallet.Remaining(p.Attempts[0]) {
		if !p.Newest().Spends(in.OutPoint) && in.Value > bitcoin.InputFee(rate) {
			utxo, _ := m.chain.Output(in.OutPoint) // Remaining only returns tracked outputs.
			utxos = append(utxos, utxo)
		}
	}
	return utxos
}

// canWait reports whether a sweep is low priority, in which case its fee bumps are capped at consolidationRate. This
// applies if it started at or below that rate, doesn't spend from an older key, and isn't delaying a payout
// (spec treasury-11).
func (m *Module) canWait(sweep wallet.Payment) bool {
	first := sweep.Attempts[0]
	current := m.conditions().key
	return !m.delaysPayout(sweep) && first.Fee() <= consolidationRate.Fee(first.Weight()) &&
		!slices.ContainsFunc(first.Inputs, func(in wallet.Input) bool { return in.Key != current })
}

// delaysPayout reports whether a queued payout is waiting for sweep's output. m.blocker only tells us that a payout is
// waiting for some unconfirmed output. If another payout's transaction has unconfirmed change, that may be enough, so
// we don't blame the sweep.
func (m *Module) delaysPayout(sweep wallet.Payment) bool {
	returnsChange := func(p wallet.Payment) bool {
		return p.State == wallet.Pending && !isSweep(p) && len(p.Newest().Change) > 0
	}
	return m.blocker != 0 && !m.isUnreliableSweep(sweep) &&
		!slices.ContainsFunc(m.wallet.Unconfirmed(Name), returnsChange)
}

func (b *builder) addInput(utxo chainstate.Output) error {
	input, err := b.wallet.Input(utxo)
	if err != nil {
		return err
	}
	b.inputs = append(b.inputs, input)
	return nil
}

// surplus returns the total input value minus the total paid to the payees.
func (b *builder) surplus() bitcoin.Sat {
	amount, _ := measure(b.payees)
	surplus := -amount
	for _, input := range b.inputs {
		surplus += input.Value
	}
	return surplus
}

// build returns the finished attempt. If the current inputs aren't enough, it calls moreUTXOs for additional
// candidates, which must be sorted largest first.
func (b *builder) build(moreUTXOs func() []chainstate.Output) (wallet.Attempt, error) {
	switch {
	case b.rest != nil:
		b.payees = []bitcoin.Payee{{Script: b.rest}}
		dust, _ := bitcoin.DustLimit(b.rest) // the list was already validated
		fee, err := b.fee(noChange, b.surplus()-dust)
		if err != nil {
			return wallet.Attempt{}, err
		}
		b.payees[0].Amount = b.surplus() - fee
		b.note.portions[0].amount = b.payees[0].Amount
		return b.attempt(), nil
	case b.note.isSweep:
		return b.withChange(min(b.surplus()/sweepBudgetDivisor, b.surplus()-bitcoin.P2TR.Dust()))
	}

	attempt, err := b.atQuote()
	if !errors.Is(err, errInsufficientInputs) {
		return attempt, err
	}

	utxos := moreUTXOs()
	for len(utxos) > 0 && b.weight(oneChange)+inputWeight <= wallet.MaxTRUCWeight {
		i := b.chooseUTXO(utxos)
		if err := b.addInput(utxos[i]); err != nil {
			return wallet.Attempt{}, err
		}
		utxos = slices.Delete(utxos, i, i+1)
		if attempt, err := b.atQuote(); !errors.Is(err, errInsufficientInputs) {
			return attempt, err
		}
	}
	return b.atBudget()
}

// chooseUTXO returns the index of the smallest UTXO that lets the inputs cover the payees plus twice the fee, falling
// back to the largest UTXO. A small one ties up less value: if an earlier attempt confirms instead, the added UTXO
// isn't spent but stays reserved for 100 blocks.
func (b *builder) chooseUTXO(largestFirst []chainstate.Output) int {
	fee, _ := b.fee(oneChange, bitcoin.MaxMoney) // the same call just succeeded in atQuote
	needed := 2*fee + bitcoin.P2TR.Dust() - b.surplus()
	firstTooSmall := sort.Search(len(largestFirst), func(i int) bool { return largestFirst[i].Value < needed })
	return max(0, firstTooSmall-1)
}

// atQuote builds an attempt that pays the full quoted fee, or returns errInsufficientInputs.
func (b *builder) atQuote() (wallet.Attempt, error) {
	if len(b.change) == splitChange && b.weight(splitChange) <= wallet.MaxTRUCWeight {
		if fee, err := b.fee(splitChange, bitcoin.MaxMoney); err == nil && isEnoughToSplit(b.surplus()-fee) {
			left := b.surplus() - fee
			return b.attempt(left/2, left-left/2), nil
		}
	}

	fee, err := b.fee(oneChange, bitcoin.MaxMoney)
	if err != nil {
		return wallet.Attempt{}, err
	}
	if left := b.surplus() - fee; left >= bitcoin.P2TR.Dust() {
		return b.attempt(left), nil
	}

	// The change would be dust, so it goes to the fee.
	fee, err = b.fee(noChange, bitcoin.MaxMoney)
	if err != nil {
		return wallet.Attempt{}, err
	}
	if len(b.payees) == 0 || b.surplus() < fee {
		return wallet.Attempt{}, errInsufficientInputs
	}
	return b.attempt(), nil
}

// atBudget is the fallback for when the inputs can't cover the full quoted fee and no more can be added. It caps the
// fee at whatever is left after the payees. If that's below the market fee, a bump fails and any other attempt gets a
// low fee; see [wallet.Quote.Fee] (spec wallet-13).
func (b *builder) atBudget() (wallet.Attempt, error) {
	surplus := b.surplus()
	if surplus < 0 {
		return wallet.Attempt{}, fmt.Errorf("%w: short by %v", errInsufficientInputs, -surplus)
	}
	if len(b.payees) == 0 {
		return b.withChange(surplus - bitcoin.P2TR.Dust())
	}

	if fee, err := b.fee(oneChange, b.surplus()); err == nil && b.surplus()-fee >= bitcoin.P2TR.Dust() {
		return b.attempt(b.surplus() - fee), nil
	}
	if _, err := b.fee(noChange, b.surplus()); err != nil {
		return wallet.Attempt{}, err
	}
	return b.attempt(), nil
}

// withChange builds an attempt with one change output and a fee of at most budget.
func (b *builder) withChange(budget bitcoin.Sat) (wallet.Attempt, error) {
	fee, err := b.fee(oneChange, budget)
	if err != nil {
		return wallet.Attempt{}, err
	}
	return b.attempt(b.surplus() - fee), nil
}

// fee returns the attempt's fee, given its number of change outputs.
func (b *builder) fee(changeOutputs int, budget bitcoin.Sat) (bitcoin.Sat, error) {
	return b.quote.Fee(b.weight(changeOutputs), budget)
}

// weight returns the attempt's weight, given its number of change outputs.
func (b *builder) weight(changeOutputs int) bitcoin.Weight {
	return b.attempt(make([]bitcoin.Sat, changeOutputs)...).Weight()
}

// attempt assembles an attempt with the given change amounts. Outputs are sorted according to BIP 69, so their order
// doesn't reveal which ones are change.
func (b *builder) attempt(change ...bitcoin.Sat) wallet.Attempt {
	outputs := make([]*wire.TxOut, 0, len(b.payees)+len(change))
	for _, payee := range b.payees {
		outputs = append(outputs, wire.NewTxOut(int64(payee.Amount), payee.Script))
	}
	var watches []chainstate.Watch
	for i, amount := range change {
		outputs = append(outputs, wire.NewTxOut(int64(amount), b.change[i].Script))
		watches = append(watches, b.change[i])
	}

	slices.SortFunc(outputs, byBIP69)
	attempt := b.wallet.NewAttempt(b.inputs, outputs)
	attempt.Change = watches
	attempt.Note = codec.Write(b.note.layout)
	attempt.Cancels = len(b.note.portions) == 0 && !b.note.isSweep
	return attempt
}

func byBIP69(a, b *wire.TxOut) int {
	return cmp.Or(cmp.Compare(a.Value, b.Value), bytes.Compare(a.PkScript, b.PkScript))
}

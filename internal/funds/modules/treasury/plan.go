package treasury

import (
	"math"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// maxOlderUTXOs is the maximum number of UTXOs at older keys that take priority over larger UTXOs. Anyone can pay an
// old address, so without this limit an attacker could fill every payment with small inputs.
const maxOlderUTXOs = 20

// maxUTXOsPerKey is the number of UTXOs read per key when planning: enough for one transaction and one sweep.
const maxUTXOsPerKey = 2 * MaxInputs

// funds is a snapshot of the UTXOs and pending change available to the treasury. Its methods decide whether queued rows
// can be paid. The state machine and status reporting share these methods, so a status always shows the real reason for
// a delay.
type funds struct {
	rate bitcoin.SatPerKWU

	// utxos contains each key's largest spendable UTXOs, in spending order (spec treasury-4).
	utxos []chainstate.Output

	// count and value are totals over all spendable UTXOs.
	count int
	value bitcoin.Sat

	pending pendingChange

	// sorted contains the same UTXOs in descending order of value. It's nil until first needed.
	sorted []chainstate.Output
}

func (m *Module) funds() *funds {
	rate := m.chain.FeeRate()
	return m.fundsAt(rate, maxUTXOsPerKey)
}

// fundsAt returns the funds that are worth spending at rate, listing at most perKey UTXOs for each key.
func (m *Module) fundsAt(rate bitcoin.SatPerKWU, perKey int) *funds {
	f := &funds{rate: rate, pending: m.pendingChange()}
	current := m.conditions().key
	minValue := bitcoin.InputFee(rate) + 1

	var others []chainstate.Output
	for _, key := range slices.DeleteFunc(m.chain.TreasuryKeys(), m.chain.IsRetired) {
		var count int
		var sum bitcoin.Sat
		for utxo := range m.wallet.Free(Name, key, minValue) {
			if count == perKey {
				count, sum = m.wallet.FreeTotal(Name, key, minValue)
				break
			}

			count++
			sum += utxo.Value
			if key != current && len(f.utxos) < maxOlderUTXOs && isWorthwhile(utxo, rate) {
				f.utxos = append(f.utxos, utxo)
			} else {
				others = append(others, utxo)
			}
		}
		f.count += count
		f.value += sum
	}

	f.utxos = append(f.utxos, largestFirst(others)...)
	return f
}

func (f *funds) largestFirst() []chainstate.Output {
	if f.sorted == nil {
		f.sorted = largestFirst(f.utxos)
	}
	return f.sorted
}

// hasFewUTXOs reports whether the next payment should split its change, assuming the change is large enough.
func (f *funds) hasFewUTXOs() bool { return f.count+f.pending.outputs < fewUTXOs }

// An obstacle is the reason queued rows can't be paid right now.
type obstacle uint8

const (
	noObstacle        obstacle = iota
	tooSmall                   // the fee would exceed half of the amount
	insufficientFunds          // the UTXOs and pending change together aren't enough
	needsSweep                 // the funds are enough, but need too many inputs for one transaction
	utxosBusy                  // pending change must confirm first, and later payouts wait too
)

// isWorthFee reports whether fee is at most half of amount (spec treasury-2).
func isWorthFee(amount, fee bitcoin.Sat) bool { return fee <= amount/2 }

// standaloneWeight returns the weight of a transaction with the given outputs, one input and one change output.
func standaloneWeight(outputs bitcoin.Weight) bitcoin.Weight {
	return txWeight(1, outputs+changeWeight)
}

// isDue reports whether p gets a transaction even if no other payout shares the fee. It doesn't if the fee would exceed
// half its amount, unless part of it is already being paid. For a remaining-balance row, admitRest checks the fee
// instead.
func (f *funds) isDue(p *payout) bool {
	return p.begun || p.hasRest || isWorthFee(p.queuedAmount, f.rate.Fee(standaloneWeight(p.queuedWeight)))
}

// missing returns how far the UTXOs and pending change fall short of paying for the outputs. The result is zero or
// negative if they're enough.
func (f *funds) missing(amount bitcoin.Sat, outputs bitcoin.Weight) bitcoin.Sat {
	// A large list needs several transactions. Each extra one adds its fixed overhead, plus change outputs that have to
	// be spent again. This estimate assumes that outputs fill half of FirstWeight and inputs fill the other half.
	extra := outputs / (wallet.FirstWeight / 2) * txWeight(2, 2*changeWeight)
	weight := txWeight(f.count+f.pending.outputs, outputs+extra)
	return amount + f.rate.Fee(weight) - f.value - f.pending.value
}

// depositFor returns the deposit that makes up a shortfall, or 0 if there's none. It also has to pay for its own input.
func (f *funds) depositFor(missing bitcoin.Sat) bitcoin.Sat {
	if missing <= 0 {
		return 0
	}
	return missing + f.rate.Fee(inputWeight)
}

// neededToBegin returns the amount and output weight that the funds must cover before p can begin (spec treasury-2). A
// remaining-balance row counts as the dust limit plus a separate transaction.
func neededToBegin(p *payout) (bitcoin.Sat, bitcoin.Weight) {
	if p.hasRest {
		return p.queuedAmount + bitcoin.P2PKH.Dust(), p.queuedWeight + standaloneWeight(changeWeight)
	}
	return p.queuedAmount, p.queuedWeight
}

// admit returns the obstacle that prevents p from beginning, assuming that the outputs in before are paid first. It
// runs in constant time, since it's called for every waiting payout after every block.
func (f *funds) admit(p *payout, before selection) obstacle {
	if p.begun {
		return noObstacle
	}

	amount, weight := neededToBegin(p)
	if !p.hasRest && !isWorthFee(amount, f.rate.Fee(weight)) {
		return tooSmall
	}
	if f.missing(before.amount+amount, before.weight+weight) > 0 {
		return insufficientFunds
	}
	return noObstacle
}

// fitPayees returns how many of payees fit in a transaction that isn't shared with other payouts, along with the UTXOs
// it would spend (spec treasury-3).
func (f *funds) fitPayees(payees []bitcoin.Payee) (int, []chainstate.Output, obstacle) {
	utxos := f.utxos
	s, count, stop := selection{}.add(payees, utxos, f.rate)
	if count == 0 && stop == sizeLimit {
		// Preferring small UTXOs at older keys must not block a payment that a large UTXO could fund.
		utxos = f.largestFirst()
		s, count, stop = selection{}.add(payees, utxos, f.rate)
	}

	amount, weight := measure(payees[:1])
	switch {
	case count == 0 && f.missing(amount, weight) > 0:
		return 0, nil, insufficientFunds
	case stop == utxoLimit && f.pending.outputs > 0:
		return 0, nil, utxosBusy
	case count > 0:
		return count, utxos[:s.inputs], noObstacle
	case f.pending.outputs > 0 && netValue(firstInputs(utxos), f.rate)+f.pending.value >= amount:
		return 0, nil, utxosBusy
	}
	return 0, nil, needsSweep
}

// restMissing returns how much more the treasury needs to pay a remaining-balance row. The result is zero or negative
// if the UTXOs are enough.
func (f *funds) restMissing() bitcoin.Sat { return f.missing(bitcoin.P2PKH.Dust(), changeWeight) }

// restInputs returns the UTXOs that a remaining-balance row spends.
func (f *funds) restInputs() []chainstate.Output { return firstInputs(f.largestFirst()) }

// restNeedsSweep reports whether a remaining-balance row must wait for a consolidation because the UTXOs don't fit in
// one transaction. Anyone could stall that row forever by sending new small UTXOs in every block, so the UTXOs that
// don't fit are left behind unless they're worth sweeping and make up more than a thousandth of the balance.
func (f *funds) restNeedsSweep() bool {
	const negligible = 1000 // as a divisor of the balance
	left := f.largestFirst()[len(f.restInputs()):]
	return f.value-value(f.restInputs()) > f.value/negligible && isWorthSweeping(firstInputs(left), f.rate)
}

// admitRest returns the reason a remaining-balance row can't be paid yet (spec treasury-3).
func (f *funds) admitRest() obstacle {
	switch {
	case f.restMissing() > 0:
		return insufficientFunds
	case f.restNeedsSweep():
		return needsSweep
	case f.pending.payments > 0:
		return utxosBusy
	case !isWorthFee(value(f.restInputs()), sweepFee(f.restInputs(), f.rate)):
		return tooSmall
	}
	return noObstacle
}

// restFunds returns the funds available to a remaining-balance row. During a fee spike, f omits small UTXOs that cost
// more to spend than they're worth. But the payment will wait for fees to fall rather than pay the spike rate, so we
// evaluate the UTXOs at the baseline rate to avoid leaving them behind needlessly (spec treasury-3).
func (m *Module) restFunds(f *funds) *funds {
	if m.wallet.IsSpike() && f.admitRest() == noObstacle {
		return m.fundsAt(min(f.rate, m.wallet.BaselineRate()), maxUTXOsPerKey)
	}
	return f
}

// Estimate returns the fee that list would pay right now (spec wallet-13), and how far the treasury would fall short of
// covering list after paying all queued rows. The fee assumes a single transaction with change.
func (m *Module) Estimate(list bitcoin.PayoutList) (fee, missing bitcoin.Sat) {
	return m.Estimator()(list)
}

// Estimator returns a function like [Module.Estimate] that collects and sorts the UTXOs only once for any number of
// lists. It's valid until the state changes.
func (m *Module) Estimator() func(bitcoin.PayoutList) (fee, missing bitcoin.Sat) {
	rate := m.chain.FeeRate()
	f := m.fundsAt(rate, math.MaxInt)
	return func(list bitcoin.PayoutList) (fee, missing bitcoin.Sat) { return m.estimate(f, list) }
}

func (m *Module) estimate(f *funds, list bitcoin.PayoutList) (fee, missing bitcoin.Sat) {
	amount, weight := measure(list.Payees)
	feeWith := func(inputs int) bitcoin.Sat { return f.rate.Fee(txWeight(max(1, inputs), weight+changeWeight)) }

	var inputs int
	var sum bitcoin.Sat
	for ; inputs < len(f.utxos) && (list.Rest != nil || sum < amount+feeWith(inputs)); inputs++ {
		sum += f.utxos[inputs].Value
	}

	// The fee stays 0 until there's a fee rate. Fee itself can't fail for a first attempt with an unlimited budget.
	if quote, err := m.wallet.Quote(); err == nil {
		unsplit := txWeight(max(1, inputs), weight+changeWeight)
		fee, _ = quote.Fee(unsplit, bitcoin.MaxMoney)

		splitFee, _ := quote.Fee(unsplit+changeWeight, bitcoin.MaxMoney)
		if list.Rest == nil && f.hasFewUTXOs() && isEnoughToSplit(sum-amount-splitFee) {
			fee = splitFee
		}
	}
	return fee, f.depositFor(f.missing(m.payouts.queuedAmount+amount, weight))
}

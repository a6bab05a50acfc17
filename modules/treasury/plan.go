package treasury

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/wallet"
)

// maxOlderCoins is the number of coins at older keys that are spent before larger coins. Anybody can pay an old
// address, so without a bound a stranger could fill every payment with small inputs.
const maxOlderCoins = 20

// funds is what the treasury can pay with at one moment. Its methods decide what becomes of queued rows, for the state
// machine and for the status alike, so a status always shows the true reason.
type funds struct {
	rate bitcoin.SatPerKWU

	// coins holds the spendable UTXOs in the order in which they are spent (T4). value is their sum.
	coins []chain.Output
	value bitcoin.Sat

	pending pendingChange

	// sorted is coins by descending value, or nil if nobody has needed that order yet.
	sorted []chain.Output
}

func (m *Module) funds() *funds {
	rate, _ := m.chain.FeeRate()
	current := m.conditions().key
	var older, others []chain.Output
	for _, coin := range m.wallet.Spendable(Name) {
		if coin.Key != current && len(older) < maxOlderCoins && isWorthwhile(coin, rate) {
			older = append(older, coin)
		} else {
			others = append(others, coin)
		}
	}
	coins := append(older, largestFirst(others)...)
	return &funds{rate: rate, coins: coins, value: value(coins), pending: m.pendingChange()}
}

func (f *funds) largestFirst() []chain.Output {
	if f.sorted == nil {
		f.sorted = largestFirst(f.coins)
	}
	return f.sorted
}

// An obstacle is why queued rows are not paid now.
type obstacle uint8

const (
	noObstacle obstacle = iota
	tooSmall            // the fee would be out of proportion
	lacksFunds          // all UTXOs and all pending change are not enough
	needsSweep          // the UTXOs are enough, but too many for one transaction
	coinsBusy           // pending change must confirm first; no payout overtakes these rows
)

// isWorth reports whether an amount is worth a fee: the fee is at most half of the amount (T2).
func isWorth(amount, fee bitcoin.Sat) bool { return fee <= amount/2 }

// aloneWeight returns the weight of the smallest usual transaction with outputs of a weight.
func aloneWeight(outputs bitcoin.Weight) bitcoin.Weight { return txWeight(1, outputs+changeWeight) }

// isDue reports whether a payout is paid even if it is alone in its transaction.
func (f *funds) isDue(p *payout) bool {
	return p.begun || p.hasRest || isWorth(p.queuedAmount, f.rate.Fee(aloneWeight(p.queuedWeight)))
}

// missing returns the amount by which all UTXOs and the pending change fall short of paying for outputs. It is at most
// 0 if they are enough.
func (f *funds) missing(amount bitcoin.Sat, outputs bitcoin.Weight) bitcoin.Sat {
	// Each further transaction of a large list costs its overhead, and change that is then spent again. Half of
	// FirstWeight leaves room for the inputs.
	extra := outputs / (wallet.FirstWeight / 2) * txWeight(2, 2*changeWeight)
	weight := txWeight(len(f.coins)+f.pending.outputs, outputs+extra)
	return amount + f.rate.Fee(weight) - f.value - f.pending.value
}

// toBegin returns what a payout needs before it may begin (T2). A rest needs its dust limit, and a transaction.
func toBegin(p *payout) (bitcoin.Sat, bitcoin.Weight) {
	if p.hasRest {
		return p.queuedAmount + bitcoin.P2PKH.Dust(), p.queuedWeight + aloneWeight(changeWeight)
	}
	return p.queuedAmount, p.queuedWeight
}

// admit returns what keeps a payout from beginning, given that the outputs of a selection are paid first. It takes
// constant time, because it is asked about every waiting payout after every block.
func (f *funds) admit(p *payout, before selection) obstacle {
	amount, weight := toBegin(p)
	switch {
	case p.begun:
	case !p.hasRest && !isWorth(amount, f.rate.Fee(weight)):
		return tooSmall
	case f.missing(before.amount+amount, before.weight+weight) > 0:
		return lacksFunds
	}
	return noObstacle
}

// cut returns how many payees the next transaction pays if it pays nobody else, and with which UTXOs (T3).
func (f *funds) cut(payees []bitcoin.Payee) (int, []chain.Output, obstacle) {
	coins := f.coins
	s, count, stop := selection{}.add(payees, coins, f.rate)
	if count == 0 && stop == sizeLimit {
		// Small UTXOs at older keys must not keep a large UTXO from paying.
		coins = f.largestFirst()
		s, count, stop = selection{}.add(payees, coins, f.rate)
	}
	amount, weight := measure(payees[:1])
	switch {
	case count == 0 && f.missing(amount, weight) > 0:
		return 0, nil, lacksFunds
	case stop == coinLimit && f.pending.outputs > 0:
		return 0, nil, coinsBusy
	case count > 0:
		return count, coins[:s.inputs], noObstacle
	case f.pending.outputs > 0 && netValue(firstInputs(coins), f.rate)+f.pending.value >= amount:
		return 0, nil, coinsBusy
	}
	return 0, nil, needsSweep
}

// restMissing returns the amount by which the UTXOs fall short of paying a row with the amount "rest". It is at most 0
// if they are enough.
func (f *funds) restMissing() bitcoin.Sat { return f.missing(bitcoin.P2PKH.Dust(), changeWeight) }

// admitRest returns why a row with the amount "rest" cannot be paid yet (T3).
func (f *funds) admitRest() obstacle {
	switch {
	case f.restMissing() > 0:
		return lacksFunds
	case len(f.coins) > MaxInputs:
		return needsSweep
	case f.pending.payments > 0:
		return coinsBusy
	case !isWorth(f.value, f.rate.Fee(txWeight(len(f.coins), changeWeight))):
		return tooSmall
	}
	return noObstacle
}

// Estimate returns the fee of a list at the present fee rate, and the amount that the treasury would lack for the list
// after paying all queued rows. The fee is that of a single transaction with change.
func (m *Module) Estimate(list bitcoin.PayoutList) (fee, missing bitcoin.Sat) {
	f := m.funds()
	amount, weight := measure(list.Payees)
	feeWith := func(inputs int) bitcoin.Sat { return f.rate.Fee(txWeight(max(1, inputs), weight+changeWeight)) }
	var inputs int
	var sum bitcoin.Sat
	for ; inputs < len(f.coins) && (list.Rest != nil || sum < amount+feeWith(inputs)); inputs++ {
		sum += f.coins[inputs].Value
	}
	return feeWith(inputs), max(0, f.missing(m.book.queuedAmount+amount, weight))
}

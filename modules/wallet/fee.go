package wallet

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
)

// BumpAge is the age in blocks at which an unconfirmed attempt is due for a fee bump.
const BumpAge = 2

// maxPinWeight is the weight of the largest child that a payee can attach to a TRUC transaction (BIP 431).
const maxPinWeight bitcoin.Weight = 4 * 1000

// Errors of [Module.Quote], [Module.QuoteReplacement] and [Quote.Fee].
var (
	ErrNoFeeRate = errors.New("wallet: too few members have reported a fee rate")
	ErrAtLimit   = errors.New("wallet: the fee is at its limit")
)

// A Quote computes the fee that an attempt must pay (W13). The fee depends on the weight, and a higher fee may require
// more inputs, so the owner calls Fee repeatedly while it builds the attempt.
type Quote struct {
	// Rate is the federation's current fee rate, and Max is the highest fee rate that the members allow (fee_max).
	Rate, Max bitcoin.SatPerKWU

	// replacedFee and replacedWeight describe the attempt to replace. They are 0 if there is none.
	replacedFee    bitcoin.Sat
	replacedWeight bitcoin.Weight

	isBump bool
}

// Quote returns the quote for the first attempt of a payment, which pays the federation's current fee rate. The only
// possible error is ErrNoFeeRate.
func (m *Module) Quote() (Quote, error) {
	rate, ok := m.chain.FeeRate()
	if !ok {
		return Quote{}, ErrNoFeeRate
	}
	return Quote{Rate: rate, Max: m.chain.FeeMax()}, nil
}

// QuoteReplacement returns the quote for an attempt that will be passed to AddAttempt. Such an attempt pays at least
// the current fee rate, and enough to replace the newest attempt by RBF, as far as the owner's budget allows. The only
// possible error is ErrNoFeeRate.
func (m *Module) QuoteReplacement(p Payment) (Quote, error) {
	quote, err := m.Quote()
	quote.replacedFee, quote.replacedWeight = p.Newest().Fee(), p.Newest().Weight()
	return quote, err
}

// Fee returns the fee of an attempt with this weight. budget is the largest fee that the owner will pay, such as the
// inputs minus the payees' amounts. Pass bitcoin.MaxMoney to get the fee at the market rate. The fee rate never exceeds
// q.Max.
//
// If nodes would not relay the attempt at any fee within the limits, the error wraps ErrAtLimit and names the limit.
//
// If the change that remains after the fee would be dust, the owner may omit the change output and add its value to the
// fee.
func (q Quote) Fee(weight bitcoin.Weight, budget bitcoin.Sat) (bitcoin.Sat, error) {
	fee := max(q.Rate.Fee(weight), q.replacementFee(weight))
	limit, name := budget, "the budget"
	if most := q.Max.Fee(weight); most < limit {
		limit, name = most, "fee_max"
	}
	if q.isBump {
		fee = max(fee, q.replacedFee+q.replacedFee/2)
		if ceiling := q.Rate.Fee(2*weight + maxPinWeight); ceiling < limit {
			limit, name = ceiling, "the ceiling"
		}
	}
	if least := q.leastFee(weight); limit < least {
		return 0, fmt.Errorf("%w: %s allows %v, but nodes require %v", ErrAtLimit, name, max(limit, 0), least)
	}
	return min(max(fee, q.leastFee(weight)), limit), nil
}

// leastFee returns the lowest fee at which nodes accept the attempt.
func (q Quote) leastFee(weight bitcoin.Weight) bitcoin.Sat {
	if q.isBump {
		return max(q.replacementFee(weight), bitcoin.LowestFeeRate.Fee(weight))
	}
	return bitcoin.LowestFeeRate.Fee(weight)
}

// replacementFee returns the lowest fee at which nodes accept a replacement (BIP 125). The replacement must pay for its
// own relay in addition to the replaced fee. It must also have a higher fee rate, which matters if it has more inputs.
func (q Quote) replacementFee(weight bitcoin.Weight) bitcoin.Sat {
	if q.replacedWeight == 0 {
		return 0
	}
	size := bitcoin.Sat(q.replacedWeight.VBytes())
	increment := bitcoin.SatPerKWU(q.replacedFee * 250 / size).Increment()
	sameRate := q.replacedFee * bitcoin.Sat(weight.VBytes()) / size
	return max(q.replacedFee+increment.Fee(weight), sameRate+1)
}

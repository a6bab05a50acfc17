package wallet

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

// Errors that explain why an attempt can't be added to a payment.
var (
	ErrNotDue = errors.New("wallet: no fee bump is due")
	ErrPayees = errors.New("wallet: a fee bump must keep the same payees and not pay them more")
	ErrRate   = errors.New("wallet: can't use the requested fee rate")
)

// followMarket tells bumpTo to use the market fee rate rather than one chosen by the operators.
const followMarket bitcoin.SatPerKWU = 0

func (m *Module) isBumpDue(p Payment) bool {
	return p.State == Pending && m.chain.MaxHeight() >= p.NextBump
}

// bump returns the attempt that a fee bump would add now (spec wallet-5).
func (m *Module) bump(p Payment) (Attempt, error) {
	if !m.isBumpDue(p) {
		return Attempt{}, ErrNotDue
	}
	return m.bumpTo(p, followMarket)
}

// requestedBump returns the attempt that an operator's proposal to bump to rate would add now (spec wallet-5).
func (m *Module) requestedBump(p Payment, rate bitcoin.SatPerKWU) (Attempt, error) {
	if p.State != Pending {
		return Attempt{}, fmt.Errorf("%w: payment %d is %v, not pending", ErrState, p.ID, p.State)
	}
	if rate > m.maxRate(p) {
		return Attempt{}, fmt.Errorf("%w: %v is above fee_max, which allows %v", ErrRate, rate, m.maxRate(p))
	}
	if newest := p.Newest(); rate.Fee(newest.Weight()) <= newest.Fee() {
		return Attempt{}, module.Decided(fmt.Errorf("%w: the transaction already pays %v or more", ErrRate, rate))
	}
	return m.bumpTo(p, rate)
}

// maxRate returns the highest rate that operators can request. That's fee_max, plus, for a cancellation, the rate
// needed just to cover the fee of the transaction it replaced (see Payment.outbidFee and spec wallet-16).
func (m *Module) maxRate(p Payment) bitcoin.SatPerKWU {
	return min(m.chain.FeeMax()+rateOf(p.outbidFee, p.Newest().Weight()), bitcoin.MaxFeeRate)
}

// bumpTo returns a pending payment's next attempt at the given fee rate, which may be followMarket.
func (m *Module) bumpTo(p Payment, rate bitcoin.SatPerKWU) (Attempt, error) {
	newest := p.Newest()
	if len(p.Attempts) >= MaxAttempts/2 {
		return Attempt{}, fmt.Errorf("%w: fee bumps stop after %d", ErrTooManyAttempts, MaxAttempts/2)
	}

	quote, err := m.quoteRBF(p)
	if err != nil {
		return Attempt{}, err
	}
	quote.isBump = true
	if rate != followMarket {
		quote.Rate = rate
		quote.waitsOutSpike = false
		quote.isUrgent = rate > quote.Max // maxRate allowed it, so CheckMarket must not reject it
	}

	// Only the owner knows whether a timelock makes the payment urgent, so we check the fee against the widest bounds,
	// which are those of an urgent payment.
	bounds := quote
	bounds.isUrgent = true
	if _, err := bounds.Fee(newest.Weight(), bitcoin.MaxMoney); err != nil {
		return Attempt{}, err
	}

	next, err := m.owners[p.Owner].Bump(p, quote)
	if err != nil {
		return Attempt{}, err
	}
	if err := m.checkAttempt(p, next); err != nil {
		return Attempt{}, err
	}
	if err := checkOnlyFeeRises(newest, next, bounds); err != nil {
		return Attempt{}, err
	}
	return next, nil
}

// checkOnlyFeeRises checks that next only differs from previous in the ways a fee bump may. This is needed because
// members' spending policies don't review fee bumps.
func checkOnlyFeeRises(previous, next Attempt, quote Quote) error {
	scripts, total := previous.payees()
	if nextScripts, nextTotal := next.payees(); !slices.Equal(scripts, nextScripts) || nextTotal > total {
		return ErrPayees
	}

	// The owner may have dropped a dust change output and added its value to the fee. The upper bound is therefore the
	// fee including such an output, if the limits allow it.
	maxFee, err := quote.Fee(next.Weight(), bitcoin.MaxMoney)
	if withChange, errWithChange := quote.Fee(next.Weight()+changeWeight, bitcoin.MaxMoney); errWithChange == nil {
		maxFee, err = withChange, nil
	}
	if err != nil {
		return err
	}

	fee := next.Fee()
	minFee := quote.minRelayFee(next.Weight())
	if fee < minFee || fee > plusDustChange(maxFee) {
		return fmt.Errorf("%w: the bump pays %v, but must pay between %v and %v", ErrFee, fee, minFee, maxFee)
	}
	return nil
}

// payees returns the sorted scripts of the non-change outputs, and their total value.
func (a Attempt) payees() (scripts []string, total bitcoin.Sat) {
	for _, out := range a.Tx.TxOut {
		if !a.IsChange(out.PkScript) {
			scripts = append(scripts, string(out.PkScript))
			total += bitcoin.Sat(out.Value)
		}
	}
	slices.Sort(scripts)
	return scripts, total
}

// rebuild returns the next attempt for a payment that lost an input (spec wallet-6). Nodes have dropped the newest
// attempt from their mempools, so the new one doesn't need to pay a higher fee.
func (m *Module) rebuild(p Payment) (Attempt, error) {
	quote, err := m.quoteAgain(p)
	if err != nil {
		return Attempt{}, err
	}
	next, err := m.owners[p.Owner].Rebuild(p, quote)
	if err != nil {
		return Attempt{}, err
	}
	if err := m.checkAttempt(p, next); err != nil {
		return Attempt{}, err
	}
	return next, nil
}

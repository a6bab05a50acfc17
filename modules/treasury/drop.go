package treasury

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// prepareDrop checks a proposal to cancel a payout (T8).
func (m *Module) prepareDrop(reference string) (effect, error) {
	p := m.book.find(reference)
	if p == nil {
		return nil, fmt.Errorf("%w: %q", ErrUnknown, reference)
	}
	if p.dropped {
		return nil, fmt.Errorf("%w: %q was dropped before", ErrTooLate, reference)
	}
	if state := m.status(p).State; state != Queued && state != Paying {
		return nil, fmt.Errorf("%w: the state of %q is %v", ErrTooLate, reference, state)
	}
	return func(module.Env) error {
		p = p.clone()
		p.dropped = true
		p.setQueued(bitcoin.PayoutList{}, nil)
		m.put(p)
		m.entry.replan = true
		return nil
	}, nil
}

func (m *Module) isDropped(s share) bool { return m.book.get(s.number).dropped }

// paysDropped reports whether the newest attempt of p pays rows of a payout that a Drop proposal has cancelled.
func (m *Module) paysDropped(p wallet.Payment) bool {
	return slices.ContainsFunc(noteOf(p.Newest()).shares, m.isDropped)
}

// replaceDropped replaces each unconfirmed transaction that pays a cancelled payout by an attempt without that payout's
// rows. If a replacement fails, the payout's status shows why, and the module tries again when the wallet has changed.
func (m *Module) replaceDropped(env module.Env) {
	for _, p := range m.wallet.Unconfirmed(Name) {
		if !m.paysDropped(p) {
			continue
		}
		if next, err := m.replacement(p); err == nil && m.wallet.AddAttempt(env, Name, p.ID, next) == nil {
			m.touch(p)
		}
	}
}

// replacement returns an attempt that the wallet will accept in place of the newest attempt of a payment.
func (m *Module) replacement(p wallet.Payment) (wallet.Attempt, error) {
	quote, err := m.wallet.QuoteReplacement(p)
	if err != nil {
		return wallet.Attempt{}, err
	}
	next, err := m.nextAttempt(p, quote)
	if err != nil {
		return wallet.Attempt{}, err
	}
	return next, m.wallet.CheckAddAttempt(Name, p.ID, next)
}

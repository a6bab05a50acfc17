package wallet

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/protocols/module"
)

// KindCancellation is the Memo.Kind for a cancellation. The memo's Reference identifies what was canceled.
const KindCancellation = "cancellation"

// ErrCannotCancel means that this kind of payment can't be canceled, or that it's too late.
var ErrCannotCancel = errors.New("wallet: the payment can't be canceled")

// ErrTooLate means that the payment has already confirmed or ended. It wraps ErrCannotCancel.
var ErrTooLate = fmt.Errorf("%w: too late", ErrCannotCancel)

// A Canceler is an Owner that lets operators cancel some of its payments (spec wallet-16).
type Canceler interface {
	// Purpose describes a payment in a few words. It returns "" if that kind of payment can't be canceled.
	Purpose(p Payment) string

	// Cancel returns an attempt that double-spends p.Conflict back to the owner, with Attempt.Cancels set. It doesn't
	// change any state; the wallet calls Attempted after adding the attempt. From then on, Bump and Rebuild must also
	// return cancellations.
	Cancel(p Payment, quote Quote) (Attempt, error)

	// Canceled is called when the operators decide to cancel, before the attempt from Cancel is added. If a reorg has
	// removed p.Conflict, there's nothing to double-spend, so the attempt is only added if that input confirms again.
	Canceled(p Payment)
}

// A Cancellation is the outcome of the operators' decision to cancel. A reorg can change it until the payment ends.
type Cancellation string

// A cancellation races the original transaction, so it can fail.
const (
	NotCanceled           Cancellation = ""
	CancellationPending   Cancellation = "pending"   // the original transaction can still confirm
	CancellationSucceeded Cancellation = "succeeded" // a block rules out the original, or there wasn't one
	CancellationFailed    Cancellation = "failed"    // the original or another spend confirmed first
	CancellationPartial   Cancellation = "partial"   // some of a payout's rows confirmed, and the rest didn't
)

// Cancellation returns the cancellation status of the payment as a whole.
func (p Payment) Cancellation() Cancellation {
	switch {
	case !p.isCanceled && !p.Newest().Cancels:
		return NotCanceled
	case p.State.IsUnconfirmed():
		return CancellationPending
	case (p.State == Confirmed || p.State == Settled) && p.Mined().Cancels:
		return CancellationSucceeded
	case p.State == Conflicted && len(p.ancestry) > 0:
		// A reorg removed the conflict input, and one of its ancestors has since been double-spent. The original can't
		// confirm, even though no cancellation was mined.
		return CancellationSucceeded
	}
	return CancellationFailed
}

// Purpose describes p if it's a kind of payment that [CancelProposal] applies to, and returns "" otherwise.
func (m *Module) Purpose(p Payment) string {
	if owner, ok := m.owners[p.Owner].(Canceler); ok {
		return owner.Purpose(p)
	}
	return ""
}

func (m *Module) prepareCancel(id PaymentID) (func(module.Env), error) {
	p, isOpen := m.Payment(id)
	if !isOpen {
		return nil, fmt.Errorf("%w %d", ErrUnknownPayment, id)
	}
	owner, isCanceler := m.owners[p.Owner].(Canceler)
	if !isCanceler || owner.Purpose(p) == "" {
		return nil, fmt.Errorf("%w: payment %d is not a sweep or the first transaction of a payday; "+
			"cancel a payout by its ID", ErrCannotCancel, id)
	}
	if p.isCanceled {
		return nil, module.Decided(fmt.Errorf("%w: payment %d was already canceled", ErrCannotCancel, id))
	}
	if !p.State.IsUnconfirmed() {
		return nil, fmt.Errorf("%w: payment %d is %v", ErrTooLate, id, p.State)
	}

	// An orphaned payment has no conflict input to spend, so we only record the decision. EndEntry adds the canceling
	// attempt if the input comes back.
	p.isCanceled = true
	store := func(module.Env) { m.put(p) }
	if p.State != Orphaned {
		add, err := m.prepareCancellation(owner, p)
		if err != nil {
			return nil, err
		}
		store = add
	}

	return func(env module.Env) {
		owner.Canceled(p)
		store(env)
	}, nil
}

// needsCancellation reports whether p was canceled while orphaned and now needs its canceling attempt.
func (p Payment) needsCancellation() bool {
	return p.isCanceled && !p.Newest().Cancels && p.State.IsUnconfirmed() && p.State != Orphaned
}

// cancellationError returns the error that keeps resumeCancellation from canceling p, if any.
func (m *Module) cancellationError(p Payment) error {
	owner, ok := m.owners[p.Owner].(Canceler)
	if !ok || !p.needsCancellation() {
		return nil
	}
	_, err := m.prepareCancellation(owner, p)
	return err
}

// resumeCancellation adds the canceling attempt to a payment whose conflict input has come back.
func (m *Module) resumeCancellation(env module.Env, p Payment) {
	owner, ok := m.owners[p.Owner].(Canceler)
	if !ok {
		return
	}
	add, err := m.prepareCancellation(owner, p)
	if err != nil {
		return // EndEntry retries when the wallet changes. Until then, the status shows the error.
	}
	add(env)
}

// prepareCancellation returns a function that adds the owner's cancellation to a pending or broken payment.
func (m *Module) prepareCancellation(owner Canceler, p Payment) (func(module.Env), error) {
	quote, err := m.QuoteReplacement(p)
	if err != nil {
		return nil, err
	}
	next, err := owner.Cancel(p, quote)
	if err != nil {
		return nil, err
	}

	p = p.withOutbidFee()
	if err := m.checkAttempt(p, next); err != nil {
		return nil, err
	}
	return func(env module.Env) { m.addAndNotify(env, p, next) }, nil
}

// withOutbidFee prepares p for a replacement with different payees by recording the fee that it has to outbid.
func (p Payment) withOutbidFee() Payment {
	p.outbidFee = p.Newest().Fee()
	return p
}

package frostfed

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/btcsuite/btcd/psbt/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/modules/signer"
)

// A Validator is a callback that decides whether this member approves a signing request, including requests the member
// made itself. Return nil to approve, [RetryLater] to be asked again, or any other error to refuse. The error text is
// sent to the proposer.
//
// Check the request's kind and key, and compare what it signs with an order in your own records. For a PSBT, that's the
// payees, the fee and [Request.RequireCoins]. The member itself refuses anything else that can move bitcoin; see
// [Config.Allow].
//
// Calls run concurrently, and ctx is canceled when the answer is no longer needed. The same request may be validated
// more than once, for example after a restart. If a validator hangs or panics, only its own member's approval is
// delayed.
type Validator func(ctx context.Context, r Request) error

// RetryLater returns an error that a [Validator] can return to be asked about the request again later. The delay starts
// at 250 ms and doubles up to 30 s.
func RetryLater(reason string) error { return member.RetryLaterError(reason) }

// A Request is a signing request.
//
// Warning: treat it as untrusted input. Its contents were chosen by the proposer, which may be malicious.
type Request struct {
	ID       string // 64 hex digits; the same on every member
	Proposer string // name of the requesting member
	Key      string // key name

	// Kind identifies the method the proposer called.
	Kind Kind

	// Reference is the value the proposer passed to [WithReference]. It's set if and only if the key has double-sign
	// protection.
	//
	// Warning: check that the entire reference follows from an order in your own records. Otherwise a proposer can get
	// an order signed again under a new reference, or fill the key's series with huge numbers so that every real order
	// fails with [ErrReferenceTooOld].
	Reference string

	// Message is the data to sign, for KindRaw and KindMessage.
	Message []byte

	// PublicKey is the key that will verify the signature of Message, after derivation and tweaking. Path is its BIP 32
	// path, which is empty for the key itself.
	PublicKey []byte
	Path      []uint32

	// PSBT is the transaction to sign, for KindPSBT. Slots lists the signatures that will be added to it.
	PSBT  *psbt.Packet
	Slots []bitcoin.Slot

	// OwnPaths identifies the PSBT's change, with one entry for each output. It's [1, index] for the first output that
	// claims that derivation and does pay the key's change address there. It's nil for every other output, so those
	// are the payees. Only the first 32 claims are checked, and the index must be below 1,000. Your wallet must watch
	// all of those addresses, as Bitcoin Core does by default.
	OwnPaths [][]uint32

	// Context is the data the proposer passed to [WithContextData]. It isn't signed.
	Context []byte

	// Deadline is the time at which honest members stop signing the request.
	Deadline time.Time

	hasCoins *atomic.Bool // set once RequireCoins succeeds; nil outside a member's call of its validator
}

// RequireCoins returns an error unless the request is for a PSBT that spends exactly the given coins, each as
// "txid:index". A [Validator] can't approve a PSBT without a successful call.
//
// Pass the confirmed coins that your own records reserve for the order, never the PSBT's inputs. All versions of the
// payment then conflict, so at most one can confirm. If your orders only name payees, use package funds instead.
func (r Request) RequireCoins(coins ...string) error {
	if r.PSBT == nil {
		return errors.New("the request is not for a PSBT")
	}
	err := signer.CheckCoins(r.PSBT.UnsignedTx, coins)
	if err == nil && r.hasCoins != nil {
		r.hasCoins.Store(true)
	}
	return err
}

// A Kind is the type of a [Request]. Later releases may add values, so refuse any that you don't recognize.
type Kind string

// Request kinds.
const (
	KindRaw     Kind = "raw"     // Key.Sign, or the key's crypto.Signer
	KindMessage Kind = "message" // Key.SignMessage
	KindPSBT    Kind = "psbt"    // Key.SignPSBT
)

// adapt converts the validator to a [member.Validator], which returns a verdict instead of an error.
func (validate Validator) adapt() member.Validator {
	if validate == nil {
		return nil
	}
	return func(ctx context.Context, v signer.Validate, proposer string) signer.Verdict {
		request, err := newRequest(v, proposer)
		if err == nil {
			request.hasCoins = new(atomic.Bool)
			err = validate(ctx, request)
		}
		if err == nil && request.Kind == KindPSBT && !request.hasCoins.Load() {
			err = signer.ErrNoCoins
		}

		switch {
		case err == nil:
			return signer.Verdict{Vote: signer.Approve}
		case errors.Is(err, member.ErrValidatorFailed):
			return signer.Verdict{Vote: signer.RetryLater, Cause: signer.CauseValidatorFailed, Reason: err.Error()}
		case errors.As(err, new(member.RetryLaterError)):
			return signer.Verdict{Vote: signer.RetryLater, Reason: err.Error()}
		default:
			return signer.Verdict{Vote: signer.Refuse, Reason: err.Error()}
		}
	}
}

// newRequest builds the Request that is passed to a validator. If the PSBT can't be decoded, it returns the other
// fields along with the error.
func newRequest(v signer.Validate, proposer string) (Request, error) {
	payload := v.Request.Payload
	r := Request{
		ID:        v.Request.ID.String(),
		Proposer:  proposer,
		Key:       v.Request.Key,
		Reference: v.Request.Reference,
		PublicKey: v.SigningKey,
		Path:      payload.Path,
		Slots:     v.Slots,
		Context:   v.Request.Context,
		Deadline:  time.UnixMilli(v.Request.Deadline),
	}

	var err error
	switch payload.Kind {
	case signer.BIP340, signer.RFC9591:
		r.Kind = KindRaw
		r.Message = payload.Data
	case signer.BIP322:
		r.Kind = KindMessage
		r.Message = payload.Data
	case signer.PSBT:
		r.Kind = KindPSBT
		r.PSBT, err = payload.Packet()
		if err == nil && len(v.Slots) > 0 {
			r.OwnPaths = v.Root.OwnPaths(r.PSBT)
		}
	}
	return r, err
}

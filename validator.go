package frostfed

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/btcsuite/btcd/psbt/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/signer"
)

// A Validator is your own check of a request to sign. It also sees the requests of its own member. It returns nil to
// approve, [Later] to be asked again, or any other error to refuse. The error's text is sent to the proposer.
//
// Only with [Config.ValidateSpends] is it also asked about spends of the federation's own funds. The text of such an
// error stays at this member.
//
// Calls run concurrently, and ctx ends when the answer is no longer needed. The same request can come again, for
// example after a restart. A validator that hangs or panics delays only its own member's approval.
type Validator func(ctx context.Context, r Request) error

// Later returns the error with which a [Validator] asks to see a request again. The delay doubles from 250 ms to 30 s.
func Later(reason string) error { return laterError(reason) }

type laterError string

func (e laterError) Error() string { return string(e) }

// A Request asks for a signature or a spend. Everything in it was chosen by the proposer, which may be dishonest.
type Request struct {
	ID       string // 64 hexadecimal digits, or the number of a spend's proposal; the same at all members
	Proposer string // name of the member that asks; empty for a sweep or a payday
	Key      string // name of the key; empty for a spend

	// Kind identifies the method that the proposer has called. Always check it: a raw hash can be the sighash of a
	// transaction that you would refuse as a PSBT.
	Kind Kind

	// Reference is what the proposer gave to [WithReference]. It is set exactly if the key signs once. Check that it
	// belongs to the payload, and accept only one spelling, or an order can be signed again under a new reference.
	Reference string

	// Message is what is signed, for KindRaw and KindMessage.
	Message []byte

	// PublicKey is the key that the signature of Message verifies under, after derivation and tweak. Path is the
	// BIP 32 path to it, which is empty for the key itself.
	PublicKey []byte
	Path      []uint32

	// PSBT is the transaction of a KindPSBT, and Slots lists each signature that will be added to it.
	PSBT  *psbt.Packet
	Slots []bitcoin.Slot

	// Spend describes a KindSpend, and is nil for all other kinds.
	Spend *Spend

	// Context holds the bytes that the proposer gave to [WithContext] or as [Order.Context]. They are not signed.
	Context []byte

	// Deadline is the time from which no honest member signs the request. It is zero for a spend.
	Deadline time.Time
}

// A Kind is the type of a [Request].
type Kind string

// The kinds of requests.
const (
	KindRaw     Kind = "raw"     // Key.Sign, or the key's crypto.Signer
	KindMessage Kind = "message" // Key.SignMessage
	KindPSBT    Kind = "psbt"    // Key.SignPSBT
	KindSpend   Kind = "spend"   // a spend of the federation's own funds; only with Config.ValidateSpends
)

// A Spend describes a proposed payment from the federation's wallet. It is within this member's [Limits].
type Spend struct {
	// Kind is "payout" for [Wallet.Pay]. The federation itself proposes a "sweep", which moves UTXOs to its newest
	// key, and a "payday", which pays a pool's miners. Refusing sweeps leaves UTXOs at keys that former members know.
	// [Config.WalletModules] can add further kinds.
	Kind string

	// Reference names the spend in the ledger. For a payout, it is the payout ID.
	Reference string

	// Payees lists all outputs except change.
	Payees []Payee

	// Rest is the address that receives the wallet's remaining balance, or empty. It is not among the payees.
	Rest string

	// Fee is an estimate for a sweep. It is 0 for a payout, whose fee follows the market, and for a payday, whose fee
	// is deducted from the payees' amounts.
	Fee bitcoin.Sat
}

// adapt returns the validator in the terms of package member.
func (validate Validator) adapt() member.Validator {
	if validate == nil {
		return nil
	}
	return func(ctx context.Context, v signer.Validate, proposer string) signer.Verdict {
		request, err := newRequest(v, proposer)
		if err == nil {
			err = validate(ctx, request)
		}
		switch {
		case err == nil:
			return signer.Verdict{Vote: signer.Approve}
		case errors.As(err, new(laterError)):
			return signer.Verdict{Vote: signer.Later, Reason: err.Error()}
		}
		return signer.Verdict{Vote: signer.Refuse, Reason: err.Error()}
	}
}

func newRequest(v signer.Validate, proposer string) (r Request, err error) {
	payload := v.Request.Payload
	r = Request{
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
	switch payload.Kind {
	case signer.BIP340, signer.RFC9591:
		r.Kind, r.Message = KindRaw, payload.Data
	case signer.BIP322:
		r.Kind, r.Message = KindMessage, payload.Data
	case signer.PSBT:
		r.Kind = KindPSBT
		r.PSBT, err = payload.Packet()
	}
	return r, err
}

// adaptToSpends returns the validator in the terms of package member. A nil validator refuses every spend.
func (validate Validator) adaptToSpends() funds.SpendValidator {
	return func(ctx context.Context, v approval.Validate, proposer string, network bitcoin.Network) approval.Verdict {
		err := errors.New("this member has no validator")
		if validate != nil {
			err = validate(ctx, Request{
				ID: strconv.FormatUint(uint64(v.Proposal), 10), Proposer: proposer, Kind: KindSpend,
				Spend: newSpend(v.Spend, network), Context: v.Spend.Context,
			})
		}
		switch {
		case err == nil:
			return approval.Verdict{Vote: approval.Approve}
		case errors.As(err, new(laterError)):
			return approval.Verdict{Vote: approval.Later, Reason: err.Error()}
		}
		return approval.Verdict{Vote: approval.Refuse, Reason: err.Error()}
	}
}

func newSpend(s approval.Spend, network bitcoin.Network) *Spend {
	address := func(script []byte) string {
		text, _ := bitcoin.EncodeAddress(network, script) // it is empty for a script without an address
		return text
	}
	spend := &Spend{Kind: s.Kind, Reference: s.Reference, Rest: address(s.Rest), Fee: s.Fee}
	for _, payee := range s.Payees {
		spend.Payees = append(spend.Payees, Payee{address(payee.Script), payee.Amount})
	}
	return spend
}

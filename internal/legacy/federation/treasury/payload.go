package treasury

import (
	"errors"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// MaxPayload bounds the bytes of a payload, or of a part of a table of owners.
const MaxPayload = 512 << 10

const (
	referenceTag = "frostfed/v1/debt/reference"
	foreignTag   = "frostfed/v1/debt/transaction"
)

// PayoutDebt returns the debt that a list is about: lists with one reference are about one debt.
// A list without a reference is a debt of its own.
func PayoutDebt(l *bitcoin.PayoutList) DebtID {
	if l.Reference == "" {
		id := l.ID()
		return DebtID(memberkey.Hash(referenceTag, []byte{0}, id[:]))
	}
	return DebtID(memberkey.Hash(referenceTag, []byte{1}, []byte(l.Reference)))
}

// Foreign is a transaction that somebody composed elsewhere, as a payload.
//
//	struct { uint8 version = 1; opaque key[32]; uint32 born; opaque replaces[32]; opaque psbt<0..2^24-1>; } Foreign;
type Foreign struct {
	Key  KeyID
	Born bitcoin.Height // of the proposer's chain: it expires some time after that
	// Replaces is the debt whose transaction this one takes the place of, with which it shares
	// a coin; zero if there is none.
	Replaces DebtID
	PSBT     []byte // decoded only to be judged: that takes up to 20 times the memory

	tx *wire.MsgTx
}

// ErrForeign reports bytes that are no Foreign.
var ErrForeign = errors.New("malformed proposal of a transaction")

func (f *Foreign) form(c *codec.Codec) {
	c.Const(1)
	c.Fixed(f.Key[:])
	codec.Int(c, 4, &f.Born)
	c.Fixed(f.Replaces[:])
	c.Large(3, &f.PSBT)
}

// Encode returns the bytes that DecodeForeign reads.
func (f *Foreign) Encode() []byte { return codec.Write(f.form) } // callers check the size

// DecodeForeign reads the payload. Errors are ErrForeign and those of bitcoin.DecodePSBT.
func DecodeForeign(raw []byte) (*Foreign, error) {
	f := new(Foreign)
	if len(raw) > MaxPayload || !codec.Read(raw, f.form) {
		return nil, ErrForeign
	}
	p, err := bitcoin.DecodePSBT(f.PSBT)
	if err != nil {
		return nil, err
	}
	f.tx = p.Tx()
	return f, nil
}

// ID names the payload.
func (f *Foreign) ID() PayloadID { return PayloadID(memberkey.Hash(foreignTag, f.Encode())) }

// Debt returns the debt that the payload is about.
func (f *Foreign) Debt() DebtID {
	if f.Replaces != (DebtID{}) {
		return f.Replaces
	}
	return DebtID(f.ID())
}

// Tx returns the unsigned transaction. Treat it as read-only.
func (f *Foreign) Tx() *wire.MsgTx { return f.tx }

// match compares a consent with the payload that it names.
func (s *State) match(o Consent, v *sight) error {
	if o.Kind == Payout {
		list, ok := v.Payout(o.Payload)
		if !ok {
			return waits("payout list %x is not here", o.Payload[:8])
		}
		if o.Debt != PayoutDebt(list) || o.Size != uint32(len(list.Encode())) || o.Born != 0 {
			return invalid("a consent contradicts payout list %x", o.Payload[:8])
		}
		return nil
	}
	f, ok := v.Transaction(o.Payload)
	if !ok {
		return waits("transaction proposal %x is not here", o.Payload[:8])
	}
	if o.Debt != f.Debt() || o.Size != uint32(len(f.Encode())) || o.Born != f.Born {
		return invalid("a consent contradicts transaction proposal %x", o.Payload[:8])
	}
	if f.Born > s.clock {
		return waits("transaction proposal %x is from block %d", o.Payload[:8], f.Born)
	}
	return s.Replaces(f, v)
}

// Replaces checks that a payload may take the place of earlier ones: it must spend a common coin with each of them, so
// that no two can confirm. Errors are ErrInvalid, and ErrWaits while an earlier one is not here.
func (s *State) Replaces(f *Foreign, v View) error {
	if f.Replaces == (DebtID{}) {
		return nil
	}
	d := s.debts[f.Replaces]
	if d == nil || d.Kind != Transaction || d.claim(f.ID()) != nil {
		return nil // it is over, which folding notices, or somebody named the payload before
	}
	for _, c := range d.Claims {
		old, ok := v.Transaction(c.Payload)
		if !ok {
			return waits("transaction proposal %x is not here", c.Payload[:8])
		}
		if !SharesInput(old.Tx(), f.Tx()) {
			return invalid("it spends no coin of transaction %v, which it is to replace", old.Tx().TxHash())
		}
	}
	return nil
}

// Inputs lists what a transaction spends.
func Inputs(tx *wire.MsgTx) []wire.OutPoint {
	return protocols.Map(tx.TxIn, func(in *wire.TxIn) wire.OutPoint { return in.PreviousOutPoint })
}

// SharesInput reports whether two transactions spend a common coin.
func SharesInput(a, b *wire.MsgTx) bool {
	return slices.ContainsFunc(a.TxIn, func(x *wire.TxIn) bool {
		return slices.ContainsFunc(b.TxIn, func(y *wire.TxIn) bool { return x.PreviousOutPoint == y.PreviousOutPoint })
	})
}

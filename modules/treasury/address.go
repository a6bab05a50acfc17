package treasury

import (
	"fmt"
	"iter"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// Sizes in bytes.
const (
	MaxRequestID = 64
	MaxLabel     = 128
)

// An Address is a receiving address that a member has reserved. It never expires (T9).
type Address struct {
	// Index is the address's place on the branch bitcoin.Receive of Key. No two addresses have the same index, not even
	// under different keys.
	Index uint32
	Key   [33]byte

	// Text is the address in bech32m.
	Text string

	// Member is the member that reserved the address, and RequestID is the idempotency key that it used.
	Member    module.MemberID
	RequestID string
	Label     string

	// PaidAt is the height of the first block that pays the address, or 0.
	PaidAt bitcoin.Height
}

func (a *Address) form(c *codec.Codec) {
	codec.Int(c, 4, &a.Index)
	c.Fixed(a.Key[:])
	codec.Bytes(c, 1, &a.Text)
	codec.Bytes(c, 1, &a.Member)
	codec.Bytes(c, 1, &a.RequestID)
	codec.Bytes(c, 1, &a.Label)
	codec.Int(c, 4, &a.PaidAt)
}

func encodeAddress(a Address) []byte { return codec.Write(a.form) }

func decodeAddress(raw []byte) (a Address, err error) {
	err = codec.Parse(raw, a.form)
	return a, err
}

// Reserved is emitted when a member has reserved an address.
type Reserved struct{ Address Address }

// A reservation is the content of the module's only statement.
type reservation struct{ requestID, label string }

func (r *reservation) form(c *codec.Codec) {
	c.Const(1)
	codec.Bytes(c, 1, &r.requestID)
	codec.Bytes(c, 1, &r.label)
}

func (r *reservation) check() error {
	switch {
	case r.requestID == "" || len(r.requestID) > MaxRequestID:
		return fmt.Errorf("%w: a request ID has 1 to %d bytes", ErrMalformed, MaxRequestID)
	case len(r.label) > MaxLabel || !module.IsPlainText(r.label):
		return fmt.Errorf("%w: a label is UTF-8 of at most %d bytes, without control characters",
			ErrMalformed, MaxLabel)
	}
	return nil
}

// ReserveStatement encodes the statement with which a member reserves an address. Submit it to the log, and then call
// [Module.Reservation] with the same request ID.
//
// The request ID is an idempotency key of 1 to MaxRequestID bytes: a member's request ID reserves one address, however
// often it is submitted. The label may be empty. All members can read both.
func ReserveStatement(requestID, label string) ([]byte, error) {
	r := reservation{requestID, label}
	if err := r.check(); err != nil {
		return nil, err
	}
	return codec.Write(r.form), nil
}

// Reservation returns the address that a member has reserved with a request ID.
func (m *Module) Reservation(member module.MemberID, requestID string) (Address, bool) {
	index, ok := m.byRequestID[memberRequestID{member, requestID}]
	if !ok {
		return Address{}, false
	}
	return m.Address(index)
}

// Address returns the reserved address with an index. An output to it has the path /0/index.
func (m *Module) Address(index uint32) (Address, bool) {
	return m.addresses.Get(numberKey(uint64(index)))
}

// Addresses returns the reserved addresses from an index on, in ascending order.
func (m *Module) Addresses(from uint32) iter.Seq[Address] {
	return func(yield func(Address) bool) {
		for _, address := range m.addresses.From(numberKey(uint64(from))) {
			if !yield(address) {
				return
			}
		}
	}
}

package bond

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/bip445"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
)

const (
	formatVersion = 1
	tagDescriptor = "frostfed/v1/bond/descriptor"

	// maxHolders limits each of a descriptor's lists: members, bonds and refunds.
	maxHolders  = bip445.MaxParticipants
	maxNameSize = 32
)

// ErrDescriptor means a descriptor is invalid or can't follow its predecessor.
var ErrDescriptor = errors.New("invalid descriptor")

// A Descriptor describes the federation after a bond transaction. That transaction's state output and bonds commit to
// it. It doesn't depend on the fee, so it's unchanged by a fee bump. Don't modify a descriptor that's in use.
type Descriptor struct {
	// Federation is the hash of the charter.
	Federation [32]byte

	// Number is the bond transaction's sequence number, starting at 0. Previous is the hash of the preceding
	// descriptor, or zero for the first.
	Number   uint32
	Previous [32]byte

	// Key is the treasury key that controls the state output and the bonds.
	Key bitcoin.PublicKey

	// Committee is the number of the committee that generated Key, and Members lists its members, who don't necessarily
	// have bonds. Members is only empty in the descriptor that closes the federation.
	Committee uint32
	Members   []Holder

	// Bonds lists the bonds that the transaction creates, in output order. They belong to members or pending members.
	Bonds []Bond

	// Refunds lists the previous descriptor's bonds that the transaction refunds. A previous bond that's in neither
	// Bonds nor Refunds is released: the transaction doesn't spend it, because its owner has withdrawn it.
	Refunds []Refund
}

// A Holder is a member or pending member, with the name and public keys from its member card.
type Holder struct {
	// Name is 1 to 32 printable ASCII characters, without spaces.
	Name string

	// Identity is the node's Ed25519 key, which determines its peer ID.
	Identity [32]byte

	// BondKey is the x-only key that owns the node's deposit, bond and refund.
	BondKey [32]byte
}

// An Owner is a holder and its refund address.
type Owner struct {
	Holder
	Refund memberkey.RefundAddress
}

// A Bond is the funds locked by one holder. Its fields don't change as bond transactions carry it forward.
type Bond struct {
	Holder

	// Admission is the holder's admission number, or 0 for a founder.
	Admission uint64

	Value bitcoin.Sat

	// Deposit is the output that became this bond. Its value was Value plus the entry fee.
	Deposit Deposit
}

// A Deposit identifies an output locked with [Federation.DepositLock].
type Deposit struct {
	OutPoint wire.OutPoint

	// Key is the treasury key that the deposit was paid to.
	Key bitcoin.PublicKey
}

// A Refund is a bond being paid back, minus the penalty for any offense.
type Refund struct {
	Bond
	Offense Offense
}

// IsLast reports whether d closes the federation. Its bond transaction doesn't create any bonds, and is the final one.
func (d *Descriptor) IsLast() bool { return len(d.Members) == 0 }

// Renewal returns the descriptor that follows d if neither the committee nor the set of bonds changes.
func (d *Descriptor) Renewal() *Descriptor {
	next := *d
	next.Number = d.Number + 1
	next.Previous = d.Hash()
	next.Refunds = nil
	return &next
}

// Hash returns the tagged hash of the encoding.
func (d *Descriptor) Hash() [32]byte { return memberkey.Hash(tagDescriptor, d.Bytes()) }

// Bytes returns the encoding, which [DecodeDescriptor] reads.
func (d *Descriptor) Bytes() []byte { return codec.Write(d.Layout) }

// DecodeDescriptor decodes a descriptor without validating its contents. Errors wrap [ErrDescriptor].
func DecodeDescriptor(raw []byte) (*Descriptor, error) {
	d := new(Descriptor)
	if err := codec.Parse(raw, d.Layout); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDescriptor, err)
	}
	return d, nil
}

// Layout reads or writes the descriptor. It's for packages in this module that embed it in their own encodings.
func (d *Descriptor) Layout(c *codec.Codec) {
	c.Const(formatVersion)
	c.Fixed(d.Federation[:], d.Previous[:], d.Key[:])
	codec.Int(c, 4, &d.Number, &d.Committee)
	codec.List(c, 1, &d.Members, func(h *Holder) { h.layout(c) })
	codec.List(c, 1, &d.Bonds, func(b *Bond) { b.layout(c) })
	codec.List(c, 1, &d.Refunds, func(r *Refund) {
		r.layout(c)
		codec.Int(c, 1, &r.Offense)
	})
}

func (h *Holder) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &h.Name)
	c.Fixed(h.Identity[:], h.BondKey[:])
}

func (b *Bond) layout(c *codec.Codec) {
	b.Holder.layout(c)
	codec.Int(c, 8, &b.Admission)
	codec.Int(c, 8, &b.Value)
	bitcoin.LayoutOutPoint(c, &b.Deposit.OutPoint)
	c.Fixed(b.Deposit.Key[:])
}

// spends reports whether d's bond transaction spends the given bond from the previous descriptor.
func (d *Descriptor) spends(previous Bond) bool {
	return slices.Contains(d.Bonds, previous) ||
		slices.ContainsFunc(d.Refunds, func(r Refund) bool { return r.Bond == previous })
}

// checkDescriptor checks that d can follow previous, which is nil for the first descriptor.
func (f *Federation) checkDescriptor(previous, d *Descriptor) error {
	if d.Federation != f.ID {
		return descriptorErrorf("belongs to federation %x", d.Federation)
	}
	closesWithBonds := d.IsLast() && len(d.Bonds) > 0
	if closesWithBonds || max(len(d.Members), len(d.Bonds), len(d.Refunds)) > maxHolders {
		return descriptorErrorf("cannot have %d members, %d bonds and %d refunds",
			len(d.Members), len(d.Bonds), len(d.Refunds))
	}
	if err := d.checkFollows(previous); err != nil {
		return err
	}
	if err := checkHolders(d.Members); err != nil {
		return err
	}

	holders := make([]Holder, len(d.Bonds))
	for i, b := range d.Bonds {
		if b.Value < f.Terms.Amount || b.Value > bitcoin.MaxMoney {
			return descriptorErrorf("bond %d has invalid amount %v", i, b.Value)
		}
		holders[i] = b.Holder
	}

	for i, r := range d.Refunds {
		isSame := func(other Refund) bool { return other.Bond == r.Bond }
		wasBond := previous != nil && slices.Contains(previous.Bonds, r.Bond)
		isKept := slices.Contains(d.Bonds, r.Bond)
		isRepeated := slices.ContainsFunc(d.Refunds[:i], isSame)
		if !wasBond || isKept || isRepeated || r.Offense > Equivocation {
			return descriptorErrorf("refund %d is not a valid refund of a bond in the previous descriptor", i)
		}
	}
	return checkHolders(holders)
}

// checkFollows checks that d continues the history ending in previous, or starts one if previous is nil. Each key is
// generated by a single committee, so a repeated key must come with the same committee and a new key with a later one
// (spec bonds-7).
func (d *Descriptor) checkFollows(previous *Descriptor) error {
	if previous == nil {
		if d.Number != 0 || d.Previous != [32]byte{} || len(d.Bonds) == 0 {
			return descriptorErrorf("the first descriptor must have number 0, no predecessor, and a bond")
		}
		return nil
	}
	if previous.IsLast() || d.Number != previous.Number+1 || d.Previous != previous.Hash() {
		return descriptorErrorf("does not follow descriptor %d", previous.Number)
	}

	if d.Key != previous.Key {
		if d.Committee <= previous.Committee {
			return descriptorErrorf("new key does not belong to a later committee")
		}
		return nil
	}

	hasOtherMembers := !d.IsLast() && !slices.Equal(d.Members, previous.Members) // the last descriptor has no members
	if d.Committee != previous.Committee || hasOtherMembers {
		return descriptorErrorf("reuses the key with a different committee")
	}
	return nil
}

// checkHolders checks that the names are safe to print, and that no node is listed twice.
func checkHolders(holders []Holder) error {
	isUnprintable := func(r rune) bool { return r <= ' ' || r > '~' }
	for i, h := range holders {
		if h.Name == "" || len(h.Name) > maxNameSize || strings.ContainsFunc(h.Name, isUnprintable) {
			return descriptorErrorf("invalid name %.40q", h.Name)
		}
		sharesKey := func(other Holder) bool { return other.Identity == h.Identity || other.BondKey == h.BondKey }
		if slices.ContainsFunc(holders[:i], sharesKey) {
			return descriptorErrorf("%s shares a key with another node", h.Name)
		}
	}
	return nil
}

func descriptorErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrDescriptor, fmt.Errorf(format, args...))
}

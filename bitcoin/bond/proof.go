package bond

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
)

const tagEndorsement = "frostfed/v1/bond/endorsement"

// MaxProofSize is the size in bytes of the largest proof that [DecodeProof] accepts.
const MaxProofSize = 16 << 20

// ErrProof means a proof doesn't show what it claims to.
var ErrProof = errors.New("invalid bond transaction proof")

// A Proof shows an outsider that a bond transaction is in the chain.
type Proof struct {
	Descriptor *Descriptor
	Donations  []Donation

	// Inclusion contains the signed bond transaction.
	Inclusion *Inclusion

	// Endorsements are the founders' signatures on the first descriptor. It's empty in later proofs.
	Endorsements []Endorsement

	// Exits are the transactions in which owners withdrew the bonds that this bond transaction releases. An exit is
	// omitted if a reorg undid it.
	Exits []*Inclusion
}

// An Endorsement is a founder's signature on the first descriptor. The charter can't commit to a treasury key, because
// it's written before one exists. Without endorsements, anyone could start a history in the founders' names.
type Endorsement struct {
	// Founder is an index into Federation.Founders.
	Founder int

	// Signature is a BIP 340 signature on [EndorsementMessage] by the founder's host key.
	Signature [64]byte
}

// EndorsementMessage returns the message that a founder signs to endorse a descriptor, given the descriptor's hash.
func EndorsementMessage(descriptor [32]byte) []byte {
	message := memberkey.Hash(tagEndorsement, descriptor[:])
	return message[:]
}

// IsEndorsed reports whether e is a valid endorsement of the descriptor with the given hash.
func (f *Federation) IsEndorsed(descriptor [32]byte, e Endorsement) bool {
	return e.Founder >= 0 && e.Founder < len(f.Founders) &&
		memberkey.Verify(f.Founders[e.Founder][:], EndorsementMessage(descriptor), e.Signature[:])
}

// Layout reads or writes the endorsement. It's for packages in this module that embed it in their own encodings.
func (e *Endorsement) Layout(c *codec.Codec) {
	codec.Int(c, 1, &e.Founder)
	c.Fixed(e.Signature[:])
}

// Bytes returns the proof's encoding, which [DecodeProof] reads. It panics if a founder's index doesn't fit in a byte.
func (p *Proof) Bytes() []byte { return codec.Write(p.layout) }

// DecodeProof decodes a proof without verifying it. Errors wrap [ErrProof].
func DecodeProof(raw []byte) (*Proof, error) {
	if len(raw) > MaxProofSize {
		return nil, fmt.Errorf("%w: larger than %d bytes", ErrProof, MaxProofSize)
	}
	p := new(Proof)
	if err := codec.Parse(raw, p.layout); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrProof, err)
	}
	return p, nil
}

func (p *Proof) layout(c *codec.Codec) {
	codec.New(c, &p.Descriptor).Layout(c)
	codec.List(c, 1, &p.Donations, func(d *Donation) { d.Layout(c) })
	codec.New(c, &p.Inclusion).layout(c)
	codec.List(c, 1, &p.Endorsements, func(e *Endorsement) { e.Layout(c) })
	codec.List(c, 1, &p.Exits, func(exit **Inclusion) { codec.New(c, exit).layout(c) })
}

package evidence

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

// MaxSize is the largest encoding that [Decode] accepts, in bytes. Any proof a member can produce is smaller.
const MaxSize = 4 << 20

// MaxFileSize is the largest file that [Parse] accepts, in bytes.
const MaxFileSize = 2 * MaxSize

const (
	version   = 3 // versions 1 and 2 were signed with host keys
	blockType = "FROSTFED EVIDENCE"
)

// ErrMalformed is wrapped by all errors from [Decode] and [Parse].
var ErrMalformed = errors.New("malformed evidence")

// A source identifies the protocol that was violated. The values are part of the encoding.
type source uint8

const (
	sourceEcho source = iota + 1
	sourceDKG
	sourceSign
	sourceConsensus
	sourceReshare
)

// Evidence is a self-contained claim that a peer misbehaved. It's immutable and doesn't contain secrets. It doesn't
// prove anything until [Evidence.Verify] accepts it.
type Evidence struct {
	source source

	// One of these scopes is set, depending on source.
	committee module.Committee // sourceSign, sourceConsensus
	ceremony  Ceremony         // sourceEcho, sourceDKG
	session   []byte           // sourceReshare: an encoded reshare.Session

	// proof is in the encoding used by the source's package, or is an encoded badDealing.
	proof []byte
}

// FromCommittee extracts evidence from a fault reported by the committee's consensus or signing protocol. It returns
// false if the fault doesn't carry a suitable proof.
func FromCommittee(committee module.Committee, fault protocols.Fault) (*Evidence, bool) {
	e := &Evidence{committee: module.NewCommittee(committee.Federation, committee.Number, committee.Members)}
	switch fault.Kind {
	case sign.FaultBadPartial:
		return e.withProof(sourceSign, fault.Proof)
	case consensus.FaultRepeatedDoubleVote:
		return e.withProof(sourceConsensus, fault.Proof)
	}
	return nil, false
}

// FromCeremony extracts evidence from a fault reported by the ceremony's broadcast or key generation protocol. It
// returns false if the fault doesn't carry a suitable proof.
func FromCeremony(ceremony Ceremony, fault protocols.Fault) (*Evidence, bool) {
	ceremony.Participants = slices.Clone(ceremony.Participants)
	e := &Evidence{ceremony: ceremony}
	switch fault.Kind {
	case echo.FaultEquivocation:
		return e.withProof(sourceEcho, fault.Proof)
	case dkg.FaultDealing, dkg.FaultShare, dkg.FaultComplaint, dkg.FaultSigned:
		return e.withProof(sourceDKG, fault.Proof)
	}
	return nil, false
}

func (e *Evidence) withProof(s source, proof []byte) (*Evidence, bool) {
	if len(proof) == 0 {
		return nil, false
	}
	e.source = s
	e.proof = slices.Clone(proof)
	return e, true
}

// layout encodes or decodes the evidence:
//
//	version u8 | source u8 | scope | proof (remaining bytes)
func (e *Evidence) layout(c *codec.Codec) {
	c.Const(version)
	codec.Int(c, 1, &e.source)
	switch e.source {
	case sourceEcho, sourceDKG:
		e.ceremony.layout(c)
	case sourceSign, sourceConsensus:
		layoutCommittee(c, &e.committee)
	case sourceReshare:
		c.Large(3, &e.session)
	default:
		c.Check(false)
	}
	c.Rest(&e.proof)
}

// layoutCommittee encodes or decodes a committee. The ID is omitted and recomputed when decoding, so it always matches
// the other fields.
func layoutCommittee(c *codec.Codec, committee *module.Committee) {
	c.Fixed(committee.Federation[:])
	codec.Int(c, 4, &committee.Number)
	codec.List(c, 1, &committee.Members, func(id *module.MemberID) { layoutMemberID(c, id) })
	c.Check(len(committee.Members) <= protocols.MaxMembers)
	if c.Reading() {
		*committee = module.NewCommittee(committee.Federation, committee.Number, committee.Members)
	}
}

func layoutMemberID(c *codec.Codec, id *module.MemberID) {
	codec.Bytes(c, 1, id)
	c.Check(len(*id) > 0 && len(*id) <= protocols.MaxNodeID)
}

// Bytes returns the binary encoding. It may be too large to fit in a log command, for example if it covers a resharing
// of 32 keys among more than 80 members.
func (e *Evidence) Bytes() []byte { return codec.Write(e.layout) }

// Decode is the inverse of [Evidence.Bytes]. It doesn't verify the proof.
func Decode(b []byte) (*Evidence, error) {
	if len(b) > MaxSize {
		return nil, fmt.Errorf("%w: larger than %d bytes", ErrMalformed, MaxSize)
	}
	e := new(Evidence)
	if err := codec.Parse(slices.Clone(b), e.layout); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return e, nil
}

// PEM returns the evidence as a text file: [Evidence.Bytes] in a PEM block of type "FROSTFED EVIDENCE".
func (e *Evidence) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: e.Bytes()})
}

// Parse is the inverse of [Evidence.PEM]. It doesn't verify the proof. It tolerates text before the block and different
// line endings, so files can be sent by email.
func Parse(file []byte) (*Evidence, error) {
	if len(file) > MaxFileSize {
		return nil, fmt.Errorf("%w: file is larger than %d bytes", ErrMalformed, MaxFileSize)
	}
	block, rest := pem.Decode(file)
	if block == nil || block.Type != blockType || len(block.Headers) > 0 || len(bytes.TrimSpace(rest)) > 0 {
		return nil, fmt.Errorf("%w: expected exactly one PEM block of type %q", ErrMalformed, blockType)
	}
	return Decode(block.Bytes)
}

package membership

import (
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

const (
	tagApplication = "frostfed/v1/membership/application"
	tagProposal    = "frostfed/v1/membership/proposal"

	maxRefund = 34 // P2WSH and P2TR, the longest that bitcoin.TypeOf takes
	// MaxApplication bounds what DecodeApplication reads, in bytes.
	MaxApplication = 2 + maxCard + 1 + maxRefund + 36 + 8 + 64
	maxProposal    = 1 + 4 + MaxApplication // the longest
	// MaxWord bounds the text of a Word, in bytes.
	MaxWord = 1 + max(maxProposal, 32+1+33+1+32*protocols.MaxMembers)
)

// Errors of what people propose.
var (
	ErrApplication = errors.New("bad application")
	ErrProposal    = errors.New("bad membership proposal")
)

// Application is an applicant's request to join. It is valid for one epoch, as its deposit is.
type Application struct {
	Card    *Card
	Refund  []byte        // scriptPubKey for an orderly refund, fixed for ever
	Deposit wire.OutPoint // pays Value and the entry fee to epoch.Deposit(Card.Bond)
	Value   bitcoin.Sat   // of the bond to be
	sig     [64]byte      // by the bond key: it is its money
}

// NewApplication signs an application to be admitted by the epoch with that
// descriptor hash.
func NewApplication(descriptor [32]byte, a Application, bond Signer, aux [32]byte) (*Application, error) {
	msg := a.preimage(descriptor)
	var err error
	if a.sig, err = bond.Sign(msg[:], aux); err != nil {
		return nil, fmt.Errorf("sign application: %w", err)
	}
	return DecodeApplication(descriptor, a.Bytes())
}

func (a *Application) preimage(descriptor [32]byte) [32]byte {
	return memberkey.Hash(tagApplication, descriptor[:], a.unsigned())
}

// Bytes is the canonical encoding, integers big-endian:
//
//	card u16+bytes | refund u8+bytes | deposit [36] | value u64 | signature [64]
//
// The signature is of the bond key, over the tagged hash of the descriptor's hash and
// what is before it.
func (a *Application) Bytes() []byte { return append(a.unsigned(), a.sig[:]...) }

func (a *Application) unsigned() []byte {
	card := a.Card.encode()
	return codec.Write(func(c *codec.Codec) { a.form(c, &card) })
}

func (a *Application) form(c *codec.Codec, card *[]byte) {
	codec.Bytes(c, 2, card)
	codec.Bytes(c, 1, &a.Refund)
	bitcoin.FormOutPoint(c, &a.Deposit)
	codec.Int(c, 8, &a.Value)
}

// DecodeApplication reads what Bytes wrote and verifies all signatures. Errors are
// ErrApplication and those of cards.
func DecodeApplication(descriptor [32]byte, raw []byte) (*Application, error) {
	a := new(Application)
	var card []byte
	if len(raw) > MaxApplication || !codec.Read(raw, func(c *codec.Codec) {
		a.form(c, &card)
		c.Fixed(a.sig[:])
	}) {
		return nil, fmt.Errorf("%w: damaged", ErrApplication)
	}
	if _, err := bitcoin.TypeOf(a.Refund); err != nil {
		return nil, fmt.Errorf("%w: refund: %w", ErrApplication, err)
	}
	if !a.Value.Valid() {
		return nil, fmt.Errorf("%w: a bond of %v", ErrApplication, a.Value)
	}
	var err error
	if a.Card, err = decodeCard(card); err != nil {
		return nil, err
	}
	msg := a.preimage(descriptor)
	if !memberkey.Verify(append([]byte{2}, a.Card.Bond[:]...), msg[:], a.sig[:]) {
		return nil, fmt.Errorf("%w: signature of the bond key", ErrApplication)
	}
	return a, nil
}

// Accusation is a proof against a member that this one holds.
type Accusation struct {
	Member   protocols.NodeID
	Class    epoch.Class
	Evidence [32]byte // names what was done
}

// Kind is the kind of a proposal.
type Kind uint8

// The kinds of proposals, in the order in which a transition takes them: a liar goes
// before it can do more, a member that asked to leave is not held, and nobody comes at the
// price of either. The numbers are part of the encoding.
const (
	Remove  Kind = iota + 1 // put a member out
	Leave                   // the proposer leaves
	Join                    // admit an applicant
	Refresh                 // renew the epoch before its time
	kinds
)

func (k Kind) String() string {
	if k == 0 || k >= kinds {
		return "unknown"
	}
	return [...]string{Remove: "remove", Leave: "leave", Join: "join", Refresh: "refresh"}[k]
}

// ID names a proposal.
type ID [32]byte

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Proposal is a change of membership that a member asks the others to approve.
type Proposal struct {
	Kind        Kind
	Expires     bitcoin.Height // last height at which members vote on it
	Application *Application   // of Join
	Bond        [32]byte       // of Remove: whose. Leave: filled in with the proposer's
	Class       epoch.Class    // of Remove
	Evidence    [32]byte       // of Remove, unless for silence: see Accusation

	id ID
}

// ID is the hash of the proposal, the epoch it is made in, and for Leave its author.
func (p *Proposal) ID() ID { return p.id }

// encode is what a member says to propose it, integers big-endian:
//
//	kind u8 | expires u32 | nothing for Leave and Refresh,
//	                        the application for Join,
//	                        bond [32] | class u8 | evidence [32] for Remove, zero for silence
func (p *Proposal) encode() []byte {
	var application []byte
	if p.Kind == Join {
		application = p.Application.Bytes()
	}
	return codec.Write(func(c *codec.Codec) { p.form(c, &application) })
}

func (p *Proposal) form(c *codec.Codec, application *[]byte) {
	codec.Int(c, 1, &p.Kind)
	codec.Int(c, 4, &p.Expires)
	switch p.Kind {
	case Join:
		c.Rest(application)
	case Remove:
		c.Fixed(p.Bond[:])
		codec.Int(c, 1, &p.Class)
		c.Fixed(p.Evidence[:])
		c.Check(p.charged())
	default:
		c.Check(p.Kind == Leave || p.Kind == Refresh)
	}
}

// decodeProposal reads a proposal that the member with that bond key made in the
// epoch with that descriptor hash.
func decodeProposal(descriptor, author [32]byte, raw []byte) (*Proposal, error) {
	p := new(Proposal)
	var application, salt []byte
	if len(raw) > maxProposal || !codec.Read(raw, func(c *codec.Codec) { p.form(c, &application) }) {
		return nil, fmt.Errorf("%w: damaged", ErrProposal)
	}
	switch p.Kind {
	case Join:
		a, err := DecodeApplication(descriptor, application)
		if err != nil {
			return nil, err
		}
		p.Application, p.Bond = a, a.Card.Bond
	case Leave:
		p.Bond, salt = author, author[:]
	case Remove, Refresh: // complete as decoded
	}
	p.id = memberkey.Hash(tagProposal, descriptor[:], raw, salt)
	return p, nil
}

// charged reports whether a removal names a class, and evidence if and only if that is not silence.
func (p *Proposal) charged() bool {
	return p.Class >= epoch.Silence && p.Class <= epoch.Equivocation && (p.Class == epoch.Silence) == (p.Evidence == [32]byte{})
}

// evidence returns the hash that the change in the descriptor refers to: of the proof, or of the proposal where there
// is none.
func (p *Proposal) evidence() [32]byte {
	if p.Evidence != [32]byte{} {
		return p.Evidence
	}
	return p.id
}

package evidence

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

// Participant is one of those whose signatures count in a scope.
type Participant struct {
	Peer protocols.NodeID
	Host [33]byte // compressed public host key
	Name string   // for people; of the charter's card, empty for members that joined later
}

// Form is peer u8+bytes | host [33].
func (p *Participant) Form(f *codec.Codec) {
	codec.Bytes(f, 1, &p.Peer)
	f.Check(len(p.Peer) <= protocols.MaxNodeID)
	f.Fixed(p.Host[:])
}

// scopeKind says what a scope is made from. The values are part of the file format.
type scopeKind uint8

const (
	ofCharter  scopeKind = 0 // the members of a federation without terms, or its founders
	ofEpoch    scopeKind = 1 // the members of an epoch
	ofCeremony scopeKind = 2 // the members that make the key of the next epoch
)

const (
	epochTag    = "frostfed/v1/era/epoch"
	ceremonyTag = "frostfed/v1/era/ceremony"

	maxScope = epoch.MaxDescriptor // a ceremony has less to say
)

// Scope is who the members are and what their signatures are for. What members sign
// with host keys binds Context, and Context commits to the members: so a proof from
// one scope proves nothing in another, whatever the keys in common, and nobody can put
// another's name to a key of their own without changing what that key signed.
type Scope struct {
	charter *membership.Charter
	kind    scopeKind
	body    []byte // canonical, by kind
	context [32]byte
	members []Participant
}

// CharterScope is the scope of a charter's own members. Its context is the federation ID.
func CharterScope(c *membership.Charter) *Scope {
	members := protocols.Map(c.Cards, func(card *membership.Card) Participant { return Participant{card.NodeID(), card.Host, card.Name} })
	return &Scope{charter: c, context: c.ID(), members: members}
}

// EpochScope is that of the members of an epoch of the federation. The context is
//
//	H[frostfed/v1/era/epoch](federation 32 | hash of the descriptor 32)
func EpochScope(c *membership.Charter, d *epoch.Descriptor) (*Scope, error) {
	id, hash := c.ID(), d.Hash()
	if d.Federation != [32]byte(id) || c.Terms == nil || d.Terms != c.Terms.Terms {
		return nil, fmt.Errorf("%w: an epoch of another federation", ErrFile)
	}
	s := &Scope{charter: c, kind: ofEpoch, body: d.Bytes(), context: memberkey.Hash(epochTag, id[:], hash[:])}
	for i := range d.Members {
		s.members = append(s.members, s.named(protocols.NodeID(d.Members[i].Peer), d.Members[i].Host))
	}
	return s, nil
}

// CeremonyScope is that of the key generation with that ID, for the epoch with that
// number: its participants are members of no epoch together yet. They are ascending by
// host key. The context is
//
//	H[frostfed/v1/era/ceremony](federation 32 | number u32 | id 32 | n u8 | n * Participant)
func CeremonyScope(c *membership.Charter, number uint32, id [32]byte, members []Participant) (*Scope, error) {
	s := &Scope{charter: c, kind: ofCeremony}
	if len(members) == 0 || len(members) > protocols.MaxMembers {
		return nil, fmt.Errorf("%w: a key generation of %d", ErrFile, len(members))
	}
	for i, p := range members {
		if len(p.Peer) == 0 || len(p.Peer) > protocols.MaxNodeID || !memberkey.ValidPublic(p.Host[:]) ||
			i > 0 && bytes.Compare(members[i-1].Host[:], p.Host[:]) >= 0 ||
			slices.ContainsFunc(s.members, func(o Participant) bool { return o.Peer == p.Peer }) {
			return nil, fmt.Errorf("%w: participant %d of a key generation", ErrFile, i)
		}
		s.members = append(s.members, s.named(p.Peer, p.Host))
	}
	s.body = codec.Write(func(f *codec.Codec) { formCeremony(f, &number, &id, &members) })
	federation := c.ID()
	s.context = memberkey.Hash(ceremonyTag, federation[:], s.body)
	return s, nil
}

func formCeremony(f *codec.Codec, number *uint32, id *[32]byte, members *[]Participant) {
	codec.Int(f, 4, number)
	f.Fixed(id[:])
	codec.List(f, 1, members, func(p *Participant) { p.Form(f) })
}

// named knows the names of founders.
func (s *Scope) named(peer protocols.NodeID, host [33]byte) Participant {
	p := Participant{Peer: peer, Host: host}
	if i := s.charter.Index(peer); i >= 0 {
		p.Name = s.charter.Cards[i].Name
	}
	return p
}

// decodeScope reads what a file says apart from the charter. Errors are ErrFile.
func decodeScope(c *membership.Charter, kind scopeKind, body []byte) (*Scope, error) {
	switch {
	case kind == ofCharter && len(body) == 0:
		return CharterScope(c), nil
	case kind == ofEpoch:
		d, err := epoch.Decode(body)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrFile, err)
		}
		return EpochScope(c, d)
	case kind == ofCeremony:
		var number uint32
		var id [32]byte
		var members []Participant
		if codec.Read(body, func(f *codec.Codec) { formCeremony(f, &number, &id, &members) }) {
			return CeremonyScope(c, number, id, members)
		}
	}
	return nil, fmt.Errorf("%w: damaged, or of an unknown scope", ErrFile)
}

// Charter returns the charter of the federation.
func (s *Scope) Charter() *membership.Charter { return s.charter }

// Context is what signatures of this scope bind in the place of the federation ID.
func (s *Scope) Context() [32]byte { return s.context }

// Members returns who belongs to it, in the order of their indices.
func (s *Scope) Members() []Participant { return slices.Clone(s.members) }

// Index returns the index of a member, or -1.
func (s *Scope) Index(id protocols.NodeID) int {
	return slices.IndexFunc(s.members, func(p Participant) bool { return p.Peer == id })
}

// Host returns the host key of a member, or zero.
func (s *Scope) Host(id protocols.NodeID) [33]byte {
	return protocols.Find(s.members, func(p Participant) bool { return p.Peer == id }).Host
}

// Verify checks a signature of a member's host key.
func (s *Scope) Verify(member protocols.NodeID, preimage, sig []byte) bool {
	i := s.Index(member)
	return i >= 0 && memberkey.Verify(s.members[i].Host[:], preimage, sig)
}

// Verifier returns Verify for many signatures: what it keeps of each member makes them
// cheaper to check. The function is not for concurrent use.
func (s *Scope) Verifier() protocols.Verify {
	keys := protocols.Map(s.members, func(p Participant) memberkey.Verifier { return memberkey.NewVerifier(p.Host) })
	return func(member protocols.NodeID, preimage, sig []byte) bool {
		i := s.Index(member)
		return i >= 0 && keys[i].Verify(preimage, sig)
	}
}

// Notary returns what key generation needs to know of the signatures of broadcasts.
func (s *Scope) Notary() dkg.Notary {
	return dkg.Notary{
		Hash: func(payload []byte) [32]byte { return echo.HashPayload(payload) },
		Verify: func(sender protocols.NodeID, topic string, hash [32]byte, sig []byte) bool {
			return echo.VerifyBroadcast(s.context, sender, topic, hash, sig, s.Verify)
		},
	}
}

// KeyMembers returns the members as key generation knows them.
func (s *Scope) KeyMembers() []dkg.Member {
	return protocols.Map(s.members, func(p Participant) dkg.Member { return dkg.Member{ID: p.Peer, HostKey: p.Host} })
}

func (s *Scope) form(f *codec.Codec) {
	codec.Int(f, 1, &s.kind)
	f.Large(3, &s.body)
	f.Check(len(s.body) <= maxScope)
}

// Form is a scope of a federation whose charter is known: kind u8 | body u24+bytes.
func Form(f *codec.Codec, c *membership.Charter, s **Scope) {
	codec.New(f, s).form(f)
	if f.Reading() {
		var err error
		*s, err = decodeScope(c, (*s).kind, (*s).body)
		f.Check(err == nil)
	}
}

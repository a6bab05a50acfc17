package sign

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// A signer vouches for each PSIG with its identity key, over all that decides whether its partial signatures are right:
// the key, the items, the nonces that the coordinator gathered, as it was given them, and its own public nonces.
// Whether they are right is then plain to anyone, and nothing that the coordinator says enters. See the package
// comment.

// ErrProof is wrapped by the errors of VerifyProof: the proof shows nothing.
var ErrProof = errors.New("invalid proof of a bad partial signature")

// Conviction is what a proof shows: Culprit vouched for a partial signature that does not verify.
type Conviction struct {
	Culprit   protocols.NodeID
	PublicKey []byte // encoded, before tweaks
	Request   [32]byte
	Item      int // its index in the request
	Message   []byte
}

// statement is what a signer vouches for, as a proof shows it:
//
//	federation 32 | signer 1+len | group 32 | lot | u 1 | u * place 1 | k 1 |
//	k * (message 3+len | v 1 | v * (tweak 32, mode 1) | gathered 2+len | public nonce 1+len | psig 32)
//
// signer is the member, place a participant of the key. group is the hash of the public part of the key:
//
//	key 32 | n 1 | n * member 1+len | the key, as its scheme encodes it
type statement struct {
	federation [32]byte
	signer     protocols.NodeID
	group      [32]byte
	lot        lotName
	places     []int
	parts      []part
}

// part is one item of a statement.
type part struct {
	item     Item
	gathered []byte
	nonce    []byte
	psig     []byte
}

const (
	vouchTag     = "frostfed/v1/sign/psig"
	groupTag     = "frostfed/v1/sign/group"
	proofVersion = 2
)

// vouchFor returns what a signer signs with its identity key: the tag, and under it the hash of
//
//	signer 1+len | digest 32, as in its READY | ref 32, as in its PSIG | k * psig 32
//
// The digest is of the key and the items, and ref is the hash of the SIGN, which names the signer's nonces by their hash.
func vouchFor(signer protocols.NodeID, digest, ref [32]byte, psigs [][]byte) []byte {
	h := memberkey.Hash(vouchTag, []byte{byte(len(signer))}, []byte(signer), digest[:], ref[:], slices.Concat(psigs...))
	return append([]byte(vouchTag), h[:]...)
}

// preimage is vouchFor for the messages that the statement follows from.
func (s *statement) preimage() []byte {
	items := protocols.Map(s.parts, func(p part) Item { return p.item })
	gathered := protocols.Map(s.parts, func(p part) []byte { return p.gathered })
	nonces := protocols.Map(s.parts, func(p part) []byte { return p.nonce })
	psigs := protocols.Map(s.parts, func(p part) []byte { return p.psig })
	ask := message{kind: kindSign, lot: s.lot, ref: pairsHash(nonces), signers: s.places, list: gathered}
	return vouchFor(s.signer, digestItems(s.federation, s.lot.request, s.group, items), ask.hash(), psigs)
}

func (s *statement) encode() []byte { return codec.Write(s.form) } // Config bounds names, wire.go the rest, and the composer messages

func (s *statement) form(c *codec.Codec) {
	c.Fixed(s.federation[:])
	codec.Bytes(c, 1, &s.signer)
	c.Fixed(s.group[:])
	s.lot.form(c)
	formPlaces(c, &s.places)
	codec.List(c, 1, &s.parts, func(p *part) {
		codec.Bytes(c, 3, &p.item.Message)
		formTweaks(c, &p.item)
		codec.Bytes(c, 2, &p.gathered)
		codec.Bytes(c, 1, &p.nonce)
		c.Next(psigSize, &p.psig)
	})
	c.Check(len(s.parts) <= maxLot)
}

// formTweaks is the tweaks of an item.
func formTweaks(c *codec.Codec, it *Item) {
	i := 0
	codec.List(c, 1, &it.Tweaks, func(tweak *[32]byte) {
		if c.Reading() {
			it.XOnly = append(it.XOnly, false)
		}
		c.Fixed(tweak[:])
		c.Bool(&it.XOnly[i])
		i++
	})
	c.Check(len(it.Tweaks) <= maxTweaks)
}

// encodeInfo returns the public part of a key, as a statement means it.
func encodeInfo(id [32]byte, participants []protocols.NodeID, s scheme) []byte {
	key := s.Encode()
	return codec.Write(func(c *codec.Codec) { formInfo(c, &id, &participants, &key) })
}

func parseInfo(raw []byte) (participants []protocols.NodeID, s scheme, err error) {
	var key []byte
	if !codec.Read(raw, func(c *codec.Codec) { formInfo(c, new([32]byte), &participants, &key) }) {
		return nil, nil, malformed("key")
	}
	if s, err = parseScheme(key); err == nil && s.N() != len(participants) {
		err = errParticipants
	}
	return participants, s, err
}

func formInfo(c *codec.Codec, id *[32]byte, participants *[]protocols.NodeID, key *[]byte) {
	c.Fixed(id[:])
	codec.List(c, 1, participants, func(name *protocols.NodeID) { codec.Bytes(c, 1, name) })
	c.Check(len(*participants) <= protocols.MaxMembers)
	c.Rest(key)
}

// encodeProof makes a Proof.
func encodeProof(info, statement []byte, sig [64]byte) []byte {
	return codec.Write(func(c *codec.Codec) { formProof(c, &info, &statement, &sig) }) // a key has at most 41 KiB
}

// formProof is:
//
//	version 1 | signature 64 | key 3+len | statement to the end
func formProof(c *codec.Codec, info, statement *[]byte, sig *[64]byte) {
	c.Const(proofVersion)
	c.Fixed(sig[:])
	codec.Bytes(c, 3, info)
	c.Rest(statement)
}

// VerifyProof checks the Proof of a FaultBadPartial from scratch. It convinces anyone who can verify signatures of the federation's
// members, and nothing else is needed: the public part of the key is in the proof, under the culprit's
// own signature. Errors wrap ErrProof, also if the partial signatures are right.
func VerifyProof(federation [32]byte, proof []byte, verify protocols.Verify) (Conviction, error) {
	fail := func(why any) (Conviction, error) { return Conviction{}, fmt.Errorf("%w: %v", ErrProof, why) }
	var info, body []byte
	var sig [64]byte
	if !codec.Read(proof, func(c *codec.Codec) { formProof(c, &info, &body, &sig) }) {
		return fail("malformed")
	}
	var st statement
	switch {
	case !codec.Read(body, st.form):
		return fail(malformed("statement"))
	case st.federation != federation:
		return fail("another federation")
	case st.group != memberkey.Hash(groupTag, info):
		return fail("another key")
	case !verify(st.signer, st.preimage(), sig[:]):
		return fail("signature of the culprit")
	}
	participants, key, err := parseInfo(info)
	if err != nil {
		return fail(err)
	}
	wrong, err := st.wrong(participants, key)
	if err != nil {
		return fail(err)
	}
	if wrong < 0 {
		return fail("the partial signatures are right")
	}
	return Conviction{Culprit: st.signer, PublicKey: slices.Clone(key.PublicKey()), Request: st.lot.request,
		Item: st.lot.first + wrong, Message: slices.Clone(st.parts[wrong].item.Message)}, nil
}

// wrong returns the first part whose partial signature does not verify, -1 if all do. An error means that the statement
// makes no sense, which is not the same: no honest signer signs one, but nobody can tell what is wrong with it.
func (s *statement) wrong(participants []protocols.NodeID, key scheme) (int, error) {
	position := slices.IndexFunc(s.places, func(p int) bool { return p < len(participants) && participants[p] == s.signer })
	if position < 0 {
		return 0, errors.New("the culprit is no signer of the session")
	}
	// The hashes that the signer vouched for do not say where one nonce ends. Cut elsewhere, those of an honest one look wrong.
	for _, p := range s.parts {
		if len(p.nonce) != key.nonceSize() || len(p.gathered) != len(s.parts[0].gathered) {
			return 0, errors.New("nonces of a wrong length")
		}
	}
	targets, err := key.bind(protocols.Map(s.parts, func(p part) Item { return p.item }))
	if err != nil {
		return 0, err
	}
	signings, err := key.open(s.places, targets, protocols.Map(s.parts, func(p part) []byte { return p.gathered }))
	if err != nil {
		return 0, err
	}
	for i, p := range s.parts {
		if !signings[i].check(position, p.nonce, p.psig) {
			return i, nil
		}
	}
	return -1, nil
}

// statement is what a participant vouched for, if it vouched for its partial signatures of a lot.
func (m *Machine) statement(l *lot, place int, signers []int, gathered, nonces, psigs [][]byte) *statement {
	st := &statement{federation: m.cfg.Federation, signer: m.peers[l.key.members[place]].id, group: l.key.group, lot: l.name, places: signers}
	for i, it := range l.items[l.name.first:l.end] {
		st.parts = append(st.parts, part{it, gathered[i], nonces[i], psigs[i]})
	}
	return st
}

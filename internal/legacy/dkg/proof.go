package dkg

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// Notary knows the signatures under which broadcasts are delivered. They are what
// makes a verdict provable to strangers, who have delivered nothing.
type Notary struct {
	// Hash returns the hash that the sender of a broadcast signs for its payload.
	Hash func(payload []byte) [32]byte
	// Verify reports whether sender signed a payload with this hash for the topic.
	Verify func(sender protocols.NodeID, topic string, hash [32]byte, sig []byte) bool
}

var errMalformed = errors.New("malformed proof")

// ErrProof is wrapped by the errors of VerifyProof: the proof shows nothing.
var ErrProof = errors.New("invalid proof of a fault in key generation")

// Conviction is the verdict that follows from a proof. Kind is FaultFirstMessage, FaultShare, FaultComplaint or
// FaultSigned.
type Conviction struct {
	Culprit protocols.NodeID
	Kind    string
	Session SessionID
}

// The forms of a proof. All begin with a broadcast that its sender signed, under
// the topic of a session:
//
//	version u8=2 | form u8 | ceremony 32 | suite u8 | t u8 | out u8+bytes | sender u8 | signature 64 | payload u24+bytes | rest
//
// out are the members that were excluded before, ascending, which with ceremony,
// suite and t gives the session ID, and with it the topic; sender is its place among the
// participants. What rest is and who is guilty:
//
//	first     nothing; the first message is wrong: its sender
//	malformed nothing; no correct member sends this complaint: its sender
//	judged    accused u8 | first message u24+bytes: the one that the complaint names;
//	          the suite's Judge tells accused or sender
//	signed    hash 32 | signature 64, of what the sender broadcast as its signature on what the session agreed on,
//	          beside the complaint: the sender
//
// Whatever is in a proof is signed, or hashed into what is.
const proofVersion = 2

const (
	formFirst     = 1
	formMalformed = 2
	formJudged    = 3
	formSigned    = 4
)

// claim is a proof in parts. The last ones depend on its form.
type claim struct {
	kind      uint8    // formFirst, or another
	ceremony  Ceremony // its ID, Suite and T
	out       []int
	sender    int
	broadcast said

	accused int           // of formJudged
	dealing []byte        // its first message
	hash    [32]byte      // of formSigned
	sig     [sigSize]byte // likewise
}

func (p *claim) form(c *codec.Codec) {
	c.Const(proofVersion)
	codec.Int(c, 1, &p.kind)
	c.Fixed(p.ceremony.ID[:])
	codec.Int(c, 1, &p.ceremony.Suite)
	codec.Int(c, 1, &p.ceremony.T)
	codec.List(c, 1, &p.out, func(place *int) { codec.Int(c, 1, place) })
	codec.Int(c, 1, &p.sender)
	c.Fixed(p.broadcast.sig[:])
	codec.Bytes(c, 3, &p.broadcast.payload)
	switch p.kind {
	case formFirst, formMalformed:
	case formJudged:
		codec.Int(c, 1, &p.accused)
		codec.Bytes(c, 3, &p.dealing)
	case formSigned:
		c.Fixed(p.hash[:], p.sig[:])
	default:
		c.Check(false)
	}
}

// hearing holds the parameters of a session that verdicts depend on. It never changes. Members use it to judge delivered
// broadcasts, and strangers use the same one to judge a proof.
type hearing struct {
	notary   Notary
	ceremony Ceremony
	id       SessionID
	params   scheme
	out      []int              // excluded members, ascending
	members  []int              // participants: all other members, ascending
	ids      []protocols.NodeID // of the participants
}

func newHearing(members []Member, notary Notary, c Ceremony, out []int) (*hearing, error) {
	h := &hearing{notary: notary, ceremony: c, out: out}
	var keys [][]byte
	for i, m := range members {
		if !slices.Contains(out, i) {
			h.members, h.ids, keys = append(h.members, i), append(h.ids, m.ID), append(keys, m.HostKey[:])
		}
	}
	var err error
	if h.params, err = newScheme(c.Suite, keys, c.T); err != nil {
		return nil, err
	}
	h.id = SessionID(h.params.SessionID(c.ID, uint32(len(out))))
	return h, nil
}

// names returns the IDs of participants.
func (h *hearing) names(participants []int) []protocols.NodeID {
	return protocols.Map(participants, func(i int) protocols.NodeID { return h.ids[i] })
}

// proof writes a claim about this session.
func (h *hearing) proof(p claim) []byte {
	p.ceremony, p.out = h.ceremony, h.out
	return codec.Write(p.form) // payloads of reliable broadcast are below 2^24 bytes
}

// VerifyProof checks the Proof of a fault from scratch. A verifier that knows the members of
// the federation, in order, and how their broadcasts are signed, needs nothing
// else. Errors wrap ErrProof.
func VerifyProof(members []Member, notary Notary, proof []byte) (Conviction, error) {
	fail := func(why error) (Conviction, error) { return Conviction{}, fmt.Errorf("%w: %w", ErrProof, why) }
	var p claim
	if !codec.Read(proof, p.form) {
		return fail(errMalformed)
	}
	if _, ok := protocols.DecodeSet(protocols.EncodeSet(p.out), len(members)); !ok {
		return fail(errMalformed)
	}
	h, err := newHearing(members, notary, p.ceremony, p.out)
	if err != nil {
		return fail(err)
	}
	if p.sender >= len(h.ids) {
		return fail(errMalformed)
	}
	part := PartComplaint
	if p.kind == formFirst {
		part = PartM1
	}
	if !notary.Verify(h.ids[p.sender], Topic(h.id, part), notary.Hash(p.broadcast.payload), p.broadcast.sig[:]) {
		return fail(errUnsigned)
	}
	culprit, kind, err := h.verdict(&p)
	if err != nil {
		return fail(err)
	}
	return Conviction{Culprit: h.ids[culprit], Kind: kind, Session: h.id}, nil
}

var errUnsigned = errors.New("signature of a broadcast")

// verdict says which participant a claim convicts, of what.
func (h *hearing) verdict(p *claim) (culprit int, kind string, err error) {
	switch p.kind {
	case formFirst:
		if h.params.openOne(chilldkg.SessionID(h.id), p.sender, p.broadcast.payload) == nil {
			return 0, "", errors.New("the first message is right")
		}
		return p.sender, FaultFirstMessage, nil
	case formSigned:
		if !h.notary.Verify(h.ids[p.sender], Topic(h.id, PartSignature), p.hash, p.sig[:]) {
			return 0, "", errUnsigned
		}
		return p.sender, FaultSigned, nil
	}
	list, ok := h.accusations(p.sender, p.broadcast.payload)
	if p.kind == formMalformed {
		if ok {
			return 0, "", errors.New("the complaint is well-formed")
		}
		return p.sender, FaultComplaint, nil
	}
	at := slices.IndexFunc(list, func(a accusation) bool { return a.accused == p.accused })
	if at < 0 || list[at].hash != h.notary.Hash(p.dealing) {
		return 0, "", errors.New("the complaint is not about this first message")
	}
	culprit, kind = h.guilty(p.sender, list[at], p.dealing)
	return culprit, kind, nil
}

package evidence

import (
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// ID names an offence: a hash of the scope's context, culprit, kind and place. Members may
// hold different proofs of one offence, since signatures are not unique, but name
// it alike.
type ID [32]byte

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Verdict is what evidence proves.
type Verdict struct {
	ID         ID
	Federation membership.FederationID
	Kind       string // as the fault that it was reported as, e.g. "bad_share"
	Culprit    int    // index in the scope
	Name       string // of the charter's card; empty for members that joined later
	Peer       protocols.NodeID
	HostKey    [33]byte
	Place      string // the topic, session or request in which it happened
	Words      string // one sentence for people, about the culprit
}

const idTag = "frostfed/v1/evidence"

// Verify judges a file from scratch, for somebody who knows its charter. A file says itself
// which keys the members of an epoch have, and anybody can write a member's name beside a
// foreign key. So the culprit's keys must also be on a card of the charter, or in one of
// epochs, which the caller has found proved on the chain. Errors wrap ErrProof, or ErrUnproved
// if only that is missing.
func (e *Evidence) Verify(epochs ...*epoch.Descriptor) (Verdict, error) {
	v, err := e.Scope.Judge(e.Source, e.Proof)
	if err != nil {
		return Verdict{}, err
	}
	if !e.Scope.vouched(v.Peer, v.HostKey, epochs) {
		return Verdict{}, ErrUnproved
	}
	return v, nil
}

// vouched reports whether a member has these keys by the charter or by one of epochs.
func (s *Scope) vouched(peer protocols.NodeID, host [33]byte, epochs []*epoch.Descriptor) bool {
	if i := s.charter.Index(peer); i >= 0 && s.charter.Cards[i].Host == host {
		return true
	}
	return slices.ContainsFunc(epochs, func(d *epoch.Descriptor) bool {
		i := d.MemberByPeer(string(peer))
		return i >= 0 && d.Members[i].Host == host && d.Federation == [32]byte(s.charter.ID())
	})
}

// Judge returns what a proof shows in a scope that the caller knows to be real, as members know
// their epochs. Errors wrap ErrProof.
func (s *Scope) Judge(source Source, proof []byte) (Verdict, error) {
	f, err := find(s, source, proof)
	if err != nil {
		return Verdict{}, fmt.Errorf("%w: %w", ErrProof, err)
	}
	i := s.Index(f.culprit)
	if i < 0 {
		return Verdict{}, fmt.Errorf("%w: about somebody who is no member", ErrProof)
	}
	who := s.members[i]
	return Verdict{
		ID:         memberkey.Hash(idTag, s.context[:], []byte{byte(i), byte(len(f.kind))}, []byte(f.kind), []byte(f.place)),
		Federation: s.charter.ID(), Kind: f.kind, Culprit: i, Name: who.Name, Peer: f.culprit, HostKey: who.Host,
		Place: f.place, Words: f.words,
	}, nil
}

// finding is what a protocol package makes of a proof.
type finding struct {
	culprit            protocols.NodeID
	kind, place, words string
}

func find(c *Scope, source Source, proof []byte) (finding, error) {
	switch source {
	case Echo:
		v, err := echo.VerifyEquivocation(c.context, proof, c.Verify)
		topic := readable(v.Topic)
		return finding{v.Sender, echo.FaultEquivocation, topic, "signed two different broadcasts under the topic " + topic}, err
	case DKG:
		v, err := dkg.VerifyProof(c.KeyMembers(), c.Notary(), proof)
		return finding{v.Culprit, v.Kind, "dkg/" + v.Session.String(),
			fmt.Sprintf("%s, in session %s of a key generation", dkgWords[v.Kind], v.Session)}, err
	case Sign:
		v, err := sign.VerifyProof(c.context, proof, c.Verify)
		return finding{v.Culprit, sign.FaultBadPartial, "req/" + hex.EncodeToString(v.Request[:]),
			fmt.Sprintf("signed request %x wrongly: its partial signature for item %d does not verify under key %x", v.Request, v.Item, v.PublicKey)}, err
	}
	return finding{}, fmt.Errorf("unknown source %d", source)
}

// readable is a topic as it can be shown: a liar may sign any bytes for one.
func readable(topic string) string {
	for _, r := range []byte(topic) {
		if r <= ' ' || r > '~' {
			return hex.EncodeToString([]byte(topic))
		}
	}
	return topic
}

var dkgWords = map[string]string{
	dkg.FaultFirstMessage: "broadcast a wrong first message",
	dkg.FaultShare:        "dealt a share that does not fit its commitments",
	dkg.FaultComplaint:    "made a false complaint about another member",
	dkg.FaultSigned:       "complained about a session and signed for it",
}

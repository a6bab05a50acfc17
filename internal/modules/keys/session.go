package keys

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/module"
)

const tagDealingsID = "frostfed/v1/keys/dealings"

// keysPerSession is the maximum number of keys in a resharing session. It keeps a dealing small enough to fit in one
// command: 216 KiB with 128 members.
const keysPerSession = 32

// A session reshares a group of keys with the same suite and threshold type. It collects t dealings, then their
// transcript, then an acknowledgement from every participant that isn't skipped. The record finally replaces all three.
type session struct {
	// keys contains indices into the live keys. They stay valid because retiring a key restarts the ceremony. It's
	// empty if the session reshares the ceremony's new key (spec keys-13).
	keys []int

	// threshold is t, the threshold of these keys in the current committee.
	threshold int

	// dealings lists up to t dealings in log order. Each comes from a different dealer that hasn't been convicted.
	dealings []*dealing

	// transcript is the blob that members computed from exactly these dealings, or noBlob.
	transcript module.Hash

	// acks lists the valid acknowledgements of that transcript in log order, at most one per receiver.
	acks []ack

	// record is the blob containing the result, or noBlob until the session is complete.
	record module.Hash

	// These two fields are lazily populated caches. They aren't part of the state.
	params           *reshare.Session
	parsedTranscript *reshare.Transcript
}

// A dealing is a member's dealing that has passed all public checks.
type dealing struct {
	dealer    int      // index in Module.dealers
	signature [64]byte // made with the dealer's identity key, so that outsiders can verify a complaint as evidence
	blob      module.Hash

	// parsed caches the decoded blob. It's cleared when the transcript is decided, and isn't part of a snapshot.
	// A complaint refills it, so repeated false complaints can't make us decode the dealing each time.
	parsed *reshare.Dealing
}

// An ack is a participant's signature on a transcript.
type ack struct {
	receiver  int // index among the participants
	signature [reshare.AckSize]byte
}

func (s *session) layout(c *codec.Codec) {
	codec.List(c, 1, &s.keys, func(i *int) { codec.Int(c, 4, i) })
	codec.Int(c, 1, &s.threshold)
	codec.List(c, 1, &s.dealings, func(item **dealing) {
		d := codec.New(c, item)
		codec.Int(c, 1, &d.dealer)
		c.Fixed(d.signature[:], d.blob[:])
	})
	codec.List(c, 1, &s.acks, func(a *ack) {
		codec.Int(c, 1, &a.receiver)
		c.Fixed(a.signature[:])
	})
	c.Fixed(s.transcript[:], s.record[:])
}

// planSessions assigns each key, oldest first, to the first session with the same suite and threshold type that has
// room (spec keys-3, keys-10). n is the size of the current committee.
func planSessions(keys []Key, n int) []*session {
	var sessions []*session
	for i, key := range keys {
		hasRoom := func(s *session) bool {
			first := keys[s.keys[0]]
			return first.Suite == key.Suite && first.Majority == key.Majority && len(s.keys) < keysPerSession
		}
		if s := xslices.Find(sessions, hasRoom); s != nil {
			s.keys = append(s.keys, i)
		} else {
			sessions = append(sessions, &session{keys: []int{i}, threshold: key.Threshold(n)})
		}
	}
	return sessions
}

// dealers returns the holders of the keys that the running ceremony reshares, in order.
func (m *Module) dealers(committee module.Committee) []module.MemberID {
	return slices.DeleteFunc(slices.Clone(committee.Members), m.running.skips)
}

func (s *session) isComplete() bool { return s.record != noBlob }

// needsDealings reports whether the session is incomplete and has fewer than t dealings.
func (s *session) needsDealings() bool { return !s.isComplete() && len(s.dealings) < s.threshold }

// dealingOf returns the dealing of the member with the given index in Module.dealers, or nil.
func (s *session) dealingOf(dealer int) *dealing {
	return xslices.Find(s.dealings, func(d *dealing) bool { return d.dealer == dealer })
}

// hasAck reports whether a participant has acknowledged the current transcript.
func (s *session) hasAck(receiver int) bool {
	return slices.ContainsFunc(s.acks, func(a ack) bool { return a.receiver == receiver })
}

// dealingsID returns a hash that identifies the current dealings.
func (s *session) dealingsID() module.Hash {
	var hashes []byte
	for _, d := range s.dealings {
		hashes = append(hashes, d.blob[:]...)
	}
	return module.Sum(tagDealingsID, hashes)
}

// session returns a session of the running ceremony, or ErrStale.
func (m *Module) session(ceremony uint64, index int) (*session, error) {
	if m.running == nil || m.running.number != ceremony || index >= len(m.running.sessions) {
		return nil, ErrStale
	}
	return m.running.sessions[index], nil
}

// owesDealing reports whether the session still needs dealings and the node is an eligible dealer that hasn't dealt
// yet.
func (m *Module) owesDealing(committee module.Committee, s *session, id module.MemberID) bool {
	dealer := slices.Index(m.dealers(committee), id)
	return dealer >= 0 && s.needsDealings() && s.dealingOf(dealer) == nil && !slices.Contains(m.convicted, id)
}

// sessionParams returns the public parameters for one of the running ceremony's sessions.
func (m *Module) sessionParams(view module.View, s *session) (*reshare.Session, error) {
	if s.params != nil {
		return s.params, nil
	}

	c := m.running
	keys := xslices.Map(s.keys, func(i int) Key { return m.keys[i] })
	if !c.isReconfiguration() {
		keys = []Key{{Suite: c.request.Suite, Options: c.request.Options, Record: c.record}}
	}
	first := keys[0] // all keys in a session have the same suite and threshold
	params := reshare.Params{
		Suite:        first.Suite,
		Federation:   view.Committee().Federation,
		Ceremony:     uint32(c.number),
		OldThreshold: s.threshold,
		NewThreshold: first.Threshold(len(c.participants)),
		Receivers:    xslices.Map(c.participants, func(p dkg.Member) [33]byte { return p.HostKey }),
		Absent:       c.skippedIndices(),
	}
	for _, key := range keys {
		r, err := loadRecord(view, key.Record)
		if err != nil {
			return nil, err
		}
		params.Keys = append(params.Keys, r.keys[key.Position])
	}

	session, err := reshare.NewSession(params)
	if err != nil {
		return nil, fmt.Errorf("keys: %w", err)
	}
	s.params = session
	return session, nil
}

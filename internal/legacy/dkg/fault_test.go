//go:build legacy

package dkg

import (
	"bytes"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/protocols"
)

var infinity = make([]byte, 33)

// Every way to spoil a first message convicts its sender, at every honest
// member alike, and no one else.
func TestBadFirstMessage(t *testing.T) {
	const n, threshold, mallory = 4, 3, 2
	at := 33 * threshold // of the proof of possession
	replace := func(from int, with ...byte) func([]byte, []byte) []byte {
		return func(p, _ []byte) []byte { return append(append(bytes.Clone(p[:from]), with...), p[from+len(with):]...) }
	}
	flip := func(k int) func([]byte, []byte) []byte {
		return func(p, _ []byte) []byte { q := bytes.Clone(p); q[k] ^= 1; return q }
	}
	for name, spoil := range map[string]func(own, other []byte) []byte{
		"empty":               func([]byte, []byte) []byte { return []byte{} },
		"short":               func(p, _ []byte) []byte { return p[:len(p)-1] },
		"long":                func(p, _ []byte) []byte { return append(bytes.Clone(p), 0) },
		"huge":                func([]byte, []byte) []byte { return make([]byte, 1<<20) },
		"zeros":               func(p, _ []byte) []byte { return make([]byte, len(p)) },
		"commitment to zero":  replace(0, infinity...),
		"hybrid point":        replace(33, 6),
		"x not below p":       replace(34, bytes.Repeat([]byte{0xff}, 32)...),
		"other commitment":    flip(0),
		"proof of possession": flip(at + 5),
		"nonce at infinity":   replace(at+64, infinity...),
		"other nonce":         flip(at + 64),
		"share not a scalar":  replace(at+64+33, bytes.Repeat([]byte{0xff}, 32)...),
		"share changed":       flip(at + 64 + 33 + 31),
		"nonce proof":         flip(33*threshold + 32*n + 97),
		"copy of another's":   func(_, other []byte) []byte { return other },
		"nonce proof of another": func(p, other []byte) []byte {
			return append(bytes.Clone(p[:len(p)-64]), other[len(other)-64:]...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newNetwork(t, n, 30)
			c := testCeremony("main", threshold)
			var others []byte
			w.tamper = func(from int, _ string, payload []byte) []byte {
				if from == mallory {
					return spoil(payload, others)
				}
				others = payload
				return payload
			}
			for _, i := range []int{0, 1, 3, mallory} { // others is set when mallory speaks
				w.begin(i, c)
				w.settle()
			}
			requireConvicted(t, w, c, mallory, FaultFirstMessage)
		})
	}
}

// A first message of another session of the same sender proves nothing here.
func TestFirstMessageOfAnotherSession(t *testing.T) {
	w, c := threeOfFour(t, 31)
	next := testCeremony("next", 3)
	var old []byte
	w.tamper = func(from int, topic string, payload []byte) []byte {
		if _, part, _ := ParseTopic(topic); from != 2 || part != PartM1 {
			return payload
		}
		if old == nil {
			old = payload
		}
		return old
	}
	w.generate(c)
	w.requireKey(c)
	w.generate(next)
	requireConvicted(t, w, next, 2, FaultFirstMessage)
}

// Several culprits are all named, in order.
func TestSeveralCulprits(t *testing.T) {
	w := newNetwork(t, 7, 32)
	c := testCeremony("main", 5)
	w.tamper = func(from int, _ string, payload []byte) []byte {
		if from == 5 || from == 1 {
			return payload[1:]
		}
		return payload
	}
	w.generate(c)
	for _, i := range []int{0, 2, 3, 4, 6} {
		if v := w.view(i, c); !slices.Equal(v.Culprits, []protocols.NodeID{nodeID(1), nodeID(5)}) {
			t.Fatalf("node %d: %+v", i, v)
		}
	}
}

func requireConvicted(t *testing.T, w *network, c Ceremony, culprit int, kind string) {
	t.Helper()
	want := []protocols.NodeID{nodeID(culprit)}
	for i, nd := range w.nodes {
		v := w.view(i, c)
		if v.Phase != PhaseFailed {
			t.Fatalf("node %d: %+v", i, v)
		}
		if i == culprit {
			continue
		}
		if !slices.Equal(v.Culprits, want) {
			t.Fatalf("node %d: %+v", i, v)
		}
		if len(nd.faults) != 1 || nd.faults[0].Culprit != want[0] || nd.faults[0].Kind != kind {
			t.Fatalf("node %d: %+v", i, nd.faults)
		}
		if nd.signed(v.SessionID) && kind != FaultSignature {
			t.Fatalf("node %d signed a session it failed", i)
		}
	}
}

// A dealer that encrypts to other keys than the members' passes all public
// checks; its shares are wrong for everybody.
func badDealing(t *testing.T, w *network, c Ceremony, from int) []byte {
	t.Helper()
	keys := w.hostKeys()
	secret := hostSecret(99)
	foreign, err := chilldkg.HostPubkeyGen(secret[:])
	if err != nil {
		t.Fatal(err)
	}
	victim := (from + 1) % len(keys)
	keys[victim] = foreign[:]
	params, err := newScheme(c.Suite, keys, c.T)
	if err != nil {
		t.Fatal(err)
	}
	host := hostSecret(from)
	m1, err := params.Deal(host[:], chilldkg.SessionID(w.sessionID(c)), bytes.Repeat([]byte{7}, 32))
	if err != nil {
		t.Fatal(err)
	}
	return m1
}

// A bad share is proved by the complaint of its receiver, who never signs, not
// even after a restart. The others go on without the dealer.
func TestBadShare(t *testing.T) {
	w, c := threeOfFour(t, 33)
	w.tamper = func(from int, _ string, payload []byte) []byte {
		if from == 1 {
			return badDealing(t, w, c, 1)
		}
		return payload
	}
	w.generate(c)
	requireConvicted(t, w, c, 1, FaultShare)
	id := w.sessionID(c)
	victim := w.nodes[2]
	w.restart(2)
	w.generate(c)
	w.Run(minute)
	if victim.signed(id) || victim.said[Topic(id, PartComplaint)] == nil || w.view(2, c).Phase != PhaseFailed {
		t.Fatal("signed after a complaint")
	}
	w.requireKeyOf(c, []int{0, 2, 3})
}

// A wrong signature on what the session agreed on convicts its author at every member alike, also if it is one of another
// session.
func TestBadSignature(t *testing.T) {
	var old []byte
	for name, spoil := range map[string]func(sig []byte) []byte{
		"bit":             func(sig []byte) []byte { b := bytes.Clone(sig); b[40] ^= 1; return b },
		"empty":           func([]byte) []byte { return []byte{} },
		"long":            func(sig []byte) []byte { return append(bytes.Clone(sig), 0) },
		"another session": func([]byte) []byte { return old },
	} {
		t.Run(name, func(t *testing.T) {
			w, c := threeOfFour(t, 34)
			before := testCeremony("before", 3)
			w.generate(before)
			old = w.nodes[1].said[Topic(w.sessionID(before), PartSignature)]
			w.tamper = func(from int, topic string, payload []byte) []byte {
				if _, part, _ := ParseTopic(topic); from == 1 && part == PartSignature {
					return spoil(payload)
				}
				return payload
			}
			w.generate(c)
			requireConvicted(t, w, c, 1, FaultSignature)
			w.requireKeyOf(c, []int{0, 2, 3})
		})
	}
}

// Another process with our keys broadcasts in our place. If its first message is right, the session goes on with that. Else
// all convict us, and we blame nobody.
func TestReplacedOwnMessage(t *testing.T) {
	for name, replace := range map[string]func(w *network, c Ceremony, own []byte) []byte{
		"malformed": func(_ *network, _ Ceremony, own []byte) []byte { return own[1:] },
		"valid": func(w *network, c Ceremony, _ []byte) []byte {
			id := w.sessionID(c)
			host := hostSecret(0)
			twin, err := w.nodes[0].M.sessions[id].params.Deal(host[:], chilldkg.SessionID(id), bytes.Repeat([]byte{8}, 32))
			if err != nil {
				t.Fatal(err)
			}
			return twin
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, c := threeOfFour(t, 44)
			w.tamper = func(from int, topic string, payload []byte) []byte {
				if topic == Topic(w.sessionID(c), PartM1) && from == 0 {
					return replace(w, c, payload)
				}
				return payload
			}
			w.generate(c)
			if name == "valid" {
				w.requireKey(c)
				w.requireNoFaults()
				return
			}
			if v := w.view(0, c); v.Phase != PhaseFailed || !slices.Equal(v.Culprits, []protocols.NodeID{nodeID(0)}) || len(w.nodes[0].faults) > 0 {
				t.Fatalf("%+v %+v", v, w.nodes[0].faults)
			}
			w.requireKeyOf(c, []int{1, 2, 3})
		})
	}
}

// Broadcasts of a stranger, or of no session, change nothing.
func TestStrangers(t *testing.T) {
	w := newNetwork(t, 3, 45)
	c := testCeremony("main", 2)
	w.Do(0, w.nodes[0].M.Start(c))
	id := w.sessionID(c)
	for name, d := range map[string]struct {
		sender protocols.NodeID
		topic  string
	}{
		"stranger": {"mallory", Topic(id, PartM1)}, "other session": {nodeID(1), Topic(SessionID{1}, PartM1)},
		"no topic": {nodeID(1), "dkg/x/m1"}, "other part": {nodeID(1), Topic(id, "m2")},
	} {
		w.nodes[0].M.Delivered(d.sender, d.topic, nil, [64]byte{})
		if v := w.view(0, c); v.Have != 0 {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// steered is a scheme in which the public share of participant 1 is infinite, though
// everybody's own shares are right: its own work, then.
type steered struct{ scheme }

type steeredRound struct{ round }

func (s steered) open(id chilldkg.SessionID, m1 [][]byte) (round, error) {
	r, err := s.scheme.open(id, m1)
	return steeredRound{r}, err
}

func (steeredRound) Certify(_, _, _ []byte) ([sigSize]byte, error) {
	return [sigSize]byte{}, &chilldkg.InfiniteShareError{Participant: 1}
}

// Nobody signs a session with an infinite public share, and nobody is convicted for
// it. If its owner does not complain, it is left behind.
func TestInfiniteShare(t *testing.T) {
	w := byzantineNetwork(t, 4, 94, map[int]byzantine{1: {name: "steers its own share"}})
	c := testCeremony("main", 3)
	id := w.sessionID(c)
	for i, nd := range w.nodes {
		w.Do(i, nd.M.Start(c))
		nd.M.sessions[id].params = steered{nd.M.sessions[id].params}
	}
	w.settle()
	for i := range w.nodes {
		if v := w.view(i, c); v.Phase != PhaseChecking || w.nodes[i].signed(id) {
			t.Fatalf("node %d: %+v", i, v)
		}
	}
	w.finish(c)
	for i, nd := range w.nodes {
		if nd.signed(id) || len(nd.faults) > 0 {
			t.Errorf("node %d signed: %v; blames %+v", i, nd.signed(id), nd.faults)
		}
	}
	if k := w.key(0, c); k.Attempt != 1 || len(k.Participants) != 3 {
		t.Fatalf("%+v", k)
	}
}

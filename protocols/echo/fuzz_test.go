package echo

import (
	"bytes"
	"errors"
	"testing"

	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/internal/testutil/alloc"
	_ "github.com/frostfed/frostfed/internal/testutil/fixed"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
)

// samples are one valid message of each kind, signed by alice for "topic".
func samples() []message {
	payload := []byte("payload")
	hash := HashPayload(payload)
	sig := [SignatureSize]byte(sign("alice", preimage(ceremony, "alice", "topic", hash)))
	return []message{
		{kind: kindSend, topic: "topic", sig: sig, payload: payload},
		{kind: kindEcho, sender: "alice", topic: "topic", hash: hash, sig: sig},
		{kind: kindReady, sender: "alice", topic: "topic", hash: hash, sig: sig},
		{kind: kindPull, sender: "alice", topic: "topic", hash: hash},
		{kind: kindPayload, sender: "alice", topic: "topic", payload: payload},
		bundleOf(kindEcho, "payload"),
		bundleOf(kindReady, "payload", "", "unknown"),
		{kind: kindUnbundle, topic: "topic"},
	}
}

// FuzzDecode checks that every message that decodes also encodes to the same bytes.
func FuzzDecode(f *testing.F) {
	for _, m := range samples() {
		f.Add(m.encode())
		f.Add(append(m.encode(), 0))
		f.Add(m.encode()[:len(m.encode())-1])
	}
	f.Fuzz(func(t *testing.T, b []byte) { alloc.Canonical(t, b, 8, decode, message.encode, errMessage) })
}

func FuzzVerifyEquivocation(f *testing.F) {
	f.Add(proofOf("alice", "topic", "a", "b"))
	f.Add([]byte{proofVersion, 1, 'a', 1, 't'})
	f.Fuzz(func(t *testing.T, b []byte) {
		var eq Equivocation
		var err error
		alloc.Limit(t, len(b), 16, 0, func() { eq, err = VerifyEquivocation(ceremony, b, verify) })
		if err != nil {
			if !errors.Is(err, ErrProof) {
				t.Fatalf("untyped error %v", err)
			}
			return
		}
		if eq.Hashes[0] == eq.Hashes[1] || len(eq.Sender) == 0 || len(eq.Topic) == 0 {
			t.Fatalf("the accepted proof %+v shows no equivocation", eq)
		}
	})
}

func FuzzDecodeVotes(f *testing.F) {
	c := newCluster(f, 4)
	e, err := c.machines[alice].Broadcast(0, "topic", []byte("payload"))
	must.Do(f, err)
	for _, r := range e.Persist {
		f.Add(r.Value)
	}

	f.Fuzz(func(t *testing.T, b []byte) {
		var err error
		alloc.Limit(t, len(b), 16, 0, func() { _, _, err = decodeVotes(b) })
		if err != nil && !errors.Is(err, ErrRecord) {
			t.Fatalf("untyped error %v", err)
		}

		// A corrupt record is an error, never a panic.
		cfg := c.machines[alice].cfg
		records := []protocols.Record{{Key: recordVotes + "00", Value: b}}
		if _, _, err := Restore(cfg, records); !errors.Is(err, ErrRecord) {
			t.Fatalf("record under a foreign key: %v", err)
		}
	})
}

// FuzzStep checks that no two messages make Step panic or grow an instance beyond its bound.
func FuzzStep(f *testing.F) {
	for _, a := range samples() {
		for _, b := range samples() {
			f.Add(a.encode(), b.encode())
		}
	}
	f.Fuzz(func(t *testing.T, a, b []byte) {
		for _, bundle := range []bool{false, true} {
			m := newCluster(t, 4).reconfigure(func(cfg *Config) { cfg.Bundle = bundle }).machines[bob]
			for i, raw := range [][]byte{a, b, a} {
				now := protocols.Time(i) * minPullTimeout
				for _, from := range names[:4] {
					m.Step(now, from, bytes.Clone(raw))
				}
				m.Tick(now)
				if m.Deadline() <= now {
					t.Fatalf("the deadline is %d after a Tick at %d", m.Deadline(), now)
				}
			}
			checkValues(t, m)
		}
	})
}

// checkValues checks that the number of hashes in each instance is bounded.
func checkValues(t *testing.T, m *Machine) {
	t.Helper()
	for _, in := range m.instances {
		if len(in.values) > 2*len(m.cfg.Members)+1 {
			t.Fatalf("%d values in one instance", len(in.values))
		}
	}
}

func TestEncodeDecode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := rapid.SampledFrom(samples()).Draw(t, "kind")
		m.topic = string(rapid.SliceOfN(rapid.Byte(), 1, MaxTopic).Draw(t, "topic"))
		if m.hasSender() {
			m.sender = protocols.NodeID(rapid.SliceOfN(rapid.Byte(), 1, protocols.MaxNodeID).Draw(t, "sender"))
		}
		if m.hasPayload() {
			m.payload = rapid.SliceOfN(rapid.Byte(), 0, 300).Draw(t, "payload")
		}

		got, err := decode(m.encode())
		if err != nil {
			t.Fatal(err)
		}

		sameHeader := got.kind == m.kind && got.sender == m.sender && got.topic == m.topic
		sameBundle := got.vote == m.vote && bytes.Equal(got.senders, m.senders)
		sameContent := got.hash == m.hash && got.sig == m.sig && bytes.Equal(got.payload, m.payload)
		if !sameHeader || !sameBundle || !sameContent {
			t.Fatalf("got %+v want %+v", got, m)
		}
	})
}

func TestMaxPayload(t *testing.T) {
	m := message{
		kind:    kindPayload,
		sender:  protocols.NodeID(make([]byte, protocols.MaxNodeID)),
		topic:   string(make([]byte, MaxTopic)),
		payload: make([]byte, MaxPayload),
	}
	if _, err := decode(m.encode()); err != nil {
		t.Fatal(err)
	}

	m.payload = append(m.payload, 0)
	if _, err := decode(m.encode()); !errors.Is(err, errMessage) {
		t.Fatalf("one byte over the limit: %v", err)
	}
}

func TestWireFormat(t *testing.T) {
	var encodings [][]byte
	for _, m := range samples() {
		encodings = append(encodings, m.encode())
	}
	wireformat.CheckGolden(t, encodings, protocols.Echo)
}

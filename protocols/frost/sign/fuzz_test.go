package sign

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/alloc"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/wireformat"
	"github.com/frostfed/frostfed/protocols"
)

// samples returns at least one message of each kind.
func samples() []message {
	list := func(k, size int) [][]byte { return slices.Repeat([][]byte{bytes.Repeat([]byte{7}, size)}, k) }
	b := batchID{reqID(1), 64}
	return []message{
		{kind: kindReady, batch: b, digest: [32]byte{1}},
		{kind: kindReady, batch: b, digest: [32]byte{1}, list: list(2, 66)},
		{kind: kindNeed, batch: b},
		{kind: kindSign, batch: b, ref: [32]byte{2}, signers: []int{0, 3, 127}, list: list(1, 66)},
		{kind: kindSign, batch: b, ref: [32]byte{2}, signers: []int{0, 1}, list: list(2, 128)},
		{kind: kindPSig, batch: b, ref: [32]byte{3}, attestation: [64]byte{4}, list: list(maxBatch, 32)},
		{kind: kindDone, batch: b, list: list(3, 64)},
	}
}

func TestWire(t *testing.T) {
	for _, m := range samples() {
		raw := m.encode()
		got, err := decode(raw)
		if err != nil || !bytes.Equal(got.encode(), raw) {
			t.Fatalf("decoding a message of kind %d: error %v, want the same message", m.kind, err)
		}

		for cut := range raw {
			if _, err := decode(raw[:cut]); !errors.Is(err, ErrMalformed) {
				t.Errorf("kind %d cut at %d: %v", m.kind, cut, err)
			}
		}
		if _, err := decode(append(raw, 0)); !errors.Is(err, ErrMalformed) {
			t.Errorf("kind %d with a trailing byte: %v", m.kind, err)
		}
	}
}

func TestWireRefuses(t *testing.T) {
	sign := samples()[3]
	with := func(change func(*message)) message {
		m := sign
		change(&m)
		return m
	}
	invalid := map[string]message{
		"no signers":         with(func(m *message) { m.signers = nil }),
		"signer twice":       with(func(m *message) { m.signers = []int{1, 1} }),
		"signers descending": with(func(m *message) { m.signers = []int{2, 1} }),
		"empty batch":        with(func(m *message) { m.list = nil }),
		"batch too long":     with(func(m *message) { m.list = slices.Repeat(m.list, maxBatch+1) }),
		"elements too long":  with(func(m *message) { m.list = [][]byte{make([]byte, maxSize+1)} }),
		"empty elements":     with(func(m *message) { m.list = [][]byte{{}} }),
		"no batch":           with(func(m *message) { m.batch.first = 1 }),
		"batch too far":      with(func(m *message) { m.batch.first = maxItems }),
		"no such kind":       with(func(m *message) { m.kind = kindDone + 1 }),
	}

	for what, m := range invalid {
		if _, err := decode(m.encode()); !errors.Is(err, ErrMalformed) {
			t.Errorf("decoding %s: error %v, want ErrMalformed", what, err)
		}
	}
}

// FuzzDecode checks that every message that decodes also encodes to the same bytes.
func FuzzDecode(f *testing.F) {
	for _, m := range samples() {
		f.Add(m.encode())
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		alloc.Canonical(t, raw, 32, decode, func(m message) []byte { return m.encode() }, ErrMalformed)
	})
}

// FuzzStep plays a hostile member and sends a stream of messages to a signer that also coordinates: raw bytes, and
// well-formed messages with fields patched to match the state. The signer must not panic or reuse nonces, and must
// eventually sign with the third member.
func FuzzStep(f *testing.F) {
	for _, m := range samples() {
		f.Add(append([]byte{0}, m.encode()...))
	}
	f.Add([]byte{1, 1, 2, 2, 3, 3, 4, 4, 5, 5, 6, 6, 7, 7, 8, 8})
	f.Fuzz(hostileStream)
}

// TestHostileStream runs the checks of FuzzStep on generated inputs, so that they also run without the fuzzer.
func TestHostileStream(t *testing.T) {
	rng := rand.NewChaCha8([32]byte{1})
	for range level.Pick(5, 20, 20) {
		input := make([]byte, 40)
		rng.Read(input)
		input[0] |= 1
		hostileStream(t, input)
	}
}

func hostileStream(t *testing.T, input []byte) {
	if len(input) == 0 {
		return
	}

	w := newWorld(t, 21, 2, 3, withTurnTime(1))
	id := reqID(1)
	items := w.items(2)
	w.asked[id] = items
	w.Do(0, w.nodes[0].M.Approve(w.Now, id, w.keys[0].ID, items, ""))
	w.nodes[1].tamper = mute
	m := w.nodes[0].M

	if input[0] == 0 {
		w.Do(0, m.Step(w.Now, name(1), input[1:]))
	} else {
		w.Run(2) // it made nonces for every coordinator
		for i := 0; i+1 < len(input); i += 2 {
			if msg := w.patched(id, input[i], input[i+1]); msg != nil {
				w.signs[msg.hash()] = msg
				w.pubs[noncesHash(msg.list)] = msg.list
				w.Do(0, m.Step(w.Now, name(1), msg.encode()))
			}
		}
	}

	w.approve(2, id, items)
	w.Run(20_000)
	w.mustSign(id, 0, 2)
}

// patched makes a message that passes some of the checks of member 0.
func (w *world) patched(id requestID, kind, v byte) *message {
	m := w.nodes[0].M
	r := m.requests[id]
	if r == nil {
		return nil
	}
	b := r.batches[0]
	msg := &message{kind: 1 + kind%kindDone, batch: b.batchID, digest: b.digest, signers: []int{0, 1}}
	pubNonces := func() [][]byte {
		var out [][]byte
		for _, target := range r.targets {
			_, public, err := target.nonce(w.rng)
			must.Do(w, err)
			out = append(out, public)
		}
		return out
	}

	switch msg.kind {
	case kindReady:
		if v%4 != 0 {
			msg.list = pubNonces()
		}
	case kindSign:
		msg.list = pubNonces()
		if o := b.offers[1]; o != nil && v%4 != 0 {
			msg.ref = noncesHash(o.pubNonces)
		}
	case kindPSig:
		msg.list = [][]byte{make([]byte, 32), make([]byte, 32)}[:1+v%2]
		if s := b.states[1].session; s != nil && s.signMsgs != nil {
			msg.ref = s.signMsgs[s.position(1)].hash()
		}
	case kindDone:
		msg.list = slices.Repeat([][]byte{make([]byte, 64)}, 1+int(v%3))
	}
	return msg
}

func TestWireFormat(t *testing.T) {
	var encodings [][]byte
	for _, m := range samples() {
		encodings = append(encodings, m.encode())
	}
	wireformat.CheckGolden(t, encodings, protocols.Sign)
}

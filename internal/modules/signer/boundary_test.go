package signer

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/standin"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/recording"
	"github.com/frostfed/frostfed/protocols/module"
)

// A bindingLog runs a Module with the standard window, and records the calls.
type bindingLog struct {
	*Module
	live     []keys.Key
	env      *blobEnv
	recorder *recording.Recorder
}

// newBindingLog returns a log with protected keys of the given names. Each one's public key is its name.
func newBindingLog(t *testing.T, names ...string) *bindingLog {
	l := &bindingLog{env: &blobEnv{blobs: make(map[module.Hash][]byte)}}
	for _, name := range names {
		key := keys.Key{Name: name, Kind: keys.Application, Public: []byte(name), Usable: true}
		key.DoubleSignProtection = true
		l.live = append(l.live, key)
	}

	ring := standin.Keys{Live: &l.live}
	l.Module = New(ring, 0)
	modules := func() []module.Module { return []module.Module{ring, l.Module} }
	l.recorder = recording.NewRecorder(t, recording.Setup{Name: "signer-alone"}, modules, l.env.Blob)
	return l
}

func bindingOf(key, reference string, payload []byte) module.Motion {
	p := bindProposal{key: key, reference: reference, publicKey: []byte(key), payload: payload}
	p.request[0], p.digest[1] = byte(len(reference)), byte(len(payload))
	return module.Motion{Kind: module.Proposal, Body: codec.Write(p.layout)}
}

// decide checks and decides a motion in an entry of its own.
func (l *bindingLog) decide(motion module.Motion) error {
	err := errors.Join(l.recorder.Check(l.Module, l.env, motion), l.recorder.Decide(l.Module, l.env, motion))
	l.recorder.EndEntry(l.Module, l.env)
	l.recorder.Store(l.Module, l.env)
	l.recorder.Compare()
	return err
}

// skipAhead changes a series' counters, in place of the many bindings that it would take to reach a limit.
func (l *bindingLog) skipAhead(key string, change func(*series)) {
	s, _ := l.bindings.series.Get(seriesPrefix(key))
	change(&s)
	l.bindings.series.Set(seriesPrefix(key), s)
	l.Store(l.env)
}

// TestLogBindsOnlyValidReferences checks rule signer-14.
func TestLogBindsOnlyValidReferences(t *testing.T) {
	l := newBindingLog(t, "pay")
	longest := strings.Repeat("9", MaxReference)
	for want, references := range map[error][]string{
		nil: {
			"0", "0/0", "10", "7/a", "7/A", "7/a ", "7/ ", "7//", "7/a/", "7/007", "7/\"\\<%~", "7/\u00e9", "7/e\u0301",
			"7/\u00a0\u200b\ufeff\ufffd\U00040000", longest, "7/" + longest[2:], "7/" + strings.Repeat("é", 63),
		},
		ErrInvalidReference: {
			"", "00", "07", "07/a", "-1", "+1", "1.5", "1e3", "0x1", "1_0", "1-a", "a", "a7", " 7", "7 ", "7\n", "٧",
			"/", "/a", "7/", "7/\n", "7/\t", "7/\x7f", "7/\u202e", "7/\xff", longest + "9", "7/" + longest[1:],
			"7/" + strings.Repeat("é", 64),
		},
	} {
		for _, reference := range references {
			if err := l.decide(bindingOf("pay", reference, nil)); !errors.Is(err, want) {
				t.Errorf("reference %q: error %v, want %v", reference, err, want)
			}
		}
	}
}

// TestLogBindsOnlyForUsableProtectedKeys checks rule signer-15.
func TestLogBindsOnlyForUsableProtectedKeys(t *testing.T) {
	l := newBindingLog(t, "pay", "unusable", "unprotected", "replaced", "retired", "ed25519")
	l.live[1].Usable = false
	l.live[2].DoubleSignProtection = false
	l.live[3].Public = []byte("replacee")
	l.live[4].Retired = true
	l.live[5].Suite = rfc9591.Ed25519
	valid := bindingOf("pay", "1", nil)
	for i, motion := range []module.Motion{
		bindingOf("unknown", "1", nil), bindingOf("pay/2", "1", nil), bindingOf("unusable", "1", nil),
		bindingOf("unprotected", "1", nil), bindingOf("unprotected", "", nil), bindingOf("replaced", "1", nil),
		{Kind: module.Observation, Body: valid.Body},
		{Kind: module.Proposal, Body: valid.Body[:len(valid.Body)-1]},
	} {
		if l.decide(motion) == nil || l.recorder.Apply(l.Module, l.env, "alice", valid.Body) == nil {
			t.Errorf("motion %d or a direct operation was accepted", i)
		}
	}
	for _, key := range []string{"pay", "retired", "ed25519"} {
		must.Do(t, l.decide(bindingOf(key, "1", codec.Write(new(hashRequest("a").Payload).layout))))
	}

	// Bindings outlive their key.
	l.live[0].Name, l.live[0].Public = "pay/2", []byte("pay/2")
	if err := l.decide(bindingOf("pay/2", "1", nil)); !errors.Is(err, errBound) {
		t.Errorf("binding with a successor: error %v, want %v", err, errBound)
	}
}

// TestStandardWindowFills checks rule signer-22 with references in any order, and with similarly named keys.
func TestStandardWindowFills(t *testing.T) {
	names := []string{
		"pay", "pay/2", "pay/02/3", "pay/", "pay//2", "pay/2a", "pay/eu", "pay/eu/0", "pay2", "pay-2", "7", "7/9",
		strings.Repeat("p", keys.MaxName),
	}
	texts := []string{"", "", "", "/10", "/2", "/a", "/B", "/a/b", "/é"}
	for seed := range level.Seeds(level.Pick(1, 3, 6)) {
		random := rand.New(rand.NewPCG(seed, 0))
		l := newBindingLog(t, names...)
		for _, key := range names {
			l.skipAhead(key, func(s *series) { s.count = 100_000 - 3 })
		}

		var bound []module.Motion
		for i := range 300 {
			key := names[random.IntN(len(names))]
			reference := fmt.Sprint(random.IntN(2+i/15), texts[random.IntN(len(texts))])
			if random.IntN(20) == 0 {
				reference = strings.Repeat("9", []int{3, 20, 21, MaxReference}[random.IntN(4)])
			}
			if motion := bindingOf(key, reference, make([]byte, random.IntN(3))); l.decide(motion) == nil {
				bound = append(bound, motion)
			}
		}

		if slices.ContainsFunc(bound, func(motion module.Motion) bool { return l.decide(motion) == nil }) {
			t.Errorf("seed %d: a reference was bound twice", seed)
		}
		if got, want := l.bindings.byReference.Len(), 3*l.bindings.series.Len(); got != want {
			t.Errorf("seed %d: %d bindings were kept, want %d", seed, got, want)
		}
	}
}

// TestPayloadIsKeptForExactly32MiB checks rule signer-15.
func TestPayloadIsKeptForExactly32MiB(t *testing.T) {
	for size, excess := range map[int]uint64{1: 0, 2: 1, blobmap.MaxValueSize: 1, MaxPayload + 64: 0, MaxPayload: 1} {
		l := newBindingLog(t, "pay", "pay/2", "pay2")
		must.Do(t, l.decide(bindingOf("pay2", "1", []byte{1})))
		must.Do(t, l.decide(bindingOf("pay", "1", make([]byte, size))))
		must.Do(t, l.decide(bindingOf("pay", "2", []byte{2})))
		before := l.bindings.payloads.Len()
		l.skipAhead("pay", func(s *series) { s.nextOffset = 32<<20 - 256 + excess })

		must.Do(t, l.decide(bindingOf("pay/2", "3", nil)))
		if got := l.bindings.payloads.Len(); (excess == 0 && got != before) || (excess > 0 && got != 2) {
			t.Errorf("a payload of %d bytes, %d over the limit: %d of %d parts were kept", size, excess, got, before)
		}
		must.Do(t, l.decide(bindingOf("pay", "4", make([]byte, size))))
	}
}

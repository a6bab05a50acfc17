//go:build legacy

package federation

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/evidence"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
)

const liar = 1

// liarWorld is four members, one of which lies.
func liarWorld(t testing.TB) *world {
	w := newWorld(t, 4, nil)
	w.faulty[w.configs[liar].Self] = true
	return w
}

// say is a SEND of the liar, signed as such.
func (w *world) say(topic string, payload []byte) []byte {
	w.Helper()
	core := w.cores[liar]
	cfg := core.echoConfig(core.acting)
	cfg.Admit = nil
	m, err := echo.New(cfg)
	w.must(err)
	e, err := m.Broadcast(w.Now, topic, payload)
	w.must(err)
	return e.Send[0].Body
}

// hear gives a member a message of the liar.
func (w *world) hear(i int, frame []byte) {
	w.Helper()
	var out Effects
	w.cores[i].fromEcho(w.Now, &out, w.cores[i].acting, w.cores[i].acting.echo.Step(w.Now, w.configs[liar].Self, frame))
	w.settle(i, out)
}

// idleSession has a member run a key generation of which the others do not know, and returns the topic
// of first messages in it.
func (c *Core) idleSession(now protocols.Time, out *Effects, n byte) string {
	id := [32]byte{n, 1}
	c.fromDKG(now, out, c.acting, c.acting.dkg.Start(dkg.Ceremony{ID: id, T: c.acting.t, Label: "idle", Least: c.acting.n()}))
	for _, s := range c.acting.dkg.Sessions() {
		if s.CeremonyID == id {
			return dkg.Topic(s.SessionID, dkg.PartM1)
		}
	}
	panic("no session")
}

// equivocate shows one member two broadcasts under one topic.
func (w *world) equivocate(i, n int) {
	w.Helper()
	var out Effects
	topic := w.cores[i].idleSession(w.Now, &out, byte(n))
	w.settle(i, out)
	w.hear(i, w.say(topic, []byte("one")))
	w.hear(i, w.say(topic, []byte("two")))
}

func news(w *world, i int) (found []EvidenceFound) {
	for _, d := range w.out[i] {
		if f, ok := d.(EvidenceFound); ok {
			found = append(found, f)
		}
	}
	return found
}

// What one member was shown, all come to hold, also after a restart, and it
// convinces strangers.
func TestEquivocationIsKnownToAll(t *testing.T) {
	t.Parallel()
	w := liarWorld(t)
	w.equivocate(0, 1)
	w.run()
	for range 2 {
		for _, i := range []int{0, 2, 3} {
			held := w.cores[i].Evidence()
			if len(held) != 1 || held[0].Kind != echo.FaultEquivocation || held[0].Culprit != w.configs[liar].Self || held[0].Own != (i == 0) {
				t.Fatalf("member %d holds %+v", i, held)
			}
			_, file, err := w.cores[i].EvidenceFile(held[0].ID.String()[:8])
			w.must(err)
			e, err := evidence.Parse(file)
			w.must(err)
			if v, err := e.Verify(); err != nil || v.ID != held[0].ID || v.Culprit != liar || v.Federation != w.cores[i].id {
				t.Fatalf("%+v %v", v, err)
			}
			if got := news(w, i); len(got) != 1 || got[0].ID != held[0].ID || got[0].Witness != w.configs[0].Self {
				t.Fatalf("member %d heard %+v", i, got)
			}
			w.kill(i)
			w.start(i)
			if !reflect.DeepEqual(w.cores[i].Evidence(), held) {
				t.Fatalf("restored %+v", w.cores[i].Evidence())
			}
		}
		w.run() // told again, taken once
	}
}

// A member that was away and lost its messages is told when it comes back.
func TestEvidenceReachesWhoWasAway(t *testing.T) {
	t.Parallel()
	w := liarWorld(t)
	w.run()
	w.kill(3)
	w.equivocate(0, 1)
	w.run()
	w.start(3)
	w.run()
	if held := w.cores[3].Evidence(); len(held) != 1 {
		t.Fatalf("%+v", held)
	}
}

// A lie in a key generation convicts at every member alike.
func TestKeyGenerationConvicts(t *testing.T) {
	t.Parallel()
	w := liarWorld(t)
	w.newKey("main")
	id := w.cores[0].acting.dkg.Sessions()[0].SessionID
	var out Effects
	w.cores[liar].broadcast(w.Now, &out, w.cores[liar].acting, dkg.Broadcast{Topic: dkg.Topic(id, dkg.PartComplaint), Payload: []byte("nonsense")})
	w.settle(liar, out)
	w.run()
	first := w.cores[0].Evidence()
	for _, i := range []int{0, 2, 3} {
		held := w.cores[i].Evidence()
		if len(held) != 1 || held[0].ID != first[0].ID || held[0].Kind != dkg.FaultSigned || !held[0].Own {
			t.Errorf("member %d holds %+v", i, held)
		}
	}
}

// A member that never stops does not fill the disk.
func TestEvidenceIsBounded(t *testing.T) {
	t.Parallel()
	w := liarWorld(t)
	for n := range 3 * maxProofs {
		w.equivocate(0, n)
	}
	w.run()
	for _, i := range []int{0, 2, 3} {
		records := 0
		for key := range w.Nodes[i].Disk {
			if strings.HasPrefix(key, "f/e/") {
				records++
			}
		}
		if held := w.cores[i].Evidence(); len(held) != maxProofs || records != maxProofs {
			t.Errorf("member %d holds %d proofs in %d records", i, len(held), records)
		}
	}
}

// Two members hold different proofs against the same liar, as many as they keep, and show them whenever they meet. However often
// that was, each listens when the other has proof against somebody else.
func TestProofsAreHeardForEver(t *testing.T) {
	t.Parallel()
	w := liarWorld(t)
	w.deliver = func(packet) bool { return true }
	for n := range maxProofs {
		w.equivocate(0, n)
		w.equivocate(2, maxProofs+n)
	}
	meet := func() int {
		for _, h := range w.cores[2].proofs.sorted() {
			w.must(w.cores[0].takeProof(w.Now, new(Effects), w.configs[2].Self, encodeProof(h)[1:]))
		}
		return len(w.cores[0].proofs)
	}
	for range 3 * w.cores[0].acting.n() {
		meet()
	}
	clear(w.cores[0].proofs) // there is room again, as there is for proofs against another member
	if got := meet(); got != maxProofs {
		t.Errorf("%d proofs are heard", got)
	}
}

// A member that shows an invalid proof is blamed itself, and ignored from then on.
func TestWrongProofsAreRefused(t *testing.T) {
	t.Parallel()
	w := liarWorld(t)
	w.equivocate(0, 1)
	good := w.cores[0].proofs.sorted()[0]
	tell := func(h *heldProof) error {
		return w.cores[2].takeProof(w.Now, new(Effects), w.configs[liar].Self, encodeProof(h)[1:])
	}
	bend := func(change func(h *heldProof)) *heldProof {
		h := *good
		h.proof = bytes.Clone(h.proof)
		change(&h)
		return &h
	}
	for name, bad := range map[string]*heldProof{
		"changed": bend(func(h *heldProof) { h.proof[len(h.proof)-1] ^= 1 }),
		"source":  bend(func(h *heldProof) { h.source = evidence.DKG }),
		"id":      bend(func(h *heldProof) { h.ID[0] ^= 1 }),
		"long":    bend(func(h *heldProof) { h.proof = make([]byte, evidence.MaxProof+1) }),
	} {
		w.cores[2].peers[w.configs[liar].Self].perjured = false
		if err := tell(bad); err == nil || len(w.cores[2].proofs) != 0 {
			t.Errorf("%s: %v", name, err)
		}
		if err := tell(good); name != "long" && (err != nil || len(w.cores[2].proofs) != 0) {
			t.Errorf("%s: heard again: %v", name, err)
		}
		delete(w.cores[2].proofs, good.ID)
	}
	w.cores[2].peers[w.configs[liar].Self].perjured = false
	if err := tell(good); err != nil || len(w.cores[2].proofs) != 1 {
		t.Fatal("a good proof is refused")
	}
	paid := w.cores[2].peers[w.configs[liar].Self].owes[protocols.Federation]
	if err := tell(good); err != nil || w.cores[2].peers[w.configs[liar].Self].owes[protocols.Federation] != paid {
		t.Fatal("a known one costs another verification")
	}
}

func TestEvidenceFileByPrefix(t *testing.T) {
	t.Parallel()
	w := liarWorld(t)
	w.equivocate(0, 1)
	id := w.cores[0].Evidence()[0].ID
	for prefix, want := range map[string]error{
		id.String(): nil, strings.ToUpper(id.String()[:6]): nil, id.String()[:3]: ErrEvidenceUnknown,
		"": ErrEvidenceUnknown, "zzzz": ErrEvidenceUnknown, id.String() + "0": ErrEvidenceUnknown,
	} {
		if _, _, err := w.cores[0].EvidenceFile(prefix); !errors.Is(err, want) {
			t.Errorf("%q: %v", prefix, err)
		}
	}
	twin := *w.cores[0].proofs[id]
	twin.ID[31] ^= 1
	w.cores[0].proofs[twin.ID] = &twin
	if _, _, err := w.cores[0].EvidenceFile(id.String()[:8]); !errors.Is(err, ErrEvidenceAmbig) {
		t.Errorf("%v", err)
	}
}

func FuzzProofRecord(f *testing.F) {
	w := liarWorld(f)
	w.equivocate(0, 1)
	f.Add(codec.Write(w.cores[0].proofRecord(w.cores[0].proofs.sorted()[0])))
	f.Fuzz(func(t *testing.T, value []byte) {
		if err := w.cores[0].restoreRecord(protocols.Record{Key: "e/" + evidence.ID{1}.String(), Value: value}); err != nil {
			return
		}
		if got := codec.Write(w.cores[0].proofRecord(w.cores[0].proofs[evidence.ID{1}])); !bytes.Equal(got, value) {
			t.Fatalf("read %x, wrote %s", value, fmt.Sprint(hex.EncodeToString(got)))
		}
	})
}

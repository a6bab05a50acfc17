package sealed

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

func TestRoundTrip(t *testing.T) {
	w := newWorld(t, 2)
	var want []string
	for _, size := range []int{1, 100, maxPiece, maxPiece + 1, 65536, MaxMessage} {
		want = append(want, strings.Repeat("x", size))
		w.nodes[alice].send(bob, want[len(want)-1])
	}
	w.settle()
	w.nodes[bob].expect(alice, want...)
	w.nodes[bob].send(alice, "back")
	w.settle()
	w.nodes[alice].expect(bob, "back")
	if s := w.nodes[bob].stats(alice); s.Handshakes != 1 || s.Sessions != 1 || s.Unconfirmed != 0 {
		t.Errorf("bob's counters = %+v, want 1 handshake, 1 session and none unconfirmed", s)
	}
}

// A data packet has one of four sizes, whatever it contains.
func TestPadding(t *testing.T) {
	w := open(t)
	for _, r := range []struct{ message, plain int }{
		{1, 256}, {252, 256}, {253, 1024}, {1020, 1024}, {1021, 4096}, {4092, 4096}, {4093, 12288}, {maxPiece, 12288},
	} {
		w.nodes[alice].send(bob, strings.Repeat("x", r.message))
		if got := len(w.nodes[alice].one(kindData)); got != dataHeader+r.plain+tagSize {
			t.Errorf("a %d-byte message produced a %d-byte packet", r.message, got)
		}
	}
}

func TestLossRepetitionReordering(t *testing.T) {
	w := open(t)
	var want []string
	for i := range 40 {
		want = append(want, strings.Repeat(string(rune('a'+i)), 1+i*i))
		w.nodes[alice].send(bob, want[i])
	}

	packets := w.nodes[alice].take()
	slices.Reverse(packets)
	slices.Reverse(want)
	for i, p := range packets {
		if i%4 == 0 {
			continue // lost
		}
		w.nodes[bob].hand(alice, p.Body)
		w.nodes[bob].hand(alice, p.Body)
	}

	got := map[string]int{}
	for _, o := range w.nodes[bob].got {
		got[string(o.Body)]++
	}
	for i, m := range want {
		wantCopies := 1
		if i%4 == 0 {
			wantCopies = 0
		}
		if got[m] != wantCopies {
			t.Errorf("message %d arrived %d times, want %d", i, got[m], wantCopies)
		}
	}
	if s := w.nodes[bob].stats(alice); s.Repeated != 30 {
		t.Errorf("%d repetitions were seen, want 30", s.Repeated)
	}
}

// A session is established only with the intended member. Mallory, who is a member, intercepts the packets for Bob and
// responds to them, but learns nothing.
func TestIntendedMember(t *testing.T) {
	t.Run("first message to another member", func(t *testing.T) {
		w := newWorld(t, 3)
		w.nodes[alice].send(bob, "for bob")
		w.nodes[mallory].hand(alice, w.nodes[alice].one(kindFirst))
		if out := w.nodes[mallory].take(); len(out) != 0 {
			t.Fatalf("mallory answered a first message for bob with %+v", out)
		}
		if s := w.nodes[mallory].stats(alice); s.Refused != 1 || s.Unconfirmed != 0 {
			t.Errorf("mallory's counters = %+v, want 1 refused and none unconfirmed", s)
		}
	})

	t.Run("answer of another member", func(t *testing.T) {
		w := newWorld(t, 3)
		w.nodes[alice].send(bob, "for bob")
		w.nodes[alice].take()
		w.nodes[alice].send(mallory, "for mallory")
		w.nodes[mallory].hand(alice, w.nodes[alice].one(kindFirst))
		w.nodes[alice].hand(bob, w.nodes[mallory].one(kindAnswer))
		if out := w.nodes[alice].take(); len(out) != 0 {
			t.Fatalf("alice accepted mallory's answer as bob's, and sent %+v", out)
		}
		if s := w.nodes[alice].stats(bob); s.Refused != 1 || s.Established || s.Waiting != 1 {
			t.Errorf("alice's counters = %+v, want 1 refused, 1 waiting and no session established", s)
		}
	})

	t.Run("keys of the forwarder", func(t *testing.T) {
		// Mallory impersonates Bob toward Alice, with her own overlay key.
		w := newWorld(t, 3)
		cfg := w.config(bob)
		cfg.Members = slices.Clone(cfg.Members)
		cfg.Members[bob].Overlay = w.members[mallory].Overlay
		cfg.Members[mallory].Overlay = w.members[bob].Overlay
		cfg.Secret = func() [32]byte { return w.secrets[mallory] }
		fake := &node{w: w, i: bob}
		fake.with(cfg)

		w.nodes[alice].send(bob, "for bob")
		fake.hand(alice, w.nodes[alice].one(kindFirst))
		if len(fake.take()) != 0 || fake.stats(alice).Refused != 1 {
			t.Error("mallory could answer for bob")
		}

		fake.send(alice, "I am bob")
		w.nodes[alice].hand(bob, fake.one(kindFirst))
		if len(w.nodes[alice].take()) != 0 || len(w.nodes[alice].got) != 0 {
			t.Error("mallory could start a handshake as bob")
		}
	})

	t.Run("a copied key", func(t *testing.T) {
		// A card does not prove possession of its overlay key. Mallory copies Bob's key, and forwards Alice's packets
		// for Mallory to Bob. Bob must not accept them.
		w := newWorld(t, 3)
		w.members[mallory].Overlay = w.members[bob].Overlay
		for _, i := range []int{alice, bob} {
			m, _, err := New(w.config(i))
			must.Do(t, err)
			w.nodes[i].Machine = m
		}

		w.nodes[alice].send(mallory, "for mallory")
		w.nodes[bob].hand(alice, w.nodes[alice].one(kindFirst))
		if len(w.nodes[bob].take()) != 0 || w.nodes[bob].stats(alice).Refused != 1 {
			t.Error("bob accepted a first message that was meant for mallory")
		}
	})

	t.Run("data under another name", func(t *testing.T) {
		w := open(t)
		w.nodes[alice].send(mallory, "for mallory")
		w.settle()
		w.nodes[mallory].expect(alice, "for mallory")

		w.nodes[alice].send(bob, "for bob")
		data := w.nodes[alice].one(kindData)
		w.nodes[mallory].hand(alice, data)
		w.nodes[bob].hand(mallory, data)
		w.settle() // both ends assume a restart, and nothing else happens
		w.nodes[mallory].expect(alice)
		w.nodes[bob].expect(mallory)
	})
}

// Alice's own packets are reflected to her.
func TestReflection(t *testing.T) {
	w := newWorld(t, 2)
	w.nodes[alice].send(bob, "hello")
	first := w.nodes[alice].one(kindFirst)
	w.nodes[alice].hand(bob, first)
	if s := w.nodes[alice].stats(bob); s.Refused != 1 || s.Unconfirmed != 0 {
		t.Errorf("counters after a reflected first message = %+v, want 1 refused", s)
	}

	w.nodes[bob].hand(alice, first)
	w.settle()
	w.nodes[alice].send(bob, "more")
	data := w.nodes[alice].one(kindData)
	// The packet gets the receiver's session number, so that it is not refused for its number.
	copy(data[1:], dataHead(w.nodes[alice].peers["bob"].current.own, 0)[1:5])
	w.nodes[alice].hand(bob, data)
	if s := w.nodes[alice].stats(bob); s.Refused != 2 {
		t.Errorf("counters after reflected data = %+v, want 2 refused", s)
	}
	w.nodes[alice].expect(bob)
}

// A handshake fails between different rosters, federations or epochs.
func TestContext(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"context": func(c *Config) { c.Context[31] ^= 1 },
		"order": func(c *Config) {
			c.Members = []Member{c.Members[1], c.Members[0], c.Members[2]}
		},
	} {
		w := newWorld(t, 3)
		cfg := w.config(bob)
		change(&cfg)
		w.nodes[bob].with(cfg)
		w.nodes[alice].send(bob, "hello")
		w.nodes[bob].hand(alice, w.nodes[alice].one(kindFirst))
		if len(w.nodes[bob].take()) != 0 || w.nodes[bob].stats(alice).Refused != 1 {
			t.Errorf("%s: the first message was answered, want it refused", name)
		}
	}
}

// A repeated first message gets the same answer and doesn't create a second session. An older first message is refused.
// Neither makes the responder send data.
func TestRepeatedFirstMessage(t *testing.T) {
	w := newWorld(t, 2)
	w.nodes[alice].send(bob, "one")
	old := w.nodes[alice].one(kindFirst)
	w.nodes[bob].hand(alice, old)
	answer := w.nodes[bob].one(kindAnswer)
	w.nodes[bob].hand(alice, old)
	if again := w.nodes[bob].one(kindAnswer); !bytes.Equal(again, answer) {
		t.Error("a repeated first message got a different answer")
	}

	w.nodes[bob].send(alice, "bob waits, too")
	first := w.nodes[bob].one(kindFirst) // his own, because the session isn't confirmed
	w.nodes[alice].hand(bob, answer)
	w.nodes[alice].hand(bob, answer)
	w.nodes[alice].hand(bob, first)
	w.settle()
	w.nodes[bob].expect(alice, "one")
	w.nodes[alice].expect(bob, "bob waits, too")

	w.restart(alice)
	w.nodes[alice].send(bob, "two")
	w.settle()
	w.nodes[bob].expect(alice, "two")
	before := w.nodes[bob].stats(alice)
	w.nodes[bob].hand(alice, old)
	if len(w.nodes[bob].take()) != 0 || w.nodes[bob].stats(alice).Refused != before.Refused+1 {
		t.Error("a first message from before a restart was answered")
	}

	// A restarted responder answers the replay, but sends nothing else.
	w.restart(bob)
	w.nodes[bob].hand(alice, old)
	w.nodes[bob].one(kindAnswer)
	if s := w.nodes[bob].stats(alice); s.Established || s.Unconfirmed != 1 {
		t.Errorf("bob's counters after his restart = %+v, want 1 session unconfirmed and none established", s)
	}
	w.nodes[bob].send(alice, "secret")
	if p := w.nodes[bob].one(kindFirst); len(p) != firstSize {
		t.Error("bob sent data in an unconfirmed session")
	}
}

// Invalid answers of all kinds leave the handshake unchanged.
func TestBadAnswers(t *testing.T) {
	w := newWorld(t, 3)
	w.nodes[alice].send(bob, "one")
	w.nodes[bob].hand(alice, w.nodes[alice].one(kindFirst))
	genuine := w.nodes[bob].one(kindAnswer)
	bad := [][]byte{
		append([]byte{kindAnswer}, make([]byte, answerSize-1)...), // a key of low order
		// the same, with a genuine tag
		append(append([]byte{kindAnswer}, make([]byte, 32)...), genuine[33:]...),
		// another key of low order
		append([]byte{kindAnswer, 1}, make([]byte, answerSize-2)...),
		append(bytes.Clone(genuine[:len(genuine)-1]), genuine[len(genuine)-1]^1),               // a tag
		append([]byte{kindAnswer, genuine[1] ^ 1}, genuine[2:]...),                             // a key
		append(bytes.Clone(genuine[:40]), append([]byte{genuine[40] ^ 1}, genuine[41:]...)...), // the payload
	}

	for i, b := range bad {
		w.nodes[alice].hand(bob, b)
		if s := w.nodes[alice].stats(bob); s.Refused != uint64(i+1) || s.Established {
			t.Fatalf("bad answer %d: %+v", i, s)
		}
	}

	w.nodes[alice].hand(bob, genuine)
	w.settle()
	w.nodes[bob].expect(alice, "one")
}

// Invalid first messages don't change any state either.
func TestBadFirstMessages(t *testing.T) {
	w := newWorld(t, 2)
	w.nodes[alice].send(bob, "one")
	genuine := w.nodes[alice].one(kindFirst)
	for i := 1; i < len(genuine); i += 11 {
		b := bytes.Clone(genuine)
		b[i] ^= 0x40
		w.nodes[bob].hand(alice, b)
	}
	w.nodes[bob].hand(alice, append([]byte{kindFirst}, make([]byte, firstSize-1)...))
	if s := w.nodes[bob].stats(alice); s.Refused != 8 || s.Unconfirmed != 0 {
		t.Fatalf("counters after bad first messages = %+v, want 8 refused and none unconfirmed", s)
	}

	w.Now += 1000
	w.nodes[bob].hand(alice, genuine)
	w.settle()
	w.nodes[bob].expect(alice, "one")
}

// A forged packet doesn't move the window, use up a counter or confirm a session.
func TestForgedData(t *testing.T) {
	w := newWorld(t, 2)
	w.nodes[alice].send(bob, "one")
	w.nodes[bob].hand(alice, w.nodes[alice].one(kindFirst))
	w.nodes[alice].hand(bob, w.nodes[bob].one(kindAnswer))
	data := w.nodes[alice].one(kindData)

	for _, counter := range []uint64{0, 1, 5000, maxCounter - 1, maxCounter, 1<<64 - 1} {
		b := append(dataHead(sessionOf(data), counter), data[dataHeader:]...)
		if counter == 0 {
			b[len(b)-1] ^= 1
		}
		w.nodes[bob].hand(alice, b)
	}
	if s := w.nodes[bob].stats(alice); s.Established || s.Refused != 4 || s.Repeated != 2 {
		t.Fatalf("counters after forged data = %+v, want 4 refused, 2 repeated and no session established", s)
	}
	if n := w.nodes[bob].peers["alice"].sessions[0].window.Next(); n != 0 {
		t.Fatalf("the window moved to %d", n)
	}

	w.nodes[bob].hand(alice, data)
	w.nodes[bob].expect(alice, "one")
}

func TestHandshakeIsRepeated(t *testing.T) {
	w := newWorld(t, 2)
	w.nodes[alice].send(bob, "one")
	first := w.nodes[alice].one(kindFirst)
	var tries []int
	var firsts [][]byte
	for range 7 {
		w.Run(10_000)
		w.nodes[alice].send(bob, "one") // the session is still needed
		for _, p := range w.nodes[alice].take() {
			if !bytes.Equal(p.Body, first) {
				first = p.Body
				firsts = append(firsts, first)
			}
			tries = append(tries, p.Try)
		}
	}
	// The same first message is resent after 1, 3, 7, 12 and 17 s and so on, and is replaced after 60 s. Try grows with
	// each attempt.
	if want := []int{2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17}; !slices.Equal(tries, want) ||
		len(firsts) != 1 {
		t.Errorf("attempts %v, want %v; %d more first messages", tries, want, len(firsts))
	}

	// The answer is lost twice, and still only one session results.
	var answers []int
	for _, wait := range []protocols.Time{0, 0, retryMin} { // the second copy took another route
		w.Now += wait
		w.nodes[bob].hand(alice, first)
		answers = append(answers, w.nodes[bob].out[0].Try)
		w.nodes[bob].one(kindAnswer)
	}
	if want := []int{1, 1, 2}; !slices.Equal(answers, want) {
		t.Errorf("attempts to answer %v, want %v", answers, want)
	}

	w.nodes[bob].hand(alice, first)
	w.settle()
	if s := w.nodes[bob].stats(alice); s.Sessions != 1 || s.Handshakes != 1 {
		t.Errorf("counters after the repeated handshake = %+v, want 1 session and 1 handshake", s)
	}
	if got := len(w.nodes[bob].got); got != 8 {
		t.Errorf("%d messages were waiting, want 8", got)
	}
}

// The answer is not resent once its session has been deleted, because the initiator would then send on a dead session.
func TestAnswerEndsWithItsSession(t *testing.T) {
	w := newWorld(t, 2)
	w.nodes[alice].send(bob, "one")
	first := w.nodes[alice].one(kindFirst)
	w.nodes[bob].hand(alice, first)
	w.nodes[bob].one(kindAnswer)
	w.Run(RetireAfter)
	w.nodes[bob].hand(alice, first)
	if out := w.nodes[bob].take(); len(out) != 0 {
		t.Fatalf("answer to the first message of a retired session = %+v, want none", out)
	}
	w.nodes[alice].take()
	w.nodes[alice].send(bob, "two")
	w.settle()
	w.nodes[bob].expect(alice, "two")
}

func TestHandshakeIsAbandoned(t *testing.T) {
	w := newWorld(t, 2)
	w.nodes[alice].send(bob, "one")
	w.Run(abandonAfter + retryMax)
	w.nodes[alice].take()
	w.Run(10 * retryMax)
	if len(w.nodes[alice].take()) != 0 || w.nodes[alice].stats(bob).Waiting != 0 ||
		w.nodes[alice].Deadline() != protocols.Never {
		t.Error("the handshake continues although no message needs the session")
	}
	w.nodes[alice].send(bob, "two")
	w.settle()
	w.nodes[bob].expect(alice, "two")
}

func TestSimultaneousOpen(t *testing.T) {
	for _, order := range [][]int{{alice, bob}, {bob, alice}} {
		w := newWorld(t, 2)
		w.nodes[alice].send(bob, "from alice")
		w.nodes[bob].send(alice, "from bob")
		fromAlice := w.nodes[alice].one(kindFirst)
		fromBob := w.nodes[bob].one(kindFirst)

		for _, i := range order {
			if i == alice {
				w.nodes[alice].hand(bob, fromBob)
			} else {
				w.nodes[bob].hand(alice, fromAlice)
			}
		}
		w.settle()
		w.nodes[bob].expect(alice, "from alice")
		w.nodes[alice].expect(bob, "from bob")

		for i, n := range w.nodes {
			p := n.order[0]
			if len(p.sessions) != 2 {
				t.Fatalf("%s has %d sessions, want 2", names[i], len(p.sessions))
			}
			if p.current.initiated != (i == alice) {
				t.Errorf("%s sends on the session that bob began, want alice's", names[i])
			}
		}

		w.Run(RetireAfter)
		for _, n := range w.nodes {
			if len(n.order[0].sessions) != 1 {
				t.Error("the second session is kept after RetireAfter")
			}
		}

		w.nodes[bob].send(alice, "later")
		w.settle()
		w.nodes[alice].expect(bob, "later")
	}
}

func TestRestart(t *testing.T) {
	w := open(t)
	w.restart(bob)
	w.nodes[alice].send(bob, "lost")
	w.settle() // bob responds to a packet from an unknown session with a handshake
	w.nodes[bob].expect(alice)
	if s := w.nodes[alice].stats(bob); s.Handshakes != 2 {
		t.Fatalf("alice's counters after bob's restart = %+v, want 2 handshakes", s)
	}
	w.nodes[alice].send(bob, "arrives")
	w.settle()
	w.nodes[bob].expect(alice, "arrives")

	// Replayed packets cause at most one handshake every two seconds.
	w.nodes[bob].take()
	old := append(dataHead(1, 1), make([]byte, paddedSizes[0]+tagSize)...)
	var asked int
	for range 100 {
		w.nodes[bob].hand(alice, old)
		for _, p := range w.nodes[bob].take() {
			if p.Body[0] == kindFirst {
				asked++
				w.nodes[alice].hand(bob, p.Body)
				w.nodes[bob].hand(alice, w.nodes[alice].one(kindAnswer))
				w.nodes[bob].take()
			}
		}
		w.Run(100)
	}
	if asked < 1 || asked > 5 {
		t.Errorf("%d handshakes in 10 s", asked)
	}
}

// A member that was restored from an old database uses an incarnation that its peers have already seen.
func TestSetIncarnation(t *testing.T) {
	w := newWorld(t, 2)
	w.nodes[alice].incarnation = 7
	w.restart(alice)
	w.nodes[alice].send(bob, "one")
	w.settle()
	w.nodes[alice].incarnation = 3
	w.restart(alice)
	w.nodes[alice].send(bob, "two")
	w.nodes[bob].hand(alice, w.nodes[alice].one(kindFirst))
	if len(w.nodes[bob].take()) != 0 {
		t.Fatal("an earlier incarnation was answered")
	}
	w.nodes[alice].SetIncarnation(9)
	w.Run(handshakeSpacing) // the refused handshake begins again
	w.nodes[alice].send(bob, "three")
	w.settle()
	w.nodes[bob].expect(alice, "one", "two", "three")
}

func TestRekeying(t *testing.T) {
	w := open(t)
	old := w.nodes[alice].peers["bob"].current
	w.nodes[alice].send(bob, "on its way")
	late := w.nodes[alice].one(kindData)

	for i := protocols.Time(0); i < RekeyAfter; i += 60_000 {
		w.nodes[bob].send(alice, "chat")
		w.settle()
		w.Run(60_000)
	}
	w.nodes[alice].got = nil

	w.nodes[alice].send(bob, "under the old keys")
	packets := w.nodes[alice].take()
	if len(packets) != 2 || packets[0].Body[0] != kindFirst || packets[1].Body[0] != kindData {
		t.Fatalf("packets when new keys are due = %+v, want a first message, then data", packets)
	}
	for _, p := range packets {
		w.nodes[bob].hand(alice, p.Body)
	}
	w.nodes[bob].expect(alice, "under the old keys")

	w.settle()
	if w.nodes[alice].peers["bob"].current == old {
		t.Fatal("alice still uses the old session after rekeying")
	}

	w.nodes[bob].hand(alice, late)
	w.nodes[bob].expect(alice, "on its way")

	w.nodes[bob].send(alice, "under the new keys")
	if sessionOf(w.nodes[bob].out[0].Body) == old.own {
		t.Error("bob sends under the old keys")
	}
	w.settle()
	w.nodes[alice].expect(bob, "under the new keys")

	w.Run(RetireAfter)
	if n := len(w.nodes[bob].peers["alice"].sessions); n != 1 {
		t.Errorf("%d sessions after RetireAfter, want 1", n)
	}
}

func TestExhaustedSessionsAreRekeyed(t *testing.T) {
	for name, wear := range map[string]func(*session){
		"packets": func(s *session) { s.counter = rekeyPackets },
		"bytes":   func(s *session) { s.bytes = rekeyBytes },
	} {
		w := open(t)
		s := w.nodes[alice].peers["bob"].current
		w.Now += handshakeSpacing
		wear(s)
		w.nodes[alice].send(bob, "x")
		w.settle()
		w.nodes[bob].expect(alice, "x")
		if w.nodes[alice].peers["bob"].current == s {
			t.Errorf("the session that used up its %s was not replaced", name)
		}
	}
}

// Both ends stop using a session at maxCounter, which the library would not enforce.
func TestLastCounter(t *testing.T) {
	w := open(t)
	s := w.nodes[alice].peers["bob"].current
	w.Now += handshakeSpacing
	s.counter = maxCounter - maxPieces
	w.nodes[alice].send(bob, "last")
	var data []byte
	for _, p := range w.nodes[alice].take() {
		if p.Body[0] == kindData {
			data = p.Body
			w.nodes[bob].hand(alice, data)
		}
	}
	w.nodes[bob].expect(alice, "last")

	w.nodes[alice].send(bob, "waits")
	if out := w.nodes[alice].take(); len(out) != 0 {
		t.Fatalf("sent beyond the last counter: %+v", out)
	}
	w.Run(retryMin)
	w.settle()
	w.nodes[bob].expect(alice, "waits")

	// The receiver refuses a correctly encrypted packet whose counter is out of range.
	p := w.nodes[alice].peers["bob"]
	p.current.counter = maxCounter
	var e Effects
	p.sealPiece(w.Now, p.current, piece{count: 1, data: []byte("beyond")}, 0, &e)
	w.nodes[bob].hand(alice, e.Out[0].(Packet).Body)
	w.nodes[bob].expect(alice)
}

func TestIdleSessionsEnd(t *testing.T) {
	w := open(t)
	w.Run(IdleAfter - 1)
	if !w.nodes[alice].stats(bob).Established {
		t.Fatal("the session ended before IdleAfter")
	}
	w.Run(1)
	for _, i := range []int{alice, bob} {
		if s := w.nodes[i].stats(1 - i); s.Established || s.Sessions != 0 || w.nodes[i].Deadline() != protocols.Never {
			t.Errorf("counters of %s when idle = %+v, want no session and no deadline", names[i], s)
		}
	}
}

// The last session is kept while a message is unacknowledged, however long packets are lost, because package acked
// resends every 30 seconds.
func TestSessionSurvivesSilence(t *testing.T) {
	w := open(t)
	for range 4 * IdleAfter / 30_000 {
		w.nodes[alice].send(bob, "again")
		w.nodes[alice].take() // a forwarder drops everything
		w.Run(30_000)
	}
	if !w.nodes[alice].stats(bob).Established {
		t.Fatal("the session ended while it was in use")
	}
}

func TestBounds(t *testing.T) {
	t.Run("handshake messages", func(t *testing.T) {
		w := newWorld(t, 2)
		w.nodes[alice].send(bob, "one")
		genuine := w.nodes[alice].one(kindFirst)
		for range 100 {
			w.nodes[bob].hand(alice, append([]byte{kindFirst}, make([]byte, firstSize-1)...))
		}
		w.nodes[bob].hand(alice, genuine)
		if len(w.nodes[bob].take()) != 0 {
			t.Error("bob answered after 100 handshake messages at once, want the rate limit to refuse it")
		}
		w.Now += 1000 / handshakesPerSecond
		w.nodes[bob].hand(alice, genuine)
		w.nodes[bob].one(kindAnswer)
	})

	t.Run("unconfirmed", func(t *testing.T) {
		w := newWorld(t, 2)
		for range 20 {
			w.restart(alice)
			w.nodes[alice].send(bob, "x")
			w.nodes[bob].hand(alice, w.nodes[alice].one(kindFirst))
			w.nodes[bob].one(kindAnswer)
			w.Now += 200
		}
		if s := w.nodes[bob].stats(alice); s.Unconfirmed != maxUnconfirmed {
			t.Errorf("counters after unfinished handshakes = %+v, want %d unconfirmed", s, maxUnconfirmed)
		}
	})

	t.Run("established", func(t *testing.T) {
		w := newWorld(t, 2)
		for range 20 {
			w.restart(alice)
			w.nodes[alice].send(bob, "x")
			w.settle()
			w.Now += 200
		}
		if s := w.nodes[bob].stats(alice); s.Sessions != maxEstablished+1 || s.Unconfirmed != 0 {
			t.Errorf("counters after 20 restarts = %+v, want %d sessions and none unconfirmed", s, maxEstablished+1)
		}
		w.nodes[bob].got = nil
		w.nodes[bob].send(alice, "to the last one")
		w.settle()
		w.nodes[alice].expect(bob, "to the last one")
	})

	t.Run("waiting", func(t *testing.T) {
		w := newWorld(t, 2)
		for range 10 {
			w.nodes[alice].send(bob, strings.Repeat("x", MaxMessage))
		}
		if p := w.nodes[alice].peers["bob"]; p.bytes > maxWaitingBytes || len(p.waiting) != 3 {
			t.Errorf("%d bytes in %d messages are waiting", p.bytes, len(p.waiting))
		}
		for range 100 {
			w.nodes[alice].send(bob, "x")
		}
		if p := w.nodes[alice].peers["bob"]; p.bytes != maxWaiting || len(p.waiting) != maxWaiting {
			t.Errorf("%d bytes in %d messages are waiting", p.bytes, len(p.waiting))
		}
	})

	t.Run("unfinished messages", func(t *testing.T) {
		w := open(t)
		s := w.nodes[bob].peers["alice"].current
		for range 300 {
			w.nodes[alice].send(bob, strings.Repeat("x", maxPiece+1))
			w.nodes[bob].hand(alice, w.nodes[alice].take()[0].Body)
			var held int
			for _, m := range s.partial {
				held += m.bytes
			}
			if held != s.partialBytes || held > maxPartialBytes || len(s.partial) > maxPartial {
				t.Fatalf("%d bytes in %d messages, accounted %d", held, len(s.partial), s.partialBytes)
			}
		}
		w.nodes[alice].send(bob, strings.Repeat("y", maxPiece+1))
		w.settle()
		w.nodes[bob].expect(alice, strings.Repeat("y", maxPiece+1))
	})
}

func TestInterleavedPiecesStayWithinTheBound(t *testing.T) {
	data := make([]byte, maxPiece)

	// interleave delivers the first piece of each message, then the second piece of each, and so on.
	interleave := func(messages int) (completed int) {
		var s session
		for position := range maxPieces {
			for i := range messages {
				pc := piece{position: uint8(position), count: maxPieces, data: data}
				if s.collect(uint64(i*maxPieces+position), pc) != nil {
					completed++
				}
				if s.partialBytes > maxPartialBytes {
					t.Fatalf("the session holds %d bytes, want at most %d", s.partialBytes, maxPartialBytes)
				}
			}
		}
		return completed
	}

	const fitting = maxPartialBytes / (MaxMessage - maxPiece) // the last piece doesn't need buffer space
	if got := interleave(fitting); got != fitting {
		t.Errorf("%d messages were completed, want all %d", got, fitting)
	}
	interleave(maxPartial)
}

func TestFaults(t *testing.T) {
	w := open(t)
	kinds := func(e Effects) (out []string) {
		for _, f := range e.Faults {
			out = append(out, string(f.Culprit)+" "+f.Kind)
		}
		return out
	}
	if got := kinds(w.nodes[bob].Step(w.Now, "eve", nil)); !slices.Equal(got, []string{"eve not_peer"}) {
		t.Error(got)
	}
	if got := kinds(w.nodes[bob].Step(w.Now, "alice", []byte{9})); !slices.Equal(got,
		[]string{"alice malformed_packet"}) {
		t.Error(got)
	}

	// Send a malformed plaintext under the correct keys.
	s := w.nodes[alice].peers["bob"].current
	head := dataHead(s.theirs, s.counter)
	plain := piece{count: 1, data: []byte("x")}.encode()
	plain[255] = 1
	packet := s.seal.Encrypt(head, s.counter, head, plain)
	if got := kinds(w.nodes[bob].Step(w.Now, "alice", packet)); !slices.Equal(got, []string{"alice malformed_packet"}) {
		t.Error(got)
	}
}

func TestNew(t *testing.T) {
	w := newWorld(t, 3)
	badConfigs := map[string]func(*Config){
		"no randomness":  func(c *Config) { c.Rand = nil },
		"no secret":      func(c *Config) { c.Secret = nil },
		"another secret": func(c *Config) { c.Secret = func() [32]byte { return w.secrets[bob] } },
		"not a member":   func(c *Config) { c.Self = "eve" },
		"a member twice": func(c *Config) { c.Members = append(slices.Clone(c.Members), c.Members[bob]) },
		"itself twice":   func(c *Config) { c.Members = append(slices.Clone(c.Members), c.Members[alice]) },
		"too many members": func(c *Config) {
			c.Members = slices.Clone(c.Members)
			for len(c.Members) <= protocols.MaxRoster {
				id := protocols.NodeID(fmt.Sprint(len(c.Members)))
				c.Members = append(c.Members, Member{id, c.Members[bob].Overlay})
			}
		},
	}
	for name, change := range badConfigs {
		cfg := w.config(alice)
		change(&cfg)
		if _, _, err := New(cfg); !errors.Is(err, ErrConfig) {
			t.Errorf("New (%s): error %v, want ErrConfig", name, err)
		}
	}

	m, _, err := New(w.config(alice))
	must.Do(t, err)
	badSends := []struct {
		to   protocols.NodeID
		body []byte
	}{{"eve", []byte("x")}, {"alice", []byte("x")}, {"bob", nil}, {"bob", make([]byte, MaxMessage+1)}}
	for _, r := range badSends {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("to %s, %d bytes: accepted", r.to, len(r.body))
				}
			}()
			m.Send(0, r.to, r.body, 0)
		}()
	}
}

// A card may hold any 32 bytes as its overlay key. No packets are exchanged with a member whose key is unusable or
// unknown, and the other members are not affected.
func TestUnusableKeys(t *testing.T) {
	w := newWorld(t, 3)
	keys := map[string][32]byte{
		"zero": {},
		"one":  {1},
		"order 8": {0xe0, 0xeb, 0x7a, 0x7c, 0x3b, 0x41, 0xb8, 0xae, 0x16, 0x56, 0xe3, 0xfa, 0xf1, 0x9f, 0xc4, 0x6a,
			0xda, 0x09, 0x8d, 0xeb, 0x9c, 0x32, 0xb1, 0xfd, 0x86, 0x62, 0x05, 0x16, 0x5f, 0x49, 0xb8, 0x00},
		"ours": w.members[alice].Overlay,
	}

	for name, key := range keys {
		cfg := w.config(alice)
		cfg.Members = slices.Clone(cfg.Members)
		cfg.Members[mallory].Overlay = key
		m, e, err := New(cfg)
		must.Succeed(t, "New with key "+name, err)

		wantFault := name != "zero" // a missing key isn't a fault
		if wantFault != (len(e.Faults) == 1) {
			t.Fatalf("New with key %s: faults %+v; want a fault: %t", name, e.Faults, wantFault)
		}
		if wantFault && (e.Faults[0].Culprit != "mallory" || e.Faults[0].Kind != FaultOverlayKey) {
			t.Fatalf("New with key %s: fault %+v, want mallory's FaultOverlayKey", name, e.Faults[0])
		}

		if e := m.Send(0, "mallory", []byte("x"), 0); len(e.Out) != 0 {
			t.Errorf("sending to a member with key %s = %+v, want no packet", name, e)
		}
		if e := m.Step(0, "mallory", append([]byte{kindFirst}, make([]byte, firstSize-1)...)); len(e.Out) != 0 {
			t.Errorf("%s: the first message was answered, want it refused", name)
		}
		if e := m.Send(0, "bob", []byte("x"), 0); len(e.Out) != 1 {
			t.Errorf("with mallory's key %s, no handshake with bob started", name)
		}
	}
}

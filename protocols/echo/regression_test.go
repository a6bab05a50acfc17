package echo

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// Each test in this file covers a known mistake in reliable broadcast implementations, or a threat from the threat
// model.

// Three ECHOs for different payloads are not a quorum. If only their senders were counted, a Byzantine sender could
// make members deliver different payloads.
func TestEchoesAreComparedByContent(t *testing.T) {
	c := newCluster(t, 4)
	c.step(bob, "dave", sendOf("dave", "t", "a")) // bob's own ECHO is for a
	c.step(bob, "alice", voteOf(kindEcho, "dave", "t", "b"))
	c.step(bob, "carol", voteOf(kindEcho, "dave", "t", "c"))
	if echoes, readies := votes(c.machines[bob], "dave", "t"); echoes != 3 || readies != 0 {
		t.Fatalf("bob has %d ECHOs and %d READYs, want 3 and 0", echoes, readies)
	}

	c.step(bob, "dave", voteOf(kindEcho, "dave", "t", "a"))
	if c.sent[kindReady] != 0 {
		t.Fatal("READY after two ECHOs for the same payload")
	}
}

// Any f members may be silent without blocking delivery.
func TestSilentMembersDoNotBlock(t *testing.T) {
	for n := 4; n <= 7; n++ {
		f := protocols.MaxFaulty(n)
		for first := 1; first+f <= n; first++ {
			c := newCluster(t, n)
			var live []int
			for i := range n {
				if i >= first && i < first+f {
					c.mute[names[i]] = true
				} else {
					live = append(live, i)
				}
			}

			c.broadcast(alice, "topic", "payload")
			c.run()
			c.wantDelivered("payload", live...)
		}
	}
}

// Many broadcasts complete while one member receives nothing, because no step waits for an acknowledgement.
func TestStalledMemberDoesNotFreezeBroadcasts(t *testing.T) {
	c := newCluster(t, 4)
	c.mute["dave"] = true
	for i := range 20 {
		c.broadcast(i%3, fmt.Sprint(i), "x")
	}
	c.run()
	for i := range 3 {
		if len(c.delivered[i]) != 20 {
			t.Errorf("%s delivered %d of 20", names[i], len(c.delivered[i]))
		}
	}

	// When dave is back, Resync alone catches him up.
	c.mute["dave"] = false
	for i := range 3 {
		c.Do(i, c.machines[i].Resync(0, "dave"))
	}
	c.run()
	if len(c.delivered[dave]) != 20 {
		t.Errorf("dave delivered %d of 20", len(c.delivered[dave]))
	}
}

// A vote counts for the peer that the channel has authenticated, and counts once however often it is repeated.
func TestOneVotePerMember(t *testing.T) {
	c := newCluster(t, 4)
	c.step(bob, "alice", sendOf("alice", "t", "a"))
	for range 10 {
		c.step(bob, "dave", voteOf(kindReady, "alice", "t", "a"))
		c.step(bob, "dave", voteOf(kindEcho, "alice", "t", "a"))
	}

	if _, readies := votes(c.machines[bob], "alice", "t"); readies != 1 {
		t.Fatalf("bob has %d READYs, want 1", readies)
	}
	if len(c.delivered[bob]) > 0 {
		t.Fatalf("bob delivered %v, want nothing", c.delivered[bob])
	}
}

// With four members the ECHO and delivery quorums are the same size, so it takes other sizes to tell them apart.
func TestQuorumsAtEverySize(t *testing.T) {
	quorums := []struct{ n, echoes, readies, delivery int }{
		{n: 4, echoes: 3, readies: 2, delivery: 3},
		{n: 5, echoes: 4, readies: 2, delivery: 3},
		{n: 6, echoes: 4, readies: 2, delivery: 3},
		{n: 7, echoes: 5, readies: 3, delivery: 5},
	}

	for _, want := range quorums {
		for kind, needed := range map[byte]int{kindEcho: want.echoes - 1, kindReady: want.readies} {
			c := newCluster(t, want.n)
			self := want.n - 1
			c.step(self, "alice", sendOf("alice", "t", "a")) // so its own ECHO counts too
			for i, peer := range names[:self] {
				c.step(self, peer, voteOf(kind, "alice", "t", "a"))
				_, readies := votes(c.machines[self], "alice", "t")
				isReady := c.sent[kindReady] > 0
				hasDelivered := len(c.delivered[self]) > 0
				if isReady != (i+1 >= needed) || hasDelivered != (readies >= want.delivery) {
					t.Errorf("after %d votes of kind %d: ready = %t, delivered = %t; want the quorums %+v",
						i+1, kind, isReady, hasDelivered, want)
				}
			}
		}
	}
}

// A later message must not replace an earlier one: the first SEND is final.
func TestFirstPayloadIsFinal(t *testing.T) {
	c := newCluster(t, 4)
	c.step(bob, "dave", sendOf("dave", "t", "first"))
	c.step(bob, "dave", sendOf("dave", "t", "second"))

	in := c.machines[bob].instances[key{"dave", "t"}]
	if string(in.payload) != "first" {
		t.Fatalf("bob holds %q, want the first payload", in.payload)
	}
	if c.sent[kindEcho] != 3 {
		t.Fatalf("bob sent %d ECHOs, want 3", c.sent[kindEcho])
	}
}

// Signatures for another ceremony or another topic are rejected.
func TestReplayFromAnotherFederation(t *testing.T) {
	elsewhere := newCluster(t, 4)
	for _, m := range elsewhere.machines {
		m.cfg.Ceremony = [32]byte{9}
	}
	var all []drivetest.Event
	send := elsewhere.Send
	elsewhere.Send = func(from, to int, e protocols.Envelope) {
		all = append(all, drivetest.Event{From: from, To: to, Body: e.Body})
		send(from, to, e)
	}
	elsewhere.broadcast(alice, "topic", "payload")
	elsewhere.run()

	c := newCluster(t, 4)
	for _, q := range all {
		c.step(q.To, names[q.From], q.Body)
	}
	if len(c.Queue) != 0 || len(c.machines[bob].instances) != 0 || len(c.faults) != len(all) {
		t.Fatalf("%d of %d messages refused", len(c.faults), len(all))
	}
}

// The sender dies permanently after any number of its messages. Either all the others deliver, or none do.
func TestSenderDiesAtEachSend(t *testing.T) {
	for _, n := range []int{4, 7} {
		sends := 1 // the first run finds the true number
		for k := 0; k <= sends; k++ {
			c := newCluster(t, n)
			c.Crash = func(_ int, e Effects) int {
				sends = len(e.Send)
				return 1 + k
			}
			c.broadcast(alice, "topic", "payload")
			c.Crash = nil
			c.run()

			total := 0
			for i := 1; i < n; i++ {
				total += len(c.delivered[i])
			}
			if total != n-1 && (total != 0 || k == sends) {
				t.Errorf("n=%d: after %d of %d messages %d of %d delivered", n, k, sends, total, n-1)
			}
		}
	}
}

// Each member crashes at each of its steps: before the commit, between the commit and the first send, or halfway
// through the sends. They all deliver eventually.
func TestCrashAtEachStep(t *testing.T) {
	steps := 0
	for victim := range 4 {
		for _, mode := range []string{"before commit", "before send", "half sent"} {
			for at := 0; ; at++ {
				c := newCluster(t, 4)
				crashed := crashAt(c, victim, at, mode)
				for i := range 4 {
					if n := len(c.delivered[i]); n == 0 || string(c.delivered[i][0].Payload) != "payload" {
						t.Fatalf("%s crashes %s at step %d: %s delivered %v",
							names[victim], mode, at, names[i], c.delivered[i])
					}
				}
				if len(c.faults) > 0 {
					t.Fatalf("faults after the crash = %+v, want none", c.faults)
				}
				if !crashed {
					break
				}
				steps++
			}
		}
	}

	if steps < 60 {
		t.Fatalf("only %d crashes tried", steps)
	}
}

// crashAt broadcasts from alice and crashes victim at its step number at. It returns
// false if there was no such step.
func crashAt(c *cluster, victim, at int, mode string) (crashed bool) {
	step := 0
	c.Crash = func(i int, e Effects) int {
		if i == victim {
			step++
		}
		if i != victim || step != at+1 || crashed {
			return -1
		}
		crashed = true
		switch mode {
		case "before commit":
			return 0
		case "before send":
			return 1
		default: // half sent
			return 1 + len(e.Send)/2
		}
	}

	revive := func() {
		c.Start(victim)
		for j, m := range c.machines {
			c.Do(j, m.Resync(c.Now, names[victim]))
		}
	}

	for {
		c.broadcast(alice, "topic", "payload")
		if c.Up(victim) {
			break
		}
		revive() // if alice crashed before her commit, she must broadcast again
	}
	for {
		c.Until(0, func() bool { return !c.Up(victim) })
		if c.Up(victim) {
			return crashed
		}
		revive()
	}
}

// A malicious sender shows each of the three honest members a, b or nothing, and sends each one any ECHO and READY. All
// 19683 combinations must end in agreement and totality. To validate the test itself, each wrong quorum must be caught.
func TestEverySplit(t *testing.T) {
	rows := []struct {
		name   string
		change func(*Machine)
		ok     bool
	}{
		{"Bracha's quorums", func(*Machine) {}, true},
		{"fewer ECHOs", func(m *Machine) { m.echoQuorum-- }, false},
		{"amplification by one", func(m *Machine) { m.amplification-- }, false},
		{"late amplification", func(m *Machine) { m.amplification++ }, false},
		{"fewer READYs to deliver", func(m *Machine) { m.deliveryQuorum-- }, false},
		{"more READYs to deliver", func(m *Machine) { m.deliveryQuorum++ }, false},
	}

	var sends, echoes, readies [3][]byte
	for v, payload := range []string{1: "a", 2: "b"} {
		if v > 0 {
			sends[v] = sendOf("dave", "t", payload)
			echoes[v] = voteOf(kindEcho, "dave", "t", payload)
			readies[v] = voteOf(kindReady, "dave", "t", payload)
		}
	}

	const all = 3 * 3 * 3 * 3 * 3 * 3 * 3 * 3 * 3
	for _, r := range rows {
		stride := 7
		if level.AtLeast(level.Long) {
			stride = 1
		}
		bad := 0
		for way := 0; way < all && (r.ok || bad == 0); way += stride {
			c := newCluster(t, 4)
			c.mute["dave"] = true
			for _, m := range c.machines {
				r.change(m)
			}

			// Each base-3 digit of way selects one message from dave to one member. 0 means no message.
			rest := way
			for _, kind := range [][3][]byte{sends, echoes, readies} {
				for i := range 3 {
					if body := kind[rest%3]; body != nil {
						c.step(i, "dave", body)
					}
					rest /= 3
				}
			}
			c.Until(1000*minPullTimeout, c.Quiet) // some mutants pull forever

			values := map[string]bool{}
			total := 0
			for i := range 3 {
				for _, d := range c.delivered[i] {
					values[string(d.Payload)] = true
					total++
				}
			}
			if len(values) > 1 || total%3 != 0 {
				bad++
			}
		}

		if (bad == 0) != r.ok {
			t.Errorf("%s: %d violations", r.name, bad)
		}
	}
}

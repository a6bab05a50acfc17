//nolint:forbidigo // time.Sleep only moves the clock of synctest
package p2p

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

const (
	thinRate     = 1_000  // bytes per second: 1 Mbit/s shared by 125 peers
	thinBodySize = 16_000 // bytes of each frame or message that fills the link
)

// A thinLink describes how Alice and Bob are connected, and who sends.
type thinLink struct {
	relayed  bool
	bothWays bool // otherwise only alice sends
}

// Two members saturate a slow link, so heartbeats and window updates queue behind frames. Streams and the connection
// must not time out while bytes are arriving, but a dead link must be dropped.
func TestThinLinkLosesNothing(t *testing.T) {
	tests := map[string]thinLink{
		"direct, one way":    {},
		"direct, both ways":  {bothWays: true},
		"relayed, one way":   {relayed: true},
		"relayed, both ways": {relayed: true, bothWays: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			if test.relayed || test.bothWays {
				level.Need(t, level.CI)
			}
			inVirtualTime(t, func(t *testing.T) { fillThinLink(t, test) })
		})
	}

	t.Run("relayed, overfull", func(t *testing.T) {
		level.Need(t, level.CI)
		inVirtualTime(t, overfillThinCircuit)
	})
}

// startPair starts two members with the default timing. Nobody can dial bob. If relayed is set, nobody can dial alice
// either, and they meet through a seed node.
func startPair(t *testing.T, relayed bool) (alice, bob *node) {
	_, ids := roster(t, 2)
	run := func(cfg Config) *node {
		cfg.timing = defaultTiming
		cfg.RelayFor = ids
		return start(t, cfg)
	}

	var seed *node
	if relayed {
		seed = run(config(t, "seed", nil))
		alice = run(private(t, "alice", ids, seed.Addrs()[0]))
	} else {
		alice = run(config(t, "alice", ids))
		seed = alice
	}
	bob = run(private(t, "bob", ids, seed.Addrs()[0]))
	return alice, bob
}

func fillThinLink(t *testing.T, test thinLink) {
	bursts := 1
	framesPerBurst := 60
	if test.relayed && test.bothWays {
		// A circuit can fall silent when more than half of its window is in flight both ways, so stay below that.
		bursts = level.Pick(3, 3, 8)
		framesPerBurst = 7
	}

	// The link becomes thin only after the members have met, so that their timeouts are those of a fast link.
	alice, bob := startPair(t, test.relayed)
	time.Sleep(time.Minute)
	internetOf(t).Throttle(thinRate)

	body := make([]byte, thinBodySize)
	transferTime := time.Duration(framesPerBurst*thinBodySize) * time.Second / thinRate
	for range bursts {
		for i := range framesPerBurst {
			channel := Channels()[i%3]
			alice.Send(bob.ID(), channel, body)
			if test.bothWays {
				bob.Send(alice.ID(), channel, body)
			}
		}
		time.Sleep(2 * transferTime)
	}

	if downs := alice.downs(bob) + bob.downs(alice); downs > 0 {
		t.Fatalf("a member was down %d times, want never:%s", downs, describe(alice.Peers()))
	}
	want := bursts * framesPerBurst
	if got := bob.frames(); got != want {
		t.Errorf("bob received %d frames, want %d", got, want)
	}
	if got := alice.frames(); test.bothWays && got != want {
		t.Errorf("alice received %d frames, want %d", got, want)
	}

	// Now the link carries nothing at all.
	internetOf(t).Forget()
	alice.Send(bob.ID(), protocols.Log, body)
	time.Sleep(20 * time.Second)
	if alice.downs(bob) == 0 {
		t.Error("a dead link is still up")
	}
}

// A circuit that's overloaded in both directions is dropped and reopened. Package channels resends whatever was lost.
func overfillThinCircuit(t *testing.T) {
	const (
		messagesPerBurst = 20
		transferMillis   = messagesPerBurst * thinBodySize * 1000 / thinRate
		stepMillis       = 250
	)
	bursts := level.Pick(1, 1, 3)

	_, ids := roster(t, 2)
	cfg := config(t, "seed", nil)
	cfg.timing = defaultTiming
	cfg.RelayFor = ids
	seed := start(t, cfg).Addrs()[0]
	alice := newTalker(t, private(t, "alice", ids, seed))
	bob := newTalker(t, private(t, "bob", ids, seed))
	time.Sleep(time.Minute)

	var now protocols.Time
	downs := 0
	for burst := 1; burst <= bursts; burst++ {
		for i := range messagesPerBurst {
			channel := protocols.Log
			if i%2 == 1 {
				channel = protocols.Module
			}
			body := make([]byte, thinBodySize)
			alice.machine.Send(now, protocols.Envelope{To: bob.ID(), Protocol: channel, Body: body})
			bob.machine.Send(now, protocols.Envelope{To: alice.ID(), Protocol: channel, Body: body})
		}

		want := burst * messagesPerBurst
		end := now + 10*transferMillis
		for alice.received != want || bob.received != want {
			if now > end {
				t.Fatalf("%d and %d messages arrived, want %d", alice.received, bob.received, want)
			}
			internetOf(t).Throttle(thinRate) // at each step, so that new connections are thin too
			time.Sleep(stepMillis * time.Millisecond)
			downs += alice.downs(bob.node)
			alice.step(now)
			bob.step(now)
			now += stepMillis
		}
	}

	t.Logf("all messages arrived after %d s and %d drops", now/1000, downs)
	internetOf(t).Forget()
}

// A member that sends keep-alives but never reads gossip or responds delays a gossip round for maxPongWait, and stays
// connected for maxUnanswered.
func TestKeepAlivesAloneDoNotKeepAConnection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		cfg := config(t, "alice", ids)
		cfg.timing = defaultTiming
		alice := start(t, cfg)
		bob := nonMember(t, "bob")
		bob.SetStreamHandler(gossipID, func(network.Stream) {})
		bob.SetStreamHandler(heartbeatID, func(s network.Stream) {
			io.Copy(io.Discard, s)
			s.Reset()
		})

		keepAlive := encodePing([instanceSize]byte{1}, keepAliveSequence)
		s := open(t, bob, alice, heartbeatID, keepAlive)
		begin := time.Now()
		keepAliveUntil := func(d time.Duration) {
			for time.Since(begin) < d {
				s.Write(keepAlive)
				time.Sleep(5 * time.Second)
			}
		}
		alice.awaitUp(ids...)

		alice.sendGossip(bob.ID(), [][]byte{make([]byte, 1<<20)}) // more than a stream's window
		keepAliveUntil(maxUnanswered - time.Minute)
		if !alice.Peers()[0].Up {
			t.Fatal("bob is down before maxUnanswered")
		}
		for _, s := range alice.host.Network().ConnsToPeer(bob.ID())[0].GetStreams() {
			if s.Protocol() == gossipID && time.Since(s.Stat().Opened) > 2*maxPongWait {
				t.Error("a round of gossip still waits")
			}
		}

		keepAliveUntil(maxUnanswered + time.Minute)
		if alice.Peers()[0].Up {
			t.Error("bob is still up after maxUnanswered")
		}
	})
}

// lateStream finishes a write while a deadline is being set.
type lateStream struct {
	network.Stream
	expiring  chan struct{}
	isExpired atomic.Bool
}

func (s *lateStream) Write(b []byte) (int, error) {
	<-s.expiring
	return len(b), nil
}

func (s *lateStream) SetWriteDeadline(deadline time.Time) error {
	if !deadline.IsZero() {
		close(s.expiring)
		time.Sleep(time.Second)
		s.isExpired.Store(true)
	}
	return nil
}

// The deadline that was meant for one write is never set during the next.
func TestWriteWaitsForItsWatcher(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := &lateStream{expiring: make(chan struct{})}
		out := outbound{timing: &defaultTiming, link: newLink("bob", nil), stream: s}

		if err := out.writeAll(t.Context(), []byte("x")); err != nil {
			t.Errorf("writeAll = %v, want nil", err)
		}
		if !s.isExpired.Load() {
			t.Error("writeAll returned before its watcher finished")
		}
		time.Sleep(time.Minute)
	})
}

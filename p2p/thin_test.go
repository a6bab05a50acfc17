//nolint:forbidigo // time.Sleep only moves the clock of synctest
package p2p

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/testutil/level"
)

// Two members fill a thin line, so that heartbeats and the updates of windows wait behind frames. No time-out may end a
// stream or the connection while bytes arrive, but a line that has stopped must be given up.
func TestThinLineLosesNothing(t *testing.T) {
	for name, isMutual := range map[string]bool{"one way": false, "both ways": true} {
		t.Run("direct, "+name, func(t *testing.T) {
			if isMutual {
				level.Need(t, level.CI)
			}
			fillThinLine(t, false, isMutual)
		})
		t.Run("relayed, "+name, func(t *testing.T) {
			level.Need(t, level.CI)
			fillThinLine(t, true, isMutual)
		})
	}
	t.Run("relayed, overfull", func(t *testing.T) {
		level.Need(t, level.CI)
		virtually(t, overfillThinCircuit)
	})
}

// A circuit that is overfull in both directions is dropped and reopened, and package channels sends again what was in it.
func overfillThinCircuit(t *testing.T) {
	const rate, messages, size = 1_000, 20, 16_000
	bursts := level.Pick(1, 1, 3)
	_, ids := roster(t, 2)
	cfg := config(t, "seed", nil)
	cfg.timing, cfg.RelayFor = defaultTiming, ids
	seed := start(t, cfg).Addrs()[0]
	alice, bob := newTalker(t, private(t, "alice", ids, seed)), newTalker(t, private(t, "bob", ids, seed))
	time.Sleep(time.Minute)
	var now protocols.Time
	downs := 0
	for want := messages; want <= bursts*messages; want += messages {
		for i := range messages {
			p, body := []protocols.Protocol{protocols.Log, protocols.Module}[i%2], make([]byte, size)
			alice.machine.Send(now, protocols.Envelope{To: bob.ID(), Protocol: p, Body: body})
			bob.machine.Send(now, protocols.Envelope{To: alice.ID(), Protocol: p, Body: body})
		}
		for end := now + 10*messages*size*1000/rate; alice.received != want || bob.received != want; now += 250 {
			if now > end {
				t.Fatalf("%d and %d messages have arrived, want %d", alice.received, bob.received, want)
			}
			internetOf(t).Throttle(rate) // new connections too
			time.Sleep(250 * time.Millisecond)
			downs += alice.downs(bob.node)
			alice.step(now)
			bob.step(now)
		}
	}
	t.Logf("all messages have arrived after %d s and %d drops", now/1000, downs)
	internetOf(t).Forget()
}

func fillThinLine(t *testing.T, isRelayed, isMutual bool) {
	virtually(t, func(t *testing.T) {
		const rate = 1_000 // 1 Mbit/s shared by 125 peers
		bursts, frames := 1, 60
		if isRelayed && isMutual {
			bursts, frames = level.Pick(3, 3, 8), 7 // More than half of the circuit's window can silence it.
		}
		_, ids := roster(t, 2)
		run := func(cfg Config) *node {
			cfg.timing, cfg.RelayFor = defaultTiming, ids
			return start(t, cfg)
		}
		var alice, seed *node
		if isRelayed {
			seed = run(config(t, "seed", nil))
			alice = run(private(t, "alice", ids, seed.Addrs()[0]))
		} else {
			alice = run(config(t, "alice", ids))
			seed = alice
		}
		bob := run(private(t, "bob", ids, seed.Addrs()[0]))
		time.Sleep(time.Minute)
		internetOf(t).Throttle(rate) // only now, so that the time-outs are those of a fast line
		body, receivers := make([]byte, 16_000), []*node{bob}
		if isMutual {
			receivers = append(receivers, alice)
		}
		for range bursts {
			for i := range frames {
				p := Channels()[i%3]
				alice.Send(bob.ID(), p, body)
				if isMutual {
					bob.Send(alice.ID(), p, body)
				}
			}
			time.Sleep(time.Duration(2*frames*len(body)) * time.Second / rate)
		}
		if downs := alice.downs(bob) + bob.downs(alice); downs > 0 {
			t.Fatalf("a member was down %d times, want never:%s", downs, describe(alice.Peers()))
		}
		for _, n := range receivers {
			if got := n.frames(); got != bursts*frames {
				t.Errorf("%d frames have arrived, want %d", got, bursts*frames)
			}
		}
		internetOf(t).Forget()
		alice.Send(bob.ID(), protocols.Log, body)
		time.Sleep(20 * time.Second)
		if alice.downs(bob) == 0 {
			t.Error("a dead line is still up")
		}
	})
}

// A member that sends keep-alives, reads no gossip and never answers holds a round of gossip for maxPongWait, and the
// connection for maxUnanswered.
func TestKeepAlivesAloneDoNotKeepAConnection(t *testing.T) {
	virtually(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		cfg := config(t, "alice", ids)
		cfg.timing = defaultTiming
		alice, bob := start(t, cfg), nonMember(t, "bob")
		bob.SetStreamHandler(gossipID, func(network.Stream) {})
		bob.SetStreamHandler(heartbeatID, func(s network.Stream) {
			io.Copy(io.Discard, s)
			s.Reset()
		})
		keepAlive := encodePing([instanceSize]byte{1}, 0)
		s, begin := open(t, bob, alice, heartbeatID, keepAlive), time.Now()
		isUpAt := func(d time.Duration) bool {
			for ; time.Since(begin) < d; time.Sleep(5 * time.Second) {
				s.Write(keepAlive)
			}
			return alice.Peers()[0].Up
		}
		alice.awaitUp(ids...)
		alice.sendGossip(bob.ID(), [][]byte{make([]byte, 1<<20)}) // more than a stream's window
		if !isUpAt(maxUnanswered - time.Minute) {
			t.Fatal("bob is down before maxUnanswered")
		}
		for _, s := range alice.host.Network().ConnsToPeer(bob.ID())[0].GetStreams() {
			if s.Protocol() == gossipID && time.Since(s.Stat().Opened) > 2*maxPongWait {
				t.Error("a round of gossip still waits")
			}
		}
		if isUpAt(maxUnanswered + time.Minute) {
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
	virtually(t, func(t *testing.T) {
		s := &lateStream{expiring: make(chan struct{})}
		out := outbound{h: &Host{timing: defaultTiming}, l: newLink("bob", nil), s: s}
		if err := out.writeAll(t.Context(), []byte("x")); err != nil || !s.isExpired.Load() {
			t.Errorf("writeAll = %v, want nil after its watcher has ended", err)
		}
		time.Sleep(time.Minute)
	})
}

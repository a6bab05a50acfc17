package p2p

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"github.com/frostfed/frostfed/protocols"
)

func TestProbeReportsTheClockOffset(t *testing.T) {
	virtually(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		late := config(t, "bob", ids)
		late.clock = func() time.Time { return time.Now().Add(-90 * time.Second) }
		bob := start(t, late)
		alice := start(t, config(t, "alice", ids, bob.Addrs()[0]))
		alice.awaitUp(ids[1])
		bob.awaitUp(ids[0])
		for _, c := range []struct {
			from, to *node
			want     time.Duration
		}{{alice, bob, -90 * time.Second}, {bob, alice, 90 * time.Second}} {
			rtt, ahead, err := c.from.Probe(deadline(t), c.to.ID())
			// The protocol truncates the time to milliseconds.
			if off := ahead - c.want; err != nil || rtt <= 0 || off > rtt || off < -rtt-time.Millisecond {
				t.Errorf("ahead by %v, want %v; round trip %v, %v", ahead, c.want, rtt, err)
			}
		}
		if _, _, err := alice.Probe(deadline(t), protocols.NodeID(ids[2])); !errors.Is(err, errDown) {
			t.Errorf("a member that is away: %v", err)
		}
		_, mallory := key(t, "mallory")
		if _, _, err := alice.Probe(deadline(t), protocols.NodeID(mallory)); !errors.Is(err, ErrNotMember) {
			t.Errorf("a non-member: %v", err)
		}
	})
}

// A non-member gets no response. An absurd time is reported as a large offset, and a truncated response is an error.
func TestProbeHostile(t *testing.T) {
	virtually(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		mallory := nonMember(t, "mallory")
		if err := mallory.Connect(deadline(t), info(t, alice)); err != nil {
			t.Fatal(err)
		}
		s, err := mallory.NewStream(deadline(t), info(t, alice).ID, clockID)
		if err == nil {
			_, err = s.Read(make([]byte, 1))
		}
		if err == nil {
			t.Error("a non-member was answered")
		}

		bob := nonMember(t, "bob")
		answer := make(chan []byte, 1)
		bob.SetStreamHandler(clockID, func(s network.Stream) {
			s.Write(<-answer)
			s.Close()
		})
		if err := bob.Connect(deadline(t), info(t, alice)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "bob is connected", func() bool { return alice.paths.Connected(ids[1]) })
		answer <- []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
		if _, ahead, err := alice.Probe(deadline(t), protocols.NodeID(ids[1])); err != nil || ahead < 1000*time.Hour {
			t.Errorf("ahead by %v, %v", ahead, err)
		}
		answer <- []byte{1, 2, 3}
		if _, _, err := alice.Probe(deadline(t), protocols.NodeID(ids[1])); err == nil {
			t.Error("half an answer was taken")
		}
	})
}

// Any API token with read access can request probes, so probes must not use up the streams to a member.
func TestConcurrentProbesTakeOneStream(t *testing.T) {
	virtually(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bob, addrs := puppet(t, "bob", true)
		var streams atomic.Int32
		answer := make(chan struct{})
		bob.SetStreamHandler(clockID, func(s network.Stream) {
			streams.Add(1)
			<-answer
			_, _ = s.Write(encodeClock(time.Now()))
			_ = s.Close()
		})
		alice := start(t, config(t, "alice", ids, addrs...))
		alice.awaitUp(ids...)
		const calls = 128
		results := make(chan error, calls)
		for range calls {
			go func() {
				_, _, err := alice.Probe(t.Context(), protocols.NodeID(bob.ID()))
				results <- err
			}()
		}
		synctest.Wait()
		close(answer)
		var failed []error
		for range calls {
			if err := <-results; err != nil {
				failed = append(failed, err)
			}
		}
		if len(failed) > 0 || streams.Load() != 1 {
			t.Errorf("%d probes at once took %d streams, and %d failed (%v); want 1 stream and no failure",
				calls, streams.Load(), len(failed), failed[:min(1, len(failed))])
		}
	})
}

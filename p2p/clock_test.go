package p2p

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
)

func TestClockIsReportedOnceAndAfterEachJump(t *testing.T) {
	virtually(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bob, addrs := puppet(t, "bob", false)
		skews := make(chan time.Duration)
		defer close(skews)
		bob.SetStreamHandler(heartbeatID, func(s network.Stream) {
			var ping [pingSize]byte
			for skew := range skews {
				io.ReadFull(s, ping[:])
				s.Write(encodePong(ping, statusOK, time.Now().Add(skew)))
			}
		})
		alice := start(t, config(t, "alice", ids, addrs...))
		for _, skew := range []time.Duration{0, 0, time.Hour, time.Hour, 0, 0, 0} {
			skews <- skew
		}
		synctest.Wait()
		alice.mu.Lock()
		defer alice.mu.Unlock()
		var got []time.Duration
		for _, e := range alice.seen {
			if c, ok := e.(PeerClock); ok {
				got = append(got, time.UnixMilli(c.Date).Sub(c.At).Round(time.Second))
			}
		}
		if want := []time.Duration{0, time.Hour, 0}; !slices.Equal(got, want) {
			t.Errorf("reported skews = %v, want %v", got, want)
		}
	})
}

func TestClockIsReportedOnEachConnectionUnlessDelayed(t *testing.T) {
	h, l := new(Host), newLink("bob", nil)
	for _, c := range []struct {
		epoch uint64
		rtt   time.Duration
		want  int
	}{{0, 0, 0}, {1, maxClockRoundTrip + 1, 0}, {1, 0, 1}, {1, 0, 1}, {2, 0, 2}} {
		l.reported, l.rtt = c.epoch, c.rtt
		h.noteClock(t.Context(), l, 1, time.UnixMilli(1))
		if len(l.inbox) != c.want {
			t.Fatalf("%d events after %+v", len(l.inbox), c)
		}
	}
}

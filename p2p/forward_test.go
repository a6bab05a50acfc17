//nolint:forbidigo // time.Sleep only moves the clock of synctest
package p2p

import (
	"bytes"
	"crypto/ed25519"
	"slices"
	"testing"
	"time"

	"github.com/frostfed/frostfed/protocols"
	attacks "github.com/frostfed/frostfed/test/testutil/flood"
)

// newSources returns three sources of overlay frames, which have one roster.
func newSources() []attacks.Source {
	sources := make([]attacks.Source, 3)
	members := make([]protocols.NodeID, len(sources))
	for i := range sources {
		key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(i)}, ed25519.SeedSize))
		members[i] = protocols.IDOf(key.Public().(ed25519.PublicKey))
		sources[i] = attacks.Source{Identity: key, Members: members}
	}
	return sources
}

func (n *node) hasFrame(body []byte) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(n.seen, func(e Event) bool {
		f, ok := e.(Frame)
		return ok && bytes.Equal(f.Body, body)
	})
}

// Alice forwards to bob all that one faulty source may send. Neither her own frames nor those of another source wait
// long behind that, and a fast link carries all of it, however distant bob is.
func TestForwardedFramesCrowdNobodyOut(t *testing.T) {
	tests := []struct {
		name       string
		rate       int // in bytes per second
		oneWay     time.Duration
		carriesAll bool
	}{
		{name: "thin", rate: 20_000, oneWay: 100 * time.Millisecond},
		{name: "fast", rate: 12_500_000, oneWay: 100 * time.Millisecond, carriesAll: true},
		{name: "fast and distant", rate: 12_500_000, oneWay: 400 * time.Millisecond, carriesAll: true},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				internetOf(t).Delay = test.oneWay
				_, ids := roster(t, 2)
				cfg := config(t, "alice", ids)
				cfg.timing = defaultTiming
				alice := start(t, cfg)
				cfg = private(t, "bob", ids, alice.Addrs()[0])
				cfg.timing = defaultTiming
				bob := start(t, cfg)
				time.Sleep(time.Minute)
				internetOf(t).Throttle(test.rate)

				const frames = 200
				sources := newSources()
				junk := sources[0].Next(attacks.Floods).Body
				for range frames {
					alice.Send(bob.ID(), protocols.Overlay, junk)
					time.Sleep(attacks.Interval * time.Millisecond)
				}

				own := []byte("vote")
				forwarded := sources[1].Next(attacks.Floods).Body
				small := sources[2].Next(attacks.LinkStates).Body
				alice.Send(bob.ID(), protocols.Log, own)
				alice.Send(bob.ID(), protocols.Overlay, forwarded)
				alice.Send(bob.ID(), protocols.Overlay, small)

				time.Sleep(time.Second)
				if !bob.hasFrame(own) {
					t.Error("alice's own frame has not arrived after 1 s")
				}
				if !bob.hasFrame(small) {
					t.Error("an honest source's small frame has not arrived after 1 s")
				}
				time.Sleep(2 * time.Second)
				if !bob.hasFrame(forwarded) {
					t.Error("an honest source's large frame has not arrived after 3 s")
				}
				if got := bob.frames(); test.carriesAll && got != frames+3 {
					t.Errorf("%d frames have arrived, want all %d", got, frames+3)
				}

				time.Sleep(12 * time.Second)
				before := bob.frames()
				time.Sleep(5 * time.Second)
				if late := bob.frames() - before; late > 0 {
					t.Errorf("%d frames arrive over 15 s after the flood, want none", late)
				}
			})
		})
	}
}

// Bob has seen two processes with alice's identity. The many pings that pace a flood must not pass for a long time in
// which only one process ran, or he would withdraw his warning before a heartbeat has fetched it.
func TestFloodDoesNotHideASecondProcess(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		cfg := config(t, "alice", ids)
		cfg.timing = defaultTiming
		alice := start(t, cfg)
		bob := start(t, private(t, "bob", ids, alice.Addrs()[0]))
		alice.awaitUp(ids...)
		time.Sleep(time.Second)

		witness := bob.link(alice.self)
		for range cloneReappearances {
			witness.observe([instanceSize]byte{1})
			witness.observe(alice.instance)
		}
		for range stableRun {
			alice.awaitWindow(t.Context(), alice.link(bob.self))
		}

		if status, _ := witness.observe(alice.instance); status != statusCloned {
			t.Error("bob no longer warns of the second process")
		}
	})
}

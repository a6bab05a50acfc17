//nolint:forbidigo // time.Sleep only moves the clock of synctest
package p2p

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	attacks "github.com/frostfed/frostfed/internal/testutil/flood"
	"github.com/frostfed/frostfed/protocols"
)

// newSources returns three sources of overlay frames that share a roster.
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

// Alice forwards as much to Bob as one faulty source is allowed to send. That doesn't delay her own frames or another
// source's for long, and a fast link carries all of it, even with high latency.
func TestForwardedFramesDoNotStarveOthers(t *testing.T) {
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
				alice, bob := startIdlePair(t)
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
					t.Error("alice's own frame did not arrive within 1 s")
				}
				if !bob.hasFrame(small) {
					t.Error("an honest source's small frame did not arrive within 1 s")
				}
				time.Sleep(2 * time.Second)
				if !bob.hasFrame(forwarded) {
					t.Error("an honest source's large frame did not arrive within 3 s")
				}
				if got := bob.frames(); test.carriesAll && got != frames+3 {
					t.Errorf("%d frames arrived, want all %d", got, frames+3)
				}

				time.Sleep(12 * time.Second)
				before := bob.frames()
				time.Sleep(5 * time.Second)
				if late := bob.frames() - before; late > 0 {
					t.Errorf("%d frames arrived more than 15 s after the flood, want none", late)
				}
			})
		})
	}
}

// startIdlePair connects alice and bob with production timing, and lets them measure the idle link.
func startIdlePair(t *testing.T) (alice, bob *node) {
	_, ids := roster(t, 2)
	cfg := config(t, "alice", ids)
	cfg.timing = defaultTiming
	alice = start(t, cfg)
	cfg = private(t, "bob", ids, alice.Addrs()[0])
	cfg.timing = defaultTiming
	bob = start(t, cfg)
	time.Sleep(time.Minute)
	return alice, bob
}

// offer has a node forward 99 kB/s for a while, and returns the rate that arrived during that time, in kB/s.
func offer(from, to *node, duration time.Duration) int {
	const offeredRate = 99_000
	frame := newSources()[0].Next(attacks.Floods).Body
	before := to.frames()
	for begin := time.Now(); time.Since(begin) < duration; {
		from.Send(to.ID(), protocols.Overlay, frame)
		time.Sleep(time.Duration(len(frame)) * time.Second / offeredRate)
	}
	return (to.frames() - before) * len(frame) / int(duration.Milliseconds())
}

// The round trip of a 10 Mbit/s link grows by a second, for reasons that have nothing to do with alice's traffic.
func TestForwardingKeepsUpUnderBufferbloat(t *testing.T) {
	tests := []struct {
		name       string
		busyBefore time.Duration // how long alice forwards before the delay appears
		idleAfter  time.Duration // how long the link is idle after that
	}{
		{name: "starts while idle", idleAfter: time.Minute},
		{name: "starts mid-stream", busyBefore: 5 * time.Second},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				alice, bob := startIdlePair(t)
				internet := internetOf(t)
				internet.Throttle(1_250_000)
				if test.busyBefore > 0 {
					offer(alice, bob, test.busyBefore)
				}

				internet.SetDelay(internet.Delay + time.Second/2)
				time.Sleep(test.idleAfter)
				rate := offer(alice, bob, time.Minute)

				t.Logf("forwarded %d kB/s", rate)
				if rate < 80 {
					t.Error("want at least 80 kB/s")
				}
			})
		})
	}
}

// On a thin link, alice's own messages should wait behind at most one forwarded frame, which takes about 620 ms. None
// of these situations may trick her pacer into a larger window.
func TestFloodDelaysOwnMessagesByOneFrame(t *testing.T) {
	tests := []struct {
		name    string
		prepare func(t *testing.T, alice, bob *node)
	}{
		{name: "plain flood", prepare: func(*testing.T, *node, *node) {}},
		{name: "after an upload", prepare: func(_ *testing.T, alice, bob *node) {
			for range 10 {
				alice.Send(bob.ID(), protocols.Echo, make([]byte, 20_000))
			}
			time.Sleep(11 * time.Second)
		}},
		{name: "after bufferbloat", prepare: func(t *testing.T, alice, bob *node) {
			internet := internetOf(t)
			internet.SetDelay(internet.Delay + time.Second/2)
			offer(alice, bob, 10*time.Second)
			internet.SetDelay(internet.Delay)
			time.Sleep(time.Second)
		}},
		{name: "flood in both directions", prepare: func(t *testing.T, alice, bob *node) {
			var flood sync.WaitGroup
			flood.Go(func() { offer(bob, alice, 20*time.Second) })
			t.Cleanup(flood.Wait)
		}},
		{name: "neighbor delays its pongs", prepare: func(t *testing.T, _, bob *node) {
			bob.host.SetStreamHandler(heartbeatID, func(s network.Stream) {
				defer s.Close()
				var ping [pingSize]byte
				if _, err := io.ReadFull(s, ping[:]); err != nil {
					return
				}
				select {
				case <-time.After(1500 * time.Millisecond):
					s.Write(encodePong(ping, statusOK, time.Now()))
				case <-t.Context().Done():
				}
			})
		}},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				alice, bob := startIdlePair(t)
				internetOf(t).Throttle(20_000)
				test.prepare(t, alice, bob)

				var flood sync.WaitGroup
				defer flood.Wait()
				flood.Go(func() { offer(alice, bob, 20*time.Second) })

				const limit = 700 * time.Millisecond
				for i := range 100 {
					vote := fmt.Appendf(nil, "vote %d", i)
					alice.Send(bob.ID(), protocols.Log, vote)
					flood.Go(func() {
						time.Sleep(limit)
						if !bob.hasFrame(vote) {
							t.Errorf("%s took more than %v", vote, limit)
						}
					})
					time.Sleep(200 * time.Millisecond)
				}
			})
		})
	}
}

// Bob has seen two processes with Alice's identity. He must not mistake the many pings that pace a flood for a long
// period with only one process, or he'd withdraw his warning before a heartbeat picked it up.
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

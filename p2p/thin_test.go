//nolint:forbidigo // time.Sleep only moves the clock of synctest
package p2p

import (
	"testing"
	"time"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/testutil/level"
)

// Two members fill a thin line in both directions, so that heartbeats and the updates of windows wait behind frames. No
// time-out may end a stream or the connection while frames arrive.
func TestThinLineLosesNothing(t *testing.T) {
	t.Run("direct", func(t *testing.T) { fillThinLine(t, false) })
	t.Run("relayed", func(t *testing.T) {
		level.Need(t, level.CI)
		fillThinLine(t, true)
	})
}

func fillThinLine(t *testing.T, isRelayed bool) {
	virtually(t, func(t *testing.T) {
		const rate, frames = 4_000, 40 // 1 Mbit/s shared by 30 peers
		internetOf(t).rate = rate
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
		body := make([]byte, 16_000)
		for range frames {
			alice.Send(bob.ID(), protocols.Log, body)
			bob.Send(alice.ID(), protocols.Log, body)
		}
		time.Sleep(2 * frames * time.Duration(len(body)) * time.Second / rate)
		if downs := alice.downs(bob) + bob.downs(alice); downs > 0 {
			t.Fatalf("a member was down %d times, want never:%s", downs, describe(alice.Peers()))
		}
		for _, n := range []*node{alice, bob} {
			n.await("arrival of each frame once", func(events []Event) bool {
				count := 0
				for _, e := range events {
					if _, ok := e.(Frame); ok {
						count++
					}
				}
				return count == frames
			})
		}
	})
}

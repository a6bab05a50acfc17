//nolint:forbidigo // time.Sleep only moves the clock of synctest
package p2p

import (
	"testing"
	"time"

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
}

func fillThinLine(t *testing.T, isRelayed, isMutual bool) {
	virtually(t, func(t *testing.T) {
		const rate, frames = 1_000, 60 // 1 Mbit/s shared by 125 peers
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
		internetOf(t).throttle(rate) // only now, so that the time-outs are those of a fast line
		body, receivers := make([]byte, 16_000), []*node{bob}
		if isMutual {
			receivers = append(receivers, alice)
		}
		for i := range frames {
			p := Channels()[i%3]
			if isRelayed && isMutual {
				p = protocols.Log // More would fill the circuit's own window in both directions, which silences it.
			}
			if alice.Send(bob.ID(), p, body); isMutual {
				bob.Send(alice.ID(), p, body)
			}
		}
		time.Sleep(2 * frames * time.Duration(len(body)) * time.Second / rate)
		if downs := alice.downs(bob) + bob.downs(alice); downs > 0 {
			t.Fatalf("a member was down %d times, want never:%s", downs, describe(alice.Peers()))
		}
		for _, n := range receivers {
			if got := n.frames(); got != frames {
				t.Errorf("%d frames have arrived, want %d", got, frames)
			}
		}
		internetOf(t).forget()
		alice.Send(bob.ID(), protocols.Log, body)
		if time.Sleep(20 * time.Second); alice.downs(bob) == 0 {
			t.Error("a dead line is still up")
		}
	})
}

package speed

import (
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/testutil/bounds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// frameOverhead is the most that package p2p and the layers below it add to a small frame, in bytes: the frame, yamux,
// Noise, TCP and IP headers, a TCP acknowledgement, and one heartbeat that the frame triggers early.
const frameOverhead = 4 + 12 + 18 + 52 + 52 + 293

// TestIdleCoreIsNearlySilent counts link states, idle members' commands, and everything sent to dead members. Package
// p2p tests the rest of an idle member's traffic.
func TestIdleCoreIsNearlySilent(t *testing.T) {
	level.Need(t, level.CI)
	n := 4
	span := 60 * minute
	if level.AtLeast(level.Long) {
		n = 16
		span = 6 * 60 * minute // an idle member sends a command every six hours
	}

	f := newFederation(t, n, 1, core.Tuning{})
	sent := 0
	f.Send = func(from, to int, e protocols.Envelope) {
		sent += len(e.Body) + frameOverhead
		f.send(from, to, e)
	}

	check := func(what string) {
		f.Run(10 * minute)
		sent = 0
		f.Run(span)
		got := sent * int(24*60*minute/span) / len(f.living())
		most := bounds.IdleCore * (n - 1) / 15
		t.Logf("%d members, %s: a member sends %.1f MB a day", n, what, float64(got)/1e6)
		if got > most {
			t.Errorf("%d members, %s: a member sends %d bytes a day, want at most %d", n, what, got, most)
		}
	}

	check("all up")
	f.kill(f.living()[:protocols.MaxFaulty(n)])
	check("f down")
}

package acked

import (
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// newLinkedPair connects Alice and Bob by a direct link that carries rate bytes a second in each direction.
func newLinkedPair(t *testing.T, rate int) *pair {
	p := newPair(t)
	p.alice.LinkUp(p.Now, "bob")
	p.bob.LinkUp(p.Now, "alice")
	var freeAt [2]protocols.Time
	send := p.Send
	p.Send = func(from, to int, e protocols.Envelope) {
		freeAt[from] = max(freeAt[from], p.Now) + 1 + protocols.Time(1_000*len(e.Body)/rate)
		send(from, to, e)
	}
	p.Delay = func(from, _ int) protocols.Time { return freeAt[from] - p.Now }
	return p
}

// TestEachByteCrossesAWorkingLinkOnce checks rule timing-4 on links so slow that acknowledgements wait for minutes
// behind the data of the other direction. Stalled would make the protocols above send their messages again.
func TestEachByteCrossesAWorkingLinkOnce(t *testing.T) {
	for _, rate := range []int{2_000, 10_000, 125_000} {
		p := newLinkedPair(t, rate)
		p.send(p.alice, "bob", make([]byte, MaxMessage))
		p.send(p.bob, "alice", make([]byte, MaxMessage))
		p.Run(protocols.Time(1_200 * (MaxMessage / rate)))
		for _, id := range members[:2] {
			if events := p.events[id]; len(events) != 1 || len(bodies(events)) != 1 || p.resent != 0 {
				t.Errorf("%d B/s: %s has %d events with %d messages, and %d frames were resent; want only the message",
					rate, id, len(events), len(bodies(events)), p.resent)
			}
		}
	}
}

// TestDirectLinkResendsOnlyWhatWasLost checks rule timing-4 for every pattern of losses among the first eight frames,
// whether data, acknowledgements, polls or reports. The link is so slow that several polls are in flight at the same
// time.
func TestDirectLinkResendsOnlyWhatWasLost(t *testing.T) {
	for losses := range 1 << 8 {
		p := newLinkedPair(t, 4_000)
		lost := 0
		p.drop = func(_ protocols.NodeID, f frame) bool {
			isLost := losses>>(p.frames-1)&1 == 1
			if isLost && f.hasSegments() {
				lost++
			}
			return isLost
		}

		p.send(p.alice, "bob", make([]byte, fillBytes)) // two frames
		p.Run(8 * resendMax)
		if got := len(bodies(p.events["bob"])); got != 1 || p.resent != lost || p.alice.Deadline() != protocols.Never {
			t.Fatalf("losses %08b: %d messages, %d frames resent, deadline %d; want 1, %d and none",
				losses, got, p.resent, p.alice.Deadline(), lost)
		}
	}
}

// TestReportedLossesDoNotEndTheBackoff checks rule timing-4. Otherwise a peer that answers every poll but never
// acknowledges could trigger a whole window of retransmissions every second, forever.
func TestReportedLossesDoNotEndTheBackoff(t *testing.T) {
	for _, isBusy := range []bool{false, true} {
		p := newLinkedPair(t, 125_000)
		p.drop = func(_ protocols.NodeID, f frame) bool { return f.hasSegments() && f.segments[0].data[0] == 'x' }
		p.send(p.alice, "bob", []byte("x"))
		for range 20 * resendMax / resendMin {
			p.Run(resendMin / 2)
			if isBusy {
				p.alice.Send(p.Now, "bob", protocols.Module, []byte("y"))
			}
		}
		if p.resent < 10 || p.resent > 15 {
			t.Errorf("another stream is busy: %t; the frame was resent %d times, want 10 to 15", isBusy, p.resent)
		}
	}
}

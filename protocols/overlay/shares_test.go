package overlay

import (
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// Two destinations draw all that they can, every millisecond. The third still gets a frame far above the burst as soon
// as its share has paid for it, although it also sends small frames.
func TestEachDestinationGetsItsShare(t *testing.T) {
	const rate, burst, large, limit = 2_000, 6_000, 100_000, 3 * 100_000 / 2
	for victim := range uint16(3) {
		s, spent := newShares(rate, burst, 3), int64(0)
		for now := protocols.Time(0); !s.take(now, victim, large, large); now++ {
			for to := range uint16(3) {
				if s.take(now, to, 10, 20) {
					spent += 10
				}
			}
			if now > limit || spent > burst+rate*int64(now)/1000 {
				t.Fatalf("destination %d still waits at %d ms, and %d bytes are spent", victim, now, spent)
			}
		}
	}
}

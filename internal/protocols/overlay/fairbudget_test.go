package overlay

import (
	"testing"

	"github.com/frostfed/frostfed/protocols"
)

// Two destinations use as much as they can every millisecond. The third still gets a frame far larger than the burst as
// soon as its share has paid for it, even though it also sends small frames.
func TestEachDestinationGetsItsShare(t *testing.T) {
	const (
		rate  = 2_000
		burst = 6_000
		large = 100_000
		limit = 3 * large * 1000 / rate // the milliseconds in which a third of the rate pays for the large frame
	)
	for victim := range uint16(3) {
		s := newFairBudget(rate, burst, 3)
		var spent int64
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

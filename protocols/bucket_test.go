package protocols

import (
	"testing"

	"pgregory.net/rapid"

	_ "github.com/frostfed/frostfed/internal/testutil/fixed"
)

// A bucket never grants more than its rate allows, and loses no tokens to rounding.
func TestBucket(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const burst, rate = 5000, 700
		b := Bucket{Rate: rate, Burst: burst}
		var now, taken int64
		for range 200 {
			now += rapid.Int64Range(0, 3000).Draw(t, "wait")
			n := rapid.Int64Range(1, burst).Draw(t, "n")
			before := b
			left := before.Left(Time(now))

			ok := b.Take(Time(now), n)
			if ok != (left >= n) {
				t.Fatalf("Take(%d) with %d tokens left = %v, want true exactly if enough are left", n, left, ok)
			}
			if ok {
				taken += n
			} else if at := b.When(n); before.Left(at-1) >= n || before.Left(at) < n {
				t.Fatalf("When(%d) = %d, want the first time with that many tokens", n, at)
			}

			if taken*1000 > burst*1000+now*rate {
				t.Fatalf("took %d tokens in %d ms, more than the rate allows", taken, now)
			}
			if left < 0 || left > burst {
				t.Fatalf("Left = %d, want 0 to %d", left, burst)
			}
		}

		const muchLater = 1 << 60
		if left := b.Left(muchLater); left != burst {
			t.Fatalf("Left after a long time = %d, want %d", left, burst)
		}

		b.Spend(muchLater, burst+10)
		if left := b.Left(muchLater); left != -10 {
			t.Fatalf("Left = %d, want -10", left)
		}
	})
}

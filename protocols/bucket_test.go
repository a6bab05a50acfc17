package protocols

import (
	"testing"

	"pgregory.net/rapid"

	_ "github.com/frostfed/frostfed/test/testutil/fixed"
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
			had := b
			left := had.Left(Time(now))
			if ok := b.Take(Time(now), n); ok != (left >= n) {
				t.Fatalf("Take(%d) with %d tokens left = %v, want true exactly if enough are left", n, left, ok)
			} else if ok {
				taken += n
			} else if at := b.When(n); had.Left(at-1) >= n || had.Left(at) < n {
				t.Fatalf("at %d there are not %d for the first time", at, n)
			}
			if taken*1000 > burst*1000+now*rate {
				t.Fatalf("%d taken in %d ms", taken, now)
			}
			if left < 0 || left > burst {
				t.Fatal(left)
			}
		}
		if b.Left(1<<60) != burst {
			t.Fatal("not full after a long time")
		}
		b.Spend(1<<60, burst+10)
		if left := b.Left(1 << 60); left != -10 {
			t.Fatalf("Left = %d, want -10", left)
		}
	})
}

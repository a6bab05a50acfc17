// Package alloc checks how much memory code allocates for untrusted input. It detects decoders that allocate from a
// length prefix before they have seen that many bytes.
package alloc

import (
	"math"
	"runtime/metrics"
	"testing"
)

// Limit fails the test if f allocates more than input*perByte + fixed bytes, where input is the length of f's input.
// Memory that is later freed counts too.
//
// The measurement is noisy, because the runtime accounts for small objects by span and other goroutines allocate as
// well. Limit therefore raises fixed to at least slack, and runs f up to attempts times before failing. f must do the
// same work each time.
func Limit(t testing.TB, input, perByte, fixed int, f func()) {
	t.Helper()
	limit := uint64(perByte*input + max(fixed, slack))
	least := uint64(math.MaxUint64)
	for range attempts {
		before := allocated()
		f()
		least = min(least, allocated()-before)
		if least <= limit {
			return
		}
	}
	t.Errorf("%d bytes of input allocated %d bytes, want at most %d", input, least, limit)
}

const (
	slack    = 128 << 10
	attempts = 5
)

func allocated() uint64 {
	s := [1]metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(s[:])
	return s[0].Value.Uint64()
}

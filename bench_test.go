package frostfed_test

import (
	"runtime"
	"testing"

	"github.com/frostfed/frostfed/frostfedtest"
)

// BenchmarkSign measures Key.Sign in real time. Four members run in this process, with TCP and their own databases.
// Package test/sim/speed counts round trips instead.
func BenchmarkSign(b *testing.B) {
	key := frostfedtest.NewCluster(b, 4).Key("benchmark")
	message := make([]byte, 32) // Each call is a new request, and gets a new signature.
	sign := func(b *testing.B) {
		if _, err := key.Sign(b.Context(), message); err != nil {
			b.Error(err)
		}
	}
	b.Run("sequential", func(b *testing.B) {
		for b.Loop() {
			sign(b)
		}
	})
	b.Run("parallel", func(b *testing.B) {
		b.SetParallelism(max(1, 32/runtime.GOMAXPROCS(0))) // 32 callers
		b.RunParallel(func(pb *testing.PB) {
			for pb.Next() {
				sign(b)
			}
		})
	})
}

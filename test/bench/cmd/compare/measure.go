package main

import (
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/frostfed/frostfed/test/bench"
)

// subject is one implementation under measurement.
type subject struct {
	bench.Case
	round  bench.Round
	count  int       // operations per round
	times  []float64 // µs per operation, by round
	allocs uint64    // per operation; 0 if the case runs in another process
}

// newSubject prepares a case, warms it up and works out how many operations fit in the time slice.
func newSubject(c bench.Case, slice time.Duration) (*subject, error) {
	s := &subject{Case: c, count: 1}
	if c.Measure == nil {
		var err error
		if s.round, err = c.Setup(); err != nil {
			return nil, fmt.Errorf("%s: %w", c.Name(), err)
		}
	}
	for {
		elapsed, err := s.run()
		if err != nil {
			return nil, err
		}
		if elapsed >= slice/2 || s.count >= 1<<16 {
			s.count = max(1, int(float64(s.count)*float64(slice)/float64(elapsed)))
			return s, nil
		}
		s.count *= 2
	}
}

// used returns the CPU time that this process has used so far, including garbage collection. Unlike wall time, it
// excludes time spent running other processes.
func used() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err) // cannot happen: both arguments are valid
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// run performs count operations and returns the CPU time they took.
func (s *subject) run() (time.Duration, error) {
	if s.Measure != nil {
		return s.Measure(s.count)
	}
	do, err := s.round(s.count)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", s.Name(), err)
	}
	runtime.GC() // don't charge the operation for garbage left by its setup
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	start := used()
	for range s.count {
		if err := do(); err != nil {
			return 0, fmt.Errorf("%s: %w", s.Name(), err)
		}
	}
	elapsed := used() - start
	runtime.ReadMemStats(&after)
	s.allocs = (after.Mallocs - before.Mallocs + uint64(s.count)/2) / uint64(s.count)
	return elapsed, nil
}

func (s *subject) measure() error {
	elapsed, err := s.run()
	if err != nil {
		return err
	}
	s.times = append(s.times, micros(elapsed)/float64(s.count))
	return nil
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// median returns the median of values, which must not be empty.
func median(values []float64) float64 {
	v := slices.Sorted(slices.Values(values))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// ratios compares the times of the same round, so that a disturbance affects both sides of a ratio.
func ratios(a, b []float64) []float64 {
	out := make([]float64, len(a))
	for i := range a {
		out[i] = a[i] / b[i]
	}
	return out
}

package lab

import (
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/protocols"
)

// clock is the simulated time of an experiment.
type clock struct{ drivetest.Clock[func()] }

// after schedules a function.
func (c *clock) after(delay protocols.Time, run func()) { c.Queue.Plan(c.Now+delay, run) }

// until advances the clock to the end, or until enough returns true. enough may be nil. next returns the earliest
// deadline of all machines, and the function that ticks that machine.
func (c *clock) until(end protocols.Time, enough func() bool, next func() (protocols.Time, func())) bool {
	if enough == nil {
		enough = func() bool { return false }
	}
	return c.Until(end, enough, next, func(run func()) { run() })
}

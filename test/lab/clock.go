package lab

import (
	"github.com/frostfed/frostfed/internal/drive"
	"github.com/frostfed/frostfed/protocols"
)

// clock is the time of an experiment.
type clock struct{ drive.Clock[func()] }

// after runs something later.
func (c *clock) after(delay protocols.Time, run func()) { c.Queue.Plan(c.Now+delay, run) }

// until lets time pass until the end, or until enough is true; nil: it never is. next returns the earliest deadline
// of all machines, and what ticks the one that has it.
func (c *clock) until(end protocols.Time, enough func() bool, next func() (protocols.Time, func())) bool {
	if enough == nil {
		enough = func() bool { return false }
	}
	return c.Until(end, enough, next, func(run func()) { run() })
}

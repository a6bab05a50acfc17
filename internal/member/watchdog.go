package member

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/frostfed/frostfed/internal/base/repeat"
)

// maxMissedTurns is the number of minutes in a row for which the loop may take no call. They are counted one by one, so
// a process that was suspended misses only one.
const maxMissedTurns = 5

// watchLoop stops the member if its loop is blocked, so that callers get an error instead of waiting for ever. It runs
// only beside an application's modules, which the loop calls directly.
func (m *Member) watchLoop() {
	for missed := 0; missed < maxMissedTurns; {
		ctx, cancel := context.WithTimeout(m.ctx, time.Minute)
		err := m.do(ctx, func(turn) error { return nil })
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			missed++
		} else if missed = 0; !repeat.Pause(m.ctx, time.Minute) {
			return
		}
	}
	m.fail(fmt.Errorf("%w: %s has blocked it for %d minutes; a module must be quick, and must not call the member",
		ErrHalted, blocker(), maxMissedTurns))
}

// ownFunction matches the names of the functions through which the loop reaches an application's module.
var ownFunction = regexp.MustCompile(`^(runtime\.|slices\.|maps\.|.*/frostfed/(internal|protocols|modules)[./])`)

// blocker returns the name of the foreign function that an event loop is in. It reads no arguments from the stacks,
// because they may be secret.
func blocker() string {
	stacks := make([]runtime.StackRecord, 2*runtime.NumGoroutine())
	n, _ := runtime.GoroutineProfile(stacks)
	for _, stack := range stacks[:min(n, len(stacks))] {
		outermost := ""
		for frames, more := runtime.CallersFrames(stack.Stack()), true; more; {
			var frame runtime.Frame
			frame, more = frames.Next()
			if !ownFunction.MatchString(frame.Function) {
				outermost = frame.Function
			} else if outermost != "" && strings.HasSuffix(frame.Function, "(*Member).loop") {
				return outermost
			}
		}
	}
	return "a function"
}

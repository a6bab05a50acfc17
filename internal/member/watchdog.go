package member

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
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
		ErrHalted, blocker(m.goroutine.Load()), maxMissedTurns))
}

// ownFunction matches the names of the functions through which the loop reaches an application's module.
var ownFunction = regexp.MustCompile(`^(runtime\.|slices\.|maps\.|.*/frostfed/(internal|protocols|modules)[./])`)

// goroutineName returns the beginning of the caller's stack trace, such as "goroutine 7 ".
func goroutineName() *string {
	name, _, _ := strings.Cut(string(debug.Stack()), "[")
	return &name
}

// blocker returns the outermost foreign function that a loop's goroutine is in. It omits the arguments, which may be
// secret.
func blocker(goroutine *string) string {
	all := make([]byte, 16<<20)
	name := "a function"
	for stack := range strings.SplitSeq(string(all[:runtime.Stack(all, true)]), "\n\n") {
		if goroutine == nil || !strings.HasPrefix(stack, *goroutine) {
			continue
		}
		stack, _, _ = strings.Cut(stack, "(*Member).loop")
		for _, call := range tracedCall.FindAllStringSubmatch(stack, -1) {
			if !ownFunction.MatchString(call[1]) {
				name = call[1]
			}
		}
	}
	return name
}

// tracedCall matches a function with its arguments in a stack trace.
var tracedCall = regexp.MustCompile(`(?m)^(\S+)\([^(\n]*\)$`)

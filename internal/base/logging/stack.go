package logging

import (
	"regexp"
	"runtime"
)

// maxStack is the size in bytes at which a stack trace is truncated.
const maxStack = 64 << 20

// callArguments matches the arguments in a stack trace's "pkg.Function(0x1, {0x2, 0x3?})" lines.
var callArguments = regexp.MustCompile(`(?m)\([^()\n]*\)$`)

// Stack is like [runtime.Stack], but omits the arguments of each call. Even if a function takes no secret, the runtime
// may print what an earlier call left in an argument's place.
func Stack(all bool) string {
	for size := 64 << 10; ; size *= 2 {
		trace := make([]byte, size)
		if n := runtime.Stack(trace, all); n < size || size >= maxStack {
			return callArguments.ReplaceAllString(string(trace[:n]), "(...)")
		}
	}
}

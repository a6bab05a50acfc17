package logging

import (
	"fmt"
	"log/slog"
)

// Catch calls f and returns its error. If f panics, Catch logs the stack trace and returns an error prefixed with what.
// Applications can't recover from panics in a library's goroutines, so the library has to.
func Catch(log *slog.Logger, what string, f func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("%s panicked: %v", what, value)
			log.Error("recovered from a panic", "err", err, "stack", Stack(false))
		}
	}()
	return f()
}

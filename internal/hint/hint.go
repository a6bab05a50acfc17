// Package hint has errors that also say what to do next. The hint is not part of the text, which
// may quote anything, so a program can print the two apart and in any order.
package hint

import (
	"errors"
	"fmt"
)

type hinted struct {
	error
	hint string
}

func (h *hinted) Unwrap() error { return h.error }

// New returns an error with a text and a hint.
func New(text, hint string) error { return &hinted{errors.New(text), hint} }

// Add returns err with a hint, which stands before those that err has.
func Add(err error, format string, args ...any) error {
	return &hinted{err, fmt.Sprintf(format, args...)}
}

// Of returns the hint of an error, or "".
func Of(err error) string {
	var h *hinted
	if errors.As(err, &h) {
		return h.hint
	}
	return ""
}

package hint

import (
	"errors"
	"fmt"
	"strings"

	"github.com/frostfed/frostfed/internal/base/xslices"
)

// problems is a list of independent errors, each of which may have its own hint.
type problems []error

func (p problems) Unwrap() []error { return p }

func (p problems) Error() string {
	return strings.Join(xslices.Map(p, error.Error), "; ")
}

// Join combines independent problems into one error, which Split can take apart again. It drops nil errors, flattens
// the results of earlier Join calls, and returns nil if nothing is left.
func Join(errs ...error) error {
	var all problems
	for _, err := range errs {
		all = append(all, Split(err)...)
	}
	switch len(all) {
	case 0:
		return nil
	case 1:
		return all[0]
	}
	return all
}

// Split returns the problems combined by Join, so each can be printed with its own hint. Any other error counts as a
// single problem. That includes a wrapped Join result, since splitting it would lose the context; use Wrap to add
// context instead.
func Split(err error) []error {
	if err == nil {
		return nil
	}
	if all, ok := err.(problems); ok { //nolint:errorlint // a wrapped list is deliberately one problem
		return all
	}
	return []error{err}
}

// Wrap applies wrap to each problem in err. It returns nil if err is nil.
func Wrap(err error, wrap func(error) error) error {
	return Join(xslices.Map(Split(err), wrap)...)
}

// Inline returns err with each problem's hint included in its message, for callers outside this module that can't
// access hints. It returns nil if err is nil.
func Inline(err error) error {
	return Wrap(err, func(problem error) error {
		if advice := Of(problem); advice != "" {
			return &inlined{problem, advice}
		}
		return problem
	})
}

// inlined is an error whose message ends with its hint.
type inlined struct {
	err  error
	hint string
}

func (i *inlined) Error() string { return fmt.Sprintf("%v (%s)", i.err, i.hint) }

func (i *inlined) Unwrap() error { return i.err }

// Message returns err's message without the hint added by Inline, for callers that display the hint separately.
func Message(err error) string {
	if i, ok := errors.AsType[*inlined](err); ok {
		return strings.Replace(err.Error(), i.Error(), Message(i.err), 1) // preserves any context added later
	}
	return err.Error()
}

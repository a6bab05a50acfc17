package hint

import (
	"fmt"
	"strings"
)

// problems is a list of independent errors, each of which may have its own hint.
type problems []error

func (p problems) Unwrap() []error { return p }

func (p problems) Error() string {
	texts := make([]string, len(p))
	for i, err := range p {
		texts[i] = err.Error()
	}
	return strings.Join(texts, "; ")
}

// Join returns one error for several independent problems, which Split takes apart again. It drops nil errors and
// flattens the results of earlier calls. It returns nil if no problem is left.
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

// Split returns the problems that Join put into err, so that each can be printed with its hint. Any other error is
// one problem. That includes a wrapped result of Join, whose context would be lost: use Wrap to add context.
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
	var all []error
	for _, problem := range Split(err) {
		all = append(all, wrap(problem))
	}
	return Join(all...)
}

// Inline returns err with the hint of each problem in its text. It is for callers outside this module, which cannot ask
// for hints. Inline returns nil if err is nil.
func Inline(err error) error {
	return Wrap(err, func(problem error) error {
		if advice := Of(problem); advice != "" {
			return fmt.Errorf("%w (%s)", problem, advice)
		}
		return problem
	})
}

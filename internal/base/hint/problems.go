package hint

import (
	"errors"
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
			return &inlined{problem, advice}
		}
		return problem
	})
}

// inlined is an error whose text ends with its hint.
type inlined struct {
	err  error
	hint string
}

func (i *inlined) Error() string { return fmt.Sprintf("%v (%s)", i.err, i.hint) }

func (i *inlined) Unwrap() error { return i.err }

// Message returns the text of err without the hint that Inline added, for callers that show the hint separately.
func Message(err error) string {
	if i, ok := errors.AsType[*inlined](err); ok {
		return strings.Replace(err.Error(), i.Error(), Message(i.err), 1) // keeps any context added since
	}
	return err.Error()
}

package bitcoin

import (
	"errors"
	"fmt"
	"strings"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// MaxListProblems is the number of problems after which ParseList stops reading.
const MaxListProblems = 50

// A ListError reports the problems in a payout file. It wraps the error for each one.
type ListError struct {
	File     string
	Problems []ListProblem // 1 to MaxListProblems, in file order
}

// A ListProblem is a single problem in a payout file.
type ListProblem struct {
	Line int // starts at 1; 0 if the problem applies to the whole file
	// Err wraps ErrAddress, ErrNetwork, ErrAmount, ErrDust, ErrDuplicatePayee, ErrNoPayees, ErrTooManyPayees, ErrRest
	// or ErrFormat.
	Err error
	Fix string // advice on how to correct the file; never empty
}

// Error returns a "FILE:LINE: cause: fix" line for each problem, plus a summary if there are several. The text always
// ends with ": " followed by Hint.
func (e *ListError) Error() string { return e.Message() + ": " + e.Hint() }

// Message returns the text of Error without the final hint, for callers that show Hint separately.
func (e *ListError) Message() string {
	var lines []string
	for _, p := range e.Problems {
		where := e.File
		if p.Line > 0 {
			where = fmt.Sprintf("%s:%d", e.File, p.Line)
		}
		if len(e.Problems) == 1 {
			return fmt.Sprintf("%s: %v", where, p.Err)
		}
		lines = append(lines, fmt.Sprintf("%s: %v: %s", where, p.Err, p.Fix))
	}

	summary := fmt.Sprintf("%s: %d problems", e.File, len(e.Problems))
	if len(e.Problems) == MaxListProblems {
		summary = fmt.Sprintf("%s: stopped reading after %d problems", e.File, MaxListProblems)
	}
	return strings.Join(append(lines, summary), "\n")
}

// Hint returns advice on how to correct the file.
func (e *ListError) Hint() string {
	if len(e.Problems) == 1 {
		return e.Problems[0].Fix
	}
	return "fix these lines and try again; the whole list must be valid"
}

// Unwrap returns each problem's error.
func (e *ListError) Unwrap() []error {
	return xslices.Map(e.Problems, func(p ListProblem) error { return p.Err })
}

// fixes lists the default advice for each kind of error, used when the error doesn't have its own hint.
var fixes = []struct {
	err error
	fix string
}{
	{ErrAddress, "confirm the address with the payee"},
	{ErrNetwork, "ask the payee for an address on this network"},
	{errZero, "remove the payee from the list"},
	{ErrAmount, "use whole satoshis, written in full; amounts must be positive and total at most 21 million BTC"},
	{ErrDust, "carry the amount over to a later list"},
	{ErrDuplicatePayee, "combine the amounts into one row"},
	{ErrRest, `use "rest" for only one address, and specify amounts for the others`},
	{ErrNoPayees, "add at least one payee"},
	{ErrTooManyPayees, "split the list"},
	{ErrFormat, `use CSV with the header "address,sats" or "address,btc", ` +
		`or JSON {"payouts":[{"address":"...","sats":1000}]}`},
}

// fixFor returns err's hint, falling back to the default advice for its kind.
func fixFor(err error) string {
	if fix := hint.Of(err); fix != "" {
		return fix
	}
	for _, f := range fixes {
		if errors.Is(err, f.err) {
			return f.fix
		}
	}
	return ""
}

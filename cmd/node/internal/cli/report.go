package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// A jsonError is the "error" field of the object that a failed command prints with --json. Every field is always
// present. docs/operations/reference.md documents it.
type jsonError struct {
	Reason    Reason `json:"reason"`
	Message   string `json:"message"`
	Hint      string `json:"hint"`
	RequestID string `json:"requestId"`
	Resource  string `json:"resource"`
	ExitCode  int    `json:"exitCode"`
}

// ShowReport is like [App.Show] for a command that can fail after printing its result, such as 'frostfed doctor'. With
// --json, v is held back until the command returns, so that the result and the error share one object.
func (a *App) ShowReport(v any, human func(w io.Writer)) error {
	if !a.JSON {
		return a.Show(v, human)
	}
	a.heldReport = v
	return nil
}

// finish prints any held report and the command's error, and returns the exit code.
func (a *App) finish(err error) int {
	if err == nil && a.heldReport != nil {
		err = a.Show(a.heldReport, nil)
	}
	if err == nil {
		return ExitOK
	}

	var problems []Explanation
	for _, problem := range problemsOf(err) {
		e := a.doubtAbsence(problem, a.Explain(problem))
		if e.Hint == "" && e.Reason == ReasonUsage {
			e.Hint = a.helpHint()
		}
		e.Hint = a.withPauseHint(problem, e)
		problems = append(problems, e)
	}
	reason := overallReason(err, problems)

	if !errors.As(err, new(loggedError)) {
		a.printProblems(problems)
	}
	if a.JSON {
		_ = a.printJSONError(reason, problems) // stderr and the exit code still report the failure
	}
	return reason.ExitCode()
}

// overallReason picks one reason for all the problems in err. An unknown outcome wins, because any other reason would
// tell a script that it's safe to start over. Otherwise it is the first specific reason.
func overallReason(err error, problems []Explanation) Reason {
	reason := ReasonFailed
	for _, p := range problems {
		if p.Reason == ReasonOutcomeUnknown {
			return p.Reason
		}
		if reason == ReasonFailed {
			reason = p.Reason
		}
	}
	if coded, ok := errors.AsType[codedError](err); ok {
		return reason.withExitCode(coded.code)
	}
	return reason
}

func (a *App) printProblems(problems []Explanation) {
	for _, p := range problems {
		for line := range strings.SplitSeq(p.Message, "\n") { // payout list errors have one line per row
			fmt.Fprintf(a.Err, "frostfed: error: %s\n", Clean(line))
		}
		if p.Hint != "" {
			fmt.Fprintf(a.Err, "frostfed: hint: %s\n", Clean(p.Hint))
		}
	}
}

func (a *App) printJSONError(reason Reason, problems []Explanation) error {
	var messages, hints []string
	for _, p := range problems {
		messages = append(messages, p.Message)
		if p.Hint != "" && !slices.Contains(hints, p.Hint) {
			hints = append(hints, p.Hint)
		}
	}

	failure := jsonError{
		Reason:    reason,
		Message:   strings.Join(messages, "\n"),
		Hint:      strings.Join(hints, "\n"),
		RequestID: a.RequestID,
		Resource:  a.Resource,
		ExitCode:  reason.ExitCode(),
	}
	return a.Show(JSONWith(a.heldReport, JSONParts{"error": failure}), nil)
}

// asksForJSON reports whether a command line includes --json. Cobra stops parsing at the first bad flag, which may come
// before it.
func asksForJSON(args []string) bool {
	isJSON := false
	for _, arg := range args {
		if arg == "--" {
			break
		}
		if arg == "--json" {
			isJSON = true
		} else if value, ok := strings.CutPrefix(arg, "--json="); ok {
			isJSON, _ = strconv.ParseBool(value) // an invalid value counts as false
		}
	}
	return isJSON
}

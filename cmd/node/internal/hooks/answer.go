package hooks

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/frostfed/frostfed"
)

// maxAnswer is how many bytes the program may write for one request.
const maxAnswer = 4096

// The exit codes of the program.
const (
	exitApprove = 0
	exitRefuse  = 1
	exitLater   = 75 // EX_TEMPFAIL
)

var errMalformed = errors.New("its output is not one JSON object with a verdict")

// An answer is the program's verdict about one request.
type answer struct {
	allow, later bool
	reason       string
}

// parseAnswer reads one JSON object with a verdict, and nothing else. It is strict, because a program that prints
// anything else is probably not the program that the operator has meant.
func parseAnswer(text []byte) (answer, error) {
	var fields struct {
		Allow  *bool  `json:"allow"`
		Later  bool   `json:"later"`
		Reason string `json:"reason"`
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if len(text) > maxAnswer || !utf8.Valid(text) || decoder.Decode(&fields) != nil {
		return answer{}, errMalformed
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) || fields.Allow == nil || *fields.Allow && fields.Later {
		return answer{}, errMalformed
	}
	return answer{*fields.Allow, fields.Later, strings.Map(printable, fields.Reason)}, nil
}

// printable keeps control characters out of terminals and logs.
func printable(r rune) rune {
	if unicode.IsControl(r) {
		return ' '
	}
	return r
}

// answerOfExit returns the answer of a program that has ended. Its output is optional, and must agree with its code.
func answerOfExit(code int, stdout []byte) (answer, error) {
	if code != exitApprove && code != exitRefuse && code != exitLater {
		return answer{}, fmt.Errorf("it has ended with exit code %d", code)
	}
	implied := answer{allow: code == exitApprove, later: code == exitLater}
	if len(stdout) <= maxAnswer && len(bytes.TrimSpace(stdout)) == 0 {
		return implied, nil
	}
	written, err := parseAnswer(stdout)
	if err != nil {
		return answer{}, err
	}
	if implied.reason = written.reason; written != implied {
		return answer{}, fmt.Errorf("its output contradicts its exit code %d", code)
	}
	return implied, nil
}

// verdict returns the answer as the result of a [frostfed.Validator].
func (a answer) verdict() error {
	reason := cmp.Or(a.reason, "the validator gave no reason")
	switch {
	case a.allow:
		return nil
	case a.later:
		return frostfed.Later(reason)
	}
	return errors.New(reason)
}

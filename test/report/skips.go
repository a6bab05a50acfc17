package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
)

// outcome is a line of the journal: a test that passed or was skipped.
type outcome struct {
	Test    string // as testName returns it
	Skipped string `json:",omitempty"` // the reason that the test logged; empty if the test passed
}

// testName returns the folder and name of an event's test, such as "test/sim:TestSeeds/7".
func testName(e event) string {
	return strings.TrimPrefix(e.Package, "github.com/frostfed/frostfed/") + ":" + e.Test
}

func appendOutcomes(journal string, outcomes []outcome) (err error) {
	f, err := os.OpenFile(journal, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	lines := json.NewEncoder(f)
	for _, o := range outcomes {
		if err := lines.Encode(o); err != nil {
			return err
		}
	}
	return nil
}

func checkSkipFiles(journal, list string, out io.Writer) error {
	text, err := os.ReadFile(list)
	if err != nil {
		return err
	}
	excuses, err := parseExcuses(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w", list, err)
	}
	f, err := os.Open(journal)
	if err != nil {
		return err
	}
	defer f.Close()
	var outcomes []outcome
	for lines := json.NewDecoder(f); lines.More(); {
		var o outcome
		if err := lines.Decode(&o); err != nil {
			return fmt.Errorf("%s: %w", journal, err)
		}
		outcomes = append(outcomes, o)
	}
	if err := checkSkips(outcomes, excuses, out); err != nil {
		return fmt.Errorf("%w\nrun each of them in .ci/run, or add it to %s with a reason", err, list)
	}
	return nil
}

// parseExcuses returns the reasons by test. Each line has the name of a test and then the reason why the test need not
// run. Empty lines and lines that begin with # are ignored.
func parseExcuses(text string) (map[string]string, error) {
	excuses := make(map[string]string)
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		if len(words) == 1 {
			return nil, fmt.Errorf("%s has no reason; write the reason after the name", words[0])
		}
		excuses[words[0]] = strings.Join(words[1:], " ")
	}
	return excuses, nil
}

// checkSkips returns an error that names the tests which were skipped, never passed and have no excuse. It prints the
// excused tests. The excuse "folder:TestName/*" covers the subtests of a test, but not the test itself.
func checkSkips(outcomes []outcome, excuses map[string]string, out io.Writer) error {
	if len(outcomes) == 0 {
		return errors.New("the journal is empty, so no test ran")
	}
	skipped, passed := make(map[string]string), make(map[string]bool)
	for _, o := range outcomes {
		if o.Skipped != "" {
			skipped[o.Test] = o.Skipped
		} else {
			passed[o.Test] = true
		}
	}
	var problems []error
	for _, test := range slices.Sorted(maps.Keys(skipped)) {
		if passed[test] {
			continue
		}
		reason := excuses[test]
		folder, name, _ := strings.Cut(test, ":")
		if parent, _, isSubtest := strings.Cut(name, "/"); isSubtest && reason == "" {
			reason = excuses[folder+":"+parent+"/*"]
		}
		if reason == "" {
			problems = append(problems, fmt.Errorf("%s never ran: %s", test, skipped[test]))
			continue
		}
		fmt.Fprintf(out, "excused: %s: %s\n", test, reason)
	}
	return errors.Join(problems...)
}

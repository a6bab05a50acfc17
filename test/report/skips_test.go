package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSkippedTestMustPassElsewhereOrBeExcused(t *testing.T) {
	for _, c := range []struct {
		name    string
		runs    []string // one run of go test each: the action, and the test
		list    string
		wantErr string // empty if the check must pass
	}{
		{"skipped", []string{"skip TestA"}, "", "a/b:TestA never ran: needs X"},
		{"passes in a later run", []string{"skip TestA", "pass TestA"}, "", ""},
		{"passed in an earlier run", []string{"pass TestA", "skip TestA"}, "", ""},
		{"only the parent passes", []string{"skip TestA/x", "pass TestA"}, "", "TestA/x never ran"},
		{"excused", []string{"skip TestA"}, "# comment\n\na/b:TestA  takes a day\n", ""},
		{"a similar name is excused", []string{"skip TestAB"}, "a/b:TestA takes a day", "TestAB never ran"},
		{"subtests are excused", []string{"skip TestA/x/y"}, "a/b:TestA/* take a day", ""},
		{"only subtests are excused", []string{"skip TestA"}, "a/b:TestA/* take a day", "TestA never ran"},
		{"excuse without a reason", []string{"skip TestA"}, "a/b:TestA", "has no reason"},
		{"no test ran", []string{"fail TestA"}, "", "no test ran"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			journal, list := filepath.Join(dir, "journal"), filepath.Join(dir, "list")
			if err := os.WriteFile(list, []byte(c.list), 0o600); err != nil {
				t.Fatal(err)
			}
			for _, run := range c.runs {
				action, test, _ := strings.Cut(run, " ")
				const pkg = "github.com/frostfed/frostfed/a/b"
				r := newReport(io.Discard)
				r.handle(event{Action: "output", Package: pkg, Test: test, Output: "    a_test.go:1: needs X\n"})
				r.handle(event{Action: action, Package: pkg, Test: test})
				if err := appendOutcomes(journal, r.outcomes); err != nil {
					t.Fatal(err)
				}
			}
			code, err := run([]string{"skips", journal, list}, io.Discard)
			if (code == 0) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
				t.Errorf("exit code %d and error %v, want the error %q", code, err, c.wantErr)
			}
		})
	}
}

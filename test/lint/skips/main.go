// Command skips lists the tests that a CI run skipped silently, and fails if there are any:
//
//	go run ./test/lint/skips EXCUSES < EVENTS
//
// EVENTS is the output of one or more runs of go test -json. A skipped test is accepted if it ran in another of those
// runs, if it needs level long, or if the EXCUSES file gives a reason.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/testutil/level"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: report EXCUSES < EVENTS")
	}
	excuses, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	if err := check(os.Stdin, string(excuses)); err != nil {
		log.Fatalf("%v\nmake each test run, or add it to %s with a reason", err, os.Args[1])
	}
}

// check returns an error that lists each silent skip. Each line of excuses is a test name followed by a reason. Empty
// lines and lines starting with # are ignored.
func check(events io.Reader, excuses string) error {
	skipped, err := neverRan(events)
	if err != nil {
		return err
	}
	for line := range strings.Lines(excuses) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		if len(words) == 1 {
			return fmt.Errorf("the excuse of %s has no reason", words[0])
		}
		delete(skipped, words[0])
	}
	var problems []error
	for _, test := range slices.Sorted(maps.Keys(skipped)) {
		problems = append(problems, fmt.Errorf("%s never ran: %s", test, skipped[test]))
	}
	return errors.Join(problems...)
}

// neverRan returns the tests below level long that every run skipped, each with the last line it logged before its
// first skip. Test names look like "internal/sim:TestRandomWorlds/7".
func neverRan(events io.Reader) (map[string]string, error) {
	logged, skipped, ran := make(map[string]string), make(map[string]string), make(map[string]bool)
	for lines := json.NewDecoder(events); lines.More(); {
		var e struct{ Action, Package, Test, Output string }
		if err := lines.Decode(&e); err != nil {
			return nil, fmt.Errorf("read the output of go test -json: %w", err)
		}
		test := strings.TrimPrefix(e.Package, "github.com/frostfed/frostfed/") + ":" + e.Test
		switch line := strings.TrimSpace(e.Output); {
		case e.Test == "":
		case e.Action == "output" && !strings.HasPrefix(line, "--- SKIP"):
			logged[test] = line
		case e.Action == "skip" && skipped[test] == "":
			skipped[test] = logged[test]
		case e.Action == "pass" || e.Action == "fail":
			ran[test] = true
		}
	}
	if len(ran) == 0 {
		return nil, errors.New("no test ran")
	}
	maps.DeleteFunc(skipped, func(test, reason string) bool {
		return ran[test] || strings.HasSuffix(reason, level.Long.Env())
	})
	return skipped, nil
}

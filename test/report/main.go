// Command report runs go test and summarises which tests passed, failed and were skipped:
//
//	go run ./test/report [flags of go test] [packages]
//
// It prints a line for each package, below it the lines that its tests begin with
// "vectors:" (how many cases of a file of test vectors ran), failures in full, and
// at the end how many tests were skipped for which reason. The last line is
//
//	N passed, N failed, N skipped
//
// Without packages it tests ./... . A flag's value must be joined to it (-run=X)
// so that it is not taken for a package. The exit code is that of go test.
//
// CI runs go test several times with different flags, so a test that one run skips may pass in another run. If the
// environment variable FROSTFED_TEST_JOURNAL names a file, each run appends its outcomes to that file. Afterwards
//
//	go run ./test/report skips JOURNAL LIST
//
// fails if a test was skipped and never passed, unless the file LIST excuses the test with a reason.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	code, err := run(os.Args[1:], os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "report: error:", err)
	}
	os.Exit(code)
}

func run(args []string, out io.Writer) (code int, err error) {
	if len(args) == 3 && args[0] == "skips" {
		if err := checkSkipFiles(args[1], args[2], out); err != nil {
			return 1, err
		}
		return 0, nil
	}
	cmd := exec.Command("go", goTest(args)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return 1, fmt.Errorf("run go test: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return 1, fmt.Errorf("run go test: %w", err)
	}
	r := newReport(out)
	readErr := r.read(events)
	err = cmd.Wait()
	r.summary()
	if journal := os.Getenv("FROSTFED_TEST_JOURNAL"); journal != "" {
		readErr = errors.Join(readErr, appendOutcomes(journal, r.outcomes))
	}
	var exit *exec.ExitError
	switch {
	case readErr != nil:
		return 1, readErr
	case errors.As(err, &exit):
		return max(exit.ExitCode(), 1), nil // -1: ended by a signal
	case err != nil:
		return 1, fmt.Errorf("run go test: %w", err)
	case r.failed > 0:
		return 1, errors.New("go test reported failures but ended with exit code 0")
	}
	return 0, nil
}

func goTest(args []string) []string {
	out := append([]string{"test", "-json"}, args...)
	isPackage := func(a string) bool { return !strings.HasPrefix(a, "-") }
	if !slices.ContainsFunc(args, isPackage) {
		out = append(out, "./...")
	}
	return out
}

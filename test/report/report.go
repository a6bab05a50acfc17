package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// event is a line of go test -json ("go doc test2json") or of go build -json.
type event struct {
	Action      string
	Package     string
	Test        string
	Elapsed     float64 // seconds
	Output      string
	ImportPath  string // of a build event, instead of Package
	FailedBuild string // ImportPath of the build that failed a package
}

// report collects events and prints as packages end.
type report struct {
	out                     io.Writer
	packages                map[string]*pkg
	builds                  map[string][]string // output of the compiler by ImportPath
	reasons                 map[string]int      // why tests were skipped
	untested                []string            // packages without tests
	failures                []failure           // of all packages
	outcomes                []outcome           // of the tests that passed or were skipped
	passed, failed, skipped int
}

// pkg is a package under test.
type pkg struct {
	tests                   map[string]*test
	output                  []string // that belongs to no test
	failures                []failure
	vectors                 []string
	passed, failed, skipped int
}

// failure is the output of a failed test or package.
type failure struct {
	name       string
	output     []string
	unfinished bool // the process ended while the test was running
}

// test is a test, subtest, example or fuzz target that has not ended.
type test struct {
	output      []string
	hasSubtests bool
	subFailed   bool
}

func newReport(out io.Writer) *report {
	return &report{out: out, packages: map[string]*pkg{}, builds: map[string][]string{}, reasons: map[string]int{}}
}

// read processes all events. It passes through lines that are not events, such as the output of a tool.
func (r *report) read(events io.Reader) error {
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 0 {
			var e event
			if line[0] != '{' || json.Unmarshal(line, &e) != nil {
				_, _ = r.out.Write(line)
			} else {
				r.handle(e)
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read events of go test: %w", err)
		}
	}
}

func (r *report) handle(e event) {
	if e.ImportPath != "" {
		if e.Output != "" {
			r.builds[e.ImportPath] = append(r.builds[e.ImportPath], e.Output)
		}
		return
	}
	p := r.packages[e.Package]
	if p == nil {
		p = &pkg{tests: map[string]*test{}}
		r.packages[e.Package] = p
	}
	if e.Output != "" {
		if counts, ok := strings.CutPrefix(unprefixed(e.Output), "vectors: "); ok {
			p.vectors = append(p.vectors, strings.TrimSpace(counts))
		}
	}
	switch {
	case e.Test != "":
		if t := p.tests[e.Test]; t != nil && e.Action == "skip" {
			r.outcomes = append(r.outcomes, outcome{Test: testName(e), Skipped: skipReason(t.output)})
		} else if e.Action == "pass" {
			r.outcomes = append(r.outcomes, outcome{Test: testName(e)})
		}
		p.handle(e, r.reasons)
	case e.Action == "output":
		p.output = append(p.output, e.Output)
	case e.Action == "pass" || e.Action == "fail" || e.Action == "skip":
		r.end(p, e)
		delete(r.packages, e.Package)
	}
}

// handle processes an event of a test. A test with subtests is counted only if it fails while all its subtests pass.
func (p *pkg) handle(e event, reasons map[string]int) {
	t := p.tests[e.Test]
	if t == nil {
		t = &test{}
		p.tests[e.Test] = t
	}
	var parent *test
	if i := strings.LastIndexByte(e.Test, '/'); i > 0 {
		parent = p.tests[e.Test[:i]] // nil if the name itself has slashes
	}
	if parent != nil {
		parent.hasSubtests = true
	}
	switch e.Action {
	case "output":
		t.output = append(t.output, e.Output)
		return
	case "pass":
		if !t.hasSubtests {
			p.passed++
		}
	case "skip":
		p.skipped++
		reasons[skipReason(t.output)]++
	case "fail":
		if parent != nil {
			parent.subFailed = true
		}
		if !t.subFailed {
			p.failed++
		}
		p.failures = append(p.failures, failure{name: e.Package + " " + e.Test, output: t.output})
	default: // run, pause, cont
		return
	}
	delete(p.tests, e.Test)
}

// end prints a package.
func (r *report) end(p *pkg, e event) {
	if e.Action == "skip" {
		r.untested = append(r.untested, e.Package)
		return
	}
	mark := "ok"
	if e.Action == "fail" {
		mark = "FAIL"
		for _, name := range slices.Sorted(maps.Keys(p.tests)) {
			p.failures = append(p.failures, failure{
				name: e.Package + " " + name, output: p.tests[name].output, unfinished: true,
			})
		}
		p.failures = append(p.failures, failure{
			name: e.Package, output: slices.Concat(p.output, r.builds[e.FailedBuild]),
		})
		p.failed = max(p.failed, 1)
		for _, f := range p.failures {
			if f = f.shortened(); len(f.output) > 0 {
				r.failures = append(r.failures, f)
			}
		}
	}
	fmt.Fprintf(r.out, "%-4s %6.1fs  %-40s %s\n", mark, e.Elapsed, e.Package, p.counts(cached(p.output)))
	slices.Sort(p.vectors) // packages run their tests in parallel or in files' order
	for _, v := range p.vectors {
		fmt.Fprintf(r.out, "              vectors: %s\n", v)
	}
	for _, f := range p.failures {
		for _, line := range f.output {
			if line = strings.TrimSuffix(line, "\n"); !noise.MatchString(line) {
				fmt.Fprintf(r.out, "     | %s\n", line)
			}
		}
	}
	r.passed += p.passed
	r.failed += p.failed
	r.skipped += p.skipped
}

func (p *pkg) counts(note string) string {
	s := fmt.Sprintf("%d passed", p.passed)
	if p.failed > 0 {
		s += fmt.Sprintf(", %d failed", p.failed)
	}
	if p.skipped > 0 {
		s += fmt.Sprintf(", %d skipped", p.skipped)
	}
	return s + note
}

// summary prints what did not run, what failed, and the last line.
func (r *report) summary() {
	fmt.Fprintln(r.out)
	if len(r.untested) > 0 {
		fmt.Fprintf(r.out, "packages without tests: %s\n", strings.Join(r.untested, " "))
	}
	if r.skipped > 0 {
		fmt.Fprintln(r.out, "skipped:")
	}
	byCount := slices.SortedFunc(maps.Keys(r.reasons), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.reasons[b], r.reasons[a]), cmp.Compare(a, b))
	})
	for _, reason := range byCount {
		fmt.Fprintf(r.out, "%6d  %s\n", r.reasons[reason], reason)
	}
	r.repeatFailures()
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, r.failed, r.skipped)
}

// repeatFailures repeats the failures briefly, so that the end of a long log shows them.
func (r *report) repeatFailures() {
	const most = 5
	for _, f := range r.failures[:min(most, len(r.failures))] {
		fmt.Fprintf(r.out, "FAIL %s\n", f.name)
		for _, line := range f.output {
			fmt.Fprintf(r.out, "     | %.200s\n", line)
		}
	}
	if more := len(r.failures) - most; more > 0 {
		fmt.Fprintf(r.out, "and %d more, above\n", more)
	}
}

// shortened returns the reason why the process died, or else the test's last message. The result is empty if only
// subtests have failed.
func (f failure) shortened() failure {
	const most = 5
	var lines []string
	dead := false
	for _, line := range f.output {
		line = strings.TrimSuffix(line, "\n")
		if noise.MatchString(line) || strings.Contains(line, "--- FAIL: ") {
			continue
		}
		if !dead && died.MatchString(line) {
			lines, dead = nil, true
		}
		if dead && line == "" {
			break
		}
		lines = append(lines, line)
	}
	switch {
	case dead:
		lines = lines[:min(most, len(lines))]
	case f.unfinished:
		lines = nil // another test crashed the process
	default:
		lines = lines[max(0, len(lines)-most):]
	}
	return failure{name: f.name, output: lines}
}

var (
	logged = regexp.MustCompile(`^ +\S+\.go:\d+: `)
	died   = regexp.MustCompile(`^\s*(panic: |fatal error: |WARNING: DATA RACE)`)
	// noise matches the lines of a failure that only repeat the package's line in the report.
	noise = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME) |FAIL$|FAIL\t|PASS$|ok  \t|coverage: )`)
)

// unprefixed removes the file name and line number from a logged line.
func unprefixed(line string) string { return line[len(logged.FindString(line)):] }

// skipReason is what the test logged last, with its continuation lines.
func skipReason(output []string) string {
	var reason []string
	for _, line := range output {
		switch text := strings.TrimSpace(unprefixed(line)); {
		case logged.MatchString(line):
			reason = []string{text}
		case len(reason) > 0 && strings.HasPrefix(line, "        "):
			reason = append(reason, text)
		}
	}
	if len(reason) == 0 {
		return "no reason given"
	}
	return strings.Join(reason, " ")
}

func cached(output []string) string {
	for _, line := range output {
		if strings.HasPrefix(line, "ok  \t") && strings.Contains(line, "\t(cached)") {
			return " (cached)"
		}
	}
	return ""
}

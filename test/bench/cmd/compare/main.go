// Command compare measures the cases in package bench side by side and prints a Markdown table. Each round runs all
// implementations of an operation, in varying order. Ratios are computed within each round and the median is reported,
// so they stay reliable on a busy machine even when the absolute times don't.
//
//	go run ./cmd/compare [-ops regexp] [-sizes 3/5,67/100] [-rounds 9] [-slice 20ms] [-peers directory]
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/frostfed/frostfed/test/bench"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	flags := flag.NewFlagSet("compare", flag.ContinueOnError)
	ops := flags.String("ops", ".*", "`regexp` that matches the whole name of an operation")
	sizes := flags.String("sizes", joined(bench.Sizes), "`list` of sizes, each as threshold/participants")
	rounds := flags.Int("rounds", 9, "number of measurements per implementation")
	peers := flags.String("peers", "peers", "`directory` of the Rust program; empty skips the Rust library")
	slice := flags.Duration("slice", 20*time.Millisecond, "`time` per measurement; longer operations run once")
	if err := flags.Parse(args); err != nil {
		return err
	}

	if *rounds < 1 || *slice <= 0 {
		return errors.New("-rounds and -slice must be positive")
	}
	pattern, err := regexp.Compile(*ops)
	if err != nil {
		return fmt.Errorf("parse -ops: %w", err)
	}
	list, err := parseSizes(*sizes)
	if err != nil {
		return err
	}
	cases := bench.Cases(pattern, list)
	if len(cases) == 0 {
		return fmt.Errorf("no operation matches %q", *ops)
	}

	if *peers != "" {
		p, err := bench.StartPeers(*peers)
		switch {
		case errors.Is(err, exec.ErrNotFound):
			fmt.Fprintf(out, "Skipping %s, which needs cargo.\n\n", bench.Frost)
		case err != nil:
			return err
		default:
			defer p.Close()
			cases, err = p.Add(cases)
			if err != nil {
				return err
			}
		}
	}

	runtime.GOMAXPROCS(1) // the comparison is single-threaded

	fmt.Fprintf(out, "%s, %s, %s/%s, one thread, CPU time; %d rounds of %v\n\n",
		cpu(), runtime.Version(), runtime.GOOS, runtime.GOARCH, *rounds, *slice)
	fmt.Fprintln(out, "| operation | t/n | µs | allocs | peer | its µs | peer ÷ ours |")
	fmt.Fprintln(out, "|---|---|--:|--:|---|--:|--:|")

	for _, group := range grouped(cases) {
		line, err := compare(group, *rounds, *slice)
		if err != nil {
			return err
		}
		fmt.Fprintln(out, line)
	}
	return nil
}

// grouped groups the cases by operation and size.
func grouped(cases []bench.Case) [][]bench.Case {
	var groups [][]bench.Case
	for _, c := range cases {
		i := slices.IndexFunc(groups, func(g []bench.Case) bool { return g[0].Op == c.Op && g[0].Size == c.Size })
		if i < 0 {
			groups = append(groups, []bench.Case{c})
		} else {
			groups[i] = append(groups[i], c)
		}
	}
	// Sort by operation, so that the sizes of one operation are adjacent.
	order := make(map[string]int)
	for _, g := range groups {
		if _, known := order[g[0].Op]; !known {
			order[g[0].Op] = len(order)
		}
	}
	slices.SortStableFunc(groups, func(a, b []bench.Case) int { return order[a[0].Op] - order[b[0].Op] })
	return groups
}

// compare measures our implementation and its peer, if the group has one, and returns their row of the table.
func compare(group []bench.Case, rounds int, slice time.Duration) (string, error) {
	subjects := make([]*subject, len(group))
	for i, c := range group {
		var err error
		if subjects[i], err = newSubject(c, slice); err != nil {
			return "", err
		}
	}

	for r := range rounds {
		for i := range subjects {
			s := subjects[(i+r)%len(subjects)]
			if err := s.measure(); err != nil {
				return "", err
			}
		}
	}

	ours := subjects[0]
	cells := []string{ours.Op, ours.String(), number(median(ours.times)), fmt.Sprint(ours.allocs)}
	if len(subjects) == 1 {
		return row(append(cells, "", "", "")), nil
	}
	peer := subjects[1]
	ratio := median(ratios(peer.times, ours.times))
	return row(append(cells, peer.Impl, number(median(peer.times)), number(ratio))), nil
}

func row(cells []string) string { return "| " + strings.Join(cells, " | ") + " |" }

// number formats x with about three significant digits and no exponent.
func number(x float64) string {
	switch {
	case x >= 100:
		return fmt.Sprintf("%.0f", x)
	case x >= 10:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.2f", x)
}

func joined(sizes []bench.Size) string {
	words := make([]string, len(sizes))
	for i, s := range sizes {
		words[i] = s.String()
	}
	return strings.Join(words, ",")
}

func parseSizes(list string) ([]bench.Size, error) {
	var sizes []bench.Size
	for word := range strings.SplitSeq(list, ",") {
		var s bench.Size
		if _, err := fmt.Sscanf(word, "%d/%d", &s.T, &s.N); err != nil || word != s.String() {
			return nil, fmt.Errorf("parse -sizes: %q is not of the form 3/5", word)
		}
		if s.T < 2 || s.T > s.N || s.N > 128 {
			return nil, fmt.Errorf("parse -sizes: %v does not satisfy 2 <= t <= n <= 128", s)
		}
		sizes = append(sizes, s)
	}
	return sizes, nil
}

// cpu returns the CPU model name, if the system reports it.
func cpu() string {
	info, _ := os.ReadFile("/proc/cpuinfo") // only Linux has this file
	for line := range strings.Lines(string(info)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return "unknown CPU"
}

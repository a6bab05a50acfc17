//go:build legacy

package sim

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
)

var (
	seeds  = flag.Int("seeds", 6, "how many seeds TestSeeds runs")
	start  = flag.Uint64("start", 1, "the first of them")
	twice  = flag.Uint64("twice", 6, "every so many-th seed is run two times, to see that both are the same; 0: none")
	seed1  = flag.Uint64("seed", 0, "the seed of TestSeed")
	knobs  = flag.String("knobs", "", "knobs that differ from those a seed draws, as Loss=0,N=4")
	worlds = flag.Int("worlds", 200, "how many smaller ones TestSeed tries if its world breaks")
	first  = flag.Bool("first", false, "TestSeeds ends with the first seed that fails")
	sample = flag.Int("sample", 3, "how many worlds each of the tests M4 to M6 runs; 0: as many as there are points")
	full   = flag.Bool("full", false, "the long forms of tests")
)

// command reproduces one world, with its whole trace.
func command(seed uint64, knobs string) string {
	if knobs != "" {
		knobs = " -knobs='" + knobs + "'"
	}
	return fmt.Sprintf("go test ./internal/legacy/sim%s -run '^TestSeed$' -seed=%d%s -v", tags(), seed, knobs)
}

// tags are those that this program was built with: another group gives other worlds.
func tags() string {
	info, _ := debug.ReadBuildInfo()
	if info != nil {
		for _, s := range info.Settings {
			if s.Key == "-tags" {
				return " -tags " + s.Value
			}
		}
	}
	return ""
}

// difference says in which line two runs of a seed differ, or nothing.
func difference(seed uint64, knobs, hash string) string {
	if Run(seed, Options{Knobs: knobs}).Hash == hash {
		return ""
	}
	o := Options{Full: true, Knobs: knobs}
	a, b := Run(seed, o).Trace, Run(seed, o).Trace
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("line %d is\n%s\nor\n%s", i, a[i], b[i])
		}
	}
	return fmt.Sprintf("%d or %d lines", len(a), len(b))
}

// TestSeed runs one world, prints all of its trace, and if it breaks, the smallest
// world that breaks alike.
func TestSeed(t *testing.T) {
	if *seed1 == 0 {
		t.Skip("no -seed")
	}
	r := Run(*seed1, Options{Full: true, Knobs: *knobs})
	if testing.Verbose() {
		t.Logf("trace:\n%s", strings.Join(r.Trace, "\n"))
	}
	t.Logf("%d events, %+v\nknobs %v", r.Events, r.Stats, r.Knobs)
	if r.Err == nil {
		return
	}
	t.Errorf("seed %d: %v", *seed1, r.Err)
	small, tried := shrink(*seed1, *knobs, r.Err, *worlds)
	t.Logf("after %d worlds this is the smallest that breaks alike:\n  %s", tried, command(*seed1, small))
}

// TestRegressions runs the worlds that failed once: those of the group it is built with. Large ones whose
// members change take long and run with -full; without, TestEpochs runs one of their kind.
func TestRegressions(t *testing.T) {
	file := "testdata/seeds.txt"
	if tags() != "" {
		file = "testdata/exponents.txt"
	}
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(raw)) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] == "#" {
			continue
		}
		seed, err := strconv.ParseUint(fields[0], 10, 64)
		if err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		knobs := ""
		if len(fields) > 1 && strings.Contains(fields[1], "=") {
			knobs = fields[1]
		}
		t.Run(fields[0], func(t *testing.T) {
			if !*full && strings.Contains(knobs, "Epochs=true") && !strings.Contains(knobs, "Small=true") {
				t.Skip("takes long; -full runs it")
			}
			t.Parallel()
			if r := Run(seed, Options{Knobs: knobs}); r.Err != nil {
				t.Errorf("%v\nknobs %v\n  %s", r.Err, r.Knobs, command(seed, knobs))
			}
		})
	}
}

func BenchmarkSeeds(b *testing.B) {
	seed := uint64(0)
	for b.Loop() {
		seed++
		if r := Run(seed, Options{}); r.Err != nil {
			b.Fatalf("seed %d: %v", seed, r.Err)
		}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "seeds/s")
}

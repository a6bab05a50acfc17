// Command speed measures five members of a federation and prints a Markdown table:
//
//	go run ./test/speed [-rounds 5]
//
// It runs the benchmarks of internal/legacy/demo, five daemons in one process, and test/e2e, five processes with a
// Bitcoin node. What the cryptography alone costs on this machine
// (the floor) is measured in between, so ratios hold on a busy machine, where times do not. A round takes about a
// minute. Figures are medians over the rounds.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "speed: error:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	flags := flag.NewFlagSet("speed", flag.ContinueOnError)
	rounds := flags.Int("rounds", 5, "how often each benchmark runs")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *rounds < 1 || flags.NArg() > 0 {
		return errors.New("-rounds takes a number from 1 on, and there are no other arguments")
	}
	results := make(results)
	for _, test := range [][]string{
		{"./internal/legacy/demo", "-run=^$", "-bench=^Benchmark(Message|Pay)$", "-benchtime=100x"},
		{"./internal/legacy/demo", "-run=^$", "-bench=^Benchmark(Signatures|Start)$", "-benchtime=5x"},
		{"./test/e2e", "-run=^TestPaymentTime$", "-payments=11", "-v"},
	} {
		cmd := exec.Command("go", append([]string{"test", "-timeout=1h", fmt.Sprint("-count=", *rounds)}, test...)...)
		cmd.Stderr = os.Stderr
		printed, err := cmd.Output()
		if err != nil {
			return fmt.Errorf("%v: %w\n%s", cmd, err, printed)
		}
		results.read(printed)
	}
	size, err := binarySize()
	if err != nil {
		return err
	}
	results["BenchmarkBinary"] = []map[string]float64{{"MB": size}}
	fmt.Fprintf(out, "%s, %s/%s, %d processors; medians of %d rounds\n\n", runtime.Version(), runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), *rounds)
	fmt.Fprintln(out, "| | measured | floor | measured ÷ floor | goal |")
	fmt.Fprintln(out, "|---|--:|--:|--:|--:|")
	for _, r := range rows {
		fmt.Fprintln(out, results.row(r))
	}
	fmt.Fprintln(out, "\n| part | takes | of | share |")
	fmt.Fprintln(out, "|---|--:|--:|--:|")
	for _, r := range parts {
		fmt.Fprintln(out, strings.TrimSuffix(results.row(r), "  |"))
	}
	return nil
}

// binarySize is that of the released program, in MB.
func binarySize() (float64, error) {
	dir, err := os.MkdirTemp("", "frostfed-speed-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "frostfed")
	if text, err := exec.Command("go", "build", "-tags=release", "-trimpath", "-ldflags=-s -w", "-o", program, "./cmd/node").CombinedOutput(); err != nil {
		return 0, fmt.Errorf("build frostfed: %w\n%s", err, text)
	}
	info, err := os.Stat(program)
	if err != nil {
		return 0, err
	}
	return float64(info.Size()) / 1e6, nil
}

// row is a line of the table: a metric of a benchmark, and another one to hold it against, if any.
type row struct {
	what, benchmark, metric, floor, goal string
}

var rows = []row{
	{"message to signature, median", "BenchmarkMessage/command=stays", "median-ms", "floor-ms", "3"},
	{"the same, 99th percentile", "BenchmarkMessage/command=stays", "p99-ms", "floor-ms", "10"},
	{"the same, median, if the external command is started for each message", "BenchmarkMessage/command=starts", "median-ms", "floor-ms", ""},
	{"last consent to signature at all members, median", "BenchmarkPay", "median-ms", "floor-ms", "10"},
	{"signatures per second, payouts of 100 coins", "BenchmarkSignatures/of=coins/liars=0", "sigs/s", "floor-sigs/s", "at least 0.5"},
	{"the same with one liar", "BenchmarkSignatures/of=coins/liars=1", "sigs/s", "floor-sigs/s", "at least 0.25"},
	{"processor time of all members for one of these signatures, without a liar", "BenchmarkSignatures/of=coins/liars=0", "cpu-ms", "floor-ms", "2"},
	{"signatures per second, 100 messages at once", "BenchmarkSignatures/of=messages/liars=0", "sigs/s", "floor-sigs/s", ""},
	{"the same with one liar", "BenchmarkSignatures/of=messages/liars=1", "sigs/s", "floor-sigs/s", ""},
	{"start with a year of daily payouts, until ready; floor: its database is read", "BenchmarkStart", "median-ms", "read-ms", "2"},
	{"`frostfed pay --wait` with the last consent, five processes, median", "BenchmarkProcesses", "pay-ms", "", ""},
	{"memory of an idle member", "BenchmarkProcesses", "idle-MB", "", "60 MB"},
	{"size of the program", "BenchmarkBinary", "MB", "", "40 MB"},
}

// parts says where the time of the others goes. The floor is the whole.
var parts = []row{
	{"message: until four members ask their command", "BenchmarkMessage/command=stays", "reach-ms", "median-ms", ""},
	{"message: until the commands have answered", "BenchmarkMessage/command=stays", "judge-ms", "median-ms", ""},
	{"message: until the first member has the signature", "BenchmarkMessage/command=stays", "sign-ms", "median-ms", ""},
	{"message: processor time of all members, on all processors", "BenchmarkMessage/command=stays", "cpu-ms", "median-ms", ""},
	{"last consent: until four members have decided on the payment", "BenchmarkPay", "decide-ms", "median-ms", ""},
	{"last consent: of these, four durable writes", "BenchmarkPay", "disk-ms", "median-ms", ""},
	{"last consent: from there to the signature at all members", "BenchmarkPay", "sign-ms", "median-ms", ""},
	{"last consent: processor time of all members, on all processors", "BenchmarkPay", "cpu-ms", "median-ms", ""},
	{"start: until the member has its state and listens", "BenchmarkStart", "open-ms", "median-ms", ""},
}

// results are the metrics of each benchmark, by round.
type results map[string][]map[string]float64

// read takes the lines of benchmarks from what go test printed:
//
//	BenchmarkName-2   200   1.25 median-ms   0.61 floor-ms
func (r results) read(printed []byte) {
	for line := range bytes.Lines(printed) {
		fields := strings.Fields(string(line))
		if len(fields) < 4 || !strings.HasPrefix(fields[0], "Benchmark") {
			continue
		}
		metrics := make(map[string]float64)
		for i := 2; i+1 < len(fields); i += 2 {
			if value, err := strconv.ParseFloat(fields[i], 64); err == nil {
				metrics[fields[i+1]] = value
			}
		}
		name := strings.TrimSuffix(fields[0], fmt.Sprint("-", runtime.GOMAXPROCS(0)))
		r[name] = append(r[name], metrics)
	}
}

func (r results) row(row row) string {
	var measured, floor, ratio []float64
	for _, metrics := range r[row.benchmark] {
		measured = append(measured, metrics[row.metric])
		if row.floor != "" {
			floor = append(floor, metrics[row.floor])
			ratio = append(ratio, metrics[row.metric]/metrics[row.floor])
		}
	}
	unit := row.metric[strings.LastIndex(row.metric, "-")+1:]
	return fmt.Sprintf("| %s | %s | %s | %s | %s |", row.what, median(measured, " "+unit), median(floor, " "+unit), median(ratio, ""), row.goal)
}

// median prints the median with three digits; nothing if there are no values.
func median(values []float64, unit string) string {
	if len(values) == 0 {
		return ""
	}
	slices.Sort(values)
	m := (values[(len(values)-1)/2] + values[len(values)/2]) / 2
	if m >= 100 {
		return fmt.Sprintf("%.0f%s", m, unit)
	}
	return fmt.Sprintf("%.3g%s", m, unit)
}

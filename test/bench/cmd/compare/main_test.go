package main

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/test/bench"
)

func TestRun(t *testing.T) {
	var out bytes.Buffer
	args := []string{"-ops", "sign|dkg-member", "-sizes", "2/3", "-rounds", "2", "-slice", "1ms", "-peers", ""}
	if err := run(args, &out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`(?m)^\| sign \| 2/3 \| [0-9.]+ \| \d+ \|  \|  \|  \|$`,
		`(?m)^\| dkg-member \| 2/3 \| [0-9.]+ \| \d+ \|  \|  \|  \|$`,
	} {
		if !regexp.MustCompile(want).Match(out.Bytes()) {
			t.Errorf("no line matches %s in\n%s", want, &out)
		}
	}
}

func TestRunRefuses(t *testing.T) {
	for _, args := range []string{
		"-ops (", "-ops nothing", "-sizes 3", "-sizes 3/5x", "-sizes 1/1", "-sizes 6/5", "-rounds 0", "-slice 0s",
	} {
		if err := run(strings.Fields(args), new(bytes.Buffer)); err == nil {
			t.Errorf("run with %q succeeded, want an error", args)
		}
	}
}

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		values []float64
		want   float64
	}{
		{[]float64{7}, 7},
		{[]float64{9, 1}, 5},
		{[]float64{9, 1, 2}, 2},
		{[]float64{100, 2, 4, 0}, 3},
	} {
		if got := median(c.values); got != c.want {
			t.Errorf("median of %v is %v, want %v", c.values, got, c.want)
		}
	}
}

// A round that is slow for both implementations does not change their ratio.
func TestRatios(t *testing.T) {
	got := ratios([]float64{2, 20, 3}, []float64{1, 10, 1})
	if want := []float64{2, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("ratios = %v, want %v", got, want)
	}
}

// Groups are sorted by operation and then by size, and frostfed comes first in each group.
func TestGrouped(t *testing.T) {
	cases := bench.Cases(regexp.MustCompile("sign|coordinator"), []bench.Size{{T: 3, N: 5}, {T: 7, N: 10}})
	for _, c := range slices.Clone(cases) {
		c.Impl = "peer"
		cases = append(cases, c)
	}

	var got []string
	for _, g := range grouped(cases) {
		got = append(got, g[0].Op+" "+g[0].String()+" "+g[0].Impl+" "+g[1].Impl)
	}
	want := []string{
		"sign 3/5 frostfed peer", "sign 7/10 frostfed peer",
		"coordinator 3/5 frostfed peer", "coordinator 7/10 frostfed peer",
	}
	if !slices.Equal(got, want) {
		t.Errorf("groups = %q, want %q", got, want)
	}
}

// The peer is measured in another process.
func TestOtherProcess(t *testing.T) {
	takes := func(impl string, each time.Duration) bench.Case {
		return bench.Case{Op: "x", Impl: impl, Measure: func(n int) (time.Duration, error) {
			return time.Duration(n) * each, nil
		}}
	}
	group := []bench.Case{takes(bench.Ours, 2*time.Microsecond), takes(bench.Frost, 6*time.Microsecond)}

	got, err := compare(group, 3, time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	const want = "| x | 0/0 | 2.00 | 0 | frost-secp256k1-tr | 6.00 | 3.00 |"
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

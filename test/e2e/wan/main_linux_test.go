package wan

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

var (
	measure = flag.Bool("measure", false, "measure, with the settings of the flags below")

	sizes = flag.String("sizes", "5,16", "numbers of members")
	cases = flag.String("cases", "key,warm,protected,healthy,idle,slow,dead,life", "the cases to run")
	idle  = flag.Duration("idle", 45*time.Second, "least time for which idle traffic is counted")

	noDelay = flag.Bool("nodelay", false, "don't delay packets; only meaningful for the warm case")
)

const (
	rtt     = 100 * time.Millisecond // round trip between two members
	slowRTT = time.Second            // round trip to a slow member
)

// Measurement sizes. TestMeasure reduces them unless it runs with -measure.
var (
	messages = 100              // in the warm, slow and dead cases; the healthy case uses a quarter
	payouts  = 16               // likewise
	keys     = 3                // in the key case
	settle   = 15 * time.Second // pause before idle traffic is counted
)

// The sandbox can't fetch modules, so it gets its binaries through these variables.
const (
	scratchEnv = "FROSTFED_WAN_SCRATCH" // directory for the frostfed binary and the data
	bitcoinEnv = "FROSTFED_WAN_BITCOIN" // bitcoind or btcd
)

// skipped says why nothing is measured. It is nil in the sandbox.
var skipped error

func TestMain(m *testing.M) {
	flag.Parse()
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// run runs the tests, in the sandbox if they need it, and returns the exit code.
func run(m *testing.M) (int, error) {
	if natlab.Inside() {
		if err := natlab.Prepare(); err != nil {
			return 0, err
		}
		if *measure {
			raisePriority()
		}
		return m.Run(), nil
	}

	if !*measure && !level.AtLeast(level.Long) {
		return m.Run(), nil // the test skips itself
	}

	skipped = natlab.Supported()
	if skipped != nil {
		if *measure {
			return 0, skipped
		}
		return m.Run(), nil
	}

	bitcoin, err := kit.FindBitcoind()
	if err != nil {
		bitcoin, err = kit.FindBtcd()
	}
	if err != nil {
		return 0, err
	}

	scratch, err := os.MkdirTemp("", "wan-")
	if err != nil {
		return 0, err
	}
	if _, _, err := kit.Build(scratch); err != nil {
		return 0, errors.Join(err, os.RemoveAll(scratch))
	}

	code, err := natlab.Sandbox(scratchEnv+"="+scratch, bitcoinEnv+"="+bitcoin)
	if code != 0 {
		fmt.Fprintln(os.Stderr, "data directories and logs are kept in", scratch)
		return code, err
	}
	return 0, errors.Join(err, os.RemoveAll(scratch))
}

func wanted(name string) bool { return slices.Contains(strings.Split(*cases, ","), name) }

// TestMeasure fails if a federation doesn't complete its work. It doesn't check timings, because they depend on the
// machine.
func TestMeasure(t *testing.T) {
	if skipped != nil {
		t.Skip(skipped)
	}
	if !*measure { // every case runs once, to show that the measurement works
		level.Need(t, level.Long)
		*sizes = "4"
		messages = 2
		payouts = 1
		keys = 1
		settle = 0
		*idle = time.Second
	}

	for name := range strings.SplitSeq(*cases, ",") {
		if !slices.Contains(strings.Split(flag.Lookup("cases").DefValue, ","), name) {
			t.Fatalf("unknown case %q, want some of %s", name, flag.Lookup("cases").DefValue)
		}
	}

	results := &table{began: time.Now()}
	for text := range strings.SplitSeq(*sizes, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 4 {
			t.Fatalf("size %q, want a number of at least 4", text)
		}
		results.sizes = append(results.sizes, n)
	}
	slices.Sort(results.sizes)

	if wanted("life") {
		for _, n := range results.sizes {
			t.Run(fmt.Sprint("life/", n), func(t *testing.T) { newFederation(t, n, results).measureLife() })
		}
	}
	if *cases != "life" {
		defer func() { fmt.Print(results) }() // prints partial results after a failure too

		// The smaller federations are measured while the largest is idle, which saves time and lengthens that window.
		last := len(results.sizes) - 1
		smaller := func() {
			for _, n := range results.sizes[:last] {
				t.Run(strconv.Itoa(n), func(t *testing.T) { newFederation(t, n, results).measure(nil) })
			}
		}
		if !wanted("idle") {
			smaller()
			smaller = nil
		}
		n := results.sizes[last]
		t.Run(strconv.Itoa(n), func(t *testing.T) { newFederation(t, n, results).measure(smaller) })
	}
}

package natlab

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

// missing says why the lab can't be built here.
var missing error

// These variables pass prebuilt binaries into the sandbox, which has no network to fetch modules from.
const (
	scratchEnv = "FROSTFED_NATLAB_SCRATCH" // directory with the frostfed binary, a list of its sources, and data
	bitcoinEnv = "FROSTFED_NATLAB_BITCOIN" // the bitcoind binary, or else btcd
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(flooderEnv); dir != "" {
		if err := runFlooder(datadir.Dir(dir)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}

	if natlab.Inside() {
		if err := natlab.Prepare(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}

	flag.Parse() // the level depends on -run
	if !level.AtLeast(level.CI) {
		os.Exit(m.Run()) // each test skips itself
	}
	code, err := outside()
	if errors.Is(err, natlab.ErrUnsupported) {
		missing = err
		os.Exit(m.Run()) // each test says why it is skipped
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// outside builds the binaries that the federations need, then runs the tests in the sandbox.
func outside() (code int, err error) {
	if err := natlab.Supported(); err != nil {
		return 0, err
	}

	scratch, err := os.MkdirTemp("", "natlab-")
	if err != nil {
		return 0, err
	}
	defer func() {
		if code == 0 {
			os.RemoveAll(scratch)
		} else {
			fmt.Fprintln(os.Stderr, "data directories and logs are kept in", scratch)
		}
	}()

	_, sources, err := kit.Build(scratch)
	if err != nil {
		return 1, err
	}
	if err := os.WriteFile(filepath.Join(scratch, "sources"), []byte(strings.Join(sources, "\n")), 0o600); err != nil {
		return 1, err
	}

	bitcoin, err := kit.FindBitcoind()
	if err != nil {
		bitcoin, err = kit.FindBtcd()
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %w", natlab.ErrUnsupported, err)
	}
	return natlab.Sandbox(scratchEnv+"="+scratch, bitcoinEnv+"="+bitcoin)
}

// frostfed returns the path of the binary that was built outside the sandbox.
func frostfed(t *testing.T) string {
	t.Helper()
	dir := os.Getenv(scratchEnv)
	list, err := os.ReadFile(filepath.Join(dir, "sources"))
	if err != nil {
		t.Fatal(err)
	}
	if err := kit.DependOn(strings.Fields(string(list))); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "frostfed")
}

// newLab builds a lab that is torn down when the test ends.
func newLab(t *testing.T, name string, oneWay time.Duration, sites ...natlab.Site) *natlab.Lab {
	t.Helper()
	level.Need(t, level.CI)
	if missing != nil {
		t.Skip(missing)
	}
	l, err := natlab.New(name, oneWay, sites...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

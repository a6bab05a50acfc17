package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/frostfed/frostfed/test/kit"
)

// scratch holds the data of all tests; it stays if one fails.
var scratch string

func TestMain(m *testing.M) {
	if code, asked := liar(); asked {
		os.Exit(code)
	}
	code := 1
	defer func() { os.Exit(code) }()
	var err error
	if scratch, err = os.MkdirTemp("", "frostfed-e2e-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	flag.Parse()
	flag.Set("test.parallel", "4") // they wait more than they compute
	if code = m.Run(); code == 0 {
		os.RemoveAll(scratch)
	} else {
		fmt.Fprintln(os.Stderr, "data folders and logs are kept in", scratch)
	}
}

// frostfed builds the program once.
var frostfed = sync.OnceValues(func() (string, error) {
	program, sources, err := kit.Build(scratch)
	return program, errors.Join(err, kit.DependOn(sources))
})

var full = flag.Bool("full", false, "all stories, not only the first ones")

// everyday are the stories that go test ./... tells, of which one costs 10 s of CPU time, and those that
// have a flag of their own.
var everyday = []string{"TestFederation", "TestM20Soak", "TestPaymentTime", "TestPoolNodes"}

// folder is for the data of a test, which from then on runs beside others.
func folder(t *testing.T) string {
	t.Helper()
	if !*full && !slices.Contains(everyday, t.Name()) {
		t.Skip("takes a minute or more; -full runs it")
	}
	if testing.Short() {
		t.Skip("runs daemons and a Bitcoin node; left out by -short")
	}
	t.Parallel()
	dir, err := os.MkdirTemp(scratch, "")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// step is a part of a story, which goes on from where the last one ended.
type step struct {
	name string
	play func()
}

// play ends the test with the first step that fails.
func play(t *testing.T, story []step) {
	t.Helper()
	for _, s := range story {
		begin := time.Now()
		s.play()
		if t.Failed() {
			t.Fatalf("%s failed", s.name)
		}
		t.Logf("%5.1fs  %s", time.Since(begin).Seconds(), s.name)
	}
}

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// scratch contains the data directories and logs of all tests. It's kept if a test fails.
var scratch string

func TestMain(m *testing.M) {
	var err error
	if scratch, err = os.MkdirTemp("", "e2e"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	if code == 0 {
		os.RemoveAll(scratch)
	} else {
		fmt.Fprintln(os.Stderr, "data directories and logs are kept in", scratch)
	}
	os.Exit(code)
}

// program builds frostfed once.
var program = sync.OnceValues(func() (string, error) {
	path, sources, err := kit.Build(scratch)
	return path, errors.Join(err, kit.DependOn(sources))
})

// A federation is a set of daemons on loopback.
type federation struct {
	*daemons.Federation
	dir string
}

// newFederation starts a Bitcoin node with any extra settings. From then on, the test runs in parallel with others.
func newFederation(t *testing.T, conf ...string) *federation {
	t.Helper()
	level.Need(t, level.CI)
	t.Parallel()
	dir, err := os.MkdirTemp(scratch, "") // the directory is kept after a failure
	if err != nil {
		t.Fatal(err)
	}
	f := &federation{&daemons.Federation{T: t, Node: kit.NewBitcoin(t, filepath.Join(dir, "bitcoin"))}, dir}
	f.Node.Conf = []string{"keypool=1"} // a wallet would derive 1,000 addresses for each imported descriptor
	f.Node.Conf = append(f.Node.Conf, conf...)
	f.StartNode()
	return f
}

// process returns a member or relay that doesn't have a data directory yet.
func (f *federation) process(name string) *daemons.Member {
	f.T.Helper()
	path, err := program()
	if err != nil {
		f.T.Fatal(err)
	}
	return daemons.NewMember(f.T, path, name, filepath.Join(f.dir, name))
}

// add creates data directories for more members.
func (f *federation) add(names ...string) {
	f.T.Helper()
	for _, name := range names {
		m := f.process(name)
		m.Init(f.Node, f.Node.Addr, "--listen", freeMultiaddr(f.T), "--refund-address", daemons.Payee(name))
		f.Members = append(f.Members, m)
	}
}

// launch creates the federation by exchanging files, starts it, and funds the given number of payouts.
func (f *federation) launch(payouts int) {
	f.T.Helper()
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()
	f.Fund(payouts)
}

func freeMultiaddr(t testing.TB) string {
	return "/ip4/" + strings.Replace(kit.FreeAddress(t), ":", "/tcp/", 1)
}

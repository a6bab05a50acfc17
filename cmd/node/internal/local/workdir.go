package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/datadir"
)

const (
	federationName = "local"
	joiningNode    = "erin"

	// firstPort is below the ephemeral port range, so outgoing connections won't take our ports between runs.
	firstPort = 9500
	lastPort  = firstPort + 500 // the search gives up at the first busy port above this

	// firstPoolPort keeps a pool from taking the ports of a stopped federation without one.
	firstPoolPort = firstPort + 50

	chainDir   = "chain"
	payoutFile = "payout.csv"
	payoutList = "address,btc\nbcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080,0.1\n"
)

var (
	founders = []string{"alice", "bob", "carol", "dave"}
	names    = append(slices.Clone(founders), joiningNode)
)

// A workDir contains the members' data directories and logs, the chain, and a copy of this binary.
type workDir string

func (f workDir) path(parts ...string) string {
	return filepath.Join(string(f), filepath.Join(parts...))
}

func (f workDir) binaryPath() string {
	path := f.path("frostfed")
	if f == "." {
		path = "." + string(filepath.Separator) + path // a bare name would be looked up in PATH
	}
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	return path
}

// open locks the directory, first creating the federation if the directory is missing or empty.
func (f workDir) open(ctx context.Context, hasPool bool) (lock io.Closer, err error) {
	const advice = "specify a new directory with --dir"
	err = f.createIfEmpty(ctx, hasPool)
	if err != nil && !errors.Is(err, fs.ErrExist) { // a concurrent run may have created it first
		return nil, cli.Hinted(err, advice)
	}
	if !slices.ContainsFunc(founders, f.containsMember) {
		return nil, cli.Usage(fmt.Errorf("%s is not empty and does not contain a local federation", f), advice)
	}

	// If there's a log, the members have run before and the chain must exist too. A new chain wouldn't have their
	// funds.
	parts := slices.Clone(names)
	if _, err := os.Stat(f.path(founders[0] + ".log")); err == nil {
		parts = append(parts, chainDir)
	}
	for _, part := range parts {
		if _, err := os.Stat(f.path(part)); errors.Is(err, fs.ErrNotExist) {
			return nil, cli.Hinted(fmt.Errorf("%s is missing", f.path(part)),
				"restore it, or delete %s to start over", f)
		}
	}

	// bbolt gives us a portable file lock that's released when the process exits.
	lock, err = bbolt.Open(f.path("lock"), 0o600, &bbolt.Options{Timeout: time.Millisecond})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, cli.Hinted(fmt.Errorf("the federation in %s is already running", f),
			"press Ctrl-C in its terminal, or "+advice)
	}
	return lock, err
}

// containsMember reports whether the named data directory belongs to a local federation.
func (f workDir) containsMember(name string) bool {
	charter, err := datadir.Dir(f.path(name)).Charter()
	return err == nil && charter.Name == federationName && charter.Network == bitcoin.Regtest.String()
}

// createIfEmpty creates the federation if the directory is missing or empty. An empty directory is removed first,
// because the finished one is renamed into its place.
func (f workDir) createIfEmpty(ctx context.Context, hasPool bool) error {
	files, err := os.ReadDir(string(f))
	if err == nil {
		if len(files) > 0 {
			return nil
		}
		err = os.Remove(string(f))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return f.create(ctx, hasPool)
}

// create creates the directory atomically. Ports are chosen only once, because they're recorded on the members' cards.
func (f workDir) create(ctx context.Context, hasPool bool) error {
	first := firstPort
	if hasPool {
		first = firstPoolPort
	}
	ports, err := freePorts(first, 1+2*len(names)) // the chain, and each node's peers and miners' page
	if err != nil {
		return err
	}

	plan := daemon.Localnet{
		Name:    federationName,
		Dir:     string(f),
		Names:   founders,
		Joiners: []string{joiningNode},
		File:    config.Default(bitcoin.Regtest.String()),
		Listen:  make(map[string]string),
	}
	plan.File.Chain.URL = fmt.Sprint("http://127.0.0.1:", ports[0])
	for i, name := range names {
		plan.Listen[name] = fmt.Sprint("/ip4/127.0.0.1/tcp/", ports[1+i])
	}
	if hasPool {
		addPool(&plan, ports[1+len(names):])
	}

	genesis, err := regtest.Open("")
	if err != nil {
		return err
	}
	err = plan.Create(ctx, genesis)
	return hint.Join(err, genesis.Close())
}

func freePorts(first, count int) ([]int, error) {
	var ports []int
	for port := first; len(ports) < count; port++ {
		listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			if port > lastPort {
				return nil, fmt.Errorf("find a free port: %w", err)
			}
			continue
		}
		_ = listener.Close() // it has no connections to lose
		ports = append(ports, port)
	}
	return ports, nil
}

// listen checks that all members can start, then listens on the port where they expect to find the chain.
func (f workDir) listen(hasPool bool) (net.Listener, error) {
	var url string
	for _, name := range names {
		dir, err := filepath.Abs(f.path(name))
		if err != nil {
			return nil, err
		}
		report, err := daemon.Preflight(dir, func(*config.File) {})
		if report.Running {
			return nil, cli.Hinted(fmt.Errorf("%s is still running", name), "run: %s", f.command(name, "admin stop"))
		}
		for _, problem := range hint.Split(err) {
			isExpected := name == joiningNode && errors.Is(problem, frostfed.ErrNoFederation) // it hasn't joined yet
			if !isExpected {
				return nil, fmt.Errorf("%s cannot start: %w", name, problem)
			}
		}
		if hasPool != (report.File.Pool.Source != config.SourceNone) {
			return nil, cli.Usage(fmt.Errorf("the federation in %s was created with --pool=%t", f, !hasPool),
				"pass the same flag to resume it, or specify a new directory with --dir")
		}
		url = report.File.Chain.URL
	}

	listener, err := net.Listen("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		return nil, cli.Hinted(fmt.Errorf("the chain cannot start: %w", err),
			"stop the process using this port, or specify a new directory with --dir")
	}
	return listener, nil
}

// install writes the files that the suggested commands need, including the binary. After 'go run', the user doesn't
// have another copy.
func (f workDir) install() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	binary, err := os.ReadFile(self)
	if err != nil {
		return err
	}

	old, _ := os.ReadFile(f.binaryPath()) // an unreadable copy gets replaced
	if !slices.Equal(old, binary) {
		// A running binary can't be overwritten, so remove it first. If that fails and it matters, the write will fail
		// too.
		_ = os.Remove(f.binaryPath())
		if err := os.WriteFile(f.binaryPath(), binary, 0o700); err != nil {
			return err
		}
	}

	if _, err := os.Stat(f.path(payoutFile)); err == nil {
		return nil // the user may have edited it
	}
	return os.WriteFile(f.path(payoutFile), []byte(payoutList), 0o600)
}

// command returns the command line that the named member's operator would run.
func (f workDir) command(name, args string) string {
	return cli.QuotePath(f.binaryPath()) + " " + args + " --dir " + cli.QuotePath(f.path(name))
}

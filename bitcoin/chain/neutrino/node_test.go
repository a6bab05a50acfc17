package neutrino

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/lightninglabs/neutrino"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/chaintest"
	"github.com/frostfed/frostfed/test/kit"
	"github.com/frostfed/frostfed/test/level"
)

// During a reorganisation, a node announces the first blocks of a branch that does not yet have the most work. neutrino
// then disconnects, and reconnects after this delay, which is 5 s outside of tests.
func init() { neutrino.ConnectionRetryInterval = 50 * time.Millisecond }

// TestConformance runs the suite on a light client of each kind of node.
func TestConformance(t *testing.T) {
	t.Parallel()
	t.Run("btcd", func(t *testing.T) { testConformance(t, startBtcd) })
	t.Run("bitcoind", func(t *testing.T) {
		level.Need(t, level.CI)
		testConformance(t, func(t *testing.T) *node { return startNode(t, kit.NewBitcoind(t)) })
	})
}

func testConformance(t *testing.T, start func(*testing.T) *node) {
	t.Parallel()
	chaintest.Run(t, func(t *testing.T) *chaintest.Node {
		node := start(t)
		c := open(t, Config{Params: &chaincfg.RegressionNetParams, Peers: []string{node.Peer}})
		return &chaintest.Node{
			Backend: c,
			Generate: func(n int) ([]chainhash.Hash, error) {
				hashes := node.mine(t, n)
				return hashes, awaitTip(t, c, hashes[n-1])
			},
			Invalidate: func(h chainhash.Hash) error {
				return node.Invalidate(t.Context(), h.String())
			},
			Relayed: func(ctx context.Context, txid chainhash.Hash) error {
				return eventually(ctx, func() (bool, error) {
					var pool []chainhash.Hash
					err := node.Call(ctx, &pool, "getrawmempool")
					return slices.Contains(pool, txid), err
				})
			},
			Stop: func() error {
				node.process.Kill(t)
				return eventually(t.Context(), func() (bool, error) { return c.Ready(t.Context()) != nil, nil })
			},
		}
	})
}

// node is a running Bitcoin node.
type node struct {
	*kit.Bitcoin
	process *kit.Process
}

func startBtcd(t *testing.T) *node {
	t.Helper()
	return startNode(t, kit.NewBtcd(t))
}

func startNode(t *testing.T, b *kit.Bitcoin) *node {
	t.Helper()
	b.Peer = kit.FreeAddress(t)
	return &node{b, b.Start(t, chaintest.Address(&chaincfg.RegressionNetParams))}
}

func (n *node) mine(t *testing.T, blocks int) []chainhash.Hash {
	t.Helper()
	hashes := make([]chainhash.Hash, blocks)
	for i, text := range n.Mine(t, blocks) {
		if err := chainhash.Decode(&hashes[i], text); err != nil {
			t.Fatal(err)
		}
	}
	return hashes
}

// scratch is where fresh makes its folder.
var scratch string

func TestMain(m *testing.M) {
	code := 1
	defer func() { os.Exit(code) }()
	var err error
	if scratch, err = os.MkdirTemp("", "frostfed-neutrino-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return
	}
	defer os.RemoveAll(scratch)
	code = m.Run()
}

// fresh is the data directory of a regtest client that has never connected to a peer. Tests copy it, because creating
// its database takes a second of CPU time.
var fresh = sync.OnceValues(func() (string, error) {
	c, err := Open(Config{Dir: scratch, Params: regtest, Peers: []string{"127.0.0.1:1"}})
	if err != nil {
		return "", err
	}
	return scratch, c.Close()
})

// folder returns a copy of fresh.
func folder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	from, err := fresh()
	if err == nil {
		err = os.CopyFS(dir, os.DirFS(from))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func open(t *testing.T, cfg Config) *Client {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = folder(t)
	}
	c, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// patience is a time-out that is far longer than any local operation takes, even on a busy machine.
const patience = 90 * time.Second

// awaitTip waits until the client has caught up to a block.
func awaitTip(t *testing.T, c *Client, want chainhash.Hash) error {
	changed, stop := c.Subscribe()
	defer stop()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		tip, err := c.Tip(ctx)
		if err == nil && tip.Hash == want {
			return nil
		}
		if err != nil && !errors.Is(err, chain.ErrUnavailable) {
			return err
		}
		select {
		case <-changed:
		case <-time.After(100 * time.Millisecond): // a new connection does not signal a change of the tip
		case <-ctx.Done():
			return fmt.Errorf("the light client is at %v, %v, and not at %v", tip, err, want)
		}
	}
}

// eventually polls a condition until it holds.
func eventually(ctx context.Context, ask func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		if yes, err := ask(); yes || err != nil {
			return err
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

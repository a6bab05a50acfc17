package rpc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestBtcd runs the conformance suite against a real btcd, over TLS.
func TestBtcd(t *testing.T) {
	level.Need(t, level.CI)
	binary, err := kit.FindBtcd()
	if err != nil {
		t.Skip(err)
	}
	chaintest.Run(t, func(t *testing.T) *chaintest.Node { return startBtcd(t, binary) })
}

// TestBitcoind runs the conformance suite against a real bitcoind, with cookie authentication.
func TestBitcoind(t *testing.T) {
	level.Need(t, level.CI)
	binary, err := kit.FindBitcoind()
	if err != nil {
		t.Skip(err)
	}
	chaintest.Run(t, func(t *testing.T) *chaintest.Node {
		node := startBitcoind(t, binary)
		node.EnforcesTRUC = true
		node.MinIncrement = bitcoin.LowestFeeRate // current releases of Core; Knots and Core 28 require 1 sat/vB
		return node
	})
}

func startBtcd(t *testing.T, binary string) *chaintest.Node {
	dir := t.TempDir()
	addr := kit.FreeAddress(t)
	path := func(name string) string { return filepath.Join(dir, name) }
	must.Do(t, os.WriteFile(path("password"), []byte("regtest\n"), 0o600))

	process := kit.Start(t, path("log"), exec.Command(binary,
		"--regtest", "--rejectnonstd", "--limitfreerelay=0", "--utxocachemaxsize=16",
		"--nolisten", "--nodnsseed", "--rpclisten="+addr,
		"--rpcuser=frostfed", "--rpcpass=regtest", "--rpccert="+path("rpc.cert"), "--rpckey="+path("rpc.key"),
		"--miningaddr="+chaintest.Address(&chaincfg.RegressionNetParams),
		"--configfile="+path("none.conf"), "--datadir="+path("data"), "--logdir="+path("logs")), nil)
	return newNode(t, Config{
		URL:          "https://" + addr,
		User:         "frostfed",
		PasswordFile: path("password"),
		CertFile:     path("rpc.cert"),
	}, process, "RPC server listening on", "generate")
}

func startBitcoind(t *testing.T, binary string) *chaintest.Node {
	dir := t.TempDir()
	addr := kit.FreeAddress(t)
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	// Knots needs this option to behave like Core. Core only ignores unknown options if they're in a file.
	must.Do(t, os.WriteFile(filepath.Join(dir, "bitcoin.conf"), []byte("mempooltruc=enforce\n"), 0o600))

	process := kit.Start(t, filepath.Join(dir, "log"), exec.Command(binary,
		"-regtest", "-server", "-printtoconsole", "-listen=0", "-acceptnonstdtxn=0", "-disablewallet",
		"-datadir="+dir, "-rpcbind=127.0.0.1", "-rpcallowip=127.0.0.1", "-rpcport="+port), nil)
	return newNode(t, Config{
		URL:        "http://" + addr,
		CookieFile: filepath.Join(dir, "regtest", ".cookie"),
	}, process, "Done loading", "generatetoaddress", chaintest.Address(&chaincfg.RegressionNetParams))
}

// newNode waits until a node logs that it is ready, and returns a chaintest.Node that controls it by RPC. generate is
// the RPC method that mines. It takes the number of blocks, followed by args.
func newNode(t *testing.T, cfg Config, process *kit.Process, serves, generate string, args ...any) *chaintest.Node {
	t.Helper()
	kit.Eventually(t, "the node serves", func(context.Context) error {
		log, err := os.ReadFile(process.Log)
		if err == nil && !bytes.Contains(log, []byte(serves)) {
			err = fmt.Errorf("its output is\n%s", log)
		}
		return err
	})

	open := func(params *chaincfg.Params) (chain.Backend, error) {
		cfg := cfg
		cfg.Params = params
		c, err := New(cfg)
		if err == nil {
			t.Cleanup(func() { _ = c.Close() }) // never fails
		}
		return c, err
	}
	b := must.Get(open(&chaincfg.RegressionNetParams))
	c := b.(*Client)

	var ahead time.Duration
	return &chaintest.Node{
		Backend: verified(c),
		Generate: func(n int) ([]chainhash.Hash, error) {
			var hashes []hash
			err := c.call(context.Background(), &hashes, generate, append([]any{n}, args...)...)
			mined := make([]chainhash.Hash, len(hashes))
			for i := range hashes {
				mined[i] = chainhash.Hash(hashes[i])
			}
			return mined, err
		},
		Invalidate: func(h chainhash.Hash) error {
			err := c.call(context.Background(), new(any), "invalidateblock", h.String())
			if err == nil && generate == "generatetoaddress" {
				ahead += time.Minute // otherwise bitcoind mines the same block again and rejects it
				err = c.call(context.Background(), new(any), "setmocktime", time.Now().Add(ahead).Unix())
			}
			return err
		},
		Stop: func() error {
			process.Kill(t)
			return nil
		},
		AsNetwork: open,
	}
}

// verified wraps a client with chain.Verify as a member does, so that batched calls are tested against real nodes.
func verified(c *Client) chain.Backend {
	return chain.Verify(c, chain.VerifyConfig{Params: c.cfg.Params, Checkpoint: chain.Checkpoint(c.cfg.Params)})
}

// ofKit returns a client for a node that package kit runs.
func ofKit(t *testing.T, node *kit.Bitcoin) *Client {
	t.Helper()
	c, err := New(Config{URL: "http://" + node.Addr, User: kit.RPCUser, PasswordFile: node.PasswordFile(),
		Params: &chaincfg.RegressionNetParams})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() }) // never fails
	return c
}

// TestPrunedNode checks that a pruned node downloads a deleted block again from a peer. If no peer has the block, the
// error must explain the remedy.
func TestPrunedNode(t *testing.T) {
	t.Parallel()
	full := kit.NewBitcoind(t)
	full.Peer = kit.FreeAddress(t)
	peer := full.Start(t, chaintest.Address(&chaincfg.RegressionNetParams))
	full.Mine(t, 600)

	node := kit.NewBitcoind(t, append(restrictedUser(documented(t, true)),
		"-prune=1", "-fastprune", "-connect="+full.Peer)...)
	node.Start(t, chaintest.Address(&chaincfg.RegressionNetParams))
	node.InStep(t, full)
	c := asRestrictedUser(t, node)
	must.Do(t, c.Ready(t.Context()))
	must.Do(t, node.Call(t.Context(), new(int), "pruneblockchain", 300))

	at := func(height int32) error {
		hash, err := verified(c).BlockHashAt(t.Context(), height)
		if err == nil {
			_, err = c.Block(t.Context(), hash)
		}
		return err
	}
	for _, height := range []int32{500, 1} {
		if err := at(height); err != nil {
			t.Error(err)
		}
	}

	peer.Kill(t)
	kit.Eventually(t, "the node has no peer", func(ctx context.Context) error {
		var peers int
		err := node.Call(ctx, &peers, "getconnectioncount")
		if err == nil && peers > 0 {
			err = fmt.Errorf("%d peers", peers)
		}
		return err
	})
	if err := at(2); !errors.Is(err, chain.ErrUnavailable) || errors.Is(err, chain.ErrNotFound) ||
		!strings.Contains(err.Error(), "prune=0") {
		t.Errorf("Block of a pruned block = %v, want an error that suggests prune=0", err)
	}
}

// TestBlocksOnly checks that a node with -blocksonly accepts our transactions, and has no fee estimate.
func TestBlocksOnly(t *testing.T) {
	t.Parallel()
	node := kit.NewBitcoind(t, "-blocksonly")
	node.Start(t, chaintest.Address(&chaincfg.RegressionNetParams))
	c := ofKit(t, node)
	node.Mine(t, 1)
	if err := c.Ready(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := c.FeeRate(t.Context(), 6); !errors.Is(err, chain.ErrNotFound) {
		t.Errorf("FeeRate with -blocksonly = %v, want ErrNotFound", err)
	}
}

// TestFullMempool checks that FeeRate returns the minimum fee rate of a full mempool, even though the node has no
// estimate yet.
func TestFullMempool(t *testing.T) {
	t.Parallel()
	anyone := []byte{txscript.OP_TRUE}
	hash := sha256.Sum256(anyone)
	script := append([]byte{txscript.OP_0, txscript.OP_DATA_32}, hash[:]...)
	address := must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, script))
	node := kit.NewBitcoind(t, "-maxmempool=5", "-checkmempool=0")
	node.Start(t, address)
	blocks := node.Mine(t, 180)[:80]
	c := ofKit(t, node)

	// pay spends the next UTXO to the given number of outputs, at a fee rate in sat/vB.
	pay := func(outputs int, rate float64) *wire.MsgTx {
		t.Helper()
		if len(blocks) == 0 {
			t.Fatal("the mempool did not fill up")
		}
		coinbase := node.Block(t, blocks[0]).Transactions[0]
		blocks = blocks[1:]

		tx := wire.NewMsgTx(2)
		tx.AddTxIn(&wire.TxIn{
			PreviousOutPoint: wire.OutPoint{Hash: coinbase.TxHash()},
			Witness:          wire.TxWitness{anyone},
		})
		for range outputs {
			tx.AddTxOut(wire.NewTxOut(1000, script))
		}
		size := float64(3*tx.SerializeSizeStripped()+tx.SerializeSize()+3) / 4
		tx.TxOut[0].Value = coinbase.TxOut[0].Value - int64(outputs-1)*1000 - int64(math.Ceil(rate*size))
		return tx
	}

	// Fill the mempool until it raises its minimum fee rate.
	for rate := 2.0; ; rate++ {
		must.Do(t, c.Submit(t.Context(), pay(2300, rate)))
		if _, err := c.FeeRate(t.Context(), 6); err == nil {
			break
		} else if !errors.Is(err, chain.ErrNotFound) {
			t.Fatal(err)
		}
	}

	var refused *chain.RejectedError
	if err := c.Submit(t.Context(), pay(1, 1)); !errors.As(err, &refused) || refused.Kind != chain.RejectFee {
		t.Errorf("Submit at 1 sat/vB = %v, want a rejection for its fee", err)
	}

	least := must.Get(c.FeeRate(t.Context(), 6))
	if err := c.Submit(t.Context(), pay(1, float64(least)/250)); err != nil {
		t.Errorf("submitting at the estimated fee rate %v: %v", least, err)
	}
}

// TestChainThatSplitOff checks that a node of the BLAKE2b chain is recognized, whichever method is called first.
func TestChainThatSplitOff(t *testing.T) {
	t.Parallel()
	node := kit.NewSplitBitcoind(t, 5)
	node.Start(t, chaintest.Address(&chaincfg.RegressionNetParams))
	c := ofKit(t, node)
	c.cfg.MaxTipAge = time.Hour
	node.Mine(t, 4)
	if err := c.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	node.Mine(t, 1)
	tip, err := c.Tip(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Block(t.Context(), tip.Hash)
	_, tipErr := verified(c).Tip(t.Context())
	for _, err := range []error{err, c.Ready(t.Context()), tipErr} {
		var why *chain.NotReadyError
		if !errors.As(err, &why) || why.Kind != chain.OtherRules {
			t.Errorf("error %v, want a node on another chain", err)
		}
	}
}

// Package chaintest contains conformance tests for implementations of chain.Backend. Each backend's tests start a
// regtest node and pass it to [Run].
package chaintest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
)

// A Node is a regtest node under test, along with functions to control it.
type Node struct {
	Backend chain.Backend

	// Generate mines n blocks whose coinbases pay to Script. The script is fixed because btcd can only mine to the
	// address it was started with. The suite funds other scripts from these coinbases.
	Generate func(n int) ([]chainhash.Hash, error)

	// Invalidate removes a block and its descendants from the best chain.
	Invalidate func(chainhash.Hash) error

	// EnforcesTRUC is true if the node uses Bitcoin Core 28's relay policy, in which case the suite tests that policy.
	EnforcesTRUC bool

	// MinIncrement is the lowest fee rate that the node might require a replacement to pay for its own size. The suite
	// expects it to reject anything less, and to accept 1 sat/vB. It's only needed if EnforcesTRUC is true.
	MinIncrement bitcoin.SatPerKWU

	// Stop stops the node. It doesn't return until Backend has noticed that the node is gone.
	Stop func() error

	// AsNetwork returns a backend that connects to this node but expects the given network. It is nil if the backend
	// can never be on the wrong network.
	AsNetwork func(*chaincfg.Params) (chain.Backend, error)
}

// callTimeout is far longer than any call to a local node takes, even on a busy machine.
const callTimeout = 90 * time.Second

// Run tests the entire chain.Backend contract. start must return a node whose tip is the genesis block, and must
// register the node's cleanup with t.
func Run(t *testing.T, start func(t *testing.T) *Node) {
	s := &suite{Node: start(t)}
	s.mine(t, 110) // 10 mature coinbases

	cases := []struct {
		name string
		run  func(*suite, *testing.T)
	}{
		{"ready", (*suite).testReady},
		{"tip and blocks", (*suite).testBlocks},
		{"funding is visible", (*suite).testFunding},
		{"submit, mine, confirm", (*suite).testSubmit},
		{"double spend", (*suite).testDoubleSpend},
		{"replacement", (*suite).testReplacement},
		{"rejections", (*suite).testRejections},
		{"fee rate", (*suite).testFeeRate},
		{"relay policy", (*suite).testRelayPolicy},
		{"reorg of 1", func(s *suite, t *testing.T) { s.testReorg(t, 1) }},
		{"reorg of 6", func(s *suite, t *testing.T) { s.testReorg(t, 6) }},
		{"reorg returns transactions", (*suite).testReorgMempool},
		{"canceled context", (*suite).testCanceled},
		{"wrong network", (*suite).testWrongNetwork},
		{"dead node", (*suite).testDead}, // must be last
	}

	for _, c := range cases {
		if !t.Run(c.name, func(t *testing.T) { c.run(s, t) }) {
			return // later cases build on this one's chain
		}
	}
}

type suite struct {
	*Node
	coinbases []utxo // oldest first; each is used once
}

// testContext returns a context that expires after callTimeout.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
	t.Cleanup(cancel)
	return ctx
}

// must returns a function that returns v, or fails the test if err isn't nil.
func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func wantErr(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: error %v, want %v", what, err, want)
	}
}

func (s *suite) tip(t *testing.T) chain.BlockID {
	t.Helper()
	return must(s.Backend.Tip(testContext(t)))(t)
}

// mine mines n blocks and records their coinbases.
func (s *suite) mine(t *testing.T, n int) []chainhash.Hash {
	t.Helper()
	hashes := must(s.Generate(n))(t)
	if len(hashes) != n {
		t.Fatalf("mined %d blocks, want %d", len(hashes), n)
	}

	for _, hash := range hashes {
		coinbase := must(s.Backend.Block(testContext(t), hash))(t).Transactions[0]
		s.coinbases = append(s.coinbases, utxo{
			OutPoint: wire.OutPoint{Hash: coinbase.TxHash()},
			TxOut:    *coinbase.TxOut[0],
		})
	}
	return hashes
}

func (s *suite) output(t *testing.T, c utxo) (chain.Output, error) {
	return s.Backend.Output(testContext(t), c.OutPoint)
}

// submit submits a transaction that the node must accept.
func (s *suite) submit(t *testing.T, tx *wire.MsgTx) {
	t.Helper()
	if err := s.Backend.Submit(testContext(t), tx); err != nil {
		t.Fatalf("submit: %v", err)
	}
}

// mature returns a mature, unspent coinbase output, mining blocks if necessary.
func (s *suite) mature(t *testing.T) utxo {
	t.Helper()
	for range 1000 {
		c := s.coinbases[0]
		out, err := s.output(t, c)
		switch {
		case errors.Is(err, chain.ErrNotFound): // removed by a reorg
			s.coinbases = s.coinbases[1:]
		case err != nil:
			t.Fatal(err)
		case out.Confirmations < 100:
			s.mine(t, 1)
		default:
			s.coinbases = s.coinbases[1:]
			return c
		}
	}
	t.Fatal("no mature coinbase output after 1000 tries")
	return utxo{}
}

// reorg replaces the last depth blocks with depth+1 new ones, and returns both sets.
func (s *suite) reorg(t *testing.T, depth int32) (old []chain.BlockID, fresh []chainhash.Hash) {
	t.Helper()
	tip := s.tip(t)
	for h := tip.Height; h > tip.Height-depth; h-- {
		old = append(old, chain.BlockID{Height: h, Hash: must(s.Backend.BlockHashAt(testContext(t), h))(t)})
	}

	if err := s.Invalidate(old[depth-1].Hash); err != nil {
		t.Fatal(err)
	}
	return old, s.mine(t, int(depth)+1)
}

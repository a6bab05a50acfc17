package chainnode

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// openChain returns an embedded chain with three blocks, and their hashes.
func openChain(t *testing.T) (*regtest.Chain, []chainhash.Hash) {
	t.Helper()
	c, err := regtest.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	hashes, err := c.Mine(3, chaintest.Script())
	if err != nil {
		t.Fatal(err)
	}
	return c, hashes
}

func TestNodeReflectsItsBackend(t *testing.T) {
	c, hashes := openChain(t)
	node := New(t.Context(), c, bitcoin.Regtest)

	want := chainstate.NodeStatus{
		Height:     3,
		Hash:       hashes[2],
		Synced:     true,
		RelaysTRUC: true,
		FeeRate:    bitcoin.MinFeeRate,
	}
	if got, err := node.Status(); err != nil || got != want {
		t.Errorf("Status = %+v, %v, want %+v", got, err, want)
	}
	if got, err := node.BlockHash(2); err != nil || got != hashes[1] {
		t.Errorf("BlockHash(2) = %v, %v, want %v", got, err, hashes[1])
	}

	block := must.Get(node.Block(hashes[1]))
	reward := wire.OutPoint{Hash: block.Transactions[0].TxHash()}
	utxo, ok, err := node.Unspent(reward)
	if !ok || err != nil {
		t.Errorf("Unspent of a reward = %v, %v, want true and no error", ok, err)
	}
	if utxo.Height != 2 || !utxo.Coinbase || !bytes.Equal(utxo.Script, chaintest.Script()) {
		t.Errorf("Unspent of a reward = %+v, want the coinbase output of block 2", utxo)
	}
	if _, ok, err := node.Unspent(wire.OutPoint{Index: 7}); ok || err != nil {
		t.Errorf("Unspent of an unknown output = %v, %v, want false and no error", ok, err)
	}

	var rejected *chain.RejectedError
	if err := node.Submit(block.Transactions[0]); !errors.As(err, &rejected) {
		t.Errorf("Submit of a coinbase = %v, want a rejection", err)
	}
}

// A faultyBackend implements none of the optional interfaces, and lets a test change its responses.
type faultyBackend struct {
	chain.Backend
	notReady    error
	editBlock   func(*wire.MsgBlock)
	afterOutput func()
}

func (l *faultyBackend) Ready(context.Context) error { return l.notReady }

func (l *faultyBackend) Block(ctx context.Context, hash chainhash.Hash) (*wire.MsgBlock, error) {
	block, err := l.Backend.Block(ctx, hash)
	if err == nil && l.editBlock != nil {
		l.editBlock(block)
	}
	return block, err
}

func (l *faultyBackend) Output(ctx context.Context, op wire.OutPoint) (chain.Output, error) {
	defer l.afterOutput()
	return l.Backend.Output(ctx, op)
}

func TestBlockThatDoesNotMatchItsHashIsRefused(t *testing.T) {
	c, hashes := openChain(t)
	other, err := c.Block(t.Context(), hashes[1])
	if err != nil {
		t.Fatal(err)
	}
	for what, edit := range map[string]func(*wire.MsgBlock){
		"an invented output":  func(b *wire.MsgBlock) { b.Transactions[0].AddTxOut(wire.NewTxOut(1000, nil)) },
		"another valid block": func(b *wire.MsgBlock) { *b = *other },
	} {
		_, err := New(t.Context(), &faultyBackend{Backend: c, editBlock: edit}, bitcoin.Regtest).Block(hashes[0])
		if !errors.Is(err, chain.ErrCorrupt) {
			t.Errorf("Block with %s = %v, want %v", what, err, chain.ErrCorrupt)
		}
	}
}

func TestOutputHeightIsCorrectWhenABlockArrivesDuringTheLookup(t *testing.T) {
	c, hashes := openChain(t)
	blocks := 1
	node := New(t.Context(), &faultyBackend{Backend: c, afterOutput: func() {
		if _, err := c.Mine(blocks, chaintest.Script()); err != nil {
			t.Error(err)
		}
		blocks = 0
	}}, bitcoin.Regtest)
	block, err := node.Block(hashes[1])
	if err != nil {
		t.Fatal(err)
	}
	if utxo, _, err := node.Unspent(wire.OutPoint{Hash: block.Transactions[0].TxHash()}); utxo.Height != 2 {
		t.Errorf("Unspent of the reward of block 2 = %+v, %v; want height 2", utxo, err)
	}
}

func TestSyncingIsAStatusAndOtherTroubleIsAnError(t *testing.T) {
	c, hashes := openChain(t)
	b := &faultyBackend{Backend: c}
	node := New(t.Context(), b, bitcoin.Regtest)
	want := chainstate.NodeStatus{Height: 3, Hash: hashes[2], Synced: true}
	if got, err := node.Status(); err != nil || got != want {
		t.Errorf("Status without a mempool = %+v, %v, want no estimate and no TRUC", got, err)
	}
	b.notReady = &chain.NotReadyError{Kind: chain.Syncing, Detail: "block 3 of 9"}
	if got, err := node.Status(); err != nil || got != (chainstate.NodeStatus{Height: 3, Progress: "block 3 of 9"}) {
		t.Errorf("Status while syncing = %+v, %v, want the height and the progress", got, err)
	}
	b.notReady = &chain.NotReadyError{Kind: chain.OldTip, Detail: "3h old"}
	if got, err := node.Status(); err != nil || got != (chainstate.NodeStatus{Height: 3, Progress: "3h old"}) {
		t.Errorf("Status with an old tip = %+v, %v, want the height and the reason, but not synced", got, err)
	}
	b.notReady = &chain.NotReadyError{Kind: chain.WrongNetwork}
	if _, err := node.Status(); !errors.Is(err, b.notReady) {
		t.Errorf("Status on another network = %v, want %v", err, b.notReady)
	}
}

// A fullNode serves a chain's headers. It reports a false tip if forged is set.
type fullNode struct {
	*regtest.Chain
	forged *wire.BlockHeader
}

func (f *fullNode) Tip(ctx context.Context) (chain.BlockID, error) {
	tip, err := f.Chain.Tip(ctx)
	if f.forged != nil {
		tip = chain.BlockID{Height: tip.Height + 1, Hash: f.forged.BlockHash()}
	}
	return tip, err
}

func (f *fullNode) Headers(ctx context.Context, first int32, count int) ([]wire.BlockHeader, error) {
	var headers []wire.BlockHeader
	for height := first; len(headers) < count; height++ {
		hash, err := f.BlockHashAt(ctx, height)
		if err != nil {
			return append(headers, *f.forged), nil
		}
		header, err := f.Header(ctx, hash)
		if err != nil {
			return nil, err
		}
		headers = append(headers, header)
	}
	return headers, nil
}

func TestFullNodeWithAnInvalidHeaderIsNotUsed(t *testing.T) {
	c, hashes := openChain(t)
	b := &fullNode{Chain: c}
	node := New(t.Context(), b, bitcoin.Regtest)
	if status, err := node.Status(); err != nil || status.Height != 3 {
		t.Fatalf("Status of an honest node = %+v, %v; want height 3", status, err)
	}
	b.forged = &wire.BlockHeader{Version: 4, PrevBlock: hashes[2], Bits: 0x1d00ffff}
	var notReady *chain.NotReadyError
	if _, err := node.Status(); !errors.As(err, &notReady) || notReady.Kind != chain.InvalidChain {
		t.Errorf("Status with a header without enough work = %v, want an invalid chain", err)
	}
}

func TestCallsAreCanceledWhenTheMemberStops(t *testing.T) {
	c, _ := openChain(t)
	ctx, stop := context.WithCancel(t.Context())
	node := New(ctx, c, bitcoin.Regtest)
	stop()
	if _, err := node.BlockHash(1); !errors.Is(err, context.Canceled) {
		t.Errorf("BlockHash after the stop = %v, want %v", err, context.Canceled)
	}
}

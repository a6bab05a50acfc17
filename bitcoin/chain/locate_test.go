package chain_test

import (
	"context"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// noScan is a backend that has only the blocks of the outputs in TestLocate, at heights 1 and 103.
type noScan struct{ *regtest.Chain }

func (n noScan) Block(ctx context.Context, hash chainhash.Hash) (*wire.MsgBlock, error) {
	for _, height := range []int32{1, 103} {
		if kept, err := n.BlockHashAt(ctx, height); err == nil && kept == hash {
			return n.Chain.Block(ctx, hash)
		}
	}
	return nil, chain.ErrUnavailable
}

// busy is a noScan that mines a new block after each of its first few responses.
type busy struct {
	noScan
	blocks int
}

func (b *busy) Output(ctx context.Context, op wire.OutPoint) (chain.Output, error) {
	o, err := b.Chain.Output(ctx, op)
	if b.blocks > 0 {
		b.blocks--
		_, mined := b.Mine(1, nil)
		err = errors.Join(err, mined)
	}
	return o, err
}

func TestLocate(t *testing.T) {
	c := must.Get(regtest.Open(""))
	t.Cleanup(func() { _ = c.Close() })
	script := []byte{txscript.OP_TRUE}
	must.Get(c.Mine(102, script))

	id := func(height int32) chain.BlockID {
		hash := must.Get(c.BlockHashAt(t.Context(), height))
		return chain.BlockID{Height: height, Hash: hash}
	}
	coinbase := func(height int32) wire.OutPoint {
		block := must.Get(c.Block(t.Context(), id(height).Hash))
		return wire.OutPoint{Hash: block.Transactions[0].TxHash()}
	}

	// Block 103 spends the coinbase of block 2.
	spend := wire.NewMsgTx(2)
	spend.AddTxIn(&wire.TxIn{PreviousOutPoint: coinbase(2)})
	spend.AddTxOut(wire.NewTxOut(7_000, script))
	must.Get(c.MineTxs(script, spend))
	must.Get(c.Mine(2, script))
	made := wire.OutPoint{Hash: spend.TxHash()}

	// Unspent outputs are found without a scan, even if new blocks have arrived meanwhile.
	three := []chain.Wanted{{OutPoint: coinbase(1)}, {OutPoint: made}, {OutPoint: coinbase(2)}}
	if got, err := chain.Locate(t.Context(), noScan{c}, id(102), three); err != nil ||
		got[0] != 1 || got[1] != 0 || got[2] != 0 {
		t.Errorf("Locate without a scan = %+v, %v; want the unspent outputs", got, err)
	}

	unrelated := []chain.Wanted{{OutPoint: coinbase(3), Script: []byte{txscript.OP_2}, First: 100}}
	if got, err := chain.Locate(t.Context(), noScan{c}, id(102), unrelated); err != nil || got[0] != 0 {
		t.Errorf("Locate of an old output with another script = %+v, %v, want none, without its block", got, err)
	}

	got, err := chain.Locate(t.Context(), c, id(105), append(three, chain.Wanted{OutPoint: wire.OutPoint{Index: 9}}))
	must.Succeed(t, "Locate at the tip", err)
	for i, want := range []int32{1, 103, 0, 0} { // the third output is spent, and the fourth is unknown
		if got[i] != want {
			t.Errorf("Locate at the tip: output %d has height %d, want %d", i, got[i], want)
		}
	}

	if _, err := chain.Locate(t.Context(), c, chain.BlockID{Height: 105}, three); !errors.Is(err, chain.ErrFork) {
		t.Errorf("Locate at an unknown block = %v, want ErrFork", err)
	}

	got, err = chain.Locate(t.Context(), &busy{noScan{c}, 3}, id(104), []chain.Wanted{{OutPoint: made}})
	if err != nil || got[0] != 103 {
		t.Errorf("Locate while blocks arrive = %+v, %v; want the output", got, err)
	}
}

// oneOutput is a backend that returns the same result for every output.
type oneOutput struct {
	*regtest.Chain
	answer chain.Output
}

func (o oneOutput) Output(context.Context, wire.OutPoint) (chain.Output, error) { return o.answer, nil }

func TestLocateTakesOutputsFromBlocksNotFromTheNode(t *testing.T) {
	c := newChain(t, 10)
	tip := must.Get(c.Tip(t.Context()))
	block := must.Get(c.Block(t.Context(), tip.Hash))
	coinbase := block.Transactions[0]
	mined := wire.OutPoint{Hash: coinbase.TxHash()}
	invented := wire.OutPoint{Hash: chainhash.Hash{1}}
	locate := func(op wire.OutPoint, confirmations int32, asOf chainhash.Hash) ([]int32, error) {
		forged := chain.Output{Value: 1000e8, PkScript: []byte{1}, Confirmations: confirmations, AsOf: asOf}
		return chain.Locate(t.Context(), oneOutput{c, forged}, tip, []chain.Wanted{{OutPoint: op}})
	}

	got, err := locate(mined, 1, tip.Hash)
	if err != nil || got[0] != tip.Height {
		t.Errorf("Locate with a false value and script = %v, %v, want height %d", got, err, tip.Height)
	}

	forgeries := map[string]struct {
		op            wire.OutPoint
		confirmations int32
		asOf          chainhash.Hash
	}{
		"an invented output":               {invented, 1, tip.Hash},
		"too many confirmations":           {mined, 6, tip.Hash},
		"more confirmations than blocks":   {mined, 1 << 30, tip.Hash},
		"an answer as of an unknown block": {mined, 1, chainhash.Hash{2}},
	}

	for name, forged := range forgeries {
		if got, err := locate(forged.op, forged.confirmations, forged.asOf); err == nil {
			t.Errorf("Locate with %s = %+v, want an error", name, got)
		}
	}
}

// reorging is a backend that disconnects its tip after it has served a block.
type reorging struct{ *regtest.Chain }

func (r reorging) Block(ctx context.Context, hash chainhash.Hash) (*wire.MsgBlock, error) {
	block, err := r.Chain.Block(ctx, hash)
	if err != nil {
		return nil, err
	}
	tip := must.Get(r.Tip(ctx))
	return block, r.Invalidate(tip.Hash)
}

func TestLocateNoticesAReorgDuringTheLookup(t *testing.T) {
	c := newChain(t, 3)
	tip := must.Get(c.Tip(t.Context()))
	block := must.Get(c.Block(t.Context(), tip.Hash))
	coinbase := wire.OutPoint{Hash: block.Transactions[0].TxHash()}

	got, err := chain.Locate(t.Context(), reorging{c}, tip, []chain.Wanted{{OutPoint: coinbase}})

	if !errors.Is(err, chain.ErrFork) {
		t.Errorf("Locate = %v, %v; want ErrFork, because the output's block is gone", got, err)
	}
}

func newChain(t *testing.T, blocks int) *regtest.Chain {
	t.Helper()
	c, err := regtest.Open("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if _, err := c.Mine(blocks, chaintest.Script()); err != nil {
		t.Fatal(err)
	}
	return c
}

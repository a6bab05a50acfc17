package chain_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
)

// noOutputs is a backend that must look at blocks.
type noOutputs struct{ *regtest.Chain }

func (n noOutputs) Capabilities(ctx context.Context) (chain.Capabilities, error) {
	caps, err := n.Chain.Capabilities(ctx)
	caps.Outputs = false
	return caps, err
}

func (n noOutputs) Output(context.Context, wire.OutPoint) (chain.Output, error) {
	return chain.Output{}, chain.ErrUnsupported
}

// noBlocks is a backend that has deleted its blocks.
type noBlocks struct{ *regtest.Chain }

func (noBlocks) Block(context.Context, chainhash.Hash) (*wire.MsgBlock, error) {
	return nil, chain.ErrUnavailable
}

// busy is a backend without blocks that gets a new one after each of the first answers.
type busy struct {
	noBlocks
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
	c, err := regtest.Open("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	script := []byte{txscript.OP_TRUE}
	if _, err := c.Mine(102, script); err != nil {
		t.Fatal(err)
	}
	id := func(height int32) chain.BlockID {
		hash, err := c.BlockHashAt(t.Context(), height)
		if err != nil {
			t.Fatal(err)
		}
		return chain.BlockID{Height: height, Hash: hash}
	}
	coinbase := func(height int32) wire.OutPoint {
		block, err := c.Block(t.Context(), id(height).Hash)
		if err != nil {
			t.Fatal(err)
		}
		return wire.OutPoint{Hash: block.Transactions[0].TxHash()}
	}
	spend := wire.NewMsgTx(2)
	spend.AddTxIn(&wire.TxIn{PreviousOutPoint: coinbase(2)})
	spend.AddTxOut(wire.NewTxOut(7_000, script))
	if _, err := c.MineTxs(script, spend); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Mine(2, script); err != nil {
		t.Fatal(err)
	}
	made := wire.OutPoint{Hash: spend.TxHash()}
	// No block is read for what is unspent, also if others came since.
	if got, err := chain.Locate(t.Context(), noBlocks{c}, id(102), []chain.Wanted{{OutPoint: coinbase(1)}, {OutPoint: made}, {OutPoint: coinbase(2), Unspent: true}}); err != nil ||
		got[0].Height != 1 || got[1].Height != 0 || got[2].Height != 0 {
		t.Errorf("without blocks: %+v %v", got, err)
	}
	for name, b := range map[string]chain.Backend{"outputs": c, "blocks": noOutputs{c}} {
		for _, known := range [][]byte{script, nil} {
			var wanted []chain.Wanted
			for _, op := range []wire.OutPoint{coinbase(1), coinbase(2), made, {Index: 9}} {
				wanted = append(wanted, chain.Wanted{OutPoint: op, Script: known})
			}
			got, err := chain.Locate(t.Context(), b, id(105), wanted)
			if err != nil {
				t.Fatal(err)
			}
			if got[0].Height != 1 || got[0].SpentAt != 0 || got[1].Height != 2 || got[1].SpentAt != 103 || got[1].SpentBy != spend.TxHash() ||
				got[2].Height != 103 || got[2].Value != 7_000 || !slices.Equal(got[2].PkScript, script) || got[3].Height != 0 {
				t.Errorf("%s: %+v", name, got)
			}
			// Nobody looks through blocks for what counts only while it is unspent.
			wanted[1].Unspent, wanted[3].Unspent = true, true
			if got, err = chain.Locate(t.Context(), b, id(105), wanted); err != nil || (got[1].Height == 0) != (name == "outputs") || got[3].Height != 0 {
				t.Errorf("%s: %+v %v", name, got, err)
			}
			wanted[1].Unspent = false
			// As of an earlier block: nothing of what came later.
			if got, err = chain.Locate(t.Context(), b, id(102), wanted); err != nil || got[1].SpentAt != 0 || got[1].Height != 2 || got[2].Height != 0 {
				t.Errorf("%s: %+v %v", name, got, err)
			}
		}
		if _, err := chain.Locate(t.Context(), b, chain.BlockID{Height: 105}, []chain.Wanted{{}}); !errors.Is(err, chain.ErrFork) {
			t.Errorf("%s: a block that is not there: %v", name, err)
		}
	}
	if got, err := chain.Locate(t.Context(), &busy{noBlocks{c}, 3}, id(104), []chain.Wanted{{OutPoint: made}}); err != nil || got[0].Height != 103 {
		t.Errorf("while blocks come: %+v %v", got, err)
	}
}

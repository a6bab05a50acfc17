package node

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/chaintest"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/kit"
)

// inventor is a node that shows one block of its own on top of a good chain.
type inventor struct {
	chain.Backend
	id    chain.BlockID
	block *wire.MsgBlock
}

func (i inventor) Tip(context.Context) (chain.BlockID, error) { return i.id, nil }

func (i inventor) BlockHashAt(ctx context.Context, height int32) (chainhash.Hash, error) {
	if height == i.id.Height {
		return i.id.Hash, nil
	}
	return i.Backend.BlockHashAt(ctx, height)
}

func (i inventor) Header(ctx context.Context, hash chainhash.Hash) (wire.BlockHeader, error) {
	if hash == i.id.Hash {
		return i.block.Header, nil
	}
	return i.Backend.Header(ctx, hash)
}

func (i inventor) Block(ctx context.Context, hash chainhash.Hash) (*wire.MsgBlock, error) {
	if hash == i.id.Hash {
		return i.block, nil
	}
	return i.Backend.Block(ctx, hash)
}

// The invented block matches its hash and has the work that it claims, but its timestamp is before the median time.
func TestMemberRefusesANodeWithAnInvalidHeader(t *testing.T) {
	good, err := regtest.Open("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = good.Close() })
	hashes, err := good.Mine(12, chaintest.Script())
	if err != nil {
		t.Fatal(err)
	}
	block := chaintest.NextBlock(hashes[11], 13)
	invented := chain.BlockID{Height: 13, Hash: block.BlockHash()}

	alice, bob := initDir(t, "alice"), initDir(t, "bob")
	o := options(t, alice, charterOf(t, "regtest", alice, bob))
	o.Chain, o.Config.Chain.URL = nil, chaintest.Serve(t, inventor{good, invented, block})
	n, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	kit.Eventually(t, "the member reports an invalid chain", func(context.Context) error {
		var why *chain.NotReadyError
		if err := n.Daemon.ChainTrouble(); !errors.As(err, &why) || why.Kind != chain.InvalidChain {
			return fmt.Errorf("it reports %w", err)
		}
		return nil
	})
	err = n.Daemon.View(t.Context(), func(_ protocols.Time, core *federation.Core) {
		if core.Tip().Hash == invented.Hash {
			t.Error("the member's tip is the invented block, want it refused")
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

package chaintest

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// testReorg checks that the backend reports the new branch after a reorganization of the given depth.
func (s *suite) testReorg(t *testing.T, depth int32) {
	s.mine(t, int(depth)) // these blocks will be replaced
	ctx := testContext(t)
	old, fresh := s.reorg(t, depth)

	var best []chainhash.Hash
	tip := s.tip(t)
	for height := old[depth-1].Height; height <= tip.Height; height++ {
		hash := must(s.Backend.BlockHashAt(ctx, height))(t)
		if err := chain.CheckBlock(hash, must(s.Backend.Block(ctx, hash))(t)); err != nil {
			t.Error(err)
		}
		best = append(best, hash)
	}
	if !slices.Equal(best, fresh) || tip.Hash != fresh[depth] {
		t.Errorf("after the reorg, chain = %v with tip %v, want %v", best, tip, fresh)
	}

	_, err := chain.Locate(ctx, s.Backend, old[0], nil)
	wantErr(t, "Locate at the replaced tip", err, chain.ErrFork)
}

// testReorgMempool checks that a transaction from a disconnected block is mined again after it is resubmitted.
func (s *suite) testReorgMempool(t *testing.T) {
	c := s.mature(t)
	tx := spend(t, c, minFee)
	s.submit(t, tx)
	change := utxo{outpoint(tx, 0), *tx.TxOut[0]}

	lost := s.mine(t, 1)[0]
	if err := s.Invalidate(lost); err != nil {
		t.Fatal(err)
	}
	_, err := s.output(t, change)
	wantErr(t, "output from a disconnected block", err, chain.ErrNotFound)

	s.submit(t, tx)
	s.mine(t, 2)
	if got := must(s.output(t, change))(t); got.Confirmations != 2 {
		t.Errorf("%d confirmations, want 2", got.Confirmations)
	}
}

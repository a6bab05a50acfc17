package chaintest

import (
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// testReorg checks that the backend reports the new branch after a reorganisation of the given depth.
func (s *suite) testReorg(t *testing.T, depth int32) {
	s.mine(t, int(depth)) // these blocks will be replaced
	ctx := testContext(t)
	old, fresh := s.reorg(t, depth)
	var scanned []chainhash.Hash
	visit := func(id chain.BlockID, _ *wire.MsgBlock) error {
		scanned = append(scanned, id.Hash)
		return nil
	}
	tip := must(chain.Scan(ctx, s.Backend, old[depth-1].Height, [][]byte{Script()}, visit))(t)
	if !slices.Equal(scanned, fresh) || tip != s.tip(t) {
		t.Errorf("Scan after the reorganisation visited %v and ended at %v, want %v", scanned, tip, fresh)
	}
	_, err := chain.Locate(ctx, s.Backend, old[0], nil)
	wantErr(t, "Locate at the replaced tip", err, chain.ErrFork)
}

// testReorgMempool checks that a transaction from a disconnected block is mined again after it is resubmitted.
func (s *suite) testReorgMempool(t *testing.T) {
	c := s.mature(t)
	tx := spend(t, c, minFee)
	s.submit(t, tx)
	change := utxo{outpoint(tx, 0), *tx.TxOut[0], s.tip(t).Height}
	lost := s.mine(t, 1)[0]
	if err := s.Invalidate(lost); err != nil {
		t.Fatal(err)
	}
	if s.Relayed == nil {
		_, err := s.output(t, change)
		wantErr(t, "output of a lost block", err, chain.ErrNotFound)
	}
	s.submit(t, tx)
	s.mine(t, 2)
	if got := must(s.output(t, change))(t); got.Confirmations != 2 {
		t.Errorf("%d confirmations, want 2", got.Confirmations)
	}
}

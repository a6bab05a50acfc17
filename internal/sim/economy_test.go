package sim

import (
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/sim/market"
)

// TestConflictBehindALongChainIsFound builds a chain like that of reorged bond transactions. It has 2^64 paths, so the
// test only ends if each transaction is visited once.
func TestConflictBehindALongChainIsFound(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 2}, Funds{})
	e := w.economy
	conflict := w.Market().PayMany(market.Output(market.Script("someone"), BTC))
	w.Mine(3)

	inputs := []wire.OutPoint{conflict.TxIn[0].PreviousOutPoint}
	for range 64 {
		tx := wire.NewMsgTx(2)
		for _, in := range inputs {
			tx.AddTxIn(wire.NewTxIn(&in, nil, nil))
		}
		e.txs[tx.TxHash()] = &minedTx{tx: tx}
		inputs = []wire.OutPoint{outPoint(tx.TxHash(), 0), outPoint(tx.TxHash(), 1)}
	}

	if got := e.conflictDepth(inputs[0], chainhash.Hash{}); got != 3 {
		t.Errorf("the conflict has depth %d, want 3", got)
	}
}

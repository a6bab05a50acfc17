//go:build legacy

package federation

import (
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"
)

// Anybody can pay the federation thousands of times in one transaction. If a member hashed the transaction once for
// each output, the block would take about a hundred times as long as the same outputs in small transactions.
func TestBlockTimeIsLinearInTheOutputsOfATransaction(t *testing.T) {
	const outputs = 5_000
	connect := func(outputsPerTx int) time.Duration {
		w := treasured(t, 4, 1, nil)
		script := w.address(0, "main").Script
		block := &wire.MsgBlock{Header: wire.BlockHeader{PrevBlock: w.blocks[len(w.blocks)-1].BlockHash()}}
		for range outputs / outputsPerTx {
			tx := w.deposit(script, 1)
			for len(tx.TxOut) < outputsPerTx {
				tx.AddTxOut(wire.NewTxOut(1, script))
			}
			block.Transactions = append(block.Transactions, tx)
		}
		start := time.Now()
		_, err := w.cores[0].BlockConnected(w.Now, w.cores[0].height()+1, block)
		w.must(err)
		return time.Since(start)
	}
	var small, large time.Duration
	for range 3 { // a busy machine can spoil a measurement
		if small, large = connect(10), connect(outputs); large < 8*small {
			return
		}
	}
	t.Errorf("%d outputs took %v in one transaction and %v in transactions of 10, want about the same time",
		outputs, large, small)
}

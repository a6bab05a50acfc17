package chainstate

import (
	"bytes"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// fullBlockOutputs is the number of Taproot outputs that fill a block.
const fullBlockOutputs = 23_200

// floodTx returns a payment with many outputs to the first addresses of the current key.
func (c *cluster) floodTx(outputs int, addresses uint32, value bitcoin.Sat) *wire.MsgTx {
	tx := payTx()
	for i := range outputs {
		if i < int(addresses) {
			tx.AddTxOut(c.to(uint32(i), value))
		} else {
			tx.AddTxOut(tx.TxOut[i-int(addresses)])
		}
	}
	return tx
}

// TestBlockThatExceedsAnObservationIsDecidedInParts checks rule chain-9.
func TestBlockThatExceedsAnObservationIsDecidedInParts(t *testing.T) {
	c := newCluster(t)
	c.skipsRestore = true
	const count = 16_000 // a block can spend 17,000 Taproot outputs
	flood := c.floodTx(count, testGapLimit, 1000)
	c.mine(flood)
	if len(c.decided) != 1 {
		t.Errorf("a block with %d outputs took %d observations, want 1", count, len(c.decided))
	}
	inputs := make([]wire.OutPoint, count)
	for i := range inputs {
		inputs[i] = wire.OutPoint{Hash: c.ledger.connected[0].Txs[0].ID, Index: uint32(i)}
	}

	// The first part of one block is decided, and then the nodes move to a competing block.
	for _, value := range []bitcoin.Sat{5000, 6000} {
		chain := c.chain.mine(spendTx(inputs, c.to(0, value))).mine()
		for _, m := range c.members {
			m.chain = chain
			m.Wake()
		}
		c.step()
		c.wantTip(c.chain)
		if got := c.restored().partial; got.hash != chain[2].hash || len(got.parts) != 1 {
			t.Fatalf("the state has %d parts of block %v, want 1 of %v", len(got.parts), got.hash, chain[2].hash)
		}
	}
	c.settle()
	c.wantTip(c.members[0].chain)
	c.wantBalance(6000)
	if len(c.partial.parts) > 0 {
		t.Error("the parts stayed in the state after their block")
	}
}

func TestBatchEndsWhereAnObservationIsFull(t *testing.T) {
	c := newCluster(t)
	m := c.members[0]
	m.ahead = &lookahead{version: c.filter, base: c.tip()}
	for i := range 3 {
		m.ahead.blocks = append(m.ahead.blocks, scannedBlock{encoded: bytes.Repeat([]byte{byte(i)}, maxPayload/2)})
	}
	m.node.Height = 10
	if got := m.nextBlocks(); len(got) != 2 || len(got[0].blocks) != maxPayload || m.needsBlocks() {
		t.Errorf("%d observations, reads on: %v, want a batch of two blocks and a single block",
			len(got), m.needsBlocks())
	}
}

// TestFloodRaisesTheMinimumButNotForOwnChangeOrImports checks rule chain-8.
func TestFloodRaisesTheMinimumButNotForOwnChangeOrImports(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t)
	own := payTx(c.to(0, 100_000), c.to(0, DustLimit-1))
	c.ExemptFromMinimum(func(tx Tx, _ wire.OutPoint) bool { return len(tx.Spends) > 0 })
	c.mine(own)
	c.wantBalance(100_000)

	c.skipsRestore = true
	flood := c.floodTx(floodStart+499, testGapLimit, DustLimit)
	ignored := wire.OutPoint{Hash: flood.TxHash(), Index: floodStart}
	small := payTx(c.to(1, 2*DustLimit-1), c.to(1, 2*DustLimit))
	c.show(c.chain.mine(flood).mine(small, spendTx([]wire.OutPoint{outPoint(own, 0)}, c.to(2, 400))))
	balance := (floodStart-1)*DustLimit + 2*DustLimit + 400
	c.wantBalance(balance)
	want := []OutputsIgnored{
		{Height: 2, Count: 500, Total: 500 * DustLimit},
		{Height: 3, Count: 1, Total: 2*DustLimit - 1},
	}
	if got := eventsOf[OutputsIgnored](c); !slices.Equal(got, want) {
		t.Errorf("events = %+v, want %+v", got, want)
	}
	c.wantWait(c.members[0], WaitFlood)

	// A member that has just started agrees with the others about the spend of an ignored output.
	c.members[0] = c.newMember(c.Module, "alice")
	c.members[1].isDown = true
	c.mine(spendTx([]wire.OutPoint{ignored}))
	c.wantTip(c.chain)

	if err := c.decideImport(c.importOf(outPoint(small, 0), 1)); err != nil {
		t.Fatal(err)
	}
	c.settle()
	c.wantBalance(balance + 2*DustLimit - 1)
}

// TestAllBitcoinsCannotBuyMoreThan350000Outputs checks rule chain-8: the state is bounded.
func TestAllBitcoinsCannotBuyMoreThan350000Outputs(t *testing.T) {
	count := 0
	for spent := bitcoin.Sat(0); spent <= bitcoin.MaxMoney; count++ {
		spent += minValue(count)
	}
	if count > 350_000 || minValue(1<<30) <= bitcoin.MaxMoney {
		t.Errorf("21 million BTC buy %d tracked outputs, and the highest minimum is %v", count, minValue(1<<30))
	}
}

// BenchmarkIdleEntry measures an entry that doesn't involve the module, with a full block of outputs in the state.
func BenchmarkIdleEntry(b *testing.B) {
	c := newCluster(b)
	c.skipsRestore = true
	c.show(c.chain.mine(c.floodTx(fullBlockOutputs, testGapLimit, 10_000)).mineEmpty(FinalDepth))
	for b.Loop() {
		c.EndEntry(c.env)
		c.Store(c.env)
		c.Snapshot()
		c.members[0].observations()
	}
}

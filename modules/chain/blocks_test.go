package chain

import (
	"reflect"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// TestStateTracksPaymentsAndTheirSpends checks rule C1: the state holds each output to a watched script, with its
// spend, and tells its observers.
func TestStateTracksPaymentsAndTheirSpends(t *testing.T) {
	c := newCluster(t)
	reward := coinbase(c.to(0, 50_000))
	payment := payTx(wire.NewTxOut(7000, foreignScript(1)), c.to(3, 20_000))
	c.mine(reward, payTx(wire.NewTxOut(9000, foreignScript(1))), payment)
	spend := spendTx([]wire.OutPoint{outPoint(payment, 1)}, wire.NewTxOut(19_000, foreignScript(2)))
	c.mine(spend)

	key, _ := c.CurrentKey()
	want := Output{
		OutPoint: outPoint(payment, 1), Value: 20_000, Height: 1, SpentBy: spend.TxHash(), SpentAt: 2,
		Watch: Watch{Script: payment.TxOut[1].PkScript, Owner: owner, Key: key.PublicKey(), Path: bitcoin.Path{Index: 3}},
	}
	if got, _ := c.Output(want.OutPoint); !reflect.DeepEqual(got, want) {
		t.Errorf("spent output = %+v, want %+v", got, want)
	}
	if got, _ := c.Output(outPoint(reward, 0)); !got.Coinbase || c.Depth(got.Height) != 2 {
		t.Errorf("reward = %+v, want a coinbase output that is 2 deep", got)
	}
	wantBlock := &Block{Height: 2, Hash: c.chain[2].hash, Time: 1200, Txs: []Tx{{ID: want.SpentBy, Spends: []Output{want}}}}
	if got := c.ledger.connected; len(got[0].Txs) != 2 || !reflect.DeepEqual(got[1], wantBlock) {
		t.Errorf("observer got the blocks %+v and %+v, want two transactions and then %+v", got[0], got[1], wantBlock)
	}
	c.wantBalance(50_000)
}

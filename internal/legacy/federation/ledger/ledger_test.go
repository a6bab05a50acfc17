//go:build legacy

package ledger

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
)

// chain gives blocks to a ledger and keeps its records.
type chain struct {
	*testing.T
	*Ledger
	disk disk
}

func newChain(t *testing.T) *chain {
	return &chain{t, New(owner, func(wire.OutPoint, []byte) bool { return false }), make(disk)}
}

// mine connects a block with an empty coinbase and those transactions.
func (c *chain) mine(txs ...*wire.MsgTx) {
	c.Helper()
	tip, _ := c.Tip()
	block := &wire.MsgBlock{Header: wire.BlockHeader{PrevBlock: tip.Hash, Nonce: uint32(tip.Height)}, Transactions: append([]*wire.MsgTx{wire.NewMsgTx(2)}, txs...)}
	if err := c.Follows(tip.Height+1, block); err != nil {
		c.Fatal(err)
	}
	c.disk.commit(c.Connect(tip.Height+1, block))
}

// spend makes a transaction with one input and an output for each script.
func spend(o wire.OutPoint, scripts ...[]byte) *wire.MsgTx {
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: o})
	for _, s := range scripts {
		tx.AddTxOut(wire.NewTxOut(1000, s))
	}
	return tx
}

func (c *chain) knows(tx *wire.MsgTx, vout uint32) bool {
	tip, _ := c.Tip()
	_, ok := tip.Output(wire.OutPoint{Hash: tx.TxHash(), Index: vout})
	return ok
}

// What is over is forgotten, in memory and on disk.
func TestNothingIsLeft(t *testing.T) {
	c := newChain(t)
	paid := spend(wire.OutPoint{Hash: chainhash.Hash{1}}, script(1, 0))
	undone := spend(wire.OutPoint{Hash: chainhash.Hash{2}}, script(1, 1))
	c.Watch(wire.OutPoint{Hash: chainhash.Hash{3}})
	c.mine(paid)
	c.mine(undone)
	c.disk.commit(c.Disconnect(2))
	c.mine(spend(wire.OutPoint{Hash: paid.TxHash()}, script(0, 0)), spend(wire.OutPoint{Hash: chainhash.Hash{3}}, script(0, 1)))
	c.Unwatch()
	for range Window {
		c.mine()
	}
	if !c.knows(paid, 0) {
		t.Error("a coin is forgotten too early")
	}
	c.mine()
	if len(c.outputs)+len(c.origins) != 0 || len(c.blocks) != Window || len(c.disk) != Window {
		t.Errorf("%d outputs, %d origins, %d blocks, %d records", len(c.outputs), len(c.origins), len(c.blocks), len(c.disk))
	}
}

// A transition spends outputs that are watched, and its own are the next to matter. Those
// of a payment are not.
func TestOutputsOfATransitionAreKept(t *testing.T) {
	c := newChain(t)
	thread := wire.OutPoint{Hash: chainhash.Hash{1}}
	c.Watch(thread)
	coin := spend(wire.OutPoint{Hash: chainhash.Hash{2}}, script(1, 0))
	transition := spend(thread, script(0, 0), bytes.Repeat([]byte{0x51}, 5000))
	payment := spend(wire.OutPoint{Hash: coin.TxHash()}, script(0, 1))
	large := spend(wire.OutPoint{Hash: transition.TxHash()})
	for range 2 * maxFollowed {
		large.AddTxOut(wire.NewTxOut(1, script(0, 2)))
	}
	c.mine(coin, transition, payment, large)
	if !c.knows(transition, 0) || !c.knows(transition, 1) || c.knows(payment, 0) {
		t.Error("not the outputs of the transition alone")
	}
	if !c.knows(large, maxFollowed-1) || c.knows(large, maxFollowed) {
		t.Error("the outputs of one transaction are not bounded")
	}
	tip, _ := c.Tip()
	if o, _ := tip.Output(wire.OutPoint{Hash: transition.TxHash(), Index: 1}); o.Script != nil {
		t.Errorf("a script of %d bytes is kept", len(o.Script))
	}
}

// An answer says nothing of blocks that came after the question, so one that an earlier
// Watch had asked for must not pass for news.
func TestOldAnswer(t *testing.T) {
	c := newChain(t)
	c.mine()
	asked, _ := c.Tip()
	thread := wire.OutPoint{Hash: chainhash.Hash{1}}
	c.mine(spend(thread))
	c.Watch(thread)
	old := Output{Coin: bitcoin.Coin{OutPoint: thread, Amount: 1, Height: 1}}
	if len(c.Ask()) != 1 || c.Ask() != nil {
		t.Error("it is not asked for once")
	}
	if c.Found(asked.BlockID, []Output{old}); len(c.Unknown()) != 1 {
		t.Error("an output that is spent passes for unspent")
	}
	if len(c.Ask()) != 1 {
		t.Error("it is not asked for again, although no other block may come for long")
	}
	tip, _ := c.Tip()
	if c.Found(BlockID{tip.Height, chainhash.Hash{1}}, []Output{old}); len(c.Unknown()) != 1 {
		t.Error("the answer of another chain is taken")
	}
	old.SpentAt = 2
	if c.Found(tip.BlockID, []Output{old}); len(c.Unknown()) != 0 {
		t.Error("the answer is not taken")
	}
}

func TestBlocksMustFollow(t *testing.T) {
	c := newChain(t)
	c.mine()
	tip, _ := c.Tip()
	next := &wire.MsgBlock{Header: wire.BlockHeader{PrevBlock: tip.Hash}}
	for height, block := range map[bitcoin.Height]*wire.MsgBlock{1: next, 3: next, 2: {}} {
		if err := c.Follows(height, block); !errors.Is(err, ErrOrder) {
			t.Errorf("block %d: %v", height, err)
		}
	}
}

// FuzzLoad damages one record: that is an error, or a ledger that works and writes the
// same.
func FuzzLoad(f *testing.F) {
	c := &chain{Ledger: New(owner, func(wire.OutPoint, []byte) bool { return false }), disk: make(disk)}
	block := &wire.MsgBlock{Transactions: []*wire.MsgTx{wire.NewMsgTx(2), spend(wire.OutPoint{Index: 7}, script(1, 0))}}
	c.disk.commit(c.Connect(5, block))
	c.disk.commit(c.Disconnect(5))
	c.disk.commit(c.Connect(5, block))
	for key, value := range c.disk {
		f.Add(key, value)
	}
	f.Add("c", []byte{})
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		l := New(owner, func(wire.OutPoint, []byte) bool { return false })
		if err := l.Load(protocols.Record{Key: key, Value: value}); err != nil {
			return
		}
		var written []protocols.Record
		for _, e := range l.outputs {
			written = append(written, e.record())
		}
		for id, o := range l.origins {
			written = append(written, o.record(id))
		}
		if len(written) == 1 && (written[0].Key != key || !bytes.Equal(written[0].Value, value)) || len(written) == 0 && !strings.HasPrefix(key, "b/") {
			t.Errorf("read %q %x, wrote %v", key, value, written)
		}
		tip, _ := l.Tip()
		l.Connect(tip.Height+1, block)
		l.Disconnect(tip.Height)
		l.Forget()
	})
}

package members

import (
	"context"
	"errors"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// faucetHeight is the height at which the faucet's coins mature. Reorgs stay above it.
const faucetHeight = 101

var anyone = []byte{txscript.OP_TRUE}

// The world implements frostfedtest.Chain, so that it can see each member's broadcasts and fail its calls.

func (w *world) Mine(n int, to []byte) ([]chainhash.Hash, error) { return w.chain.Mine(n, to) }
func (w *world) Pending(txid chainhash.Hash) bool                { return w.chain.Pending(txid) }

func (w *world) Backend(name string) chain.Backend {
	if name == "" {
		return w.chain
	}
	return bitcoinNode{Chain: w.chain, world: w, node: w.byName[name]}
}

// A bitcoinNode is one member's view of the chain.
type bitcoinNode struct {
	*regtest.Chain
	world *world
	node  *node
}

func (b bitcoinNode) Ready(ctx context.Context) error {
	if b.node.isBitcoinDown.Load() {
		return chain.ErrUnavailable
	}
	return b.Chain.Ready(ctx)
}

func (b bitcoinNode) Tip(ctx context.Context) (chain.BlockID, error) {
	if b.node.isBitcoinDown.Load() {
		return chain.BlockID{}, chain.ErrUnavailable
	}
	return b.Chain.Tip(ctx)
}

func (b bitcoinNode) Submit(ctx context.Context, tx *wire.MsgTx) error {
	released := tx.Copy()
	b.world.inbox <- func() { b.world.checkRelease(released) }
	if b.node.isBitcoinDown.Load() || b.node.failingSubmits.Add(-1) >= 0 {
		return chain.ErrUnavailable
	}

	err := b.Chain.Submit(ctx, tx)
	if errors.As(err, new(*chain.RejectedError)) {
		b.node.hasRejected.Store(true)
	}
	return err
}

func (w *world) toggleBitcoinNode(n *node) {
	n.isBitcoinDown.Store(!n.isBitcoinDown.Load())
	w.note("%v's Bitcoin node is down: %t", n, n.isBitcoinDown.Load())
}

func (w *world) failBroadcasts(n *node) {
	w.note("%v's next broadcasts fail", n)
	n.failingSubmits.Store(pick(w, []int32{1, 3, 100}))
}

func (w *world) height() int32 { return must.Get(w.chain.Tip(w.Context())).Height }

func (w *world) mine(*node) {
	count := pick(w, []int{1, 1, 1, 6})
	w.note("%d blocks", count)
	must.Get(w.chain.Mine(count, anyone))
}

// mineSelfishly ignores the mempool. It mines empty blocks, or any transaction that a member has ever released.
func (w *world) mineSelfishly(*node) {
	if len(w.released) > 0 && w.chance(2) {
		tx := recent(w, w.released)
		_, err := w.chain.MineTxs(anyone, tx) // It's fine if the transaction can no longer confirm.
		w.note("a block with %.8v: %.40v", tx.TxHash(), err)
	}
	for range w.random.IntN(4) {
		must.Get(w.chain.MineTxs(anyone))
	}
}

func (w *world) reorg(n *node) {
	height := w.height()
	depth := min(height-faucetHeight, 1+w.random.Int32N(8))
	w.note("a reorg of %d blocks", depth)
	must.Do(w, w.chain.Invalidate(must.Get(w.chain.BlockHashAt(w.Context(), height-depth+1))))

	w.mineSelfishly(n)
	for w.height() <= height {
		must.Get(w.chain.Mine(1, anyone))
	}
}

// books is what the best chain says about the federation.
type books struct {
	balance bitcoin.Sat
	isPaid  map[*payout]bool
}

// readBooks scans the best chain, and checks that no payout was paid twice or after being reported as canceled. If a
// transaction spends the federation's coins, any output that doesn't go to a payee is change.
func (w *world) readBooks() books {
	b := books{isPaid: make(map[*payout]bool)}
	coins := make(map[wire.OutPoint]bitcoin.Sat)
	for height := int32(faucetHeight); height <= w.height(); height++ {
		hash := must.Get(w.chain.BlockHashAt(w.Context(), height))
		for _, tx := range must.Get(w.chain.Block(w.Context(), hash)).Transactions {
			for _, p := range w.paidBy(tx) {
				w.require(!b.isPaid[p], "%v was paid twice", p)
				w.require(!p.isReportedCanceled, "%v was paid, although a member reported it as canceled", p)
				b.isPaid[p] = true
			}
			w.moveCoins(coins, tx)
		}
	}

	for _, value := range coins {
		b.balance += value
	}
	return b
}

func (w *world) moveCoins(coins map[wire.OutPoint]bitcoin.Sat, tx *wire.MsgTx) {
	before := len(coins)
	for _, in := range tx.TxIn {
		delete(coins, in.PreviousOutPoint)
	}
	isOurs := len(coins) < before

	for i, out := range tx.TxOut {
		at := wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}
		isChange := isOurs && w.payees[string(out.PkScript)] == nil
		if isChange || w.deposits[at] {
			coins[at] = bitcoin.Sat(out.Value)
		}
	}
}

// paidBy returns the payouts that tx pays, and checks their amounts.
func (w *world) paidBy(tx *wire.MsgTx) []*payout {
	var paid []*payout
	for _, out := range tx.TxOut {
		if p := w.payees[string(out.PkScript)]; p != nil {
			w.require(out.Value == p.payee.AmountSat, "%v got %d sat, want %d", p, out.Value, p.payee.AmountSat)
			paid = append(paid, p)
		}
	}
	return paid
}

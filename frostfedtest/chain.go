package frostfedtest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/repeat"
)

// A Chain is a regtest network that a cluster can mine on. Implement it to run a cluster on real Bitcoin nodes; see
// [WithChain].
//
// Experimental: this may change along with package funds.
type Chain interface {
	// Backend returns the named member's Bitcoin node, or the mining node if member is empty.
	Backend(member string) chain.Backend

	// Mine mines blocks containing the transactions in the mining node's mempool. The coinbases pay to the script
	// payTo.
	Mine(blocks int, payTo []byte) ([]chainhash.Hash, error)

	// Pending reports whether a transaction is in the mining node's mempool.
	Pending(txid chainhash.Hash) bool
}

// embeddedChain is an in-process chain shared by all members.
type embeddedChain struct{ *regtest.Chain }

func (c embeddedChain) Backend(string) chain.Backend { return c.Chain }

const (
	// coinbaseMaturity is the number of blocks after which a coinbase can be spent.
	coinbaseMaturity = 100

	// safeDepth is the number of confirmations a deposit needs before the federation will spend it.
	safeDepth = 6

	// maxUnconfirmed is how many unconfirmed payments we chain together before mining a block. It's low enough for
	// every node's mempool to accept the chain.
	maxUnconfirmed = 20

	// chainPoll is the funds.Config.ChainPoll value for backends that don't announce new blocks.
	chainPoll = 100 * time.Millisecond

	// faucetRate is the fee rate of the faucet's transactions: 10 sat/vB.
	faucetRate = 10 * bitcoin.MinFeeRate

	// pollInterval is how often the cluster polls a Bitcoin node.
	pollInterval = 10 * time.Millisecond
)

// The cluster mines to an anyone-can-spend P2WSH output and makes its payments from there.
var (
	faucetWitness = []byte{txscript.OP_TRUE}
	faucetHash    = sha256.Sum256(faucetWitness)
	faucetScript  = append([]byte{txscript.OP_0, txscript.OP_DATA_32}, faucetHash[:]...)
)

// A faucet is the single output that a cluster pays from. After each payment, the change output takes its place.
type faucet struct {
	outPoint wire.OutPoint
	value    bitcoin.Sat
}

// startChain opens the embedded chain, unless the test supplied its own, and mines until the faucet is spendable.
func (c *Cluster) startChain() {
	c.t.Helper()
	if c.chain == nil {
		embedded, err := regtest.Open("")
		c.check("open the chain", err)
		c.t.Cleanup(func() {
			if err := embedded.Close(); err != nil {
				c.t.Errorf("frostfedtest: close the chain: %v", err)
			}
		})
		c.chain = embeddedChain{embedded}
	}

	hashes, err := c.chain.Mine(coinbaseMaturity+1, faucetScript)
	c.check("mine the faucet's funds", err)
	block, err := c.chain.Backend("").Block(c.t.Context(), hashes[0])
	c.check("read the faucet's block", err)

	tip, err := c.miner().Tip(c.t.Context())
	c.check("get the tip", err)
	c.terms.Birthday = bitcoin.Height(tip.Height - coinbaseMaturity + 1)

	coinbase := block.Transactions[0]
	c.faucet = faucet{wire.OutPoint{Hash: coinbase.TxHash()}, bitcoin.Sat(coinbase.TxOut[0].Value)}
}

// awaitNode waits for the named member's Bitcoin node to reach the mining node's tip.
func (c *Cluster) awaitNode(name string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()

	want, err := c.miner().Tip(ctx)
	c.check("get the tip", err)

	node := c.chain.Backend(name)
	for {
		tip, tipErr := node.Tip(ctx)
		readyErr := node.Ready(ctx)
		err := errors.Join(tipErr, readyErr)
		if err == nil && tip == want {
			return
		}
		if !repeat.Pause(ctx, pollInterval) {
			c.t.Fatalf("frostfedtest: %s's Bitcoin node is at block %d, want %d (error: %v)",
				name, tip.Height, want.Height, err)
		}
	}
}

// Regtest returns the embedded chain, which lets a test cause reorgs and choose coinbase outputs. Call [Cluster.Sync]
// afterward. Clusters created with [WithChain] don't have an embedded chain.
//
// Experimental: this may change along with package funds.
func (c *Cluster) Regtest() *regtest.Chain {
	c.t.Helper()
	embedded, ok := c.chain.(embeddedChain)
	if !ok {
		c.t.Fatalf("frostfedtest: the cluster has no embedded chain")
	}
	return embedded.Chain
}

// miner returns the mining node.
func (c *Cluster) miner() chain.Backend {
	c.t.Helper()
	if c.chain == nil {
		c.t.Fatalf("frostfedtest: the cluster has no chain; use WithBitcoin")
	}
	return c.chain.Backend("")
}

// Send broadcasts a payment to address without mining it, and returns the new output. The cluster has 50 BTC to spend.
//
// Experimental: this may change along with package funds.
func (c *Cluster) Send(address string, amount bitcoin.Sat) wire.OutPoint {
	c.t.Helper()
	miner := c.miner()
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	c.check("send to "+address, err)

	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(&c.faucet.outPoint, nil, wire.TxWitness{faucetWitness}))
	tx.AddTxOut(wire.NewTxOut(int64(amount), script))
	tx.AddTxOut(wire.NewTxOut(0, faucetScript))
	maxWeight := bitcoin.Weight(4 * tx.SerializeSize()) // ignores the witness discount
	change := c.faucet.value - amount - faucetRate.Fee(maxWeight)
	if change <= 0 {
		c.t.Fatalf("frostfedtest: cannot send %v: the faucet has %v", amount, c.faucet.value)
	}
	tx.TxOut[1].Value = int64(change)

	c.check(fmt.Sprintf("send %v to %s", amount, address), miner.Submit(c.t.Context(), tx))
	c.faucet = faucet{wire.OutPoint{Hash: tx.TxHash(), Index: 1}, change}
	return wire.OutPoint{Hash: tx.TxHash()}
}

// Fund pays amount to a new federation address and mines until the federation can spend it.
//
// Experimental: this may change along with package funds.
func (c *Cluster) Fund(amount bitcoin.Sat) wire.OutPoint {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()

	c.funded++
	address, err := funds.WalletOf(c.oldest()).Address(ctx, fmt.Sprint("funding ", c.funded))
	c.check("reserve an address", err)
	output := c.Send(address, amount)
	c.Mine(safeDepth)
	return output
}

// Mine mines the given number of blocks and waits for all running members to process them.
//
// Experimental: this may change along with package funds.
func (c *Cluster) Mine(blocks int) []chainhash.Hash {
	c.t.Helper()
	c.miner() // fails the test if the cluster has no chain
	hashes, err := c.chain.Mine(blocks, faucetScript)
	c.check("mine", err)
	c.Sync()
	return hashes
}

// Sync waits for all running members to process the chain up to its tip. A quorum must be running.
//
// Experimental: this may change along with package funds.
func (c *Cluster) Sync() {
	c.t.Helper()
	tip, err := c.miner().Tip(c.t.Context())
	c.check("get the tip", err)

	isTip := func(_ bitcoin.Height, block chainhash.Hash) bool { return block == tip.Hash }
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		return funds.WalletOf(m).AwaitBlock(ctx, isTip)
	})
}

// AwaitBroadcast waits until the federation has unconfirmed payments and the latest transaction for each one has
// reached the mining node. It returns those transactions, which will be included in the next block. A batched order
// has no payment until you mine a block.
//
// Experimental: this may change along with package funds.
func (c *Cluster) AwaitBroadcast() []*wire.MsgTx {
	c.t.Helper()
	c.miner() // fails the test if the cluster has no chain
	member := c.oldest()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()

	isMissing := func(tx *wire.MsgTx) bool { return !c.chain.Pending(tx.TxHash()) }
	for {
		txs, err := funds.WalletOf(member).Unconfirmed(c.t.Context())
		c.check("list the unconfirmed payments", err)
		txs = withoutChildren(txs)
		if len(txs) > 0 && !slices.ContainsFunc(txs, isMissing) {
			return txs
		}

		if !repeat.Pause(ctx, pollInterval) {
			status, _ := member.Status(c.t.Context()) // only used to add detail to the failure message
			c.t.Fatalf("frostfedtest: wait for %d payments to be broadcast: %v (waits: %v)",
				len(txs), ctx.Err(), status.Waits)
		}
	}
}

// withoutChildren filters out transactions that spend the output of another transaction in txs. This happens after a
// reorg, and members won't broadcast the child until its parent has confirmed again.
func withoutChildren(txs []*wire.MsgTx) []*wire.MsgTx {
	rest := slices.Clone(txs)
	for _, parent := range txs {
		txid := parent.TxHash()
		spends := func(in *wire.TxIn) bool { return in.PreviousOutPoint.Hash == txid }
		rest = slices.DeleteFunc(rest, func(tx *wire.MsgTx) bool { return slices.ContainsFunc(tx.TxIn, spends) })
	}
	return rest
}

// Pay has all members approve order, then mines until the payout confirms. The treasury must have enough funds.
//
// Experimental: this may change along with package funds.
func (c *Cluster) Pay(order funds.PayoutOrder) funds.Payout {
	c.t.Helper()
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		_, err := funds.WalletOf(m).Pay(ctx, order)
		return err
	})

	for {
		payout, err := funds.WalletOf(c.oldest()).Payout(c.t.Context(), order.PayoutID)
		c.check("read the payout", err)
		if payout.State != funds.PayoutQueued && payout.State != funds.PayoutPaying {
			return payout
		}
		if !slices.ContainsFunc(payout.Waits, func(w frostfed.Wait) bool { return w.Reason == "batch" }) {
			c.AwaitBroadcast()
		}
		c.Mine(1)
	}
}

// History returns a member's entire ledger.
//
// Experimental: this may change along with package funds.
func (c *Cluster) History(m *frostfed.Member) []funds.LedgerEntry {
	c.t.Helper()
	var rows []funds.LedgerEntry
	for {
		page, err := funds.WalletOf(m).History(c.t.Context(), uint64(len(rows)))
		c.check("read the ledger", err)
		if len(page) == 0 {
			return rows
		}
		rows = append(rows, page...)
	}
}

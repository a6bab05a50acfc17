package pool

import (
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

const (
	// AnchorValue is the value of the pay-to-anchor output at the end of every fallback transaction. It's the dust
	// limit for that script.
	AnchorValue bitcoin.Sat = 240

	anchorScript    = "\x51\x02\x4e\x73" // pay-to-anchor
	fallbackVersion = 3                  // TRUC (BIP 431)

	// maxFallbackLevel is the level of a root transaction that has branches; see fallbackNode.level.
	maxFallbackLevel = 2

	// maxFallbackPayees is the number of accounts paid by a full root transaction with full branches.
	maxFallbackPayees = BatchSize * BatchSize * BatchSize

	// splitFeeRate is the fee rate for root and branch transactions, in sat/vB. The fee is capped at 1% of the value
	// that the transaction passes on.
	splitFeeRate = 100
)

// feeTierRates lists the fee rates, in sat/vB, at which each batch output's fallback payment is presigned.
var feeTierRates = [...]int64{1, 4, 16, 64, 256}

// ErrNoFallbackPayout is returned if a UTXO has no payable accounts, or is too small to pay 1 sat/vB within its fee
// budget.
var ErrNoFallbackPayout = errors.New("the UTXO is too small for a fallback payout")

// A FallbackPayout is a set of transactions that the members sign in advance to pay a UTXO's owners if the federation
// disappears. It's derived from the UTXO, its balance table and the terms.
//
// The root transaction can spend the UTXO after [Terms.FallbackDelay] blocks. It creates one batch output for each
// group of payable accounts. If there are more than [BatchSize] groups, its outputs are instead spent by branch
// transactions, which create the batch outputs with no further delay. Accounts that aren't payable share a single carry
// output.
//
// Each batch output's payment is presigned at 1, 4, 16, 64 and 256 sat/vB, as far as its fee budget allows. These
// versions, called fee tiers, conflict with each other, so only one can confirm. Each tier's timelock expires
// [Terms.FeeTierDelay] blocks after the previous one's.
//
// Outputs that stay in the pool reuse the UTXO's script, so the same key signs every transaction.
type FallbackPayout struct {
	// Txs lists all the transactions, parents before children.
	Txs []FallbackTx

	root *fallbackNode
}

// A FallbackTx summarizes one transaction of a fallback payout. Use [FallbackPayout.Transaction] to get the full
// transaction.
type FallbackTx struct {
	ID      chainhash.Hash
	Spends  wire.OutPoint
	Sighash [32]byte // message to sign for the only input
	Lock    uint16   // relative timelock in blocks
	Fee     bitcoin.Sat

	node *fallbackNode
}

// A fallbackNode represents an output spent by a fallback payout, along with the alternative transactions that spend
// it.
type fallbackNode struct {
	payment *Payment

	// forfeited holds the unpayable accounts if even their total is below the dust limit. There can't be a carry
	// output in that case, so their total is added to the fee.
	forfeited BalanceTable

	// first and count locate the node's transactions in FallbackPayout.Txs.
	first, count int

	// children holds the nodes that spend the leading outputs of a root or branch transaction, in order. It's empty for
	// a leaf, which holds a batch output's fee tiers.
	children []*fallbackNode

	// level is 0 for a leaf, and otherwise one more than the children's level.
	level uint8

	id Hash
}

// NewFallbackPayout builds the fallback payout for a reward or carry. Errors wrap [ErrNoFallbackPayout] or
// [ErrBalanceTable], or come from [Terms.Validate].
func NewFallbackPayout(u UTXO, terms Terms) (*FallbackPayout, error) {
	if err := errors.Join(terms.Validate(), u.checkTable()); err != nil {
		return nil, err
	}
	payees := largestFirst(u.Balances, Account.Payable)
	if len(payees) == 0 {
		return nil, ErrNoFallbackPayout
	}
	if len(payees) > maxFallbackPayees {
		return nil, fmt.Errorf("%w: a fallback payout is limited to %d accounts", ErrBalanceTable, maxFallbackPayees)
	}

	f := new(FallbackPayout)
	root, err := f.addSplit(u, splitIntoBatches(payees), without(u.Balances, payees), terms.FallbackDelay, terms)
	if err != nil {
		return nil, err
	}
	f.root = root
	return f, nil
}

// NewBatchFallbackPayout builds the fallback payout for an [OutputBatch]. It has no root transaction, just the batch
// output's fee tiers, the first of which becomes valid after terms.FallbackDelay blocks. It returns the same errors as
// [NewFallbackPayout].
func NewBatchFallbackPayout(batch UTXO, terms Terms) (*FallbackPayout, error) {
	return newLeafPayout(batch, nil, terms)
}

// NewSmallFallbackPayout builds the fallback payout for a reward or carry for which [NewFallbackPayout] returns
// [ErrNoFallbackPayout]. Its fee tiers spend the UTXO directly, like a batch output's, and return the unpayable
// accounts to the pool. It returns the same errors as NewFallbackPayout. Version 1 of the pool module doesn't use it.
func NewSmallFallbackPayout(u UTXO, terms Terms) (*FallbackPayout, error) {
	payees := largestFirst(u.Balances, Account.Payable)
	if len(payees) == 0 {
		return nil, ErrNoFallbackPayout
	}
	return newLeafPayout(u, without(u.Balances, payees), terms)
}

func newLeafPayout(u UTXO, rest BalanceTable, terms Terms) (*FallbackPayout, error) {
	if err := terms.Validate(); err != nil {
		return nil, err
	}

	f := new(FallbackPayout)
	root, err := f.addFeeTiers(u, rest, terms.FallbackDelay, terms)
	if err != nil {
		return nil, err
	}
	f.root = root
	return f, nil
}

// addSplit adds the root or branch transaction that splits u into batch outputs, followed by its descendants. rest
// holds the unpayable accounts, and lock is the transaction's relative timelock.
func (f *FallbackPayout) addSplit(
	u UTXO, batches []BalanceTable, rest BalanceTable, lock uint16, terms Terms,
) (*fallbackNode, error) {
	p := &Payment{inputs: []UTXO{u}, script: u.Script}
	node := &fallbackNode{payment: p, first: len(f.Txs), level: 1}
	var branches [][]BalanceTable
	if len(batches) > BatchSize {
		node.level = maxFallbackLevel
		branches = splitEvenly(batches, BatchSize)
		for _, branch := range branches {
			p.outputs = append(p.outputs, Output{OutputBranch, Join(branch...)})
		}
	} else {
		for _, batch := range batches {
			p.outputs = append(p.outputs, Output{OutputBatch, batch})
		}
	}
	children := len(p.outputs)
	node.addLastOutputs(rest)

	// The fee can be up to 1% of what the payees keep. If they have x after paying for the anchor, then fee <=
	// (x-fee)/100, or equivalently fee <= x/101.
	maxFee := (u.Value - rest.Sum() - AnchorValue) / 101
	weight := p.Weight()
	fee := min(bitcoin.PerVByte(splitFeeRate).Fee(weight), maxFee)
	if fee < bitcoin.MinFeeRate.Fee(weight) {
		return nil, ErrNoFallbackPayout
	}
	split, err := f.add(node, lock, fee+node.forfeited.Sum())
	if err != nil {
		return nil, err
	}

	txid := f.Txs[node.first].ID
	for i := range children {
		var child *fallbackNode
		out := split.utxo(wire.OutPoint{Hash: txid, Index: uint32(i)})
		if branches == nil {
			child, err = f.addFeeTiers(out, nil, 0, terms)
		} else {
			child, err = f.addSplit(out, afterFee(branches[i], out.Balances), nil, 0, terms)
		}
		if err != nil {
			return nil, err
		}
		node.children = append(node.children, child)
	}
	node.id = f.partOf(node).id()
	return node, nil
}

// addLastOutputs adds the carry for the unpayable accounts in rest, unless it would be dust, and then the anchor.
func (n *fallbackNode) addLastOutputs(rest BalanceTable) {
	p := n.payment
	if rest.Sum() >= poolDust {
		p.outputs = append(p.outputs, Output{OutputCarry, rest})
	} else {
		n.forfeited = rest
	}
	p.outputs = append(p.outputs, Output{Kind: OutputAnchor})
}

// afterFee returns a copy of batches with each account's amount taken from t.
func afterFee(batches []BalanceTable, t BalanceTable) []BalanceTable {
	result := make([]BalanceTable, len(batches))
	for i, batch := range batches {
		result[i] = make(BalanceTable, len(batch))
		for j, a := range batch {
			result[i][j] = t.Find(a.ID)
		}
	}
	return result
}

// addFeeTiers adds the transactions that pay u's owners, one per fee rate. rest holds the unpayable accounts, which
// don't add to the fee budget, and lock is the first transaction's relative timelock.
func (f *FallbackPayout) addFeeTiers(u UTXO, rest BalanceTable, lock uint16, terms Terms) (*fallbackNode, error) {
	p, err := PayBatch(UTXO{OutPoint: u.OutPoint, Value: u.Value - rest.Sum(), Balances: without(u.Balances, rest)})
	if err != nil {
		return nil, err
	}
	p.inputs = []UTXO{u}
	p.script = u.Script
	node := &fallbackNode{payment: p, first: len(f.Txs)}
	node.addLastOutputs(rest)

	weight := p.Weight()
	for i, rate := range feeTierRates {
		fee := bitcoin.PerVByte(rate).Fee(weight)
		if fee+AnchorValue > p.budget {
			break
		}
		if _, err := f.add(node, lock+uint16(i)*terms.FeeTierDelay, fee+node.forfeited.Sum()); err != nil {
			return nil, err
		}
	}
	if node.count == 0 {
		return nil, ErrNoFallbackPayout
	}

	node.id = f.partOf(node).id()
	return node, nil
}

// add builds a transaction for node and appends it to f.Txs.
func (f *FallbackPayout) add(node *fallbackNode, lock uint16, fee bitcoin.Sat) (*Transaction, error) {
	t := node.build(lock, fee)
	hashes, err := t.Sighashes()
	if err != nil {
		return nil, err
	}

	f.Txs = append(f.Txs, FallbackTx{
		ID:      t.Tx.TxHash(),
		Spends:  t.Tx.TxIn[0].PreviousOutPoint,
		Sighash: hashes[0],
		Lock:    lock,
		Fee:     fee,
		node:    node,
	})
	node.count++
	return t, nil
}

// build returns one of the node's transactions. fee includes the forfeited balances, so the other owners only pay the
// remainder.
func (n *fallbackNode) build(lock uint16, fee bitcoin.Sat) *Transaction {
	skeleton := n.payment.txSkeleton(fallbackVersion, uint32(lock))
	t := n.payment.build(skeleton, fee-n.forfeited.Sum())
	if len(n.forfeited) > 0 {
		t.Fee = fee
		t.Charges = Join(t.Charges, n.forfeited)
	}
	return t
}

// ID returns the hash that identifies the fallback payout in a statement. It covers every txid but not the signatures,
// so members with different signatures compute the same ID.
func (f *FallbackPayout) ID() Hash { return f.root.id }

// Transaction returns transaction i of f.Txs, including each output's owners and the fee charges.
func (f *FallbackPayout) Transaction(i int) *Transaction {
	tx := f.Txs[i]
	return tx.node.build(tx.Lock, tx.Fee)
}

// Find returns the index in f.Txs of the transaction with the given txid.
//
// Two fallback payouts for the same UTXO share their first transaction if their batch outputs have the same values. If
// the UTXO's balance table has been corrected, search the latest fallback payout first.
func (f *FallbackPayout) Find(txid chainhash.Hash) (int, bool) {
	i := slices.IndexFunc(f.Txs, func(tx FallbackTx) bool { return tx.ID == txid })
	return i, i >= 0
}

// Sighashes returns the message to sign for each transaction in f.Txs.
func (f *FallbackPayout) Sighashes() [][32]byte {
	hashes := make([][32]byte, len(f.Txs))
	for i, tx := range f.Txs {
		hashes[i] = tx.Sighash
	}
	return hashes
}

package market

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// Errors that come from a [Node] rather than its market.
var (
	ErrDown    = errors.New("connection refused")
	ErrNoBlock = errors.New("block not found")
)

// A Node is one member's view of a market. It is honest and up to date unless a test sets its fields, which it may do
// at any time.
type Node struct {
	// Market is the chain the node follows. To cut the node off or have it serve fake blocks, set this to a
	// [Market.Fork].
	Market *Market

	// Lag is how many blocks the node is behind without knowing it. It still shares the mempool.
	Lag int

	// Down makes every call fail with ErrDown. Syncing makes the node report that it is behind.
	Down, Syncing bool

	// NoEstimate stops the node from reporting a fee rate. Otherwise a nonzero Estimate overrides the market's.
	NoEstimate bool
	Estimate   bitcoin.SatPerKWU

	// NoTRUC makes the node reject version 3 transactions, as btcd does.
	NoTRUC bool

	// NoRelay makes the node accept every transaction without relaying it.
	NoRelay bool

	// Intercept, if set, is called before each submission. If it returns an error, Submit fails with that error.
	Intercept func(tx *wire.MsgTx) error

	// Tamper, if set, may change a copy of each block before the node returns it.
	Tamper func(*wire.MsgBlock)

	// OnSubmit, if set, is called with each transaction that reaches the node and the node's response.
	OnSubmit func(tx *wire.MsgTx, err error)

	// Calls counts all method calls, and Downloads counts calls to Block.
	Calls, Downloads int
}

var _ chainstate.Node = (*Node)(nil)

// NewNode returns an honest node that follows the market.
func (m *Market) NewNode() *Node { return &Node{Market: m} }

// call counts a method call and returns ErrDown if the node is down.
func (n *Node) call() error {
	n.Calls++
	if n.Down {
		return ErrDown
	}
	return nil
}

func (n *Node) height() bitcoin.Height { return bitcoin.Height(max(0, int(n.Market.Height())-n.Lag)) }

// Status implements [chainstate.Node].
func (n *Node) Status() (chainstate.NodeStatus, error) {
	if err := n.call(); err != nil {
		return chainstate.NodeStatus{}, err
	}

	status := chainstate.NodeStatus{
		Height:     n.height(),
		Hash:       n.Market.chain[n.height()].hash,
		Synced:     !n.Syncing,
		RelaysTRUC: !n.NoTRUC,
	}
	if !n.NoEstimate {
		fees := n.Market.fees
		status.FeeRate = cmp.Or(n.Estimate, max(fees.Estimate, fees.Floor))
	}
	return status, nil
}

// BlockHash implements [chainstate.Node].
func (n *Node) BlockHash(height bitcoin.Height) (chainhash.Hash, error) {
	if err := n.call(); err != nil {
		return chainhash.Hash{}, err
	}
	if height > n.height() {
		return chainhash.Hash{}, fmt.Errorf("%w: height %d is out of range", ErrNoBlock, height)
	}
	return n.Market.chain[height].hash, nil
}

// Block implements [chainstate.Node]. It also returns blocks that have left the best chain.
func (n *Node) Block(hash chainhash.Hash) (*wire.MsgBlock, error) {
	if err := n.call(); err != nil {
		return nil, err
	}

	n.Downloads++
	b := n.Market.blocks[hash]
	if b == nil {
		return nil, ErrNoBlock
	}
	if n.Tamper == nil {
		return b.MsgBlock, nil
	}

	tampered := b.Copy()
	n.Tamper(tampered)
	return tampered, nil
}

// Unspent implements [chainstate.Node].
func (n *Node) Unspent(outpoint wire.OutPoint) (chainstate.UTXO, bool, error) {
	if err := n.call(); err != nil {
		return chainstate.UTXO{}, false, err
	}

	txo, ok := n.Market.txos[outpoint]
	isCreated := ok && txo.Height <= n.height()
	isSpent := txo.SpentAt != 0 && txo.SpentAt <= n.height()
	if !isCreated || isSpent {
		return chainstate.UTXO{}, false, nil
	}
	return chainstate.UTXO{Value: txo.Value, Script: txo.Script, Height: txo.Height, Coinbase: txo.Coinbase}, true, nil
}

// Submit implements [chainstate.Node]. See [Market.Submit].
func (n *Node) Submit(tx *wire.MsgTx) error {
	if err := n.call(); err != nil {
		return err
	}

	if n.Intercept != nil {
		if err := n.Intercept(tx); err != nil {
			return err
		}
	}

	var err error
	switch {
	case n.NoTRUC && tx.Version == trucVersion:
		err = ErrVersion
	case !n.NoRelay:
		err = n.Market.Submit(tx)
	}
	if n.OnSubmit != nil {
		n.OnSubmit(tx, err)
	}
	if err != nil {
		return rejection{err}
	}
	return nil
}

// A rejection marks an error as the node's verdict on a transaction, like chain.RejectedError. The wallet treats any
// other error as a failed call.
type rejection struct{ error }

func (r rejection) Unwrap() error      { return r.error }
func (rejection) Permanent() bool      { return false }
func (rejection) IsAboutVersion() bool { return false }

package wallet

import (
	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// AttemptAdded is emitted when a payment begins and for each later attempt. The new attempt is Payment.Newest().
type AttemptAdded struct{ Payment Payment }

// StateChanged is emitted when a block, a reorg or an operator changes a payment's state.
type StateChanged struct{ Payment Payment }

// Rejected is emitted by the reactor when this member's Bitcoin node permanently rejects an attempt (spec wallet-15).
type Rejected struct {
	Payment PaymentID
	TxID    chainhash.Hash
	Err     error // the node's response
}

// Unanswered is emitted by the reactor when this member's Bitcoin node has neither accepted nor rejected a payment for
// [FailureDelay] (spec wallet-15).
type Unanswered struct {
	Payment PaymentID
	TxID    chainhash.Hash
	Err     error // why the last call failed
}

// Accepted is emitted by the reactor when this member's Bitcoin node accepts an attempt, but not for rebroadcasts.
type Accepted struct {
	Payment Payment
	TxID    chainhash.Hash
}

// Unrecorded is emitted by the reactor when this member's Bitcoin node has decided a payment, and the log has failed to
// record that for ReportDelay. Description names the transaction and its block, and says which payouts it pays.
type Unrecorded struct {
	Payment     Payment
	Description string
}

// Reorged is emitted by the reactor when a reorg on this member's Bitcoin node undoes what Unrecorded reported.
type Reorged struct {
	Payment Payment
	TxID    chainhash.Hash
	Height  bitcoin.Height
}

// LedgerPosted is emitted for each new ledger entry when the block containing its transaction is connected.
type LedgerPosted struct {
	Entry Entry
	Row   []byte // bytes appended to the journal
}

// LedgerReverted is emitted when a reorg removes a ledger entry. An entry with the same ID may be posted again later.
type LedgerReverted struct {
	Entry Entry
	Row   []byte // bytes appended to the journal
}

// UnrecognizedSpendSeen is emitted when an unrecognized transaction spends the federation's UTXOs. All members pause.
type UnrecognizedSpendSeen struct{ Spend UnrecognizedSpend }

// RetiredKeySpent is emitted instead of UnrecognizedSpendSeen if the transaction didn't need a signature from an
// unretired treasury key. It doesn't cause a pause.
type RetiredKeySpent struct{ Spend UnrecognizedSpend }

// Resumed is emitted when the operators end the pause caused by an unrecognized spend.
type Resumed struct{}

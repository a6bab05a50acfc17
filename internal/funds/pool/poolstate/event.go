package poolstate

import (
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// The module emits all of these events except BalanceTableMissing, Redistributed and Published, which come from the
// reactor. Movements of funds are reported by the wallet.

// BalanceTableDecided reports that the members agreed on which miners own a reward, or that the operators replaced or
// removed its balance table.
type BalanceTableDecided struct {
	Reward wire.OutPoint

	// Revision is 0 for the reward's first table.
	Revision int

	// Accounts is the number of rows, or 0 if the table was removed.
	Accounts int

	// Value is the reward's amount.
	Value bitcoin.Sat
}

// BalanceTableMissing reports that this member can't compute a reward's balance table. The reactor doesn't emit it
// twice in a row for the same kind of problem.
type BalanceTableMissing struct {
	Height  bitcoin.Height
	Problem Problem
	Err     error // details, or nil
}

// Redistributed reports that a reward's new balance table gives some logins' earnings to the other miners. It's only
// emitted by members that computed the table themselves.
type Redistributed struct {
	Reward   wire.OutPoint
	Height   bitcoin.Height
	Portions pool.Redistribution
}

// PaydayProposed reports that the module opened a payday proposal for the members to review.
type PaydayProposed struct{ Payday Payday }

// PaydayVoided reports that the module withdrew a payday proposal because an input changed or a day passed.
type PaydayVoided struct{ Proposal module.ProposalID }

// PaydayDecided reports that the members approved a payday. The balance tables of its inputs can no longer be
// corrected, and the wallet has started the fan-out payment.
type PaydayDecided struct {
	Payday  Payday
	Payment wallet.PaymentID
}

// RenewalBegun reports a payment that moves a UTXO to the pool's current address.
type RenewalBegun struct {
	UTXO    wire.OutPoint
	Payment wallet.PaymentID
}

// FallbackConfirmed reports that a transaction from a fallback payout confirmed. Members never broadcast these
// transactions themselves.
type FallbackConfirmed struct {
	UTXO wire.OutPoint
	TxID chainhash.Hash
}

// AddressCertified reports that the pool has a new address, which outsiders can verify using [Module.KeyChain]. New
// blocks should pay this address.
type AddressCertified struct{ Address string }

// Published reports that this member's Publisher wrote a new statement of the pool's accounts, along with every file it
// refers to. It's emitted by the reactor.
type Published struct{ Statement *pool.Statement }

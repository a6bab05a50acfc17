package hub

import (
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// The module emits all events in this file except Published. Movements of money are events of the wallet.

// TableDecided reports that a reward has received a table, or that operators have replaced or removed its table.
type TableDecided struct {
	Reward wire.OutPoint

	// Revision is 0 for the reward's first table.
	Revision int

	// Accounts is the number of rows. It is 0 if the table was removed.
	Accounts int

	// WithoutAddress is what belongs to names that are not addresses, of the reward's whole Value.
	WithoutAddress, Value bitcoin.Sat
}

// Assigned reports that operators have given an address to a name. An empty script takes the address back.
type Assigned struct {
	Name   string
	Script []byte
}

// PaydayDrafted reports a new draft, which members now review.
type PaydayDrafted struct{ Payday Payday }

// PaydayVoided reports that the module has withdrawn a draft, because an input has changed or a day has passed.
type PaydayVoided struct{ Request module.RequestID }

// PaydayDecided reports that a payday's inputs are finally credited, and that its fan-out has begun.
type PaydayDecided struct {
	Payday  Payday
	Payment wallet.PaymentID
}

// RenewalBegun reports a payment that moves a UTXO to the pool's current address.
type RenewalBegun struct {
	UTXO    wire.OutPoint
	Payment wallet.PaymentID
}

// WillExecuted reports a transaction of a will in a block. Members never broadcast such a transaction.
type WillExecuted struct {
	UTXO wire.OutPoint
	TxID chainhash.Hash
}

// AddressCertified reports that the key chain leads to a new address of the pool, which blocks should pay from now on.
type AddressCertified struct{ Address string }

// Published reports that this member's Publisher has a new statement and all files that it names. The reactor emits it.
type Published struct{ Statement *pool.Statement }

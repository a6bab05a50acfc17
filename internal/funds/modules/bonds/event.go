package bonds

import (
	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
)

// TransactionBuilt is emitted for each attempt of a bond transaction, before the members sign it. The attempt could
// confirm at any time after this, so a member that saves [Module.Claims] to a file should rewrite that file.
type TransactionBuilt struct {
	bond.State
	Payment wallet.PaymentID
}

// TransactionConfirmed is emitted when a bond transaction is included in a block.
type TransactionConfirmed struct {
	bond.State
	Height bitcoin.Height
}

// TransactionUnconfirmed is emitted when a reorg removes the block containing a bond transaction.
type TransactionUnconfirmed struct{ bond.State }

// Exited is emitted when a bond whose timelock has expired is spent by anything other than a bond transaction.
type Exited struct {
	Bond bond.Bond
	TxID chainhash.Hash
}

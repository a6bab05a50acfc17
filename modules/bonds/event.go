package bonds

import (
	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/modules/wallet"
)

// TransitionBuilt is emitted for each attempt of a transition, before members sign it. The attempt can confirm from now
// on, so a member that keeps [Module.Claims] in a file should write that file again.
type TransitionBuilt struct {
	bond.State
	Payment wallet.PaymentID
}

// TransitionConfirmed is emitted when a block holds a transition.
type TransitionConfirmed struct {
	bond.State
	Height bitcoin.Height
}

// TransitionUnconfirmed is emitted when a reorganisation has removed that block.
type TransitionUnconfirmed struct{ bond.State }

// Exited is emitted when a block spends a bond that has reached its delay, by a transaction that is not a transition.
type Exited struct {
	Bond   bond.Bond
	TxID   chainhash.Hash
	Height bitcoin.Height
}

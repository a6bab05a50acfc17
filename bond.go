package frostfed

import (
	"context"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/node"
	"github.com/frostfed/frostfed/protocols"
)

// DepositAddress returns where this member pays for its bond, and the least amount, which must be in a single output.
// A founder calls it after [Open], and waits until the founding is complete. A newcomer calls it before its admission,
// and gives the outpoint of its payment to the members; see [WithDeposit]. The error can be [ErrNoBonds].
func (m *Member) DepositAddress(ctx context.Context) (Payee, error) {
	deposit, err := m.node.Bonds().DepositAddress(ctx, m.node.Card)
	return Payee{Address: deposit.Address, Amount: deposit.Amount}, err
}

// An AdmitOption changes what [Member.Admit] and [Member.Replace] approve.
type AdmitOption struct{ deposit wire.OutPoint }

// WithDeposit names the newcomer's deposit in a federation with bonds. Unless this member's own Bitcoin node shows the
// output as unspent, 6 deep and paid to the newcomer's deposit address, the error wraps [ErrDeposit]. The newcomer
// enters once the transaction that locks its bond is 6 deep.
func WithDeposit(deposit wire.OutPoint) AdmitOption { return AdmitOption{deposit} }

// An ExitOrder says where [Exit] sends the member's money.
type ExitOrder struct {
	To string

	// FeeRate is paid out of the money. Zero means the estimate of Config.Chain. A later call with a higher rate
	// replaces the transactions.
	FeeRate bitcoin.SatPerKWU

	// Outputs names deposits and refunds that the member has not recorded, such as the deposit of a newcomer that was
	// never admitted.
	Outputs []wire.OutPoint

	// Claims holds further outputs, from the records of another member. They are needed only if the bond was moved
	// after this member went offline permanently. They need not be trusted.
	Claims []bond.UTXO
}

// An ExitTx is the result of [Exit] for one deposit, bond or refund.
type ExitTx struct {
	Tx        *wire.MsgTx    // signed; nil if the output cannot pay the fee
	ValidFrom bitcoin.Height // the first block that can hold Tx
	Err       error          // nil if the Bitcoin node has accepted Tx; ErrTooEarly before ValidFrom
}

// Exit takes the member's money without the federation: its bond once that has not been moved for the delay in the
// terms, a deposit that never became a bond, and its refund after a departure. It needs only the data folder, the
// passphrase and a [Config.Chain] with a UTXO set. The member need not be running.
//
// Exit signs one transaction for each unspent output, and sends those that are valid already. If it returns an error,
// such as [ErrNothingToExit], it has sent nothing. To find a refund, it reads the blocks since the member's departure.
func Exit(ctx context.Context, cfg Config, order ExitOrder) ([]ExitTx, error) {
	exits, err := cfg.node().Exit(ctx, node.ExitOrder(order))
	return protocols.Map(exits, func(exit node.ExitTx) ExitTx { return ExitTx(exit) }), hint.Inline(err)
}

package frostfed

import (
	"context"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/setup"
	"github.com/frostfed/frostfed/protocols"
)

// DepositAddress returns the address to which this member pays the deposit for its bond, and the minimum amount, which
// must be paid in a single output. A founder calls it after [Open]; the call then blocks until the founding is
// complete. A new member calls it before its admission, and gives the outpoint of its payment to the existing members;
// see [WithDeposit]. The error can be [ErrNoBonds].
func (m *Member) DepositAddress(ctx context.Context) (Payee, error) {
	deposit, err := m.inner.Bonds().DepositAddress(ctx, m.inner.Card)
	return Payee{Address: deposit.Address, Amount: deposit.Amount}, err
}

// An AdmitOption changes what [Member.Admit] and [Member.Replace] approve.
type AdmitOption struct{ deposit wire.OutPoint }

// WithDeposit specifies the new member's deposit in a federation with bonds. This member checks with its own Bitcoin
// node that the output is unspent, has 6 confirmations and pays the new member's deposit address; otherwise the error
// wraps [ErrDeposit]. The new member joins once the transaction that locks its bond has 6 confirmations.
func WithDeposit(deposit wire.OutPoint) AdmitOption { return AdmitOption{deposit} }

// A RemoveOption changes what [Member.Remove] approves.
type RemoveOption struct{ fine bool }

// WithFine deducts the charter's fine for silence from the bond of the removed member. A removal with the fine and a
// removal without it are different proposals, so t members must make the same choice.
func WithFine() RemoveOption { return RemoveOption{fine: true} }

// An ExitOrder holds the destination and the fee rate for [Exit].
type ExitOrder struct {
	To string

	// FeeRate is the fee rate of the withdrawals. The fee is deducted from the withdrawn amount. Zero means the
	// estimate of Config.Chain. A later call with a higher rate replaces the transactions.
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

// Exit withdraws the member's money without the federation. It spends three kinds of output: a bond whose time lock has
// expired, a deposit that never became a bond, and the member's refund after its departure. It needs only the data
// folder, the passphrase and a [Config.Chain]. The member need not be running.
//
// Exit signs one transaction for each unspent output, and broadcasts the transactions whose time locks have expired. If
// it returns an error, such as [ErrNothingToExit], it has broadcast nothing. To find a refund, it scans the blocks
// since the member's departure.
func Exit(ctx context.Context, cfg Config, order ExitOrder) ([]ExitTx, error) {
	exits, err := setup.Exit(ctx, cfg.member(), setup.ExitOrder(order))
	return protocols.Map(exits, func(exit setup.ExitTx) ExitTx { return ExitTx(exit) }), hint.Inline(err)
}

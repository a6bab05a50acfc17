package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/chainnode"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
)

// An ExitOrder says where a member's bond goes. Package frostfed documents the fields.
type ExitOrder struct {
	To      string
	FeeRate bitcoin.SatPerKWU
	Outputs []wire.OutPoint
	Claims  []bond.UTXO
}

// An ExitTx spends one deposit, bond or refund. Package frostfed documents the fields.
type ExitTx struct {
	Tx        *wire.MsgTx
	ValidFrom bitcoin.Height
	Err       error
}

// Errors of Exit.
var (
	ErrNothingToExit = errors.New("the Bitcoin node shows no unspent deposit, bond or refund of this member")
	ErrTooEarly      = errors.New("the output's time lock has not expired")
)

// Exit signs a transaction for each unspent deposit, bond and refund of the member, and broadcasts the transactions
// that are already valid. It needs neither the database nor another member, and is safe to call while the member is
// running.
func Exit(ctx context.Context, c member.Config, order ExitOrder) ([]ExitTx, error) {
	charter, err := c.Dir.Charter()
	if err != nil {
		return nil, err
	}
	federation, err := bonds.FederationOf(charter)
	if err != nil {
		return nil, err
	}
	to, err := bitcoin.ParseDefinedAddress(federation.Network, order.To)
	if err != nil {
		return nil, err
	}
	if c.Chain == nil {
		return nil, member.ErrNoChain
	}
	keys, err := c.Dir.Keys(c.Passphrase)
	if err != nil {
		return nil, err
	}
	owner := keys.Bond.Public()
	s := &claimSearch{
		node:       chainnode.New(ctx, c.Chain, federation.Network),
		federation: federation,
		owner:      [32]byte(owner[1:]),
	}
	if err := s.run(c.Dir, order); err != nil {
		return nil, err
	}
	if order.FeeRate == 0 {
		if order.FeeRate = s.status.FeeRate; order.FeeRate == 0 {
			return nil, fmt.Errorf("%w: the Bitcoin node has no estimate, so give a fee rate", bitcoin.ErrFeeRate)
		}
	}

	var exits []ExitTx
	for _, claim := range s.found { // all are signed first, so that an error sends nothing
		exit, err := bond.NewExit(claim.UTXO, to, order.FeeRate)
		var tx *wire.MsgTx
		if err == nil {
			tx, err = exit.Sign(&keys.Bond, random())
		}
		if err != nil && !errors.Is(err, bond.ErrExit) { // dust from a third party must not stop the other exits
			return nil, err
		}
		exits = append(exits, ExitTx{Tx: tx, ValidFrom: claim.height + bitcoin.Height(claim.Lock.Delay), Err: err})
	}
	for i := range exits {
		switch exit := &exits[i]; {
		case exit.Err != nil:
		case exit.ValidFrom > s.status.Height+1:
			exit.Err = fmt.Errorf("%w: block %d is the first that can spend it", ErrTooEarly, exit.ValidFrom)
		default:
			exit.Err = s.node.Submit(exit.Tx)
		}
	}
	return exits, nil
}

// A claimSearch finds the unspent outputs that a member can spend alone.
type claimSearch struct {
	node       chain.Node
	federation *bond.Federation
	owner      [32]byte

	status chain.NodeStatus
	found  []unspentClaim
}

type unspentClaim struct {
	bond.UTXO
	height bitcoin.Height
}

// run fills s.found, or returns an error.
func (s *claimSearch) run(dir datadir.Dir, order ExitOrder) (err error) {
	if s.status, err = s.node.Status(); err != nil {
		return fmt.Errorf("ask the Bitcoin node: %w", err)
	} else if !s.status.Synced {
		return fmt.Errorf("the Bitcoin node is still syncing, at block %d", s.status.Height)
	}
	lastSeen, claims, err := dir.Claims()
	if err != nil {
		return err
	}
	for _, claim := range slices.Concat(claims, order.Claims) {
		if err := s.try(claim.OutPoint, claim.Lock); err != nil {
			return err
		}
	}

	locks := []bond.Lock{s.federation.RefundLock(s.owner)}
	if invitation, err := dir.Invitation(); err != nil {
		return err
	} else if invitation != nil && invitation.Treasury != [33]byte{} {
		locks = append(locks, s.federation.DepositLock(invitation.Treasury, s.owner))
	}
	for _, claim := range claims {
		if !slices.Contains(locks, claim.Lock) {
			locks = append(locks, claim.Lock)
		}
	}
	for _, at := range order.Outputs {
		if err := s.try(at, locks...); err != nil {
			return err
		}
	}

	// Only a bond or a deposit of the full amount rules out a refund. Dust from a third party must not hide the refund.
	isFull := func(c unspentClaim) bool { return c.Value >= s.federation.Terms.Amount }
	if len(claims) > 0 && !slices.ContainsFunc(s.found, isFull) {
		if err := s.scanForRefund(lastSeen - min(lastSeen, chain.FinalDepth)); err != nil {
			return err
		}
	}
	if len(s.found) == 0 {
		return ErrNothingToExit
	}
	return nil
}

// try adds an output if it is unspent, and has one of the locks with this member as its owner.
func (s *claimSearch) try(at wire.OutPoint, locks ...bond.Lock) error {
	utxo, isUnspent, err := s.node.Unspent(at)
	if err != nil {
		return fmt.Errorf("look up %v: %w", at, err)
	}
	if !isUnspent || slices.ContainsFunc(s.found, func(c unspentClaim) bool { return c.OutPoint == at }) {
		return nil
	}
	for _, lock := range locks {
		output, err := lock.Output()
		if err == nil && lock.Owner == s.owner && bytes.Equal(output.Script, utxo.Script) {
			s.found = append(s.found, unspentClaim{bond.UTXO{OutPoint: at, Value: utxo.Value, Lock: lock}, utxo.Height})
		}
	}
	return nil
}

// scanForRefund reads the blocks from a height on. A member is refunded after it has stopped following the log, so its
// claims lack the refund. Anybody can pay the same script, so the scan does not stop at the first such output.
func (s *claimSearch) scanForRefund(from bitcoin.Height) error {
	lock := s.federation.RefundLock(s.owner)
	refund, err := lock.Output()
	if err != nil {
		return err
	}
	for height := from; height <= s.status.Height; height++ {
		var block *wire.MsgBlock
		hash, err := s.node.BlockHash(height)
		if err == nil {
			block, err = s.node.Block(hash)
		}
		if err != nil {
			return fmt.Errorf("search block %d for the refund: %w", height, err)
		}
		for _, tx := range block.Transactions {
			for i, out := range tx.TxOut {
				if !bytes.Equal(out.PkScript, refund.Script) {
					continue
				}
				if err := s.try(wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}, lock); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

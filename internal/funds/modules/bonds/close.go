package bonds

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file handles winding down a federation (spec bonds-14). Once the operators vote to close it, no more nodes are
// admitted. After the outstanding payouts confirm, a closing transaction refunds all bonds, and the fee reserve goes to
// the address given in the proposal.

// ErrClosed is returned on an attempt to admit a node to a closed federation, or to close it again.
var ErrClosed = errors.New("the operators have closed the federation")

// CloseProposal encodes this module's only proposal, which refunds all bonds and sends the fee reserve to reserveTo.
// The encoding is that address's scriptPubKey. Errors come from [bitcoin.ParseAddress].
func CloseProposal(network bitcoin.Network, reserveTo string) ([]byte, error) {
	return bitcoin.ParseAddress(network, reserveTo)
}

// ParseProposal returns the address in a [CloseProposal], or [ErrMalformed].
func ParseProposal(network bitcoin.Network, body []byte) (reserveTo string, err error) {
	if _, err := bitcoin.PayableType(body); err != nil {
		return "", ErrMalformed
	}
	return bitcoin.EncodeAddress(network, body)
}

// checkClose checks a proposal to close the federation.
func (m *Module) checkClose(p module.Motion) error {
	reserveTo, err := ParseProposal(m.federation.Network, p.Body)
	if err != nil {
		return err
	}
	if reserveTo == m.reserveTo {
		return module.Decided(ErrClosed)
	}
	if m.isClosing() {
		return fmt.Errorf("%w, and the fee reserve goes to %s", ErrClosed, m.reserveTo)
	}
	if m.treasury.IsRetired(p.Body) {
		return fmt.Errorf("%w: former members can spend from its retired key; use a wallet address instead",
			bitcoin.ErrAddress)
	}

	// Deriving the module's own scripts is slow and a faulty member could keep many proposals open, so we only run this
	// check when a proposal is first opened.
	isOpening := p.ID == 0
	if isOpening && (m.isDepositScript(p.Body) || m.isDonationScript(p.Body)) {
		return fmt.Errorf("%w: it receives deposits or donations; use a wallet address instead", bitcoin.ErrAddress)
	}
	return nil
}

func (m *Module) isDonationScript(script []byte) bool {
	return slices.ContainsFunc(m.chain.TreasuryKeys(), func(key bitcoin.PublicKey) bool {
		output, _ := m.federation.DonationLock(key).Output() // treasury keys are always on the curve
		return bytes.Equal(output.Script, script)
	})
}

func (m *Module) close(p module.Motion) error {
	if err := m.checkClose(p); err != nil {
		return err
	}
	m.reserveTo, _ = ParseProposal(m.federation.Network, p.Body) // checkClose already parsed the same body
	m.scannedRevision = needsScan
	return nil
}

// isClosing reports whether the operators have decided to close the federation.
func (s *state) isClosing() bool { return s.reserveTo != "" }

// isClosingTxDue reports whether the next bond transaction is the closing one, which refunds all bonds.
func (m *Module) isClosingTxDue() bool {
	if !m.isClosing() {
		return false
	}
	_, isWaiting := m.awaitedPayment()
	return !isWaiting
}

// awaitedPayment reports whether another module's payment is delaying the closing transaction. until completes the
// sentence "The closing transaction waits until".
//
// Bonds are the members' incentive to keep signing, so they're refunded after the other payments. Transactions that
// only move funds between the federation's own addresses don't count, because they could delay the refunds forever:
// anyone can trigger a sweep by paying the treasury, and renewing a small pool UTXO may never be affordable at the
// market rate.
func (m *Module) awaitedPayment() (until string, isWaiting bool) {
	for _, p := range m.wallet.AllUnconfirmed() {
		if p.Owner != Name && !isSelfTransfer(p.Attempts[0]) {
			return fmt.Sprintf("the transaction for %s confirms", m.wallet.Label(p)), true
		}
	}
	if id, ok := m.treasury.FirstQueued(); ok {
		return fmt.Sprintf("payout %q is paid or the operators cancel it", id), true
	}
	return "", false
}

// isSelfTransfer reports whether an attempt only moves funds to a single output with the same owner.
func isSelfTransfer(a wallet.Attempt) bool {
	return len(a.Tx.TxOut) == 1 && a.IsChange(a.Tx.TxOut[0].PkScript)
}

// SetPool makes [Module.Closing] wait for a pool's paydays (its daily payments to miners). owed returns the amount they
// have yet to pay.
func (m *Module) SetPool(owed func() bitcoin.Sat) { m.owedToMiners = owed }

// awaitedFunds reports whether the treasury or the pool still has funds to pay out. until completes the sentence "The
// members must keep running until".
func (m *Module) awaitedFunds() (until string, isWaiting bool) {
	if left := m.treasury.Remaining(); left >= bond.MinAmount {
		until = fmt.Sprintf("the operators approve any sweep of a retired key and pay out the treasury's %v", left)
		return until, true
	}
	if m.owedToMiners != nil && m.owedToMiners() >= bond.MinAmount {
		return fmt.Sprintf("the operators close the pool and paydays pay out its %v", m.owedToMiners()), true
	}
	return "", false
}

// hasEnded reports whether the federation is closing and doesn't need any more bond transactions.
func (m *Module) hasEnded() bool {
	if last := m.last(); last != nil {
		return last.Descriptor.IsLast()
	}
	return m.isClosing() && len(m.payments) == 0
}

// Closing returns the address that receives the fee reserve, or "" if the operators haven't closed the federation.
// isDone is true once the closing transaction and the repayments to members have confirmed (except tiny ones; see
// delaysClosing) and the treasury and pool have been paid out.
func (m *Module) Closing() (reserveTo string, isDone bool) {
	if !m.hasEnded() {
		return m.reserveTo, false
	}
	if _, isWaiting := m.awaitedFunds(); isWaiting {
		return m.reserveTo, false
	}
	return m.reserveTo, !slices.ContainsFunc(m.dueReturns(), m.delaysClosing)
}

// delaysClosing reports whether the members must keep running until r has been sent back to its owner. Anyone could
// delay closing forever by paying a deposit or donation address too little to cover the return fee. A small UTXO
// therefore only counts if it's a bond refund, or if it's worth its fee outside of a fee spike.
func (m *Module) delaysClosing(r Return) bool {
	script, isPayable := m.payee(r)
	rate := m.wallet.BaselineRate()
	isRefund := r.Lock.Path == bond.BondPath
	return isPayable && (isRefund || r.Value >= bond.MinAmount || r.isWorthItsFee(script, rate))
}

package bonds

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrClosed is the error for an admission or a second closing after the operators have closed the federation.
var ErrClosed = errors.New("the operators have closed the federation")

// CloseProposal encodes this module's only proposal: to refund all bonds, and to send the fee reserve to an address
// (B14). The proposal is that address's scriptPubKey. The errors are those of [bitcoin.ParseDefinedAddress].
func CloseProposal(network bitcoin.Network, reserveTo string) ([]byte, error) {
	return bitcoin.ParseDefinedAddress(network, reserveTo)
}

// ParseProposal returns the address that a [CloseProposal] names, or [ErrMalformed].
func ParseProposal(network bitcoin.Network, body []byte) (reserveTo string, _ error) {
	if _, err := bitcoin.TypeOf(body); err != nil {
		return "", ErrMalformed
	}
	return bitcoin.EncodeAddress(network, body)
}

// checkClose checks a closing (B14). It derives the module's own scripts only while the proposal is being opened,
// because a faulty member could keep many proposals open.
func (m *Module) checkClose(p module.Motion) error {
	switch reserveTo, err := ParseProposal(m.federation.Network, p.Body); {
	case err != nil:
		return err
	case reserveTo == m.reserveTo:
		return module.Decided(ErrClosed)
	case m.isClosing():
		return fmt.Errorf("%w, and the fee reserve goes to %s", ErrClosed, m.reserveTo)
	case m.treasury.IsRetired(p.Body):
		return fmt.Errorf("%w: former members can spend from its retired key; name an address of a wallet",
			bitcoin.ErrAddress)
	case p.ID == 0 && (m.isDepositScript(p.Body) || m.isDonationScript(p.Body)):
		return fmt.Errorf("%w: it receives deposits or donations; name an address of a wallet", bitcoin.ErrAddress)
	}
	return nil
}

func (m *Module) isDonationScript(script []byte) bool {
	return slices.ContainsFunc(m.chain.TreasuryKeys(), func(key [33]byte) bool {
		output, _ := m.federation.DonationLock(key).Output() // a treasury key is on the curve
		return bytes.Equal(output.Script, script)
	})
}

func (m *Module) close(p module.Motion) error {
	if err := m.checkClose(p); err != nil {
		return err
	}
	m.reserveTo, _ = ParseProposal(m.federation.Network, p.Body)
	m.scanned = 0
	return nil
}

// isClosing reports whether the operators have decided to close the federation.
func (s *state) isClosing() bool { return s.reserveTo != "" }

// awaitedPayment returns the end of the sentence "The last transition waits until", or "". It waits for other modules,
// because the bonds are the reason for members to go on signing. It waits for no sweep, which anybody can cause,
// and for no renewal of a pool's UTXO, whose budget may never reach the market's fee.
func (m *Module) awaitedPayment() string {
	for _, p := range m.wallet.Unconfirmed("") {
		if p.Owner != Name && !paysNobody(p.Attempts[0]) {
			return fmt.Sprintf("payment %d confirms", p.ID)
		}
	}
	if id, ok := m.treasury.FirstQueued(); ok {
		return fmt.Sprintf("payout %q is paid, or the operators cancel it", id)
	}
	return ""
}

// paysNobody reports whether an attempt only moves funds to one output of their owner.
func paysNobody(a wallet.Attempt) bool {
	return len(a.Tx.TxOut) == 1 && a.IsChange(a.Tx.TxOut[0].PkScript)
}

// SetPool makes [Module.Closing] wait for the paydays of a pool. owed returns what they have yet to pay.
func (m *Module) SetPool(owed func() bitcoin.Sat) { m.owedToMiners = owed }

// awaitedFunds returns the end of the sentence "The members must run until", or "" if the treasury and the pool are
// paid out.
func (m *Module) awaitedFunds() string {
	if left := m.treasury.Remaining(); left >= bond.MinAmount {
		return fmt.Sprintf("the operators approve any sweep of a retired key, and pay out the treasury's %v", left)
	}
	if m.owedToMiners != nil && m.owedToMiners() >= bond.MinAmount {
		return fmt.Sprintf("the operators have closed the pool, and paydays have paid its %v", m.owedToMiners())
	}
	return ""
}

// hasEnded reports whether the federation is closing, and needs no further transition.
func (m *Module) hasEnded() bool {
	if last := m.last(); last != nil {
		return last.Descriptor.IsLast()
	}
	return m.isClosing() && len(m.payments) == 0
}

// Closing returns the address that receives the fee reserve, or "" unless the operators have closed the federation.
// isDone is true once blocks hold the last transition and the returns that are worth waiting for, and the treasury and
// the pool are paid out (B14).
func (m *Module) Closing() (reserveTo string, isDone bool) {
	return m.reserveTo, m.hasEnded() && m.awaitedFunds() == "" &&
		!slices.ContainsFunc(m.dueReturns(), m.delaysClosing)
}

// delaysClosing reports whether the members must keep running for a return. Anybody can cause a small return whose fee
// never falls far enough.
func (m *Module) delaysClosing(r Return) bool {
	script, isPayable := m.payee(r)
	rate := m.wallet.CalmRate()
	return isPayable && (r.Lock.Path == bond.BondPath || r.Value >= bond.MinAmount || r.isWorthItsFee(script, rate))
}

package bonds

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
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

func (m *Module) checkClose(body []byte) error {
	switch reserveTo, err := ParseProposal(m.federation.Network, body); {
	case err != nil:
		return err
	case reserveTo == m.reserveTo:
		return module.Decided(ErrClosed)
	case m.isClosing():
		return fmt.Errorf("%w, and the fee reserve goes to %s", ErrClosed, m.reserveTo)
	}
	return nil
}

func (m *Module) close(body []byte) error {
	if err := m.checkClose(body); err != nil {
		return err
	}
	m.reserveTo, _ = ParseProposal(m.federation.Network, body)
	m.scanned = 0
	return nil
}

// isClosing reports whether the operators have decided to close the federation.
func (s *state) isClosing() bool { return s.reserveTo != "" }

// openPayment returns an unconfirmed payment of another module, or 0. The last transition waits for such payments,
// because the bonds are the reason for members to go on signing.
func (m *Module) openPayment() wallet.PaymentID {
	return protocols.Find(m.wallet.Unconfirmed(""), func(p wallet.Payment) bool { return p.Owner != Name }).ID
}

// hasEnded reports whether the federation is closing, and needs no further transition.
func (m *Module) hasEnded() bool {
	if last := m.last(); last != nil {
		return last.Descriptor.IsLast()
	}
	return m.isClosing() && len(m.payments) == 0
}

// Closing returns the address that receives the fee reserve, or "" unless the operators have closed the federation.
// isDone is true once blocks hold the last transition and all returns.
func (m *Module) Closing() (reserveTo string, isDone bool) {
	return m.reserveTo, m.hasEnded() && len(m.dueReturns()) == 0 && len(m.wallet.Unconfirmed(Name)) == 0
}

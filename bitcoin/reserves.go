package bitcoin

import (
	"fmt"
	"strings"
)

// ReservesPrefix returns the text that precedes the challenge in a federation's proofs of reserves.
func ReservesPrefix(federation [32]byte) string {
	return fmt.Sprintf("frostfed reserves %x ", federation)
}

// A ReserveProof shows control of a descriptor's addresses, but not what they hold (spec signer-24). One signature
// covers them all, because their keys are derived without hardening.
type ReserveProof struct {
	Message    string // ReservesPrefix, followed by the challenge
	Descriptor string // see Key.Descriptor
	Signature  string // BIP 322, for the address at /0/0
}

// Verify checks that the descriptor's key signed the message, which the caller must compare with its own challenge. If
// the descriptor is well-formed, an error wraps [ErrBIP322].
func (p ReserveProof) Verify() error {
	network := Regtest // all test networks encode keys the same way
	if strings.Contains(p.Descriptor, "tr(xpub") {
		network = Mainnet
	}
	key, err := ParseDescriptor(network, p.Descriptor)
	if err != nil {
		return err
	}
	first, err := key.Derive(Path{Branch: Receive})
	if err != nil {
		return err
	}
	return VerifyBIP322(first.Script, []byte(p.Message), p.Signature)
}

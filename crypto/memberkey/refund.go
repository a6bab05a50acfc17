package memberkey

import "fmt"

const tagRefund = "frostfed/v1/refund address"

// A RefundAddress is the Bitcoin address to which a member wants its bond returned. The bond key signs it, so it can be
// passed on in files that nobody has signed. The zero value names no address.
type RefundAddress struct {
	Address   string
	Signature [64]byte
}

// SignRefundAddress signs an address with the bond key. aux should be fresh randomness (BIP 340).
func (k *Keys) SignRefundAddress(address string, aux [32]byte) (RefundAddress, error) {
	digest := Hash(tagRefund, []byte(address))
	signature, err := k.Bond.Sign(digest[:], aux)
	if err != nil {
		return RefundAddress{}, fmt.Errorf("sign the refund address: %w", err)
	}
	return RefundAddress{address, signature}, nil
}

// IsSignedBy reports whether the owner of an x-only bond key has signed the address.
func (r RefundAddress) IsSignedBy(bondKey [32]byte) bool {
	digest := Hash(tagRefund, []byte(r.Address))
	compressed := append([]byte{2}, bondKey[:]...) // Verify ignores the parity in the first byte
	return Verify(compressed, digest[:], r.Signature[:])
}

//go:build !exponents

package overlay

import "crypto/ed25519"

// Sign signs preimage with a member's identity key. It's the standard implementation of Config.Sign.
func Sign(key ed25519.PrivateKey, preimage []byte) [64]byte {
	return [64]byte(ed25519.Sign(key, preimage))
}

func verifySignature(key ed25519.PublicKey, preimage, signature []byte) bool {
	return ed25519.Verify(key, preimage, signature)
}

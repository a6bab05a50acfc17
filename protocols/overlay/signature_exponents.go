//go:build exponents

package overlay

import (
	"crypto/ed25519"

	"github.com/frostfed/frostfed/crypto/memberkey"
)

// The build tag exponents (see crypto/internal/secp) makes simulations fast by replacing cryptography with insecure
// substitutes. Every forwarder verifies every frame, so under this tag a hash replaces the signature. The hash depends
// on the source and the frame, as a signature does, but anybody can compute it.

// Sign returns the insecure substitute for the source's signature.
func Sign(key ed25519.PrivateKey, preimage []byte) [64]byte {
	return mark(key.Public().(ed25519.PublicKey), preimage)
}

func verifySignature(key ed25519.PublicKey, preimage, signature []byte) bool {
	return [64]byte(signature) == mark(key, preimage)
}

func mark(key ed25519.PublicKey, preimage []byte) [64]byte {
	var signature [64]byte
	hash := memberkey.Hash("frostfed/simulated signature", key, preimage)
	copy(signature[:], hash[:])
	return signature
}

//go:build exponents

package overlay

import (
	"crypto/ed25519"

	"github.com/frostfed/frostfed/crypto/memberkey" // without which no program with this tag runs, but tests
)

// Simulations with the build tag exponents (crypto/internal/secp) have no security, but its costs:
// each frame is verified by all that forward it. There a hash takes the place of the signature. It is of
// one source and one frame as a signature is, but anybody could make it.

// Sign stands for the signature of the source.
func Sign(key ed25519.PrivateKey, preimage []byte) [64]byte {
	return mark(key.Public().(ed25519.PublicKey), preimage)
}

func verifySignature(key ed25519.PublicKey, preimage, signature []byte) bool {
	return [64]byte(signature) == mark(key, preimage)
}

func mark(key ed25519.PublicKey, preimage []byte) (signature [64]byte) {
	hash := memberkey.Hash("frostfed/simulated signature", key, preimage)
	copy(signature[:], hash[:])
	return signature
}

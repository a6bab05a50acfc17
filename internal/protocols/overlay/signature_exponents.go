//go:build exponents

package overlay

import (
	"crypto/ed25519"

	"github.com/frostfed/frostfed/crypto/memberkey"
)

// The exponents build tag (see crypto/internal/secp) speeds up simulations by using insecure mock cryptography. Every
// forwarder verifies every frame, so under this tag we replace the signature with a hash. Like a signature, it depends
// on the source and the frame, but anyone can compute it.

// Sign returns an insecure mock signature.
func Sign(key ed25519.PrivateKey, preimage []byte) [64]byte {
	return mockSignature(key.Public().(ed25519.PublicKey), preimage)
}

func verifySignature(key ed25519.PublicKey, preimage, signature []byte) bool {
	return [64]byte(signature) == mockSignature(key, preimage)
}

func mockSignature(key ed25519.PublicKey, preimage []byte) [64]byte {
	var signature [64]byte
	hash := memberkey.Hash("frostfed/simulated signature", key, preimage)
	copy(signature[:], hash[:])
	return signature
}

package rfc9591

import "crypto/ed25519"

// Verify reports whether sig is a valid signature of message under the encoded public key. It uses crypto/ed25519 for
// the suite Ed25519. For the other suites it checks z*G = R + c*P with the challenge c of RFC 9591, and requires
// canonical encodings.
func Verify(suite Suite, public, message, sig []byte) bool {
	if !suite.Valid() || len(public) != suite.PublicKeySize() || len(sig) != suite.SignatureSize() {
		return false
	}
	if suite == Ed25519 {
		return ed25519.Verify(public, message, sig)
	}
	return verifyGroup(suite, public, message, sig)
}

package rfc9591

import "crypto/ed25519"

// MessageTag is a prefix that no other protocol signs. A caller that puts it in front
// of every message cannot be made to sign a certificate, a transaction or a login.
const MessageTag = "frostfed/v1/message\n"

// SignedBytes returns MessageTag followed by the message. This package never adds the
// tag by itself.
func SignedBytes(message []byte) []byte { return append([]byte(MessageTag), message...) }

// Verify reports whether sig is a signature of message under an encoded public
// key: by crypto/ed25519 in that suite, in the others by the equation z*G = R + c*P
// with RFC 9591's challenge c. All encodings must be canonical.
func Verify(suite Suite, public, message, sig []byte) bool {
	switch {
	case !suite.Valid() || len(public) != suite.PublicKeySize() || len(sig) != suite.SignatureSize():
		return false
	case suite == Ed25519:
		return ed25519.Verify(public, message, sig)
	}
	return verifyGroup(suite, public, message, sig)
}

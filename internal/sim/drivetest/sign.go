package drivetest

import (
	"bytes"
	"crypto/sha512"

	"github.com/frostfed/frostfed/protocols"
)

// Sign returns a fake 64-byte signature, for tests that don't need real cryptography.
func Sign(member protocols.NodeID, preimage []byte) []byte {
	h := sha512.Sum512(append([]byte("key of "+string(member)+"\x00"), preimage...))
	return h[:]
}

// Verify reports whether sig is what Sign returns for member and preimage.
func Verify(member protocols.NodeID, preimage, sig []byte) bool {
	return bytes.Equal(sig, Sign(member, preimage))
}

package drivetest

import (
	"bytes"
	"crypto/sha512"

	"github.com/frostfed/frostfed/protocols"
)

// Sign stands in for a signature scheme: 64 bytes that only tests compute.
func Sign(member protocols.NodeID, preimage []byte) []byte {
	h := sha512.Sum512(append([]byte("key of "+string(member)+"\x00"), preimage...))
	return h[:]
}

// Verify reports whether Sign returns sig.
func Verify(member protocols.NodeID, preimage, sig []byte) bool {
	return bytes.Equal(sig, Sign(member, preimage))
}

package secp

import (
	"crypto/sha256"
	"encoding"
)

// Tag is a BIP 340 tagged hash function: SHA256(SHA256(tag)‖SHA256(tag)‖m). The state after the first block depends
// only on the tag, so it's cached. That saves more than half the work for short messages.
type Tag struct{ midstate []byte }

// NewTag returns the tagged hash function for name.
func NewTag(name string) Tag {
	t := sha256.Sum256([]byte(name))
	h := sha256.New()
	h.Write(t[:])
	h.Write(t[:])
	state, err := h.(encoding.BinaryMarshaler).MarshalBinary()
	if err != nil {
		panic("secp: SHA-256 state: " + err.Error()) // unreachable: the standard library's state always encodes
	}
	return Tag{midstate: state}
}

// Hash returns the tagged hash of the concatenated parts. Their lengths aren't hashed, so the caller's format must be
// unambiguous.
func (t Tag) Hash(parts ...[]byte) [32]byte {
	h := sha256.New()
	if err := h.(encoding.BinaryUnmarshaler).UnmarshalBinary(t.midstate); err != nil {
		panic("secp: use of an uninitialized Tag")
	}
	for _, p := range parts {
		h.Write(p)
	}
	var out [32]byte
	h.Sum(out[:0])
	return out
}

// Scalar returns the tagged hash of the parts modulo the curve order. The result may be secret.
func (t Tag) Scalar(parts ...[]byte) Scalar {
	hash := t.Hash(parts...)
	defer clear(hash[:])
	return reduce(&hash)
}

package protocols

import (
	"crypto/ed25519"
	"strings"
)

// ed25519IDPrefix begins the peer ID of every Ed25519 key: an identity multihash of 36 bytes, which holds the protobuf
// message {Type: Ed25519, Data: 32 bytes}. Source: the peer-ids specification of libp2p.
const ed25519IDPrefix = "\x00\x24\x08\x01\x12\x20"

// IDOf returns the peer ID of an Ed25519 public key.
func IDOf(identity ed25519.PublicKey) NodeID { return NodeID(ed25519IDPrefix + string(identity)) }

// Identity returns the Ed25519 public key that a peer ID contains, or false if it contains none.
func (id NodeID) Identity() (ed25519.PublicKey, bool) {
	key, ok := strings.CutPrefix(string(id), ed25519IDPrefix)
	if !ok || len(key) != ed25519.PublicKeySize {
		return nil, false
	}
	return ed25519.PublicKey(key), true
}

// VerifyIdentity is the [Verify] of a real federation: it checks a signature by the identity key of a member. The key
// is part of the peer ID, so anybody can check a vote, a certificate or a proof of cheating without a list of keys.
//
// libp2p signs its handshakes with the same key. Every preimage must therefore begin with a tag of its own.
func VerifyIdentity(member NodeID, preimage, sig []byte) bool {
	key, ok := member.Identity()
	return ok && ed25519.Verify(key, preimage, sig)
}

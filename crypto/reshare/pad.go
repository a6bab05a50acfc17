package reshare

import "github.com/frostfed/frostfed/crypto/internal/secp"

// A channel derives the one-time pads that encrypt the shares from one dealer to one receiver. It holds a secret.
type channel struct {
	group   group
	key     [32]byte // the Diffie-Hellman key of the dealer's nonce and the receiver's host key
	context []byte   // session | nonce | dealer | receiver
}

// newChannel moves the key into a new channel, and clears the original.
func newChannel(g group, key *[32]byte, session [32]byte, nonce secp.Point, dealer, receiver int) *channel {
	defer clear(key[:])
	encoded := nonce.Bytes()
	context := append(session[:], encoded[:]...)
	context = append(context, u32(dealer)...)
	context = append(context, u32(receiver)...)
	return &channel{group: g, key: *key, context: context}
}

// pad returns the scalar added to the share of key k. The caller must wipe it.
func (c *channel) pad(k int) scalar { return c.group.pad(c.key[:], c.context, u32(k)) }

func (c *channel) wipe() { clear(c.key[:]) }

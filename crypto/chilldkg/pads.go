package chilldkg

import (
	"crypto/sha256"
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// Shares travel encrypted by one-time pads from a multi-recipient hashed ElGamal
// KEM (Pinto, Poettering, Schuldt, AsiaCCS 2014): the sender's nonce key nu
// serves all recipients and every pad hashes the recipient's id and key and the
// whole context of the session.

var (
	tagECDH    = secp.NewTag("BIP DKG/encpedpop ecdh")
	tagSelfPad = secp.NewTag("BIP DKG/encaps_multi self_pad")
)

// ecdhPad returns the pad for the share of recipient from the Diffie-Hellman
// point shared = nu*H_recipient = h_recipient*N.
func (p *SessionParams) ecdhPad(shared secp.Point, nonce [33]byte, recipient int) secp.Scalar {
	enc := shared.Bytes()
	defer clear(enc[:])
	key := sha256.Sum256(enc[:])
	defer clear(key[:])
	return secp.ReduceScalar(tagECDH.Hash(key[:], nonce[:], p.pubkeys[recipient][:], b4(recipient), p.context))
}

// shareWith returns the Diffie-Hellman points of a secret and the keys of all participants but id, for
// whom there is O. The caller clears them.
func shareWith(keys []secp.Point, id int, secret secp.Scalar) []secp.Point {
	shared := slices.Clone(keys)
	shared[id] = secp.Infinity()
	secp.SecretMuls(shared, secret, shared)
	return shared
}

// selfPad returns the pad for a participant's share to itself, which needs no
// key agreement.
func (p *SessionParams) selfPad(h secp.Scalar, nonce [33]byte, id int) secp.Scalar {
	key := h.Bytes()
	defer clear(key[:])
	return secp.ReduceScalar(tagSelfPad.Hash(key[:], nonce[:], b4(id), p.context))
}

// padsTo returns the pads of all senders' shares for the participant id with
// host secret key h. nonces and points are the same values encoded and decoded.
func (p *SessionParams) padsTo(id int, h secp.Scalar, nonces [][33]byte, points []secp.Point) []secp.Scalar {
	pads := make([]secp.Scalar, len(nonces))
	shared := shareWith(points, id, h)
	defer clear(shared)
	for j := range nonces {
		if j == id {
			pads[j] = p.selfPad(h, nonces[j], id)
		} else {
			pads[j] = p.ecdhPad(shared[j], nonces[j], id)
		}
	}
	return pads
}

func wipe(scalars []secp.Scalar) {
	for i := range scalars {
		scalars[i].Wipe()
	}
}

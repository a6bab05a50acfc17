package chilldkg

import "github.com/frostfed/frostfed/crypto/internal/secp"

// Shares are encrypted with one-time pads from a multi-recipient hashed ElGamal KEM (Pinto, Poettering, Schuldt,
// AsiaCCS 2014). The sender uses one secret nonce nu for all recipients. Each pad's hash includes the recipient's ID,
// the recipient's host key and the session's parameters.

var (
	tagECDH    = secp.NewTag("BIP DKG/encpedpop ecdh")
	tagSelfPad = secp.NewTag("BIP DKG/encaps_multi self_pad")
)

// ecdhPad derives the pad for recipient's share from the Diffie-Hellman key of nu*H_recipient = h_recipient*N. It
// clears the key.
func (p *SessionParams) ecdhPad(key *[32]byte, nonce [33]byte, recipient int) secp.Scalar {
	defer clear(key[:])
	return tagECDH.Scalar(key[:], nonce[:], p.pubkeys[recipient][:], u32(recipient), p.context)
}

// selfPad returns the pad for a participant's share to itself, which doesn't need key agreement.
func (p *SessionParams) selfPad(h secp.Scalar, nonce [33]byte, id int) secp.Scalar {
	key := h.Bytes()
	defer clear(key[:])
	return tagSelfPad.Scalar(key[:], nonce[:], u32(id), p.context)
}

// padsTo returns the pad that each sender used for participant id, whose host secret key is h. nonces and points are
// the senders' public nonces, in encoded and decoded form.
func (p *SessionParams) padsTo(id int, h secp.Scalar, nonces [][33]byte, points []secp.Point) []secp.Scalar {
	pads := make([]secp.Scalar, len(nonces))
	for j := range nonces {
		if j == id {
			pads[j] = p.selfPad(h, nonces[j], id)
		} else {
			pads[j] = p.ecdhPad(new(secp.ECDH(h, points[j])), nonces[j], id)
		}
	}
	return pads
}

func wipe(scalars []secp.Scalar) {
	for i := range scalars {
		scalars[i].Wipe()
	}
}

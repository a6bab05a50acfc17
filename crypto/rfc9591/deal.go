package rfc9591

import (
	"crypto/sha256"
	"fmt"

	"github.com/bytemare/ecc"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/hostkey"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// A dealing is the only message a participant sends before its certificate signature. Its encoding is:
//
//	suite (1)
//	commitments C_0..C_{t-1} to its polynomial, elements of the suite's group
//	proof of possession of the logarithm of C_0: R (element), z (scalar)
//	N (33): public encryption nonce on secp256k1
//	c_0..c_{n-1}: scalars, the polynomial's values encrypted to the host keys
//	proof of knowledge of the logarithm of N (64), over all of the above
//
// This is a ChillDKG dealing, except that the polynomial is in the suite's group. Encryption still uses secp256k1,
// since that's the curve the host keys are on.

var (
	tagSeed     = secp.NewTag("frostfed/v1/rfc9591 seed")
	tagSecnonce = secp.NewTag("frostfed/v1/rfc9591 secnonce")
	tagNonceAux = secp.NewTag("frostfed/v1/rfc9591 nonce pok aux")

	noncePoK = secp.NewSchnorr("frostfed/v1/rfc9591 nonce pok")
)

// DealingSize returns the size of a dealing in bytes.
func (p *Params) DealingSize() int { return p.bodySize() + secp.SignatureSize }

// bodySize returns the size of a dealing, excluding the proof of knowledge of its nonce.
func (p *Params) bodySize() int {
	commitments := p.suite.PublicKeySize() * p.T()
	possession := p.suite.PublicKeySize() + scalarSize
	shares := scalarSize * p.N()
	return 1 + commitments + possession + secp.PointSize + shares
}

// noncePoKMessage returns session || u32(id) || SHA256(body).
func noncePoKMessage(session chilldkg.SessionID, id int, body []byte) []byte {
	hash := sha256.Sum256(body)
	return append(append(session[:], u32(id)...), hash[:]...)
}

// Deal returns a participant's dealing for the caller to broadcast. It's deterministic. random must be 32 secret bytes
// and must not be used in any other session. Possible errors are [chilldkg.ErrMalformed], [chilldkg.ErrRandomness] and,
// if the key doesn't belong to a participant, [chilldkg.ErrHostSeckey].
func (p *Params) Deal(hostseckey []byte, session chilldkg.SessionID, random []byte) ([]byte, error) {
	if len(random) != 32 {
		return nil, malformed("randomness has %d bytes, want 32", len(random))
	}
	if allZero(random) {
		return nil, chilldkg.ErrRandomness
	}
	h, id, err := hostkey.ParseSecret(p.hosts, hostseckey)
	if err != nil {
		return nil, err
	}
	defer h.Wipe()

	seed := tagSeed.Hash(hostseckey, random, []byte{byte(p.suite)}, session[:])
	defer clear(seed[:])
	secret := tagSecnonce.Hash(seed[:])
	defer clear(secret[:])
	secnonce, err := secp.ParseScalarNonZero(secret[:])
	if err != nil {
		return nil, fmt.Errorf("derive nonce: %w", err) // probability 2^-128
	}
	defer secnonce.Wipe()

	// The dealing begins with the suite, the commitments and the proof of possession.
	coeffs := make([]*ecc.Scalar, p.T())
	defer wipe(coeffs)
	b := []byte{byte(p.suite)}
	for k := range coeffs {
		coeffs[k] = p.suite.hash("coefficient", seed[:], u32(k))
		b = append(b, p.suite.group().Base().Multiply(coeffs[k]).Encode()...)
	}
	b = append(b, p.prove(coeffs[0], session, id, seed[:])...)

	// The public nonce and the encrypted shares follow.
	pubnonce := secp.SecretBaseMul(secnonce)
	nonce := pubnonce.Bytes()
	b = append(b, nonce[:]...)
	for j := range p.points {
		var pad *ecc.Scalar
		if j == id {
			pad = p.selfPad(h, session, nonce, id)
		} else {
			pad = p.pad(new(secp.ECDH(secnonce, p.points[j])), session, nonce, j)
		}
		share := evalSecret(coeffs, j)
		b = append(b, pad.Add(share).Encode()...)
		wipe([]*ecc.Scalar{share, pad})
	}

	proof, err := noncePoK.SignAs(pubnonce, secnonce, noncePoKMessage(session, id, b), tagNonceAux.Hash(seed[:]))
	if err != nil {
		return nil, fmt.Errorf("prove knowledge of nonce: %w", err)
	}
	return append(b, proof[:]...), nil
}

// prove returns a Schnorr proof of possession of a0, the discrete logarithm of C_0:
//
//	R = k*G, z = k + c*a0, c = hash(session || u32(id) || C_0 || R)
//
// Unlike ChillDKG's proof, it is bound to the session.
func (p *Params) prove(a0 *ecc.Scalar, session chilldkg.SessionID, id int, seed []byte) []byte {
	k := p.suite.hash("possession nonce", seed)
	com := p.suite.group().Base().Multiply(a0).Encode()
	r := p.suite.group().Base().Multiply(k).Encode()
	c := p.suite.hash("possession", session[:], u32(id), com, r)
	z := c.Multiply(a0).Add(k)
	k.Zero()
	return append(r, z.Encode()...)
}

// possesses verifies a proof of possession for the decoded commitment com. The curve's cofactor doesn't matter, because
// both points are in the prime-order group.
func (p *Params) possesses(com *ecc.Element, session chilldkg.SessionID, id int, proof []byte) bool {
	size := p.suite.PublicKeySize()
	r, err := p.suite.element(proof[:size])
	if err != nil {
		return false
	}
	z, err := p.suite.scalar(proof[size:])
	if err != nil {
		return false
	}

	c := p.suite.hash("possession", session[:], u32(id), com.Encode(), proof[:size])
	return p.suite.group().Base().Multiply(z).Equal(com.Copy().Multiply(c).Add(r))
}

// pad derives the one-time pad for recipient's share from the Diffie-Hellman key of nu*H_recipient = h_recipient*N. The
// pad is uniformly distributed over the suite's scalars. It clears the key.
func (p *Params) pad(key *[32]byte, session chilldkg.SessionID, nonce [33]byte, recipient int) *ecc.Scalar {
	defer clear(key[:])
	host := p.hosts.HostPubkey(recipient)
	return p.suite.hash("pad", key[:], session[:], nonce[:], host[:], u32(recipient))
}

// selfPad returns the one-time pad for a participant's share to itself.
func (p *Params) selfPad(h secp.Scalar, session chilldkg.SessionID, nonce [33]byte, id int) *ecc.Scalar {
	key := h.Bytes()
	defer clear(key[:])
	return p.suite.hash("self pad", key[:], session[:], nonce[:], u32(id))
}

func wipe(scalars []*ecc.Scalar) {
	for _, s := range scalars {
		if s != nil {
			s.Zero()
		}
	}
}

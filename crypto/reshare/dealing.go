package reshare

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

var (
	tagSeed  = secp.NewTag("frostfed/v1/reshare seed")
	tagNonce = secp.NewTag("frostfed/v1/reshare nonce")

	// nonceProof proves that a dealer knows the discrete logarithm of its nonce. Without it, a dealer could copy the
	// nonce from an older dealing, and a complaint about the copy would decrypt the original.
	nonceProof = secp.NewSchnorr("frostfed/v1/reshare nonce pok")
)

// errZero means a hash produced the scalar 0, which happens with probability at most 2^-252.
var errZero = errors.New("derived secret is zero")

// A Dealing is a dealing that has passed [Session.CheckDealing]. Its encoding is
//
//	nonce 33 | for each key: t'-1 commitments, n' encrypted shares | proof of knowledge of the nonce 64
//
// If receivers are absent, it ends with the verifiable encryption of their shares. That part is slow to check, so it's
// left to [Session.Combine].
type Dealing struct {
	session [32]byte
	dealer  int
	nonce   secp.Point

	// commitments is indexed by key and then by degree. The constant term is the dealer's old public share. The
	// verifier fills it in rather than reading it from the dealing, so a dealer can't share a different secret.
	commitments [][]point

	// ciphertexts is indexed by key and then by receiver.
	ciphertexts [][]scalar

	// encryption is the proof for the absent receivers, or empty if there are none. Only its length has been checked.
	encryption []byte
}

// DealingSize returns the size in bytes of every dealing in this session.
func (s *Session) DealingSize() int {
	perKey := (s.newT-1)*s.group.pointSize() + len(s.hostKeys)*scalarSize
	return secp.PointSize + s.keyCount*perKey + secp.SignatureSize + s.EncryptionSize()
}

// Deal returns an old member's dealing. hostSecret is the member's host secret key, and shares contains its secret
// share of each key, in the order of [Params.Keys]. The shares are deterministic, so nothing needs to be stored.
//
// aux is only used for the proof for absent receivers. If there are any, it must be fresh randomness.
//
// Any t' receivers can recover the shares from the dealing, whether or not the session completes.
//
// Possible errors are ErrDealer, ErrHostKey, ErrShare and ErrParams, or ErrProof if a fault corrupted the computation.
func (s *Session) Deal(dealer int, hostSecret []byte, shares [][]byte, aux [32]byte) ([]byte, error) {
	// The host key is parsed only to validate it. The seed below is derived from its bytes.
	host, err := secp.ParseScalarNonZero(hostSecret)
	host.Wipe()
	if err != nil {
		return nil, ErrHostKey
	}
	oldShares, err := s.parseOldShares(dealer, shares)
	if err != nil {
		return nil, err
	}
	defer wipe(oldShares...)

	seed := tagSeed.Hash(hostSecret, s.id[:])
	defer clear(seed[:])
	polynomials := make([][]scalar, len(oldShares))
	for k, share := range oldShares {
		polynomials[k] = []scalar{share}
		for m := 1; m < s.newT; m++ {
			polynomials[k] = append(polynomials[k], s.group.coefficient(seed[:], u32(k), u32(m)))
		}
	}
	defer wipe(slices.Concat(polynomials...)...)

	secretNonce := tagNonce.Scalar(seed[:])
	defer secretNonce.Wipe()
	b, err := s.encrypt(dealer, secretNonce, polynomials)
	if err != nil {
		return nil, err
	}
	if len(s.absent) == 0 {
		return b, nil
	}

	encryption, err := s.encryptVerifiably(dealer, polynomials[0], &seed, aux)
	if err != nil {
		return nil, err
	}
	b = append(b, encryption...)
	if err := s.verifyOwnDealing(dealer, b); err != nil {
		return nil, fmt.Errorf("verify own dealing: %w", err)
	}
	return b, nil
}

// verifyOwnDealing runs before anyone else sees a proof for absent receivers, because a miscomputed one could reveal a
// share (spec resharing-12).
func (s *Session) verifyOwnDealing(dealer int, b []byte) error {
	d, err := s.CheckDealing(dealer, b)
	if err != nil {
		return err
	}
	_, err = s.verifyEncryption(d)
	return err
}

// parseOldShares decodes a dealer's shares and checks them against its public shares.
func (s *Session) parseOldShares(dealer int, shares [][]byte) ([]scalar, error) {
	public, err := s.oldPublicShares(dealer)
	if err != nil {
		return nil, err
	}
	if len(shares) != len(public) {
		return nil, fmt.Errorf("%w: %d shares for %d keys", ErrShare, len(shares), len(public))
	}

	var parsed []scalar
	for k, encoded := range shares {
		share, err := s.group.parseScalar(encoded)
		if err == nil {
			parsed = append(parsed, share) // append first, so that a mismatched share is wiped too
		}
		if err != nil || !share.matches(public[k]) {
			wipe(parsed...)
			return nil, fmt.Errorf("%w: old share of key %d", ErrShare, k)
		}
	}
	return parsed, nil
}

// encrypt builds a dealing from the given polynomials, one per key.
func (s *Session) encrypt(dealer int, secretNonce secp.Scalar, polynomials [][]scalar) ([]byte, error) {
	if secretNonce.IsZero() {
		return nil, errZero
	}

	nonce := secp.SecretBaseMul(secretNonce)
	channels := make([]*channel, len(s.hostKeys))
	for j, host := range s.hostPoints {
		channels[j] = newChannel(s.group, new(secp.ECDH(secretNonce, host)), s.id, nonce, dealer, j)
		defer channels[j].wipe()
	}

	encodedNonce := nonce.Bytes()
	body := append(make([]byte, 0, s.DealingSize()), encodedNonce[:]...)
	for k, polynomial := range polynomials {
		for _, coefficient := range polynomial[1:] {
			commitment := coefficient.commit().encode()
			if isIdentity(commitment) {
				return nil, errZero
			}
			body = append(body, commitment...)
		}
		for j, channel := range channels {
			pad := channel.pad(k)
			body = append(body, secretShare(s.group, polynomial, j).add(pad).publish()...)
			pad.wipe()
		}
	}

	proof, err := nonceProof.SignAs(nonce, secretNonce, s.proofMessage(dealer, body), [32]byte{})
	if err != nil {
		return nil, fmt.Errorf("prove knowledge of nonce: %w", err)
	}
	return append(body, proof[:]...), nil
}

// proofMessage binds the proof of knowledge to the session, the dealer and the rest of the dealing.
func (s *Session) proofMessage(dealer int, body []byte) []byte {
	hash := sha256.Sum256(body)
	return slices.Concat(s.id[:], u32(dealer), hash[:])
}

// CheckDealing decodes an old member's dealing and runs every check that doesn't require a secret, except for the proof
// for absent receivers, which [Session.Combine] verifies. Other encrypted shares can only be checked by their receiver.
// The caller must already have authenticated the dealer.
//
// Possible errors are ErrDealer, ErrLength, ErrEncoding and ErrProof (checked in that order), and ErrParams.
func (s *Session) CheckDealing(dealer int, b []byte) (*Dealing, error) {
	public, err := s.oldPublicShares(dealer)
	if err != nil {
		return nil, err
	}
	if len(b) != s.DealingSize() {
		return nil, fmt.Errorf("%w: dealing has %d bytes, want %d", ErrLength, len(b), s.DealingSize())
	}

	r := reader{group: s.group, rest: b}
	d := &Dealing{session: s.id, dealer: dealer, nonce: r.nonce()}
	for _, constant := range public {
		higher := r.commitments(s.newT-1, false)
		d.commitments = append(d.commitments, append([]point{constant}, higher...))
		d.ciphertexts = append(d.ciphertexts, r.ciphertexts(len(s.hostKeys)))
	}
	body := b[:len(b)-len(r.rest)]
	proof := r.next(secp.SignatureSize)
	d.encryption = slices.Clone(r.rest)
	if r.err != nil {
		return nil, r.err
	}

	if !nonceProof.VerifyPoint(d.nonce, s.proofMessage(dealer, body), proof) {
		return nil, ErrProof
	}
	return d, nil
}

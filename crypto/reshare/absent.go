package reshare

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/base/codec"
)

// This file implements verifiable encryption for absent receivers, which can't check their shares or complain. It
// follows rule resharing-12 in docs/spec/resharing.md section by section, and comments give the rule's symbols. The
// proof hasn't had outside review.
//
// A dealer prepares 256 copies of the pads and commits to them. A hash selects 30 copies to stay closed, and each of
// those encrypts the shares. The dealer opens the others. A receiver only needs one good closed copy, so a cheating
// dealer has to guess exactly which ones stay closed.
//
//	proof  = challenge 32 | for each opened copy: secret nonce 32 | bundle
//	bundle = for each absent receiver: public share | for each closed copy: nonce 33, a ciphertext per absent receiver

const (
	allCopies    = 256 // so that a byte is a uniform index
	closedCopies = 30  // there are more than 2^129 ways to choose them
	openedCopies = allCopies - closedCopies

	challengeSize = 32
)

var (
	tagVELabel     = secp.NewTag("frostfed/v1/reshare ve label")
	tagVENonce     = secp.NewTag("frostfed/v1/reshare ve nonce")
	tagVEPad       = secp.NewTag("frostfed/v1/reshare ve pad")
	tagVEChallenge = secp.NewTag("frostfed/v1/reshare ve challenge")
	tagVESelect    = secp.NewTag("frostfed/v1/reshare ve select")
)

// A secretCopy is one of a dealer's sets of pads. It stays secret unless the dealer opens it.
type secretCopy struct {
	secretNonce secp.Scalar // ν_r
	nonce       secp.Point  // N_r
	pads        []scalar    // p_rj for each absent receiver
}

// A publicCopy is the part of a copy that the challenge covers.
type publicCopy struct {
	nonce       secp.Point // N_r
	commitments []point    // P_rj for each absent receiver
}

// A closedCopy encrypts the absent receivers' shares.
type closedCopy struct {
	nonce       secp.Point // N_r
	ciphertexts []scalar   // c_rj for each absent receiver
}

// A bundle is the part of a proof that the transcript keeps, and all that an absent receiver needs from the dealer.
type bundle struct {
	publicShares []point // S_j for each absent receiver
	copies       []closedCopy
}

// The header

// Absent returns [Params.Absent].
func (h *header) Absent() []int { return slices.Clone(h.absent) }

func (h *header) isAbsent(receiver int) bool { return slices.Contains(h.absent, receiver) }

// checkAbsent validates the list of absent receivers.
func (h *header) checkAbsent() error {
	if len(h.absent) == 0 {
		return nil
	}

	n := len(h.hostKeys)
	for a, j := range h.absent {
		if j < 0 || j >= n || (a > 0 && j <= h.absent[a-1]) {
			return fmt.Errorf("%w: absent receivers must be ascending indices below %d", ErrParams, n)
		}
	}
	if h.keyCount != 1 {
		return fmt.Errorf("%w: %d keys, want 1 if receivers are absent", ErrParams, h.keyCount)
	}

	// Only the present receivers sign the record, so they must be a quorum.
	present := n - len(h.absent)
	if present < h.newT || 3*present < 2*n {
		return fmt.Errorf("%w: %d of %d receivers are present, want at least two-thirds and the threshold of %d",
			ErrParams, present, n, h.newT)
	}
	return nil
}

// Dealing

// encryptVerifiably returns the proof for the absent receivers' shares of a polynomial.
func (s *Session) encryptVerifiably(dealer int, polynomial []scalar, seed *[32]byte, aux [32]byte) ([]byte, error) {
	shares := make([]scalar, len(s.absent))
	for a, j := range s.absent {
		shares[a] = secretShare(s.group, polynomial, j)
	}
	defer wipe(shares...)
	label := s.label(s.id, dealer, commitAll(shares))

	var copies [allCopies]secretCopy
	for r := range copies {
		// If a fault changed the challenge of a repeated proof, one proof could open a copy that the other leaves
		// closed. The nonces therefore depend on fresh randomness as well as on the secret seed.
		secretNonce := tagVENonce.Scalar(seed[:], aux[:], label[:], u32(r))
		if secretNonce.IsZero() {
			return nil, errZero
		}
		copies[r] = s.newCopy(label, secretNonce)
		defer copies[r].wipe()
		secretNonce.Wipe()
	}
	return prove(label, shares, &copies), nil
}

// label binds the pads to the header. Anyone can list a member as absent, so a ciphertext must be useless in a record
// with other receivers. The session ID isn't enough, because a record's reader can't recompute it.
func (h *header) label(session [32]byte, dealer int, publicShares []point) [32]byte {
	return tagVELabel.Hash(codec.Write(h.layout), session[:], u32(dealer), encodePoints(publicShares))
}

// newCopy derives a copy from its secret nonce, which must not be zero.
func (h *header) newCopy(label [32]byte, secretNonce secp.Scalar) secretCopy {
	c := secretCopy{secretNonce: secretNonce, nonce: secp.SecretBaseMul(secretNonce)}
	for _, j := range h.absent {
		key := secp.ECDH(secretNonce, h.hostPoints[j])
		c.pads = append(c.pads, h.copyPad(&key, label, c.nonce, j))
	}
	return c
}

// copyPad returns a copy's pad for one receiver, and clears their Diffie-Hellman key. The caller must wipe the pad.
func (h *header) copyPad(key *[32]byte, label [32]byte, nonce secp.Point, receiver int) scalar {
	defer clear(key[:])
	encoded := nonce.Bytes()
	return h.group.verifiablePad(key[:], label[:], encoded[:], u32(receiver))
}

// public commits to the pads. That reveals nothing new: a verifier computes the same points from the proof, whether
// the copy is opened or closed.
func (c *secretCopy) public() publicCopy { return publicCopy{c.nonce, commitAll(c.pads)} }

func (c *secretCopy) wipe() {
	c.secretNonce.Wipe()
	wipe(c.pads...)
}

// prove commits to the copies, encrypts the shares with those that stay closed, and opens the others. It overwrites the
// closed copies' pads.
func prove(label [32]byte, shares []scalar, copies *[allCopies]secretCopy) []byte {
	var public [allCopies]publicCopy
	for r := range copies {
		public[r] = copies[r].public()
	}
	challenge := hashCopies(label, &public)

	var opened []byte
	b := bundle{publicShares: commitAll(shares)}
	for r, isClosed := range selectClosed(challenge) {
		c := &copies[r]
		if !isClosed {
			secretNonce := secp.Declassify(c.secretNonce.Bytes())
			opened = append(opened, secretNonce[:]...)
			continue
		}

		closed := closedCopy{nonce: c.nonce}
		for a, pad := range c.pads {
			closed.ciphertexts = append(closed.ciphertexts, pad.add(shares[a]))
		}
		b.copies = append(b.copies, closed)
	}
	return slices.Concat(challenge[:], opened, b.encode())
}

// hashCopies returns the challenge.
func hashCopies(label [32]byte, copies *[allCopies]publicCopy) [challengeSize]byte {
	parts := [][]byte{label[:]}
	for r := range copies {
		nonce := copies[r].nonce.Bytes()
		parts = append(parts, nonce[:], encodePoints(copies[r].commitments))
	}
	return tagVEChallenge.Hash(parts...)
}

// selectClosed returns which copies stay closed.
func selectClosed(challenge [challengeSize]byte) (isClosed [allCopies]bool) {
	count := 0
	for block := 0; count < closedCopies; block++ {
		for _, r := range tagVESelect.Hash(challenge[:], u32(block)) {
			if count < closedCopies && !isClosed[r] {
				isClosed[r] = true
				count++
			}
		}
	}
	return isClosed
}

// Verifying

// verifyEncryptions returns the dealings' bundles, or an [*EncryptionError] if any of their proofs is invalid.
func (s *Session) verifyEncryptions(dealings []*Dealing) ([]bundle, error) {
	if len(s.absent) == 0 {
		return nil, nil
	}

	var bundles []bundle
	var unproven []int
	for _, d := range dealings {
		b, err := s.verifyEncryption(d)
		if err != nil {
			// The reason doesn't matter, because every invalid proof gets its dealer skipped (spec keys-13).
			unproven = append(unproven, d.dealer)
			continue
		}
		bundles = append(bundles, b)
	}
	if len(unproven) > 0 {
		return nil, &EncryptionError{Dealers: unproven}
	}
	return bundles, nil
}

// verifyEncryption checks that every absent receiver can decrypt a valid share from d, and returns d's bundle.
func (s *Session) verifyEncryption(d *Dealing) (bundle, error) {
	// Step 1: decode the proof.
	r := reader{group: s.group, rest: d.encryption}
	challenge := [challengeSize]byte(r.next(challengeSize))
	opened := r.openedNonces()
	b := r.bundle(len(s.absent))
	if r.err != nil {
		return bundle{}, r.err
	}

	// Step 2: the proof must be about the shares that the dealer committed to.
	for a, j := range s.absent {
		if !bytes.Equal(b.publicShares[a].encode(), s.group.publicShare(d.commitments[0], j).encode()) {
			return bundle{}, fmt.Errorf("%w: wrong public share for receiver %d", ErrProof, j)
		}
	}
	label := s.label(s.id, d.dealer, b.publicShares)

	// Step 3: recompute the public part of every copy.
	var public [allCopies]publicCopy
	closed := b.copies
	for r, isClosed := range selectClosed(challenge) {
		if isClosed {
			public[r] = closed[0].public(s.group, b.publicShares)
			closed = closed[1:]
		} else {
			c := s.newCopy(label, opened[0])
			public[r] = c.public()
			opened = opened[1:]
		}
	}

	// Step 4: the dealer must have committed to these copies before it knew which ones would stay closed.
	if hashCopies(label, &public) != challenge {
		return bundle{}, fmt.Errorf("%w: wrong challenge", ErrProof)
	}
	return b, nil
}

// public returns the commitments that the pads must have if the ciphertexts contain the right shares: c_rj·G − S_j.
func (c *closedCopy) public(g group, publicShares []point) publicCopy {
	p := publicCopy{nonce: c.nonce}
	for a, ciphertext := range c.ciphertexts {
		p.commitments = append(p.commitments, g.difference(ciphertext.commit(), publicShares[a]))
	}
	return p
}

// Decrypting

// decryptAbsent returns an absent receiver's verified share of the only key. The caller must wipe it.
func (t *Transcript) decryptAbsent(host secp.Scalar, receiver int) ([]scalar, error) {
	sum := t.group.integer(0)
	for i, weight := range t.group.lagrange(t.dealers) {
		share, ok := t.openBundle(host, receiver, i)
		if !ok {
			sum.wipe()
			return nil, fmt.Errorf("%w: no valid copy from dealer %d", ErrShare, t.dealers[i])
		}
		sum.add(share.mul(weight))
		share.wipe()
	}
	return t.verifyShares(receiver, []scalar{sum})
}

// openBundle returns the share that the transcript's i-th dealer gave an absent receiver. It only gives up after trying
// every closed copy, because a dealer can afford to spoil several. The caller must wipe the share.
func (t *Transcript) openBundle(host secp.Scalar, receiver, i int) (share scalar, ok bool) {
	b := t.bundles[i]
	a := slices.Index(t.absent, receiver)
	label := t.label(t.session, t.dealers[i], b.publicShares)

	for _, c := range b.copies {
		key := secp.ECDH(host, c.nonce)
		pad := t.copyPad(&key, label, c.nonce, receiver)
		share = t.group.integer(0).add(c.ciphertexts[a]).sub(pad)
		pad.wipe()
		if share.matches(b.publicShares[a]) {
			return share, true
		}
		share.wipe()
	}
	return nil, false
}

// Encoding

// EncryptionSize returns the number of bytes that absent receivers add to the end of a dealing.
func (s *Session) EncryptionSize() int {
	if len(s.absent) == 0 {
		return 0
	}
	return challengeSize + openedCopies*secp.ScalarSize + s.bundleSize()
}

// bundleSize returns the number of bytes that absent receivers add to a transcript for each dealer.
func (h *header) bundleSize() int {
	absent := len(h.absent)
	if absent == 0 {
		return 0
	}
	return absent*h.group.pointSize() + closedCopies*(secp.PointSize+absent*scalarSize)
}

func (b *bundle) encode() []byte {
	encoded := encodePoints(b.publicShares)
	for _, c := range b.copies {
		nonce := c.nonce.Bytes()
		encoded = append(encoded, nonce[:]...)
		for _, ciphertext := range c.ciphertexts {
			encoded = append(encoded, ciphertext.publish()...)
		}
	}
	return encoded
}

// bundle reads a bundle for the given number of absent receivers. A public share is the identity if the share is zero.
func (r *reader) bundle(absent int) bundle {
	b := bundle{publicShares: r.commitments(absent, true)}
	for range closedCopies {
		nonce := r.nonce()
		b.copies = append(b.copies, closedCopy{nonce, r.ciphertexts(absent)})
	}
	return b
}

// openedNonces reads the secret nonces of the opened copies.
func (r *reader) openedNonces() []secp.Scalar {
	nonces := make([]secp.Scalar, openedCopies)
	for i := range nonces {
		nonce, err := secp.ParseScalarNonZero(r.next(secp.ScalarSize))
		r.check(err == nil, "opened nonce")
		nonces[i] = nonce
	}
	return nonces
}

func commitAll(scalars []scalar) []point {
	points := make([]point, len(scalars))
	for i, s := range scalars {
		points[i] = s.commit()
	}
	return points
}

func encodePoints(points []point) []byte {
	var encoded []byte
	for _, p := range points {
		encoded = append(encoded, p.encode()...)
	}
	return encoded
}

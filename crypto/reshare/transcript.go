package reshare

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/crypto/internal/secp"
	"github.com/frostfed/frostfed/internal/base/codec"
)

var errOtherSession = fmt.Errorf("%w: dealing belongs to a different session", ErrDealer)

// A Transcript is the weighted sum of t dealings. It's public, and combined with a receiver's host secret key it yields
// that receiver's share of every key. Its encoding is
//
//	header | session ID 32 | for each dealer, ascending: index 4, nonce 33 |
//	for each key: t' commitments, n' ciphertexts | if receivers are absent, each dealer's bundle
type Transcript struct {
	header
	session [32]byte
	dealers []int        // ascending
	nonces  []secp.Point // in the order of dealers

	commitments [][]point  // by key and then by degree; the constant term is the key
	ciphertexts [][]scalar // by key and then by receiver
	bundles     []bundle   // in the order of dealers; empty unless receivers are absent

	encoded []byte
	hash    [32]byte // SHA-256 of encoded, which acknowledgements sign
}

// Combine builds a transcript from exactly t dealings by distinct dealers, in any order.
//
// It can return ErrDealer, or ErrParams if the old public shares don't interpolate to their key. A dealer can't cause
// the latter, because dealers don't choose their constant terms. If receivers are absent, Combine also verifies each
// dealer's proof for them, which can take seconds, and returns an [*EncryptionError] if any is invalid.
func (s *Session) Combine(dealings []*Dealing) (*Transcript, error) {
	if len(dealings) != s.oldT {
		return nil, fmt.Errorf("%w: %d dealings, want %d", ErrDealer, len(dealings), s.oldT)
	}

	dealings = slices.SortedFunc(slices.Values(dealings), func(a, b *Dealing) int {
		return cmp.Compare(a.dealer, b.dealer)
	})
	t := &Transcript{header: s.header, session: s.id}
	for _, d := range dealings {
		if d.session != s.id {
			return nil, errOtherSession
		}
		if slices.Contains(t.dealers, d.dealer) {
			return nil, fmt.Errorf("%w: two dealings from dealer %d", ErrDealer, d.dealer)
		}
		t.dealers = append(t.dealers, d.dealer)
		t.nonces = append(t.nonces, d.nonce)
	}

	// The record doesn't keep the proofs, so an acknowledgement has to vouch for them (spec resharing-12).
	bundles, err := s.verifyEncryptions(dealings)
	if err != nil {
		return nil, err
	}
	t.bundles = bundles

	weights := s.group.lagrange(t.dealers)
	for k, key := range s.keys {
		commitments, ciphertexts := s.sum(dealings, weights, k)
		if !bytes.Equal(commitments[0].encode(), key.Public) {
			return nil, fmt.Errorf("%w: public shares of key %d do not interpolate to it", ErrParams, k)
		}
		t.commitments = append(t.commitments, commitments)
		t.ciphertexts = append(t.ciphertexts, ciphertexts)
	}

	t.encoded = t.encode()
	t.hash = sha256.Sum256(t.encoded)
	return t, nil
}

// sum returns the weighted sums of the dealings' commitments and ciphertexts for key k.
func (s *Session) sum(dealings []*Dealing, weights []scalar, k int) (commitments []point, ciphertexts []scalar) {
	column := make([]point, len(dealings))
	for m := range s.newT {
		for i, d := range dealings {
			column[i] = d.commitments[k][m]
		}
		commitments = append(commitments, s.group.weightedSum(weights, column))
	}

	for j := range s.hostKeys {
		sum := s.group.integer(0)
		for i, d := range dealings {
			term := s.group.integer(0).add(d.ciphertexts[k][j]).mul(weights[i])
			sum.add(term)
		}
		ciphertexts = append(ciphertexts, sum)
	}
	return commitments, ciphertexts
}

func (t *Transcript) encode() []byte {
	b := append(codec.Write(t.layout), t.session[:]...)
	for i, dealer := range t.dealers {
		nonce := t.nonces[i].Bytes()
		b = append(b, u32(dealer)...)
		b = append(b, nonce[:]...)
	}
	for k := range t.keyCount {
		for _, commitment := range t.commitments[k] {
			b = append(b, commitment.encode()...)
		}
		for _, ciphertext := range t.ciphertexts[k] {
			b = append(b, ciphertext.publish()...)
		}
	}
	for _, bundle := range t.bundles {
		b = append(b, bundle.encode()...)
	}
	return b
}

// ParseTranscript is the inverse of [Transcript.Bytes]. It can't verify that the transcript came from valid dealings,
// so only use it on the stored result of [Session.Combine]. Possible errors are ErrEncoding, ErrLength and ErrParams.
func ParseTranscript(b []byte) (*Transcript, error) {
	t, _, err := parseTranscript(b, 0)
	return t, err
}

// parseTranscript decodes a transcript and returns its trailer, which has perReceiver bytes per present receiver.
func parseTranscript(b []byte, perReceiver int) (t *Transcript, trailer []byte, err error) {
	t = new(Transcript)
	rest, err := t.parse(b)
	if err != nil {
		return nil, nil, err
	}

	n := len(t.hostKeys)
	present := n - len(t.absent)
	perDealer := 4 + secp.PointSize + t.bundleSize()
	perKey := t.newT*t.group.pointSize() + n*scalarSize
	want := len(t.session) + t.oldT*perDealer + t.keyCount*perKey + present*perReceiver
	if len(rest) != want {
		return nil, nil, fmt.Errorf("%w: %d bytes after the header, want %d", ErrLength, len(rest), want)
	}

	r := reader{group: t.group, rest: rest}
	t.session = [32]byte(r.next(32))
	for i := range t.oldT {
		t.dealers = append(t.dealers, r.index())
		r.check(i == 0 || t.dealers[i-1] < t.dealers[i], "dealer order")
		t.nonces = append(t.nonces, r.nonce())
	}
	for range t.keyCount {
		// The key is never the identity, but higher commitments can be, because the dealers' terms can cancel out.
		key := r.commitments(1, false)
		higher := r.commitments(t.newT-1, true)
		t.commitments = append(t.commitments, append(key, higher...))
		t.ciphertexts = append(t.ciphertexts, r.ciphertexts(n))
	}
	if len(t.absent) > 0 {
		for range t.oldT {
			t.bundles = append(t.bundles, r.bundle(len(t.absent)))
		}
	}
	if r.err != nil {
		return nil, nil, r.err
	}

	t.encoded = slices.Clone(b[:len(b)-len(r.rest)])
	t.hash = sha256.Sum256(t.encoded)
	return t, r.rest, nil
}

// Bytes returns the canonical encoding.
func (t *Transcript) Bytes() []byte { return slices.Clone(t.encoded) }

// SessionID returns the session's ID.
func (t *Transcript) SessionID() [32]byte { return t.session }

// Keys returns the keys with their new public shares, in the order of [Params.Keys]. The result isn't cached.
func (t *Transcript) Keys() []Key {
	keys := make([]Key, t.keyCount)
	for k, commitments := range t.commitments {
		keys[k].Public = commitments[0].encode()
		for j := range t.hostKeys {
			keys[k].PublicShares = append(keys[k].PublicShares, t.group.publicShare(commitments, j).encode())
		}
	}
	return keys
}

// Shares returns the index of the receiver that owns hostSecret, and its new share of each key. Each share is verified
// against its public share. The caller must clear the shares.
//
// Shares can return ErrHostKey, or ErrShare if a dealer cheated. Use [Session.Complain] to prove which one. For an
// absent receiver, ErrShare means that the transcript didn't come from [Session.Combine], and success doesn't prove
// that it did.
func (t *Transcript) Shares(hostSecret []byte) (receiver int, shares [][]byte, err error) {
	host, receiver, err := t.receiver(hostSecret)
	if err != nil {
		return 0, nil, err
	}
	defer host.Wipe()

	decrypted, err := t.decrypt(host, receiver)
	if err != nil {
		return 0, nil, err
	}
	defer wipe(decrypted...)
	for _, share := range decrypted {
		shares = append(shares, share.secretBytes())
	}
	return receiver, shares, nil
}

// decrypt returns a receiver's verified shares, indexed by key. The caller must wipe them.
func (t *Transcript) decrypt(host secp.Scalar, receiver int) ([]scalar, error) {
	if t.isAbsent(receiver) {
		return t.decryptAbsent(host, receiver)
	}

	shares := make([]scalar, t.keyCount)
	for k := range shares {
		shares[k] = t.group.integer(0).add(t.ciphertexts[k][receiver])
	}

	// Each ciphertext is a weighted sum of the dealers' ciphertexts, so their pads are removed with the same weights.
	for i, weight := range t.group.lagrange(t.dealers) {
		key := secp.ECDH(host, t.nonces[i])
		channel := newChannel(t.group, &key, t.session, t.nonces[i], t.dealers[i], receiver)
		for k, share := range shares {
			pad := channel.pad(k)
			share.sub(pad.mul(weight))
			pad.wipe()
		}
		channel.wipe()
	}
	return t.verifyShares(receiver, shares)
}

// verifyShares returns the shares if they match the receiver's public shares, and wipes them otherwise.
func (t *Transcript) verifyShares(receiver int, shares []scalar) ([]scalar, error) {
	for k, share := range shares {
		if !share.matches(t.group.publicShare(t.commitments[k], receiver)) {
			wipe(shares...)
			return nil, fmt.Errorf("%w: new share of key %d", ErrShare, k)
		}
	}
	return shares, nil
}

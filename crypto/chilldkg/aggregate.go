package chilldkg

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

var tagTapTweak = secp.NewTag("TapTweak")

// An aggregate is the sum of all the first messages, which the participants must agree on. Its encoding is the eq_input
// they sign.
type aggregate struct {
	params *SessionParams
	coms   []secp.Point  // K_0..K_t-1: sums of the participants' commitments, untweaked
	raw    []byte        // encoding of coms, 33*t bytes
	nonces [][33]byte    // N_0..N_n-1
	points []secp.Point  // decoded nonces
	shares []secp.Scalar // E_0..E_n-1: sums of encrypted shares
}

// sum adds up the participants' first messages. ms is ordered by ID.
func (p *SessionParams) sum(ms []*pmsg1) *aggregate {
	a := &aggregate{params: p, coms: make([]secp.Point, p.t), shares: make([]secp.Scalar, p.N())}
	for _, m := range ms {
		a.nonces = append(a.nonces, m.nonce)
		for k, com := range m.coms {
			a.coms[k] = a.coms[k].Add(com)
		}
		for j, share := range m.shares {
			a.shares[j] = a.shares[j].Add(share)
		}
	}
	a.raw = appendPoints(make([]byte, 0, pointSize*p.t), a.coms)
	return a
}

// eqInput returns u32(t) || K_0..K_t-1 || H_0..H_n-1 || N_0..N_n-1 || E_0..E_n-1.
func (a *aggregate) eqInput() []byte {
	b := u32(a.params.t)
	b = append(b, a.raw...)
	for _, key := range a.params.pubkeys {
		b = append(b, key[:]...)
	}
	for _, nonce := range a.nonces {
		b = append(b, nonce[:]...)
	}
	return appendScalars(b, a.shares)
}

// decodeNonces fills a.points. On error, id is the index of the first invalid nonce.
func (a *aggregate) decodeNonces() (id int, err error) {
	a.points = make([]secp.Point, len(a.nonces))
	for j, nonce := range a.nonces {
		if a.points[j], err = secp.ParsePoint(nonce[:]); err != nil {
			return j, err
		}
	}
	return 0, nil
}

// publicKeys are the public results of a session.
type publicKeys struct {
	tweak     secp.Scalar // tau, added to every share
	threshPK  [33]byte
	points    []secp.Point
	pubshares [][33]byte
}

// untweaked returns the public share Y_id with the tweak removed. The keys stored in k all include the tweak.
func (k *publicKeys) untweaked(id int) secp.Point {
	return k.points[id].Sub(secp.BaseMulVartime(k.tweak))
}

// errDegenerate means the commitments sum to the point at infinity. The proofs of possession prevent this as long as at
// least one participant is honest.
var errDegenerate = errors.New("threshold public key is the point at infinity")

// publicKeys computes the public shares and the threshold key K_0 + tau*G, where tau = H[TapTweak](x(K_0)). The tweak
// commits to an unspendable script path, so a participant can't hide a script in the key. Unlike a Taproot internal
// key, K_0 isn't normalized to even y first.
//
// If a public share Y_j is the point at infinity, it returns a *FaultyParticipantOrCoordinatorError for participant j.
func (a *aggregate) publicKeys() (*publicKeys, error) {
	if a.coms[0].IsInfinity() {
		return nil, errDegenerate
	}

	tweak, err := secp.ScalarFromHash(new(tagTapTweak.Hash(a.raw[1:pointSize])))
	if err != nil {
		return nil, fmt.Errorf("taproot tweak: %w", err)
	}
	coms := append([]secp.Point(nil), a.coms...)
	coms[0] = coms[0].Add(secp.BaseMulVartime(tweak))
	if coms[0].IsInfinity() {
		return nil, errDegenerate
	}

	k := &publicKeys{
		tweak:     tweak,
		threshPK:  coms[0].Bytes(),
		points:    evalPublicAll(coms, a.params.N()),
		pubshares: make([][33]byte, a.params.N()),
	}
	for j, y := range k.points {
		if y.IsInfinity() {
			return nil, &FaultyParticipantOrCoordinatorError{Participant: j, Reason: "public share is at infinity"}
		}
		k.pubshares[j] = y.Bytes()
	}
	return k, nil
}

// decrypt returns participant id's untweaked share (E_id minus all the pads) along with the pads. h is the host secret
// key. The caller must wipe both results.
func (a *aggregate) decrypt(id int, h secp.Scalar) (share secp.Scalar, pads []secp.Scalar) {
	pads = a.params.padsTo(id, h, a.nonces, a.points)
	share = a.shares[id]
	for _, pad := range pads {
		share = share.Sub(pad)
	}
	return share, pads
}

// Output is the result of a session: BIP 445's ThresholdInfo plus the secret share of the participant that called
// [Recover]. SecShare is nil if Recover was called without a host secret key.
type Output struct {
	T         int        // threshold: the number of shares needed to sign
	ThreshPK  [33]byte   // compressed, with the Taproot tweak applied
	PubShares [][33]byte // compressed, indexed by participant ID
	SecShare  *SecShare
}

// output builds the Output from a participant's untweaked share.
func (a *aggregate) output(k *publicKeys, share *secp.Scalar) *Output {
	out := &Output{T: a.params.t, ThreshPK: k.threshPK, PubShares: k.pubshares}
	if share != nil {
		tweaked := share.Add(k.tweak)
		out.SecShare = &SecShare{b: tweaked.Bytes()}
		tweaked.Wipe()
	}
	return out
}

// A SecShare is a secret share. Its owner must call Wipe after use.
type SecShare struct{ b [32]byte }

// Bytes returns the 32-byte scalar. The slice isn't a copy, so Wipe zeroes it.
func (s *SecShare) Bytes() []byte { return s.b[:] }

// Wipe overwrites the share.
func (s *SecShare) Wipe() { clear(s.b[:]) }

// Format redacts the share for every verb, keeping it out of logs and errors.
func (s *SecShare) Format(f fmt.State, _ rune) { fmt.Fprint(f, "(secret share)") }

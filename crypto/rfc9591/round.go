package rfc9591

import (
	"bytes"
	"errors"

	"github.com/bytemare/ecc"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/hostkey"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// A Dealing is a participant's decoded and verified dealing.
type Dealing struct {
	params  *Params
	session chilldkg.SessionID
	id      int
	bytes   []byte
	coms    []*ecc.Element // C_0..C_t-1
	pop     []byte         // the proof of possession
	nonce   [33]byte
	point   secp.Point    // nonce, decoded
	shares  []*ecc.Scalar // encrypted, by participant
}

// decodeDealing decodes a dealing without verifying its proofs. It blames the dealer if the length or suite is wrong,
// or a field isn't canonically encoded.
func decodeDealing(
	p *Params, session chilldkg.SessionID, id int, b []byte,
) (*Dealing, *chilldkg.FaultyParticipantError) {
	faulty := func(reason string) (*Dealing, *chilldkg.FaultyParticipantError) {
		return nil, &chilldkg.FaultyParticipantError{Participant: id, Reason: reason}
	}
	if len(b) != p.DealingSize() || b[0] != byte(p.suite) {
		return faulty("dealing has the wrong suite or length")
	}

	d := &Dealing{params: p, session: session, id: id, bytes: bytes.Clone(b)}
	r := reader{suite: p.suite, rest: d.bytes[1:]}
	d.coms = r.elements(p.T(), p.suite.element)
	d.pop = r.bytes(p.suite.PublicKeySize() + scalarSize)
	d.nonce = [33]byte(r.bytes(secp.PointSize))
	d.shares = r.scalars(p.N())
	if r.err != nil {
		return faulty(r.err.Error())
	}

	var err error
	if d.point, err = secp.ParsePoint(d.nonce[:]); err != nil {
		return faulty("invalid public nonce")
	}
	return d, nil
}

// belongsTo reports whether the dealing was opened for the given parameters and session.
func (d *Dealing) belongsTo(p *Params, session chilldkg.SessionID) bool {
	return d.session == session && d.params.suite == p.suite && d.params.hosts.Hash() == p.hosts.Hash()
}

// knowsNonce verifies the proof of knowledge of the nonce.
func (d *Dealing) knowsNonce() bool {
	size := d.params.bodySize()
	return noncePoK.VerifyPoint(d.point, noncePoKMessage(d.session, d.id, d.bytes[:size]), d.bytes[size:])
}

func (d *Dealing) verify() *chilldkg.FaultyParticipantError {
	if !d.params.possesses(d.coms[0], d.session, d.id, d.pop) {
		return &chilldkg.FaultyParticipantError{Participant: d.id, Reason: "invalid proof of possession"}
	}
	if !d.knowsNonce() {
		return &chilldkg.FaultyParticipantError{Participant: d.id, Reason: "invalid proof of knowledge of the nonce"}
	}
	return nil
}

// OpenDealing decodes participant id's dealing and runs every check that doesn't require a secret. On failure, every
// honest participant gets the same [*chilldkg.FaultyParticipantError].
func OpenDealing(p *Params, session chilldkg.SessionID, id int, b []byte) (*Dealing, error) {
	d, fault := decodeDealing(p, session, id, b)
	if fault == nil {
		fault = d.verify()
	}
	if fault != nil {
		return nil, fault
	}
	return d, nil
}

// Round1 is the sum of a session's n dealings. It doesn't contain any secrets.
type Round1 struct {
	dealings  []*Dealing
	aggregate *aggregate
	keys      *publicKeys
}

// Combine adds up the dealings. There must be one per participant, ordered by ID and all from the same session, or it
// returns [chilldkg.ErrMalformed]. Combine doesn't assign blame, because a bad share can only be detected by its
// recipient, in [Round1.Certify].
func Combine(dealings []*Dealing) (*Round1, error) {
	if len(dealings) == 0 || len(dealings) != dealings[0].params.N() {
		return nil, malformed("got %d dealings, want one per participant", len(dealings))
	}

	p, session := dealings[0].params, dealings[0].session
	g := p.suite.group()
	a := &aggregate{params: p, session: session}
	for range p.T() {
		a.coms = append(a.coms, g.NewElement())
	}
	for range p.N() {
		a.shares = append(a.shares, g.NewScalar())
	}

	for i, d := range dealings {
		if d.id != i || !d.belongsTo(p, session) {
			return nil, malformed("dealing %d belongs to participant %d or to a different session", i, d.id)
		}
		for k := range a.coms {
			a.coms[k].Add(d.coms[k])
		}
		for j := range a.shares {
			a.shares[j].Add(d.shares[j])
		}
		a.nonces = append(a.nonces, d.nonce)
		a.points = append(a.points, d.point)
	}

	keys, err := a.publicKeys()
	if err != nil {
		return nil, err
	}
	return &Round1{dealings: dealings, aggregate: a, keys: keys}, nil
}

// EqInput returns the bytes that all participants sign for the certificate.
func (r *Round1) EqInput() []byte { return r.aggregate.eqInput() }

// UnusableShares returns the participants whose public shares FROST can't use because they equal the identity, the
// generator or another share. This only happens if someone cheats.
func (r *Round1) UnusableShares() (participants []int) {
	for id, usable := range r.keys.usable {
		if !usable {
			participants = append(participants, id)
		}
	}
	return participants
}

// Certify decrypts and checks the share belonging to the owner of hostseckey, and returns that participant's
// certificate signature to broadcast. own is the dealing this participant sent, and auxRand is 32 bytes of fresh
// randomness. To get the share itself, call [Recover] once the certificate is complete.
//
// WARNING: once the signature has been sent, never erase the host secret key.
//
// After a [*chilldkg.BadSharesError], the participant must call [Round1.Complain] and must never sign. Certify can also
// return [chilldkg.ErrMalformed], [chilldkg.ErrHostSeckey] or [chilldkg.ErrOwnMessage], and fails if the participant's
// own public share is unusable.
func (r *Round1) Certify(hostseckey, own, auxRand []byte) (sig [64]byte, err error) {
	p := r.aggregate.params
	if len(auxRand) != 32 {
		return sig, malformed("auxiliary randomness has %d bytes, want 32", len(auxRand))
	}
	h, id, err := hostkey.ParseSecret(p.hosts, hostseckey)
	if err != nil {
		return sig, err
	}
	defer h.Wipe()
	if !bytes.Equal(own, r.dealings[id].bytes) {
		return sig, chilldkg.ErrOwnMessage
	}

	share, pads := r.aggregate.decrypt(id, h)
	defer wipe(append(pads, share))
	if !r.keys.fits(id, share) {
		bad := &chilldkg.BadSharesError{}
		for j, d := range r.dealings {
			// Our share to ourselves comes from our own dealing, so it's correct.
			if j != id && !d.shareValid(id, pads[j]) {
				bad.Dealers = append(bad.Dealers, j)
			}
		}
		if len(bad.Dealers) == 0 {
			return sig, errDegenerate // all shares are valid, but FROST cannot use their sum
		}
		return sig, bad
	}
	return p.signCert(h, id, r.EqInput(), [32]byte(auxRand))
}

// shareValid reports whether the dealer's share for participant id, decrypted with pad, matches its commitments.
func (d *Dealing) shareValid(id int, pad *ecc.Scalar) bool {
	share := d.shares[id].Copy().Subtract(pad)
	defer share.Zero()
	return d.params.suite.group().Base().Multiply(share).Equal(evalPublic(d.coms, id))
}

// errDegenerate means FROST can't use the threshold key or our own public share. This only happens if someone cheats.
var errDegenerate = errors.New("degenerate key")

// publicKeys are the public results of a session.
type publicKeys struct {
	key    *ecc.Element
	shares []*ecc.Element // by participant
	usable []bool         // whether FROST can use each share
}

// publicKeys computes the key K_0 and the public shares.
//
// A public share can't sign if it equals the identity, the generator or another public share. A faulty dealer can force
// such a share on an honest participant by choosing commitments to a polynomial it doesn't know, but the victim then
// receives a bad share from that dealer and complains. If t−1 honest participants have valid shares, only the public
// share's owner can be responsible. So publicKeys doesn't assign blame, and the key works without that share.
func (a *aggregate) publicKeys() (*publicKeys, error) {
	shares := make([]*ecc.Element, a.params.N())
	for id := range shares {
		shares[id] = evalPublic(a.coms, id)
	}
	return newPublicKeys(a.params.suite, a.coms[0], shares)
}

// newPublicKeys determines which public shares FROST can use.
func newPublicKeys(suite Suite, key *ecc.Element, shares []*ecc.Element) (*publicKeys, error) {
	g := suite.group()
	k := &publicKeys{key: key, shares: shares, usable: make([]bool, len(shares))}
	if k.key.IsIdentity() || k.key.Equal(g.Base()) {
		return nil, errDegenerate // the proofs of possession prevent this unless all participants collude
	}

	owners := make(map[string]int) // last participant seen with each encoded public share
	for id, y := range shares {
		encoded := string(suite.encodeSum(y))
		other, seen := owners[encoded]
		owners[encoded] = id
		k.usable[id] = !seen && !y.IsIdentity() && !y.Equal(g.Base())
		if seen {
			k.usable[other] = false
		}
	}
	return k, nil
}

// fits reports whether share matches participant id's public share and that public share is usable.
func (k *publicKeys) fits(id int, share *ecc.Scalar) bool {
	return k.usable[id] && share.Group().Base().Multiply(share).Equal(k.shares[id])
}

package rfc9591

import (
	"fmt"

	"github.com/bytemare/ecc"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/hostkey"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// Recovery data is public and self-verifying. Its encoding is:
//
//	version (1) | suite (1) | t (1) | n (1) | session (32)
//	K_0..K_{t-1}: sums of commitments, elements; zeros for the identity
//	H_0..H_{n-1}: host public keys (33 each)
//	N_0..N_{n-1}: encryption nonces (33 each)
//	E_0..E_{n-1}: sums of encrypted shares, scalars
//	certificate: n signatures (64 each) by the host keys
//
// Each participant signs everything before the certificate. The first byte is 1, whereas ChillDKG recovery data always
// starts with 0.
const (
	recoveryVersion = 1
	headSize        = 4 + 32

	// recoveryPerParticipant is the length of H_i, N_i, E_i and one signature.
	recoveryPerParticipant = secp.PointSize + secp.PointSize + scalarSize + secp.SignatureSize
)

var tagCert = secp.NewTag("frostfed/v1/rfc9591 certificate")

// RecoverySize returns the size of a session's recovery data in bytes.
func (p *Params) RecoverySize() int {
	return headSize + p.suite.PublicKeySize()*p.T() + recoveryPerParticipant*p.N()
}

// An aggregate is the sum of all the dealings, which the participants must agree on.
type aggregate struct {
	params  *Params
	session chilldkg.SessionID
	coms    []*ecc.Element // K_0..K_t-1
	nonces  [][33]byte     // N_0..N_n-1
	points  []secp.Point   // decoded nonces
	shares  []*ecc.Scalar  // E_0..E_n-1
}

func (a *aggregate) eqInput() []byte {
	p := a.params
	b := make([]byte, 0, p.RecoverySize())
	b = append(b, recoveryVersion, byte(p.suite), byte(p.T()), byte(p.N()))
	b = append(b, a.session[:]...)
	for _, com := range a.coms {
		b = append(b, p.suite.encodeSum(com)...)
	}
	for id := range p.N() {
		host := p.hosts.HostPubkey(id)
		b = append(b, host[:]...)
	}
	for _, nonce := range a.nonces {
		b = append(b, nonce[:]...)
	}
	for _, share := range a.shares {
		b = append(b, share.Encode()...)
	}
	return b
}

// decrypt returns participant id's share (E_id minus all the pads) along with each sender's pad. h is the host secret
// key. The caller must wipe both results.
func (a *aggregate) decrypt(id int, h secp.Scalar) (share *ecc.Scalar, pads []*ecc.Scalar) {
	share = a.shares[id].Copy()
	for j, nonce := range a.nonces {
		if j == id {
			pads = append(pads, a.params.selfPad(h, a.session, nonce, id))
		} else {
			pads = append(pads, a.params.pad(new(secp.ECDH(h, a.points[j])), a.session, nonce, id))
		}
		share.Subtract(pads[j])
	}
	return share, pads
}

// A reader reads consecutive fields of a message. The caller must check the total length first.
type reader struct {
	suite Suite
	rest  []byte
	err   error // the first error
}

func (r *reader) bytes(n int) []byte {
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) elements(n int, decode func([]byte) (*ecc.Element, error)) []*ecc.Element {
	var es []*ecc.Element
	for i := range n {
		e, err := decode(r.bytes(r.suite.PublicKeySize()))
		if err != nil && r.err == nil {
			r.err = malformed("commitment %d is %v", i, err)
		}
		es = append(es, e)
	}
	return es
}

func (r *reader) scalars(n int) []*ecc.Scalar {
	var ss []*ecc.Scalar
	for i := range n {
		s, err := r.suite.scalar(r.bytes(scalarSize))
		if err != nil && r.err == nil {
			r.err = malformed("encrypted share %d is %v", i, err)
		}
		ss = append(ss, s)
	}
	return ss
}

// parseRecovery splits recovery data into the aggregate and its certificate. It checks the length before allocating,
// and t and n can't exceed 255.
func parseRecovery(b []byte) (*aggregate, [][]byte, error) {
	if len(b) < headSize || b[0] != recoveryVersion || !Suite(b[1]).Valid() {
		return nil, nil, malformed("truncated header, or unknown version or suite")
	}
	suite := Suite(b[1])
	t, n := int(b[2]), int(b[3])
	if want := headSize + suite.PublicKeySize()*t + recoveryPerParticipant*n; len(b) != want {
		return nil, nil, malformed("recovery data has %d bytes, want %d", len(b), want)
	}

	a := &aggregate{session: chilldkg.SessionID(b[4:headSize])}
	r := reader{suite: suite, rest: b[headSize:]}
	a.coms = r.elements(t, suite.elementOrIdentity)
	keys := make([][]byte, n)
	for i := range keys {
		keys[i] = r.bytes(secp.PointSize)
	}
	for i := range n {
		a.nonces = append(a.nonces, [33]byte(r.bytes(secp.PointSize)))
		point, err := secp.ParsePoint(a.nonces[i][:])
		if err != nil && r.err == nil {
			r.err = malformed("invalid public nonce %d", i)
		}
		a.points = append(a.points, point)
	}
	a.shares = r.scalars(n)
	if r.err != nil {
		return nil, nil, r.err
	}
	cert := make([][]byte, n)
	for i := range cert {
		cert[i] = r.bytes(secp.SignatureSize)
	}

	hosts, err := chilldkg.NewSessionParams(keys, t)
	if err != nil {
		return nil, nil, err
	}
	a.params, err = NewParams(suite, hosts)
	return a, cert, err
}

// Output is the result of a session: the key, and this participant's share.
type Output struct {
	Session chilldkg.SessionID
	Key     *Key
	Share   *Share // nil without a host secret key

	// PublicShares contains every participant's encoded public share, with zeros for the identity. Unlike Key, it
	// includes shares that can't sign, because resharing checks their owners' dealings against them.
	PublicShares [][]byte
}

// Recover computes the output of a successful session from its recovery data and a participant's host secret key. If
// hostseckey is nil, the output doesn't include a secret share.
//
// Recover returns [chilldkg.ErrRecoveryData] for invalid data, [chilldkg.ErrMalformed] if the key isn't 32 bytes long,
// and [chilldkg.ErrHostSeckey] if the key doesn't belong to a participant.
func Recover(hostseckey, recoveryData []byte) (*Output, *Params, error) {
	a, cert, err := parseRecovery(recoveryData)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", chilldkg.ErrRecoveryData, err)
	}

	p := a.params
	eqInput := recoveryData[:len(recoveryData)-secp.SignatureSize*p.N()]
	items := make([]secp.BatchItem, p.N())
	for id, sig := range cert {
		items[id] = secp.BatchItem{Pubkey: p.points[id], Msg: signedBytes(tagCert, id, eqInput), Sig: sig}
	}
	if !secp.BIP340.VerifyBatch(items) {
		return nil, nil, fmt.Errorf("%w: invalid certificate signature", chilldkg.ErrRecoveryData)
	}

	keys, err := a.publicKeys()
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", chilldkg.ErrRecoveryData, err)
	}
	key, err := newKey(p.suite, p.T(), keys)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", chilldkg.ErrRecoveryData, err)
	}
	out := &Output{Session: a.session, Key: key}
	for _, share := range keys.shares {
		out.PublicShares = append(out.PublicShares, p.suite.encodeSum(share))
	}
	if hostseckey == nil {
		return out, p, nil
	}

	h, id, err := hostkey.ParseSecret(p.hosts, hostseckey)
	if err != nil {
		return nil, nil, err
	}
	defer h.Wipe()

	share, pads := a.decrypt(id, h)
	defer wipe(append(pads, share))
	if !keys.fits(id, share) {
		return nil, nil, fmt.Errorf("%w: does not contain participant %d's share", chilldkg.ErrRecoveryData, id)
	}
	out.Share = newShare(p.suite, id, share)
	return out, p, nil
}

// signedBytes returns the tagged hash of data that participant id signs with its host key.
func signedBytes(tag secp.Tag, id int, data []byte) []byte {
	h := tag.Hash(u32(id), data)
	return h[:]
}

func (p *Params) signCert(h secp.Scalar, id int, eqInput []byte, auxRand [32]byte) ([64]byte, error) {
	return secp.BIP340.SignAs(p.points[id], h, signedBytes(tagCert, id, eqInput), auxRand)
}

// VerifyCertSig checks participant id's certificate signature on eqInput. On failure it returns a
// [*chilldkg.FaultyParticipantError].
func (p *Params) VerifyCertSig(id int, eqInput, sig []byte) error {
	if !secp.BIP340.VerifyPoint(p.points[id], signedBytes(tagCert, id, eqInput), sig) {
		return &chilldkg.FaultyParticipantError{Participant: id, Reason: "invalid certificate signature"}
	}
	return nil
}

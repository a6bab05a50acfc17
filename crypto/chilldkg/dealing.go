package chilldkg

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// This file runs ChillDKG without a coordinator. Participants send their first messages by reliable broadcast, so they
// all have the same n messages and can each do the coordinator's work locally. The draft's messages are unchanged.
// Where the draft can only blame "a participant or the coordinator", all honest participants blame the same
// participant.

var (
	// noncePoK proves knowledge of the discrete logarithm of the public nonce.
	noncePoK    = secp.NewSchnorr("frostfed/v1/nonce pok")
	tagNonceAux = secp.NewTag("frostfed/v1/nonce pok aux")
)

// noncePoKMessage returns session || u32(id) || SHA256(pmsg1).
func noncePoKMessage(session SessionID, id int, pmsg1 []byte) []byte {
	return noncePoKMessageOfHash(session, id, sha256.Sum256(pmsg1))
}

func noncePoKMessageOfHash(session SessionID, id int, hash [sha256.Size]byte) []byte {
	return append(append(session[:], u32(id)...), hash[:]...)
}

// DealingSize returns the size of a dealing in bytes: pmsg1 plus the 64-byte proof of knowledge of its nonce.
func (p *SessionParams) DealingSize() int { return p.pmsg1Size() + sigSize }

// Deal returns the dealing to broadcast for the participant with the given 32-byte host secret key. A dealing is the
// draft's pmsg1 followed by a session-bound proof of knowledge of the discrete logarithm of its public nonce. Without
// that proof, a faulty dealer could copy a nonce from an older session and use the resulting complaint to decrypt a
// share from that session.
//
// Deal is deterministic. random must be 32 secret bytes and must not be used in any other session, because reuse
// reveals shares. To avoid dealing twice, the caller must be able to reproduce either random or the dealing after a
// restart. Source: ChillDKG, participant_step1.
//
// Possible errors are [ErrMalformed], [ErrRandomness] and, if the key doesn't belong to a participant, [ErrHostSeckey].
func (p *SessionParams) Deal(hostseckey []byte, session SessionID, random []byte) ([]byte, error) {
	h, id, err := p.identify(hostseckey)
	if err != nil {
		return nil, err
	}
	defer h.Wipe()

	d, err := deal(h, id, p, random)
	if err != nil {
		return nil, err
	}
	defer d.wipe()
	return d.proved(session, id)
}

// proved appends the proof of knowledge of the nonce to pmsg1.
func (d *dealt) proved(session SessionID, id int) ([]byte, error) {
	message := noncePoKMessage(session, id, d.pmsg1)
	proof, err := noncePoK.SignAs(d.nonce, d.secnonce, message, tagNonceAux.Hash(d.seed[:]))
	if err != nil {
		return nil, fmt.Errorf("prove knowledge of nonce: %w", err)
	}
	return append(d.pmsg1, proof[:]...), nil
}

// A Dealing is a participant's decoded and verified dealing.
type Dealing struct {
	params  *SessionParams
	session SessionID
	id      int
	bytes   []byte
	msg     *pmsg1
	nonce   secp.Point
}

// OpenDealing decodes the dealing broadcast by participant id and runs every check that doesn't require a secret. It
// verifies the encoding, the proof of possession and the proof of knowledge of the nonce, and that the commitment to
// the secret isn't the point at infinity. On failure, every honest participant gets the same [*FaultyParticipantError].
func OpenDealing(params *SessionParams, session SessionID, id int, dealing []byte) (*Dealing, error) {
	d, err := decodeDealing(params, session, id, dealing)
	if err != nil {
		return nil, err
	}
	if err := d.verify(); err != nil {
		return nil, err
	}
	return d, nil
}

// decodeDealing decodes a dealing without verifying its proofs.
func decodeDealing(
	params *SessionParams, session SessionID, id int, dealing []byte,
) (*Dealing, *FaultyParticipantError) {
	if len(dealing) != params.DealingSize() {
		return nil, &FaultyParticipantError{
			Participant: id,
			Reason:      fmt.Sprintf("dealing has %d bytes, want %d", len(dealing), params.DealingSize()),
		}
	}

	d := &Dealing{params: params, session: session, id: id, bytes: bytes.Clone(dealing)}
	var err error
	if d.msg, err = params.parsePmsg1(d.bytes[:params.pmsg1Size()]); err != nil {
		return nil, &FaultyParticipantError{Participant: id, Reason: err.Error()}
	}
	if d.nonce, err = secp.ParsePoint(d.msg.nonce[:]); err != nil {
		return nil, &FaultyParticipantError{Participant: id, Reason: "invalid public nonce"}
	}
	return d, nil
}

func (d *Dealing) verify() *FaultyParticipantError {
	// The proof of possession never verifies for a commitment to zero, because the point at infinity isn't a valid
	// public key.
	if !pop.VerifyPoint(d.msg.coms[0], u32(d.id), d.msg.pop) {
		return &FaultyParticipantError{Participant: d.id, Reason: "commitment to zero or invalid proof of possession"}
	}
	return d.verifyNonce()
}

func (d *Dealing) verifyNonce() *FaultyParticipantError {
	size := d.params.pmsg1Size()
	if !noncePoK.VerifyPoint(d.nonce, noncePoKMessage(d.session, d.id, d.bytes[:size]), d.bytes[size:]) {
		return &FaultyParticipantError{Participant: d.id, Reason: "invalid proof of knowledge of the nonce"}
	}
	return nil
}

// Round1 is the sum of a session's n dealings. It doesn't contain any secrets.
type Round1 struct {
	dealings  []*Dealing
	aggregate *aggregate
	keys      *publicKeys // nil if a public share is the point at infinity
	infinite  int         // owner of that share, if keys is nil
}

// Combine adds up the dealings, which is the coordinator's job in the draft. dealings must contain one dealing per
// participant, ordered by ID and all from the same session, or Combine returns [ErrMalformed].
//
// Combine doesn't assign blame for a public share at infinity. It could have been caused by the share's owner, or by a
// dealer that chose its commitments after seeing the others. [Round1.Certify] distinguishes the two cases.
func Combine(dealings []*Dealing) (*Round1, error) {
	if len(dealings) == 0 || len(dealings) != dealings[0].params.N() {
		return nil, malformed("got %d dealings, want one per participant", len(dealings))
	}

	first := dealings[0]
	ms := make([]*pmsg1, len(dealings))
	points := make([]secp.Point, len(dealings))
	for i, d := range dealings {
		if d.id != i || d.session != first.session || !bytes.Equal(d.params.context, first.params.context) {
			return nil, malformed("dealing %d belongs to participant %d or to a different session", i, d.id)
		}
		ms[i] = d.msg
		points[i] = d.nonce
	}

	a := first.params.sum(ms)
	a.points = points
	keys, err := a.publicKeys()
	if infinite, ok := errors.AsType[*FaultyParticipantOrCoordinatorError](err); ok {
		return &Round1{dealings: dealings, aggregate: a, infinite: infinite.Participant}, nil
	}
	if err != nil {
		return nil, err
	}
	return &Round1{dealings: dealings, aggregate: a, keys: keys}, nil
}

// EqInput returns the 4+33*t+98*n bytes that all participants sign in CertEq; see [SessionParams.VerifyCertSig].
func (r *Round1) EqInput() []byte { return r.aggregate.eqInput() }

// UnusableShares returns the first participant whose public share is at infinity, or nil if there isn't one. A round
// with such a share is never signed.
func (r *Round1) UnusableShares() []int {
	if r.keys != nil {
		return nil
	}
	return []int{r.infinite}
}

// Certify decrypts and checks the share belonging to the owner of hostseckey, and returns that participant's CertEq
// signature to broadcast. own is the dealing this participant sent, and auxRand is 32 bytes of fresh randomness. To get
// the share itself, call [Recover] once the certificate is complete.
//
// WARNING: once the signature has been sent, never erase the host secret key, even if the session appears to have
// failed. The other participants may have completed it, and can use the recovery data to prove that at any later time.
//
// After a [*BadSharesError], the participant must call [Round1.Complain] and must never sign. An [*InfiniteShareError]
// means this participant's shares are valid, but a public share is the point at infinity. Other possible errors are
// [ErrMalformed], [ErrHostSeckey] and [ErrOwnMessage].
func (r *Round1) Certify(hostseckey, own, auxRand []byte) (sig [64]byte, err error) {
	params := r.aggregate.params
	if len(auxRand) != 32 {
		return sig, malformed("auxiliary randomness has %d bytes, want 32", len(auxRand))
	}
	h, id, err := params.identify(hostseckey)
	if err != nil {
		return sig, err
	}
	defer h.Wipe()
	if !bytes.Equal(own, r.dealings[id].bytes) {
		return sig, ErrOwnMessage
	}

	// A round with a public share at infinity is never signed, but we still check our shares because we have to
	// complain if a dealer cheated us.
	if r.keys == nil {
		share, pads := r.aggregate.decrypt(id, h)
		share.Wipe()
		if bad := r.badShares(id, pads); len(bad) > 0 {
			return sig, &BadSharesError{Dealers: bad}
		}
		return sig, &InfiniteShareError{Participant: r.infinite}
	}

	sig, pads, err := r.aggregate.certify(r.keys, id, h, [32]byte(auxRand))
	if pads != nil { // the share does not match the commitments
		return sig, &BadSharesError{Dealers: r.badShares(id, pads)}
	}
	return sig, err
}

// badShares returns the dealers whose share for participant id doesn't match their commitments. It wipes the pads.
func (r *Round1) badShares(id int, pads []secp.Scalar) (dealers []int) {
	defer wipe(pads)
	for j, d := range r.dealings {
		// Our share to ourselves comes from our own dealing, so it's correct.
		if j != id && !d.shareValid(id, pads[j]) {
			dealers = append(dealers, j)
		}
	}
	return dealers
}

// shareValid reports whether the dealer's share for participant id, decrypted with pad, matches its commitments.
func (d *Dealing) shareValid(id int, pad secp.Scalar) bool {
	share := d.msg.shares[id].Sub(pad)
	defer share.Wipe()
	return secp.SecretMatches(share, evalPublic(d.msg.coms, id))
}

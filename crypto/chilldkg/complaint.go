package chilldkg

import (
	"fmt"

	"github.com/frostfed/frostfed/crypto/internal/complaint"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// A complaint lets everyone determine who is at fault for a bad share. The complainant j reveals the Diffie-Hellman
// point S = h_j*N_i and proves that it's correct, which lets anyone decrypt the single share c_ij. The accused dealer i
// learns nothing new, because it already proved that it knows the discrete logarithm of N_i.

// ComplaintSize is the size of a complaint in bytes. A complaint contains the complainant, the accused, a
// Diffie-Hellman point and a BIP 374 proof.
const ComplaintSize = complaint.Size

// Complain returns a complaint, [ComplaintSize] bytes long, about the share that participant accused dealt to the owner
// of hostseckey. auxRand is 32 bytes of fresh randomness. A participant must never both complain and sign in the same
// session.
//
// Possible errors are [ErrMalformed], [ErrHostSeckey] and [ErrShareValid]. If the share is valid, nothing is revealed.
func (r *Round1) Complain(hostseckey []byte, accused int, auxRand []byte) ([]byte, error) {
	params := r.aggregate.params
	if len(auxRand) != 32 {
		return nil, malformed("auxiliary randomness has %d bytes, want 32", len(auxRand))
	}
	h, id, err := params.identify(hostseckey)
	if err != nil {
		return nil, err
	}
	defer h.Wipe()

	if accused < 0 || accused >= params.N() || accused == id {
		return nil, malformed("participant %d cannot accuse participant %d", id, accused)
	}

	d := r.dealings[accused]
	pad := params.ecdhPad(new(secp.ECDH(h, d.nonce)), d.msg.nonce, id)
	defer pad.Wipe()
	if d.shareValid(id, pad) {
		return nil, ErrShareValid
	}
	b, err := complaint.Make(h, d.session, id, accused, d.nonce, [32]byte(auxRand))
	if err != nil {
		return nil, fmt.Errorf("prove complaint: %w", err)
	}
	return b, nil
}

// ComplaintParties returns the IDs of the complainant and the accused, so the caller can look up the disputed dealing.
// It returns [ErrMalformed] if the complaint is the wrong length or the IDs are out of range or equal.
func ComplaintParties(params *SessionParams, b []byte) (complainant, accused int, err error) {
	complainant, accused, ok := complaint.Parties(params.N(), b)
	if !ok {
		return 0, 0, malformed("%d-byte complaint has the wrong length or invalid participant IDs", len(b))
	}
	return complainant, accused, nil
}

// ResolveComplaint determines who is at fault in complaint b, which was broadcast by sender. dealing is the accused
// participant's dealing. The accused is at fault if its dealing or share is invalid; otherwise the complainant is. All
// participants with the same messages get the same result.
//
// It returns [ErrMalformed] if the complaint is malformed or sender isn't the complainant.
func (p *SessionParams) ResolveComplaint(session SessionID, sender int, b, dealing []byte) (culprit int, err error) {
	complainant, accused, err := ComplaintParties(p, b)
	if err != nil {
		return 0, err
	}
	if complainant != sender {
		return 0, malformed("participant %d sent a complaint on behalf of participant %d", sender, complainant)
	}

	d, fault := decodeDealing(p, session, accused, dealing)
	if fault != nil || d.verifyNonce() != nil {
		return accused, nil
	}

	key, ok := complaint.Open(session, b, p.points[complainant], d.nonce)
	if !ok {
		return complainant, nil
	}
	if d.shareValid(complainant, p.ecdhPad(&key, d.msg.nonce, complainant)) {
		return complainant, nil
	}
	return accused, nil
}

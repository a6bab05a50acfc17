package rfc9591

import (
	"fmt"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/crypto/internal/complaint"
	"github.com/frostfed/frostfed/crypto/internal/hostkey"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// Complain returns a complaint about the share that participant accused dealt to the owner of hostseckey, like
// [chilldkg.Round1.Complain]. A participant must never both complain and sign in the same session. If the share is
// valid, Complain returns [chilldkg.ErrShareValid] without revealing anything.
func (r *Round1) Complain(hostseckey []byte, accused int, auxRand []byte) ([]byte, error) {
	p := r.aggregate.params
	if len(auxRand) != 32 {
		return nil, malformed("auxiliary randomness has %d bytes, want 32", len(auxRand))
	}
	h, id, err := hostkey.ParseSecret(p.hosts, hostseckey)
	if err != nil {
		return nil, err
	}
	defer h.Wipe()

	if accused < 0 || accused >= p.N() || accused == id {
		return nil, malformed("participant %d cannot accuse participant %d", id, accused)
	}

	d := r.dealings[accused]
	pad := p.pad(new(secp.ECDH(h, d.point)), d.session, d.nonce, id)
	defer pad.Zero()
	if d.shareValid(id, pad) {
		return nil, chilldkg.ErrShareValid
	}
	b, err := complaint.Make(h, d.session, id, accused, d.point, [32]byte(auxRand))
	if err != nil {
		return nil, fmt.Errorf("prove complaint: %w", err)
	}
	return b, nil
}

// ResolveComplaint determines who is at fault in complaint b, which was broadcast by sender. dealing is the accused
// participant's dealing. Results and errors are the same as for [chilldkg.SessionParams.ResolveComplaint].
func (p *Params) ResolveComplaint(session chilldkg.SessionID, sender int, b, dealing []byte) (culprit int, err error) {
	complainant, accused, err := chilldkg.ComplaintParties(p.hosts, b)
	if err != nil {
		return 0, err
	}
	if complainant != sender {
		return 0, malformed("participant %d sent a complaint on behalf of participant %d", sender, complainant)
	}

	d, fault := decodeDealing(p, session, accused, dealing)
	if fault != nil || !d.knowsNonce() {
		return accused, nil
	}

	key, ok := complaint.Open(session, b, p.points[complainant], d.point)
	if !ok || d.shareValid(complainant, p.pad(&key, session, d.nonce, complainant)) {
		return complainant, nil
	}
	return accused, nil
}

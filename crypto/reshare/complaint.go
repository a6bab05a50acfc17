package reshare

import (
	"fmt"

	"github.com/frostfed/frostfed/crypto/internal/complaint"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// ComplaintSize is the length of a complaint in bytes.
const ComplaintSize = complaint.Size

// Complaints use a single index range for all parties: receivers first, then dealers.

// Complain returns a receiver's complaint about the first dealing that gives it a bad share. If [Transcript.Shares]
// returned ErrShare, one of the transcript's dealings does. aux should be fresh randomness; a constant is safe, but
// gives up protection against fault and power analysis attacks.
//
// A complaint reveals this receiver's shares from that dealer, which the dealer already knows. Nothing is revealed
// about valid dealings, and if they're all valid, Complain returns ErrComplaint. It can also return ErrHostKey or
// ErrDealer.
func (s *Session) Complain(dealings []*Dealing, hostSecret []byte, aux [32]byte) ([]byte, error) {
	host, receiver, err := s.receiver(hostSecret)
	if err != nil {
		return nil, err
	}
	defer host.Wipe()

	for _, d := range dealings {
		if d.session != s.id {
			return nil, errOtherSession
		}
		if s.sharesAreGood(d, receiver, new(secp.ECDH(host, d.nonce))) {
			continue
		}
		accused := len(s.hostKeys) + d.dealer
		b, err := complaint.Make(host, s.id, receiver, accused, d.nonce, aux)
		if err != nil {
			return nil, fmt.Errorf("prove complaint: %w", err)
		}
		return b, nil
	}
	return nil, fmt.Errorf("%w: all shares are valid", ErrComplaint)
}

// ComplaintParties returns the complaining receiver and the accused dealer. ok is false if the complaint is malformed.
func (s *Session) ComplaintParties(b []byte) (receiver, dealer int, ok bool) {
	receivers := len(s.hostKeys)
	receiver, accused, ok := complaint.Parties(receivers+s.dealerCount(), b)
	if !ok || receiver >= receivers || accused < receivers {
		return 0, 0, false
	}
	return receiver, accused - receivers, true
}

// VerifyComplaint returns nil if the complaint proves that d's dealer sent a bad share. It doesn't need any secrets.
//
// Otherwise it returns ErrComplaint, or ErrDealer if d is from another session. An error isn't evidence against anyone:
// a failing complaint is easy to forge, and a genuine one fails in any other session.
func (s *Session) VerifyComplaint(d *Dealing, b []byte) error {
	if d.session != s.id {
		return errOtherSession
	}
	receiver, dealer, ok := s.ComplaintParties(b)
	if !ok || dealer != d.dealer {
		return fmt.Errorf("%w: malformed or about a different dealer", ErrComplaint)
	}

	key, ok := complaint.Open(s.id, b, s.hostPoints[receiver], d.nonce)
	if !ok {
		return fmt.Errorf("%w: invalid proof", ErrComplaint)
	}
	if s.sharesAreGood(d, receiver, &key) {
		return fmt.Errorf("%w: shares are valid", ErrComplaint)
	}
	return nil
}

// sharesAreGood uses the Diffie-Hellman key to decrypt a receiver's shares from one dealing, and checks them against
// the commitments.
func (s *Session) sharesAreGood(d *Dealing, receiver int, key *[32]byte) bool {
	channel := newChannel(s.group, key, s.id, d.nonce, d.dealer, receiver)
	defer channel.wipe()

	for k, commitments := range d.commitments {
		pad := channel.pad(k)
		share := s.group.integer(0).add(d.ciphertexts[k][receiver]).sub(pad)
		good := share.matches(s.group.publicShare(commitments, receiver))
		wipe(share, pad)
		if !good {
			return false
		}
	}
	return true
}

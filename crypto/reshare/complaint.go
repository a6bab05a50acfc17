package reshare

import (
	"fmt"

	"github.com/frostfed/frostfed/crypto/internal/complaint"
	"github.com/frostfed/frostfed/crypto/internal/secp"
)

// ComplaintSize is the length of a complaint in bytes.
const ComplaintSize = complaint.Size

// A complaint numbers all parties in one range: the receivers first, and then the dealers.

// Complain returns a receiver's complaint about the first of the dealings that gives it a bad share. If
// [Transcript.Shares] returned ErrShare, there is such a dealing among those of the transcript. aux is fresh
// randomness; a constant is safe, but gives up protection against fault and power attacks.
//
// A complaint reveals this receiver's shares from that dealer, which the dealer knows anyway. Complain reveals nothing
// about a good dealing: it returns ErrComplaint if all are good. It also returns ErrHostKey or ErrDealer.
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
		if s.sharesAreGood(d, receiver, secp.ECDH(host, d.nonce)) {
			continue
		}
		accused := len(s.hostKeys) + d.dealer
		b, err := complaint.Make(host, s.id, receiver, accused, d.nonce, aux)
		if err != nil {
			return nil, fmt.Errorf("prove the complaint: %w", err)
		}
		return b, nil
	}
	return nil, fmt.Errorf("%w: all shares are good", ErrComplaint)
}

// ComplaintParties returns which receiver complains about which dealer. ok is false for a malformed complaint.
func (s *Session) ComplaintParties(b []byte) (receiver, dealer int, ok bool) {
	receivers := len(s.hostKeys)
	receiver, accused, ok := complaint.Parties(receivers+s.dealerCount(), b)
	if !ok || receiver >= receivers || accused < receivers {
		return 0, 0, false
	}
	return receiver, accused - receivers, true
}

// VerifyComplaint returns nil if the complaint proves that the dealer of d sent a bad share. It needs no secret.
//
// If the complaint does not prove that, it returns ErrComplaint, or ErrDealer for a dealing of another session. That
// convicts nobody: anybody can forge a complaint that fails, and a true complaint fails in any other session.
func (s *Session) VerifyComplaint(d *Dealing, b []byte) error {
	if d.session != s.id {
		return errOtherSession
	}
	receiver, dealer, ok := s.ComplaintParties(b)
	if !ok || dealer != d.dealer {
		return fmt.Errorf("%w: it is malformed or about another dealer", ErrComplaint)
	}

	key, ok := complaint.Open(s.id, b, s.hostPoints[receiver], d.nonce)
	if !ok {
		return fmt.Errorf("%w: its proof is invalid", ErrComplaint)
	}
	if s.sharesAreGood(d, receiver, key) {
		return fmt.Errorf("%w: the shares are good", ErrComplaint)
	}
	return nil
}

// sharesAreGood decrypts a receiver's shares in one dealing with their Diffie-Hellman key, and checks them against the
// commitments.
func (s *Session) sharesAreGood(d *Dealing, receiver int, key [32]byte) bool {
	channel := newChannel(s.group, key, s.id, d.nonce, d.dealer, receiver)
	defer channel.wipe()
	clear(key[:])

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

package reshare

import (
	"fmt"

	"github.com/frostfed/frostfed/crypto/internal/secp"
)

var tagAck = secp.NewTag("frostfed/v1/reshare ack")

// AckSize is the size in bytes of an acknowledgement, which is a BIP 340 signature by the receiver's host key.
const AckSize = secp.SignatureSize

// Acknowledge checks all the shares of the receiver that owns hostSecret, and signs the transcript if they're valid.
// The transcript must be stored durably before the acknowledgement is sent. aux should be fresh randomness; a constant
// is safe, but gives up protection against fault and power analysis attacks.
//
// Acknowledge can return ErrHostKey, or ErrShare if a dealer cheated. Use [Session.Complain] to prove which one.
// It returns ErrAck for an absent receiver.
func (t *Transcript) Acknowledge(hostSecret []byte, aux [32]byte) ([AckSize]byte, error) {
	host, receiver, err := t.receiver(hostSecret)
	if err != nil {
		return [AckSize]byte{}, err
	}
	defer host.Wipe()
	if t.isAbsent(receiver) {
		return [AckSize]byte{}, fmt.Errorf("%w: receiver %d is absent", ErrAck, receiver)
	}

	shares, err := t.decrypt(host, receiver)
	if err != nil {
		return [AckSize]byte{}, err
	}
	wipe(shares...)
	return secp.BIP340.SignAs(t.hostPoints[receiver], host, t.ackMessage(receiver), aux)
}

// VerifyAck reports whether ack is that receiver's acknowledgement of this transcript. An absent receiver has none.
func (t *Transcript) VerifyAck(receiver int, ack [AckSize]byte) bool {
	if receiver < 0 || receiver >= len(t.hostKeys) || t.isAbsent(receiver) {
		return false
	}
	return secp.BIP340.VerifyPoint(t.hostPoints[receiver], t.ackMessage(receiver), ack[:])
}

func (t *Transcript) ackMessage(receiver int) []byte {
	hash := tagAck.Hash(u32(receiver), t.hash[:])
	return hash[:]
}

// Record returns the public record of a completed session: the transcript followed by every present receiver's
// acknowledgement, in order. acks is indexed by receiver, and absent receivers' entries are ignored. Errors wrap
// ErrAck.
func (t *Transcript) Record(acks [][AckSize]byte) ([]byte, error) {
	if len(acks) != len(t.hostKeys) {
		return nil, fmt.Errorf("%w: %d acknowledgements, want %d", ErrAck, len(acks), len(t.hostKeys))
	}

	record := t.Bytes()
	for receiver, ack := range acks {
		if t.isAbsent(receiver) {
			continue
		}
		if !t.VerifyAck(receiver, ack) {
			return nil, fmt.Errorf("%w: receiver %d", ErrAck, receiver)
		}
		record = append(record, ack[:]...)
	}
	return record, nil
}

// OpenRecord verifies all the acknowledgements in a record and returns its transcript. Anyone can create a record for
// receivers of their choosing, so the caller must know a receiver's host key or the record's hash from another source.
// An absent receiver's key doesn't count, because that receiver hasn't signed anything.
//
// Possible errors are ErrEncoding, ErrLength, ErrParams and ErrAck.
func OpenRecord(record []byte) (*Transcript, error) {
	t, acks, err := parseTranscript(record, AckSize)
	if err != nil {
		return nil, err
	}
	r := reader{rest: acks}
	for receiver := range t.hostKeys {
		if t.isAbsent(receiver) {
			continue
		}
		ack := [AckSize]byte(r.next(AckSize))
		if !t.VerifyAck(receiver, ack) {
			return nil, fmt.Errorf("%w: receiver %d", ErrAck, receiver)
		}
	}
	return t, nil
}

package sealed

import (
	"slices"

	"github.com/flynn/noise"

	"github.com/frostfed/frostfed/protocols"
)

// session is one pair of keys with a peer.
type session struct {
	initiated   bool         // this member was the initiator
	established bool         // the peer is known to have the keys, so the session may be used for sending
	crossed     bool         // the peer initiated it while this member's own handshake was in progress
	own, theirs uint32       // the session numbers under which this member and the peer receive
	seal, open  noise.Cipher // for sending and for receiving

	counter uint64           // counter of the next packet to send
	window  protocols.Window // the counters of the packets that were decrypted
	bytes   uint64           // plaintext bytes in both directions

	establishedAt protocols.Time // when it was established
	receivedAt    protocols.Time // when a packet was last decrypted
	usedAt        protocols.Time // when a packet was last sent or decrypted

	partial      []partial // unfinished messages, oldest first
	partialBytes int
}

// newSession creates a session from the two cipher states of a handshake. The session uses their ciphers with explicit
// counters, because the library's implicit counters would break the session at the first lost packet.
func newSession(
	now protocols.Time, initiated bool, own, theirs uint32, toResponder, toInitiator *noise.CipherState,
) *session {
	send, receive := toResponder, toInitiator
	if !initiated {
		send, receive = receive, send
	}
	return &session{
		initiated:  initiated,
		own:        own,
		theirs:     theirs,
		seal:       send.Cipher(),
		open:       receive.Cipher(),
		window:     protocols.NewWindow(windowSize),
		receivedAt: now,
		usedAt:     now,
	}
}

// isExhausted reports whether the session has too few counters left for the largest message.
func (s *session) isExhausted() bool { return s.counter+maxPieces > maxCounter }

// needsRekey reports whether the session should be replaced.
func (s *session) needsRekey(now protocols.Time) bool {
	after := protocols.Time(RekeyAfter)
	if !s.initiated {
		after += responderGrace
	}
	return now >= s.establishedAt+after || s.counter >= rekeyPackets || s.bytes >= rekeyBytes
}

// partial is a message of which pieces are missing.
type partial struct {
	first  uint64 // counter of its first piece
	count  uint8
	pieces [maxPieces][]byte
	held   uint8 // number of pieces received
	bytes  int
}

// collect stores a piece. It returns the message if the piece completes it, and otherwise nil.
func (s *session) collect(counter uint64, pc piece) []byte {
	if pc.count == 1 {
		return pc.data
	}
	if counter < uint64(pc.position) {
		return nil // the message would begin before the session's first packet
	}

	// The pieces of a message have consecutive counters, so the counter of the first piece identifies the message.
	first := counter - uint64(pc.position)
	at := slices.IndexFunc(s.partial, func(m partial) bool { return m.first == first })
	if at < 0 {
		if len(s.partial) == maxPartial {
			s.drop(0) // the oldest unfinished message makes room
		}
		s.partial = append(s.partial, partial{first: first, count: pc.count})
		at = len(s.partial) - 1
	}

	m := &s.partial[at]
	if m.count != pc.count || m.pieces[pc.position] != nil {
		return nil // the peer's pieces are inconsistent, so the message stays incomplete
	}

	m.pieces[pc.position] = pc.data
	m.held++
	m.bytes += len(pc.data)
	s.partialBytes += len(pc.data)
	if m.held < m.count {
		for s.partialBytes > maxPartialBytes {
			s.drop(0)
		}
		return nil
	}

	whole := slices.Concat(m.pieces[:m.count]...)
	s.drop(at)
	return whole
}

// drop forgets the unfinished message with the given index.
func (s *session) drop(at int) {
	s.partialBytes -= s.partial[at].bytes
	s.partial = slices.Delete(s.partial, at, at+1)
}

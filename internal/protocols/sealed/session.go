package sealed

import (
	"slices"

	"github.com/flynn/noise"

	"github.com/frostfed/frostfed/protocols"
)

// A session is a pair of keys shared with a peer, one for each direction.
type session struct {
	initiated   bool         // whether we were the initiator
	established bool         // whether the peer is known to have the keys, so that we can send
	crossed     bool         // whether the peer initiated it while our own handshake was in progress
	own, theirs uint32       // session numbers on the packets that we and the peer receive, respectively
	seal, open  noise.Cipher // ciphers for sending and receiving

	counter uint64           // counter for the next outgoing packet
	window  protocols.Window // counters of successfully decrypted packets
	bytes   uint64           // plaintext bytes in both directions

	establishedAt protocols.Time // when it was established
	receivedAt    protocols.Time // when a packet was last decrypted
	usedAt        protocols.Time // when a packet was last sent or decrypted

	partial      []partial // incomplete messages, oldest first
	partialBytes int
}

// newSession creates a session from a handshake's two cipher states. It uses the underlying ciphers with explicit
// counters, because the library's implicit counters would break the session as soon as a packet was lost.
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

// isExhausted reports whether the session has too few counter values left for a maximum-size message.
func (s *session) isExhausted() bool { return s.counter+maxPieces > maxCounter }

// needsRekey reports whether the session should be replaced.
func (s *session) needsRekey(now protocols.Time) bool {
	after := protocols.Time(RekeyAfter)
	if !s.initiated {
		after += responderGrace
	}
	return now >= s.establishedAt+after || s.counter >= rekeyPackets || s.bytes >= rekeyBytes
}

// partial is a message that's still missing some pieces.
type partial struct {
	first  uint64 // counter of its first piece
	count  uint8
	pieces [maxPieces][]byte
	held   uint8 // number of pieces received
	bytes  int
}

// collect stores a piece. It returns the message if it's now complete, or nil otherwise.
func (s *session) collect(counter uint64, pc piece) []byte {
	if pc.count == 1 {
		return pc.data
	}
	if counter < uint64(pc.position) {
		return nil // the message would start before the session's first packet
	}

	// A message's pieces have consecutive counters, so the first piece's counter identifies the message.
	first := counter - uint64(pc.position)
	at := slices.IndexFunc(s.partial, func(m partial) bool { return m.first == first })
	if at < 0 {
		if len(s.partial) == maxPartial {
			s.drop(0) // evict the oldest incomplete message
		}
		s.partial = append(s.partial, partial{first: first, count: pc.count})
		at = len(s.partial) - 1
	}

	m := &s.partial[at]
	if m.count != pc.count || m.pieces[pc.position] != nil {
		return nil // the peer sent inconsistent pieces, so leave the message incomplete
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

// drop discards the incomplete message at the given index.
func (s *session) drop(at int) {
	s.partialBytes -= s.partial[at].bytes
	s.partial = slices.Delete(s.partial, at, at+1)
}

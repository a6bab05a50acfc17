package demo

import (
	"math/rand/v2"
	"sync"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// A loss drops frames at random, and watches the senders repeat the messages of those frames. It is safe for concurrent
// use.
type loss struct {
	percent int

	mu      sync.Mutex
	total   lossCounts
	missing map[message]bool // the messages that were dropped and have not passed since
}

type lossCounts struct {
	frames, lost int
	empty        int // frames that complete no message
	resent       int // messages that were dropped, and passed later
}

// A message is one message from one member to another.
type message struct {
	from     string
	to       protocols.NodeID
	protocol protocols.Protocol
	body     string
}

func newLoss(percent int) *loss { return &loss{percent: percent, missing: make(map[message]bool)} }

// passes counts a frame, and reports whether the frame arrives.
func (l *loss) passes(from string, to protocols.NodeID, p protocols.Protocol, frame []byte) bool {
	if p == protocols.Overlay {
		return true // Its frames are encrypted, so the messages in them cannot be counted.
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	isLost := rand.IntN(100) < l.percent
	bodies := acked.Messages(frame)
	l.total.frames++
	if isLost {
		l.total.lost++
	}
	if len(bodies) == 0 {
		l.total.empty++
	}

	for _, body := range bodies {
		m := message{from: from, to: to, protocol: p, body: string(body)}
		switch {
		case isLost:
			l.missing[m] = true
		case l.missing[m]:
			delete(l.missing, m)
			l.total.resent++
		}
	}
	return !isLost
}

func (l *loss) counts() lossCounts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

package channels

import "github.com/frostfed/frostfed/protocols"

const (
	// maxPause caps how long startup waits for the next link, in milliseconds.
	maxPause = 40_000

	// startupPauses caps the total length of startup, as a multiple of the wait for one link. Otherwise faulty peers
	// could drag it out by connecting one at a time.
	startupPauses = 10
)

// startup tracks the period after a node starts, while its links are still coming up. Links don't join the overlay
// until it's over. When n nodes start together and have half of their links, each link state costs about n²/4 frames,
// and the unconnected pairs open sessions that they'll soon abandon. All that work would delay the very links that make
// it unnecessary.
//
// In the methods, n is the size of the roster. They do nothing once startup is over.
type startup struct {
	endsAt protocols.Time // pushed back by each new link; 0 before the first link
	limit  protocols.Time // upper bound for endsAt; 0 before the first link

	linked     map[protocols.NodeID]bool // peers that have connected at least once
	forwarding map[protocols.NodeID]bool // neighbors that have sent an overlay frame
}

// noteLink ends startup if all links are up. Otherwise, the first link to each peer extends it in proportion to the
// cost of ending too early: by 0.9 s with 16 nodes, or 39 s with 100.
func (s *startup) noteLink(now protocols.Time, id protocols.NodeID, n int) {
	pause := min(protocols.Time(4*(n-1)*(n-1)), maxPause)
	if s.limit == 0 {
		s.limit = now + startupPauses*pause
		s.linked = make(map[protocols.NodeID]bool)
		s.forwarding = make(map[protocols.NodeID]bool)
	} else if now >= s.endsAt || s.linked[id] {
		return
	}

	s.linked[id] = true
	if len(s.linked) < n-1 {
		s.endsAt = min(now+pause, s.limit)
	} else {
		s.endsAt = now
	}
}

// noteOverlayFrame ends startup once f+1 neighbors have sent overlay frames, since at least one of them is honest and
// has finished its own startup. This way, a node that restarts in a running federation doesn't have to wait.
func (s *startup) noteOverlayFrame(now protocols.Time, from protocols.NodeID, n int) {
	if now >= s.endsAt {
		return
	}

	s.forwarding[from] = true
	if len(s.forwarding) > protocols.MaxFaulty(n) {
		s.endsAt = now
	}
}

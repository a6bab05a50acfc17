package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// A retry sends several copies of a frame, either over all disjoint routes or as a flood. But an overloaded network
// also causes retries, and the extra copies could sustain the overload. Copies therefore have their own budget, set far
// below the rate of a slow uplink. Each copy is charged for every link it crosses, so even if all members spend their
// whole budget, the average uplink only carries one budget's worth.
const (
	copyRate     = 2 << 10  // bytes per second
	fastCopyRate = 64 << 10 // used instead of copyRate while uncongested; see SetUncongested
	copyBurst    = 128 << 10

	// preludeBytes covers the frames that precede a retransmission: a handshake, and a poll on each channel.
	preludeBytes = 3 << 10

	// framesPerMessage is the number of overlay frames it can take to carry one acked frame.
	framesPerMessage = 2

	// maxFreeReply is the maximum body size for a reply to a flood that isn't charged to the copy budget. It's large
	// enough for acknowledgements and handshakes.
	maxFreeReply = 512
)

// SetUncongested gives copies a larger budget while the links are known to have spare capacity. The default is false.
func (m *Machine) SetUncongested(uncongested bool) {
	m.copyBudget.rate = copyRate
	if uncongested {
		m.copyBudget.rate = fastCopyRate
	}
}

// chargeCopies tries to charge the copies for a retry (try >= 1) to copyBudget, and reports whether it succeeded. If
// not, the destination's account starts saving up for a complete retransmission.
func (m *Machine) chargeCopies(now protocols.Time, to uint16, size int64, try int) bool {
	links := int64(m.linksCrossed(to, try))
	cost := links * size
	goal := links * (preludeBytes + framesPerMessage*size)
	return m.copyBudget.take(now, to, cost, goal)
}

// linksCrossed estimates the total number of links crossed by the copies for a retry (try >= 1).
func (m *Machine) linksCrossed(to uint16, try int) int {
	n := 0
	if try == tryAllRoutes {
		for _, route := range m.paths[to].routes {
			n += len(route) - 1
		}
		return n
	}

	for _, links := range m.graph() {
		if try < FullFloodAfter && slices.ContainsFunc(links, func(l link) bool { return l.to == to }) {
			n++ // the destination's neighbors only pass a short flood to the destination
		} else {
			n += len(links)
		}
	}
	return n
}

package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// An overload looks like loss, and loss causes copies of a frame: on several routes, or in a flood. Those copies could
// keep the overload going, so their budget is far below the rate of a slow uplink. A copy is charged for every link
// that it crosses. Even if all members spend their budgets, the mean uplink therefore carries only one such budget.
const (
	copyRate  = 2 << 10  // bytes per second
	calmRate  = 64 << 10 // replaces copyRate; see SetCalm
	copyBurst = 128 << 10

	// preludeBytes covers the frames that precede a retransmission: a handshake, and a poll on each channel.
	preludeBytes = 3 << 10

	// maxFreeReply is the size of the largest body that answers a flood without being charged. It covers
	// acknowledgements and handshakes.
	maxFreeReply = 512
)

// SetCalm tells the machine whether the links are known to have room, which is false at first. Copies then have a
// larger budget.
func (m *Machine) SetCalm(calm bool) {
	m.copies.rate = copyRate
	if calm {
		m.copies.rate = calmRate
	}
}

// payCopies charges an attempt of 1 or more for a frame, and reports whether the budget allows it. If not, the account
// saves up for a whole retransmission, in which one frame of package acked can fill two overlay frames.
func (m *Machine) payCopies(now protocols.Time, to uint16, size int64, try int) bool {
	links := int64(m.crossings(to, try))
	cost := links * size
	goal := links * (preludeBytes + 2*size)
	return m.copies.take(now, to, cost, goal)
}

// crossings estimates how many links an attempt of 1 or more crosses.
func (m *Machine) crossings(to uint16, try int) int {
	n := 0
	if try == tryAllRoutes {
		for _, route := range m.paths[to].routes {
			n += len(route) - 1
		}
		return n
	}

	for _, links := range m.graph() {
		if try < FullFloodAfter && slices.ContainsFunc(links, func(l link) bool { return l.to == to }) {
			n++ // a neighbour of the destination passes a short flood only to the destination
		} else {
			n += len(links)
		}
	}
	return n
}

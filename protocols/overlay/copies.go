package overlay

import (
	"slices"

	"github.com/frostfed/frostfed/protocols"
)

// An overload looks like loss, and loss causes copies of a frame: on several routes, or in a flood. So that copies
// cannot keep an overload going, their budget is far below a thin uplink. It counts the bytes on all links that the
// copies cross. If all members spend it, that is what the mean uplink carries.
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

// SetCalm tells the machine whether the lines are known to have room, which is false at first. Copies then have a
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
	return m.copies.take(now, to, links*size, links*(preludeBytes+2*size))
}

// crossings estimates how many links an attempt of 1 or more crosses.
func (m *Machine) crossings(to uint16, try int) (n int) {
	if try == 1 {
		for _, route := range m.paths[to].routes {
			n += len(route) - 1
		}
		return n
	}
	for _, links := range m.graph() {
		if try < FullFloodAfter && slices.ContainsFunc(links, func(l link) bool { return l.to == to }) {
			n++
		} else {
			n += len(links)
		}
	}
	return n
}

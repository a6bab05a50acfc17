package sim

import (
	"time"

	"github.com/frostfed/frostfed/protocols"
)

// Mbit is the unit of [Config.Uplink]: a million bits per second.
const Mbit = 1_000_000

const (
	// packetSize is the number of bytes of a frame that fit into one packet.
	packetSize = 1400

	// packetOverhead is the size of the headers of package p2p, yamux, Noise, TCP and IP, in bytes.
	packetOverhead = 4 + 12 + 18 + 52
)

// An uplink is the line through which all frames of a node leave. Its connections take turns packet by packet, as those
// of TCP roughly do, so a large frame holds up only the later frames to the same peer.
type uplink struct {
	// flows holds the connections that have frames to send, in the order of their turns.
	flows []*flow

	// busyUntil is when the last packet has left, on the world's clock.
	busyUntil time.Duration

	// isPlanned is true while a call of drain is planned.
	isPlanned bool

	// sent counts the bytes that have left, with their headers. sentOnOverlay is a part of them.
	sent, sentOnOverlay int

	// frames counts the frames that were queued, except those of the overlay.
	frames int
}

// A flow holds the frames that wait to be sent on one connection, oldest first. They are lost if the connection ends.
type flow struct {
	link       *link
	connection *connection
	frames     []queuedFrame
}

type queuedFrame struct {
	protocol protocols.Protocol
	unsent   int // bytes
	depart   func()
}

// transmit queues a frame for the connection of l, and calls depart when its last byte has left.
func (n *Node) transmit(l *link, frame protocols.Envelope, depart func()) {
	if n.world.cfg.Uplink == 0 {
		depart()
		return
	}
	u := &n.uplink
	if frame.Protocol != protocols.Overlay {
		u.frames++
	}
	f := protocols.Find(u.flows, func(f *flow) bool { return f.connection == l.connection })
	if f == nil {
		f = &flow{link: l, connection: l.connection}
		u.flows = append(u.flows, f)
	}
	f.frames = append(f.frames, queuedFrame{frame.Protocol, len(frame.Body), depart})
	if !u.isPlanned {
		u.busyUntil = max(u.busyUntil, duration(n.world.Now()))
		u.drain(n.world)
	}
}

// drain sends the packets that end within the present millisecond, and plans the next call.
func (u *uplink) drain(w *World) {
	u.isPlanned = false
	for ; len(u.flows) > 0; u.flows = u.flows[1:] {
		f := u.flows[0]
		if f.link.connection != f.connection {
			continue
		}
		frame := &f.frames[0]
		size := min(frame.unsent, packetSize) + packetOverhead
		end := u.busyUntil + time.Duration(8*size)*time.Second/time.Duration(w.cfg.Uplink)
		if wait := w.until(end); wait > 0 {
			u.isPlanned = true
			w.After(wait, func() { u.drain(w) })
			return
		}
		u.busyUntil, u.sent = end, u.sent+size
		if frame.protocol == protocols.Overlay {
			u.sentOnOverlay += size
		}
		if frame.unsent -= packetSize; frame.unsent <= 0 {
			frame.depart()
			f.frames = f.frames[1:]
		}
		if len(f.frames) > 0 {
			u.flows = append(u.flows, f)
		}
	}
}

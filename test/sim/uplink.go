package sim

import (
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/overlay"
)

// Mbit is the unit of [Config.Uplink]: a million bits per second.
const Mbit = 1_000_000

const (
	// packetSize is the number of bytes of a frame that fit into one packet.
	packetSize = 1400

	// packetOverhead is the size of the headers of package p2p, yamux, Noise, TCP and IP, in bytes.
	packetOverhead = 4 + 12 + 18 + 52
)

// An uplink carries all frames that leave a node. Its connections take turns packet by packet, as those of TCP roughly
// do, so a large frame holds up only the later frames to the same peer.
type uplink struct {
	// flows holds the connections that have frames to send, in the order of their turns.
	flows []*flow

	// busyUntil is when the last packet has left, on the world's clock.
	busyUntil time.Duration

	// isPlanned is true while a call of drain is planned.
	isPlanned bool

	// sent counts the bytes that have left, with their headers. sentOnOverlay is a part of them.
	sent, sentOnOverlay int

	// written counts the bytes of all frames that were queued, without their headers.
	written int64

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
	u.written += int64(len(frame.Body))
	if frame.Protocol != protocols.Overlay {
		u.frames++
	}
	f := xslices.Find(u.flows, func(f *flow) bool { return f.connection == l.connection })
	if f == nil {
		f = &flow{link: l, connection: l.connection}
		u.flows = append(u.flows, f)
	}
	f.frames = append(f.frames, queuedFrame{protocol: frame.Protocol, unsent: len(frame.Body), depart: depart})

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

		u.busyUntil = end
		u.sent += size
		if frame.protocol == protocols.Overlay {
			u.sentOnOverlay += size
		}

		frame.unsent -= packetSize
		if frame.unsent <= 0 {
			frame.depart()
			f.frames = f.frames[1:]
		}
		if len(f.frames) > 0 {
			u.flows = append(u.flows, f)
		}
	}
}

// A forwarder holds back the overlay's frames in one direction of a connection, as package p2p does.
type forwarder struct {
	from, to   *Node
	connection *connection
	queue      overlay.Queue
	pacer      overlay.Pacer
	isWaiting  bool // from a full window until the end of its rest
	allowance  int  // what may still pass during that wait

	feedback overlay.Feedback // for the current window
	probedAt Time             // when the current window's probe arrived; only valid if feedback.HasProbe is set
}

func (f *forwarder) push(body []byte) {
	f.queue.Push(f.from.world.Now(), body)
	f.write()
}

// write passes frames to the uplink until the window is full, and continues after a round trip.
func (f *forwarder) write() {
	w := f.from.world
	for !f.isWaiting {
		frames, _ := f.queue.Pop(w.Now())
		if len(frames) == 0 {
			return
		}
		if f.pacer.NeedsProbe() {
			f.signal(f.from, f.answerProbe)
		}
		f.carry(frames)

		f.isWaiting = f.pacer.Spend(w.Now(), frames)
		if f.isWaiting {
			f.allowance = overlay.Allowance
			f.feedback.TotalWritten = f.from.uplink.written
			f.signal(f.from, f.answerPing)
		}
	}

	small, left := f.queue.PopSmall(f.allowance)
	f.allowance = left
	f.carry(small)
}

func (f *forwarder) carry(frames [][]byte) {
	for _, body := range frames {
		f.from.world.network.carry(f.from, f.to, protocols.Envelope{Protocol: protocols.Overlay, Body: body})
	}
}

// answerProbe handles the ping ahead of a window at the receiver.
func (f *forwarder) answerProbe() {
	f.feedback.HasProbe = true
	f.probedAt = f.to.world.Now()
	f.signal(f.to, func() {})
}

// answerPing handles the ping behind a window at the receiver.
func (f *forwarder) answerPing() {
	f.feedback.ArrivalGap = f.to.world.Now() - f.probedAt
	f.signal(f.to, f.resume)
}

func (f *forwarder) resume() {
	w := f.from.world
	f.feedback.LeastRTT = 2 * w.cfg.Latency.Min
	rest := f.pacer.Resume(w.Now(), f.feedback)
	f.feedback = overlay.Feedback{}
	f.after(rest, func() {
		f.isWaiting = false
		f.write()
	})
}

// signal sends a ping or its answer behind the sender's earlier frames.
func (f *forwarder) signal(sender *Node, arrive func()) {
	const size = 80 // with the opening of its stream
	w := sender.world
	l := w.network.link(f.from, f.to)
	sender.transmit(l, protocols.Envelope{Protocol: protocols.Overlay, Body: make([]byte, size)}, func() {
		f.after(w.cfg.Latency.Min, arrive)
	})
}

// after calls then after a delay, unless the connection has ended.
func (f *forwarder) after(delay Time, then func()) {
	w := f.from.world
	w.After(delay, func() {
		if w.network.link(f.from, f.to).connection == f.connection {
			then()
		}
	})
}

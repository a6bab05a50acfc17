package sim

import (
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/overlay"
	"github.com/frostfed/frostfed/protocols"
)

// Mbit is the unit of [Config.Uplink]: a million bits per second.
const Mbit = 1_000_000

const (
	// packetSize is the number of frame bytes that fit in one packet.
	packetSize = 1400

	// packetOverhead is the combined size of the p2p, yamux, Noise, TCP and IP headers, in bytes.
	packetOverhead = 4 + 12 + 18 + 52
)

// An uplink carries all of a node's outgoing frames. Its connections take turns packet by packet, roughly as TCP
// connections do, so a large frame only delays later frames to the same peer.
type uplink struct {
	// flows lists the connections with frames to send, in round-robin order.
	flows []*flow

	// busyUntil is when the last packet finishes sending, on the world's clock.
	busyUntil time.Duration

	// isPlanned is true while a call to drain is scheduled.
	isPlanned bool

	// sent counts the bytes sent, including headers. sentOnOverlay is the overlay's share.
	sent, sentOnOverlay int

	// written counts the bytes in all queued frames, excluding headers.
	written int64
}

// A flow is the queue of unsent frames for one connection, oldest first. They're lost if the connection closes.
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

// transmit queues a frame on l's connection, and calls depart once its last byte has been sent.
func (n *Node) transmit(l *link, frame protocols.Envelope, depart func()) {
	if n.world.cfg.Uplink == 0 {
		depart()
		return
	}

	u := &n.uplink
	u.written += int64(len(frame.Body))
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

// drain sends the packets that finish within the current millisecond and schedules the next call.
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

// A forwarder throttles overlay frames in one direction of a connection, as package p2p does.
type forwarder struct {
	from, to   *Node
	connection *connection
	queue      overlay.Queue
	pacer      overlay.Pacer
	isWaiting  bool // set from when the window fills until the pause after it ends
	allowance  int  // how much may still be sent during that wait

	feedback overlay.Feedback // for the current window
	probedAt Time             // when the current window's probe arrived; only valid if feedback.HasProbe is set
}

func (f *forwarder) push(body []byte) {
	f.queue.Push(f.from.world.Now(), body)
	f.write()
}

// write passes frames to the uplink until the window is full, and resumes after a round trip.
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

// answerProbe is the receiver's handler for the ping that precedes a window.
func (f *forwarder) answerProbe() {
	f.feedback.HasProbe = true
	f.probedAt = f.to.world.Now()
	f.signal(f.to, func() {})
}

// answerPing is the receiver's handler for the ping that follows a window.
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

// signal queues a ping or its reply after the sender's earlier frames.
func (f *forwarder) signal(sender *Node, arrive func()) {
	const size = 80 // includes opening the stream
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

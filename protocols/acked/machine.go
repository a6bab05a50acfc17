package acked

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/protocols"
)

// Bounds of what is held for one peer. Each stops the same attack: a peer that is
// away, mute or malicious making us hold memory without end. With the protocols of
// this version a peer at all its limits costs about 10 MiB, 127 such peers 1.3 GiB;
// honest ones cost next to nothing.
const (
	// MaxOutbox and MaxOutboxBytes bound the messages not yet acknowledged. What
	// exceeds them is dropped, and Resumed says so once the peer caught up.
	MaxOutbox      = 4096
	MaxOutboxBytes = 4 << 20

	// flightBytes bounds the bytes in flight on one lane, so that a time-out on a
	// slow line repeats no more than this.
	flightBytes = 256 << 10

	// earlyBytes bounds the frames held out of order, over all lanes of a peer.
	// One that does not fit is dropped unacknowledged and comes again.
	earlyBytes = 1 << 20

	// sendBurst and sendRate, per second, bound the bytes that a peer is sent, whatever
	// it does to be sent more: restart, reconnect, acknowledge nothing, or ask for much. A
	// key generation of 128 members takes 240 kB to each. What is beyond waits, in the order
	// of the lanes. Acknowledgements alone, and hellos, never wait.
	sendBurst = 16 << 20
	sendRate  = 256_000

	// MaxProtocols bounds the lanes of a peer. Each may hold one unfinished
	// message of MaxMessage bytes.
	MaxProtocols = 8
)

// Durations in milliseconds. resendMin and resendMax are the floor and the cap of the wait for an acknowledgement. The
// floor is that of RFC 6298: a time-out repeats a whole window, which would congest a thin line if it came too early.
// stallAfter is the least silence after which Stalled is reported, and resumeMin the least time between two Resumed
// that follow an overflow.
const (
	resendMin  = 1_000
	resendMax  = 30_000
	stallAfter = 15_000
	resumeMin  = 10_000
)

// ErrConfig is returned by New and Add for what contradicts itself.
var ErrConfig = errors.New("invalid configuration")

// Faults a peer can commit.
const (
	FaultNotPeer         = "not_peer"          // a frame from someone who is no peer
	FaultUnknownProtocol = "unknown_protocol"  // a frame on a protocol not in Config.Protocols
	FaultMalformed       = "malformed_frame"   // a frame that does not decode
	FaultBadAck          = "bad_ack"           // acknowledges frames never sent
	FaultWindow          = "beyond_window"     // more frames in flight than allowed
	FaultOversized       = "oversized_message" // fragments that add up to more than MaxMessage
)

// Config of a Machine.
type Config struct {
	Self      protocols.NodeID
	Peers     []protocols.NodeID   // the others, without Self, without repetition
	Protocols []protocols.Protocol // at most MaxProtocols; nil: protocols.Acknowledged

	// Boot names this run of the process: 64 random bits, not 0. It must be
	// fresh at each start, because memory, and with it all sequence numbers,
	// begins anew; it need not be secret or unpredictable.
	Boot uint64
}

// Event is what happened: Received, Resumed, Stalled or Recovered.
type Event interface{ event() }

// Received is the next message of a peer on one protocol. Body belongs to the
// receiver of the event.
type Received struct {
	From     protocols.NodeID
	Protocol protocols.Protocol
	Body     []byte
}

// Resumed says that messages to Peer were lost and that it can be spoken to again:
// it restarted, or its outbox had overflowed and is now empty. Messages sent before
// may or may not have arrived; repeat what still matters.
type Resumed struct{ Peer protocols.NodeID }

// Stalled says that Peer has not acknowledged anything for 15 seconds, or up to 30 on a slow path,
// although messages wait for it. Sending to it stays possible.
type Stalled struct{ Peer protocols.NodeID }

// Recovered ends Stalled.
type Recovered struct{ Peer protocols.NodeID }

func (Received) event()  {}
func (Resumed) event()   {}
func (Stalled) event()   {}
func (Recovered) event() {}

// Effects of this machine. Persist and Work are always empty.
type Effects = protocols.Effects[Event]

// Machine speaks with all peers. It is not safe for concurrent use.
type Machine struct {
	cfg   Config
	peers map[protocols.NodeID]*peer
	order []*peer // by NodeID: effects never follow the order of a map
	now   protocols.Time
}

// New makes a machine that knows its peers but takes all of them for unreachable
// until PeerUp. It returns ErrConfig if cfg contradicts itself.
func New(cfg Config) (*Machine, error) {
	if cfg.Protocols == nil {
		cfg.Protocols = protocols.Acknowledged()
	}
	if len(cfg.Protocols) == 0 || len(cfg.Protocols) > MaxProtocols {
		return nil, fmt.Errorf("acked: %w: %d protocols", ErrConfig, len(cfg.Protocols))
	}
	for i, p := range cfg.Protocols {
		if slices.Contains(cfg.Protocols[:i], p) {
			return nil, fmt.Errorf("acked: %w: protocol %q twice", ErrConfig, p)
		}
	}
	m := &Machine{cfg: cfg, peers: make(map[protocols.NodeID]*peer, len(cfg.Peers))}
	for _, id := range cfg.Peers {
		if err := m.Add(id, cfg.Boot); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// Add begins a conversation with one more peer, unreachable until PeerUp. Boot takes
// the place of Config.Boot in it and must be as fresh: a peer that was removed and
// comes back may remember the conversation before. Errors are ErrConfig.
func (m *Machine) Add(id protocols.NodeID, boot uint64) error {
	if boot == 0 || id == m.cfg.Self || m.peers[id] != nil {
		return fmt.Errorf("acked: add peer: %w: boot is 0, or it is self or known", ErrConfig)
	}
	p := &peer{id: id, self: boot, resendAt: protocols.Never, freeAt: protocols.Never, budget: protocols.Bucket{Rate: sendRate, Burst: sendBurst},
		lanes: protocols.Map(m.cfg.Protocols, func(protocol protocols.Protocol) *lane { return &lane{protocol: protocol} })}
	m.peers[id] = p
	at, _ := slices.BinarySearchFunc(m.order, id, func(p *peer, id protocols.NodeID) int { return strings.Compare(string(p.id), string(id)) })
	m.order = slices.Insert(m.order, at, p)
	return nil
}

// Remove ends the conversation with a peer, and drops what waits for it. Its frames
// are faults from now on. It does nothing if the peer is unknown.
func (m *Machine) Remove(id protocols.NodeID) {
	delete(m.peers, id)
	m.order = slices.DeleteFunc(m.order, func(p *peer) bool { return p.id == id })
}

// Send queues body (1 to MaxMessage bytes) for to; the next Tick transmits it,
// together with whatever else was queued meanwhile. The machine reads body until it
// is acknowledged: do not change it. Several Sends may share one.
//
// If the peer's outbox is full the message is dropped, and Resumed follows when
// the peer has caught up. Another size, peer or protocol is a bug of the caller: Send panics.
func (m *Machine) Send(now protocols.Time, to protocols.NodeID, protocol protocols.Protocol, body []byte) {
	m.send(now, to, protocol, body, false)
}

// SendQuietly is Send for a message that should cause no acknowledgement of its own. If it is lost while
// the connection lasts, it is only sent again after a later message on the same protocol.
func (m *Machine) SendQuietly(now protocols.Time, to protocols.NodeID, protocol protocols.Protocol, body []byte) {
	m.send(now, to, protocol, body, true)
}

func (m *Machine) send(now protocols.Time, to protocols.NodeID, protocol protocols.Protocol, body []byte, quiet bool) {
	m.now = now
	p := m.peers[to]
	if p == nil || p.lane(protocol) == nil || len(body) == 0 || len(body) > MaxMessage {
		panic(fmt.Sprintf("acked: %s message of %d bytes to %q", protocol, len(body), to))
	}
	p.enqueue(now, p.lane(protocol), body, quiet)
}

// Step takes a frame that arrived from a peer and owns it from now on. Effects hold the messages it
// completes, in order. The acknowledgement leaves with the next Tick: as long as
// the driver commits the effects of Step no later than those of that Tick, an
// acknowledged message is a durable one.
func (m *Machine) Step(now protocols.Time, from protocols.NodeID, protocol protocols.Protocol, raw []byte) Effects {
	m.now = now
	var e Effects
	p := m.peers[from]
	if p == nil {
		e.Blame(from, FaultNotPeer, "")
		return e
	}
	l := p.lane(protocol)
	if l == nil {
		e.Blame(from, FaultUnknownProtocol, "")
		return e
	}
	f, err := decode(raw)
	if err != nil {
		e.Blame(from, FaultMalformed, err.Error())
		return e
	}
	p.step(now, l, f, &e)
	return e
}

// Tick transmits what is due at now: queued messages, acknowledgements, resends.
// Call it after each batch of inputs and when the clock reaches Deadline.
func (m *Machine) Tick(now protocols.Time) Effects {
	m.now = now
	var e Effects
	for _, p := range m.order {
		p.tick(now, &e)
	}
	return e
}

// Deadline is when Tick must be called next: at once if anything waits to leave.
func (m *Machine) Deadline() protocols.Time {
	d := protocols.Never
	for _, p := range m.order {
		d = min(d, p.deadline(m.now))
	}
	return d
}

// PeerUp says that id can be reached. The next Tick resends whatever it has not
// acknowledged. Unknown peers are ignored.
func (m *Machine) PeerUp(now protocols.Time, id protocols.NodeID) {
	m.now = now
	if p := m.peers[id]; p != nil {
		p.estimate, p.late = protocols.Estimate{}, 0 // it may be reached by another road now
		p.up, p.dirty = true, true
		p.resendAt, p.attempts = protocols.Never, 0
		p.repeat()
	}
}

// PeerDown says that id cannot be reached. Messages to it wait, within bounds, and
// nothing is sent. Unknown peers are ignored.
func (m *Machine) PeerDown(now protocols.Time, id protocols.NodeID) {
	m.now = now
	if p := m.peers[id]; p != nil {
		p.up = false
	}
}

// Stats describes the conversation with one peer.
type Stats struct {
	Greeted     bool // its boot is known
	Attempts    int  // time-outs since anything was last acknowledged
	OutboxBytes int  // not acknowledged

	protocols.Estimate // of the path that is in use since PeerUp
}

// Stats reports on one peer; false if it is unknown.
func (m *Machine) Stats(id protocols.NodeID) (Stats, bool) {
	p := m.peers[id]
	if p == nil {
		return Stats{}, false
	}
	stats := Stats{Greeted: p.boot != 0, Attempts: p.attempts, OutboxBytes: p.bytes, Estimate: p.estimate}
	if p.waiting() {
		stats.Owes, stats.OwesSince = true, p.since
	}
	return stats, true
}

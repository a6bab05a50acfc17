package acked

import "github.com/frostfed/frostfed/protocols"

// The functions in this file let a caller retransmit on its own schedule, over a path of its choice. They don't change
// any state, so the polls and timers carry on as before.

// A Position identifies a data frame within a conversation.
type Position struct {
	Protocol protocols.Protocol
	Seq      uint64
}

// Oldest returns the frames that the peer's oldest unacknowledged message is waiting for: our challenge, if it's
// unanswered, and the first unacknowledged frame on that message's stream, which is at the returned position. The peer
// must be known.
func (m *Machine) Oldest(id protocols.NodeID) ([]protocols.Envelope, Position) {
	p := m.peers[id]
	var frames []protocols.Envelope
	if p.ping != 0 {
		hello := frame{kind: kindHello, from: p.self, to: p.incarnation, ping: p.ping}
		frames = append(frames, p.envelope(p.streams[0].protocol, hello))
	}

	s := p.streams[0]
	for _, other := range p.streams {
		if other.backlog() < s.backlog() {
			s = other
		}
	}
	if len(s.flight) > 0 {
		f := s.header(p)
		f.kind = kindData
		f.seq = s.base
		f.segments = s.flight[0].segments
		frames = append(frames, p.envelope(s.protocol, f))
	}
	return frames, Position{s.protocol, s.base}
}

// Reply returns the response to a frame that was just passed to [Machine.Step], or false if the frame doesn't need one.
// Like the frames from [Machine.Tick], it must not be sent before the effects of that Step are durable.
func (m *Machine) Reply(from protocols.NodeID, protocol protocols.Protocol, raw []byte) (protocols.Envelope, bool) {
	p := m.peers[from]
	f, err := decode(raw)
	if err != nil || p == nil || p.stream(protocol) == nil {
		return protocols.Envelope{}, false // Step has reported the fault
	}

	reply := frame{kind: kindHello, from: p.self, to: p.incarnation, ping: p.ping}
	switch {
	case f.kind == kindHello && f.ping != 0:
		reply.to = f.from
		reply.pong = f.ping
	case f.kind != kindData:
		return protocols.Envelope{}, false
	case p.isCurrent(f):
		reply = p.stream(protocol).header(p)
		reply.kind = kindAck
	}
	return p.envelope(protocol, reply), true
}

func (p *peer) envelope(protocol protocols.Protocol, f frame) protocols.Envelope {
	return protocols.Envelope{To: p.id, Protocol: protocol, Body: f.encode()}
}

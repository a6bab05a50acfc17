package peers

import (
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/overlay"
)

// A circuit's relay is a forwarder like any other, and can keep the link open while it passes little or nothing. But a
// circuit is also slow if the line of either end is thin, and then a route would only repeat its bytes on that line. So
// a circuit that falls behind is bypassed only after a route has been faster in a trial. docs/spec/transport.md has the
// rules, under "Circuits that fall behind".

// Durations in milliseconds.
const (
	watchAfter  = 5_000       // from a frame that needs no acknowledgement to the probe that follows it
	behindAfter = 10_000      // how long a message waits before its circuit is behind
	trialEvery  = 15_000      // between two trials, unless a bypass has failed
	maxLatency  = 5_000       // the most of a route's round trip that counts as distance, and not as a full line
	floodAfter  = 40_000      // without frameBytes of progress, before trials are flooded
	avoidFor    = 10 * 60_000 // how long a circuit is avoided after it was last behind
)

const (
	trialBytes = 4_000  // the padding of a trial, which then fills a packet of 4 KiB
	frameBytes = 16_000 // the progress that can be hidden in one incomplete frame of package acked
	minRate    = 500    // the bytes per second that are assumed of a circuit until floodAfter
)

// A circuit is the state of a relayed link. It outlasts the connection, because the relay can reset that at will.
type circuit struct {
	downAt protocols.Time // when the link was last lost

	avoidUntil protocols.Time // until when routes avoid the link; 0 if they do not
	bypassed   bool           // until then, the conversation with the peer takes a route too

	from    acked.Mark     // throughput is measured from here, or from the oldest message if that is later
	checkAt protocols.Time // the earliest time of the next checkCircuit
	rate    int64          // the circuit's bytes per second at the last trial; 0 if it was stalled
	try     int            // how that trial was forwarded; 0 once a trial has been won

	trialDue protocols.Time // a trial of the peer that arrives by then has come over a wide route; see signalStart
	followAt protocols.Time // the peer can start no bypass before this time, because each one resends all frames

	failures int            // bypasses that were slower than the circuit
	retryAt  protocols.Time // after such a bypass, only a stalled circuit causes a trial before this time
}

// SetRelayed reports whether the link to a node passes through a relay. The value is false at first, and holds across
// [Machine.LinkDown] for as long as the node is in the roster.
func (m *Machine) SetRelayed(now protocols.Time, id protocols.NodeID, relayed bool) Effects {
	var e Effects
	p := m.peer(id)
	if p == nil || relayed == (p.circuit != nil) {
		return e
	}
	p.circuit, p.measureAt = nil, now
	if relayed {
		p.circuit = &circuit{downAt: now}
		m.measureFrom(now, p)
	}
	m.update(now, p, &e)
	return e
}

func (p *peer) isAvoided() bool  { return p.circuit != nil && p.circuit.avoidUntil != 0 }
func (p *peer) isBypassed() bool { return p.circuit != nil && p.circuit.bypassed }

// watch follows a vote or a forwarded frame on a circuit with a probe, because nothing else would show their delay.
func (p *peer) watch(now protocols.Time) {
	if p != nil && p.circuit != nil && p.path == Direct {
		p.probeAt = min(p.probeAt, now+watchAfter)
	}
}

// measureFrom keeps the time before now from counting against a circuit or its bypass.
func (m *Machine) measureFrom(now protocols.Time, p *peer) {
	_, bytes := m.acked.Backlog(p.id)
	p.circuit.from, p.circuit.checkAt = acked.Mark{At: now, Bytes: bytes}, now+trialEvery
}

// behindAt returns when the conversation with a relayed neighbour falls behind, or Never.
func (m *Machine) behindAt(p *peer) protocols.Time {
	oldest, _ := m.acked.Backlog(p.id)
	if oldest.At == protocols.Never || m.mesh == nil || !p.inRoster {
		return protocols.Never
	}
	return oldest.At + behindAfter
}

func (m *Machine) circuitDeadline(p *peer) protocols.Time {
	deadline := protocols.Never
	if p.circuit != nil && p.linked {
		deadline = max(m.behindAt(p), p.circuit.checkAt)
	}
	if p.isAvoided() {
		deadline = min(deadline, p.circuit.avoidUntil)
	}
	return deadline
}

// checkCircuit is called at circuitDeadline. It trusts the circuit again, starts a trial, or judges the bypass.
func (m *Machine) checkCircuit(now protocols.Time, p *peer, e *Effects) {
	c := p.circuit
	if p.isAvoided() && now >= c.avoidUntil {
		*c, p.measureAt = circuit{downAt: c.downAt}, now
		m.update(now, p, e)
		return
	}
	oldest, total := m.acked.Backlog(p.id)
	if oldest.At > c.from.At {
		c.from = oldest
	}
	bytes, elapsed := total-c.from.Bytes, now-c.from.At
	rate := bytes * 1000 / int64(elapsed)
	if c.checkAt = now + trialEvery; bytes >= frameBytes {
		m.measureFrom(now, p) // a relay gets no credit for having been fast earlier
	}
	m.avoid(now, p, c.bypassed, e)

	// A route wins if it carries the trial at twice the highest rate that the circuit can have had.
	trial := signal{kind: signalTrial, deadline: now + elapsed*trialBytes/protocols.Time(2*(bytes+frameBytes))}
	switch route, _ := m.meshFor(p).overlay.Route(p.id); {
	case c.bypassed && rate < c.rate:
		c.failures = min(c.failures+1, 3)
		c.retryAt = now + trialEvery<<(2*c.failures-1)
		m.sendSignal(now, p, signal{kind: signalReturn}, overlay.FullFloodAfter, e)
		m.avoid(now, p, false, e)
	case c.bypassed: // the peer may have missed the signal, and still send its acknowledgements to the relay
		m.sendSignal(now, p, signal{kind: signalBypass, rate: c.rate}, overlay.FullFloodAfter, e)
	case bytes < frameBytes && elapsed >= floodAfter:
		c.rate, c.try = 0, overlay.FullFloodAfter
		m.sendSignal(now, p, trial, c.try, e)
	case len(route.Hops) > 0 && now >= c.retryAt:
		c.rate, c.try, trial.padding = max(rate, minRate), 1, make([]byte, trialBytes)
		// Distance does not make a route thin, so the peer times the padding alone. That says nothing about the other
		// direction, and so is only for a node that has much to send.
		if stats, _ := m.acked.Stats(p.id); stats.InFlight >= trialBytes {
			m.sendSignal(now, p, signal{kind: signalStart, deadline: trial.deadline - now}, c.try, e)
		}
		m.sendSignal(now, p, trial, c.try, e)
	}
}

// avoid keeps routes away from a circuit for avoidFor, and starts or ends its bypass.
func (m *Machine) avoid(now protocols.Time, p *peer, bypassed bool, e *Effects) {
	if p.circuit.bypassed != bypassed {
		m.measureFrom(now, p)
	}
	p.circuit.avoidUntil, p.circuit.bypassed, p.measureAt = now+avoidFor, bypassed, now
	m.update(now, p, e)
}

// A signal is a message between the two ends of a circuit. It travels in a forwardedFrame of [protocols.Overlay], and
// not through package acked, whose windows the relay can keep full.
//
//	kind u8 | deadline u64 | rate u32 | padding
type signal struct {
	kind     uint8
	deadline protocols.Time // of a trial, on its sender's clock; the answer repeats it
	rate     int64          // circuit.rate, for a bypass
	padding  []byte
}

const (
	signalTrial  = iota + 1 // asks for signalAnswer
	signalAnswer            // shows that a route works in both directions
	signalBypass            // the sender has left the circuit
	signalReturn            // the sender has returned to it
	signalStart             // a trial follows, and gains maxLatency if it takes no longer than deadline, a duration
)

func (s *signal) form(c *codec.Codec) {
	codec.Int(c, 1, &s.kind)
	codec.Int(c, 8, &s.deadline)
	codec.Int(c, 4, &s.rate)
	c.Rest(&s.padding)
	c.Check(s.kind >= signalTrial && s.kind <= signalStart)
}

func (m *Machine) sendSignal(now protocols.Time, p *peer, s signal, try int, e *Effects) {
	via, plaintext := m.meshFor(p), forwardedFrame{protocols.Overlay, codec.Write(s.form)}
	m.handleSealed(now, via, via.sealed.Send(now, p.id, codec.Write(plaintext.form), try), e)
}

// receiveSignal believes the peer, which can harm only its own conversation and its own link.
func (m *Machine) receiveSignal(now protocols.Time, p *peer, body []byte, e *Effects) {
	var s signal
	switch c := p.circuit; {
	case !codec.Read(body, s.form):
		e.Blame(p.id, FaultMalformed, "the signal does not decode")
	case c == nil:
	case s.kind == signalStart:
		c.trialDue = now + s.deadline
	case s.kind == signalTrial:
		if now <= c.trialDue {
			s.deadline += maxLatency
		}
		m.sendSignal(now, p, signal{kind: signalAnswer, deadline: s.deadline}, 1, e)
	case s.kind != signalAnswer:
		if s.kind == signalBypass && !c.bypassed {
			if now < c.followAt {
				return // an honest peer repeats its signal
			}
			c.followAt = now + trialEvery
		}
		c.rate = s.rate
		m.avoid(now, p, s.kind == signalBypass, e)
	case c.try > 0 && now <= s.deadline && now >= m.behindAt(p):
		m.sendSignal(now, p, signal{kind: signalBypass, rate: c.rate}, c.try, e)
		c.try = 0
		m.avoid(now, p, true, e)
	}
}

package p2p

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// The heartbeat: the pinger opens a stream and writes
//
//	instance (8 bytes, random per process) || sequence (8 bytes)
//
// and the peer answers on the same stream with
//
//	sequence (8 bytes) || status (1 byte: 0, or 1 if it sees our identity in use twice)
//
// Only members are answered, so an answer proves more than a connection does.
const (
	heartbeatID  = Prefix + "heartbeat/1"
	instanceSize = 8
	pingSize     = instanceSize + 8
	pongSize     = 8 + 1

	statusOK     = 0
	statusCloned = 1

	// A connection is given up after maxMisses unanswered heartbeats. If frames of the member keep arriving, the member
	// is probably overloaded, and a new connection would add to its load. It then gets maxBusyMisses.
	maxMisses     = 2
	maxBusyMisses = 4
)

var errHeartbeat = errors.New("malformed heartbeat")

// heartbeat pings the member until it is disconnected or does not answer. It
// returns whether it ever did.
//
// Heartbeats are most of an idle member's traffic, so they are frequent only while frames are sent. The first frame
// after a quiet time causes a heartbeat at once.
func (h *Host) heartbeat(ctx context.Context, l *link) (answered bool) {
	out := outbound{h: h, l: l, id: heartbeatID}
	defer out.reset()
	misses, failures := 0, 0
	for seq := uint64(1); ; seq++ {
		l.busy.Store(false)
		sent := time.Now()
		err := h.beat(ctx, l, &out, seq, h.timeout(l, h.timing.answer)<<misses)
		wait := h.timing.heartbeat
		if err == nil {
			misses, failures, answered = 0, 0, true
		} else {
			out.reset()
			if ctx.Err() != nil || !h.ways.Connected(l.id) {
				return answered
			}
			l.noteError(err)
			// A fast error (refused, unknown protocol) is an answer of a kind: the
			// path works. Only silence is a miss, and is tried again at once.
			if peers.IsTimeout(err) {
				if misses++; misses == maxBusyMisses || misses >= maxMisses && !l.seenSince(sent) {
					h.log.Warn("member does not answer", "member", l.id)
					h.ways.GiveUp(l.id)
					return answered
				}
				continue
			}
			// A peer can also stop serving us and keep the connection: it has removed us, or it ran on the host of
			// an application that goes on.
			if failures > 0 && isUnwelcome(err) {
				l.setDown()
			}
			// Most often the stream was lost with a connection that a better one
			// replaced, and the member is not up without an answer.
			wait = min(wait, h.ways.Delay(failures))
			failures++
		}
		l.mu.Lock()
		rtt := l.rtt
		l.mu.Unlock()
		h.ways.Improve(ctx, l.id, h.find.Addrs(l.id), rtt, &l.upkeep)
		lost := func() bool { return !h.ways.Connected(l.id) }
		if !h.rest(ctx, l, wait, lost) || lost() {
			return answered
		}
		if err != nil || l.busy.Load() {
			continue
		}
		if !h.rest(ctx, l, h.timing.idle-wait, func() bool { return lost() || l.busy.Load() }) || lost() {
			return answered
		}
	}
}

// beat sends one ping, waits for its answer and notes what it says.
func (h *Host) beat(ctx context.Context, l *link, out *outbound, seq uint64, timeout time.Duration) error {
	out.move()
	if out.s == nil {
		if err := out.open(ctx); err != nil {
			return err
		}
	}
	start := time.Now()
	status, err := out.ping(seq, start.Add(timeout))
	if errors.Is(err, errHeartbeat) {
		h.fault(ctx, l, FaultHeartbeat, "answer")
	}
	if err != nil {
		return err
	}
	h.alive(l)
	l.mu.Lock()
	l.rtt = time.Since(start)
	l.lastError = ""
	news := status == statusCloned && !l.cloned
	l.cloned = status == statusCloned
	l.mu.Unlock()
	if news {
		h.log.Warn("our identity is in use by another process", "witness", l.id)
		h.post(ctx, l, IdentityInUse{Witness: l.node})
	}
	h.publish(ctx, l)
	return nil
}

func encodePing(instance [instanceSize]byte, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(instance[:], seq)
}

func encodePong(ping [pingSize]byte, status byte) []byte { return append(ping[instanceSize:], status) }

// ping writes one heartbeat and reads its answer, both before deadline.
func (o *outbound) ping(seq uint64, deadline time.Time) (status byte, err error) {
	if err := o.s.SetDeadline(deadline); err != nil {
		return 0, err
	}
	if _, err := o.s.Write(encodePing(o.h.instance, seq)); err != nil {
		return 0, fmt.Errorf("send heartbeat: %w", err)
	}
	var pong [pongSize]byte
	if _, err := io.ReadFull(o.s, pong[:]); err != nil {
		if refused(err) {
			return 0, errRefused
		}
		return 0, fmt.Errorf("await heartbeat: %w", err)
	}
	if status = pong[8]; binary.BigEndian.Uint64(pong[:]) != seq || status > statusCloned {
		return 0, errHeartbeat
	}
	return status, nil
}

// answerHeartbeat serves one stream of a member's heartbeats.
func (h *Host) answerHeartbeat(ctx context.Context, l *link, s network.Stream) {
	defer s.Reset()
	for {
		// Silence ends the stream after a few intervals, so that streams on dead
		// connections do not add up.
		if s.SetDeadline(time.Now().Add(4*max(h.timing.heartbeat, h.timing.idle))) != nil {
			return
		}
		var ping [pingSize]byte
		if _, err := io.ReadFull(s, ping[:]); err != nil {
			return
		}
		if l.inbound.WaitN(ctx, frameCost) != nil {
			return
		}
		h.alive(l)
		instance := [instanceSize]byte(ping[:instanceSize])
		if dead := l.replaces(instance, s.Conn()); dead != nil {
			dead.Close()
		}
		status, news := l.spoke(instance)
		if news {
			h.log.Warn("two processes use the identity of a member", "member", l.id)
			h.fault(ctx, l, FaultCloned, "two instances take turns")
		}
		if _, err := s.Write(encodePong(ping, status)); err != nil {
			return
		}
	}
}

// replaces notes on which connection a process of the member sent a heartbeat. If the process is new, it returns the
// connection of the last one. After a power failure nothing else says that this is dead, and libp2p goes on using it.
func (l *link) replaces(instance [instanceSize]byte, c network.Conn) (dead network.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if in := &l.instances; instance != in.current && !slices.Contains(in.past[:], instance) && l.heardOn != c {
		dead = l.heardOn
	}
	l.heardOn = c
	return dead
}

// spoke notes which process of the member sent a heartbeat. It returns the status
// to answer with, and whether the member was just found to be cloned.
func (l *link) spoke(instance [instanceSize]byte) (status byte, news bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.instances.cloned()
	l.instances.spoke(instance)
	if !l.instances.cloned() {
		return statusOK, false
	}
	return statusCloned, !was
}

// instances tells a restarted process from two that run at once: a process that
// was replaced never speaks again, two alternate.
type instances struct {
	current [instanceSize]byte
	past    [4][instanceSize]byte // ring; a liar that invents instances fills only this
	next    int
	run     int // heartbeats of current in a row
	returns int // times a past instance came back
}

const (
	cloneReturns = 2  // one return may be a late packet
	calmRun      = 12 // heartbeats, one to three minutes: the other process is gone
)

func (in *instances) cloned() bool { return in.returns >= cloneReturns }

func (in *instances) spoke(instance [instanceSize]byte) {
	if instance == in.current {
		if in.run++; in.run >= calmRun {
			in.returns = 0
		}
		return
	}
	if slices.Contains(in.past[:], instance) {
		in.returns++
	} else {
		// Started after the copy was found, perhaps: it must not stop for what is
		// over. If the others still run, they return.
		in.returns = 0
	}
	in.past[in.next] = in.current
	in.next = (in.next + 1) % len(in.past)
	in.current, in.run = instance, 1
}

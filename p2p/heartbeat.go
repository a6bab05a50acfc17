package p2p

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

// In the heartbeat protocol, a member opens a stream and writes
//
//	instance (8 bytes, random per process) || sequence (8 bytes)
//
// and the peer responds on the same stream with
//
//	sequence (8 bytes) || status (1 byte: 0, or 1 if it sees our identity in use twice) || date (8 bytes)
//
// The date is the peer's wall clock time in Unix milliseconds, modulo 2^48. A ping with sequence 0 is a keep-alive and
// isn't answered.
//
// Nodes only respond to members, so a response proves that the peer accepts this node as a member. A connection alone
// doesn't.
const (
	heartbeatID  = Prefix + "heartbeat/1"
	instanceSize = 8
	sequenceSize = 8
	dateSize     = 8
	pingSize     = instanceSize + sequenceSize
	pongSize     = sequenceSize + 1 + dateSize

	// dateMask keeps a faulty member's timestamp small enough that arithmetic on it can't overflow.
	dateMask = 1<<48 - 1

	// keepAliveSequence marks a ping that isn't answered; see outbound.keepAlive.
	keepAliveSequence = 0

	// roundTripSequence marks pings from Host.sendPacingPing, which are only used for pacing and flushing. Clone
	// detection ignores them, because it measures time by counting heartbeats (see stableRun) and these pings can
	// arrive many times per second.
	roundTripSequence = 1<<64 - 1

	statusOK     = 0
	statusCloned = 1

	// maxMisses is the number of consecutive timeouts after which a connection is dropped, provided a heartbeat is
	// outstanding and nothing at all has arrived from the member. A late response alone doesn't prove anything, since
	// it's queued behind all the frames in flight.
	maxMisses = 3

	// maxPongWait caps the wait for a heartbeat response even while other data is arriving, which gives the supervisor
	// a chance to replace a slow relay.
	maxPongWait = reach.MaxBusyRoundTrip

	// maxUnanswered is how long a connection may deliver data without answering a heartbeat before it's closed. At 1
	// kB/s, this allows for a response queued behind 1.8 MB of frames.
	maxUnanswered = 30 * time.Minute

	// busyBytes is the most data a link can receive between heartbeats and still count as idle.
	busyBytes = 2 << 10
)

var errHeartbeat = errors.New("malformed heartbeat")

// heartbeat pings the member until it disconnects or stops responding. It reports whether the member responded at least
// once.
//
// Heartbeats make up most of an idle member's traffic, so they're only frequent while data is flowing. The first frame
// after a quiet period triggers one immediately.
func (s *supervisor) heartbeat(ctx context.Context) (answered bool) {
	defer s.pings.reset()

	// The loop below cannot enforce maxUnanswered itself, because closing or resetting a stream blocks while yamux's
	// send queue is full.
	watchdog := time.AfterFunc(maxUnanswered, func() { s.giveUp(os.ErrDeadlineExceeded) })
	defer watchdog.Stop()

	failures := 0
	lastAnswer := time.Now()
	s.misses = 0
	for seq := uint64(1); ; seq++ {
		s.link.busy.Store(false)
		s.link.received.Store(0)
		sent := time.Now()
		err := s.beat(ctx, seq)
		if err == nil || isRejection(err) {
			lastAnswer = time.Now()
			watchdog.Reset(maxUnanswered)
		}

		if err != nil && s.misses >= maxMisses {
			s.giveUp(err)
			return answered
		}
		if err != nil && (ctx.Err() != nil || !s.paths.Connected(s.link.id)) {
			return answered
		}

		isLate := peers.IsTimeout(err) && time.Since(sent) >= s.timing.answer
		s.improvePath(ctx, lastAnswer, isLate) // before s.pings.reset, which can block

		wait := s.timing.heartbeat
		if err == nil {
			s.misses = 0
			failures = 0
			answered = true
		} else {
			s.link.noteError(err)
			s.pings.reset()
			if isLate {
				continue
			}

			// A peer can stop serving this node but keep the connection open, either because it removed us from its
			// members or because it ran on the host of an application that's still up.
			if failures > 0 && isRejection(err) {
				s.link.setDown()
			}

			// Usually the stream was lost because a better connection replaced the old one. Retry soon, since the
			// member doesn't count as up until it responds.
			wait = min(wait, s.paths.Delay(failures))
			failures++
		}

		mayIdle := err == nil
		if !s.awaitNextBeat(ctx, wait, mayIdle) {
			return answered
		}
	}
}

// improvePath lets package reach look for a better path to the member, based on the round-trip time. If a response is
// overdue, the last measurement is stale, so the time since lastAnswer is used instead.
func (s *supervisor) improvePath(ctx context.Context, lastAnswer time.Time, isLate bool) {
	s.link.mu.Lock()
	rtt := s.link.rtt
	s.link.mu.Unlock()
	if waited := time.Since(lastAnswer); isLate || waited >= maxPongWait {
		rtt = waited
	}
	s.paths.Improve(ctx, s.link.id, s.finder.Addrs(s.link.id), rtt, &s.holePunch)
}

// awaitNextBeat sleeps for the duration wait. If mayIdle is set, it keeps sleeping up to timing.idle as long as no data
// is flowing. It returns false if the connection is lost or ctx is done.
func (s *supervisor) awaitNextBeat(ctx context.Context, wait time.Duration, mayIdle bool) bool {
	lost := func() bool { return !s.paths.Connected(s.link.id) }
	if !s.pause(ctx, wait, lost) || lost() {
		return false
	}
	if !mayIdle || s.link.busy.Load() {
		return true
	}

	lostOrBusy := func() bool { return lost() || s.link.busy.Load() }
	return s.pause(ctx, s.timing.idle-wait, lostOrBusy) && !lost()
}

// giveUp closes the connections to an unresponsive member.
func (s *supervisor) giveUp(reason error) {
	s.log.Warn("member is not responding", "member", s.link.id)
	s.link.noteError(reason)
	s.paths.GiveUp(s.link.id)
}

// beat sends one ping, waits for the pong and records the round-trip time, status and clock reading.
func (s *supervisor) beat(ctx context.Context, seq uint64) error {
	s.pings.closeIfReplaced()
	if s.pings.stream == nil {
		start := time.Now()
		if err := s.pings.open(ctx); err != nil {
			if peers.IsTimeout(err) {
				s.countMiss(start)
			}
			return err
		}
	}

	start := time.Now()
	status, date, err := s.pingWhileAlive(ctx, seq)
	if errors.Is(err, errHeartbeat) {
		s.reportFault(ctx, s.link, FaultHeartbeat, "answer")
	}
	if err != nil {
		return err
	}

	s.link.noteAlive(s.paths)
	newlyCloned := s.link.notePong(s.pings.stream.Conn(), time.Since(start), status)
	if newlyCloned {
		s.log.Warn("this member's identity is in use by another process", "witness", s.link.id)
		s.post(ctx, s.link, IdentityInUse{Witness: s.link.node})
	}
	s.publishChanges(ctx)
	s.noteClock(ctx, date, start)
	return nil
}

// notePong records the answer to a heartbeat sent on c. It reports whether the member has just started warning that
// another process is using our identity.
func (l *link) notePong(c network.Conn, rtt time.Duration, status byte) (newlyCloned bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rtt = rtt
	if c.ID() != l.rttConn || rtt < l.leastRTT {
		l.leastRTT = rtt
		l.rttConn = c.ID()
	}
	l.lastError = ""

	newlyCloned = status == statusCloned && !l.cloned
	l.cloned = status == statusCloned
	return newlyCloned
}

// pingWhileAlive is like outbound.ping, but its deadline depends on the state of the link. It times out after maxMisses
// or maxPongWait, or when a better connection is available.
func (s *supervisor) pingWhileAlive(
	ctx context.Context, seq uint64,
) (status byte, date protocols.UnixMilli, err error) {
	if err := s.pings.stream.SetDeadline(time.Now().Add(maxPongWait)); err != nil {
		return 0, 0, err
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		status, date, err = s.pings.ping(seq)
	}()

	for {
		start := time.Now()
		select {
		case <-done:
			return status, date, err
		case <-time.After(s.pings.timeout(s.timing.answer)):
		}

		s.countMiss(start)
		if s.misses >= maxMisses || ctx.Err() != nil || s.paths.Replaced(s.pings.stream.Conn()) {
			_ = s.pings.stream.SetDeadline(time.Now()) // only fails if the stream is closed, which also unblocks ping
			<-done
			return status, date, err
		}
		s.publishChanges(ctx) // a frame may have shown that the member is up
	}
}

// countMiss counts a timeout that began at start. The count is reset if anything has arrived since then.
func (s *supervisor) countMiss(start time.Time) {
	s.link.mu.Lock()
	defer s.link.mu.Unlock()
	s.misses++
	if s.link.lastSeen.After(start) || s.link.lastRead.After(start) {
		s.misses = 0
	}
}

func encodePing(instance [instanceSize]byte, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(instance[:], seq)
}

func encodePong(ping [pingSize]byte, status byte, now time.Time) []byte {
	pong := append(ping[instanceSize:], status)
	return binary.BigEndian.AppendUint64(pong, uint64(now.UnixMilli()))
}

// keepAlive writes keep-alives until stop is called. A member with a saturated uplink doesn't get timely pongs, because
// its own pings are stuck in its queue. Our keep-alives tell it that the connection still works.
func (o *outbound) keepAlive() (stop func()) {
	stopped := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(o.timing.answer):
			}
			if _, err := o.stream.Write(encodePing(o.instance, keepAliveSequence)); err != nil {
				return
			}
		}
	})
	return func() {
		close(stopped)
		wg.Wait()
	}
}

// ping writes one heartbeat and reads the response. Both must finish before the stream's deadline.
func (o *outbound) ping(seq uint64) (status byte, date protocols.UnixMilli, err error) {
	if _, err := o.stream.Write(encodePing(o.instance, seq)); err != nil {
		return 0, 0, fmt.Errorf("send heartbeat: %w", err)
	}
	return o.readPong(seq)
}

// readPong reads the response to ping number seq, sending keep-alives while it waits.
func (o *outbound) readPong(seq uint64) (status byte, date protocols.UnixMilli, err error) {
	stopKeepAlives := o.keepAlive()
	defer stopKeepAlives()

	var pong [pongSize]byte
	if _, err := io.ReadFull(o.stream, pong[:]); err != nil {
		if isGatedReset(err) {
			return 0, 0, errRefused
		}
		return 0, 0, fmt.Errorf("await heartbeat: %w", err)
	}

	status = pong[sequenceSize]
	if binary.BigEndian.Uint64(pong[:]) != seq || status > statusCloned {
		return 0, 0, errHeartbeat
	}
	date = int64(binary.BigEndian.Uint64(pong[sequenceSize+1:]) & dateMask)
	return status, date, nil
}

// answerHeartbeat serves one heartbeat stream from a member.
func (h *Host) answerHeartbeat(ctx context.Context, l *link, s network.Stream) {
	defer s.Reset()
	for {
		// Time out after a few silent intervals so that streams on dead connections don't accumulate.
		maxSilence := 4 * max(h.timing.heartbeat, h.timing.idle)
		if err := s.SetDeadline(time.Now().Add(maxSilence)); err != nil {
			return
		}
		var ping [pingSize]byte
		if _, err := io.ReadFull(s, ping[:]); err != nil {
			return
		}
		if err := l.inbound.WaitN(ctx, frameCost); err != nil {
			return
		}

		l.noteAlive(h.paths)
		seq := binary.BigEndian.Uint64(ping[instanceSize:])
		if seq == keepAliveSequence {
			continue
		}

		status := byte(statusOK)
		if seq != roundTripSequence {
			status = h.noteInstance(ctx, l, [instanceSize]byte(ping[:instanceSize]), s.Conn())
		}
		if _, err := s.Write(encodePong(ping, status, time.Now())); err != nil {
			return
		}
	}
}

// noteInstance records which of a member's processes sent a heartbeat, and returns the status to respond with.
func (h *Host) noteInstance(ctx context.Context, l *link, instance [instanceSize]byte, c network.Conn) byte {
	if dead := l.noteHeartbeatConn(instance, c); dead != nil {
		dead.Close()
	}
	status, newlyCloned := l.observe(instance)
	if newlyCloned {
		h.log.Warn("two processes are using a member's identity", "member", l.id)
		h.reportFault(ctx, l, FaultCloned, "heartbeats alternate between two processes")
	}
	return status
}

// noteHeartbeatConn records the connection a heartbeat arrived on. If it came from a new process, noteHeartbeatConn
// returns the previous process's connection. After a power failure, this is the only sign that the old connection is
// dead, and libp2p would otherwise keep using it.
func (l *link) noteHeartbeatConn(instance [instanceSize]byte, c network.Conn) (dead network.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isNew := instance != l.instances.current && !slices.Contains(l.instances.past[:], instance)
	if isNew && l.heartbeatConn != c {
		dead = l.heartbeatConn
	}
	l.heartbeatConn = c
	return dead
}

// observe records which of the member's processes sent a heartbeat. It returns the status to respond with, and whether
// this heartbeat is the first to show that the member has been cloned.
func (l *link) observe(instance [instanceSize]byte) (status byte, newlyCloned bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.instances.cloned()
	l.instances.observe(instance)
	if !l.instances.cloned() {
		return statusOK, false
	}
	return statusCloned, !was
}

// instances distinguishes a restart from two processes running concurrently. After a restart, the old process never
// sends another heartbeat, whereas concurrent processes alternate.
type instances struct {
	current       [instanceSize]byte    // sender of the last heartbeat
	past          [4][instanceSize]byte // ring buffer, so made-up instances can't use more memory
	next          int                   // index in past to overwrite next
	run           int                   // consecutive heartbeats from current
	reappearances int                   // how often a past instance has reappeared
}

const (
	cloneReappearances = 2  // a single reappearance may be a delayed packet
	stableRun          = 12 // heartbeats (one to three minutes) until the other process counts as stopped
)

func (in *instances) cloned() bool { return in.reappearances >= cloneReappearances }

// observe records the sender of a heartbeat, and counts a reappearance if that process had already been replaced.
func (in *instances) observe(instance [instanceSize]byte) {
	if instance == in.current {
		in.run++
		if in.run >= stableRun {
			in.reappearances = 0
		}
		return
	}

	if slices.Contains(in.past[:], instance) {
		in.reappearances++
	} else {
		// This process may have started after the operator removed the clone, so it must not be stopped over a conflict
		// that's been resolved. If the other processes are still running, they'll reappear.
		in.reappearances = 0
	}

	in.past[in.next] = in.current
	in.next = (in.next + 1) % len(in.past)
	in.current = instance
	in.run = 1
}

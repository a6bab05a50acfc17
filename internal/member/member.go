package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/frostfed/frostfed/internal/base/logging"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// syncInterval is how often an idle member checks its store for a disk failure.
const syncInterval = time.Second

// Reasons for a member to stop. Calls to a stopped member return the reason.
var (
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("the member is closed")

	// ErrDisk means that a write failed. The disk's contents are then unknown, so the member must stop sending.
	ErrDisk = errors.New("disk write failed")

	// ErrCloned means that more than f members have seen a second process running with this member's identity. Two
	// copies of a data directory could cast conflicting votes, so both must stop.
	ErrCloned = errors.New("another process is running with this member's identity")

	// ErrHalted means that the member can't follow the log. The error that wraps it explains why.
	ErrHalted = errors.New("the member cannot follow the log")
)

// A Store makes records durable.
type Store interface {
	// Write stores records atomically. If protocols.MustSync(records) is true, it blocks until these and all earlier
	// records are on disk.
	Write(records []protocols.Record) error

	// Sync blocks until all earlier records are on disk.
	Sync() error

	// Seek implements [protocols.LazyRecords] for the records written so far.
	Seek(from string) (protocols.Record, error)
}

// A Network carries frames to and from peers. *p2p.Host implements it.
type Network interface {
	Send(to protocols.NodeID, p protocols.Protocol, body []byte) bool
	Events() <-chan p2p.Event
	SetMembers([]p2p.Member) error
}

// A LoopConfig contains the event loop's dependencies. Open backs them with a data directory, while tests keep them in
// memory. Only Validator, Extension and Recovery may be nil.
type LoopConfig struct {
	Core    core.Config
	Records []protocols.Record // everything in Store except the lazily loaded records
	Store   Store
	Log     *slog.Logger

	// NewRoster, if not nil, is called with the cards of the nodes to connect to whenever they change. It must not
	// block or retain the slice.
	NewRoster func([]*membership.Card)

	// Name is the name on this member's card.
	Name string

	Validator Validator
	Extension Extension

	// SaveEvidence stores proof of misbehavior. It may be called more than once with the same proof.
	SaveEvidence func(*evidence.Evidence, evidence.Verdict) error

	// PauseMark is the state of the pause file at startup. SavePauseMark, if not nil, updates the file durably.
	PauseMark     datadir.PauseMark
	SavePauseMark func(datadir.PauseMark) error

	// MarkRolledBack durably records that the database is an old copy, which the member must not start from again.
	MarkRolledBack func() error

	// SaveApprovals durably appends lines to the approval log.
	SaveApprovals func(lines []byte) error

	// Space measures the room for signing requests. It's called concurrently.
	Space func() datadir.Space

	// Recovery stores the recovery file.
	Recovery interface {
		// Save returns once the file is on disk. An error stops the member.
		Save(*recovery.File) error
	}
}

// A Member is a running member. It's safe for concurrent use.
//
// The event loop's state is in a separate type, loop. Don't add a field or method here that leads to it: the only way
// in is to run a function on the loop with [Member.Await].
type Member struct {
	*resources // not used directly by the loop, so loop tests can run without them

	// These fields are set by restore and never change.
	SigningMetrics *SigningMetrics
	self           module.MemberID
	start          time.Time
	log            *slog.Logger   // same as resources.Log, but also set by StartLoop
	limitedLog     *slog.Logger   // rate-limited log
	tasks          chan *loopTask // received only by the loop
	approvalLog    *approvalLog
	pacedProbe     chan struct{} // holds a value while a call to ProbePaced has its turn

	ctx  context.Context // canceled when the member stops, with the reason as its cause
	stop context.CancelCauseFunc
	wg   sync.WaitGroup // tracks all goroutines except the validator's, which might never return

	// These fields have their own locks.
	feed     feed
	problems problems
	inFlight changesInFlight

	// isCurrent is set once the member has caught up, letting catchUp return without going through the event loop. Only
	// catchUp sets it, and it's never cleared.
	isCurrent atomic.Bool
}

// StartLoop runs just a member's event loop, without a data directory or host, so that tests can use a virtual clock.
// On success, the caller must call stop instead of Close.
func StartLoop(cfg LoopConfig, network Network) (m *Member, stop func(), err error) {
	l, err := restore(cfg)
	if err != nil {
		return nil, nil, err
	}

	m = l.member
	if err := l.runOn(network); err != nil {
		m.stopLoop()
		return nil, nil, err
	}
	return m, m.stopLoop, nil
}

// stopLoop stops the member and waits for its goroutines to exit. It doesn't wait for the validator.
func (m *Member) stopLoop() {
	m.stop(ErrClosed)
	m.wg.Wait()
}

// Done returns a channel that's closed when the member stops, whether because of Close or on its own.
func (m *Member) Done() <-chan struct{} { return m.ctx.Done() }

// Err returns the reason the member stopped, or nil if it's still running.
func (m *Member) Err() error { return context.Cause(m.ctx) }

// fail stops the member.
func (m *Member) fail(reason error) {
	m.log.Error("member is stopping", "err", reason)
	m.stop(reason)
}

// stopOnPanic calls f. A panic could leave the core partly updated, so it stops the member, but doesn't crash the
// application.
func (m *Member) stopOnPanic(what string, f func()) {
	err := logging.Catch(m.log, what, func() error {
		f()
		return nil
	})
	if err != nil {
		m.fail(err)
	}
}

// now returns the core's time: milliseconds since startup, counting from 1.
func (m *Member) now() protocols.Time { return protocols.Time(time.Since(m.start).Milliseconds()) + 1 }

// runJob runs a job in a new goroutine once the workers semaphore has room, and sends the result to the loop.
func (m *Member) runJob(job protocols.Job, workers chan struct{}) {
	m.wg.Go(func() {
		select {
		case workers <- struct{}{}:
		case <-m.ctx.Done():
			return
		}
		var result any
		m.stopOnPanic(fmt.Sprintf("job %q", job.ID), func() { result = job.Run() })
		<-workers

		_ = m.do(m.ctx, func(lc LoopContext) error { // fails only if the member has stopped
			lc.Effects.Append(lc.Core.Done(lc.Now, job.ID, result))
			return nil
		})
	})
}

// watchDisk stops the member soon after its database fails or disappears, even if nothing is being written.
func (m *Member) watchDisk(store Store) {
	ticker := time.NewTicker(syncInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if err := store.Sync(); err != nil {
				m.fail(fmt.Errorf("%w: %w", ErrDisk, err))
				return
			}
			if m.approvalLog.update() {
				// Trigger a batch, so that tasks waiting for disk space or a new status get to run.
				_ = m.do(m.ctx, func(LoopContext) error { return nil }) // fails only if the member has stopped
			}
		case <-m.ctx.Done():
			return
		}
	}
}

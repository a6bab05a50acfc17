// Package daemon runs one member: it drives a federation.Core with a network, a
// database, a chain backend and a clock, all from one event loop.
//
// The loop drains what waits, lets the core tick, writes the records of the
// whole batch at once, and only then sends, answers and publishes. Unless all records
// are deferred (protocols.Record), it first waits until the disk has them. So
// one disk write serves many messages, and nothing leaves that could be contradicted.
//
// Start order: database (its lock keeps a second process out), core, loop, then
// the goroutines that feed it: network, chain, readiness. Stop order is the
// reverse. A failed write stops the daemon, because its memory is then ahead of
// its disk; it is started again from the disk.
package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/drive"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/store"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// maxBatch bounds how many inputs one commit waits for.
	maxBatch = 256
	// maxWorkers is how many slow computations run beside the loop.
	maxWorkers = 2
	// syncInterval is how often an idle daemon asks its store whether it has failed.
	syncInterval = time.Second
	// startDepth is how many blocks below the tip a new member begins to follow
	// the chain, so that a usual reorg in the first hours is no surprise.
	startDepth = 12
)

// ErrStopped is returned by calls to a daemon that is stopping.
var ErrStopped = errors.New("the daemon is stopping")

// ErrCloned ends a daemon when more members than can lie report that another running
// process uses its identity. Two copies of one data folder vote without knowing of each
// other, so neither may go on.
var ErrCloned = hint.New("another running process uses this member's identity", "find the copy of the data folder and remove it before you start again")

// ErrDisk ends a daemon after a failed write. Nobody knows then what the disk holds, so
// the member must stop sending.
var ErrDisk = errors.New("a write to the disk failed, so memory is ahead of it")

// Store is where records become durable.
type Store interface {
	// Write stores records and the events that they led to. If protocols.MustSync(records), it returns once they
	// and all earlier writes are on disk.
	Write(records []protocols.Record, events ...*store.Event) error
	// Sync returns once all earlier writes are on disk.
	Sync() error
	Load() ([]protocols.Record, error)
}

// Network carries frames to and from members.
type Network interface {
	Send(to protocols.NodeID, p protocols.Protocol, body []byte) bool
	Events() <-chan p2p.Event
	// SetMembers says whom to speak with from now on. It must not wait for Events.
	SetMembers([]p2p.Member) error
}

// Config of a Daemon. All fields are required but Name, and those from Pool on.
type Config struct {
	Name       string // of this member, whom the charter may not name
	Core       federation.Config
	Store      Store
	Network    Network
	Chain      chain.Backend
	Poll       time.Duration // between two looks at the chain; may be 0 if it notifies
	Log        *slog.Logger
	Registerer prometheus.Registerer

	// Encode returns an event as clients read it that were away; nil: none is kept for them.
	Encode func(*Daemon, Event) []byte

	Pool PoolNode // of this member's mining pool; nil: it has none

	Archive Archive // of a federation whose members change; nil: none is kept
	// Missed gets the proofs of all epochs, verified and up to the newest, and puts them into
	// Archive. The members are those of the last epoch that this one knows.
	Missed func(ctx context.Context, members []protocols.NodeID) ([]epoch.Confirmed, error)
	// EraseHostKey destroys the host keys up to that number permanently, of which the last
	// has that public key. nil: they follow from the seed and cannot be destroyed.
	EraseHostKey func(number uint32, public [33]byte) error
}

// Daemon is a running member. Its methods may be called from any goroutine.
type Daemon struct {
	cfg   Config
	core  *federation.Core
	start time.Time

	ctx      context.Context
	cancel   context.CancelCauseFunc
	wg       sync.WaitGroup
	inputs   chan input
	work     chan protocols.Job
	answers  chan []answer // that wait for the disk
	submits  chan submission
	rescans  chan federation.Rescan
	reached  chan struct{} // the core has every block: see whether it may vote
	checkers chan *checker // that wait for a request
	// locating holds a token while outputs are looked for: one search at a time.
	locating chan struct{}

	// news tells the archivist to look.
	news chan struct{}
	// archived tells the collector that the archivist has looked.
	archived chan struct{}
	// rewards holds a token when a block may have paid the pool's address.
	rewards chan struct{}
	up      map[protocols.NodeID]bool // who is connected; only the loop touches it

	approved  federation.RequestID          // by this member, the last one; only the loop touches it
	names     sync.Map                      // of members, by protocols.NodeID
	witnesses map[protocols.NodeID]struct{} // members that see a second process with our identity

	hub     hub
	faults  faultLog
	metrics *metrics
	chain   chainState
}

// input is something that happened, for the loop to apply.
type input struct {
	apply func(now protocols.Time, core *federation.Core) (federation.Effects, error)
	reads bool         // it changes nothing
	done  chan<- error // receives the result once the batch is durable, or written if it only reads; may be nil
}

// Start restores the member from its store and begins to run it. The daemon
// stops when ctx ends, or by itself after a failed commit; Wait tells why.
func Start(ctx context.Context, cfg Config) (*Daemon, error) {
	records, err := cfg.Store.Load()
	if err != nil {
		return nil, err
	}
	d := &Daemon{
		cfg: cfg, start: time.Now(), inputs: make(chan input, maxBatch), work: make(chan protocols.Job, maxBatch), answers: make(chan []answer, maxBatch),
		submits: make(chan submission, maxBatch), rescans: make(chan federation.Rescan, 1), reached: make(chan struct{}, 1), checkers: make(chan *checker, maxCheckers), locating: make(chan struct{}, 1),
		news: make(chan struct{}, 1), archived: make(chan struct{}, 1), rewards: make(chan struct{}, 1), up: make(map[protocols.NodeID]bool),
		witnesses: make(map[protocols.NodeID]struct{}),
		metrics:   newMetrics(cfg.Registerer), faults: newFaultLog(cfg.Log),
	}
	core, effects, err := federation.Restore(d.now(), cfg.Core, records)
	if err != nil {
		return nil, err
	}
	d.core = core
	for _, card := range cfg.Core.Charter.Cards {
		d.names.Store(card.NodeID(), card.Name)
	}
	d.names.Store(cfg.Core.Self, cfg.Name)
	if err := d.begin(); err != nil {
		return nil, err
	}
	d.ctx, d.cancel = context.WithCancelCause(ctx)
	d.wg.Go(func() { d.loop(effects) })
	if cfg.Registerer != nil {
		cfg.Registerer.MustRegister(books{d})
	}
	for range maxWorkers {
		d.wg.Go(d.worker)
	}
	d.wg.Go(d.syncer)
	d.wg.Go(d.submitter)
	d.wg.Go(d.followChain)
	d.wg.Go(d.watchReadiness)
	d.wg.Go(d.watchFees)
	if cfg.Pool != nil {
		d.wg.Go(d.watchPool)
	}
	if cfg.Archive != nil {
		d.wg.Go(d.archivist)
		d.wg.Go(d.collector)
	}
	return d, nil
}

// signal wakes whoever waits on c, which holds one signal. If it holds one already, one is enough.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Wait blocks until the daemon has stopped. It returns nil if the context given
// to Start ended or Stop was called.
func (d *Daemon) Wait() error {
	d.wg.Wait()
	if err := context.Cause(d.ctx); err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, ErrStopped) {
		return err
	}
	return nil
}

// Stop ends the daemon and waits for it.
func (d *Daemon) Stop() error {
	d.cancel(ErrStopped)
	return d.Wait()
}

// Do applies a command to the core and returns once its effects are durable.
func (d *Daemon) Do(ctx context.Context, apply func(now protocols.Time, core *federation.Core) (federation.Effects, error)) error {
	return d.call(ctx, input{apply: apply})
}

func (d *Daemon) call(ctx context.Context, in input) error {
	done := make(chan error, 1)
	in.done = done
	select {
	case d.inputs <- in:
	case <-ctx.Done():
		return ctx.Err()
	case <-d.ctx.Done():
		return ErrStopped
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-d.ctx.Done():
		return ErrStopped
	}
}

// View lets read look at the core. It must not change it or keep it. Once View has returned, read does not run: else
// strangers who ask and hang up could queue any amount of work.
func (d *Daemon) View(ctx context.Context, read func(now protocols.Time, core *federation.Core)) error {
	var once sync.Once
	defer once.Do(func() {}) // waits for read, if that has begun
	return d.call(ctx, input{reads: true, apply: func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		once.Do(func() { read(now, core) })
		return federation.Effects{}, nil
	}})
}

// now is the clock of the core: milliseconds since the start, from 1.
func (d *Daemon) now() protocols.Time { return protocols.Time(time.Since(d.start).Milliseconds()) + 1 }

// enqueue hands an input to the loop; it gives up when the daemon stops.
func (d *Daemon) enqueue(in input) bool {
	select {
	case d.inputs <- in:
		return true
	case <-d.ctx.Done():
		return false
	}
}

// loop is the only goroutine that touches the core.
func (d *Daemon) loop(initial federation.Effects) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	b := &batch{effects: initial}
	events := d.cfg.Network.Events()
	for {
		d.drain(b, events)
		if d.ctx.Err() != nil {
			return // nothing more leaves, least of all from one of two copies
		}
		b.effects.Append(d.core.Tick(d.now()))
		if err := d.settle(b); err != nil {
			d.fail(err)
			return
		}
		*b = batch{}
		d.metrics.overlay.look(d.now(), d.core)
		d.metrics.pool.look(d.core)
		timer.Reset(d.untilDeadline())
		select {
		case in := <-d.inputs:
			b.apply(d, in)
		case ev, ok := <-events:
			if !ok {
				events = nil
				continue
			}
			d.fromNetwork(b, ev)
		case <-timer.C:
		case <-d.ctx.Done():
			return
		}
	}
}

// untilDeadline is how long the core can be left alone.
func (d *Daemon) untilDeadline() time.Duration {
	deadline := d.core.Deadline()
	if deadline == protocols.Never {
		return time.Hour
	}
	return max(0, time.Duration(deadline-d.now())*time.Millisecond)
}

// batch collects the effects of inputs that share one commit.
type batch struct {
	effects federation.Effects
	inputs  int
	answers []answer
}

type answer struct {
	to    chan<- error
	err   error
	reads bool
}

func (b *batch) apply(d *Daemon, in input) {
	effects, err := in.apply(d.now(), d.core)
	b.effects.Append(effects)
	b.inputs++
	if in.done != nil {
		b.answers = append(b.answers, answer{in.done, err, in.reads})
	} else if err != nil {
		d.cfg.Log.Warn("input refused", "err", err)
	}
}

// drain takes what waits already, so that it shares the commit.
func (d *Daemon) drain(b *batch, events <-chan p2p.Event) {
	for b.inputs < maxBatch {
		select {
		case in := <-d.inputs:
			b.apply(d, in)
		case ev, ok := <-events:
			if !ok {
				return
			}
			d.fromNetwork(b, ev)
		default:
			return
		}
	}
}

func (d *Daemon) fromNetwork(b *batch, ev p2p.Event) {
	b.inputs++
	d.noteUp(ev)
	now := d.now()
	switch ev := ev.(type) {
	case p2p.Frame:
		b.effects.Append(d.core.Step(now, ev.From, ev.Protocol, ev.Body))
	case p2p.PeerUp:
		b.effects.Append(d.core.PeerUp(now, ev.ID))
	case p2p.PeerDown:
		b.effects.Append(d.core.PeerDown(now, ev.ID))
	case p2p.PeerFault:
		b.effects.Faults = append(b.effects.Faults, ev.Fault)
	case p2p.IdentityInUse:
		if _, known := d.witnesses[ev.Witness]; !known { // a faulty member can repeat the report at will
			d.cfg.Log.Warn("a member reports that another running process uses this member's identity",
				"peer", peer.ID(ev.Witness).String())
		}
		d.witnesses[ev.Witness] = struct{}{}
		if d.cloned() {
			d.cfg.Log.Error("stopping", "err", ErrCloned)
			d.cancel(ErrCloned)
		}
	}
}

// cloned reports whether more members than may lie have seen a second process with this
// member's identity. Only members of the current epoch count, not applicants.
func (d *Daemon) cloned() bool {
	members, say := d.core.Members(), 0
	for _, m := range members {
		if _, ok := d.witnesses[m.ID]; ok {
			say++
		}
	}
	return say > protocols.MaxFaulty(len(members))
}

// settle makes a batch durable and then lets it take effect.
func (d *Daemon) settle(b *batch) error {
	begin, durable := time.Now(), protocols.MustSync(b.effects.Persist)
	events := make([]Event, len(b.effects.Out))
	var kept []*store.Event
	for i, decision := range b.effects.Out {
		events[i] = Event{At: begin, Decision: decision}
		kept = append(kept, d.keep(&events[i])...)
	}
	driver := drive.Driver[federation.Decision]{
		Commit: func(records []protocols.Record) error {
			if durable {
				defer prometheus.NewTimer(d.metrics.commit).ObserveDuration()
			}
			return d.cfg.Store.Write(records, kept...)
		},
		Send: func(m protocols.Envelope) {
			if !d.cfg.Network.Send(m.To, m.Protocol, m.Body) {
				d.metrics.unsent.Inc() // acknowledged messaging sends again
			}
		},
		Fault: func(f protocols.Fault) {
			d.metrics.faults.WithLabelValues(f.Kind).Inc()
			if d.faults.note(f) {
				d.hub.publish(Event{At: time.Now(), Fault: &f})
			}
		},
		Work: func(job protocols.Job) {
			select {
			case d.work <- job:
			default:
				d.wg.Go(func() { d.run(job) }) // the queue is full: rather a goroutine more than a stuck loop
			}
		},
		Out: func(decision federation.Decision) {
			d.act(decision)
			d.hub.publish(events[0])
			events = events[1:]
		},
	}
	if err := driver.Do(b.effects); err != nil {
		return err
	}
	var later []answer
	for _, a := range b.answers {
		if a.reads || durable {
			a.to <- a.err
		} else {
			later = append(later, a)
		}
	}
	if later != nil {
		select {
		case d.answers <- later:
		case <-d.ctx.Done():
		}
	}
	return nil
}

// syncer answers commands once their deferred records are on disk. It also syncs at intervals, so that the daemon
// stops soon after its database fails or disappears.
func (d *Daemon) syncer() {
	tick := time.NewTicker(syncInterval)
	defer tick.Stop()
	for {
		var answers []answer
		select {
		case answers = <-d.answers:
		case <-tick.C:
		case <-d.ctx.Done():
			return
		}
		if err := d.cfg.Store.Sync(); err != nil {
			d.fail(err)
			return
		}
		for _, a := range answers {
			a.to <- a.err
		}
	}
}

// fail stops the daemon, since memory is ahead of the disk.
func (d *Daemon) fail(err error) {
	d.cfg.Log.Error("stopping: a write to the disk failed, so memory is ahead of it", "err", err)
	d.cancel(fmt.Errorf("%w: %w", ErrDisk, err))
}

// act does what the core asks of its driver.
func (d *Daemon) act(decision federation.Decision) {
	d.actMembers(decision)
	d.record(decision)
	switch decision := decision.(type) {
	case federation.LogOlder:
		if decision.Copied {
			d.cfg.Log.Error("other members received votes that this process did not cast, so a second one uses this member's identity; "+
				"this member does not vote until its operator vouches for it", "position", decision.Position)
		} else {
			d.cfg.Log.Warn("the database is older than votes that other members received; this member votes again after the next entry of the log",
				"position", decision.Position)
		}
	case federation.LogBroken:
		d.cfg.Log.Error("this member takes no part in the log any longer, and signs no payments", "position", decision.Position, "err", decision.Err)
	case federation.RequestUndone:
		d.cfg.Log.Error("a reorganisation undid the payment of a settled request; the members do not pay it again by themselves",
			"request", short(decision.Request), "txid", decision.TxID, "height", decision.Height)
	case federation.EvidenceFound:
		d.metrics.evidence.WithLabelValues(decision.Kind).Inc()
		d.cfg.Log.Warn("new evidence: a member broke the protocol", "peer", peer.ID(decision.Culprit).String(),
			"kind", decision.Kind, "where", decision.Place, "evidence", decision.ID.String())
	case federation.Submit:
		d.submit(submission{request: &decision.Request, tx: decision.Tx})
	case federation.SubmitTx:
		d.submit(submission{tx: decision.Tx})
	case federation.FindOutputs:
		d.locate(decision)
	case federation.EpochUnknown:
		d.cfg.Log.Warn("epoch ended by an unknown transaction; fetching its proof from peers", "epoch", decision.Epoch, "txid", decision.TxID)
		d.look()
	case federation.RewardFound:
		if decision.Outdated {
			d.cfg.Log.Warn("a block pays an old address of the pool; its coin is moved to the new one, but later ones will be lost", "height", decision.Block.Height, "coin", decision.Coin)
		}
		signal(d.rewards)
	case federation.AskExternal:
		d.wg.Go(func() { d.askExternal(decision) })
	case federation.Rescan:
		select {
		case d.rescans <- decision:
		default: // one is waiting already, and reads where the core stands
		}
	}
}

func (d *Daemon) worker() {
	for {
		select {
		case job := <-d.work:
			d.run(job)
		case <-d.ctx.Done():
			return
		}
	}
}

func (d *Daemon) run(job protocols.Job) {
	result := job.Run()
	d.enqueue(input{apply: func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		return core.Done(now, job.ID, result), nil
	}})
}

// short is how IDs stand in logs.
func short(id fmt.Stringer) string { return id.String()[:12] }

package sim

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxTicks is how many ticks a process can take at a single instant before it's considered to be spinning.
const maxTicks = 1000

// A Node is a machine with a seed and a disk. It runs at most one process at a time.
type Node struct {
	ID   module.MemberID
	Card *membership.Card

	// Core belongs to the running process, and is nil if there isn't one. Only modify it inside [Node.Do].
	Core *core.Core

	// Bitcoin is the node's Bitcoin node, and directory stores its public files. Both are nil in a world without funds.
	Bitcoin   *market.Node
	publicDir memDir

	// corrections contains the operator's standing votes for balance tables, as of the end of the last process.
	corrections []*poolstate.Correction

	stream // draws the node's secrets, how long it and its operator take, and what a crash loses

	world      *World
	keys       *memberkey.Keys
	charter    *membership.Charter    // nil unless the node's charter differs from the world's
	invitation *membership.Invitation // nil for a founder
	agent      *agent                 // nil for an honest node
	process    *process               // nil while the node is off
	tickAt     Time                   // the process's deadline, on the world's clock

	uplink uplink

	disk     drivetest.Disk
	deferred [][]protocols.Record // batches since the last commit, which a crash may lose

	// isRestored is set when a backup is restored and cleared once a process commits its first batch.
	isRestored bool

	// hadOldDisk is set by an undeclared restore or forced voting. It excuses double votes, detected rollbacks and a
	// failure to forward (see awaitsFirstEntry). Scenarios may override it.
	hadOldDisk bool

	// hadSecondCopy is set by scenarios that resume a process after another has run. It excuses bad acknowledgements.
	hadSecondCopy bool

	// atStart lists the calls to run when the next process starts.
	atStart []func()

	// isAdmitted is true for a founder, and for any other node once the log has admitted it.
	isAdmitted bool

	// isLinkedToAll is true once the operator has given the node direct links in a world with a line.
	isLinkedToAll bool

	// isReplaced is true once the operators have asked to admit another node in its place.
	isReplaced bool

	// plansToStop is true once the node's operator has decided to leave and stop without waiting for a handover.
	plansToStop bool

	// isSpare is set when the operators choose the node as a spare and cleared when it's promoted.
	isSpare bool

	// spareSerial mirrors membership.Node.SpareSerial. It's set by the ledger.
	spareSerial uint64

	// successorOf is the member this node was last admitted or promoted to replace, or nil. It's set by the ledger.
	successorOf *Node

	// neverPays is true if the node's operator won't pay a deposit.
	neverPays bool

	// isAsleep is true during an outage long enough that the federation has to continue without the node.
	isAsleep bool

	// release is the latest board version that the node's next process can run.
	release uint32

	// isGone is true once the node is permanently offline.
	isGone bool

	// applied is the number of entries applied by the node's latest process.
	applied uint64

	// newsSeen is how much of World.news has reached this node.
	newsSeen int

	// absence is how long the node has been offline or cut off while other honest nodes were running.
	absence Time

	// clockError is how far ahead the node's wall clock is (negative if behind). It's set by scenarios.
	clockError Time

	// lowestClockError is the lowest clockError with which the node has read its clock.
	lowestClockError Time
}

// A process is one run of the daemon on a node.
type process struct {
	machine machine
	started Time // world time at which the process's own clock reads zero

	versionLimits map[string]uint32 // see Node.versionLimits

	// processor is nil if computation takes no virtual time.
	processor *processor

	// roster lists the nodes that the process dials.
	roster []module.MemberID

	// retries contains the operator's fallback for each action, run if the action fails or its result is unknown.
	retries map[replica.Ticket]func()

	// openings contains the operator's proposals whose calls to Open the log hasn't confirmed yet.
	openings map[replica.Ticket]*Proposal

	// isDoomed makes the process die partway through its next batch. The node then stays offline for downtime.
	isDoomed bool
	downtime Time

	ticks    int // number of ticks at lastTick
	lastTick Time

	// waited is the number of entries committed while this member's command has been waiting (L1).
	waited int
}

// A machine is the state machine that a process drives.
type machine interface {
	Step(now Time, from module.MemberID, p protocols.Protocol, frame []byte) core.Effects
	LinkUp(now Time, id module.MemberID) core.Effects
	LinkDown(now Time, id module.MemberID) core.Effects
	Done(now Time, jobID string, result any) core.Effects
	Tick(now Time) core.Effects
	Deadline() Time
}

// addNode creates a node without starting it.
func (w *World) addNode() *Node {
	n := &Node{world: w, disk: drivetest.Disk{}, tickAt: protocols.Never, release: w.release}
	n.stream = newStream(w.cfg.Seed, "node", len(w.Nodes))
	n.keys = must.Get(memberkey.Derive(n.randomBytes(32), 0))
	aux := func() [32]byte { return [32]byte(n.randomBytes(32)) }
	n.Card = must.Get(membership.NewCard(n.keys, fmt.Sprint("n", len(w.Nodes)), 0, nil, aux))
	if w.cfg.Funds != nil && w.cfg.Funds.Bonds {
		address := must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, walletScript(n)))
		n.Card = must.Get(n.Card.WithRefundAddress(n.keys, address, func() [32]byte { return [32]byte{} }))
	}

	n.ID = n.Card.NodeID()
	w.Nodes = append(w.Nodes, n)
	w.byID[n.ID] = n
	for _, r := range filter(w.rollouts, func(r *rollout) bool { return r.steps > 0 }) {
		r.old = append(r.old, n)
	}
	return n
}

// String returns the name on the node's card.
func (n *Node) String() string { return n.Card.Name }

// Now returns the time on the running process's clock.
func (n *Node) Now() Time { return n.world.Now() - n.process.started }

// readClock returns the date on the node's wall clock. The process treats it as confirmed even if it's wrong, which is
// the worst case (spec timing-5).
func (n *Node) readClock() int64 {
	n.lowestClockError = min(n.lowestClockError, n.clockError)
	return n.world.date() + int64(n.clockError)
}

// IsHonest reports whether the node follows the protocol.
func (n *Node) IsHonest() bool { return n.agent == nil }

// IsGone reports whether the node is permanently offline.
func (n *Node) IsGone() bool { return n.isGone }

// isCorrect reports whether the federation can count on the node.
func (n *Node) isCorrect() bool { return n.IsHonest() && !n.isGone && !n.isAsleep }

// isAttacking reports whether the node is faulty and hasn't given up its tactics.
func (n *Node) isAttacking() bool { return n.agent != nil && len(n.agent.tactics) > 0 }

// Start starts a process from the node's disk, unless one is running or the node is gone.
func (n *Node) Start() {
	w := n.world
	if n.process != nil || n.isGone || n.isAsleep || w.isStopped {
		return
	}

	w.logf("%v starts", n)
	notices := new(board)
	tuning := w.cfg.Tuning
	tuning.VersionLimits = n.versionLimits()
	c, effects, err := core.New(0, core.Config{
		Charter:      cmp.Or(n.charter, w.Charter),
		Keys:         n.keys,
		Invitation:   n.invitation,
		Modules:      []module.Instance{{Module: notices, Reactor: boardReactor{board: notices, node: n}}},
		Extension:    n.bitcoinConfig(),
		HasValidator: true,
		Allow:        []string{signer.AllowReserves},
		LazyRecords:  n.seek,
		Rand:         rand.NewChaCha8([32]byte(n.randomBytes(32))),
		Date:         n.readClock,
		Restored:     n.isRestored,
		Tuning:       tuning,
	}, n.disk.Shuffled(n.random))
	if err != nil {
		w.failf("%v failed to start from its own disk: %v", n, err)
	}

	n.Core = c
	n.applied = 0
	n.process = &process{
		machine:       c,
		versionLimits: tuning.VersionLimits,
		started:       w.Now(),
		retries:       make(map[replica.Ticket]func()),
		openings:      make(map[replica.Ticket]*Proposal),
	}
	if n.agent != nil {
		n.process.machine, effects = newProxy(n.agent, c, effects)
	} else if w.cfg.CPUTime != nil {
		n.process.processor = &processor{}
	}
	n.carryOut(effects)
	n.isRestored = false

	n.after(recoveryTime/2, n.watchIssuer)
	for _, f := range n.atStart {
		w.After(0, f)
	}
	n.atStart = nil
	w.network.rewire()
}

// Stop shuts the process down cleanly, without losing any records.
func (n *Node) Stop() {
	n.flush(len(n.deferred))
	n.end("stops")
}

// Crash kills the process immediately. Any number of its most recent deferred batches may be lost.
func (n *Node) Crash() {
	n.flush(n.intN(len(n.deferred) + 1))
	n.end("crashes")
}

// CrashInNextBatch makes the process crash during its next batch, either before the commit or after sending any number
// of frames. The node restarts after downtime.
func (n *Node) CrashInNextBatch(downtime Time) {
	if n.process != nil {
		n.process.isDoomed = true
		n.process.downtime = downtime
	}
}

// SwitchOff stops the node permanently. For as long as it's a member, it counts as one of the f faulty members.
func (n *Node) SwitchOff() {
	n.isGone = true
	n.world.goals.faults++
	n.flush(len(n.deferred))
	n.end("is switched off")
	n.world.network.rewire()
}

// Sleep crashes the node and keeps it offline for d. Unlike other outages, this doesn't suspend deadlines, so the node
// counts as one of the f faulty members in the meantime.
func (n *Node) Sleep(d Time) {
	w := n.world
	w.logf("%v sleeps for %v", n, duration(d))
	n.isAsleep = true
	w.goals.faults++
	n.Crash()

	w.After(d, func() {
		n.isAsleep = false
		w.network.rewire() // Its return is a disturbance, which gives it time to catch up.
		n.Start()
	})
}

// Backup returns a copy of the disk.
func (n *Node) Backup() drivetest.Disk { return maps.Clone(n.disk) }

// Values for the isDeclared argument of [Node.Restore], which specifies whether the operator tells the node that its
// disk is a backup.
const (
	Declared   = true
	Undeclared = false
)

// Restore crashes the process and replaces the disk with a backup. If isDeclared is true, the next process knows it was
// restored and has a fresh invitation (spec replica-11).
func (n *Node) Restore(backup drivetest.Disk, isDeclared bool) {
	n.Crash()
	n.world.logf("%v gets an old disk (declared: %v)", n, isDeclared)
	n.disk = maps.Clone(backup)
	n.loseCorrections()
	n.isRestored = isDeclared
	n.hadOldDisk = n.hadOldDisk || !isDeclared
	if isDeclared {
		n.invitation = n.nextIssuer().invite()
	}
}

// end discards the running process, if any. The operator retries every action that the log hasn't confirmed.
func (n *Node) end(how string) {
	p := n.process
	if p == nil {
		return
	}

	n.world.logf("%v %s", n, how)
	n.saveCorrections()
	n.Core = nil
	n.process = nil
	n.deferred = nil
	n.tickAt = protocols.Never

	for _, ticket := range slices.Sorted(maps.Keys(p.retries)) {
		p.retries[ticket]()
	}
	n.world.network.rewire()
}

// seek implements protocols.LazyRecords.
func (n *Node) seek(from string) (protocols.Record, error) {
	return protocols.LazyRecords(n.disk.Seek).After(slices.Concat(n.deferred...))(from)
}

// flush makes the oldest deferred batches durable.
func (n *Node) flush(batches int) {
	for _, batch := range n.deferred[:batches] {
		_ = n.disk.Commit(batch) // A virtual disk never fails.
	}
	n.deferred = n.deferred[batches:]
}

// Do passes an application input to the running process and carries out the effects.
func (n *Node) Do(input func(now Time) core.Effects) {
	defer n.world.failOnPanic()
	var batch core.Effects
	n.compute(func() { batch = input(n.Now()) })
	n.carryOut(batch)
}

// after calls f after a delay, unless the process has ended by then.
func (n *Node) after(delay Time, f func()) {
	p := n.process
	n.world.After(delay, func() {
		if p != nil && n.process == p {
			f()
		}
	})
}

// slowness returns a random duration for a piece of work. The adversary takes no time, so its dealings and nonces
// arrive first.
func (n *Node) slowness(r Range) Time {
	if !n.IsHonest() {
		return 0
	}
	return n.draw(r)
}

func (n *Node) tick() {
	p := n.process
	now := n.world.Now()
	if p.lastTick != now {
		p.ticks = 0
		p.lastTick = now
	}
	n.world.countStep()
	p.ticks++
	if p.ticks > maxTicks {
		n.world.failf("%v is spinning: its deadline is still due after %d ticks", n, maxTicks)
	}
	n.Do(n.runBatch)
}

// carryOut handles one batch of effects. Like a real member, it writes records to disk before sending frames or
// reporting events.
func (n *Node) carryOut(batch core.Effects) {
	w := n.world
	p := n.process

	whole := batch
	dies := p.isDoomed && len(batch.Persist)+len(batch.Send) > 0
	if dies {
		batch = drivetest.Torn(batch, n.intN(len(batch.Send)+2))
	}

	// A batch that's lost before its sync may have decided a slot with this node's own precommit. No one will ever see
	// that vote, so the others are free to decide another entry (spec consensus-9).
	isLost := len(batch.Persist) == 0 && protocols.MustSync(whole.Persist)
	if isLost && slices.ContainsFunc(whole.Persist, isEntryRecord) {
		whole = core.Effects{Faults: whole.Faults, Out: filter(whole.Out, isFailure)}
	}
	w.ledger.observe(n, whole)

	if len(batch.Persist) > 0 {
		n.deferred = append(n.deferred, batch.Persist)
	}
	if protocols.MustSync(batch.Persist) {
		n.flush(len(n.deferred))
	}

	if p.processor != nil {
		batch = p.processor.schedule(n, batch)
	}
	for _, frame := range batch.Send {
		n.checkSigningFrame(frame)
		w.network.send(n, frame)
	}
	if dies {
		n.Crash()
		w.After(p.downtime, n.Start)
		return
	}
	n.checkForwardedSigning(batch.Send)

	for _, job := range batch.Work {
		n.after(n.slowness(w.cfg.Jobs), func() {
			n.carryOut(p.machine.Done(n.Now(), job.ID, job.Run()))
		})
	}

	n.tickAt = protocols.Never
	var deadline Time
	n.compute(func() { deadline = p.machine.Deadline() })
	if deadline < protocols.Never-max(0, p.started) { // Otherwise the sum would reach Never, or overflow.
		n.tickAt = max(w.Now(), p.started+deadline)
	}
	if p.processor != nil {
		n.tickAt = p.processor.nextBatch(w, n.tickAt)
	}

	for _, event := range batch.Out {
		n.handle(event)
	}
}

// handle reacts to an event the way the daemon would.
func (n *Node) handle(event module.Event) {
	switch event := event.(type) {
	case core.RosterChanged:
		n.process.roster = xslices.Map(event.Peers, (*membership.Card).NodeID)
		n.world.network.rewire()
	case replica.Confirmed:
		if r := n.process.openings[event.Ticket]; r != nil {
			r.checkOpening(event.Err)
		}
		delete(n.process.openings, event.Ticket)
		if retry := n.process.retries[event.Ticket]; retry != nil && event.Err != nil {
			retry()
		}
		delete(n.process.retries, event.Ticket)
	case replica.Released:
		if n.IsHonest() {
			n.after(0, n.SwitchOff) // The operator shuts down as early as allowed (spec membership-7).
		}
	case consensus.MissingVote:
		if n.IsHonest() && !n.hadOldDisk && event.ProvesRollback() {
			n.world.failf("consensus-10: %v would halt for a vote in slot %d, although its disk is not old",
				n, event.Slot)
		}
		if n.IsHonest() {
			n.world.logf("%v finds a vote in slot %d that it has forgotten (copied: %v)", n, event.Slot, event.Copied)
		} else {
			n.after(0, n.forceVoting) // The agent rewrote this vote.
		}
	case membership.Overdue:
		if n.IsHonest() {
			n.world.handleOverdue(n.world.byID[event.Card.NodeID()], event.Reason)
		}
	case replica.Gap:
		n.world.logf("%v takes a snapshot from slot %d to %d", n, event.From, event.To)
	case signer.Validate:
		n.validate(event)
	case policy.Validate:
		n.validateSpend(event)
	case poolstate.Published:
		if n.IsHonest() {
			n.world.economy.pool.mirror(n)
		}
	case signer.Finished:
		n.finishSigning(event.Status)
	}

	if n.world.OnEvent != nil {
		n.world.OnEvent(n, event)
	}
}

// forceVoting assures the process that no other process is running with its identity. If the process is behind, its
// operator tries again later.
func (n *Node) forceVoting() {
	n.hadOldDisk = true // consensus-11 accepts one double vote, but no fork and no conviction.
	n.Do(func(now Time) core.Effects {
		effects, err := n.Core.ForceVoting(now)
		if errors.Is(err, replica.ErrBehind) {
			n.after(Second, n.forceVoting)
		}
		return effects
	})
}

// describe returns the node's position in the log and what it's waiting for.
func (n *Node) describe() string {
	if n.process == nil {
		return fmt.Sprintf("%v is off", n)
	}

	s := n.Core.Replica.Status(n.Now())
	text := fmt.Sprintf("%v (honest: %v): committee %d, slot %d, round %d",
		n, n.IsHonest(), s.Committee.Number, s.Slot, s.Round)
	if s.NotVoting != nil {
		text += fmt.Sprintf(" (%v)", s.NotVoting)
	}
	for _, wait := range n.Core.Waits(n.Now()) {
		text += fmt.Sprintf("; %s %v", wait.Reason, n.world.nodes(wait.Members))
	}
	return text
}

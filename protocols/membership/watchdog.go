package membership

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// The log doesn't have a clock, so each member measures locally how long other nodes keep it waiting. It runs up to
// three timers per node: one for silence, one for missing key ceremony messages, and one for a missing deposit. The
// timeouts last hours or days, so the timers are checkpointed regularly to survive restarts.

const (
	hour protocols.Time = 60 * 60 * 1000
	day                 = 24 * hour
)

// Timeouts specifies how long a member waits for another node, in milliseconds. When a timeout expires, the member
// warns its operator if the node is a member, or votes to drop it if it's a pending member (spec membership-3).
//
// Zero selects the default, which is suitable for mainnet, and protocols.Never disables the timeout. Members don't have
// to use the same values.
type Timeouts struct {
	// Silence is how long a member may go without sending a command or consensus message. After that, a spare may take
	// its seat (spec membership-11). The default is three days.
	Silence protocols.Time

	// MemberSteps is the total time that key ceremonies may spend waiting for one member's messages (steps), either
	// during one reconfiguration or between two. The default is three days.
	MemberSteps protocols.Time

	// PendingMemberSteps is like MemberSteps, but for pending members. The default is six hours.
	PendingMemberSteps protocols.Time

	// MemberDeposit is how long a member may go without a bond or deposit, if the federation uses bonds. The default is
	// one week.
	MemberDeposit protocols.Time

	// PendingMemberDeposit is like MemberDeposit, but for pending members. The default is five days.
	PendingMemberDeposit protocols.Time
}

func (t Timeouts) withDefaults() Timeouts {
	return Timeouts{
		Silence:              cmp.Or(max(0, t.Silence), 3*day),
		MemberSteps:          cmp.Or(max(0, t.MemberSteps), 3*day),
		PendingMemberSteps:   cmp.Or(max(0, t.PendingMemberSteps), 6*hour),
		MemberDeposit:        cmp.Or(max(0, t.MemberDeposit), 7*day),
		PendingMemberDeposit: cmp.Or(max(0, t.PendingMemberDeposit), 5*day),
	}
}

// A timerID identifies a timer by its node and the kind of timeout it measures.
type timerID struct {
	node      module.MemberID
	admission uint64
	reason    Reason // Silent, Stalled or Unbonded
	change    uint64 // Stalled only: Reconfiguration.Change, or 0 between reconfigurations
}

// observation returns an observation that the node is overdue.
func (id timerID) observation() []byte {
	return message{op: opOverdue, node: id.node, admission: id.admission, reason: id.reason}.encode()
}

// A timer measures one timeout for one node.
type timer struct {
	timerID
	stopwatch

	// These fields are set on every watchdog update.
	timeout   protocols.Time
	isExcused bool // the node is a member that doesn't currently owe anything, so there's no reason to warn
}

// A watchdog manages a member's timers for all other nodes, and decides when to persist them.
type watchdog struct {
	timeouts Timeouts
	isSynced func() bool // see ReactorConfig.IsSynced
	timers   []*timer    // members first, then pending members, in the same order as the state

	// lastCommand is the value of Local.LastCommand at the last update.
	lastCommand protocols.Time

	// saved is a copy of the timers as of the last checkpoint, minus the silence timers of nodes we've heard from
	// since.
	saved []*timer

	// mustSync is true if a silence timer was removed from saved and the removal hasn't been persisted yet.
	mustSync bool

	// checkpointAt is when the next checkpoint is due.
	checkpointAt protocols.Time
}

// update syncs the timers with the clock and the replicated state. awaitedNodes lists the nodes that the current key
// ceremony is waiting for.
func (w *watchdog) update(local module.Local, state *Module, awaitedNodes []module.MemberID) {
	previous := w.timers
	isConfirmed := local.LastCommand() != w.lastCommand
	w.timers = make([]*timer, 0, len(previous))
	w.lastCommand = local.LastCommand()
	if !local.Committee().Has(local.Self()) {
		return // only members vote
	}

	// keep carries a timer over to the new list, creating it if necessary. Timers that aren't kept are dropped.
	keep := func(id timerID, timeout protocols.Time, run bool) *timer {
		t := timerFor(id, previous, len(w.timers))
		t.timeout = timeout
		t.update(local.Now(), timeout, run)
		if isConfirmed {
			t.confirm()
		}
		w.timers = append(w.timers, t)
		return t
	}

	// Change is 0 between reconfigurations. Any steps owed then are for application key ceremonies.
	reconfiguration, _ := state.Reconfiguration()
	keepSteps := func(n *Node, timeout protocols.Time) {
		owes := slices.Contains(awaitedNodes, n.ID)
		id := timerID{node: n.ID, admission: n.Admission, reason: Stalled, change: reconfiguration.Change}
		t := keep(id, timeout, owes)
		t.isExcused = !owes && !state.IsGuest(n.ID)

		isBetweenCeremonies := reconfiguration.Change == 0 && len(awaitedNodes) == 0
		if t.isExcused && isBetweenCeremonies && isConfirmed && t.isExpired(timeout) {
			t.reset(local.Now()) // or the member would be overdue as soon as the next ceremony starts
		}
	}

	keepDeposit := func(n *Node, timeout protocols.Time) {
		// A deposit only stops the timer, since its owner can still take it back. Locking the bond deletes the timer.
		if state.escrow == nil || state.escrow.MayEnter(n.ID) {
			return
		}
		owes := state.isUnbonded(n.ID)
		run := owes && (w.isSynced == nil || w.isSynced())
		t := keep(timerID{node: n.ID, admission: n.Admission, reason: Unbonded}, timeout, run)
		t.isExcused = !owes && !state.IsGuest(n.ID)
	}

	for _, n := range state.members.without(local.Self()) {
		// Silence timers always run, and every message from the node resets them.
		keep(timerID{node: n.ID, admission: n.Admission, reason: Silent}, w.timeouts.Silence, true)
		keepSteps(n, w.timeouts.MemberSteps)
		keepDeposit(n, w.timeouts.MemberDeposit)
	}

	// Pending members don't have a silence timer, since they needn't send anything until a ceremony is waiting for
	// them.
	for _, n := range state.pending {
		keepSteps(n, w.timeouts.PendingMemberSteps)
		keepDeposit(n, w.timeouts.PendingMemberDeposit)
	}
}

// timerFor returns the timer with the given ID, or a new one. It tries the expected index first as a fast path: update
// runs after every input, but the list only changes when the state does.
func timerFor(id timerID, timers []*timer, expected int) *timer {
	if expected < len(timers) && timers[expected].timerID == id {
		return timers[expected]
	}
	if t := xslices.Find(timers, func(t *timer) bool { return t.timerID == id }); t != nil {
		return t
	}
	return &timer{timerID: id}
}

// resetSilence resets a node's silence timer, including the checkpointed copy.
func (w *watchdog) resetSilence(now protocols.Time, id module.MemberID) {
	isSilence := func(t *timer) bool { return t.reason == Silent && t.node == id }
	if t := xslices.Find(w.timers, isSilence); t != nil {
		t.reset(now)
	}
	if i := slices.IndexFunc(w.saved, isSilence); i >= 0 {
		w.saved = slices.Delete(w.saved, i, i+1)
		w.mustSync = true
	}
}

// overdue returns the IDs of the expired timers. It returns nothing until the log has applied a command from this
// process, which gives other nodes time to reach this member after it starts.
func (w *watchdog) overdue() []timerID {
	if w.lastCommand == protocols.Never {
		return nil
	}

	var expired []timerID
	for _, t := range w.timers {
		if t.isExpired(t.timeout) && !t.isExcused {
			expired = append(expired, t.timerID)
		}
	}
	return expired
}

// needsProbe reports whether any timer is waiting for the log to apply one of this member's commands.
func (w *watchdog) needsProbe() bool {
	return slices.ContainsFunc(w.timers, func(t *timer) bool { return t.isPaused(t.timeout) })
}

// deadline returns when update and checkpoint must be called next.
func (w *watchdog) deadline() protocols.Time {
	deadline := w.checkpointAt
	for _, t := range w.timers {
		deadline = min(deadline, t.deadline(t.timeout))
	}
	return deadline
}

// checkpoint returns a record of the timers if a checkpoint is due or a persisted silence timer has been reset.
//
// Regular checkpoints are deferred, since losing one in a crash only makes this member wait longer. A silence timer
// reset is written immediately, because losing it could trigger a warning about a member that's alive.
func (w *watchdog) checkpoint(now protocols.Time) []protocols.Record {
	isDue := now >= w.checkpointAt
	if !isDue && !w.mustSync {
		return nil
	}

	if isDue {
		w.saved = copyStarted(w.timers)
		shortest := min(w.timeouts.Silence, w.timeouts.MemberSteps, w.timeouts.PendingMemberSteps)
		w.checkpointAt = now + confirmationInterval(shortest)
	}

	record := protocols.Record{Key: timersKey, Value: codec.Write(timersLayout(&w.saved)), Deferred: !w.mustSync}
	w.mustSync = false
	return []protocols.Record{record}
}

// restore loads a record returned by checkpoint. The timers stay stopped until the next update, so the time this node
// was down doesn't count.
func (w *watchdog) restore(value []byte) error {
	if err := codec.Parse(value, timersLayout(&w.saved)); err != nil {
		return err
	}
	w.timers = copyStarted(w.saved)
	return nil
}

// copyStarted returns copies of the timers with nonzero elapsed time.
func copyStarted(timers []*timer) []*timer {
	var copies []*timer
	for _, t := range timers {
		if t.elapsed() > 0 {
			copies = append(copies, new(*t))
		}
	}
	return copies
}

func timersLayout(timers *[]*timer) func(*codec.Codec) {
	return func(c *codec.Codec) {
		codec.List(c, 2, timers, func(item **timer) {
			t := codec.New(c, item)
			codec.Bytes(c, 1, &t.node)
			codec.Int(c, 1, &t.reason)
			codec.Int(c, 8, &t.admission, &t.change)
			t.stopwatch.layout(c)
		})
	}
}

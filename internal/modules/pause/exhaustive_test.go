package pause_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// An instruction is numbered in the order that the operator gave it. The zero value means that there wasn't one.
type instruction struct {
	number int
	reason string // empty for a resume
}

func newer(a, b instruction) instruction {
	if a.number > b.number {
		return a
	}
	return b
}

// instructionModel restates rule signer-17.
type instructionModel struct {
	count       int
	onDisk      instruction
	inLog       instruction
	inHerLog    instruction // as far as she has followed it
	sent        []instruction
	isOwn       bool // onDisk was given since she started
	hasLostDisk bool
	isClockSlow bool
}

// isOrdered reports whether the numbers reflect the real order. A member that has forgotten its last number can only
// rely on its clock.
func (m *instructionModel) isOrdered() bool { return !m.hasLostDisk || !m.isClockSlow }

// An instructionWorld is Alice's reactor, her copy of the state, and the state at the end of the log.
type instructionWorld struct {
	instructionModel
	fatalf exhaust.Fatalf

	reactor    *pause.Reactor
	state, log *pause.Module
	disk       []protocols.Record
	ops        [][]byte // on their way into the log
	local      clock
}

type clock struct {
	module.Local
	date protocols.UnixMilli
}

func (c clock) Date() protocols.UnixMilli { return c.date }
func (clock) LastCommand() protocols.Time { return protocols.Never }
func (clock) Committee() module.Committee {
	return module.Committee{Members: []module.MemberID{"alice", "bob"}}
}

type quietEnv struct{ module.Env }

func (quietEnv) Emit(module.Event) {}

func (w *instructionWorld) must(err error) {
	if err != nil {
		w.fatalf("unexpected error: %v", err)
	}
}

func (w *instructionWorld) persist(fx module.Effects) {
	if len(fx.Persist) > 0 {
		w.disk = fx.Persist
	}
}

func (w *instructionWorld) instruct(isPause bool) {
	serial := w.reactor.Serial()
	w.local.date += 10
	w.count++
	w.onDisk = instruction{number: w.count}
	w.isOwn = true
	if isPause {
		w.onDisk.reason = fmt.Sprint("audit ", w.count)
		w.persist(w.reactor.Pause(w.local, w.onDisk.reason))
	} else {
		w.persist(w.reactor.Resume(w.local))
	}

	if got := w.reactor.Serial(); got <= serial { // Approvals are only voided if it changes.
		w.fatalf("the serial number is %d, want more than %d", got, serial)
	}
}

func (w *instructionWorld) send() {
	ops, _ := w.reactor.Desired(w.local)
	for _, op := range ops {
		w.ops = append(w.ops, op)
		w.sent = append(w.sent, w.onDisk)
	}
}

func (w *instructionWorld) deliver(i int) {
	w.must(w.log.Apply(quietEnv{}, "alice", w.ops[i]))
	w.inLog = newer(w.inLog, w.sent[i])
	w.ops = slices.Delete(w.ops, i, i+1)
	w.sent = slices.Delete(w.sent, i, i+1)
}

func (w *instructionWorld) deliverAll() {
	for len(w.ops) > 0 {
		w.deliver(0)
	}
}

func (w *instructionWorld) catchUp() {
	w.must(w.state.Restore(w.log.Snapshot()))
	w.inHerLog = w.inLog
	fx, _, _ := w.reactor.Advance(w.local)
	w.persist(fx)
}

func (w *instructionWorld) restart() {
	w.reactor = pause.NewReactor(w.state, "alice")
	w.must(w.reactor.Start(w.disk))
	w.reactor.SuspectRollback(!w.hasLostDisk)
	w.isOwn = false
}

func (w *instructionWorld) loseDisk() {
	w.disk = nil
	w.state = pause.New()
	w.onDisk = instruction{}
	w.inHerLog = instruction{}
	w.hasLostDisk = true
	w.restart()
}

func (w *instructionWorld) want(where string, r *pause.Reactor, id module.MemberID, want string) {
	if got, isPaused := r.Of(id); got != want || isPaused != (want != "") {
		w.fatalf("%s, %s is paused = %t with the reason %q, want the reason %q", where, id, isPaused, got, want)
	}
}

func (w *instructionWorld) check() {
	atBob := pause.NewReactor(w.log, "bob")
	w.want("in the log", atBob, "bob", "his own")
	if w.isOrdered() {
		w.want("in the log", atBob, "alice", w.inLog.reason)
	}

	switch {
	case w.isOwn:
		w.want("locally", w.reactor, "alice", w.onDisk.reason)
	case w.isOrdered():
		w.want("locally", w.reactor, "alice", newer(w.onDisk, w.inHerLog).reason)
	}
	if got, want := w.reactor.IsPausedLocally(), w.isOwn && w.onDisk.reason != ""; got != want { // rule consensus-11
		w.fatalf("IsPausedLocally = %t, want %t", got, want)
	}
}

// settle checks that the log ends up with Alice's own setting, and that a restart doesn't change it.
func (w *instructionWorld) settle() {
	w.check()
	for range 2 {
		w.send()
		w.deliverAll()
		w.catchUp()
		w.check()
	}

	reason, _ := w.reactor.Of("alice")
	w.want("in the log", pause.NewReactor(w.log, "bob"), "alice", reason)
	w.want("locally", w.reactor, "bob", "his own")
	w.restart()
	w.want("after a restart", w.reactor, "alice", reason)
}

// catchUpAndRestart checks that her disk is enough to keep an instruction once she has seen all the earlier ones.
func (w *instructionWorld) catchUpAndRestart() {
	w.deliverAll()
	w.catchUp()
	w.restart()
	w.want("after a restart", w.reactor, "alice", w.onDisk.reason)
}

// TestEverySequenceOfInstructions checks that the newest pause or resume wins, even if operations are delayed, the disk
// is lost or the clock goes back (rule signer-17).
func TestEverySequenceOfInstructions(t *testing.T) {
	type world = *instructionWorld
	search := exhaust.Search[world]{
		Start: func(fatalf exhaust.Fatalf) world {
			w := &instructionWorld{fatalf: fatalf, state: pause.New(), log: pause.New(), local: clock{date: 1000}}
			w.must(w.log.Apply(quietEnv{}, "bob", directOp(1<<40, "his own")))
			w.restart()
			return w
		},
		Steps: []exhaust.Step[world]{
			{Name: "pause", Do: func(w world) { w.instruct(true) }},
			{Name: "resume", Do: func(w world) { w.instruct(false) }},
			{Name: "send", When: func(w world) bool { return !slices.Contains(w.sent, w.onDisk) }, Do: world.send},
			{Name: "the first op arrives", When: func(w world) bool { return len(w.ops) > 0 }, Do: func(w world) {
				w.deliver(0)
			}},
			{Name: "the second op arrives", When: func(w world) bool { return len(w.ops) > 1 }, Do: func(w world) {
				w.deliver(1)
			}},
			{Name: "catch up", Do: world.catchUp},
			{Name: "restart", Do: world.restart},
			{Name: "lose the disk", Do: world.loseDisk},
			{Name: "the clock goes back", Do: func(w world) {
				w.local.date -= 10 // as much as each instruction advances it, so numbers can be equal
				w.isClockSlow = true
			}},
		},
		Probes: []exhaust.Step[world]{
			{Name: "settle", Do: world.settle},
			{Name: "catch up and restart", When: func(w world) bool { return w.isOwn }, Do: world.catchUpAndRestart},
		},
	}
	search.Run(t, level.Pick(7, 8, 10))
}

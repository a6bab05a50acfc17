package datadir

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/member/datadir/recoveryfile"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
)

const (
	lowestWork = 1 // scrypt work factor
	maxWrites  = 8 // by one operation
	noCrash    = maxWrites
)

var nodePassphrase = []byte("only for tests")

// A machine has a data directory at node/, and a backup at usb/backup. The real operations are slow, so it only runs
// each of them once on the same files.
type machine struct {
	*recorder
	dir        Dir
	backupPath string

	original    tree // a member that has run, has an API token, and has been backed up
	invitations []*membership.Invitation
	outcomes    map[string]outcome
}

type outcome struct {
	states []tree
	err    error

	// What a member would have found before the operation.
	isRestored, isPaused, isUnconfirmed bool
}

// An operation is what a command does to the disk.
type operation struct {
	name string
	run  func(*machine) error
}

var (
	backUp = operation{"back up", func(m *machine) error {
		_, err := backup.Create(string(m.dir), m.backupPath, nodePassphrase, lowestWork)
		return err
	}}
	restoreBackup = operation{"restore", func(m *machine) error {
		b, err := backup.Open(m.backupPath, nodePassphrase)
		if err != nil {
			return err
		}
		return b.Restore(string(m.dir), nodePassphrase, lowestWork)
	}}
	initialize = operation{"init", func(m *machine) error {
		_, err := m.dir.Init("alice", "", peering.Network{}, nodePassphrase, lowestWork)
		return err
	}}
	pauseStopped = operation{"pause", func(m *machine) error {
		_, err := m.dir.PauseStopped("")
		return err
	}}
	rejoinStale    = operation{"rejoin an old committee", func(m *machine) error { return m.rejoin(0) }}
	rejoinFresh    = operation{"rejoin", func(m *machine) error { return m.rejoin(2) }}
	markRolledBack = operation{"halt", func(m *machine) error { return m.dir.MarkRolledBack() }}
	startMember    = operation{"start", (*machine).start}
)

func newMachine(t *testing.T) *machine {
	m := &machine{recorder: newRecorder(t), outcomes: make(map[string]outcome)}
	m.dir = Dir(filepath.Join(m.root, "node"))
	m.backupPath = filepath.Join(m.root, "usb", "backup")
	m.prepare(tree{"usb/": "", "node/config.toml": "# settings", "node/tokens.json": "{}"})

	must.Do(t, initialize.run(m))
	bob := must.Get(Dir(t.TempDir()).Init("bob", "", peering.Network{}, nodePassphrase, lowestWork))
	cards := []*membership.Card{must.Get(m.dir.Card()), bob}
	modules := []membership.ModuleSpec{{Name: membership.Name, Version: 1}}
	charter := must.Get(membership.NewCharter("test", "regtest", cards, modules))
	for number := range uint32(3) {
		invitation := must.Get(membership.NewInvitation(charter, number, charter.Founders, bob.NodeID(), nil))
		m.invitations = append(m.invitations, invitation)
	}
	must.Do(t, m.dir.Join(m.invitations[1]))
	must.Do(t, m.start())

	states := m.record(m.read(), func() { must.Do(t, backUp.run(m)) })
	if len(states) != 2 {
		t.Fatalf("the backup took %d writes, want one", len(states)-1)
	}
	m.original = states[1]
	if backUp.run(m) == nil {
		t.Fatal("a second backup overwrote the first")
	}
	return m
}

func (m *machine) rejoin(committee int) error { return m.dir.Rejoin(m.invitations[committee], "") }

// start uses the directory like member.Open does.
func (m *machine) start() error {
	if m.dir.IsRolledBack() {
		return ErrRolledBack
	}
	_, keysErr := m.dir.Unlock(nodePassphrase)
	card, cardErr := m.dir.Card()
	charter, charterErr := m.dir.Charter()
	_, invitationErr := m.dir.Invitation()
	if err := errors.Join(keysErr, cardErr, charterErr, invitationErr); err != nil {
		return err
	}

	db, err := m.dir.OpenDatabase(charter, card.NodeID())
	if err != nil {
		return err
	}
	return errors.Join(m.dir.ClearRestored(db), db.Close())
}

// describe leaves out the contents of files that are random, or never change.
func (t tree) describe() string {
	return fmt.Sprint(slices.Sorted(maps.Keys(t)), t["node/invitation.txt"])
}

func (m *machine) try(op operation, files tree) outcome {
	key := op.name + files.describe()
	o, ok := m.outcomes[key]
	if !ok {
		o.states = m.record(files, func() {
			o.isRestored = m.dir.IsRestored()
			o.isPaused = m.dir.PauseMark().Paused
			o.isUnconfirmed = recoveryfile.IsUnconfirmed(string(m.dir))
			o.err = op.run(m)
		})
		m.outcomes[key] = o
	}
	if len(o.states) > maxWrites+1 {
		m.t.Fatalf("%s made %d writes, want at most %d", op.name, len(o.states)-1, maxWrites)
	}
	return o
}

// restoreModel restates "The backup" in docs/spec/recovery.md, "Restoring means rejoining" in membership.md, and rules
// consensus-10, consensus-11 and signer-17.
type restoreModel struct {
	isComplete   bool // the directory isn't empty or partly restored
	isFromBackup bool
	isPaused     bool

	hasForgotten bool // it has lost votes, and hasn't started since
	isDeclared   bool // it has rejoined since it last started
	mustStart    bool
}

type restoreWorld struct {
	restoreModel
	machine *machine
	fatalf  exhaust.Fatalf
	files   tree
}

// do runs an operation, which dies if it has more to do after the given number of writes.
func (w *restoreWorld) do(op operation, writes int) (o outcome, isDone bool) {
	o = w.machine.try(op, w.files)
	last := len(o.states) - 1
	if o.err != nil && last > 0 {
		w.fatalf("%s failed after %d writes, want none: %v", op.name, last, o.err)
	}
	w.files = o.states[min(writes, last)]
	return o, o.err == nil && writes >= last
}

func (w *restoreWorld) wantSuccess(op operation, o outcome, want bool) {
	if (o.err == nil) != want {
		w.fatalf("%s = %v, want success: %t", op.name, o.err, want)
	}
}

func (w *restoreWorld) isEmpty() bool { return len(w.files) == len(w.files.without("node"))+1 }

func (w *restoreWorld) loseEverything() {
	w.files = w.files.with("node", tree{"node/": ""})
	w.restoreModel = restoreModel{hasForgotten: true}
}

func (w *restoreWorld) restore(writes int) {
	wasEmpty := w.isEmpty()
	o, isDone := w.do(restoreBackup, writes)
	w.wantSuccess(restoreBackup, o, wasEmpty)
	if isDone {
		w.isComplete = true
		w.isFromBackup = true
	}
	if isDone && w.files.has("node/tokens.json") {
		w.fatalf("the restore brought back the API tokens")
	}
}

func (w *restoreWorld) lose(name string) {
	w.files = w.files.without(name)
	w.hasForgotten = true
	w.mustStart = false
}

// rollBack puts back a copy of the directory, and has a peer prove that it's old.
func (w *restoreWorld) rollBack() {
	w.files = w.files.with("node", w.machine.original)
	w.restoreModel = restoreModel{isComplete: true, hasForgotten: true}
	o, _ := w.do(markRolledBack, noCrash)
	w.wantSuccess(markRolledBack, o, true)
}

func (w *restoreWorld) rejoin(writes int) {
	o, isDone := w.do(rejoinFresh, writes)
	if w.isComplete {
		w.wantSuccess(rejoinFresh, o, true)
	}
	if isDone {
		w.isDeclared = true
		w.mustStart = w.isComplete
	}
	w.isPaused = w.isPaused || isDone || w.files.has("node/paused.txt") // A crash may come before or after the pause.
}

func (w *restoreWorld) pause(writes int) {
	o, isDone := w.do(pauseStopped, writes)
	if w.mustStart {
		w.wantSuccess(pauseStopped, o, true)
	}
	w.isPaused = w.isPaused || isDone
}

func (w *restoreWorld) start() {
	o, isStarted := w.do(startMember, noCrash)
	if w.mustStart || !w.isComplete {
		w.wantSuccess(startMember, o, w.mustStart)
	}
	if !isStarted {
		return
	}

	hasFreshInvitation := w.files["node/invitation.txt"] == w.machine.invitations[2].String()+"\n"
	switch {
	case (w.hasForgotten || w.isDeclared) && !o.isRestored:
		w.fatalf("the member started without knowing that it was restored")
	case o.isRestored && !hasFreshInvitation:
		w.fatalf("the restored member started with an old invitation")
	case o.isRestored && w.files.has("node/tokens.json"):
		w.fatalf("the restored member started with its old API tokens")
	case w.files.has("node/restored.txt"):
		w.fatalf("the member could lose its database again without having to rejoin")
	case o.isRestored && !o.isPaused:
		w.fatalf("the restored member started without a pause")
	case o.isPaused != w.isPaused:
		w.fatalf("the member started with paused = %t, want %t", o.isPaused, w.isPaused)
	case o.isUnconfirmed != w.isFromBackup:
		w.fatalf("the recovery file is unconfirmed = %t, want %t", o.isUnconfirmed, w.isFromBackup)
	}
	for _, name := range []string{"node/card.txt", "node/charter.toml", "node/config.toml"} {
		if got, want := w.files[name], w.machine.original[name]; got != want {
			w.fatalf("the member started with %s = %q, want %q", name, got, want)
		}
	}
	w.hasForgotten = false
	w.isDeclared = false
	w.mustStart = true
}

// tryMistakes checks that the operator can't replace the member's identity, go back to an older committee, or back
// up an incomplete directory.
func (w *restoreWorld) tryMistakes() {
	o := w.machine.try(initialize, w.files)
	if !w.isEmpty() && len(o.states) > 1 {
		w.fatalf("init changed the directory")
	}

	if w.isComplete {
		w.wantSuccess(rejoinStale, w.machine.try(rejoinStale, w.files), false)
	} else {
		w.wantSuccess(backUp, w.machine.try(backUp, w.files.without("usb/backup")), false)
	}
}

// followTheGuide checks that Restore in docs/operations/recover.md works, whatever happened before.
func (w *restoreWorld) followTheGuide() {
	if !w.isComplete {
		w.loseEverything()
		w.restore(noCrash)
	}
	w.rejoin(noCrash)
	w.start()
}

// TestEverySequenceOfRestores checks that a member that has lost votes only starts once it has rejoined, even if the
// machine crashes after any write.
func TestEverySequenceOfRestores(t *testing.T) {
	t.Parallel()
	m := newMachine(t)

	type world = *restoreWorld
	hasDatabase := func(w world) bool { return w.files.has("node/state/state.db") }
	steps := []exhaust.Step[world]{
		{Name: "start", Do: world.start},
		{Name: "lose the disk", Do: world.loseEverything},
		{Name: "lose state/", When: hasDatabase, Do: func(w world) { w.lose("node/state") }},
		{Name: "lose state.db", When: hasDatabase, Do: func(w world) { w.lose("node/state/state.db") }},
		{Name: "roll back", Do: world.rollBack},
	}
	withCrashes := func(name string, do func(world, int)) {
		steps = append(steps, exhaust.Step[world]{Name: name, Do: func(w world) { do(w, noCrash) }})
		for writes := 1; writes < maxWrites; writes++ {
			name := fmt.Sprintf("%s for %d writes", name, writes)
			steps = append(steps, exhaust.Step[world]{Name: name, Do: func(w world) { do(w, writes) }})
		}
	}
	withCrashes("restore", world.restore)
	withCrashes("rejoin", world.rejoin)
	withCrashes("pause", world.pause)

	search := exhaust.Search[world]{
		Start: func(fatalf exhaust.Fatalf) world {
			model := restoreModel{isComplete: true, mustStart: true}
			return &restoreWorld{restoreModel: model, machine: m, fatalf: fatalf, files: m.original}
		},
		Steps: steps,
		Probes: []exhaust.Step[world]{
			{Name: "start", Do: world.start},
			{Name: "make mistakes", Do: world.tryMistakes},
			{Name: "follow the guide", Do: world.followTheGuide},
		},
		State: func(w world) any { return []any{w.restoreModel, w.files.describe()} },
	}
	search.Run(t, level.Pick(4, 20, 20)) // 20 steps reach every state
}

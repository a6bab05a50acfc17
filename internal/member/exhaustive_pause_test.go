package member

import (
	"errors"
	"maps"
	"testing"
	"testing/synctest"

	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// pauseModel restates rules signer-17 and consensus-11 for a member whose clock is right.
type pauseModel struct {
	isPaused       bool
	isPausedInLog  bool
	isPausedInFile bool

	isNewer bool // her database has a newer instruction than the log
	isOwn   bool // her operator or the file gave her an instruction since she started

	// restoredFrom is the database that she rejoined with, until she sees the log. It only tells states apart.
	restoredFrom string

	isOffline    bool
	isFileBroken bool // until the next restart
}

func (m *pauseModel) instruct(isPaused bool) {
	m.isPaused = isPaused
	m.isNewer = true
	m.isOwn = true
}

func (m *pauseModel) started() {
	m.isOwn = false
	m.isFileBroken = false
	if m.isPausedInFile {
		m.instruct(true)
	}
}

// spread copies the newest instruction to every place that it can reach.
func (m *pauseModel) spread() {
	if !m.isOffline {
		if m.isNewer {
			m.isPausedInLog = m.isPaused
		}
		m.isPaused = m.isPausedInLog
		m.isNewer = false
		m.restoredFrom = ""
	}
	if !m.isFileBroken {
		m.isPausedInFile = m.isPaused
	}
}

type pauseWorld struct {
	*pair
	pauseModel
}

func (w *pauseWorld) order(isPaused bool) error {
	if isPaused {
		return w.alice.Pause(w.t.Context(), "audit")
	}
	return w.alice.Resume(w.t.Context())
}

func (w *pauseWorld) pause()  { w.setPaused(true) }
func (w *pauseWorld) resume() { w.setPaused(false) }

func (w *pauseWorld) setPaused(isPaused bool) {
	w.must("the instruction", w.order(isPaused))
	w.instruct(isPaused)
	w.spread()
	w.checkFile()
	w.check()
}

// resumeWithFullDisk checks that a member doesn't claim to have resumed if it couldn't store that.
func (w *pauseWorld) resumeWithFullDisk() {
	w.alice.Set(func() { w.alice.DiskErr = errors.New("the disk is full") })
	if err := w.order(false); !errors.As(err, new(*UnknownOutcomeError)) {
		w.fatalf("Resume = %v, want an unknown outcome", err)
	}
	w.restartAfter(func() {
		w.alice.DiskErr = nil
		w.isPausedInFile = w.pauseFile.Paused // either is fine
	})
}

func (w *pauseWorld) restartAfter(change func()) {
	w.restart(func() {
		w.pauseFileErr = nil
		change()
	})
	w.started()
	w.check()
}

func (w *pauseWorld) setFile(isPaused bool) {
	w.pauseFile = datadir.PauseMark{Paused: isPaused}
	w.isPausedInFile = isPaused
}

func (w *pauseWorld) loseDatabase() {
	w.alice.Disk = make(drivetest.Disk)
	w.rejoin()
	w.isPaused = false
	w.isNewer = false
	w.restoredFrom = "empty"
}

func (w *pauseWorld) check() {
	w.settle()
	w.spread()

	var atAlice, atBob bool
	w.inspect(w.alice, func(lc LoopContext) { _, atAlice = lc.Core.Pauses.Of(w.alice.self) })
	w.inspect(w.bob, func(lc LoopContext) { _, atBob = lc.Core.Pauses.Of(w.alice.self) })
	if atAlice != w.isPaused {
		w.fatalf("paused = %t, want %t", atAlice, w.isPaused)
	}
	if atBob != w.isPausedInLog {
		w.fatalf("paused in the log = %t, want %t", atBob, w.isPausedInLog)
	}
	w.checkFile()
}

func (w *pauseWorld) checkFile() {
	var inFile bool
	w.alice.Set(func() { inFile = w.pauseFile.Paused })
	if inFile != w.isPausedInFile {
		w.fatalf("the pause file exists = %t, want %t", inFile, w.isPausedInFile)
	}
}

// probe checks what the pause is for: whether Alice can be forced to vote, and whether she signs.
func (w *pauseWorld) probe() {
	err := w.alice.ForceVoting(w.t.Context())
	if got, want := !errors.Is(err, ErrNotPaused), w.isPaused && w.isOwn; got != want {
		w.fatalf("ForceVoting = %v, want it to be allowed: %t", err, want)
	}

	if w.isOffline {
		w.isOffline = false
		w.setOffline(false)
	}
	id := w.open(w.bob, "message")
	w.check()
	w.must("Bob's approval", w.approveRequest(w.bob, id, ""))
	if err := w.approveRequest(w.alice, id, ""); errors.Is(err, signer.ErrPaused) != w.isPaused {
		w.fatalf("her approval = %v, want it to fail: %t", err, w.isPaused)
	}
	w.settle()
	if got := w.isSigned(w.bob, id); got == w.isPaused {
		w.fatalf("signed = %t, want %t", got, !w.isPaused)
	}
}

// TestEverySequenceOfPauses checks that a pause lasts as long as the database, the pause file or the log records it
// (rule signer-17).
func TestEverySequenceOfPauses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testEverySequenceOfPauses)
}

func testEverySequenceOfPauses(t *testing.T) {
	// The log starts with a pause that has ended, and there's a copy of the database from that time.
	p := newPair(t)
	p.must("Pause", p.alice.Pause(t.Context(), "long ago"))
	p.settle()
	var pausedCopy drivetest.Disk
	p.alice.Set(func() { pausedCopy = maps.Clone(p.alice.Disk) })
	p.must("Resume", p.alice.Resume(t.Context()))
	p.save()

	type world = *pauseWorld
	restartAfter := func(change func(world)) func(world) {
		return func(w world) { w.restartAfter(func() { change(w) }) }
	}
	hasFile := func(w world) bool { return w.isPausedInFile }
	search := exhaust.Search[world]{
		Start: func(fatalf exhaust.Fatalf) world {
			p.rewind(fatalf)
			return &pauseWorld{pair: p}
		},
		Steps: []exhaust.Step[world]{
			{Name: "pause", Do: world.pause},
			{Name: "resume", Do: world.resume},
			{Name: "resume with a full disk", When: hasFile, Do: world.resumeWithFullDisk},
			{Name: "go offline or online", Do: func(w world) {
				w.isOffline = !w.isOffline
				w.setOffline(w.isOffline)
				w.check()
			}},
			{Name: "the file becomes unwritable", Do: func(w world) {
				w.isFileBroken = true
				w.alice.Set(func() { w.pauseFileErr = errors.New("permission denied") })
			}},
			{Name: "restart", Do: restartAfter(func(world) {})},
			{Name: "pause while stopped", Do: restartAfter(func(w world) { w.setFile(true) })},
			{Name: "lose the file", When: hasFile, Do: restartAfter(func(w world) { w.setFile(false) })},
			{Name: "lose the database", When: hasFile, Do: restartAfter(world.loseDatabase)},
			{Name: "put back a paused database", Do: restartAfter(func(w world) {
				w.loseDatabase()
				w.alice.Disk = maps.Clone(pausedCopy)
				w.isPaused = true
				w.restoredFrom = "paused"
			})},
			{Name: "restore a backup", Do: restartAfter(func(w world) {
				w.loseDatabase()
				w.setFile(false)
			})},
		},
		Probes: []exhaust.Step[world]{{Name: "probe", Do: world.probe}},
		State:  func(w world) any { return w.pauseModel },
	}
	search.Run(t, level.Pick(3, 4, 20))
}

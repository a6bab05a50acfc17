package recoveryfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A version identifies the contents of a file.
type version string

const (
	missing version = ""
	older   version = "older"
	newer   version = "newer"
	forged  version = "forged"  // newer's keys, with a huge serial number
	foreign version = "foreign" // other keys
	damaged version = "damaged"
)

// ages orders the versions that have the member's keys.
var ages = map[version]int{older: 1, newer: 2, forged: 3}

func mayReplace(stored, next version) bool {
	return stored == missing || (ages[stored] != 0 && ages[stored] <= ages[next])
}

// filesModel restates "When it is written" in docs/spec/recovery.md.
type filesModel struct {
	stored, behind, copied version
	setAside               map[version]bool
	isUnconfirmed          bool
}

func (m *filesModel) save(v version) {
	if ages[m.stored] > ages[v] {
		m.behind = v
		if m.copied == missing {
			m.copied = m.stored
		}
		return
	}

	if !mayReplace(m.stored, v) {
		m.setAside[m.stored] = true
	}
	m.stored = v
	m.behind = missing
	m.isUnconfirmed = false
	if mayReplace(m.copied, v) {
		m.copied = v
	}
}

type filesWorld struct {
	filesModel
	fatalf        exhaust.Fatalf
	dir, copyPath string
	texts         map[version][]byte
	files         map[version]*recovery.File

	writer     *Writer // nil while the member is stopped
	lastSaved  version // by that writer
	writesLeft int     // until the crash, or negative if there won't be one
}

var errCrashed = errors.New("crashed")

// replace is faster than durable.Replace, and can crash.
func (w *filesWorld) replace(path string, body []byte, mode fs.FileMode) error {
	if path != w.copyPath {
		if w.writesLeft == 0 {
			return errCrashed
		}
		w.writesLeft--
	}
	return os.WriteFile(path, body, mode)
}

func (w *filesWorld) stop() {
	if w.writer != nil {
		w.writer.Close()
	}
	w.writer = nil
	w.lastSaved = missing
}

// saveFile has the member compute a version from its log, and crash if that takes more than the given writes.
func (w *filesWorld) saveFile(v version, writes int) {
	if w.writer == nil {
		w.writer = newWriter(w.dir, w.copyPath, slog.New(slog.DiscardHandler), w.replace)
	}
	w.writesLeft = writes
	err := w.writer.Save(w.files[v])

	switch {
	case errors.Is(err, errCrashed):
		w.stop()
		if writes > 0 { // Only a file that's set aside takes two writes, and the old one must be saved first.
			w.setAside[w.stored] = true
		}
	case err != nil:
		w.fatalf("Save: %v", err)
	default:
		w.save(v)
		w.lastSaved = v
		w.checkStatus()
	}
	w.checkFiles()
}

func (w *filesWorld) checkStatus() {
	synctest.Wait()
	status := w.writer.Status()
	if want := w.files[w.lastSaved].Checksum(); status.Checksum != want {
		w.fatalf("the status has checksum %s, want %s from the log's file", status.Checksum, want)
	}
	if want := w.copied == w.lastSaved && w.stored == w.lastSaved; (status.CopyErr == nil) != want {
		w.fatalf("the status of the copy is %v, want it to be up to date: %t", status.CopyErr, want)
	}
}

func (w *filesWorld) checkFiles() {
	got := filesModel{
		stored:        w.read(filepath.Join(w.dir, Name)),
		behind:        w.read(filepath.Join(w.dir, BehindName)),
		copied:        w.read(w.copyPath),
		setAside:      make(map[version]bool),
		isUnconfirmed: IsUnconfirmed(w.dir),
	}
	for _, name := range Replaced(w.dir) {
		got.setAside[w.read(filepath.Join(w.dir, name))] = true
	}

	want := w.filesModel
	want.isUnconfirmed = w.isUnconfirmed || w.behind != missing
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.fatalf("the files are %+v, want %+v", got, want)
	}
}

func (w *filesWorld) read(path string) version {
	text, _ := os.ReadFile(path) // a file that can't be read counts as missing
	for v, known := range w.texts {
		if bytes.Equal(text, known) {
			return v
		}
	}
	return "unknown"
}

func (w *filesWorld) write(path string, text []byte) {
	if err := os.WriteFile(path, text, 0o600); err != nil {
		w.fatalf("%v", err)
	}
}

// restore replaces the stored file, as restoring a backup does.
func (w *filesWorld) restore(v version) {
	w.stop()
	w.write(filepath.Join(w.dir, Name), w.texts[v])
	w.write(filepath.Join(w.dir, UnconfirmedName), nil)
	w.stored = v
	w.isUnconfirmed = true
}

func (w *filesWorld) replaceCopy(v version) {
	w.stop()
	w.write(w.copyPath, w.texts[v])
	w.copied = v
}

// loseCopy checks that a running member notices within 15 seconds.
func (w *filesWorld) loseCopy() {
	if err := os.RemoveAll(w.copyPath); err != nil {
		w.fatalf("%v", err)
	}
	w.copied = missing
	if w.lastSaved != missing {
		<-time.After(15 * time.Second)
		w.copied = w.stored
		w.checkStatus()
	}
	w.checkFiles()
}

// TestEverySequenceOfSaves checks that a member never destroys a recovery file that could be the last good one, and
// always stores the one from its log, even if it crashes before any write. Its status never vouches for any other.
func TestEverySequenceOfSaves(t *testing.T) { synctest.Test(t, testEverySequenceOfSaves) }

func testEverySequenceOfSaves(t *testing.T) {
	w := &filesWorld{dir: t.TempDir(), copyPath: filepath.Join(t.TempDir(), "copy.json")}
	defer w.stop()
	w.texts = map[version][]byte{missing: nil, damaged: []byte("{")}
	w.files = make(map[version]*recovery.File)
	w.texts[older], w.files[older] = load(t, "older.json")
	w.texts[newer], w.files[newer] = load(t, "recovery.json")

	_, forgery := load(t, "recovery.json")
	forgery.Serial += 1000
	w.texts[forged] = must.Get(forgery.Encode())
	_, recreated := load(t, "foreign.json")
	recreated.Federation = forgery.Federation
	recreated.Committee = 1000
	w.texts[foreign] = must.Get(recreated.Encode())

	type world = *filesWorld
	var steps []exhaust.Step[world]
	add := func(name string, do func(world)) { steps = append(steps, exhaust.Step[world]{Name: name, Do: do}) }
	add("restart", world.stop)
	add("lose the copy", world.loseCopy)
	for _, v := range []version{older, newer} {
		add("save "+string(v), func(w world) { w.saveFile(v, -1) })
		for writes := range 2 {
			add(fmt.Sprintf("save %s for %d writes", v, writes), func(w world) { w.saveFile(v, writes) })
		}
	}
	for _, v := range []version{older, newer, forged, foreign, damaged} {
		add("restore "+string(v), func(w world) { w.restore(v) })
	}
	for _, v := range []version{older, newer, foreign} {
		add("the copy is "+string(v), func(w world) { w.replaceCopy(v) })
	}

	search := exhaust.Search[world]{
		Start: func(fatalf exhaust.Fatalf) world {
			w.stop()
			must.Do(t, errors.Join(os.RemoveAll(w.dir), os.RemoveAll(w.copyPath), os.Mkdir(w.dir, 0o700)))
			w.filesModel = filesModel{setAside: make(map[version]bool)}
			w.fatalf = fatalf
			return w
		},
		Steps: steps,
		State: func(w world) any { return []any{w.filesModel, w.lastSaved} },
	}
	search.Run(t, level.Pick(3, 3, 6))
}

package datadir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/member/store"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A tree maps the paths of files to their contents. The paths of directories end with a slash.
type tree map[string]string

func (t tree) has(name string) bool {
	_, ok := t[name]
	return ok
}

// with returns a copy of t in which the file or directory called name is the same as in other.
func (t tree) with(name string, other tree) tree {
	isAffected := func(file, _ string) bool { return file == name || strings.HasPrefix(file, name+"/") }
	result := maps.Clone(t)
	maps.DeleteFunc(result, isAffected)
	for file, content := range other {
		if isAffected(file, content) {
			result[file] = content
		}
	}
	return result
}

func (t tree) without(name string) tree { return t.with(name, nil) }

// A recorder finds out what an operation would leave behind if the process died after each of its writes. It learns
// their order from inotify, so it assumes that they reach the disk in that order.
type recorder struct {
	t       *testing.T
	root    string
	inotify int
}

func newRecorder(t *testing.T) *recorder {
	inotify, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	must.Do(t, err)
	t.Cleanup(func() { _ = unix.Close(inotify) })
	return &recorder{t: t, root: filepath.Join(t.TempDir(), "root"), inotify: inotify}
}

// record runs an operation on a copy of before. It returns before, followed by the tree after each write. A new
// directory counts as one write, along with its contents.
func (r *recorder) record(before tree, operation func()) []tree {
	watched := r.prepare(before)
	operation()
	after := r.read()

	states := []tree{before}
	for events := r.events(); len(events) > 0; {
		var event unix.InotifyEvent
		size := must.Get(binary.Decode(events, binary.NativeEndian, &event))
		base := string(bytes.TrimRight(events[size:][:event.Len], "\x00"))
		events = events[size+int(event.Len):]

		dir, isWatched := watched[event.Wd]
		name := path.Join(dir, base)
		isTemporary := must.Get(path.Match(durable.Unfinished, base))
		last := states[len(states)-1]
		switch {
		case !isWatched || isTemporary:
		case event.Mask&(unix.IN_DELETE|unix.IN_MOVED_FROM) != 0:
			states = append(states, last.without(name))
		case event.Mask&(unix.IN_CREATE|unix.IN_MOVED_TO) != 0:
			states = append(states, last.with(name, after))
		case base != store.File: // which has its own crash tests
			r.t.Fatalf("%s was written in place, so a crash could leave it incomplete", name)
		}
	}
	return states
}

// prepare writes a tree to the disk, and returns its directories by their watch descriptors.
func (r *recorder) prepare(files tree) map[int32]string {
	must.Do(r.t, os.RemoveAll(r.root))
	for name, content := range files {
		must.Do(r.t, os.MkdirAll(filepath.Join(r.root, path.Dir(name)), 0o700))
		if !strings.HasSuffix(name, "/") {
			must.Do(r.t, os.WriteFile(filepath.Join(r.root, name), []byte(content), 0o600))
		}
	}

	const writes = unix.IN_CREATE | unix.IN_MOVE | unix.IN_DELETE | unix.IN_MODIFY
	watched := make(map[int32]string)
	for name := range files {
		if strings.HasSuffix(name, "/") {
			watch, err := unix.InotifyAddWatch(r.inotify, filepath.Join(r.root, name), writes)
			must.Do(r.t, err)
			watched[int32(watch)] = name
		}
	}
	return watched
}

func (r *recorder) read() tree {
	files := make(tree)
	root := os.DirFS(r.root)
	must.Do(r.t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
		case entry.IsDir():
			files[name+"/"] = ""
		default:
			files[name] = string(must.Get(fs.ReadFile(root, name)))
		}
		return err
	}))
	return files
}

func (r *recorder) events() []byte {
	buffer := make([]byte, 64<<10)
	size, err := unix.Read(r.inotify, buffer)
	if errors.Is(err, unix.EAGAIN) {
		return nil
	}
	must.Do(r.t, err)
	return buffer[:size]
}

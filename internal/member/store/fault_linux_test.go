package store

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// faulty is a store with a disk that the test can break.
type faulty struct {
	*Store
	t    *testing.T
	dir  string
	want map[string]string // the acknowledged records
}

func newFaulty(t *testing.T, dir string) *faulty {
	t.Helper()
	f := &faulty{Store: mustOpen(t, dir), t: t, dir: dir, want: make(map[string]string)}
	for range 20 {
		if err := f.write(100); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

// write commits one more record.
func (f *faulty) write(size int) error {
	key := fmt.Sprintf("k/%04d", len(f.want))
	value := fmt.Sprint(len(f.want), strings.Repeat("x", size))
	err := f.Write([]protocols.Record{{Key: key, Value: []byte(value)}})
	if err == nil {
		f.want[key] = value
	}
	return err
}

// wantStopped checks that the store rejects all calls after a failure, even once repair has fixed the disk, and that
// every acknowledged record is on disk.
func (f *faulty) wantStopped(first error, repair func()) {
	f.t.Helper()
	if first == nil {
		f.t.Fatal("the write to a failing disk succeeded, want an error")
	}
	repair()
	if err := f.write(1); err == nil {
		f.t.Error("Write after a failure succeeded, want an error")
	}
	if err := f.SavePeer("bob", []byte("x")); err == nil {
		f.t.Error("SavePeer after a failure succeeded, want an error")
	}
	if err := f.Close(); err == nil {
		f.t.Error("Close after a failure succeeded, want the error")
	}
	records, err := mustOpen(f.t, f.dir).Load()
	must.Do(f.t, err)
	got := asMap(records)
	for key, value := range f.want {
		if got[key] != value {
			f.t.Errorf("after reopening, %s = %.20q, want the acknowledged %.20q", key, got[key], value)
		}
	}
}

// swapDescriptor swaps the store's file for another one until the returned function is called.
func (f *faulty) swapDescriptor(path string, flag int) (restore func()) {
	other, err := os.OpenFile(path, flag, 0)
	must.Do(f.t, err)
	fd := int(f.file.os.Fd())
	kept, err := unix.Dup(fd)
	must.Do(f.t, err)
	must.Do(f.t, errors.Join(unix.Dup3(int(other.Fd()), fd, unix.O_CLOEXEC), other.Close()))
	return func() { must.Do(f.t, errors.Join(unix.Dup3(kept, fd, unix.O_CLOEXEC), unix.Close(kept))) }
}

// Writes to /dev/null succeed, and fdatasync fails.
func TestFailedSyncStopsTheStore(t *testing.T) {
	f := newFaulty(t, t.TempDir())
	restore := f.swapDescriptor(os.DevNull, os.O_RDWR)
	err := f.Write([]protocols.Record{{Key: "absent"}}) // doesn't need a new page, so bbolt doesn't check the size
	if !errors.Is(err, syscall.EINVAL) {
		t.Errorf("write: %v, want %v", err, syscall.EINVAL)
	}
	f.wantStopped(err, restore)
}

// The descriptor isn't writable, as if the disk had been remounted read-only.
func TestFailedWriteStopsTheStore(t *testing.T) {
	f := newFaulty(t, t.TempDir())
	restore := f.swapDescriptor(filepath.Join(f.dir, File), os.O_RDONLY)
	err := f.write(100)
	if !errors.Is(err, syscall.EBADF) {
		t.Errorf("write: %v, want %v", err, syscall.EBADF)
	}
	f.wantStopped(err, restore)
}

// A file size limit cuts a write short.
func TestShortWriteStopsTheStore(t *testing.T) {
	// The limit applies to the whole process, including the log that go test writes, so a child process runs the test.
	const child = "FROSTFED_TEST_SHORT_WRITE"
	if os.Getenv(child) == "" {
		t.Setenv(child, "1")
		out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
			t.Fatalf("child process: %v\n%s", err, out)
		}
		return
	}
	f := newFaulty(t, t.TempDir())
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_FSIZE, &old); err != nil {
		t.Fatal(err)
	}
	// Make room inside the file first, so that the limit hits a write rather than an attempt to grow the file.
	const room = 256 << 10
	err := errors.Join(f.Write(put("room", strings.Repeat("x", room))), f.Write([]protocols.Record{{Key: "room"}}))
	must.Do(t, err)
	limit := unix.Rlimit{Cur: room/2 + 1000, Max: old.Max}
	if err := unix.Setrlimit(unix.RLIMIT_FSIZE, &limit); err != nil {
		t.Fatal(err)
	}
	restore := func() {
		if err := unix.Setrlimit(unix.RLIMIT_FSIZE, &old); err != nil {
			t.Fatal(err)
		}
	}
	defer restore()
	for err = nil; err == nil; {
		err = f.write(5000)
	}
	if !errors.Is(err, syscall.EFBIG) {
		t.Errorf("write beyond the size limit: %v, want %v", err, syscall.EFBIG)
	}
	f.wantStopped(err, restore)
}

func TestFullDiskStopsTheStore(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1400k"); err != nil {
		t.Skipf("needs the right to mount a small tmpfs (root, or a user namespace): %v", err)
	}
	t.Cleanup(func() { must.Do(t, unix.Unmount(dir, 0)) })
	f := newFaulty(t, filepath.Join(dir, "state"))
	var err error
	for err == nil {
		err = f.write(5000)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("write to a full disk: %v, want %v", err, syscall.ENOSPC)
	}
	f.wantStopped(err, func() {
		if err := unix.Mount("", dir, "", unix.MS_REMOUNT, "size=9m"); err != nil {
			t.Fatal(err)
		}
	})
}

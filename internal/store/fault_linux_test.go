package store

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/frostfed/frostfed/protocols"
)

// faulty is a store over files whose descriptors the test can spoil.
type faulty struct {
	*Store
	t     *testing.T
	dir   string
	files map[string]*os.File
	want  map[string]string // what was acknowledged
}

// eachFile tests faults of both files, with the size of a write that reaches that file.
func eachFile(t *testing.T, test func(t *testing.T, name string, size int)) {
	for name, size := range map[string]int{LogFile: 100, File: logSize} {
		t.Run(name, func(t *testing.T) { test(t, name, size) })
	}
}

func newFaulty(t *testing.T, dir string) *faulty {
	t.Helper()
	f := &faulty{t: t, dir: dir, files: make(map[string]*os.File), want: make(map[string]string)}
	s, err := openWith(dir, []byte("alice"), func(name string, flag int, mode fs.FileMode) (*os.File, error) {
		file, err := os.OpenFile(name, flag, mode)
		f.files[filepath.Base(name)] = file
		return file, err
	})
	if err != nil {
		t.Fatal(err)
	}
	f.Store = s
	t.Cleanup(func() { s.Close() })
	for range 20 {
		if err := f.write(100); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

// write commits one record more.
func (f *faulty) write(size int) error {
	key, value := fmt.Sprintf("k/%04d", len(f.want)), fmt.Sprint(len(f.want), strings.Repeat("x", size))
	err := f.Commit([]protocols.Record{{Key: key, Value: []byte(value)}})
	if err == nil {
		f.want[key] = value
	}
	return err
}

// over checks that the store refuses all that comes after a failure, also once the
// disk is well again, and that its folder holds what was acknowledged, no less.
func (f *faulty) over(first error, heal func()) {
	f.t.Helper()
	if first == nil {
		f.t.Fatal("the fault was not noticed")
	}
	heal()
	if err := f.write(1); err == nil {
		f.t.Error("a store that has failed goes on")
	}
	if err := f.SavePeer("bob", []byte("x")); err == nil {
		f.t.Error("a store that has failed goes on for peers")
	}
	f.Close()
	s, err := Open(f.dir, []byte("alice"))
	if err != nil {
		f.t.Fatal(err)
	}
	defer s.Close()
	got := loaded(f.t, s)
	for key, value := range f.want {
		if got[key] != value {
			f.t.Errorf("%s is lost", key)
		}
	}
}

func loaded(t *testing.T, s *Store) map[string]string {
	t.Helper()
	records, err := s.Load()
	if err != nil {
		t.Fatal(err)
	}
	out := make(map[string]string)
	for _, r := range records {
		out[r.Key] = string(r.Value)
	}
	return out
}

// The descriptor is made one of /dev/null: writes succeed, and fdatasync fails.
func TestM19FailedSync(t *testing.T) { eachFile(t, testFailedSync) }

func testFailedSync(t *testing.T, name string, size int) {
	f := newFaulty(t, t.TempDir())
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	fd := int(f.files[name].Fd())
	kept, err := unix.Dup(fd)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Dup3(int(null.Fd()), fd, unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	err = f.write(size)
	if name == LogFile && !errors.Is(err, syscall.EINVAL) {
		t.Errorf("got %v", err)
	}
	f.over(err, func() {
		if err := errors.Join(unix.Dup3(kept, fd, unix.O_CLOEXEC), unix.Close(kept)); err != nil {
			t.Fatal(err)
		}
	})
}

// The descriptor cannot be written to, as after a remount read-only.
func TestM19FailedWrite(t *testing.T) { eachFile(t, testFailedWrite) }

func testFailedWrite(t *testing.T, name string, size int) {
	f := newFaulty(t, t.TempDir())
	fd := int(f.files[name].Fd())
	kept, err := unix.Dup(fd)
	if err != nil {
		t.Fatal(err)
	}
	readOnly, err := os.Open(filepath.Join(f.dir, name))
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	if err := unix.Dup3(int(readOnly.Fd()), fd, unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	err = f.write(size)
	if name == LogFile && !errors.Is(err, syscall.EBADF) {
		t.Errorf("got %v", err)
	}
	f.over(err, func() {
		if err := errors.Join(unix.Dup3(kept, fd, unix.O_CLOEXEC), unix.Close(kept)); err != nil {
			t.Fatal(err)
		}
	})
}

// A limit on the size of files lets a write end in the middle.
func TestM19ShortWrite(t *testing.T) {
	f := newFaulty(t, t.TempDir())
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_FSIZE, &old); err != nil {
		t.Fatal(err)
	}
	info, err := f.files[LogFile].Stat()
	if err != nil {
		t.Fatal(err)
	}
	limit := unix.Rlimit{Cur: uint64(info.Size())/2 + 1000, Max: old.Max}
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
		t.Errorf("got %v", err)
	}
	f.over(err, restore)
}

func TestM19DiskFull(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1400k"); err != nil {
		t.Skipf("needs the right to mount a small tmpfs (root, or a user namespace): %v", err)
	}
	t.Cleanup(func() { unix.Unmount(dir, 0) })
	f := newFaulty(t, filepath.Join(dir, "state"))
	var err error
	for err == nil {
		err = f.write(5000)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v", err)
	}
	f.over(err, func() {
		if err := unix.Mount("", dir, "", unix.MS_REMOUNT, "size=9m"); err != nil {
			t.Fatal(err)
		}
	})
}

// Whatever byte of the file is flipped, what is loaded is the truth, or an error.
func TestM19FlippedByte(t *testing.T) {
	f := newFaulty(t, t.TempDir())
	f.Close()
	path := filepath.Join(f.dir, "state.db")
	sound, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var refused, unharmed int
	// Opening writes, so each byte takes milliseconds: some of all, and more of the
	// two meta pages at the beginning.
	var at []int
	for i := 0; i < len(sound); i += 101 {
		at = append(at, i)
	}
	for i := range 96 / 5 {
		at = append(at, 5*i, os.Getpagesize()+5*i)
	}
	for _, i := range at {
		damaged := append([]byte(nil), sound...)
		damaged[i] ^= 1 << (i % 8)
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		var records []protocols.Record
		s, err := Open(f.dir, []byte("alice"))
		if err == nil {
			records, err = s.Load()
			s.Close()
		}
		got := make(map[string]string)
		for _, r := range records {
			got[r.Key] = string(r.Value)
		}
		switch {
		case err != nil:
			refused++
		case maps.Equal(got, f.want):
			unharmed++
		default:
			t.Errorf("byte %d: %d records are loaded, %d were stored", i, len(got), len(f.want))
		}
	}
	t.Logf("%d refused, %d unharmed", refused, unharmed)
	if refused == 0 || unharmed == 0 {
		t.Error("too little was damaged")
	}
}

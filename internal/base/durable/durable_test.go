package durable

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestCreateNeverReplacesAndReplaceLeavesNoTemporaryFile(t *testing.T) {
	testCreateAndReplace(t, Create)
}

func TestCreateWorksWithoutHardLinks(t *testing.T) {
	w := newWriter()
	w.link = func(from, to string) error { return &os.LinkError{Op: "link", Old: from, New: to, Err: syscall.EPERM} }
	testCreateAndReplace(t, w.create)
}

func TestOnlyExposingAPrivateFileIsAnErrorWithoutChmod(t *testing.T) {
	tests := []struct {
		name         string
		mode, actual fs.FileMode // what the caller asks for, and what the file system gives every file
		isLenient    bool
		want         error
	}{
		{name: "private file on a private mount", mode: 0o600, actual: 0o700},
		{name: "public file on a private mount", mode: 0o644, actual: 0o700},
		{name: "public file on a public mount", mode: 0o644, actual: 0o755},
		{name: "private file on a public mount", mode: 0o600, actual: 0o755, want: filemode.ErrReaders},
		{name: "backup on a public mount", mode: 0o600, actual: 0o755, isLenient: true},
	}
	chmodResults := []error{nil, syscall.EPERM, syscall.EACCES, syscall.ENOTSUP}
	methods := []func(writer, string, []byte, fs.FileMode) error{writer.create, writer.replace}

	for _, test := range tests {
		for _, chmodResult := range chmodResults {
			for _, write := range methods {
				dir := t.TempDir()
				w := newWriter()
				w.isLenient = test.isLenient
				w.chmod = func(f *os.File, _ fs.FileMode) error { return cmp.Or(f.Chmod(test.actual), chmodResult) }

				err := write(w, filepath.Join(dir, "file"), []byte("content"), test.mode)

				if !errors.Is(err, test.want) {
					t.Errorf("%s, where chmod returns %v: got %v, want %v", test.name, chmodResult, err, test.want)
				}
				if files := must.Get(os.ReadDir(dir)); err != nil && len(files) > 0 {
					t.Errorf("%s: a failed write left %v behind", test.name, files)
				}
			}
		}
	}
}

func testCreateAndReplace(t *testing.T, createFile func(path string, body []byte, mode fs.FileMode) error) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	holds := func(want string, mode fs.FileMode) {
		t.Helper()
		body, err := os.ReadFile(path)
		if err != nil || string(body) != want {
			t.Errorf("the file contains %q, %v; want %q", body, err, want)
		}
		if info, err := os.Stat(path); err != nil || info.Mode() != mode {
			t.Errorf("mode %v, %v; want %v", info.Mode(), err, mode)
		}
	}

	if err := createFile(path, []byte("one"), 0o600); err != nil {
		t.Fatal(err)
	}
	holds("one", 0o600)

	if err := createFile(path, []byte("two"), 0o600); !errors.Is(err, fs.ErrExist) {
		t.Errorf("Create over a file = %v, want %v", err, fs.ErrExist)
	}
	holds("one", 0o600)

	if err := Replace(path, []byte("three"), 0o644); err != nil {
		t.Fatal(err)
	}
	holds("three", 0o644)
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("the directory contains %v, %v; want only the file", entries, err)
	}

	if err := Replace(filepath.Join(dir, "none", "file"), nil, 0o600); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Replace in a missing directory = %v, want %v", err, fs.ErrNotExist)
	}
}

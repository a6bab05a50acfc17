// Package durable writes files atomically. After a crash or power failure, a file has either its old contents or its
// complete new contents.
//
// Some file systems, such as FAT and many SMB shares, give every file the same mode and refuse or ignore chmod. That's
// only an error if it would let other users read a file that's meant to be private.
package durable

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
)

// Unfinished is the name pattern for temporary files that are still being written. A crash may leave one behind.
const Unfinished = ".new-*"

// Create writes a new file. If the file already exists, the error matches fs.ErrExist. If mode is private but the file
// system would let other users read the file, nothing is written and the error matches filemode.ErrReaders.
func Create(path string, body []byte, mode fs.FileMode) error {
	return newWriter().create(path, body, mode)
}

// Replace is like [Create], but replaces any existing file at that path.
func Replace(path string, body []byte, mode fs.FileMode) error {
	return newWriter().replace(path, body, mode)
}

// CreateLenient is like [Create], but writes the file even if other users can read it. It's for backups, which often go
// to a USB stick or a network share. The caller must check filemode.Exposed afterward, and warn the operator.
func CreateLenient(path string, body []byte, mode fs.FileMode) error {
	w := newWriter()
	w.isLenient = true
	return w.create(path, body, mode)
}

// ReplaceLenient is like [CreateLenient], but replaces any existing file at that path.
func ReplaceLenient(path string, body []byte, mode fs.FileMode) error {
	w := newWriter()
	w.isLenient = true
	return w.replace(path, body, mode)
}

// ReplaceInSteps is like [Replace], but calls afterStep between steps so that tests can simulate a crash.
func ReplaceInSteps(path string, body []byte, mode fs.FileMode, afterStep func()) error {
	w := newWriter()
	w.afterStep = afterStep
	return w.replace(path, body, mode)
}

// A writer holds the options for writing a file. Tests replace its functions to simulate other file systems.
type writer struct {
	isLenient bool
	link      func(from, to string) error
	chmod     func(*os.File, fs.FileMode) error
	afterStep func()
}

func newWriter() writer { return writer{link: os.Link, chmod: (*os.File).Chmod, afterStep: func() {}} }

func (w writer) create(path string, body []byte, mode fs.FileMode) error {
	return w.write(path, body, mode, w.moveToNew)
}

func (w writer) replace(path string, body []byte, mode fs.FileMode) error {
	return w.write(path, body, mode, os.Rename)
}

// moveToNew moves a file to a name that must not exist yet. A hard link does this atomically, but FAT and exFAT (common
// on USB sticks) don't support hard links. On those, we check that the name is free and then rename.
func (w writer) moveToNew(from, to string) error {
	err := w.link(from, to)
	if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}

	_, err = os.Lstat(to)
	if err == nil {
		return &fs.PathError{Op: "create", Path: to, Err: fs.ErrExist}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(from, to)
}

// Read reads a regular file of at most limit bytes.
func Read(path string, limit int64) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > limit {
		return nil, fmt.Errorf("%s is not a regular file of at most %d bytes", path, limit)
	}
	return os.ReadFile(path)
}

// write writes and syncs a temporary file in the same directory as path, then calls put to move it into place.
func (w writer) write(path string, body []byte, mode fs.FileMode, put func(from, to string) error) error {
	dir := filepath.Dir(path)
	name := filepath.Join(dir, strings.Replace(Unfinished, "*", rand.Text(), 1))
	tmp, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	defer os.Remove(name)
	w.afterStep()

	// This undoes the umask. Its error doesn't matter, because only the resulting mode does.
	_ = w.chmod(tmp, mode)
	isPrivate := mode&0o077 == 0
	if isPrivate && !w.isLenient && filemode.Exposed(name) {
		_ = tmp.Close() // nothing was written
		err := fmt.Errorf("%w: the file system can't make %s private", filemode.ErrReaders, path)
		return hint.Add(err, "use another disk, or mount this one so that only you can read its files")
	}

	_, err = tmp.Write(body)
	w.afterStep()
	err = errors.Join(err, tmp.Sync(), tmp.Close()) // closes the file even after an error
	if err != nil {
		return err
	}
	w.afterStep()

	if err := put(name, path); err != nil {
		return err
	}
	w.afterStep()
	return SyncDir(dir)
}

// SyncDir makes a directory's entries durable. Without it, a newly created file and its contents may be lost in a power
// failure. Windows can't sync a directory that's open for reading, so there we rely on the NTFS journal.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// MakePublicDir is like os.MkdirAll, but makes each new directory durable, and world-readable whatever the umask.
func MakePublicDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(dir) == dir {
		return os.MkdirAll(dir, 0o755) // fails unless it's already a directory
	}

	if err := MakePublicDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	_ = os.Chmod(dir, 0o755) // some file systems don't have modes
	return SyncDir(filepath.Dir(dir))
}

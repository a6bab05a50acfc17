// Package recoveryfile maintains a member's recovery file in the data directory, along with a copy at a path chosen by
// the operator.
//
// A write never destroys an existing recovery file unless the new one supersedes it. This matters because a restored
// member replays old log states while catching up, and the file already on disk may be the last copy.
package recoveryfile

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/recovery"
)

// Name is the name of the recovery file in a data directory.
const Name = "recovery.json"

// BehindName is where the recovery file derived from the member's log is written instead of [Name] while that file
// claims to be newer. BehindName doesn't exist at other times. The claim is true while a restored member is catching
// up, but it can also be forged.
const BehindName = "recovery-behind.json"

// UnconfirmedName marks a data directory in which [Name] came from a restore, and so could be forged. It's removed once
// the member has derived the file from its own log.
const UnconfirmedName = "recovery-unconfirmed.txt"

const (
	// copyTimeout is how long the member waits for the copy to be written, since it may be on a hung network drive.
	copyTimeout = 2 * time.Second

	// checkInterval is how often the copy is compared with the original and rewritten if it differs.
	checkInterval = 15 * time.Second
)

// Reasons why the copy isn't up to date.
var (
	ErrUnset   = errors.New("no path is set for the copy")
	ErrInside  = errors.New("the copy's path is inside the data directory")
	ErrLink    = errors.New("the copy's path is a symbolic link")
	ErrForeign = errors.New("the file at the copy's path is not a version of this recovery file")
	ErrNewer   = errors.New("the copy is newer than this node's recovery file")
	errBehind  = errors.New("this node's recovery file is either newer than its log or forged")
	errPending = errors.New("the write has not finished")
)

// Status describes the recovery file and its copy.
type Status struct {
	// Summary describes the file derived from the member's log, even while a newer one is stored, because operators use
	// it to detect forgeries. It's zero until the member has a recovery file.
	recovery.Summary

	// Copy is the path of the copy, if any. CopyErr is nil if the copy matched that file when last checked.
	Copy    string
	CopyErr error
}

// A replaceFunc writes a file atomically, like durable.Replace.
type replaceFunc func(path string, body []byte, mode fs.FileMode) error

// A Writer writes a member's recovery file. Only the process that holds the data directory lock may have one.
type Writer struct {
	dir     string
	log     *slog.Logger
	replace replaceFunc

	wake chan chan struct{} // asks keepCopy to update the copy and then close the given channel
	stop chan struct{}
	done chan struct{} // closed when keepCopy returns

	mu       sync.Mutex
	text     []byte // contents of the file in the data directory, or nil
	isBehind bool   // whether text claims to be newer than the log
	status   Status
}

// NewWriter returns a Writer for a data directory. copyPath is the optional path of the copy. The caller must call
// Close.
func NewWriter(dir, copyPath string, log *slog.Logger) *Writer {
	return newWriter(dir, copyPath, log, durable.ReplaceLenient)
}

func newWriter(dir, copyPath string, log *slog.Logger, replace replaceFunc) *Writer {
	w := &Writer{
		dir:     dir,
		log:     log,
		replace: replace,
		status:  Status{Copy: copyPath, CopyErr: ErrUnset},
		wake:    make(chan chan struct{}, 1),
		stop:    make(chan struct{}),
		done:    make(chan struct{}),
	}
	if copyPath == "" {
		close(w.done)
		return w
	}

	w.status.CopyErr = nil
	go w.keepCopy(copyPath)
	return w
}

// Close stops checking the copy. It gives up on a hung write.
func (w *Writer) Close() {
	close(w.stop)
	wait(w.done)
}

// Status returns the current status.
func (w *Writer) Status() Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	status := w.status
	if w.isBehind && status.CopyErr == nil {
		status.CopyErr = errBehind // the copy matches the stored file, which the log doesn't vouch for
	}
	return status
}

// Save durably writes the file to the data directory, as either Name or BehindName. It also waits briefly for the copy.
// Failing to write the copy isn't an error: it's reported in Status and retried.
func (w *Writer) Save(file *recovery.File) error {
	text, err := file.Encode()
	if err != nil {
		return fmt.Errorf("encode recovery file: %w", err)
	}
	summary, err := recovery.Summarize(text)
	if err != nil {
		return err
	}

	path := filepath.Join(w.dir, Name)
	stored, err := w.update(path, text)
	if errors.Is(err, ErrForeign) {
		err = w.replaceForeign(path, stored, text)
	}

	behind := filepath.Join(w.dir, BehindName)
	isBehind := errors.Is(err, ErrNewer)
	switch {
	case isBehind:
		// Keep the stored file, and use it for a missing copy too.
		err = w.replace(behind, text, 0o600)
		text = stored
	case err == nil:
		err = errors.Join(removeIfPresent(behind), removeIfPresent(filepath.Join(w.dir, UnconfirmedName)))
	}
	if err != nil {
		return fmt.Errorf("write recovery file: %w", err)
	}

	w.mu.Lock()
	hasChanged := !bytes.Equal(w.text, text) || w.isBehind != isBehind
	mustCopy := w.status.Copy != "" && hasChanged
	copyWorks := w.status.CopyErr == nil
	w.text = text
	w.isBehind = isBehind
	w.status.Summary = summary
	if mustCopy && copyWorks {
		w.status.CopyErr = errPending
	}
	w.mu.Unlock()

	if mustCopy {
		w.requestCopy(copyWorks)
	}
	return nil
}

func removeIfPresent(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

const replacedPrefix = "recovery-replaced-"

// Replaced returns the names of the damaged or foreign files that a Writer has set aside in a data directory.
func Replaced(dir string) []string {
	names, _ := fs.Glob(os.DirFS(dir), replacedPrefix+"*.json") // fails only for a malformed pattern
	return names
}

// replaceForeign moves a damaged or foreign file aside and writes text in its place.
func (w *Writer) replaceForeign(path string, foreign, text []byte) error {
	hash := sha256.Sum256(foreign)
	aside := filepath.Join(w.dir, fmt.Sprintf("%s%x.json", replacedPrefix, hash[:8]))
	if err := w.replace(aside, foreign, 0o600); err != nil {
		return err
	}
	w.log.Error("set aside the data directory's recovery file, which is damaged or doesn't match the log's keys",
		"file", aside)
	return w.replace(path, text, 0o600)
}

// requestCopy asks keepCopy to update the copy. If mustWait is true, it waits up to copyTimeout for that to finish.
func (w *Writer) requestCopy(mustWait bool) {
	copyDone := make(chan struct{})
	select {
	case w.wake <- copyDone:
		if mustWait {
			wait(copyDone)
		}
	default: // An earlier request is still queued and will copy the new file.
	}
}

// keepCopy is the only goroutine that touches the copy.
func (w *Writer) keepCopy(path string) {
	defer close(w.done)
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()

	isFailing := false
	hasWarned := false
	for {
		copyDone := make(chan struct{})
		select {
		case copyDone = <-w.wake:
		case <-ticker.C:
		case <-w.stop:
			return
		}

		err := w.copyOnce(path)
		close(copyDone)
		switch {
		case err != nil && !isFailing:
			w.log.Error("recovery file copy is out of date", "file", path, "err", err)
		case err == nil && isFailing:
			w.log.Info("recovery file copy is up to date again", "file", path)
		}
		isFailing = err != nil

		if !hasWarned && filemode.Exposed(path) {
			w.log.Warn("other users can read the recovery file copy, which reveals the federation's addresses",
				"file", path)
			hasWarned = true
		}
	}
}

// copyOnce updates the copy and records the result in the status. Success is only recorded if Save didn't change the
// file in the meantime.
func (w *Writer) copyOnce(path string) error {
	w.mu.Lock()
	text := w.text
	isBehind := w.isBehind
	w.mu.Unlock()
	if text == nil {
		return nil
	}

	err := checkCopyPath(w.dir, path)
	if err == nil && isBehind {
		err = checkReplacesNothing(path, text)
	}
	if err == nil {
		_, err = w.update(path, text)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil || bytes.Equal(text, w.text) {
		w.status.CopyErr = err
	}
	return err
}

// checkReplacesNothing returns an error if writing text to path would replace another file. It guards the copy while
// the stored file is ahead of the log, because that file could be forged and the copy may be the only genuine one.
func checkReplacesNothing(path string, text []byte) error {
	stored, err := durable.Read(path, recovery.MaxSize)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(stored) > 0 && !bytes.Equal(stored, text) {
		return cmp.Or(checkSupersedes(text, stored), errBehind)
	}
	return nil
}

// wait returns when done is closed, or after copyTimeout.
func wait(done <-chan struct{}) {
	timer := time.NewTimer(copyTimeout)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
}

// update writes text to path unless it's already there. If path contains anything other than an older version, update
// leaves it alone and returns its contents with ErrForeign or ErrNewer.
func (w *Writer) update(path string, text []byte) (stored []byte, err error) {
	stored, err = durable.Read(path, recovery.MaxSize)
	if err == nil {
		if bytes.Equal(stored, text) {
			return stored, nil
		}
		err = checkSupersedes(text, stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return stored, err
	}
	return text, w.replace(path, text, 0o600)
}

// checkSupersedes returns ErrForeign or ErrNewer unless it's safe to replace stored with text.
func checkSupersedes(text, stored []byte) error {
	if len(stored) == 0 {
		return nil // The operator may have created an empty file so that the node's user owns it.
	}

	ours, err := recovery.Summarize(text)
	if err != nil {
		return err
	}
	theirs, err := recovery.Summarize(stored)
	if err != nil {
		return ErrForeign
	}

	switch {
	case ours.Compare(theirs) >= 0 && ours.Covers(theirs) == nil:
		return nil
	case ours.Compare(theirs) < 0 && theirs.Covers(ours) == nil:
		return ErrNewer
	}
	return ErrForeign
}

// checkCopyPath returns ErrLink or ErrInside if path isn't a safe place for the copy.
func checkCopyPath(dir, path string) error {
	// Check the directory first. On a hung drive, looking up the same file as the daemon can keep doctor from exiting.
	if err := checkOutside(dir, path); err != nil {
		return err
	}

	// Writing would replace a link and leave its target stale. Following it would let anyone who controls the other
	// drive choose where we write.
	if _, err := os.Readlink(path); err == nil {
		return ErrLink
	}
	return nil
}

// checkOutside returns ErrInside if path is inside the data directory, where it would be lost along with the original.
func checkOutside(dir, path string) error {
	dirInfo, err := os.Stat(dir)
	if err != nil {
		return err
	}
	parent, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return err
	}
	parent, err = filepath.EvalSymlinks(parent)
	if err != nil {
		return err
	}

	for ; ; parent = filepath.Dir(parent) {
		if info, err := os.Stat(parent); err == nil && os.SameFile(info, dirInfo) {
			return ErrInside
		}
		if parent == filepath.Dir(parent) {
			return nil
		}
	}
}

package recoveryfile

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/frostfed/frostfed/internal/base/durable"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func load(t *testing.T, name string) ([]byte, *recovery.File) {
	t.Helper()
	text, err := os.ReadFile("../../../recovery/testdata/" + name)
	must.Do(t, err)
	file, err := recovery.Parse(text)
	must.Do(t, err)
	return text, file
}

func wantContent(t *testing.T, path string, want []byte, what string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s doesn't contain %s (error: %v)", filepath.Base(path), what, err)
	}
}

// save writes a file using a new writer, and returns the status once the copier has run.
func save(t *testing.T, dir, copyPath string, file *recovery.File) Status {
	t.Helper()
	w := NewWriter(dir, copyPath, slog.New(slog.DiscardHandler))
	must.Do(t, w.Save(file))
	passed := make(chan struct{})
	w.wake <- passed // on a slow disk, Save may not have waited for the copy
	<-passed
	w.Close()
	return w.Status()
}

func TestNewerFileReplacesOlderFileButNeverTheReverse(t *testing.T) {
	dir := t.TempDir()
	copyPath := filepath.Join(t.TempDir(), "copy.json")
	_, older := load(t, "older.json")
	text, newer := load(t, "recovery.json")

	for _, file := range []*recovery.File{older, newer} {
		if status := save(t, dir, copyPath, file); status.CopyErr != nil {
			t.Fatalf("saving serial number %d: copy failed: %v", file.Serial, status.CopyErr)
		}
	}
	if status := save(t, dir, copyPath, older); !errors.Is(status.CopyErr, errBehind) {
		t.Errorf("the copy after saving the older file again = %v, want %v", status.CopyErr, errBehind)
	}
	wantContent(t, filepath.Join(dir, Name), text, "the newer file")
	wantContent(t, copyPath, text, "the newer file")

	restored := t.TempDir()
	if status := save(t, restored, copyPath, older); !errors.Is(status.CopyErr, ErrNewer) {
		t.Errorf("copying an older file from another directory = %v, want %v", status.CopyErr, ErrNewer)
	}
	wantContent(t, copyPath, text, "the newer file")
}

// If all founders lose their databases, they can create the same federation again with different keys.
func TestFileWithOtherKeysIsNeverDestroyed(t *testing.T) {
	dir := t.TempDir()
	copyPath := filepath.Join(t.TempDir(), "copy.json")
	text, original := load(t, "older.json")
	_, recreated := load(t, "foreign.json")
	recreated.Federation = original.Federation
	recreated.Serial = original.Serial + 1

	save(t, dir, copyPath, original)
	if status := save(t, dir, copyPath, recreated); !errors.Is(status.CopyErr, ErrForeign) {
		t.Errorf("copying over a file with other keys = %v, want %v", status.CopyErr, ErrForeign)
	}
	wantContent(t, copyPath, text, "the original file")

	aside, err := filepath.Glob(filepath.Join(dir, "recovery-replaced-*.json"))
	if err != nil || len(aside) != 1 {
		t.Fatalf("the files that were set aside = %q, %v, want one", aside, err)
	}
	wantContent(t, aside[0], text, "the original file")
}

func TestBadCopyPathIsReportedButDoesNotFailTheSave(t *testing.T) {
	dir := t.TempDir()
	_, file := load(t, "older.json")
	link := filepath.Join(t.TempDir(), "link")
	must.Do(t, os.Symlink(dir, link))

	tests := map[string]error{
		filepath.Join(t.TempDir(), "unmounted", "copy.json"): fs.ErrNotExist,
		filepath.Join(link, "copy.json"):                     ErrInside,
	}
	for copyPath, want := range tests {
		status := save(t, dir, copyPath, file)
		if !errors.Is(status.CopyErr, want) {
			t.Errorf("copying to %s = %v, want %v", copyPath, status.CopyErr, want)
		}
		if err := CheckCopy(dir, copyPath); !errors.Is(err, want) {
			t.Errorf("CheckCopy(%s) = %v, want %v", copyPath, err, want)
		}
	}
}

func TestSymlinkAtCopyPathIsReportedAndKept(t *testing.T) {
	olderText, _ := load(t, "older.json")
	text, file := load(t, "recovery.json")
	targets := map[string][]byte{"stale": olderText, "current": text, "missing": nil}

	for name, content := range targets {
		dir := t.TempDir()
		target := filepath.Join(t.TempDir(), "target.json")
		link := filepath.Join(t.TempDir(), "copy.json")
		must.Do(t, os.Symlink(target, link))
		if content != nil {
			must.Do(t, os.WriteFile(target, content, 0o600))
		}

		if status := save(t, dir, link, file); !errors.Is(status.CopyErr, ErrLink) {
			t.Errorf("%s target: CopyErr = %v, want ErrLink", name, status.CopyErr)
		}
		if err := CheckCopy(dir, link); !errors.Is(err, ErrLink) {
			t.Errorf("%s target: CheckCopy = %v, want ErrLink", name, err)
		}
		if _, err := os.Readlink(link); err != nil {
			t.Errorf("%s target: the link was replaced: %v", name, err)
		}
	}
}

func TestHangingCopyDoesNotBlockTheMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		copyPath := filepath.Join(t.TempDir(), "copy.json")
		isHanging, release := make(chan struct{}, 1), make(chan struct{})
		hangOnCopy := func(path string, body []byte, mode fs.FileMode) error {
			if path == copyPath {
				isHanging <- struct{}{}
				<-release
			}
			return durable.Replace(path, body, mode)
		}

		w := newWriter(dir, copyPath, slog.New(slog.DiscardHandler), hangOnCopy)
		defer func() {
			close(release)
			w.Close()
			<-w.done
		}()

		_, older := load(t, "older.json")
		text, newer := load(t, "recovery.json")
		must.Do(t, w.Save(older))
		<-isHanging
		must.Do(t, w.Save(newer))

		wantContent(t, filepath.Join(dir, Name), text, "the newer file")
		if w.Status().CopyErr == nil {
			t.Error("the status shows a current copy, want a failure")
		}
	})
}

// The operator restored their node using a recovery file from a faulty member.
func TestForgedAgeDoesNotKeepNewKeysOrBondsOffTheDisk(t *testing.T) {
	text, genuine := load(t, "recovery.json")
	for original, name := range map[string]string{"older.json": Name, "recovery.json": BehindName} {
		dir := t.TempDir()
		copyPath := filepath.Join(t.TempDir(), "copy.json")
		_, forged := load(t, original)
		forged.Committee = 1000
		forged.Serial = 1000
		forged.Bonds.States = nil

		save(t, dir, copyPath, forged)
		save(t, dir, copyPath, genuine)

		wantContent(t, filepath.Join(dir, name), text, "the genuine file")
		if got, want := IsBehind(dir), name == BehindName; got != want {
			t.Errorf("after a forgery of %s: IsBehind = %t, want %t", original, got, want)
		}
	}
}

func TestCopyThatOthersCanReadIsReportedOnce(t *testing.T) {
	for mode, want := range map[fs.FileMode]int{0o700: 0, 0o755: 1} {
		withFixedMode := func(path string, body []byte, _ fs.FileMode) error {
			return durable.Replace(path, body, mode)
		}
		var log bytes.Buffer
		copyPath := filepath.Join(t.TempDir(), "copy.json")
		w := newWriter(t.TempDir(), copyPath, slog.New(slog.NewTextHandler(&log, nil)), withFixedMode)
		_, file := load(t, "recovery.json")

		must.Do(t, w.Save(file))
		for range 2 {
			passed := make(chan struct{})
			w.wake <- passed
			<-passed
		}
		w.Close()

		if got := strings.Count(log.String(), "other users can read"); got != want {
			t.Errorf("a copy with mode %o caused %d warnings, want %d:\n%s", mode, got, want, &log)
		}
	}
}

func TestFileThatIsAheadOfTheLogDoesNotReplaceTheCopy(t *testing.T) {
	dir := t.TempDir()
	copyPath := filepath.Join(t.TempDir(), "copy.json")
	text, genuine := load(t, "recovery.json")
	_, forged := load(t, "recovery.json")
	forged.Serial += 1000
	forged.Bonds.States = nil
	must.Do(t, os.WriteFile(copyPath, text, 0o600))
	must.Do(t, os.WriteFile(filepath.Join(dir, Name), must.Get(forged.Encode()), 0o600))

	status := save(t, dir, copyPath, genuine)

	wantContent(t, copyPath, text, "the genuine file")
	if status.CopyErr == nil {
		t.Error("the copy is reported as up to date, want an error")
	}

	// If the log does reach the stored file, the copy follows.
	if status := save(t, dir, copyPath, forged); status.CopyErr != nil {
		t.Errorf("after the log caught up, the copy failed: %v", status.CopyErr)
	}
	wantContent(t, copyPath, must.Get(forged.Encode()), "the confirmed file")
}

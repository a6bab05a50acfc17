package recording

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A Form is one of the two forms of a [Log], and the name of the directory for logs of that form.
type Form string

// The forms are named after what they record.
const (
	Entries Form = "entries"
	Calls   Form = "calls"
)

// releasedDir is relative to the repository's root. It's in another module, so the library's users don't download it.
const releasedDir = "test/tools/testdata/logs"

// advice follows a failed replay.
const advice = "This code doesn't decide what the release did, so the two would stall a federation during an " +
	"upgrade.\nUndo the change, or put it in a new module version (see docs/development/releasing.md). Never " +
	"re-record a log.\nEach log is named after the test that recorded it."

// ReplayAll calls replay for every released log of a form, in one subtest per archive. root is the path to the
// repository's root. If $FROSTFED_TEST_LOGS is set, it replays the new logs in that directory instead.
func ReplayAll(t *testing.T, root string, form Form, replay func(*Log) error) {
	if dir := os.Getenv("FROSTFED_TEST_LOGS"); dir != "" {
		replayFiles(t, filepath.Join(dir, string(form), "*", "*"), replay)
		return
	}

	archives, err := listArchives(filepath.Join(root, releasedDir), form)
	must.Do(t, err)
	for _, archive := range archives {
		version := filepath.Base(filepath.Dir(filepath.Dir(archive)))
		t.Run(version+"/"+strings.TrimSuffix(filepath.Base(archive), ".tar.xz"), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			if output, err := exec.Command("tar", "-xf", archive, "-C", dir).CombinedOutput(); err != nil {
				t.Fatalf("unpack %s, which needs tar and xz: %v\n%s", archive, err, output)
			}
			replayFiles(t, filepath.Join(dir, "*"), replay)
		})
	}
}

// listArchives returns the paths of a form's archives. It fails unless they match the directory's SHA256SUMS exactly.
func listArchives(dir string, form Form) ([]string, error) {
	sums, err := os.ReadFile(filepath.Join(dir, "SHA256SUMS"))
	if err != nil {
		return nil, fmt.Errorf("the released logs are missing; use a full clone of the repository: %w", err)
	}

	var listed []string
	for line := range strings.Lines(string(sums)) {
		want, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		path := filepath.Join(dir, name)
		if filepath.Base(filepath.Dir(path)) != string(form) {
			continue
		}
		data, err := os.ReadFile(path)
		if err != nil || fmt.Sprintf("%x", sha256.Sum256(data)) != want {
			return nil, fmt.Errorf("%s is missing or has changed; restore it with git", path)
		}
		listed = append(listed, path)
	}
	if len(listed) == 0 {
		return nil, fmt.Errorf("%s/SHA256SUMS lists no logs of %s; restore it with git", dir, form)
	}

	for _, path := range must.Get(filepath.Glob(filepath.Join(dir, "*", string(form), "*"))) {
		if !slices.Contains(listed, path) {
			return nil, fmt.Errorf("%s isn't in SHA256SUMS; add it there", path)
		}
	}
	return listed, nil
}

func replayFiles(t *testing.T, pattern string, replay func(*Log) error) {
	paths := must.Get(filepath.Glob(pattern))
	if len(paths) == 0 {
		t.Fatalf("found no logs in %s", pattern)
	}

	var failures []string
	for _, path := range paths {
		if err := replayFile(path, replay); err != nil {
			failures = append(failures, fmt.Sprintf("%s: %v", filepath.Base(path), err))
		}
	}
	if len(failures) > 0 {
		const shown = 10
		t.Errorf("%d of %d logs don't replay:\n%s\n\n%s",
			len(failures), len(paths), strings.Join(failures[:min(shown, len(failures))], "\n"), advice)
	}
}

func replayFile(path string, replay func(*Log) error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()

	log, err := Read(path)
	if err != nil {
		return err
	}
	return replay(log)
}

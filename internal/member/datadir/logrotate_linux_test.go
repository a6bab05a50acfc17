package datadir

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestPackagedRotationKeepsEveryApproval checks rule signer-19 with the real logrotate, on a system whose own defaults
// would lose lines.
func TestPackagedRotationKeepsEveryApproval(t *testing.T) {
	level.Need(t, level.CI)
	logrotate, err := exec.LookPath("logrotate")
	if err != nil {
		t.Skipf("needs logrotate: %v", err)
	}

	d, scratch := Dir(t.TempDir()), t.TempDir()
	self := must.Get(user.Current())
	group := must.Get(user.LookupGroupId(self.Gid))
	packaged := strings.NewReplacer(
		"/var/lib/frostfed/member", string(d),
		"su frostfed frostfed", "su "+self.Username+" "+group.Name,
	).Replace(string(must.Get(os.ReadFile("../../../deploy/logrotate.conf"))))
	config := filepath.Join(scratch, "logrotate.conf")
	must.Do(t, os.WriteFile(config, []byte("rotate 1\nmaxage 1\ncreate\ncopytruncate\n"+packaged), 0o600))
	rotate := func() {
		t.Helper()
		cmd := exec.Command(logrotate, "--force", "--state", filepath.Join(scratch, "state"), config)
		if output, err := cmd.CombinedOutput(); err != nil || len(output) > 0 {
			t.Fatalf("logrotate: %v\n%s", err, output)
		}
	}

	rotate() // There's no file yet.
	var want []string
	for day := 1; day <= 4; day++ {
		early, late := fmt.Sprint(day, "-early"), fmt.Sprint(day, "-late")
		want = append(want, early, late)
		must.Do(t, d.SaveApprovals([]byte(early+"\n")))

		// The member opened the file just before it was rotated.
		f := must.Get(os.OpenFile(d.path(approvalsFile), os.O_WRONLY|os.O_APPEND, 0))
		rotate()
		must.Get(fmt.Fprintln(f, late))
		must.Do(t, f.Close())

		// Backdate the rotated file, so that it looks old and doesn't clash with another from the same second.
		newest := must.Get(filepath.Glob(d.path(approvalsFile + "-2*")))
		if len(newest) != 1 {
			t.Fatalf("day %d: rotated to %v, want one file", day, newest)
		}
		old := d.path(fmt.Sprintf("%s-1999010%d-100000000%d", approvalsFile, day, day))
		must.Do(t, os.Rename(newest[0], old))
		must.Do(t, os.Chtimes(old, time.Time{}, time.Unix(1e9, 0)))
	}

	var got []string
	var compressed int
	for _, path := range must.Get(filepath.Glob(d.path(approvalsFile + "*"))) {
		text := must.Get(os.ReadFile(path))
		if filepath.Ext(path) == ".gz" {
			text = must.Get(io.ReadAll(must.Get(gzip.NewReader(bytes.NewReader(text)))))
			compressed++
		}
		got = append(got, strings.Fields(string(text))...)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the files contain %v, want %v", got, want)
	}
	if compressed != 3 {
		t.Errorf("%d files are compressed, want all but the newest of 4", compressed)
	}
}

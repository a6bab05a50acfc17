package datadir

import (
	"errors"
	"os"
	"testing"
)

// TestSpaceSeesTheApprovalLog checks rule signer-19.
func TestSpaceSeesTheApprovalLog(t *testing.T) {
	d := Dir(t.TempDir())
	if err := d.SaveApprovals([]byte("line\n")); err != nil {
		t.Fatal(err)
	}
	if got := d.Space().ApprovalBytes; got != 5 {
		t.Errorf("ApprovalBytes = %d, want 5", got)
	}

	unknown := Dir(d.path("missing")).Space()
	if unknown.IsLow || unknown.IsNearlyFull || unknown.Room < LowBytes {
		t.Errorf("Space of a disk that can't be measured = %+v, want no limit", unknown)
	}
}

// TestApprovalsSurviveATornLineAndARename checks rule signer-19.
func TestApprovalsSurviveATornLineAndARename(t *testing.T) {
	d := Dir(t.TempDir())
	if err := errors.Join(
		os.WriteFile(d.path(approvalsFile), []byte("1\ntorn"), 0o600),
		d.SaveApprovals([]byte("2\n")),
		d.SaveApprovals([]byte("3\n")),
		os.Rename(d.path(approvalsFile), d.path("old")),
		d.SaveApprovals([]byte("4\n")),
	); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"old": "1\ntorn\n2\n3\n", approvalsFile: "4\n"} {
		if got, err := os.ReadFile(d.path(name)); string(got) != want {
			t.Errorf("%s contains %q, %v; want %q", name, got, err, want)
		}
	}
}

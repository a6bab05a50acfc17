package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

const disagreementGuide = "'If members disagree' in docs/operations/upgrade.md"

// The test follows "If members disagree" in docs/operations/upgrade.md.
func TestMembersThatDisagreeAboutARuleAreToldAndRecover(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t)
	f.add("alice", "bob", "carol", "dave")
	alice, bob, carol, dave := f.Members[0], f.Members[1], f.Members[2], f.Members[3]
	newer := buildStricter(t, f.dir)
	f.Members = []*daemons.Member{alice, bob, carol.Using(newer), dave.Using(newer)}
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()

	// Only alice and bob open this proposal, so the next entry can't get a quorum.
	alice.Await("", "key", "create", "a..b")
	kit.Eventually(t, "both sides report the disagreement", func(context.Context) error {
		// Each status takes several seconds while the log is stalled, so run them together.
		errs := make([]error, len(f.Members))
		var operators sync.WaitGroup
		for i, others := range []string{"carol and dave", "carol and dave", "alice and bob", "alice and bob"} {
			operators.Go(func() { errs[i] = checkDisagreement(f.Members[i], others+" reported a different state") })
		}
		operators.Wait()
		return errors.Join(errs...)
	})

	// Once carol has gone back, it's three against one. Dave halts, and is sent to the same guide.
	if code := f.Members[2].Process.Terminate(t); code != 0 {
		t.Fatalf("carol: exit code after SIGTERM = %d, want 0", code)
	}
	carol.Start()
	wantHalt(t, f.Members[3], disagreementGuide)
	if err := checkDisagreement(dave, "has diverged"); err != nil {
		t.Error(err)
	}

	// The same release now diverges while it replays the stored entries, and the status must still say so.
	if err := os.Remove(filepath.Join(dave.Dir, "halted.txt")); err != nil {
		t.Fatal(err)
	}
	f.Members[3].Start()
	wantHalt(t, f.Members[3], disagreementGuide)
	if err := checkDisagreement(dave, "has diverged"); err != nil {
		t.Error(err)
	}
	dave.Start()
	f.Members = []*daemons.Member{alice, bob, carol, dave}
	f.AwaitHealth()

	// Carol and dave now have the proposal that they refused, and their votes and alice's earlier one pass it.
	for _, m := range []*daemons.Member{carol, dave} {
		m.Await(`a\.\.b`, "proposal", "list")
		m.Run("key", "create", "a..b")
	}
	for _, m := range f.Members {
		m.Await(`a\.\.b`, "key", "list")
		if status := m.Await(`(?s).+`, "status")[0]; strings.Contains(status, "different state") {
			t.Errorf("%s still reports a disagreement:\n%s", m.Name, status)
		}
	}
}

// buildStricter builds a release that changes a rule without a new version: it refuses ".." in key names.
func buildStricter(t *testing.T, dir string) (program string) {
	t.Helper()
	const path = "../../internal/modules/keys/proposal.go"
	return buildPatched(t, dir, path, `case name == "" ||`, `case strings.Contains(name, "..") || name == "" ||`)
}

// checkDisagreement returns an error unless a member's status fails with the given cause and refers to the guide.
func checkDisagreement(m *daemons.Member, cause string) error {
	output, err := m.Try("status") // The error includes all output.
	if err == nil {
		return fmt.Errorf("%s's status succeeded, want %q:\n%s", m.Name, cause, output)
	}
	if !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), disagreementGuide) {
		return fmt.Errorf("want %q and the guide, got: %w", cause, err)
	}
	return nil
}

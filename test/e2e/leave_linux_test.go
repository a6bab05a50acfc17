package e2e

import (
	"strings"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestLeaverDoesNotCountOnAFrozenMember checks rule membership-12. A frozen process keeps its connections open.
func TestLeaverDoesNotCountOnAFrozenMember(t *testing.T) {
	f := newFederation(t)
	f.add("alice", "bob", "carol", "dave")
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()
	carol, dave := f.Members[2], f.Members[3]
	dave.Await(`^health +ok`, "status")

	must.Succeed(t, "freeze carol", carol.Process.Cmd.Process.Signal(syscall.SIGSTOP))
	screen := dave.Run("member", "leave", "--yes", "--timeout", "80s")

	if !strings.Contains(screen, "stopping would halt the federation") || !strings.Contains(screen, "carol") {
		t.Errorf("the leaver wasn't told that the others can't count on carol:\n%s", screen)
	}
}

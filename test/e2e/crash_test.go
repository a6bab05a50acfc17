package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

const exitHalted = 5

// wantHalt checks that a daemon logs why it halted, and exits with the code that stops a supervisor from restarting it.
func wantHalt(t *testing.T, m *daemons.Member, reason string) {
	t.Helper()
	if code, log := m.Ended(); code != exitHalted || !strings.Contains(log, reason) {
		t.Fatalf("%s exited with code %d, want %d and %q in its log:\n%s", m.Name, code, exitHalted,
			reason, log)
	}
}

// Exactly t members are running, so each payout needs the member that gets killed.
func TestPayoutIsPaidOnceWheneverAMemberIsKilled(t *testing.T) {
	level.Need(t, level.CI)
	const payouts = 3
	f := newFederation(t)
	f.add("alice", "bob", "carol", "dave")
	f.launch(payouts)
	f.Members[3].Kill()

	var payoutIDs []string
	for i := range payouts {
		payoutID := fmt.Sprint("week-", i)
		victim := f.Members[i%3]
		payoutIDs = append(payoutIDs, payoutID)
		ctx, cancel := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		for _, m := range f.Running() {
			callers.Go(func() { _ = m.Approve(ctx, payoutID) }) // Pay repeats the calls
		}
		delay := rand.N(150 * time.Millisecond)
		t.Logf("killing %s %v after starting the approvals of %s", victim.Name, delay, payoutID)
		<-time.After(delay)
		victim.Kill()
		cancel()
		callers.Wait()
		victim.Start()
		f.AwaitHealth()
		f.Pay(payoutID)
	}
	f.Mine(1)
	f.WantPaidOnce(payoutIDs...)
}

func TestMemberSignsAgainAfterItsDirWasRestored(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t)
	f.add("alice", "bob", "carol", "dave")
	f.launch(3)
	bob := f.Members[1]
	if code := bob.Process.Terminate(t); code != 0 {
		t.Fatalf("exit code after SIGTERM = %d, want 0", code)
	}
	backup := copyDir(t, bob.Dir, bob.Dir+".backup")
	bob.Start()
	f.AwaitHealth()
	f.Pay("forgotten")

	bob.Kill()
	if err := errors.Join(os.RemoveAll(bob.Dir), os.Rename(backup, bob.Dir)); err != nil {
		t.Fatal(err)
	}
	bob.Rejoin(f.Members[0])
	bob.Start()
	bob.Resume()
	f.AwaitHealth()
	f.Members[3].Kill()
	f.Pay("needs-bob")
	if err := bob.Approve(t.Context(), "forgotten"); err != nil {
		t.Errorf("approving the forgotten payout again: %v, want the existing payout", err)
	}
	f.Mine(1)
	f.WantPaidOnce("forgotten", "needs-bob")
}

func TestTwoCopiesOfADirHaltButRestartsDoNot(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t)
	f.add("alice", "bob", "carol", "dave")
	f.launch(1)
	dave := f.Members[3]
	for range 4 {
		dave.Kill()
		dave.Start()
		f.AwaitHealth()
	}

	// If a peer's first status message showed one of the clone's votes, dave would halt as an old copy instead
	// (consensus-10).
	f.Await("the member reaches all others", func(ctx context.Context, m *daemons.Member) error {
		status, err := m.API.GetStatus(ctx, new(pb.GetStatusRequest))
		if err == nil && int(status.Committee.ReachableCount) < len(f.Members) {
			return fmt.Errorf("connected to %d members", status.Committee.ReachableCount)
		}
		return err
	})
	f.AwaitHealth()

	if err := dave.Process.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	clone := f.process("clone")
	copyDir(t, dave.Dir, clone.Dir)
	clone.Configure("listen", "['"+freeMultiaddr(t)+"']")
	clone.Start()
	f.Members[3] = clone
	f.AwaitHealth()
	if err := dave.Process.Cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	wantHalt(t, dave, "identity")
	wantHalt(t, clone, "identity")
	f.AwaitHealth()
	f.Pay("without-dave")
}

func TestMemberHaltsOnAFullDiskAndKeepsWhatItHasAcknowledged(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t)
	for _, name := range []string{"alice", "bob"} {
		m := f.process(name)
		m.Run("init", "--name", name, "--work-factor", "10", "--listen", freeMultiaddr(t))
		f.Members = append(f.Members, m)
	}
	f.CreateByFiles()
	f.Start()
	f.AwaitHealth()
	alice := f.Members[0]
	alice.Kill()
	info, err := os.Stat(filepath.Join(alice.Dir, "state", "state.db"))
	if err != nil {
		t.Fatal(err)
	}
	run := alice.Command("run")
	limited := exec.Command("/bin/sh", "-c", fmt.Sprintf(`ulimit -f %d && exec "$0" run`, info.Size()/512), run.Path)
	limited.Env = run.Env
	alice.Launch(limited)

	// The proposals fill the database. The disk may already be full before the first one.
	var acknowledged []string
	kit.Eventually(t, "alice halts", func(ctx context.Context) error {
		for alice.Process.Running() {
			key := &pb.Proposal_CreateKey{KeyId: fmt.Sprint("key-", len(acknowledged)), Suite: pb.Suite_SUITE_BITCOIN}
			proposal, err := alice.API.CreateProposal(ctx, &pb.CreateProposalRequest{
				Proposal: &pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: key}},
			})
			if err != nil {
				return err
			}
			acknowledged = append(acknowledged, proposal.Name)
			_, _ = alice.API.WithdrawProposal(ctx, &pb.WithdrawProposalRequest{Name: proposal.Name}) // frees the quota
		}
		return nil
	})
	wantHalt(t, alice, "disk")

	alice.Start()
	f.AwaitHealth()
	for _, name := range acknowledged {
		if _, err := alice.API.GetProposal(t.Context(), &pb.GetProposalRequest{Name: name}); err != nil {
			t.Errorf("%s was acknowledged before the disk filled up, but now: %v", name, err)
		}
	}
}

func copyDir(t *testing.T, from, to string) string {
	t.Helper()
	if output, err := exec.Command("cp", "-Rp", from, to).CombinedOutput(); err != nil {
		t.Fatalf("copy %s: %v: %s", from, err, output)
	}
	return to
}

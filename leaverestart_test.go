package frostfed_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestLeaverStaysUntilARestoredMemberVotes checks rule membership-12. A restored member is reachable before it can
// vote, and the restore only ends with the leaver's votes (spec consensus-11).
func TestLeaverStaysUntilARestoredMemberVotes(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4)
	leaver := c.Member("member4")
	c.Stop("member2")
	await(t, leaver, "member2 is unreachable", func(s frostfed.Status) bool { return countConnected(s) == 3 })
	wantEqual(t, "Departure", leave(t, leaver).Departure, frostfed.StillNeeded)

	invitation, err := c.Member("member1").Invite(libtest.Context(t))
	must.Succeed(t, "Invite", err)
	must.Succeed(t, "lose the database", os.RemoveAll(filepath.Join(c.Config("member2").Dir, "state")))
	must.Succeed(t, "Rejoin", frostfed.Rejoin(c.Config("member2"), invitation))
	c.Start("member2")

	// The restore pauses member2 (spec signer-23), so the leaver is needed both before and after it ends.
	s := await(t, leaver, "the restore has ended", func(s frostfed.Status) bool {
		return s.Departure == frostfed.MayStop || hasPausedMember(s)
	})
	if s.Departure == frostfed.MayStop {
		t.Error("the leaver was told that it may stop while member2 couldn't vote")
	}
}

// TestRestartedLeaverCatchesUpBeforeItMayStop checks rule membership-12.
func TestRestartedLeaverCatchesUpBeforeItMayStop(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4)
	leave(t, c.Member("member4"))
	c.Stop("member4")
	must.Succeed(t, "Pause", libtest.ErrorOf(c.Member("member2").Pause(libtest.Context(t), "maintenance")))

	s := await(t, c.Start("member4"), "it knows of the pause", func(s frostfed.Status) bool {
		return s.Departure == frostfed.MayStop || hasPausedMember(s)
	})

	wantEqual(t, "Departure", s.Departure, frostfed.StillNeeded)
}

// TestRotationIsRefusedWithoutAQuorumToo checks rule membership-12 for programs that rotate as soon as they start.
func TestRotationIsRefusedWithoutAQuorumToo(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4)
	leave(t, c.Member("member4"))
	c.Stop("member4")
	names := c.Names()[:3]
	for _, name := range names {
		await(t, c.Member(name), "the leaver is gone", func(s frostfed.Status) bool {
			return len(s.Waits) > 0 && countConnected(s) == 3
		})
	}
	for _, name := range names {
		c.Stop(name)
	}

	errs := make(chan error, len(names))
	for _, name := range names {
		m, ctx := c.Start(name), libtest.Context(t)
		go func() { errs <- m.RotateShares(ctx, 1) }()
	}

	for range names {
		if err := <-errs; err == nil || !strings.Contains(err.Error(), "--replace member4") {
			t.Fatalf("RotateShares = %v, want a refusal that says how to replace member4", err)
		}
	}
}

func hasPausedMember(s frostfed.Status) bool {
	return slices.ContainsFunc(s.Members, func(p frostfed.Peer) bool { return p.Paused })
}

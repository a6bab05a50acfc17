package frostfed_test

import (
	"context"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// joinCluster starts a new node that has an invitation to c, but isn't admitted yet.
func joinCluster(t *testing.T, c *frostfedtest.Cluster) (*frostfed.Member, frostfed.Card) {
	t.Helper()
	configs, cards := libtest.InitMembers(t, "joiner")
	invitation, err := c.Member("member1").Invite(libtest.Context(t))
	must.Succeed(t, "Invite", err)
	must.Succeed(t, "Join", frostfed.Join(configs[0], invitation))
	return libtest.Open(t, configs[0], c.Members()...), cards[0]
}

// TestLeaverStaysWhileAnotherMemberIsPaused checks rule membership-12.
func TestLeaverStaysWhileAnotherMemberIsPaused(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4)
	leaver, other := c.Member("member4"), c.Member("member2")
	must.Succeed(t, "Pause", libtest.ErrorOf(other.Pause(libtest.Context(t), "maintenance")))

	leave(t, leaver)
	await(t, leaver, "it's still needed", hasDeparture(frostfed.StillNeeded))

	must.Succeed(t, "Resume", other.Resume(libtest.Context(t)))
	await(t, leaver, "it may stop", hasDeparture(frostfed.MayStop))
}

// TestReadmittedNodeCanLeaveAgain checks rule membership-12 for a pending member, whose first request stays on record.
func TestReadmittedNodeCanLeaveAgain(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4)
	c.Stop("member2") // keeps the joiner pending
	joiner, card := joinCluster(t, c)

	for range 2 {
		c.Each(func(ctx context.Context, m *frostfed.Member) error { return m.Admit(ctx, 1, card) })
		admitted := await(t, joiner, "it's admitted", hasRole(frostfed.RolePending))
		wantEqual(t, "Departure after the admission", admitted.Departure, "")

		wantEqual(t, "Departure after Leave", leave(t, joiner).Departure, frostfed.MayStop)
		for _, m := range c.Members() {
			await(t, m, "the joiner is dropped", func(s frostfed.Status) bool { return len(s.PendingMembers) == 0 })
		}
	}
}

// TestSpareTakesTheSeatOfALeaverThatStops checks rule membership-12.
func TestSpareTakesTheSeatOfALeaverThatStops(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4)
	spare, card := joinCluster(t, c)
	c.Each(func(ctx context.Context, m *frostfed.Member) error { return m.AdmitSpare(ctx, 1, card) })
	await(t, spare, "it's admitted", hasRole(frostfed.RolePending))

	leave(t, c.Member("member4"))
	await(t, c.Member("member4"), "it may stop", hasDeparture(frostfed.MayStop))
	c.Stop("member4")

	await(t, spare, "it has the seat", hasRole(frostfed.RoleMember))
}

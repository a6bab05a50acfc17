package frostfed_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func hasDeparture(want frostfed.Departure) func(frostfed.Status) bool {
	return func(s frostfed.Status) bool { return s.Departure == want }
}

// leave has a member leave, and returns its status right afterward.
func leave(t *testing.T, m *frostfed.Member) frostfed.Status {
	t.Helper()
	must.Succeed(t, "Leave", m.Leave(libtest.Context(t)))
	return must.Get(m.Status(t.Context()))
}

// TestLeaveFinishesAtEverySize checks rule membership-12.
func TestLeaveFinishesAtEverySize(t *testing.T) {
	t.Parallel()
	cases := []struct {
		members   int
		role      frostfed.Role
		departure frostfed.Departure
	}{
		{members: 2, role: frostfed.RoleMember, departure: frostfed.StillNeeded},
		{members: 3, role: frostfed.RoleMember, departure: frostfed.MayStop},
		{members: 4, role: frostfed.RoleMember, departure: frostfed.MayStop},
		{members: 5, role: frostfed.RoleDeparted, departure: frostfed.MayStop},
	}

	for _, test := range cases {
		t.Run(fmt.Sprint(test.members), func(t *testing.T) {
			c := frostfedtest.NewCluster(t, test.members)
			key := c.EnsureKey("bridge")

			for range 2 { // Repeating the call changes nothing.
				s := leave(t, c.Member("member2"))
				if s.Role != test.role || s.Departure != test.departure {
					t.Fatalf("after Leave: %s and %q, want %s and %q", s.Role, s.Departure, test.role, test.departure)
				}
			}

			if test.departure == frostfed.MayStop {
				c.Stop("member2")
			}
			libtest.SignAndVerify(t, key, key.PublicKey(), "after the leave")
		})
	}
}

// TestLeaverOnlyStopsWhileTheOthersAreAQuorum checks rule membership-12.
func TestLeaverOnlyStopsWhileTheOthersAreAQuorum(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4)
	leaver := c.Member("member4")
	c.Stop("member2")
	await(t, leaver, "member2 is unreachable", func(s frostfed.Status) bool { return countConnected(s) == 3 })

	if s := leave(t, leaver); s.Departure != frostfed.StillNeeded {
		t.Fatalf("with a member offline, the departure is %q, want %q", s.Departure, frostfed.StillNeeded)
	}
	other := c.Start("member2")
	await(t, leaver, "it may stop", hasDeparture(frostfed.MayStop))

	// Two leavers mustn't count on each other.
	must.Succeed(t, "Ready", other.Ready(libtest.Context(t)))
	if s := leave(t, other); s.Departure != frostfed.StillNeeded {
		t.Errorf("the second leaver's departure is %q, want %q", s.Departure, frostfed.StillNeeded)
	}
	await(t, leaver, "the first leaver is needed again", hasDeparture(frostfed.StillNeeded))
}

// TestLeaverDoesNotWaitForABlockedHandover checks rule membership-12.
func TestLeaverDoesNotWaitForABlockedHandover(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 6)
	c.Stop("member2")

	s := leave(t, c.Member("member6"))
	if s.Role != frostfed.RoleLeaving || s.Departure != frostfed.MayStop {
		t.Fatalf("after Leave: %s and %q, want leaving and %q", s.Role, s.Departure, frostfed.MayStop)
	}

	c.Stop("member6")
	c.Start("member2")
	await(t, c.Member("member1"), "five remain", func(s frostfed.Status) bool { return len(s.Members) == 5 })
}

// TestRotationIsRefusedWhileALeaverIsStopped checks rule membership-12.
func TestRotationIsRefusedWhileALeaverIsStopped(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 4)
	leave(t, c.Member("member4"))
	c.Stop("member4")
	m := c.Member("member1")
	await(t, m, "the leaver is gone", func(s frostfed.Status) bool {
		return len(s.Waits) > 0 && countConnected(s) == 3
	})

	err := m.RotateShares(libtest.Context(t), 1)

	if err == nil || !strings.Contains(err.Error(), "--replace member4") {
		t.Errorf("RotateShares = %v, want a refusal that says how to replace member4", err)
	}
}

func countConnected(s frostfed.Status) int {
	return xslices.Count(s.Members, func(p frostfed.Peer) bool { return p.Connected })
}

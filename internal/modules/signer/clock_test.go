package signer

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// TestRequestSurvivesAClockJump checks rule signer-5: a fast wall clock only delays signing.
func TestRequestSurvivesAClockJump(t *testing.T) {
	c := newCluster(t, 2, 2)
	proposer, n := c.nodes[0], c.nodes[1]
	proposer.jump, n.jump = -hour, hour
	id := proposer.propose(hashRequest("a"))
	proposer.jump = hour
	c.run(minute)
	proposer.wantState(id, Open)

	proposer.jump, n.jump = 0, 0
	c.run(2 * minute)
	proposer.wantState(id, Signed)
}

// TestWrongClockDoesNotShortenTheRetention checks rule signer-10 for a member that starts with a wrong clock.
func TestWrongClockDoesNotShortenTheRetention(t *testing.T) {
	c := newCluster(t, 2, 2)
	n := c.nodes[0]
	n.jump = -2 * Retention
	n.unconfirmed = true
	id := n.propose(hashRequest("a"))
	c.run(4 * hop)

	n.jump = 2 * Retention
	n.restart()
	c.run(hour)

	n.unconfirmed = false
	n.restart()
	c.run(Retention - minute)
	n.restart()
	n.wantState(id, Refused)
	c.run(2 * minute)
	n.wantUnknown(id)
}

// TestRefusalNamesTheClockOnlyIfAnHonestMemberDoes checks rule timing-6.
func TestRefusalNamesTheClockOnlyIfAnHonestMemberDoes(t *testing.T) {
	for skew, want := range map[int64]bool{0: false, hour: true} {
		c := newCluster(t, 4, 4)
		c.nodes[2].validator = always(Refuse, "")
		c.nodes[1].skew, c.nodes[2].skew = hour, skew
		id := c.nodes[0].propose(hashRequest("a"))
		c.run(second)
		if got := c.nodes[0].wantState(id, Refused).Reason; strings.Contains(got, "clock") != want {
			t.Errorf("reason = %q, want mention of the clock = %t", got, want)
		}
	}
}

// TestApprovalsOutlastAWeekend checks rules signer-5 and signer-10. One member opens and approves a request on Friday,
// another sleeps until Monday, and the first comes back for the signature after its week is up.
func TestApprovalsOutlastAWeekend(t *testing.T) {
	const day = 24 * hour
	for _, isUnconfirmed := range []bool{false, true} {
		c := newManualCluster(t)
		first, sleeper, last := c.nodes[0], c.nodes[1], c.nodes[2]
		approve := func(n *node) module.Hash {
			p := hashRequest("a")
			p.Approve = true
			p.Deadline = n.Date() + 7*day + second // The caller's clock is ahead.
			return n.propose(p)
		}
		skip := func(duration int64) {
			for _, n := range c.nodes {
				n.skew += duration
			}
			c.run(2 * minute)
		}

		sleeper.disconnect()
		friday := approve(first)
		skip(3 * day)
		first.unconfirmed = isUnconfirmed
		first.restart()
		last.answer(friday, Approve, nil)
		unapproved := first.propose(hashRequest("b"))
		first.cancel(unapproved)

		sleeper.skew = 0
		sleeper.jump = 3 * day
		sleeper.reconnect()
		awake := approve(sleeper)
		byDefault := sleeper.propose(hashRequest("c"))
		c.run(minute)
		sleeper.answer(friday, Approve, nil)
		first.answer(awake, Approve, nil)
		last.answer(awake, Approve, nil)
		c.run(minute)
		sleeper.wantState(awake, Signed)
		sleeper.wantState(byDefault, Open)

		first.unconfirmed = false
		first.restart()
		skip(day)
		first.wantUnknown(unapproved)
		skip(4*day - hour)
		first.wantState(friday, Signed)
		skip(hour)
		first.wantUnknown(friday)
	}
}

// TestSleepDoesNotShortenAnApproval checks rule signer-5 for a member that wakes up before anyone has confirmed its
// date.
func TestSleepDoesNotShortenAnApproval(t *testing.T) {
	for _, sleep := range []int64{0, hour, 2 * MaxLifetime} {
		for asked, want := range map[int64]int64{0: 24 * hour, hour: hour, MaxLifetime + minute: MaxLifetime} {
			n := newManualCluster(t).nodes[0]
			p := hashRequest("a")
			n.jump = sleep
			p.Approve = true
			if asked != 0 {
				p.Deadline = n.Date() + asked
			}

			n.propose(p)
			if got := n.reactor.Approvals()[0].Deadline - n.Date(); got != want {
				t.Errorf("after sleeping %d ms, the approval lasted %d ms, want %d", sleep, got, want)
			}
		}
	}
}

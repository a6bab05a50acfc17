package signer

import (
	"strings"
	"testing"
)

// TestRequestOutlastsAJumpOfTheClock checks rule G5: a wall clock that is ahead only holds back signing.
func TestRequestOutlastsAJumpOfTheClock(t *testing.T) {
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

// TestWrongClockDoesNotShortenTheRetention checks rule G10 for a member that starts with a wrong clock.
func TestWrongClockDoesNotShortenTheRetention(t *testing.T) {
	c := newCluster(t, 2, 2)
	n := c.nodes[0]
	n.jump, n.unconfirmed = -2*Retention, true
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

// TestRefusalNamesTheClockOnlyIfAnHonestMemberDoes checks rule E6.
func TestRefusalNamesTheClockOnlyIfAnHonestMemberDoes(t *testing.T) {
	for skew, want := range map[int64]bool{0: false, hour: true} {
		c := newCluster(t, 4, 4)
		c.nodes[2].validator = always(Refuse, "")
		c.nodes[1].skew, c.nodes[2].skew = hour, skew
		id := c.nodes[0].propose(hashRequest("a"))
		c.run(second)
		if got := c.nodes[0].wantState(id, Refused).Reason; strings.Contains(got, "clock") != want {
			t.Errorf("reason = %q, want the clock named: %t", got, want)
		}
	}
}

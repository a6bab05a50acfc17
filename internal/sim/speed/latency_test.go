package speed

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

var sizes = []int{4, 7, 16, 31}

// An operation is something that a user waits for.
type operation struct {
	name string

	// measure repeats the operation, and returns the round trips that each repetition took.
	measure func(f *federation, count int) []float64

	// Maximum round trips without jitter, with all members running and with f dead.
	limit, limitWithDead float64
}

var operations = []operation{
	{"sign", measureSigning, 2, 2},
	{"last-vote", measureLastVote, 2, 2.5},
	{"all-votes", measureAllVotes, 2, 2.5},

	// The log decides one entry at a time, so this vote waits for a whole other entry first.
	{"busy-log", measureBusyLog, 4, 5},
}

// measureSigning measures from a proposal to the signature at the proposer.
func measureSigning(f *federation, count int) (trips []float64) {
	for range count {
		trips = append(trips, f.sign(f.shuffled()[0]))
		f.rest()
	}
	return trips
}

// measureLastVote measures from a proposal's last required vote to the decision on the slowest member. Each repetition
// takes one entry, so the leader advances by one member each time.
func measureLastVote(f *federation, count int) []float64 {
	return measureVotes(f, count, func(int) {})
}

// measureBusyLog is measureLastVote at the worst moment: the voter has just sent a command without the vote.
func measureBusyLog(f *federation, count int) []float64 {
	return measureVotes(f, count, func(voter int) {
		must.Get(f.operator(voter).Submit(f.Now, pollName, f.unique()))
		f.Run(1)
	})
}

func measureVotes(f *federation, count int, beforeLastVote func(voter int)) (trips []float64) {
	proposals := f.open(count)
	var last []int
	for _, id := range proposals {
		voters := f.shuffled()
		f.vote(id, voters[1:protocols.Threshold(len(f.Nodes))]...)
		last = append(last, voters[0])
	}
	f.rest()
	for i, id := range proposals {
		beforeLastVote(last[i])
		f.vote(id, last[i])
		trips = append(trips, f.awaitDecision(id))
		f.rest()
	}
	return trips
}

// measureAllVotes measures from the moment at which all members vote, as their policies do when a proposal opens, to
// the decision at the slowest member.
func measureAllVotes(f *federation, count int) (trips []float64) {
	for _, id := range f.open(count) {
		f.vote(id, f.living()...)
		trips = append(trips, f.awaitDecision(id))
		f.rest()
	}
	return trips
}

// A condition is the state of the network and of the members.
type condition struct {
	jitter protocols.Time
	dead   string // which f members are dead: "none", "neighbors" in the order of leaders, or "random"
}

var conditions = []condition{{0, "none"}, {0, "neighbors"}, {roundTrip / 4, "random"}}

func (c condition) String() string { return fmt.Sprintf("jitter=%dms/dead=%s", c.jitter, c.dead) }

func (c condition) federation(tb testing.TB, n int) *federation {
	f := newFederation(tb, n, 1, core.Tuning{})
	f.jitter = c.jitter
	switch c.dead {
	case "neighbors":
		f.kill(f.living()[:protocols.MaxFaulty(n)])
	case "random":
		f.kill(f.shuffled()[:protocols.MaxFaulty(n)])
	}
	return f
}

// limit returns the most round trips that an operation may take. With jitter, each frame may have the longest delay.
func (c condition) limit(op operation) float64 {
	stretch := 1 + float64(2*c.jitter)/float64(roundTrip)
	if c.dead == "none" {
		return stretch * op.limit
	}
	return stretch * op.limitWithDead
}

// TestRoundTrips asserts the limits for the slowest repetition, which bounds every percentile. It also checks rule
// replica-8: a leader that proposed its own vote immediately would need 3 round trips for simultaneous votes.
func TestRoundTrips(t *testing.T) {
	level.Need(t, level.CI)
	for _, n := range sizes {
		if n > 7 && !level.AtLeast(level.Long) {
			break
		}
		for _, c := range conditions {
			t.Run(fmt.Sprintf("n=%d/%v", n, c), func(t *testing.T) {
				f := c.federation(t, n)
				for _, op := range operations {
					count := 4
					if op.name == "last-vote" && c.dead == "neighbors" {
						count = n // so that each member's turn to lead comes once
					}
					trips := op.measure(f, count)
					t.Logf("%s: %v", op.name, trips)
					if got, want := slices.Max(trips), c.limit(op); got > want {
						t.Errorf("%s took %v round trips, want at most %v", op.name, got, want)
					}
				}
			})
		}
	}
}

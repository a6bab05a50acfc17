package signer

import (
	"strings"
	"testing"
)

// deadlineWords is the reason a member gives when it refuses an expired request. A validator could return the same
// text, for example by passing on another service's answer.
const deadlineWords = "the deadline has passed according to this member's clock"

// TestValidatorTextCannotOverruleBinding checks rule signer-16.
func TestValidatorTextCannotOverruleBinding(t *testing.T) {
	for _, words := range []string{"already paid", deadlineWords} {
		t.Run(words, func(t *testing.T) {
			c := newProtectedCluster(t, 4)
			dead, heir := c.nodes[0], c.nodes[1]
			dead.propose(order("7", "a"))
			c.run(2 * hop)
			motion := dead.motion()
			dead.disconnect()
			setValidators(always(Refuse, words), c.nodes...)

			c.decide(motion, heir)
			id := heir.propose(order("7", "a"))
			c.run(second)
			c.decide(motion, c.nodes[2:]...)
			c.run(minute)

			heir.wantSignature(id)
		})
	}
}

// TestValidatorTextIsNotBlamedOnClock checks rule timing-6.
func TestValidatorTextIsNotBlamedOnClock(t *testing.T) {
	c := newCluster(t, 4, 4)
	setValidators(always(Refuse, deadlineWords), c.nodes...)

	id := c.nodes[0].propose(hashRequest("a"))
	c.run(second)

	if reason := c.nodes[0].wantState(id, Refused).Reason; strings.Contains(reason, "clock") {
		t.Errorf("all clocks are right, but the reason is %q", reason)
	}
}

// TestVerdictCause checks rule signer-3.
func TestVerdictCause(t *testing.T) {
	cases := map[string]struct {
		setUp func(n *node)
		vote  Vote
		cause Cause
	}{
		"validator refuses": {func(n *node) { n.validator = always(Refuse, "no") }, Refuse, CauseValidator},
		"validator defers":  {func(n *node) { n.validator = always(RetryLater, "soon") }, RetryLater, CauseValidator},
		"clock is ahead":    {func(n *node) { n.skew = 2 * MaxLifetime }, Refuse, CauseDeadline},
		"clock is behind":   {func(n *node) { n.skew = -2 * MaxLifetime }, Refuse, CauseDeadline},
		"key not yet known": {func(n *node) { clear(n.keys) }, RetryLater, CauseUnavailable},
		"unrecognized cause": {
			func(n *node) {
				n.validator = func(Validate) (Verdict, bool) { return Verdict{Vote: RetryLater, Cause: 200}, true }
			},
			RetryLater, 200,
		},
	}
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 4, 4)
			proposer, peer := c.nodes[0], c.nodes[1]
			setValidators(hang, c.nodes...)
			test.setUp(peer)

			id := proposer.propose(hashRequest("a"))
			c.run(2 * hop)

			got := verdictOf(proposer.wantState(id, Open), peer)
			if got.Vote != test.vote || got.Cause != test.cause {
				t.Errorf("verdict = %+v, want %v with cause %v", got, test.vote, test.cause)
			}
		})
	}
}

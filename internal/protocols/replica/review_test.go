package replica

import (
	"slices"
	"strconv"
	"testing"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestAutomaticVoteRespectsOperatorAndExpiry checks rule replica-4: a policy never overrides an existing vote or
// approves a proposal that may have expired, but a confirmed expiry overrides any yes vote.
func TestAutomaticVoteRespectsOperatorAndExpiry(t *testing.T) {
	const lifetime = hour
	yes := []Op{proposalOp(OpYes, 1)}
	no := []Op{proposalOp(OpNo, 1)}
	tests := map[string]struct {
		objection       error          // from the policy
		logged, pending []Op           // the operator's votes in the log and in the same command
		wall, confirmed protocols.Time // the proposal's age by each clock
		want            []Op
	}{
		"policy approves":               {want: yes},
		"policy objects":                {objection: errVault, want: no},
		"operator voted no":             {logged: no},
		"operator is voting no":         {pending: no},
		"operator voted yes":            {objection: errVault, logged: yes},
		"operator is voting yes":        {objection: errVault, pending: yes},
		"about to expire":               {wall: lifetime - 1, confirmed: lifetime - 1, want: yes},
		"expired by the wall clock":     {wall: lifetime},
		"expired":                       {confirmed: lifetime, want: no},
		"expired after a yes":           {confirmed: lifetime, logged: yes, want: no},
		"expired after a no":            {confirmed: lifetime, logged: no},
		"expired while changing to yes": {confirmed: lifetime, logged: no, pending: yes, want: no},
	}
	for name, tt := range tests {
		var wall, confirmed protocols.Time
		c := newCluster(t, 4, 1)
		c.configure = func(_ int, cfg *Config) {
			cfg.ProposalLifetime = lifetime
			cfg.Date = func() int64 { return startDate + int64(wall) }
			cfg.ConfirmedDate = func() int64 { return startDate + int64(confirmed) }
		}
		r, _ := c.newReplica(0, nil)
		c.members[0].vaultReactor.review = func(module.Motion) error { return tt.objection }
		apply(t, r.state, opsByAuthor{1: {openOp(vaultName, nil)}}, opsByAuthor{0: tt.logged})
		r.reviewer.track(0, new(Effects))

		wall, confirmed = tt.wall, tt.confirmed
		got := r.reviewer.votes(0, withContent(r.state, tt.pending), new(problemSet), new(Effects))
		if !slices.Equal(got, withContent(r.state, tt.want)) {
			t.Errorf("%s: automatic votes = %q, want %q", name, got, tt.want)
		}
	}
}

// TestProposalCanBeApprovedWithoutAConfirmedDate checks rule replica-4: its lifetime hasn't started yet.
func TestProposalCanBeApprovedWithoutAConfirmedDate(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) {
		cfg.ProposalLifetime = hour
		cfg.ConfirmedDate = func() int64 { return 0 }
	}
	c.startAll()

	c.pay(0, "rent", 100)
	c.waitPaid("rent")
}

// TestFloodDoesNotDelayRetractions checks rule replica-4. A faulty member could otherwise keep a yes vote in force by
// opening enough proposals to fill every command.
func TestFloodDoesNotDelayRetractions(t *testing.T) {
	c := newCluster(t, 4, 1)
	r, _ := c.newReplica(0, nil)
	var flood []Op
	for i := range maxReviews + 1 {
		flood = append(flood, openOp(payoutName, newList(t, strconv.Itoa(i), 1, 100)))
	}
	apply(t, r.state, opsByAuthor{3: {openOp(vaultName, nil)}}, opsByAuthor{0: {proposalOp(OpYes, 1)}, 3: flood})
	c.members[0].vaultReactor.retract = []module.ProposalID{1}

	ops := r.reviewer.votes(0, nil, new(problemSet), new(Effects))
	if !slices.Contains(ops, proposalOp(OpRetract, 1)) {
		t.Error("the command is missing the retraction")
	}
	if got := len(ops); got != maxReviews {
		t.Errorf("operations = %d, want %d", got, maxReviews)
	}
}

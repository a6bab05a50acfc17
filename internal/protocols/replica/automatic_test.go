package replica

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

type automaticPayouts struct{ *toyPayouts }

func (automaticPayouts) Automatic() {}

// A toyProposer lists the proposals that the test gives it, and answers each review with its objection.
type toyProposer struct {
	module.Reactor
	listed    []module.OwnProposal
	objection error
	reviewed  module.Motion // the last one
}

func (p *toyProposer) Proposing(module.Local) []module.OwnProposal { return p.listed }

func (p *toyProposer) Review(_ module.Local, motion module.Motion) error {
	p.reviewed = motion
	return p.objection
}

// TestAutomaticProposalsFollowTheReactors checks rule replica-13.
func TestAutomaticProposalsFollowTheReactors(t *testing.T) {
	c := newCluster(t, 4, 1)
	var reactors [4]toyProposer
	c.configure = func(i int, cfg *Config) {
		m := &cfg.Modules[2]
		reactors[i].Reactor = m.Reactor
		m.Module = automaticPayouts{m.Module.(*toyPayouts)}
		m.Reactor = &reactors[i]
	}
	c.onEvent = func(i int, event module.Event) {
		switch event.(type) {
		case Opened, Ended, AutoRejected:
			t.Errorf("member %d reports %T", i, event)
		}
	}
	c.startAll()

	// set makes member 0 list the proposals, and all members answer each review with the objection.
	set := func(objection error, listed ...module.OwnProposal) {
		reactors[0].listed = listed
		for i := range reactors {
			reactors[i].objection = objection
			c.Nodes[i].M.Refresh(c.Now)
		}
	}
	r := c.Nodes[1].M
	want := func(when string, open int, ever module.ProposalID) {
		t.Helper()
		if table := r.state.proposals; len(table.open) != open || table.lastID != ever {
			t.Fatalf("%s: %d of %d proposals are open, want %d of %d", when, len(table.open), table.lastID, open, ever)
		}
	}

	rent := module.OwnProposal{Key: module.Hash{1}, Body: newList(t, "rent", 1, autoLimit)}
	set(module.ErrUndecided, rent)
	c.waitIdle()
	c.stop(0)
	c.start(0)
	c.waitIdle()
	want("after a restart", 1, 1)

	_, err := r.Open(c.Now, payoutName, rent.Body, OpenOptions{Support: CosponsorAndVote})
	if !errors.Is(err, ErrAutomatic) {
		t.Errorf("an operator opens: %v, want %v", err, ErrAutomatic)
	}
	if _, err := r.Vote(c.Now, 1, true); err == nil {
		t.Error("an operator can vote, want an error")
	}
	if _, err := r.Cosponsor(c.Now, 1, CosponsorAndVote); err == nil {
		t.Error("an operator can cosponsor the proposal, want an error")
	}
	if got := r.Proposals(); len(got) > 0 {
		t.Errorf("an operator sees %v, want no proposal", got)
	}
	if _, err := c.Nodes[0].M.Withdraw(c.Now, 1); !errors.Is(err, ErrNotOpen) {
		t.Errorf("the author's operator withdraws: %v, want %v", err, ErrNotOpen)
	}

	c.must(r.enqueue(c.Now, Call{}, r.state.proposals.find(1).op(OpCosponsor)))
	c.must(r.enqueue(c.Now, Call{}, openOps(payoutName, rent.Body, OpenOptions{Support: Cosponsor})...))
	c.waitIdle()
	set(module.ErrUndecided)
	c.waitIdle()
	want("after a faulty member cosponsored a proposal that is no longer listed", 0, 1)

	set(errors.New("no"), rent)
	c.Run(2*reopenDelay - 1)
	want("after refusals", 0, 3)

	rent.Key = module.Hash{3}
	rent.Deadline = r.date() + int64(2*second)
	set(module.ErrUndecided, rent)
	c.Run(2*second - 1)
	want("before the deadline", 1, 4)
	c.Run(2 * second)
	want("after the deadline", 0, 4)

	rent.Key = module.Hash{2}
	rent.Deadline = r.date() + int64(hour)
	set(nil, rent)
	c.waitPaid("rent")
	c.waitIdle()
	want("after the decision", 0, 5)
	if got := reactors[1].reviewed.Deadline; got != rent.Deadline {
		t.Errorf("a review sees the deadline %d, want %d", got, rent.Deadline)
	}
}

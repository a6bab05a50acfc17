package moduletest

import (
	"errors"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrPending is the result of an operation that isn't in the log yet. This happens inside [Cluster.Together] and
// OnEvent, and while fewer than a threshold of members are voting.
var ErrPending = errors.New("the log has not applied the operation yet")

// A Proposal tracks a proposal or system proposal. The cluster updates it after each entry.
type Proposal struct {
	// Proposal has an ID of 0 until the log opens it.
	replica.Proposal

	// Outcome is empty until the proposal ends.
	Outcome replica.Outcome

	// Err is ErrPending, or the module's reason for refusing to open or decide the proposal.
	Err error

	// Objections contains the reasons the members' policies voted no.
	Objections map[module.MemberID]error

	openedAt protocols.Time
}

// IsOpen reports whether the proposal is waiting for votes.
func (r *Proposal) IsOpen() bool { return r.ID != 0 && r.Outcome == "" }

// IsDecided reports whether the proposal was approved and has taken effect.
func (r *Proposal) IsDecided() bool { return r.Outcome == replica.Approved && r.Err == nil }

// A pendingOp is an operation requested by a test.
type pendingOp struct {
	op
	result *Proposal // only Err is used, unless the operation opens a proposal
}

// do queues an operation and settles.
func (c *Cluster[T]) do(o op) *Proposal {
	c.t.Helper()
	a := &pendingOp{o, &Proposal{Err: ErrPending, Objections: make(map[module.MemberID]error)}}
	c.pendingOps = append(c.pendingOps, a)
	c.Settle()
	return a.result
}

// Together calls f and then settles. All of f's operations go into a single log entry, in order, with observations
// last.
func (c *Cluster[T]) Together(f func()) {
	c.t.Helper()
	wasBusy := c.isBusy
	c.isBusy = true
	f()
	c.isBusy = wasBusy
	c.Settle()
}

// Open opens a proposal. Opening doesn't count as a vote; voting is up to the members' policies and operators.
func (m *Member[T]) Open(name string, body []byte) *Proposal {
	m.cluster.t.Helper()
	return m.cluster.do(op{kind: opOpen, from: m.ID, module: name, body: body})
}

// Vote casts or changes the operator's vote for this member, overriding its policy.
func (m *Member[T]) Vote(r *Proposal, yes bool) {
	m.cluster.t.Helper()
	kind := opNo
	if yes {
		kind = opYes
	}
	m.cluster.do(op{kind: kind, from: m.ID, proposal: r.ID})
}

// Cosponsor records the operator's approval of a proposal, and leaves the vote to the member's reactor.
func (m *Member[T]) Cosponsor(r *Proposal) {
	m.cluster.t.Helper()
	m.cluster.do(op{kind: opCosponsor, from: m.ID, proposal: r.ID})
}

// Withdraw withdraws one of this member's proposals.
func (m *Member[T]) Withdraw(r *Proposal) {
	m.cluster.t.Helper()
	m.cluster.do(op{kind: opWithdraw, from: m.ID, proposal: r.ID})
}

// Submit puts a direct operation into the log, and returns the module's error or [ErrPending].
func (m *Member[T]) Submit(name string, directOp []byte) error {
	m.cluster.t.Helper()
	return m.cluster.do(op{kind: opDirect, from: m.ID, module: name, body: directOp}).Err
}

// Approve has the operators of all [Cluster.Voters] vote yes.
func (c *Cluster[T]) Approve(r *Proposal) {
	c.t.Helper()
	c.Together(func() {
		for _, m := range c.Voters() {
			m.Vote(r, true)
		}
	})
}

// Refuse has the operators of all [Cluster.Voters] vote no.
func (c *Cluster[T]) Refuse(r *Proposal) {
	c.t.Helper()
	c.Together(func() {
		for _, m := range c.Voters() {
			m.Vote(r, false)
		}
	})
}

// Decide has the first voter open a proposal with every member's vote. It isn't reviewed by any reactor.
func (c *Cluster[T]) Decide(name string, body []byte) *Proposal {
	c.t.Helper()
	return c.do(op{kind: opDecide, from: c.anyRunning().ID, module: name, body: body})
}

// MustDecide is like [Cluster.Decide], but fails the test if the module refuses the proposal.
func (c *Cluster[T]) MustDecide(name string, body []byte) *Proposal {
	c.t.Helper()
	r := c.Decide(name, body)
	if r.Err != nil && !c.isBusy {
		c.t.Fatalf("proposal to module %q: %v", name, r.Err)
	}
	return r
}

// Observe decides an observation as if a threshold of members had listed it. It returns the module's error
// or [ErrPending].
func (c *Cluster[T]) Observe(name string, body []byte) error {
	c.t.Helper()
	return c.do(op{kind: opObservation, module: name, body: body}).Err
}

// Proposal returns the proposal or system proposal with the given ID, or nil if it was never opened.
func (c *Cluster[T]) Proposal(id module.ProposalID) *Proposal { return c.proposals[id] }

// Proposals returns all of a module's proposals and system proposals, open or ended, oldest first.
func (c *Cluster[T]) Proposals(name string) []*Proposal {
	var proposals []*Proposal
	for _, id := range slices.Sorted(maps.Keys(c.proposals)) {
		if r := c.proposals[id]; r.Module == name {
			proposals = append(proposals, r)
		}
	}
	return proposals
}

// SystemProposals returns a module's open system proposals, oldest first.
func (c *Cluster[T]) SystemProposals(name string) []*Proposal {
	return slices.DeleteFunc(c.Proposals(name), func(r *Proposal) bool { return r.Author != "" || !r.IsOpen() })
}

// track updates the proposals after an entry.
func (c *Cluster[T]) track(events []module.Event) {
	for _, event := range events {
		switch event := event.(type) {
		case replica.Opened:
			if c.proposals[event.ID] == nil {
				c.proposals[event.ID] = &Proposal{Objections: make(map[module.MemberID]error)}
			}
			c.proposals[event.ID].openedAt = c.now
		case replica.Ended:
			r := c.proposals[event.ID]
			r.Proposal = event.Proposal
			r.Outcome = event.Outcome
			r.Err = event.Err
		}
	}

	for _, r := range c.saved.proposals {
		c.proposals[r.ID].Proposal = c.saved.export(r)
	}
}

// Pause pauses the member. The reason must be valid. The cluster doesn't filter signing tasks, so pausing only stops
// reactors that consult Base.Pauses.
func (m *Member[T]) Pause(reason string) {
	m.route(pause.Name, m.Pauses.Pause(m.Local(pause.Name), reason))
}

// Resume ends the member's pause. Like Pause, it reaches the log at the next Settle.
func (m *Member[T]) Resume() { m.route(pause.Name, m.Pauses.Resume(m.Local(pause.Name))) }

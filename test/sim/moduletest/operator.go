package moduletest

import (
	"errors"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// ErrPending is the result of an act that is not in the log yet. That is so inside [Cluster.Together] and OnEvent, and
// while fewer than a threshold of members vote.
var ErrPending = errors.New("the log has not applied the act yet")

// A Request follows a request or a draft. The cluster updates it after each entry.
type Request struct {
	// Request has the ID 0 unless the log has opened the request.
	replica.Request

	// Outcome is empty until the request has ended.
	Outcome replica.Outcome

	// Err is ErrPending, or why the module has refused to open the request, or why it has refused the decision.
	Err error

	// Objections holds why the members' policies have voted no.
	Objections map[module.MemberID]error

	openedAt protocols.Time
}

// IsOpen reports whether the request is waiting for votes.
func (r *Request) IsOpen() bool { return r.ID != 0 && r.Outcome == "" }

// IsDecided reports whether the request was approved and has taken effect.
func (r *Request) IsDecided() bool { return r.Outcome == replica.Approved && r.Err == nil }

// An act is an operation that a test has asked for.
type act struct {
	op
	result *Request // only Err is used, unless the act opens a request
}

// do queues an operation and settles.
func (c *Cluster[T]) do(o op) *Request {
	c.t.Helper()
	a := &act{o, &Request{Err: ErrPending, Objections: make(map[module.MemberID]error)}}
	c.acts = append(c.acts, a)
	c.Settle()
	return a.result
}

// Together calls f and then settles. All acts of f enter the log in one entry, in their order, with findings last.
func (c *Cluster[T]) Together(f func()) {
	c.t.Helper()
	wasBusy := c.isBusy
	c.isBusy = true
	f()
	c.isBusy = wasBusy
	c.Settle()
}

// Open opens a request. Opening is no vote: the members' policies and operators answer it.
func (m *Member[T]) Open(name string, body []byte) *Request {
	m.cluster.t.Helper()
	return m.cluster.do(op{kind: opOpen, from: m.ID, module: name, body: body})
}

// Vote casts or changes the vote of this member's operator, whatever its policy says.
func (m *Member[T]) Vote(r *Request, yes bool) {
	m.cluster.t.Helper()
	kind := opNo
	if yes {
		kind = opYes
	}
	m.cluster.do(op{kind: kind, from: m.ID, request: r.ID})
}

// Withdraw takes back a request of this member.
func (m *Member[T]) Withdraw(r *Request) {
	m.cluster.t.Helper()
	m.cluster.do(op{kind: opWithdraw, from: m.ID, request: r.ID})
}

// Submit puts a statement into the log, and returns the module's error or [ErrPending].
func (m *Member[T]) Submit(name string, statement []byte) error {
	m.cluster.t.Helper()
	return m.cluster.do(op{kind: opStatement, from: m.ID, module: name, body: statement}).Err
}

// Approve lets the operators of all [Cluster.Voters] vote yes.
func (c *Cluster[T]) Approve(r *Request) {
	c.t.Helper()
	c.Together(func() {
		for _, m := range c.Voters() {
			m.Vote(r, true)
		}
	})
}

// Refuse lets the operators of all [Cluster.Voters] vote no.
func (c *Cluster[T]) Refuse(r *Request) {
	c.t.Helper()
	c.Together(func() {
		for _, m := range c.Voters() {
			m.Vote(r, false)
		}
	})
}

// Decide opens a request of the first voter with the votes of all members. No module's reactor reviews it.
func (c *Cluster[T]) Decide(name string, body []byte) *Request {
	c.t.Helper()
	return c.do(op{kind: opDecide, from: c.anyRunning().ID, module: name, body: body})
}

// MustDecide is [Cluster.Decide], but fails the test if the module refuses the request.
func (c *Cluster[T]) MustDecide(name string, body []byte) *Request {
	c.t.Helper()
	r := c.Decide(name, body)
	if r.Err != nil && !c.isBusy {
		c.t.Fatalf("request to module %q: %v", name, r.Err)
	}
	return r
}

// Find decides a finding as if a threshold of members had listed it. It returns the module's error or [ErrPending].
func (c *Cluster[T]) Find(name string, body []byte) error {
	c.t.Helper()
	return c.do(op{kind: opFinding, module: name, body: body}).Err
}

// Request returns the request or draft with a number, or nil if it has never been opened.
func (c *Cluster[T]) Request(id module.RequestID) *Request { return c.requests[id] }

// Requests returns all requests and drafts of a module, whether they have ended or not, oldest first.
func (c *Cluster[T]) Requests(name string) (requests []*Request) {
	for _, id := range slices.Sorted(maps.Keys(c.requests)) {
		if r := c.requests[id]; r.Module == name {
			requests = append(requests, r)
		}
	}
	return requests
}

// Drafts returns the open drafts of a module, oldest first.
func (c *Cluster[T]) Drafts(name string) []*Request {
	return slices.DeleteFunc(c.Requests(name), func(r *Request) bool { return r.Author != "" || !r.IsOpen() })
}

// track updates the requests after an entry.
func (c *Cluster[T]) track(events []module.Event) {
	for _, event := range events {
		switch event := event.(type) {
		case replica.Opened:
			if c.requests[event.ID] == nil {
				c.requests[event.ID] = &Request{Objections: make(map[module.MemberID]error)}
			}
			c.requests[event.ID].openedAt = c.now
		case replica.Ended:
			r := c.requests[event.ID]
			r.Request, r.Outcome, r.Err = event.Request, event.Outcome, event.Err
		}
	}
	for _, r := range c.saved.requests {
		c.requests[r.ID].Request = c.saved.export(r)
	}
}

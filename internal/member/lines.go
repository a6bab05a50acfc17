package member

import (
	"container/list"
	"errors"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

// A line holds calls that wait for the same thing, oldest first. They get no turn after each batch, so the work of the
// loop does not grow with their number.
type line struct{ list.List }

func (l *line) first() *call {
	if l.Len() == 0 {
		return nil
	}
	return l.Front().Value.(*call)
}

// lines holds all lines of a member. Only the loop uses them.
type lines struct {
	// requests holds the calls that wait for room in this member's quota of requests to sign (G6).
	requests map[requestClass]*line

	// These calls wait for room in this member's quota of proposals, and in the queue of acts for the log. A vote or a
	// withdrawal frees quota, so it must not wait behind a proposal.
	proposals, acts line

	// outcomes holds the calls that wait for the end of a request to sign. Every key is an open request of this member.
	outcomes map[module.Hash]*line
}

// A requestClass names the requests to sign that wait in one line. Those with the operator's approval may use a reserve
// of the quota, so they must not wait behind the others (G6).
type requestClass struct {
	key          string
	isByOperator bool
}

func newLines() *lines {
	return &lines{requests: make(map[requestClass]*line), outcomes: make(map[module.Hash]*line)}
}

// forRequest returns the line for a request to sign. serveLines deletes it once it is empty.
func (l *lines) forRequest(p signer.RequestParams) *line {
	class := requestClass{key: p.Key, isByOperator: p.IsByOperator()}
	if l.requests[class] == nil {
		l.requests[class] = new(line)
	}
	return l.requests[class]
}

// isNext reports whether no other call is ahead of this one in a line.
func (t Turn) isNext(l *line) bool { return l.Len() == 0 || l.first() == t.call }

// waitIn makes the call wait in a line after this turn. It keeps the place that it has there.
func (t Turn) waitIn(l *line) { t.call.wanted = l }

// move puts a call into the line that its last turn has asked for, if any.
func (c *call) move() {
	if c.line == c.wanted {
		return
	}
	if c.line != nil {
		c.line.Remove(c.place)
	}
	c.line = c.wanted
	if c.line != nil {
		c.place = c.line.PushBack(c)
	}
}

// serveLines gives a turn to the calls in lines that may be able to go on after a batch.
func (m *Member) serveLines(t Turn) {
	for class, l := range t.lines.requests { // The order is random, so no key is always last.
		m.serve(l, t)
		if l.Len() == 0 {
			delete(t.lines.requests, class)
		}
	}
	for _, l := range []*line{&t.lines.proposals, &t.lines.acts} {
		m.serve(l, t)
	}
	events := t.Events
	for i, event := range events {
		if e, ok := event.(signer.Finished); ok && t.lines.outcomes[e.Status.ID] != nil {
			t.Events = events[i : i+1]
			m.serve(t.lines.outcomes[e.Status.ID], t)
			delete(t.lines.outcomes, e.Status.ID)
		}
	}
}

// serve gives turns to the calls of a line, until one of them stays in it.
func (m *Member) serve(l *line, t Turn) {
	for c := l.first(); c != nil; c = l.first() {
		m.run(c, t)
		if c.line == l {
			return
		}
	}
}

// startAct calls start when the call is next in a line. If the call must wait, the ticket is 0 and the error nil, and
// the call must try again in its next turn.
func (t Turn) startAct(l *line, start func() (replica.Ticket, error)) (replica.Ticket, error) {
	if t.isNext(l) {
		if ticket, err := start(); !errors.Is(err, replica.ErrBusy) {
			return ticket, err
		}
	}
	t.waitIn(l)
	return 0, nil
}

// open is [turn.startAct] for [replica.Replica.Open].
func (t Turn) open(moduleName string, body []byte, options replica.OpenOptions) (replica.Ticket, error) {
	open := func() (replica.Ticket, error) { return t.Replica.Open(t.Now, moduleName, body, options) }
	joins := options.Support != 0 && t.Replica.Find(moduleName, body) != 0
	if joins || len(body) > replica.MaxOpenBytes { // It needs no quota, or will be refused.
		return t.startAct(&t.lines.acts, open)
	}
	return t.startAct(&t.lines.proposals, func() (replica.Ticket, error) {
		if !t.Replica.HasQuota(len(body)) {
			return 0, replica.ErrBusy
		}
		return open()
	})
}

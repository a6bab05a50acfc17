package signer

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// newManualCluster returns four members without validators.
func newManualCluster(t *testing.T) *cluster {
	c := newCluster(t, 4, 4)
	for _, n := range c.nodes {
		n.cfg.HasValidator = false
		n.restart()
	}
	return c
}

func (n *node) answer(id module.Hash, vote Vote, want error) {
	n.cluster.Helper()
	_, fx, err := n.reactor.Answer(n, id, Verdict{vote, "by hand"})
	if !errors.Is(err, want) {
		n.cluster.Fatalf("the answer %v at %s: %v, want %v", vote, n.id, err, want)
	}
	n.do(fx)
}

// questions returns the requests that await the operator after a cursor, and advances the cursor.
func (n *node) questions(cursor *uint64) (ids []module.Hash) {
	for {
		id, next, _ := n.reactor.NextQuestion(*cursor)
		if next == 0 {
			return ids
		}
		ids, *cursor = append(ids, id), next
	}
}

// TestOperatorsApproveMinutesApart checks rule G18: opening approves nothing, and an answer outlasts a restart.
func TestOperatorsApproveMinutesApart(t *testing.T) {
	for _, approvers := range [][]int{{0, 1, 2}, {1, 2, 0}, {1, 2, 3}} {
		c := newManualCluster(t)
		id := c.nodes[0].propose(hashRequest("a"))
		for _, i := range approvers {
			c.nodes[approvers[0]].restart()
			c.run(2 * minute)
			if n := c.nodes[i]; !n.wantState(id, Open).AwaitsOperator || len(n.tasks) > 0 {
				t.Fatalf("%s does not wait for its operator", n.id)
			}
			c.nodes[i].answer(id, Approve, nil)
		}
		c.run(minute)
		c.nodes[0].wantState(id, Signed)
		if n := c.nodes[1]; len(n.disk) > 0 || len(n.reactor.answers) > 0 || !n.asked[0].ByOperator {
			t.Errorf("%s keeps %d records after the end, and has emitted %+v", n.id, len(n.disk), n.asked)
		}
	}
}

// TestARefusalIsFinal checks rule G18.
func TestARefusalIsFinal(t *testing.T) {
	c := newManualCluster(t)
	id, n := c.nodes[0].propose(hashRequest("a")), c.nodes[1]
	n.answer(id, Approve, ErrUnknownRequest)
	c.run(hop)
	n.wantWait(id, WaitOperator)
	n.answer(id, Later, ErrInvalid)
	n.answer(id, Refuse, nil)
	n.restart()
	c.run(2 * hop)
	n.answer(id, Approve, ErrAnswered)
	n.answer(id, Refuse, nil)

	n.disconnect()
	c.nodes[2].answer(id, Refuse, nil)
	c.run(hop)
	if got := verdictOf(c.nodes[0].wantState(id, Refused), n); got.Reason != "by hand" {
		t.Errorf("verdict = %+v, want the operator's reason", got)
	}
	n.restart()
	c.run(hour)
	if n.settle(); len(n.disk) > 0 {
		t.Error("the answer to a request whose end was missed outlives the deadline")
	}
	newCluster(t, 1, 1).nodes[0].answer(id, Approve, ErrHasValidator)
}

// TestBrakesReachAWithheldRequest checks rules G17 and G18 for a proposer that stays away after this member's restart.
func TestBrakesReachAWithheldRequest(t *testing.T) {
	for _, steps := range [][]string{{"reject"}, {"pause", "resume"}} {
		d := newDrill(t, drillCase{stage: "approved", isByHand: true})
		d.peer.disconnect()
		d.n.restart()
		for _, step := range steps {
			d.step(step)
		}
		d.peer.reconnect()
		d.wantSigned(steps[0], false)
	}
}

// TestAWatcherMissesNoQuestion checks rule G18 for a request that becomes a question after a later request has.
func TestAWatcherMissesNoQuestion(t *testing.T) {
	c := newManualCluster(t)
	n, committee, cursor := c.nodes[1], c.nodes[1].committee, new(uint64)
	n.switchTo(committeeOf(0, c.nodes[1:]...)) // its log does not show the first proposer yet
	early, late := c.nodes[0].propose(hashRequest("a")), c.nodes[2].propose(hashRequest("b"))
	c.run(hop)
	got := n.questions(cursor)
	n.switchTo(committee)
	if got = append(got, n.questions(cursor)...); !slices.Equal(got, []module.Hash{late, early}) {
		t.Errorf("the watcher has seen %v, want %v and %v", got, late, early)
	}
	n.answer(late, Approve, nil)
	if got = n.questions(new(uint64)); !slices.Equal(got, []module.Hash{early}) {
		t.Errorf("a new watcher sees %v, want only the unanswered %v", got, early)
	}
}

// TestAProposerCannotEraseARefusal checks rule G18 for a proposer that ends a request and then sends it again.
func TestAProposerCannotEraseARefusal(t *testing.T) {
	for _, dc := range []drillCase{
		{stage: "approved"}, {stage: "approved", isByHand: true},
		{stage: "voted", isOnce: true}, {stage: "bound", isOnce: true, isByHand: true},
	} {
		for _, end := range []messageType{msgEnd, msgInventory} {
			t.Run(fmt.Sprintf("%+v%v", dc, end), func(t *testing.T) {
				d := newDrill(t, dc)
				d.step("reject")
				d.n.receive(d.peer, codec.Write((&message{typ: end, id: d.id}).form))
				d.n.restart()
				d.run(2 * hop)
				d.n.approve(d.n.hanging)
				d.wantSigned("after the request has come again", false)
				d.consent(ErrAnswered)
			})
		}
	}
}

// TestRefusalsOfEndedRequestsAreBounded checks rule G18 for a program that refuses all that a faulty proposer sends.
func TestRefusalsOfEndedRequestsAreBounded(t *testing.T) {
	c := newManualCluster(t)
	proposer, n := c.nodes[0], c.nodes[1]
	for range maxKeptRefusals + 1 {
		id := proposer.propose(hashRequest("a"))
		c.run(hop)
		n.answer(id, Refuse, nil)
		proposer.cancel(id)
	}
	if c.run(hop); len(n.disk) != maxKeptRefusals {
		t.Errorf("%d refusals are kept, want %d", len(n.disk), maxKeptRefusals)
	}
	c.run(hour)
	if n.settle(); len(n.disk) > 0 {
		t.Errorf("%d refusals outlive their deadlines", len(n.disk))
	}
}

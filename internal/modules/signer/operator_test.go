package signer

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/signer/answers"
	"github.com/frostfed/frostfed/internal/testutil/must"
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
	n.give(id, AnswerParams{Verdict: Verdict{Vote: vote, Reason: "by hand"}, Credential: "token"}, want)
}

func (n *node) give(id module.Hash, p AnswerParams, want error) {
	n.cluster.Helper()
	fx, err := n.reactor.Answer(n, id, p)
	if !errors.Is(err, want) {
		n.cluster.Fatalf("the answer %v at %s: %v, want %v", p.Vote, n.id, err, want)
	}
	n.do(fx)
}

// questions returns the requests after cursor that are waiting for the operator, and advances the cursor.
func (n *node) questions(cursor *uint64) []module.Hash {
	var ids []module.Hash
	for {
		id, next, _ := n.reactor.NextQuestion(*cursor)
		if next == 0 {
			return ids
		}
		ids = append(ids, id)
		*cursor = next
	}
}

// TestOperatorsApproveMinutesApart checks rule signer-18: opening a request doesn't approve it, and answers survive a
// restart.
func TestOperatorsApproveMinutesApart(t *testing.T) {
	for _, approvers := range [][]int{{0, 1, 2}, {1, 2, 0}, {1, 2, 3}} {
		c := newManualCluster(t)
		id := c.nodes[0].propose(hashRequest("a"))
		for _, i := range approvers {
			c.nodes[approvers[0]].restart()
			c.run(2 * minute)

			approver := c.nodes[i]
			if !approver.wantState(id, Open).AwaitsOperator {
				t.Fatalf("%s isn't waiting for its operator", approver.id)
			}
			if len(approver.tasks) > 0 {
				t.Fatalf("%s has %d signing tasks before its approval, want none", approver.id, len(approver.tasks))
			}
			approver.answer(id, Approve, nil)
		}

		c.run(minute)
		c.nodes[0].wantState(id, Signed)

		n := c.nodes[1]
		if len(n.disk) > 0 {
			t.Errorf("%s kept %d records after the request ended, want none", n.id, len(n.disk))
		}
		if len(n.reactor.answers.All()) > 0 {
			t.Errorf("%s kept answers %v after the request ended, want none", n.id, n.reactor.answers)
		}
		if !n.asked[0].ByOperator {
			t.Errorf("%s emitted %+v, want ByOperator", n.id, n.asked[0])
		}
	}
}

// TestARefusalIsFinal checks rule signer-18.
func TestARefusalIsFinal(t *testing.T) {
	c := newManualCluster(t)
	id := c.nodes[0].propose(hashRequest("a"))
	n := c.nodes[1]
	n.answer(id, Approve, ErrUnknownRequest)

	c.run(hop)
	n.wantWait(id, WaitOperator)
	n.answer(id, RetryLater, ErrInvalid)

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
	newCluster(t, 1, 1).nodes[0].answer(id, Approve, ErrHasValidator)
}

// TestWatcherSeesEveryQuestion checks rule signer-18 for a request that only becomes a question after a later one does.
func TestWatcherSeesEveryQuestion(t *testing.T) {
	c := newManualCluster(t)
	n := c.nodes[1]
	committee := c.nodes[1].committee
	cursor := new(uint64)
	n.handOverTo(committeeOf(0, c.nodes[1:]...)) // its log doesn't include the first proposer yet
	early := c.nodes[0].propose(hashRequest("a"))
	late := c.nodes[2].propose(hashRequest("b"))
	c.run(hop)

	got := n.questions(cursor)
	n.handOverTo(committee)
	got = append(got, n.questions(cursor)...)
	if !slices.Equal(got, []module.Hash{late, early}) {
		t.Errorf("the watcher saw %v, want %v and %v", got, late, early)
	}

	n.answer(late, Approve, nil)
	got = n.questions(new(uint64))
	if !slices.Equal(got, []module.Hash{early}) {
		t.Errorf("a new watcher saw %v, want only the unanswered %v", got, early)
	}
}

// TestAProposerCannotEraseARefusal checks rule signer-18 for a proposer that ends a request and then sends it again.
func TestAProposerCannotEraseARefusal(t *testing.T) {
	cases := []drillCase{
		{stage: "approved"},
		{stage: "approved", isByHand: true},
		{stage: "voted", isProtected: true},
		{stage: "bound", isProtected: true, isByHand: true},
	}
	for _, dc := range cases {
		for _, end := range []messageType{msgEnd, msgInventory} {
			t.Run(fmt.Sprintf("%+v%v", dc, end), func(t *testing.T) {
				d := newDrill(t, dc)
				d.step("reject")

				d.n.receiveMessage(d.peer, message{typ: end, id: d.id})
				d.n.restart()
				d.run(2 * hop)
				d.n.approve(d.n.hanging)

				d.wantSigned("after the request was resent", false)
				d.consent(ErrAnswered)
			})
		}
	}
}

// TestAnswerScope checks rule signer-18 by testing each kind of answer against a second request after the
// first has ended.
func TestAnswerScope(t *testing.T) {
	first := hashRequest("a")
	first.Reference = "7"
	first.Deadline = startDate + hour
	first.Context = []byte("a name")
	yes, no := Verdict{Vote: Approve}, Verdict{Vote: Refuse}
	cases := map[string]struct {
		isEarly         bool
		answers         []AnswerParams
		want, wantLater Vote // for an equivalent request: immediately, and after the first deadline
	}{
		"approval": {
			answers:   []AnswerParams{{Verdict: yes}},
			want:      RetryLater,
			wantLater: RetryLater,
		},
		"refusal": {answers: []AnswerParams{{Verdict: no}}, want: Refuse, wantLater: Refuse},
		"refusal before decoding": {
			isEarly:   true,
			answers:   []AnswerParams{{Verdict: no}},
			want:      Refuse,
			wantLater: Refuse,
		},
		"refusal of one": {
			answers:   []AnswerParams{{Verdict: no, OnlyThis: true}},
			want:      RetryLater,
			wantLater: RetryLater,
		},
		"lifted refusal": {
			answers:   []AnswerParams{{Verdict: no}, {Verdict: yes, Override: true}},
			want:      RetryLater,
			wantLater: RetryLater,
		},
	}
	for name, row := range cases {
		t.Run(name, func(t *testing.T) {
			c := newProtectedCluster(t, 3)
			p := first
			n, peer := c.nodes[0], c.nodes[1]
			setValidators(always(RetryLater, ""), c.nodes...)
			n.cfg.HasValidator = false
			n.validator = always(Approve, "")
			n.restart()
			ended := n.propose(p)
			n.cancel(ended)

			known := n.keys
			if row.isEarly {
				n.keys = nil // Without the key, the member cannot decode the request.
			}
			id := peer.propose(p)
			c.run(2 * hop)
			for _, answer := range row.answers {
				n.give(id, answer, nil)
				if answer.Override && !n.wantState(id, Open).AwaitsOperator {
					t.Error("an override answered the request, want the operator to be asked again")
				}
			}
			n.keys = known
			n.settle()

			// None of these events may change how far the answer reaches.
			n.receiveMessage(peer, message{typ: msgEnd, id: id})
			n.do(n.reactor.Revoke("another token"))
			_, fx, err := n.reactor.Cancel(n, ended)
			must.Do(t, err)
			n.do(fx)
			n.restart()

			// The peer opens one equivalent request and two different ones, all with a different context.
			p.Deadline = startDate + 2*hour
			p.Context = []byte("another context")
			otherReference := p
			otherReference.Reference = "8"
			otherPayload := p
			otherPayload.Payload = hashRequest("b").Payload
			later := []module.Hash{peer.propose(p), peer.propose(otherReference), peer.propose(otherPayload)}
			c.run(2 * hop)

			vote := func(id module.Hash) Vote { return verdictOf(n.wantState(id, Open), n).Vote }
			for _, want := range []Vote{row.want, row.wantLater} {
				if got := xslices.Map(later, vote); !slices.Equal(got, []Vote{want, RetryLater, RetryLater}) {
					t.Errorf("an equivalent request, another reference and another payload got %v, want %v first",
						got, want)
				}
				if list := n.reactor.Approvals(); (len(list) == 1) != (want == Approve) {
					t.Errorf("approvals = %v while the vote is %v", list, want)
				}
				refusals := must.Get(n.reactor.Refusals())
				if isListed := len(refusals) == 1 && refusals[0].Request == id; isListed != (want == Refuse) {
					t.Errorf("refusals = %v while the vote is %v", refusals, want)
				}
				c.run(hour)
			}
		})
	}
}

func TestRefusalsAreListedByDeadlineUpToALimit(t *testing.T) {
	c := newManualCluster(t)
	n := c.nodes[1]
	for i := range MaxPageSize + 1 {
		var fx module.Effects
		subject := answers.Subject{Key: "key", Reference: fmt.Sprint(i), Digest: module.Hash{1}}
		n.reactor.answers.Block(&fx, answers.Answer{Subject: subject, Deadline: int64(i)})
		n.do(fx)
	}

	deadlines := xslices.Map(must.Get(n.reactor.Refusals()), func(a answers.Answer) int64 { return a.Deadline })

	if !slices.IsSorted(deadlines) || len(slices.Compact(deadlines)) != MaxPageSize {
		t.Errorf("deadlines = %v, want %d different ones in order", deadlines, MaxPageSize)
	}
}

// TestRefusalIsLiftedBeforeItsRequestIsDecodedAgain checks rule signer-18 for a request that's resent after a restart.
func TestRefusalIsLiftedBeforeItsRequestIsDecodedAgain(t *testing.T) {
	for _, isRefusedAgain := range []bool{false, true} {
		c := newManualCluster(t)
		proposer, n := c.nodes[0], c.nodes[1]
		id := proposer.propose(hashRequest("a"))
		c.run(2 * hop)
		n.answer(id, Refuse, nil)

		known := n.keys
		n.keys = nil // Without the key, the member cannot decode the request.
		n.restart()
		c.run(2 * hop)
		if isRefusedAgain {
			n.answer(id, Refuse, nil)
			proposer.cancel(id)
			c.run(2 * hop)
		}

		n.give(id, AnswerParams{Verdict: Verdict{Vote: Approve}, Override: true}, nil)
		n.keys = known
		retry := c.nodes[2].propose(hashRequest("a"))
		c.run(2 * hop)

		if list := must.Get(n.reactor.Refusals()); len(list) > 0 {
			t.Errorf("refused again = %t: got %d refusals, want none", isRefusedAgain, len(list))
		}
		if !n.wantState(retry, Open).AwaitsOperator {
			t.Errorf("refused again = %t: the retry isn't waiting for the operator", isRefusedAgain)
		}
	}
}

// TestRefusalOfOneRequestOverridesApprovals checks rule signer-18 against a validator and against a later approval.
// Revoking approvals must not remove the refusal.
func TestRefusalOfOneRequestOverridesApprovals(t *testing.T) {
	for _, hasValidator := range []bool{false, true} {
		c := newCluster(t, 2, 2)
		n, proposer := c.nodes[0], c.nodes[1]
		proposer.validator = hang
		n.cfg.HasValidator = hasValidator
		n.restart()
		refused := n.receiveRequest(proposer, "a", nil)
		n.give(refused, AnswerParams{Verdict: Verdict{Vote: Refuse}, OnlyThis: true, Credential: "token"}, nil)

		n.do(n.reactor.Revoke("token"))
		n.do(n.reactor.RevokeAll())
		n.cancel(n.propose(hashRequest("a")))
		n.restart()
		n.receiveRequest(proposer, "a", nil)
		p := hashRequest("a")
		p.Approve = true
		equal := n.propose(p)

		if n.tasks[refused] {
			t.Errorf("validator = %t: the member is signing the refused request", hasValidator)
		}
		if !n.tasks[equal] {
			t.Errorf("validator = %t: the member isn't signing the equivalent request", hasValidator)
		}
	}
}

// TestStoredApprovalAfterARestart checks rule signer-18: the approval is unchanged, unless the member now has a
// validator.
func TestStoredApprovalAfterARestart(t *testing.T) {
	c := newManualCluster(t)
	n := c.nodes[0]
	n.answer(n.receiveRequest(c.nodes[1], "a", nil), Approve, nil)
	want := n.reactor.Approvals()

	n.restart()
	if got := n.reactor.Approvals(); len(got) != 1 || !slices.Equal(got, want) {
		t.Errorf("approvals = %+v, want %+v", got, want)
	}

	n.cfg.HasValidator = true
	n.restart()
	if got := n.reactor.Approvals(); len(got) > 0 {
		t.Errorf("approvals with a validator = %+v, want none", got)
	}
}

// TestApprovalOnCreationOnlyCoversItsRequest checks rule signer-21.
func TestApprovalOnCreationOnlyCoversItsRequest(t *testing.T) {
	c := newManualCluster(t)
	alice, bob := c.nodes[0], c.nodes[1]
	p := hashRequest("a")
	equivalent := bob.propose(p)

	p.Approve = true
	own := alice.propose(p)
	c.run(minute)

	if !alice.tasks[own] {
		t.Error("the member isn't signing the request that its operator opened and approved")
	}
	if !alice.wantState(equivalent, Open).AwaitsOperator {
		t.Error("the operator isn't asked about another member's equivalent request")
	}
}

// TestFailedApprovalOnCreationChangesNothing checks rule signer-21. If the request were sent anyway, the other members
// could sign it.
func TestFailedApprovalOnCreationChangesNothing(t *testing.T) {
	params := hashRequest("a")
	params.IdempotencyKey = "retry"
	refuseAnother := func(n *node) {
		id := n.cluster.nodes[1].propose(hashRequest("a"))
		n.cluster.run(hop)
		n.answer(id, Refuse, nil)
	}
	pause := func(n *node) {
		n.cfg.PauseOf = func(module.MemberID) (string, bool) { return "audit", true }
		n.restart()
	}
	tests := map[string]struct {
		isPSBT bool
		setUp  func(n *node)
		want   error
	}{
		"PSBT":                       {isPSBT: true, setUp: func(*node) {}, want: ErrInvalid},
		"refused equivalent request": {setUp: refuseAnother, want: ErrAnswered},
		"refused despite a validator": {want: ErrAnswered, setUp: func(n *node) {
			n.cfg.HasValidator = true
			n.restart()
			refuseAnother(n)
		}},
		"retry of a refused request": {want: ErrAnswered, setUp: func(n *node) {
			n.answer(n.propose(params), Refuse, nil)
		}},
		"retry of a request refused on its own": {want: ErrAnswered, setUp: func(n *node) {
			n.give(n.propose(params), AnswerParams{Verdict: Verdict{Vote: Refuse}, OnlyThis: true}, nil)
		}},
		"paused": {want: ErrPaused, setUp: pause},
		"paused with a validator": {want: ErrPaused, setUp: func(n *node) {
			n.cfg.HasValidator = true
			pause(n)
		}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			n := newManualCluster(t).nodes[0]
			test.setUp(n)
			open := len(n.reactor.open)
			p := params
			p.Approve = true
			if test.isPSBT {
				data, _ := keyPathPSBT(1)
				p.Payload = Payload{Kind: PSBT, Data: data}
			}

			_, fx, err := n.reactor.Request(n, p)

			if !errors.Is(err, test.want) {
				t.Errorf("Request = %v, want %v", err, test.want)
			}
			if !reflect.DeepEqual(fx, module.Effects{}) {
				t.Errorf("effects = %+v, want none", fx)
			}
			if got := len(n.reactor.open); got != open {
				t.Errorf("%d requests are open, want %d", got, open)
			}
			if got := n.reactor.Approvals(); len(got) > 0 && !n.cfg.HasValidator {
				t.Errorf("approvals = %+v, want none", got)
			}
		})
	}
}

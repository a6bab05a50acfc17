package replica

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// TestApprovalsOutlastTheirProposalsAuthor checks rule replica-4. The author can't withdraw a proposal that another
// member cosponsors, and if the author leaves, the proposal passes to a cosponsor.
func TestApprovalsOutlastTheirProposalsAuthor(t *testing.T) {
	const leaver = 0
	c := newCluster(t, 5, 1)
	c.startAll()
	id := c.pay(leaver, "rent", 5*autoLimit)
	c.waitIdle()
	for _, i := range []int{1, 2} {
		c.must(c.Nodes[i].M.Cosponsor(c.Now, id, CosponsorAndVote))
	}
	c.waitIdle()
	c.must(c.Nodes[leaver].M.Withdraw(c.Now, id))
	c.leave(leaver)
	c.waitCommittee(1, 2, 3, 4)
	c.waitIdle()
	c.vote(id, true, 3)
	c.waitPaid("rent")
}

// TestApprovalsOfOneChangeAddUp checks rule replica-4: three approvals make one decision, whatever member 3 does.
func TestApprovalsOfOneChangeAddUp(t *testing.T) {
	body := newList(t, "rent", 1, 5*autoLimit)
	open := func(o OpenOptions) []Op { return openOps(payoutName, body, o) }
	approve, propose := open(OpenOptions{Support: CosponsorAndVote}), open(OpenOptions{})
	withdraw, no := []Op{proposalOp(OpWithdraw, 1)}, []Op{proposalOp(OpNo, 1)}
	all := opsByAuthor{0: approve, 1: approve, 2: approve}
	tests := []struct {
		name     string
		entries  []opsByAuthor
		approved module.ProposalID
		open     int
	}{
		{"all in one entry", []opsByAuthor{all}, 1, 0},
		{"repeated", []opsByAuthor{{0: approve}, {0: approve}, all, all}, 1, 0},
		{"withdrawal before", []opsByAuthor{{3: propose}, {3: withdraw}, all}, 2, 0},
		{"withdrawal between", []opsByAuthor{{3: propose}, {0: approve, 1: approve, 3: withdraw}, {2: approve}}, 1, 0},
		{"withdrawal of one's own approval", []opsByAuthor{{3: approve}, {3: withdraw}, all}, 2, 0},
		{"withdrawal after a rejection", []opsByAuthor{{3: propose}, {0: approve}, {0: no, 3: withdraw}, all}, 2, 0},
		{"bait with a deadline", []opsByAuthor{{3: open(OpenOptions{deadline: 1})}, all}, 1, 0},
		{"aged copy", []opsByAuthor{{3: propose}, {3: open(OpenOptions{Key: "k"})}, {3: withdraw}, all}, 3, 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestState(t)
			ended := eventsOf[Ended](apply(t, s, tt.entries...))
			ended = slices.DeleteFunc(ended, func(e Ended) bool { return e.Outcome != Approved })
			if len(ended) != 1 || ended[0].ID != tt.approved || len(s.proposals.open) != tt.open {
				t.Errorf("approved: %+v, with %d open; want proposal %d, with %d open",
					ended, len(s.proposals.open), tt.approved, tt.open)
			}
		})
	}
}

// TestRetractionTakesBackOnlyAYes checks rule replica-4.
func TestRetractionTakesBackOnlyAYes(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	id := c.open(1, vaultName, nil)
	for _, m := range c.members[:2] {
		m.vaultReactor.retract = append(m.vaultReactor.retract, id+1, id, id+2) // only one of them exists
	}
	c.vote(id, true, 0)
	c.vote(id, false, 1)
	c.waitIdle()
	c.vote(id, true, 2, 3)
	c.waitIdle()
	if open := c.Nodes[3].M.Proposals(); len(open) != 1 || len(open[0].Yes) != 2 || len(open[0].No) != 1 {
		t.Errorf("open proposals = %+v, want one with two yes votes and a no", open)
	}
}

// removeFirstFounder hands a state of [newTestState] over to members 1 to 3, and returns the closing entry's events.
func removeFirstFounder(t *testing.T, s *state) []module.Event {
	t.Helper()
	remove := openOps(rosterName, removeProposal(idOf(0)), OpenOptions{Support: CosponsorAndVote})
	ack := []Op{newDirectOp(rosterName, rosterMessage{op: opAck, occasion: 1}.encode())}
	apply(t, s, opsByAuthor{1: remove, 2: remove, 3: remove}, opsByAuthor{1: ack, 2: ack, 3: ack})
	return apply(t, s, opsByAuthor{})
}

// TestProposalPassesToTheFirstCosponsorWithRoom checks rules replica-4 and membership-6. Alice leaves two proposals
// behind, and Bob only has room for one of them.
func TestProposalPassesToTheFirstCosponsorWithRoom(t *testing.T) {
	const alice, bob, carol, dave = 0, 1, 2, 3
	open := func(key string) Op { return openOps(vaultName, []byte(key), OpenOptions{Key: key})[0] }
	var cosponsorAll, fillQuota []Op
	for id := range module.ProposalID(4) {
		cosponsorAll = append(cosponsorAll, proposalOp(OpCosponsor, id+1))
	}
	for i := range MaxOpenProposals - 1 {
		fillQuota = append(fillQuota, open(fmt.Sprint(i)))
	}
	r, _ := newCluster(t, 4, 1).newReplica(bob, nil)
	apply(t, r.state,
		opsByAuthor{alice: {open("first"), open("second")}, dave: {open("third"), vaultOp(vaultPropose, "draft")}},
		opsByAuthor{alice: cosponsorAll, bob: cosponsorAll, carol: cosponsorAll},
		opsByAuthor{bob: fillQuota},
	)

	removeFirstFounder(t, r.state)

	wantCosponsors := []module.MemberID{idOf(bob), idOf(carol)}
	wants := []Proposal{{Author: idOf(bob)}, {Author: idOf(carol)}, {Author: idOf(dave), Key: "third"}, {}}
	proposals := r.Proposals()
	for i, want := range wants {
		got := proposals[i]
		if got.Author != want.Author || got.Key != want.Key {
			t.Errorf("%s: author %q and key %q, want %q and %q", got.Body, got.Author, got.Key, want.Author, want.Key)
		}
		if !slices.Equal(got.Cosponsors, wantCosponsors) {
			t.Errorf("%s: cosponsors = %q, want %q", got.Body, got.Cosponsors, wantCosponsors)
		}
	}
}

// TestMembershipProposalLapsesAtAHandover checks rule membership-2. Two votes weren't enough to admit Mallory to a
// committee of four, but would be in the new committee of three.
func TestMembershipProposalLapsesAtAHandover(t *testing.T) {
	s := newTestState(t)
	admit := openOps(rosterName, admitProposal("mallory", ""), OpenOptions{Support: CosponsorAndVote})
	apply(t, s, opsByAuthor{1: admit, 2: admit})

	events := removeFirstFounder(t, s)

	if got := eventsOf[HandedOver](events); len(got) != 1 || got[0].Committee.Threshold() != 2 {
		t.Fatalf("handovers = %+v, want one to a committee with threshold 2", got)
	}
	if got := eventsOf[Ended](events); len(got) != 1 || got[0].Outcome != Lapsed {
		t.Errorf("ended proposals = %+v, want one that lapsed", got)
	}
}

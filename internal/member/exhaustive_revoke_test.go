package member

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/modules/signer/answers"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

// The callers that approve things. One token's name is a prefix of the other's.
const (
	byOperator = ""
	byShop     = "shop"
	byShop2    = "shop2"
)

// A voteState says what has become of Alice's approval of a proposal.
type voteState int

const (
	voteAbsent   voteState = iota
	voteSent               // it counts once she's online
	voteCounts             // it's in the log
	voteRevoking           // it's gone once she's online
	voteUnknown            // the process stopped while the approval or the rejection was on its way (spec replica-6)
)

// A matter is a signing request and a proposal that are always approved together.
type matter struct {
	approver   string // the last caller that approved them
	isApproved bool   // whether the approval of the request counts
	vote       voteState
}

// revocationModel restates rule signer-18, and Access in docs/library/api.md.
type revocationModel struct {
	matters   [2]matter
	revoked   map[string]bool
	isOffline bool
	isBehind  bool // she restarted while offline, so she doesn't know the requests
}

// canApprove leaves out the second proposal once Alice may have rejected it, because that ends it.
func (m *revocationModel) canApprove(i int, credential string) bool {
	mayHaveEnded := i == 1 && m.revoked[m.matters[i].approver]
	return !m.revoked[credential] && !m.isBehind && !mayHaveEnded
}

func (m *revocationModel) replaceVotes(from, to voteState) {
	for i := range m.matters {
		if m.matters[i].vote == from {
			m.matters[i].vote = to
		}
	}
}

// A revocationWorld has two matters. Alice opened the first request, and approves its proposal by content. Bob opened
// the second request and its proposal, which Alice approves by number. The shop has already approved those.
type revocationWorld struct {
	*pair
	revocationModel
	requests  [2]module.Hash
	proposals [2]Approval
}

func (w *revocationWorld) change(i int) Change { return Change{Module: "sink", Body: []byte{byte(i)}} }

func (w *revocationWorld) approve(i int, credential string) {
	w.must("approving the request", w.approveRequest(w.alice, w.requests[i], credential))

	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	approval := w.proposals[i]
	approval.Credential = credential
	_, err := w.alice.Proposals().Approve(ctx, approval)
	if isUnknown := errors.As(err, new(*UnknownOutcomeError)); !w.isOffline || !isUnknown {
		w.must("approving the proposal", err)
	}

	w.matters[i] = matter{approver: credential, isApproved: true, vote: voteSent}
	w.check()
}

func (w *revocationWorld) revoke(credential string) {
	hasVotes := false
	for i, m := range w.matters {
		if m.approver == credential && m.vote != voteAbsent {
			w.matters[i] = matter{approver: credential, vote: voteRevoking}
			hasVotes = true
		}
	}
	w.revoked[credential] = true

	err := w.alice.Revoke(w.t.Context(), credential)
	switch {
	case !w.isOffline:
		w.must("Revoke", err)
		w.replaceVotes(voteRevoking, voteAbsent)
		w.compare() // the call must not return before the votes are gone
	case hasVotes && !errors.Is(err, errVotesPending):
		w.fatalf("Revoke = %v, want %v", err, errVotesPending)
	}
	w.check()
}

func (w *revocationWorld) voidRequests() {
	for i := range w.matters {
		w.matters[i].isApproved = false
	}
}

func (w *revocationWorld) restartAfter(change func()) {
	w.restart(change)
	w.isBehind = true
	w.replaceVotes(voteSent, voteUnknown)
	w.replaceVotes(voteRevoking, voteUnknown)
	w.check()
}

// crashWhileApproving leaves Bob with an approval that isn't in the log yet, and that Alice has forgotten.
func (w *revocationWorld) crashWhileApproving() {
	w.alice.Set(func() { w.alice.IsCut = true })
	w.isOffline = true
	w.approve(0, byShop)
	w.setOffline(true)
	w.restartAfter(func() {})
}

func (w *revocationWorld) toggleOffline() {
	w.isOffline = !w.isOffline
	w.setOffline(w.isOffline)
	w.check()
}

func (w *revocationWorld) check() {
	w.settle()
	if !w.isOffline {
		w.isBehind = false
		w.replaceVotes(voteSent, voteCounts)
		w.replaceVotes(voteRevoking, voteAbsent)
	}
	w.compare()
}

func (w *revocationWorld) compare() {
	var approvals []answers.Answer
	var open []replica.Proposal
	w.inspect(w.alice, func(lc LoopContext) {
		approvals = lc.Core.Signer.Approvals()
		open = lc.Core.Replica.Proposals()
	})

	for i, m := range w.matters {
		isApproved := slices.ContainsFunc(approvals, func(a answers.Answer) bool { return a.Request == w.requests[i] })
		if isApproved != m.isApproved {
			w.fatalf("request %d is approved = %t, want %t", i, isApproved, m.isApproved)
		}

		hasVote := slices.ContainsFunc(open, func(p replica.Proposal) bool {
			return w.change(i).hasContent(p) && slices.Contains(p.Yes, w.alice.self)
		})
		isCertain := m.vote == voteAbsent || m.vote == voteCounts
		if isCertain && hasVote != (m.vote == voteCounts) {
			w.fatalf("proposal %d has her vote = %t, want %t", i, hasVote, !hasVote)
		}
	}
}

// probe revokes the shop's token. Then Bob approves both requests, which must get signed if and only if Alice's
// approval still counts.
func (w *revocationWorld) probe() {
	w.revoke(byShop)
	if w.isOffline {
		w.toggleOffline()
	}

	for _, id := range w.requests {
		w.must("Bob's approval", w.approveRequest(w.bob, id, byOperator))
	}
	w.settle()
	for i, proposer := range []*testNode{w.alice, w.bob} {
		if got, want := w.isSigned(proposer, w.requests[i]), w.matters[i].isApproved; got != want {
			w.fatalf("request %d is signed = %t, want %t", i, got, want)
		}
	}
}

// TestEverySequenceOfRevocations checks that revoking a credential takes back the approvals that it gave last, and no
// others (rule signer-18).
func TestEverySequenceOfRevocations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testEverySequenceOfRevocations)
}

func testEverySequenceOfRevocations(t *testing.T) {
	first := revocationWorld{pair: newPair(t)}
	first.requests = [2]module.Hash{first.open(first.alice, "hers"), first.open(first.bob, "his")}
	opened, err := first.bob.Proposals().OpenOnce(t.Context(), Opening{RequestID: "his", Change: first.change(1)})
	first.must("OpenOnce", err)
	first.proposals = [2]Approval{{Change: first.change(0)}, {Proposal: opened.ID}}
	first.settle()
	first.approve(1, byShop)
	first.save()

	type world = *revocationWorld
	approve := func(name string, i int, credential string) exhaust.Step[world] {
		return exhaust.Step[world]{
			Name: name,
			When: func(w world) bool { return w.canApprove(i, credential) },
			Do:   func(w world) { w.approve(i, credential) },
		}
	}
	search := exhaust.Search[world]{
		Start: func(fatalf exhaust.Fatalf) world {
			w := first
			w.revoked = make(map[string]bool)
			w.rewind(fatalf)
			return &w
		},
		Steps: []exhaust.Step[world]{
			approve("shop approves 0", 0, byShop),
			approve("shop2 approves 1", 1, byShop2),
			approve("the operator approves 1", 1, byOperator),
			{
				Name: "crash while shop approves 0",
				When: func(w world) bool { return !w.isOffline && w.canApprove(0, byShop) },
				Do:   world.crashWhileApproving,
			},
			{Name: "revoke shop", Do: func(w world) { w.revoke(byShop) }},
			{Name: "revoke shop2", Do: func(w world) { w.revoke(byShop2) }},
			{Name: "go offline or online", Do: world.toggleOffline},
			{Name: "restart", Do: func(w world) { w.restartAfter(func() {}) }},
			{Name: "rejoin", Do: func(w world) {
				w.voidRequests()
				w.restartAfter(w.rejoin)
			}},
			{Name: "pause and resume", Do: func(w world) {
				w.must("Pause", w.alice.Pause(t.Context(), ""))
				w.must("Resume", w.alice.Resume(t.Context()))
				w.voidRequests()
				w.check()
			}},
		},
		Probes: []exhaust.Step[world]{{Name: "revoke shop and probe", Do: world.probe}},
		State:  func(w world) any { return w.revocationModel },
	}
	search.Run(t, level.Pick(2, 3, 4))
}

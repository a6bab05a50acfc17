package member

import (
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

func TestRefusedErrorListsWhoRefusedAndWhy(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		alice, bob, carol := f.nodes[0], f.nodes[1], f.nodes[2]

		causes := map[signer.Cause]RefusalCause{
			signer.CauseValidator:   CauseValidator,
			signer.CauseOperator:    CauseOperator,
			signer.CauseDeadline:    CauseDeadline,
			signer.CauseInvalid:     CauseInvalid,
			signer.CauseUnavailable: CauseUnavailable,
			200:                     CauseUnknown,
		}
		for sent, cause := range causes {
			status := signer.Status{Verdicts: []signer.MemberVerdict{
				{Member: alice.Card.NodeID(), Verdict: signer.Verdict{Vote: signer.Approve}},
				{Member: bob.Card.NodeID(), Verdict: signer.Verdict{Vote: signer.RetryLater, Reason: "soon"}},
				{Member: carol.Card.NodeID(), Verdict: signer.Verdict{Vote: signer.Refuse, Cause: sent, Reason: "no"}},
			}}
			want := []Refusal{{Member: carol.Card.Name, Cause: cause, Reason: "no"}}
			if got := alice.Signing().refusedError(status).Refusals; !slices.Equal(got, want) {
				t.Errorf("refusals for cause %v = %+v, want %+v", sent, got, want)
			}
		}

		// For a proposal, Alice only knows her own reason.
		proposal := replica.Proposal{ID: 7, No: []module.MemberID{alice.Card.NodeID(), bob.Card.NodeID()}}
		refused, err := query(f.context(), alice.Member, func(lc LoopContext) (*RefusedError, error) {
			return lc.proposalRefused(proposal, errors.New("over the limit")), nil
		})
		must.Do(t, err)
		want := []Refusal{
			{Member: alice.Card.Name, Cause: CauseVote, Reason: "over the limit"},
			{Member: bob.Card.Name, Cause: CauseVote},
		}
		if refused.Request != "7" || !slices.Equal(refused.Refusals, want) {
			t.Errorf("proposal %s has refusals %+v, want proposal 7 with %+v", refused.Request, refused.Refusals, want)
		}
	})
}

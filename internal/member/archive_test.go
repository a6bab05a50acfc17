package member

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestRepeatedOpenFindsEndedProposal(t *testing.T) {
	level.Need(t, level.CI)
	inFederation(t, func(t *testing.T, f *federation) {
		f.pass()
		author := f.nodes[3]
		opening := Opening{RequestID: "id", Change: rotation}
		author.Set(func() { author.IsCut = true })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := author.Proposals().OpenOnce(ctx, opening); !errors.As(err, new(*UnknownOutcomeError)) {
			t.Fatalf("OpenOnce without an answer = %v, want an unknown outcome", err)
		}
		author.stopLoop()
		f.pass()
		f.each(f.nodes[:2], func(ctx context.Context, n *testNode) error { return n.Proposals().Reject(ctx, 1) })

		f.start(3, nil)
		time.AfterFunc(time.Second, func() { author.Set(func() { author.IsCut = false }) })
		p, err := author.Proposals().OpenOnce(f.context(), opening)
		must.Do(t, err)
		f.pass()
		all, err := f.nodes[0].allProposals(f.context())
		if err != nil || p.ID != 1 || p.Outcome != replica.Refused || len(all) != 1 {
			t.Errorf("the repeated call = %+v, with %d proposals, %v; want only the refused proposal", p, len(all), err)
		}
	})
}

func (n *testNode) allProposals(ctx context.Context) ([]archive.Proposal, error) {
	page, err := n.Proposals().List(ctx, archive.ProposalQuery{}, 0)
	return xslices.Map(page.Items, func(p Proposal) archive.Proposal { return p.Proposal }), err
}

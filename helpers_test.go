package frostfed_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %v, want %v", what, got, want)
	}
}

// wantUnknown checks that an error reports an unknown outcome, and returns the request ID.
func wantUnknown(t *testing.T, action string, got, reason error) string {
	t.Helper()
	var unknown *frostfed.UnknownOutcomeError
	if !errors.As(got, &unknown) || !errors.Is(got, reason) {
		t.Fatalf("%s: error = %v, want an unknown outcome because of %v", action, got, reason)
	}
	return unknown.Request
}

// await returns the first status of m that meets the condition. what describes the condition in failure messages.
func await(t *testing.T, m *frostfed.Member, what string, condition func(frostfed.Status) bool) frostfed.Status {
	t.Helper()
	status, err := m.Await(libtest.Context(t), condition)
	if err != nil {
		t.Fatalf("waiting until %s: %v; status = %+v", what, err, status)
	}
	return status
}

func hasRole(role frostfed.Role) func(frostfed.Status) bool {
	return func(s frostfed.Status) bool { return s.Role == role }
}

// awaitProposals waits until a member sees count open proposals whose description contains text.
func awaitProposals(t *testing.T, c *frostfedtest.Cluster, name, text string, count int) []*pb.Proposal {
	t.Helper()
	var proposals []*pb.Proposal
	kit.Eventually(t, "the proposals are open", func(ctx context.Context) error {
		open, err := c.Server(name).Client().ListProposals(ctx, &pb.ListProposalsRequest{Filter: "state = STATE_OPEN"})
		isOther := func(p *pb.Proposal) bool { return !strings.Contains(p.Description, text) }
		proposals = slices.DeleteFunc(open.GetProposals(), isOther)
		if err == nil && len(proposals) != count {
			return fmt.Errorf("open proposals = %+v, want %d", proposals, count)
		}
		return err
	})
	return proposals
}

// vote casts the named member's vote on a proposal through its API, as an operator would.
func vote(t *testing.T, c *frostfedtest.Cluster, name string, p *pb.Proposal, vote pb.Vote) {
	t.Helper()
	var err error
	if vote == pb.Vote_VOTE_YES {
		_, err = c.Server(name).Client().Approve(libtest.Context(t), &pb.ApproveRequest{Name: p.Name, Kind: p.Kind})
	} else {
		_, err = c.Server(name).Client().RejectProposal(libtest.Context(t), &pb.RejectProposalRequest{Name: p.Name})
	}
	must.Succeed(t, "voting", err)
}

// validators configures each member with the validator that of returns for its name.
func validators(of func(name string) frostfed.Validator) frostfedtest.Option {
	return frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) { cfg.Validator = of(name) })
}

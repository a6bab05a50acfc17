package library

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

func wantText(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("error = %v, want it to contain %q", err, part)
		}
	}
}

// wantTimeout checks that EnsureKey keeps waiting for a key with the default options, and then explains the timeout.
func wantTimeout(t *testing.T, m *frostfed.Member, key, explanation string) {
	t.Helper()
	kit.Eventually(t, "the timeout says "+explanation, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := m.EnsureKey(ctx, key)
		if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, frostfed.ErrSuite) {
			t.Fatalf("error = %v, want only a timeout", err)
		}
		if !strings.Contains(err.Error(), explanation) {
			return err
		}
		return nil
	})
}

func TestEnsureKeyReportsMembersThatDisagree(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	names := []string{"alice", "bob", "carol", "dave"}
	serve := frostfedtest.WithServer(func(string, *server.Config) {})
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithNames(names...), serve)
	vote := func(t *testing.T, name, key string, suite pb.Suite) {
		change := &pb.Proposal_CreateKey_{CreateKey: &pb.Proposal_CreateKey{KeyId: key, Suite: suite}}
		request := &pb.ApproveRequest{Proposal: &pb.Proposal{Change: change}}
		must.Succeed(t, "Approve", libtest.ErrorOf(c.Server(name).Client().Approve(libtest.Context(t), request)))
	}

	splits := []struct {
		key    string
		option frostfed.KeyOption
		want   string
	}{
		{"suite", frostfed.WithSuite(frostfed.Ed25519), `ed25519 application key "suite"`},
		{"threshold", frostfed.WithMajority(), `"threshold" with a majority threshold`},
		{"protection", frostfed.WithDoubleSignProtection(), `"protection" with double-sign protection`},
	}
	for _, split := range splits {
		t.Run("two against two on the "+split.key, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			options := []frostfed.KeyOption{{}, {}, split.option, split.option}

			errs := libtest.Together(len(names), func(i int) error {
				return libtest.ErrorOf(c.Member(names[i]).EnsureKey(ctx, split.key, options[i]))
			})

			for i, err := range errs {
				libtest.WantError(t, names[i], err, frostfed.ErrSuite)
				if !errors.As(err, new(*frostfed.UnknownOutcomeError)) {
					t.Errorf("%s: error = %v, want an unknown outcome, since the vote still counts", names[i], err)
				}
				others := names[2:]
				if i >= 2 {
					others = names[:2]
				}
				wantText(t, err, split.want, strings.Join(others, ", ")+" asked for", "agree")
			}

			// A service that exits on that error has to stay up after its restart, or the others can't vote again.
			wantTimeout(t, c.Member("alice"), split.key, "but carol, dave asked for")

			// Follow the advice. One member that changes its mind makes a quorum.
			must.Succeed(t, "EnsureKey as carol", libtest.ErrorOf(c.Member("carol").EnsureKey(ctx, split.key)))
			c.EnsureKey(split.key)
		})
	}

	for i, faulty := range names {
		t.Run(faulty+" votes for several other suites", func(t *testing.T) {
			key := "against-" + faulty
			vote(t, faulty, key, pb.Suite_SUITE_ED25519)
			vote(t, faulty, key, pb.Suite_SUITE_P256)
			ctx := libtest.Context(t)

			errs := libtest.Together(len(names)-1, func(j int) error {
				return libtest.ErrorOf(c.Member(names[(i+1+j)%len(names)]).EnsureKey(ctx, key))
			})

			must.Succeed(t, "EnsureKey", errors.Join(errs...))
			_, err := c.Member(faulty).EnsureKey(ctx, key, frostfed.WithSuite(frostfed.Ed25519))
			libtest.WantError(t, "EnsureKey as "+faulty, err, frostfed.ErrSuite)
			wantText(t, err, "belongs to bitcoin", "asked for ed25519")
		})
	}

	t.Run("a timeout names a lone dissenter", func(t *testing.T) {
		vote(t, "alice", "lone", pb.Suite_SUITE_P256)
		vote(t, "bob", "lone", pb.Suite_SUITE_P256)
		vote(t, "bob", "lone", pb.Suite_SUITE_BITCOIN) // Bob no longer disagrees.

		wantTimeout(t, c.Member("carol"), "lone", "but alice asked for p256")
	})
}

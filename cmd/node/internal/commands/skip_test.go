package commands

import (
	"context"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

func TestKeyShowNamesSkippedMembers(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 3, frostfedtest.WithQuickSkip())
	dir := c.Config("member1").Dir
	c.Stop("member3")
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		_, err := m.EnsureKey(ctx, "orders")
		return err
	})

	execute(t, dir, "", "key", "show", "orders").want(t, cli.ExitOK, "^skipped +member3 .*can still decrypt")

	c.Start("member3")
	c.EnsureKey("orders")
	rotateShares(t, c, 1)
	shown := execute(t, dir, "", "key", "show", "orders").want(t, cli.ExitOK)
	if strings.Contains(shown.stdout, "skip") {
		t.Errorf("after a rotation, got:\n%swant no skipped members", shown.stdout)
	}
}

package commands

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestStatusNeverSaysThatANeededLeaverMayStop checks rule membership-12.
func TestStatusNeverSaysThatANeededLeaverMayStop(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	all := terminalsOf(t, newCluster(t, 2))
	all[1].run("member leave --yes", cli.ExitOK, "stopping would halt the federation")

	for _, term := range all {
		if status := term.until("status", "NOTICE: member2").stdout; strings.Contains(status, "may stop") {
			t.Errorf("the status says that the leaver may stop:\n%s", status)
		}
	}
}

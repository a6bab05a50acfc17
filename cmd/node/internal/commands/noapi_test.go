package commands

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

func TestCommandsRecognizeAMemberWithoutAnAPI(t *testing.T) {
	level.Need(t, level.CI)
	c := frostfedtest.NewCluster(t, 2)
	operator := terminalsOf(t, c)[0]

	for _, line := range []string{"status", "key list", "key create orders", "admin events", "admin stop", "doctor"} {
		o := operator.exec("", line)
		output := o.stdout + o.stderr
		if o.code == cli.ExitOK || !strings.Contains(output, "server.Start") || strings.Contains(output, "start it") {
			t.Errorf("frostfed %s: exit code %d, want a failure that only suggests server.Start:\n%s",
				line, o.code, output)
		}
	}

	c.Stop(c.Names()[0])
	operator.run("status", cli.ExitNotReady, "no daemon is running", "hint: if a Go program embeds this member")
	operator.run("doctor", cli.ExitError, "hint: if a Go program embeds this member")
}

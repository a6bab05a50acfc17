package e2e

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

const exampleScript = "../../examples/script/tour.sh"

var exampleScriptOutput = regexp.MustCompile(`^signature valid: true
paid: [0-9a-f]{64}
refused: .*
reference conflict: .*
missing permission: .*
timeout: retry with the request ID \w+
done
$`)

func TestExampleScriptSignsPaysAndTellsFailuresApart(t *testing.T) {
	f := newFederation(t)
	must.Do(t, kit.DependOn([]string{exampleScript}))
	f.add("alice", "bob")
	f.launch(1)
	const payoutID = "invoice-1"

	ctx, cancel := context.WithTimeout(t.Context(), 3*kit.WaitTimeout)
	defer cancel()
	script := exec.CommandContext(ctx, exampleScript, daemons.Payee(payoutID), f.Members[0].Dir, f.Members[1].Dir)
	script.Env = []string{"PATH=" + filepath.Dir(must.Get(program())) + ":" + os.Getenv("PATH")}
	var stdout, stderr bytes.Buffer
	script.Stdout = &stdout
	script.Stderr = &stderr
	script.WaitDelay = kit.WaitTimeout // a command may outlive the killed shell, and keep its output open
	err := script.Run()

	if err != nil || !exampleScriptOutput.Match(stdout.Bytes()) {
		t.Fatalf("the script returned %v and printed:\n%s%s\nwant:\n%s", err, &stdout, &stderr, exampleScriptOutput)
	}
	f.Confirm(payoutID)
}

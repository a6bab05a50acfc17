package commands

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// executeAtTerminal is like execute, but standard input and standard error are a terminal.
func executeAtTerminal(t *testing.T, dir, typed, line string) outcome {
	user, terminal := kit.OpenTerminal(t)
	must.Get(io.WriteString(user, typed))
	screen := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(user) // Closing the terminal ends it with an error.
		screen <- text
	}()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var stdout bytes.Buffer
	args := append(strings.Fields(line), "--dir", dir)
	code := runInProcess(ctx, args, func(string) string { return "" }, terminal, &stdout, terminal)
	must.Do(t, terminal.Close())
	stderr := strings.ReplaceAll(string(<-screen), "\r", "")
	return outcome{args: args, code: code, stdout: stdout.String(), stderr: stderr}
}

func TestAListCorrectedUnderANewIDOffersToTakeBackTheFirst(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 4, frostfedtest.WithBitcoin())
	alice, bob, carol := c.Config("member1").Dir, c.Config("member2").Dir, c.Config("member3").Dir
	dave := c.Config("member4").Dir
	create := func(id string, lastSat int) string {
		list := fmt.Sprintf("address,sats\n%s,5000\n%s,6000\n%s,%d\n", annTheMiner, benTheMiner, rescueAddress, lastSat)
		path := filepath.Join(t.TempDir(), id+".csv")
		must.Do(t, os.WriteFile(path, []byte(list), 0o600))
		return "payout create " + path + " --id " + id
	}
	wrong, fixed := create("wrong", 70000), create("fixed", 7000)
	const overlap = ` has 3 of this list's 3 addresses, 2 with the same amount`

	// A list that doesn't overlap another needs no answer.
	executeAtTerminal(t, alice, "", wrong).want(t, cli.ExitOK)
	awaitSuccess(t, bob, "^state +open", "proposal", "show", "1")
	executeAtTerminal(t, bob, "", wrong).want(t, cli.ExitOK)

	// Scripts are only given the command, and so is anyone who says no.
	const command = "'frostfed proposal reject 1'"
	execute(t, alice, "y\n", strings.Fields(fixed)...).want(t, cli.ExitOK, `"wrong"`+overlap, command)
	executeAtTerminal(t, alice, "", fixed+" --yes").want(t, cli.ExitOK, command)
	executeAtTerminal(t, alice, "", "proposal approve 2 --yes").want(t, cli.ExitOK, command)
	executeAtTerminal(t, alice, "y\nn\n", fixed).want(t, cli.ExitOK, command)

	// Carol's vote would decide the wrong list.
	awaitSuccess(t, carol, `^yes +member\d, member\d\n(.*\n)*.*"fixed"`+overlap, "proposal", "show", "1")
	executeAtTerminal(t, carol, "n\n", wrong).want(t, cli.ExitError, `"fixed"`+overlap, "not confirmed")
	executeAtTerminal(t, carol, "n\n", "proposal approve 1").want(t, cli.ExitError, `"fixed"`+overlap)

	executeAtTerminal(t, alice, "y\ny\n", fixed).want(t, cli.ExitOK, "Reject proposal 1 now", "^no +member1")
	if again := executeAtTerminal(t, alice, "y\n", fixed); strings.Contains(again.stderr, command) {
		t.Errorf("Alice was offered to take back a vote that she no longer has:\n%s", again.stderr)
	}

	// Now that its author has replaced it, nobody can approve the wrong list by its number.
	awaitSuccess(t, dave, "^no +member1", "proposal", "show", "1")
	execute(t, dave, "", "proposal", "approve", "1", "--yes").want(t, cli.ExitRefused, "its author has rejected it")

	// The warning stays once the corrected list is approved.
	for _, dir := range []string{carol, dave} {
		awaitSuccess(t, dir, "^state +open", "proposal", "show", "2")
		execute(t, dir, "", "proposal", "approve", "2", "--yes").want(t, cli.ExitOK)
	}
	awaitSuccess(t, bob, `The approved payout "fixed"`+overlap, "proposal", "show", "1")

	executeAtTerminal(t, bob, "", create("third", 7001)+" --yes").want(t, cli.ExitOK, command)
	executeAtTerminal(t, bob, "y\ny\n", "proposal approve 3").want(t, cli.ExitOK, "^state +refused")
}

func TestCancelAsksFirstAtATerminal(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	alice, bob := c.Config("member1").Dir, c.Config("member2").Dir
	for _, dir := range []string{alice, bob} {
		execute(t, dir, "", "payout", "create", "--to", firstPayee, "--amount", "5000sat", "--id", "rent").
			want(t, cli.ExitOK)
	}
	awaitSuccess(t, alice, "^state +queued", "payout", "show", "rent")

	execute(t, alice, "", "payout", "cancel", "1").want(t, cli.ExitError, "hint: for a payday .*--payday")
	for _, line := range []string{"payout cancel rent", "payout cancel --unknown rent"} {
		executeAtTerminal(t, alice, "n\n", line).want(t, cli.ExitError, "^payout +0.00005000 BTC", "not confirmed")
	}
	execute(t, alice, "", "proposal", "list").want(t, cli.ExitOK, "No open proposals")

	executeAtTerminal(t, alice, "y\n", "payout cancel rent").want(t, cli.ExitOK, "^Pending")
	executeAtTerminal(t, bob, "", "payout cancel rent --yes --wait").want(t, cli.ExitOK, "^In force")

	// Following a cancellation that's been approved needs no answer.
	executeAtTerminal(t, bob, "", "payout cancel rent --wait").want(t, cli.ExitOK, "^In force")
}

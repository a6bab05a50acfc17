package commands

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"testing"
	"time"

	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

const slowNote = "frostfed: still waiting for the other members to respond"

func TestCommandsReportADelayBeforeItsCauseIsKnown(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	release := make(chan struct{})
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if path.Base(req.URL.Path) == "CreateReceivingAddress" {
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
		w.Header().Set("Content-Type", "application/proto")
	}))
	t.Cleanup(member.Close)

	await := inBackground(t, "wallet", "address", "--timeout", "1h", "--api", member.URL)
	await("^" + slowNote + "$")
	close(release)
	await("^exit 0$")
}

func TestCommandsExplainAMissingQuorumWhileTheyWait(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 4, frostfedtest.WithBitcoin(), frostfedtest.WithNames("alice", "bob", "carol", "dave"))
	alice := terminalsOf(t, c)[0]
	c.Stop("carol")
	c.Stop("dave")

	// The long timeout ensures that the explanation comes from a command that's still waiting.
	var awaits []func(string)
	for _, args := range [][]string{{"key", "create", "app"}, {"wallet", "address"}} {
		awaits = append(awaits, inBackground(t, append(args, "--timeout", "1h", "--dir", alice.dir)...))
	}
	for _, await := range awaits {
		await("^frostfed: waiting for a quorum: 3 of 4 members must be online; can't reach carol, dave$")
	}

	c.Start("carol")
	for _, await := range awaits {
		await("^exit 0$")
	}
}

// inBackground starts a command. await reads its output up to the first matching line. The last line is "exit CODE".
func inBackground(t *testing.T, args ...string) (await func(pattern string)) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	r, w := io.Pipe()
	t.Cleanup(func() { r.Close() })
	go func() {
		defer cancel()
		defer w.Close()
		code := runInProcess(ctx, args, noEnv, nil, w, w)
		fmt.Fprintln(w, "exit", code)
	}()

	lines := bufio.NewScanner(r)
	return func(pattern string) {
		t.Helper()
		for lines.Scan() {
			t.Log(lines.Text())
			if regexp.MustCompile(pattern).Match(lines.Bytes()) {
				return
			}
		}
		t.Fatalf("the command exited without printing %q", pattern)
	}
}

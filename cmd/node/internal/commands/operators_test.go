package commands

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A terminal is one operator's shell.
type terminal struct {
	t   *testing.T
	dir string
}

func terminalsOf(t *testing.T, c *frostfedtest.Cluster) []terminal {
	var all []terminal
	for _, name := range c.Names() {
		all = append(all, terminal{t, c.Config(name).Dir})
	}
	return all
}

// shellWords matches one word of a command line: text in double quotes, or text without spaces.
var shellWords = regexp.MustCompile(`"[^"]*"|\S+`)

func (term terminal) exec(stdin, line string) outcome {
	words := shellWords.FindAllString(line, -1)
	for i := range words {
		words[i] = strings.Trim(words[i], `"`)
	}
	return execute(term.t, term.dir, stdin, words...)
}

// run runs a command line and checks its exit code and output patterns.
func (term terminal) run(line string, code int, patterns ...string) outcome {
	term.t.Helper()
	return term.exec("", line).want(term.t, code, patterns...)
}

// until repeats a command until its output matches a pattern, because members lag behind each other.
func (term terminal) until(line, pattern string) outcome {
	term.t.Helper()
	deadline := time.After(time.Minute)
	for {
		o := term.exec("", line)
		if regexp.MustCompile("(?m)" + pattern).MatchString(o.stdout) {
			return o
		}
		select {
		case <-time.After(30 * time.Millisecond):
		case <-deadline:
			term.t.Fatalf("frostfed %s never printed %q:\n%s%s", line, pattern, o.stdout, o.stderr)
		}
	}
}

// timesOut checks that a command times out with an unknown outcome and an error matching pattern. On a slow machine a
// short --timeout can expire before the command gets that far, so timesOut retries with longer and longer ones.
func (term terminal) timesOut(line, pattern string) outcome {
	term.t.Helper()
	var o outcome
	for limit := 250 * time.Millisecond; limit < time.Minute; limit *= 2 {
		o = term.exec("", line+" --timeout "+limit.String())
		if o.code == cli.ExitOK || (o.code == cli.ExitUnknown && strings.Contains(o.stderr, pattern)) {
			break
		}
	}
	return o.want(term.t, cli.ExitUnknown, pattern)
}

// hintOf returns the first command line in a failed command's hint.
func (term terminal) hintOf(o outcome) string {
	term.t.Helper()
	return term.capture(o.stderr, `frostfed: hint: .*?'frostfed ([^']+)'`)
}

// followHint runs the first command in a failed command's hint and checks that it succeeds.
func (term terminal) followHint(failed outcome, patterns ...string) {
	term.t.Helper()
	term.run(term.hintOf(failed), cli.ExitOK, patterns...)
}

// capture returns the first submatch of a pattern, which must match the text.
func (term terminal) capture(text, pattern string) string {
	term.t.Helper()
	match := regexp.MustCompile("(?m)" + pattern).FindStringSubmatch(text)
	if match == nil {
		term.t.Fatalf("no %q in:\n%s", pattern, text)
	}
	return match[1]
}

// proposalOf returns the proposal number that a command printed.
func (term terminal) proposalOf(o outcome) string {
	term.t.Helper()
	return term.capture(o.stdout, `^proposal +(\d+): `)
}

// approve waits for a proposal to reach this member, then approves it.
func (term terminal) approve(number string, patterns ...string) outcome {
	term.t.Helper()
	term.until("proposal show "+number, "^proposal ")
	return term.run("proposal approve --yes "+number, cli.ExitOK, patterns...)
}

// file writes a file and returns its quoted path, for use in a command line.
func (term terminal) file(content string) string {
	path := filepath.Join(term.t.TempDir(), "file")
	must.Do(term.t, os.WriteFile(path, []byte(content), 0o600))
	return `"` + path + `"`
}

// wantJSON checks that each command line prints one JSON object with --json.
func (term terminal) wantJSON(lines ...string) {
	term.t.Helper()
	for _, line := range lines {
		o := term.exec("", line+" --json").want(term.t, cli.ExitOK)
		if err := json.Unmarshal([]byte(o.stdout), new(map[string]any)); err != nil {
			term.t.Errorf("frostfed %s --json printed %q, want one object: %v", line, o.stdout, err)
		}
	}
}

// together runs a command in several terminals concurrently and checks that they all succeed.
func together(terminals []terminal, line string, patterns ...string) {
	outcomes := make([]outcome, len(terminals))
	var wg sync.WaitGroup
	for i, term := range terminals {
		wg.Go(func() { outcomes[i] = term.exec("", line) })
	}
	wg.Wait()
	for i, term := range terminals {
		term.t.Helper()
		outcomes[i].want(term.t, cli.ExitOK, patterns...)
	}
}

func TestWaitSucceedsIfAnotherProposalMakesTheChange(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 4)
	alice := terminalsOf(t, c)[0]
	waited := make(chan outcome, 1)
	go func() { waited <- alice.exec("", "key create shop --wait --timeout 1m") }()
	alice.until("proposal list", "shop")

	// The other members approve a second proposal for the same key.
	key := &pb.Proposal_CreateKey{KeyId: "shop", Suite: pb.Suite_SUITE_BITCOIN}
	create := &pb.CreateProposalRequest{Proposal: &pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: key}}}
	duplicate, err := c.Server(c.Names()[1]).Client().CreateProposal(t.Context(), create)
	must.Do(t, err)
	vote := &pb.ApproveRequest{Name: duplicate.Name, Kind: duplicate.Kind}
	for _, name := range c.Names()[1:] {
		if _, err := c.Server(name).Client().Approve(t.Context(), vote); err != nil {
			t.Error(err)
		}
	}

	(<-waited).want(t, cli.ExitOK, "The key is ready")
}

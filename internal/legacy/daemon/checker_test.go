package daemon

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/policy"
)

// judgeLines is a command that stays. It refuses all requests, with its process as reason, unless the message has it do
// something else.
func judgeLines() int {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var r policy.ExternalRequest
		if json.Unmarshal(lines.Bytes(), &r) != nil || len(os.Environ()) != 0 {
			return 3
		}
		answer := fmt.Sprintf(`{"request":%q,"allow":%t,"reason":"%d"}`, r.Request, r.Message == "allow", os.Getpid())
		switch r.Message {
		case "die":
			return 0
		case "hang":
			select {}
		case "mistake":
			answer = `{"request":"00","allow":true}`
		case "much":
			answer = strings.Repeat(" ", policy.MaxExternalOutput) + answer
		case "much after":
			answer += strings.Repeat(" ", policy.MaxExternalOutput)
		case "twice":
			answer += "\n" + answer
		}
		fmt.Println(answer)
		if r.Message == "last" {
			return 0
		}
	}
	return 0
}

func TestCommandThatStays(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	d := &Daemon{checkers: make(chan *checker, maxCheckers)}
	d.cfg.Core.Policy.External = []string{self, "command", "stay"}
	d.ctx, d.cancel = context.WithCancelCause(t.Context())
	id := federation.RequestID{1, 2, 3}
	ask := func(what string, limit time.Duration) policy.Verdict {
		t.Helper()
		ctx, cancel := context.WithTimeout(d.ctx, limit)
		defer cancel()
		body, err := json.Marshal(policy.ExternalRequest{Request: fmt.Sprintf("%x", id[:]), Message: what})
		if err != nil {
			t.Fatal(err)
		}
		return d.askChecker(ctx, federation.AskExternal{Request: id, Input: body})
	}
	process := func() string {
		t.Helper()
		v := ask("", time.Minute)
		if v.Rule != policy.ExternalRefused {
			t.Fatalf("got %v", v)
		}
		return v.Reason
	}
	first := process()
	if v := ask("allow", time.Minute); !v.Allow || process() != first {
		t.Errorf("got %v, or another process", v)
	}
	for _, r := range []struct {
		what  string
		limit time.Duration
		want  policy.Rule
	}{
		{"last", time.Minute, policy.ExternalRefused},
		{"die", time.Minute, policy.ExternalFailed},
		{"hang", 200 * time.Millisecond, policy.ExternalTimeout},
		{"mistake", time.Minute, policy.ExternalGarbage},
		{"much", time.Minute, policy.ExternalGarbage},
		{"much after", time.Minute, policy.ExternalGarbage},
	} {
		before := process()
		if v := ask(r.what, r.limit); v.Rule != r.want || v.Allow {
			t.Errorf("%s: got %v, want %s", r.what, v, r.want)
		}
		if process() == before {
			t.Errorf("%s: the process judges on", r.what)
		}
	}
	ask("twice", time.Minute)
	id[0]++
	if v := ask("allow", time.Minute); !v.Allow {
		t.Errorf("the second answer to a request refused the next one: %v", v)
	}
	last := process()
	slow := <-d.checkers // it judges another request
	if process() == last {
		t.Error("a process judges two requests at once")
	}
	d.idle(slow)
	d.cancel(ErrStopped)
	d.wg.Wait() // all processes have ended

	d.ctx, d.cfg.Core.Policy.External = t.Context(), []string{"/nonexistent/command"}
	d.checkers = make(chan *checker, maxCheckers)
	if v := ask("", time.Minute); v.Rule != policy.ExternalFailed {
		t.Errorf("got %v", v)
	}
}

//go:build unix

package daemon

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/policy"
)

// A command that is killed leaves no process behind, even if it is a shell that waits for another one.
func TestKillsWhatACommandStarted(t *testing.T) {
	for name, judge := range map[string]func(*Daemon, context.Context) policy.Verdict{
		"started": func(d *Daemon, ctx context.Context) policy.Verdict {
			return runExternal(ctx, d.cfg.Core.Policy.External, nil)
		},
		"stays": func(d *Daemon, ctx context.Context) policy.Verdict {
			return d.askChecker(ctx, federation.AskExternal{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			pipe := filepath.Join(t.TempDir(), "pipe")
			if err := syscall.Mkfifo(pipe, 0o600); err != nil {
				t.Fatal(err)
			}
			d := &Daemon{ctx: t.Context(), checkers: make(chan *checker, maxCheckers)}
			d.cfg.Core.Policy.External = []string{"/bin/sh", "-c", `sleep 60 >"$0" & wait`, pipe}
			ctx, cancel := context.WithCancel(t.Context())
			verdict := make(chan policy.Verdict)
			go func() { verdict <- judge(d, ctx) }()
			open, err := os.Open(pipe) // waits until the other process runs
			if err != nil {
				t.Fatal(err)
			}
			defer open.Close()
			cancel()
			if v := <-verdict; v.Allow {
				t.Errorf("got %v", v)
			}
			if err := open.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadAll(open); err != nil {
				t.Errorf("a process that the command started runs on: %v", err)
			}
		})
	}
}

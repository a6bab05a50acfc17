package daemon

import (
	"bytes"
	"context"
	"errors"
	"os/exec"
	"time"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/internal/process"
	"github.com/frostfed/frostfed/protocols"
)

// askExternal has the operator's command judge a request, in no more time than the policy grants.
// The core asks few at once.
func (d *Daemon) askExternal(ask federation.AskExternal) {
	rules := &d.cfg.Core.Policy
	ctx, cancel := context.WithTimeout(d.ctx, time.Duration(rules.ExternalTimeout)*time.Second)
	defer cancel()
	var verdict policy.Verdict
	if rules.ExternalStays {
		verdict = d.askChecker(ctx, ask)
	} else {
		verdict = runExternal(ctx, rules.External, ask.Input)
	}
	if d.ctx.Err() != nil {
		return
	}
	d.cfg.Log.Info("external command answered", "request", short(ask.Request), "verdict", verdict.Rule)
	d.enqueue(input{apply: func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		return core.ExternalVerdict(now, ask.Request, verdict), nil
	}})
}

// runExternal starts the command for one request, which it reads from its standard input.
func runExternal(ctx context.Context, command []string, stdin []byte) policy.Verdict {
	cmd := process.Command(ctx, command[0], command[1:]...)
	cmd.Stdin = bytes.NewReader(stdin)
	var stdout limitedBuffer
	cmd.Stdout = &stdout
	err := cmd.Run()
	return externalVerdict(ctx, err, stdout.kept.Bytes())
}

func externalVerdict(ctx context.Context, err error, stdout []byte) policy.Verdict {
	timedOut := errors.Is(ctx.Err(), context.DeadlineExceeded)
	var exit *exec.ExitError
	switch {
	case err == nil:
		return policy.ExternalVerdict(0, timedOut, stdout)
	case errors.As(err, &exit):
		return policy.ExternalVerdict(exit.ExitCode(), timedOut, stdout)
	case timedOut:
		return policy.ExternalVerdict(-1, true, nil)
	}
	return notStarted
}

var notStarted = policy.Verdict{Rule: policy.ExternalFailed, Reason: "the command could not be started"}

// limitedBuffer keeps one byte more than a command may write, which is enough to
// see that it wrote too much. The buffer is not embedded: io.Copy would prefer its
// ReadFrom, which has no limit.
type limitedBuffer struct{ kept bytes.Buffer }

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if room := policy.MaxExternalOutput + 1 - b.kept.Len(); room > 0 {
		b.kept.Write(p[:min(len(p), room)])
	}
	return len(p), nil
}

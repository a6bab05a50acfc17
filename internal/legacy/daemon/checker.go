package daemon

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/internal/process"
)

// maxCheckers is how many processes of a command that stays wait for requests. The core asks about no more at once.
const maxCheckers = 4

// checker is a process of an external command that stays. It judges one request at a time: it reads a line and answers
// with a line. So the command needs no threads, and a slow answer delays no other request, which gets another process.
type checker struct {
	in    io.Writer
	out   *bufio.Reader
	end   context.CancelFunc // kills the process
	asked bool
}

// askChecker asks a process that waits for a request, or else a new one. Only what a new one does counts as a refusal: another
// may have ended since its last answer, or written more than that.
func (d *Daemon) askChecker(ctx context.Context, ask federation.AskExternal) policy.Verdict {
	for {
		c, err := d.checker()
		if err != nil {
			return notStarted
		}
		line, err := c.ask(ctx, ask.Input)
		verdict := policy.Verdict{Rule: policy.ExternalFailed, Reason: "the command ended without an answer"}
		if err == nil {
			verdict = policy.ExternalLine(ask.Request, line)
		} else if errors.Is(err, bufio.ErrBufferFull) {
			verdict = policy.ExternalLine(ask.Request, nil) // the part may look whole
		}
		if err == nil && verdict.Rule != policy.ExternalGarbage {
			d.idle(c)
			return verdict
		}
		c.end()
		if ctx.Err() != nil {
			return policy.ExternalVerdict(-1, true, nil)
		}
		if !c.asked {
			return verdict
		}
	}
}

func (d *Daemon) checker() (*checker, error) {
	select {
	case c := <-d.checkers:
		return c, nil
	default:
		return d.startChecker()
	}
}

func (d *Daemon) idle(c *checker) {
	c.asked = true
	select {
	case d.checkers <- c:
	default:
		c.end()
	}
}

// startChecker starts a process, which ends with the daemon at the latest.
func (d *Daemon) startChecker() (*checker, error) {
	ctx, end := context.WithCancel(d.ctx)
	command := d.cfg.Core.Policy.External
	cmd := process.Command(ctx, command[0], command[1:]...)
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2); err != nil {
		end()
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		end()
		return nil, err
	}
	d.wg.Go(func() {
		<-ctx.Done()
		_ = cmd.Wait() // it was killed; this closes the pipes
	})
	return &checker{in: in, out: bufio.NewReaderSize(out, policy.MaxExternalOutput), end: end}, nil
}

// ask returns the line that answers a request. The process ends if ctx does.
func (c *checker) ask(ctx context.Context, request []byte) ([]byte, error) {
	defer context.AfterFunc(ctx, c.end)()
	if _, err := c.in.Write(append(bytes.Clone(request), '\n')); err != nil {
		return nil, err
	}
	return c.out.ReadSlice('\n')
}

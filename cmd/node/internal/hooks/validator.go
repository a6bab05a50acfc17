// Package hooks makes a [frostfed.Validator] of an operator's program. docs/run/integrating.md is its protocol.
//
// The program either runs once for each request, or stays and answers one line for each request. A program that fails,
// hangs or prints nonsense neither approves nor refuses: the member asks again later.
package hooks

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"sync"
	"time"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/logging"
	"github.com/frostfed/frostfed/internal/base/process"
)

const (
	maxBusy = 16 // processes that work on a request at the same time
	maxIdle = 4  // processes that stay and wait for a request
)

// Config describes the program.
type Config struct {
	Command []string      // the program and its arguments
	Stays   bool          // whether one process answers many requests
	Timeout time.Duration // for one answer
	Network bitcoin.Network
	Log     *slog.Logger // receives the failures of the program
}

// A Program runs the operator's program. It is safe for concurrent use.
type Program struct {
	cfg  Config
	busy chan struct{} // holds a token for each request in progress
	idle chan *worker

	lifetime context.Context // its end kills all processes
	end      context.CancelFunc

	// running counts processes and calls of Validate. mu orders the start of a call and Close.
	mu      sync.Mutex
	running sync.WaitGroup
}

// New returns a Program. It starts no process yet. The caller must call Close.
func New(cfg Config) *Program {
	cfg.Log = logging.Limit(cfg.Log) // other members choose how many requests there are
	p := &Program{cfg: cfg, busy: make(chan struct{}, maxBusy), idle: make(chan *worker, maxIdle)}
	p.lifetime, p.end = context.WithCancel(context.Background())
	return p
}

// Close kills all processes and waits for them.
func (p *Program) Close() {
	p.mu.Lock()
	p.end()
	p.mu.Unlock()
	p.running.Wait()
}

// begin counts a call of Validate, unless the Program is closed.
func (p *Program) begin() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lifetime.Err() != nil {
		return false
	}
	p.running.Add(1)
	return true
}

// Validate is a [frostfed.Validator].
func (p *Program) Validate(ctx context.Context, r frostfed.Request) error {
	line, err := encode(r, p.cfg.Network)
	if err != nil {
		return fmt.Errorf("the request cannot be shown to the validator: %w", err)
	}
	if !p.begin() {
		return frostfed.Later("the member is stopping")
	}
	defer p.running.Done()
	select {
	case p.busy <- struct{}{}:
		defer func() { <-p.busy }()
	case <-ctx.Done():
		return frostfed.Later("the validator is busy")
	}

	limited, cancel := context.WithTimeout(ctx, p.cfg.Timeout)
	defer cancel()
	defer context.AfterFunc(p.lifetime, cancel)()
	var a answer
	if p.cfg.Stays {
		a, err = p.askWorker(limited, r.ID, line)
	} else {
		a, err = p.runOnce(limited, line)
	}
	if err == nil {
		return a.verdict()
	}
	if limited.Err() != nil {
		err = fmt.Errorf("it has not answered within %v", p.cfg.Timeout)
	}
	if ctx.Err() == nil && p.lifetime.Err() == nil {
		p.cfg.Log.Warn("the validator has failed, and will be asked again", "request", r.ID, "err", err)
	}
	return frostfed.Later("the validator has failed") // the cause may name local files, and the proposer sees this text
}

func (p *Program) command(ctx context.Context) process.Cmd {
	return process.Command(ctx, p.cfg.Command[0], p.cfg.Command[1:]...)
}

func (p *Program) runOnce(ctx context.Context, request []byte) (answer, error) {
	var stdout boundedBuffer
	cmd := p.command(ctx)
	cmd.Stdin, cmd.Stdout = bytes.NewReader(request), &stdout
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		return answer{}, err
	}
	return answerOfExit(cmd.ProcessState.ExitCode(), stdout)
}

// A boundedBuffer keeps one byte more than an answer may have, and discards the rest.
type boundedBuffer []byte

func (b *boundedBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxAnswer+1-len(*b))]...)
	return len(p), nil
}

// A worker is a process that stays. It gets one request at a time, so the program needs no threads, and a slow answer
// does not delay other requests, which get other workers.
type worker struct {
	in   io.Writer
	out  *bufio.Reader
	kill context.CancelFunc
}

// askWorker asks an idle worker, or else a new worker. The failure of an idle worker does not count, because it may
// have exited since its last answer, or have written more than that answer.
func (p *Program) askWorker(ctx context.Context, id string, request []byte) (answer, error) {
	select {
	case w := <-p.idle:
		if a, err := p.ask(ctx, w, id, request); err == nil || ctx.Err() != nil {
			return a, err
		}
	default:
	}
	w, err := p.startWorker()
	if err != nil {
		return answer{}, err
	}
	return p.ask(ctx, w, id, request)
}

func (p *Program) startWorker() (*worker, error) {
	ctx, kill := context.WithCancel(p.lifetime)
	cmd := p.command(ctx)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	err := errors.Join(inErr, outErr)
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		kill()
		return nil, err
	}
	p.running.Go(func() {
		<-ctx.Done()
		_ = cmd.Wait() // the process was killed; Wait closes the pipes
	})
	return &worker{in, bufio.NewReaderSize(out, maxAnswer), kill}, nil
}

// ask sends a request to a worker. Afterwards the worker is idle, or killed if it has failed or enough are idle.
func (p *Program) ask(ctx context.Context, w *worker, id string, request []byte) (answer, error) {
	stop := context.AfterFunc(ctx, w.kill)
	a, err := w.exchange(id, request)
	if isAlive := stop(); isAlive && err == nil {
		select {
		case p.idle <- w:
			return a, nil
		default:
		}
	}
	w.kill()
	return a, err
}

func (w *worker) exchange(id string, request []byte) (answer, error) {
	if _, err := w.in.Write(request); err != nil {
		return answer{}, fmt.Errorf("it has not read the request: %w", err)
	}
	line, err := w.out.ReadSlice('\n')
	if err != nil {
		return answer{}, fmt.Errorf("it has written no line of at most %d bytes: %w", maxAnswer, err)
	}
	return answerOfLine(id, line)
}

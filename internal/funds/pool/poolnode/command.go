package poolnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/base/process"
	"github.com/frostfed/frostfed/pool"
)

const (
	exitNotYet = 75 // EX_TEMPFAIL in sysexits.h
	maxStderr  = 4096
)

// Command returns a Source that runs the program at path, with the block hash as its only argument and an empty
// environment. Exit code 75 means [ErrNotYet].
func Command(path string) Source {
	return func(ctx context.Context, block chainhash.Hash) (pool.Shares, error) {
		cmd := process.Command(ctx, path, block.String())
		stdout := &headWriter{max: maxAnswer}
		stderr := &tailWriter{}
		cmd.Stdout, cmd.Stderr = stdout, stderr
		err := cmd.Run()

		exit, _ := errors.AsType[*exec.ExitError](err)
		switch {
		case ctx.Err() != nil:
			return pool.Shares{}, timedOut(ctx)
		case stdout.full:
			return pool.Shares{}, tooLarge()
		case exit != nil && exit.ExitCode() == exitNotYet:
			return pool.Shares{}, fmt.Errorf("%w%s", ErrNotYet, stderr.line())
		case err != nil:
			return pool.Shares{}, hint.Add(fmt.Errorf("%s failed: %w%s", path, err, stderr.line()),
				"run it manually with the argument %v", block)
		}
		return sharesOf(ctx, block, stdout.kept)
	}
}

// A headWriter buffers up to max bytes and fails if given more.
type headWriter struct {
	kept []byte
	max  int
	full bool
}

func (h *headWriter) Write(p []byte) (int, error) {
	if len(h.kept)+len(p) > h.max {
		h.full = true
		return 0, io.ErrShortWrite
	}
	h.kept = append(h.kept, p...)
	return len(p), nil
}

// A tailWriter keeps the last maxStderr bytes.
type tailWriter struct{ kept []byte }

func (t *tailWriter) Write(p []byte) (int, error) {
	kept := append(t.kept, p[max(0, len(p)-maxStderr):]...)
	t.kept = append(t.kept[:0], kept[max(0, len(kept)-maxStderr):]...)
	return len(p), nil
}

// line returns the last line, formatted for appending to an error message.
func (t *tailWriter) line() string {
	lines := strings.Split(strings.TrimSpace(string(t.kept)), "\n")
	last := lines[len(lines)-1]
	if last == "" {
		return ""
	}
	return fmt.Sprintf(": %q", last[:min(len(last), 200)])
}

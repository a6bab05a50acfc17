package poolnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/process"

	"github.com/btcsuite/btcd/chainhash/v2"
)

const (
	commandLimit = time.Minute
	exitNotYet   = 75 // EX_TEMPFAIL of sysexits.h
	maxStderr    = 4096
)

// command is a program of the operator. Its only argument is the block's hash, its environment is
// empty, and it prints what Parse reads.
type command struct {
	path  string
	limit time.Duration
}

func (c command) Window(ctx context.Context, block chainhash.Hash) (Window, error) {
	limited, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	cmd := process.Command(limited, c.path, block.String())
	stdout, stderr := &head{max: maxAnswer}, &tail{}
	cmd.Stdout, cmd.Stderr = stdout, stderr
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return Window{}, ctx.Err()
	case stdout.full:
		return Window{}, tooLarge()
	case limited.Err() != nil:
		return Window{}, hint.Add(fmt.Errorf("%s took more than %v", c.path, c.limit), "let it exit with code %d while it has no answer", exitNotYet)
	case errors.As(err, &exit) && exit.ExitCode() == exitNotYet:
		return Window{}, fmt.Errorf("%w%s", ErrNotYet, stderr.line())
	case err != nil:
		return Window{}, hint.Add(fmt.Errorf("%s failed: %w%s", c.path, err, stderr.line()), "run it by hand with the argument %v", block)
	}
	return parseFor(block, stdout.kept)
}

// head keeps the beginning of an output, and ends the program that writes more.
type head struct {
	kept []byte
	max  int
	full bool
}

func (h *head) Write(p []byte) (int, error) {
	if len(h.kept)+len(p) > h.max {
		h.full = true
		return 0, io.ErrShortWrite
	}
	h.kept = append(h.kept, p...)
	return len(p), nil
}

// tail keeps the end of an output.
type tail struct{ kept []byte }

func (t *tail) Write(p []byte) (int, error) {
	kept := append(t.kept, p[max(0, len(p)-maxStderr):]...)
	t.kept = append(t.kept[:0], kept[max(0, len(kept)-maxStderr):]...)
	return len(p), nil
}

// line returns the last line, to be put behind an error.
func (t *tail) line() string {
	lines := strings.Split(strings.TrimSpace(string(t.kept)), "\n")
	last := lines[len(lines)-1]
	if last == "" {
		return ""
	}
	return fmt.Sprintf(": %q", last[:min(len(last), 200)])
}

// folder has a file for each block, HASH.json or HASH.csv.
type folder string

func (f folder) Window(_ context.Context, block chainhash.Hash) (Window, error) {
	for _, ending := range []string{".json", ".csv"} {
		name := filepath.Join(string(f), block.String()+ending)
		data, err := durable.Read(name, maxAnswer)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return Window{}, err
		}
		w, err := parseFor(block, data)
		if err != nil {
			return Window{}, fmt.Errorf("%s: %w", name, err)
		}
		return w, nil
	}
	return Window{}, fmt.Errorf("%w: no file %v.json or .csv in %s", ErrNotYet, block, string(f))
}

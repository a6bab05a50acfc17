package kit

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// Process is a program that runs until it is killed or the test ends.
type Process struct {
	Cmd  *exec.Cmd
	Log  string        // the file that receives its output
	Done chan struct{} // closed when it exits
}

// Start runs cmd and appends its output to the file log. If start isn't nil, it's used to start cmd.
func Start(t testing.TB, log string, cmd *exec.Cmd, start func(*exec.Cmd) error) *Process {
	t.Helper()
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()

	if start == nil {
		start = (*exec.Cmd).Start
	}
	p := &Process{Cmd: cmd, Log: log, Done: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = out, out
	if err := start(cmd); err != nil {
		t.Fatalf("start %s: %v", filepath.Base(cmd.Path), err)
	}

	go func() {
		_ = cmd.Wait() // callers read the result from ProcessState
		close(p.Done)
	}()
	t.Cleanup(func() {
		p.Kill(t)
		if t.Failed() {
			t.Logf("end of %s:\n%s", log, Tail(log, 15))
		}
	})
	return p
}

// Kill stops the process with SIGKILL if it's still running.
func (p *Process) Kill(t testing.TB) {
	t.Helper()
	if err := p.Cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("kill: %v", err)
	}
	<-p.Done
}

// Terminate sends SIGTERM to the process and returns its exit code.
func (p *Process) Terminate(t testing.TB) int {
	t.Helper()
	// The process may have exited already.
	if err := p.Cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Fatalf("terminate: %v", err)
	}
	select {
	case <-p.Done:
	case <-time.After(WaitTimeout):
		t.Fatal("the process did not exit after SIGTERM")
	}
	return p.Cmd.ProcessState.ExitCode()
}

// Running reports whether the process is still running.
func (p *Process) Running() bool {
	select {
	case <-p.Done:
		return false
	default:
		return true
	}
}

// Tail returns the last lines of a file.
func Tail(file string, lines int) []byte {
	text, err := os.ReadFile(file)
	if err != nil {
		return []byte(err.Error())
	}
	all := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	return bytes.Join(all[max(0, len(all)-lines):], []byte("\n"))
}

//go:build unix

package process

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
)

// killGroup makes the end of a command's context kill its whole process group. A shell that is killed alone leaves
// its children behind.
func killGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error {
		err := cmd.Process.Kill()
		if err == nil {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // fails if the command was alone
		}
		return err
	}
}

// ReapOrphans collects the exit status of orphaned processes until ctx ends. It returns at once unless this process
// has ID 1, as in a container without an init program. There the kernel makes it the parent of every orphan, and
// each orphan would stay a zombie until the container has no process IDs left.
func ReapOrphans(ctx context.Context) {
	if os.Getpid() != 1 {
		return
	}

	exited := make(chan os.Signal, 1)
	signal.Notify(exited, syscall.SIGCHLD)
	defer signal.Stop(exited)
	for {
		reap()
		select {
		case <-exited:
		case <-ctx.Done():
			return
		}
	}
}

// reap tries each process of the container. Waiting for "any child" would take the exit status away from a Cmd.
func reap() {
	entries, _ := os.ReadDir("/proc") // after an error, the next signal brings another attempt
	children.Lock()
	defer children.Unlock()
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil && !children.pids[pid] {
			_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil) // fails for processes that are not our children
		}
	}
}

// openFileLimit returns how many files this process may open. Go has already raised the soft limit to the hard one.
func openFileLimit() (limit uint64, ok bool) {
	var l syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l)
	return uint64(l.Cur), err == nil //nolint:unconvert // the type differs by system
}

// FailBackgroundReads makes a read from the terminal fail in a background job. By default it would suspend the job.
func FailBackgroundReads() { signal.Ignore(syscall.SIGTTIN) }

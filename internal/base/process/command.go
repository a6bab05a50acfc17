package process

import (
	"context"
	"os/exec"
	"sync"
	"time"
)

// children holds the IDs of the processes that a Cmd waits for. ReapOrphans must leave their exit status alone.
var children = struct {
	sync.Mutex
	pids map[int]bool
}{pids: make(map[int]bool)}

// Cmd is a program of the operator. A daemon must start all its children through Cmd, with Run or with Start and
// Wait, because ReapOrphans collects every other child.
type Cmd struct{ *exec.Cmd }

// Command prepares a program. Its environment is empty, so that nothing of the daemon's leaks into it. When ctx
// ends, the program is killed together with the processes that it started.
func Command(ctx context.Context, name string, args ...string) Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = []string{}
	cmd.WaitDelay = time.Second // a grandchild may hold the pipe open
	killGroup(cmd)
	return Cmd{cmd}
}

// Start is exec.Cmd.Start.
func (c Cmd) Start() error {
	children.Lock()
	defer children.Unlock()
	if err := c.Cmd.Start(); err != nil {
		return err
	}
	children.pids[c.Process.Pid] = true
	return nil
}

// Wait is exec.Cmd.Wait, after a successful Start.
func (c Cmd) Wait() error {
	err := c.Cmd.Wait()
	children.Lock()
	defer children.Unlock()
	delete(children.pids, c.Process.Pid)
	return err
}

// Run is exec.Cmd.Run.
func (c Cmd) Run() error {
	if err := c.Start(); err != nil {
		return err
	}
	return c.Wait()
}

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestAbortPrintsStacksWithoutArgumentsOrRegisters(t *testing.T) {
	t.Parallel()
	numbers := regexp.MustCompile(`(?m)^(\S.*\(.*0x.*\)|\w+ +0x\w+)$`)
	for _, signal := range []syscall.Signal{syscall.SIGQUIT, syscall.SIGABRT} {
		d := deploy(t)
		p := d.start(d.command("frostfed", "run"))
		d.awaitState("READY=1")

		must.Do(t, p.Cmd.Process.Signal(signal))
		<-p.Done

		log := string(must.Get(os.ReadFile(filepath.Join(d.root, "log"))))
		if code := p.Cmd.ProcessState.ExitCode(); code != 2 {
			t.Errorf("%v: exit code = %d, want 2", signal, code)
		}
		if !strings.Contains(log, "daemon.Run(...)") {
			t.Errorf("%v: the log doesn't have the daemon's stack:\n%s", signal, log)
		}
		if line := numbers.FindString(log); line != "" {
			t.Errorf("%v: the log has %q, want no arguments or registers", signal, line)
		}
	}
}

// The kernel gives the files of a process that can't be inspected to root's user and group.
func TestDaemonHidesItsMemory(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	cmd := d.command("frostfed", "run")
	if os.Getuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: 65534}}
	}
	p := d.start(cmd)
	d.awaitState("READY=1")

	process := must.Get(os.Stat(fmt.Sprintf("/proc/%d", p.Cmd.Process.Pid))).Sys().(*syscall.Stat_t)
	memory := must.Get(os.Stat(fmt.Sprintf("/proc/%d/mem", p.Cmd.Process.Pid))).Sys().(*syscall.Stat_t)
	if memory.Uid == process.Uid && memory.Gid == process.Gid {
		t.Errorf("the daemon's memory belongs to its own user and group, %d:%d", memory.Uid, memory.Gid)
	}
	d.stop(p)
}

func TestDaemonReportsVariablesThatHaveNoEffect(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	for _, command := range []string{"run", "doctor", "doctor --preflight", "admin config", "relay"} {
		cmd := d.command("frostfed", strings.Fields(command)...)
		cmd.Env = append(cmd.Env, "FROSTFED_POLICY_SPEND_LIMIT=1btc", "FROSTFED_LISTEN=127.0.0.1:0")
		got := d.finish(cmd)
		if got.code == cli.ExitOK || !strings.Contains(got.stdout, "$FROSTFED_POLICY_SPEND_LIMIT has no effect") {
			t.Errorf("%s exited with %d, want it to refuse the variable:\n%s", command, got.code, got.stdout)
		}
	}

	d.env = append(d.env, "FROSTFED_CHAINURL=http://127.0.0.1:1")
	p := d.start(d.command("frostfed", "run"))
	d.awaitLog("$FROSTFED_CHAINURL has no effect")
	d.awaitState("READY=1")
	d.stop(p)
}

package wan

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

// raisePriority gives this process priority over the daemons. It carries all packets, and busy daemons must not slow
// down the network between them. This requires root.
func raisePriority() {
	threads, err := os.ReadDir("/proc/self/task") // later threads inherit the priority
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		err = syscall.Setpriority(syscall.PRIO_PROCESS, id, -20)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "busy daemons may delay packets, because the priority cannot be raised:", err)
	}
}

// startOrdinary starts a command on a host, without this process's raised priority.
func startOrdinary(host *natlab.Node, cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a group's priority applies to all its threads
	err := host.Start(cmd)
	if err == nil {
		_ = syscall.Setpriority(syscall.PRIO_PGRP, cmd.Process.Pid, 0) // fails only if there is nothing to undo
	}
	return err
}

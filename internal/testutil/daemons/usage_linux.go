package daemons

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// CPUTime returns the CPU time that the running process has used, with a resolution of 10 ms.
func (m *Member) CPUTime() time.Duration {
	const user, system = 11, 12 // field positions after the process name
	ticks := m.readProc("stat", ") ", user) + m.readProc("stat", ") ", system)
	return time.Duration(ticks) * 10 * time.Millisecond
}

// Memory returns a field from the running process's /proc/PID/status in bytes, such as VmHWM (peak resident memory).
func (m *Member) Memory(field string) int { return 1024 * m.readProc("status", field+":", 0) }

// readProc returns the number at the given position after a marker, in one of the running process's /proc files.
func (m *Member) readProc(file, marker string, place int) int {
	m.t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", m.Process.Cmd.Process.Pid, file))
	_, rest, ok := strings.Cut(string(text), marker)
	if !ok {
		m.t.Fatalf("the %s of %s is missing %q: %v", file, m.Name, marker, err)
	}
	number, err := strconv.Atoi(strings.Fields(rest)[place])
	if err != nil {
		m.t.Fatal(err)
	}
	return number
}

package kit

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// OpenTerminal returns both ends of a new pseudo-terminal, which are closed when the test ends. The test types into
// user and reads the screen from it, and the program gets terminal.
func OpenTerminal(t *testing.T) (user, terminal *os.File) {
	t.Helper()
	user, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("needs pseudo-terminals: %v", err)
	}
	t.Cleanup(func() { user.Close() }) // This also wakes any goroutine that is still reading from terminal.

	number, err := unix.IoctlGetInt(int(user.Fd()), unix.TIOCGPTN)
	must.Do(t, err)
	must.Succeed(t, "unlock the terminal", unix.IoctlSetPointerInt(int(user.Fd()), unix.TIOCSPTLCK, 0))

	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must.Do(t, err)
	t.Cleanup(func() { terminal.Close() })
	return user, terminal
}

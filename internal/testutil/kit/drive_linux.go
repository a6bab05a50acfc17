package kit

import (
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// HungDrive returns a directory in which every operation blocks, like an NFS mount whose server is down. The path only
// works in this process. If the test is still running after WaitTimeout, it fails and the blocked operations return.
//
// The test is skipped below level ci, or without permission to mount a FUSE file system.
func HungDrive(t *testing.T) string {
	t.Helper()
	level.Need(t, level.CI)

	// The kernel waits for replies on this device, and we never send any.
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Skipf("needs /dev/fuse: %v", err)
	}
	device := os.NewFile(uintptr(fd), "fuse")
	t.Cleanup(func() { device.Close() })

	dir := t.TempDir()
	options := fmt.Sprintf("fd=%d,rootmode=40000,user_id=%d,group_id=%d", fd, os.Getuid(), os.Getgid())
	if err := unix.Mount("hung", dir, "fuse", 0, options); err != nil {
		t.Skipf("needs permission to mount: %v", err)
	}

	// Keep a descriptor and detach the mount, so that it can't block other programs or outlive a crashed test.
	// Never close it: abandoned operations resume after the test, and could write elsewhere if the number were reused.
	root, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
	must.Do(t, unix.Unmount(dir, unix.MNT_DETACH))
	must.Do(t, err)

	watchdog := time.AfterFunc(WaitTimeout, func() {
		t.Error("still blocked on the hung drive")
		device.Close()
	})
	t.Cleanup(func() { watchdog.Stop() })
	return fmt.Sprintf("/proc/self/fd/%d", root)
}

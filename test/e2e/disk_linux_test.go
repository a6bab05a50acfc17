package e2e

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// inNamespaces reruns the calling test as the first process in new mount and PID namespaces, and calls body there. No
// matter how that process exits, the kernel kills its daemons and releases its mounts and loop devices.
func inNamespaces(t *testing.T, body func(*testing.T)) {
	const variable = "FROSTFED_E2E_PROGRAM"
	if path := os.Getenv(variable); path != "" {
		program = func() (string, error) { return path, nil }
		body(t)
		return
	}
	t.Parallel()
	path, err := program()
	must.Do(t, err)
	cmd := exec.Command("/proc/self/exe", "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"="+path)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL,
	}
	runtime.LockOSThread() // the kernel sends Pdeathsig when the thread exits
	defer runtime.UnlockOSThread()
	output, err := cmd.CombinedOutput()
	output = bytes.ReplaceAll(output, []byte("\n"), []byte("\n| ")) // so that tools don't mistake it for ours
	switch {
	case errors.Is(err, os.ErrPermission):
		t.Skipf("only root can make namespaces and mounts: %v", err)
	case err != nil:
		t.Fatalf("%v: %s", err, output)
	case !bytes.Contains(output, []byte("--- PASS")):
		t.Skipf("%s", output)
	}
	t.Logf("%s", output)
}

// A disk is an ext4 file system in a sparse file, mounted at dir. Only use it within inNamespaces.
type disk struct {
	t   *testing.T
	dir string
}

// newDisk creates the empty directory dir on its own disk. It skips the test if the machine doesn't support that.
func newDisk(t *testing.T, dir string) disk {
	t.Helper()
	_, noProgram := exec.LookPath("mkfs.ext4")
	_, noDevice := os.Stat("/dev/loop-control")
	if err := errors.Join(noProgram, noDevice); err != nil {
		t.Skipf("needs e2fsprogs and loop devices: %v", err)
	}
	d := disk{t, dir}
	must.Do(t, os.Mkdir(dir, 0o700))
	d.run("mkfs.ext4", "-q", "-E", "lazy_journal_init", dir+".img", "4G")
	d.mount()
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }) // so that TestMain can delete the directory
	must.Do(t, errors.Join(os.Remove(filepath.Join(dir, "lost+found")), os.Chmod(dir, 0o700)))
	return d
}

func (d disk) run(name string, args ...string) {
	d.t.Helper()
	if output, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s: %v: %s", name, err, output)
	}
}

// mount disables the flushes that let ext4 hide a missing fsync: on rename, and every five seconds.
func (d disk) mount() {
	d.t.Helper()
	d.run("mount", "-t", "ext4", "-o", "loop,noauto_da_alloc,commit=600,noinit_itable", d.dir+".img", d.dir)
}

// cut shuts down the file system without flushing its data or journal. Just before that, it writes a file for restore
// to check.
func (d disk) cut() {
	d.t.Helper()
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	file, err := os.Create(filepath.Join(d.dir, "unsynced"))
	must.Do(d.t, err)
	defer file.Close()
	var inside, outside unix.Stat_t
	_, err = file.WriteString("unsynced")
	must.Do(d.t, errors.Join(err, unix.Fstat(int(file.Fd()), &inside), unix.Stat(filepath.Dir(d.dir), &outside)))
	if inside.Dev == outside.Dev {
		d.t.Fatalf("%s is not mounted, so a cut would shut down the machine's own file system", d.dir)
	}
	must.Do(d.t, unix.IoctlSetPointerInt(int(file.Fd()), shutdown, noLogFlush))
}

// restore remounts the disk after a cut, and reports whether the cut lost its unsynced write.
func (d disk) restore() (isLost bool) {
	d.t.Helper()
	kit.Eventually(d.t, "the disk is unmounted", func(context.Context) error { return unix.Unmount(d.dir, 0) })
	d.mount()
	text, _ := os.ReadFile(filepath.Join(d.dir, "unsynced")) // the whole file may be lost
	return string(text) != "unsynced"
}

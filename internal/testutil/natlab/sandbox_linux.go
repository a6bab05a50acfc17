package natlab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// ErrUnsupported means that this machine can't run a lab.
var ErrUnsupported = errors.New("needs root or user namespaces, iproute2, nftables and /dev/net/tun")

// insideEnv marks the process running in the sandbox.
const insideEnv = "FROSTFED_NATLAB_INSIDE"

// Inside reports whether this process is the one in the sandbox.
func Inside() bool { return os.Getenv(insideEnv) != "" }

// Supported returns an error wrapping ErrUnsupported unless this machine can create a sandbox and build a lab in it.
func Supported() error {
	runtime.LockOSThread() // see Sandbox
	defer runtime.UnlockOSThread()
	_, err := sandboxed("trial").Output()
	if err == nil {
		return nil
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = errors.New(firstLine(exit.Stderr))
	}
	return fmt.Errorf("%w: %w", ErrUnsupported, err)
}

// Sandbox re-executes this binary as the first process in new mount, network and PID namespaces, with the same
// arguments and the extra variables in env. It returns that process's exit code. When either process exits, the kernel
// kills everything in the sandbox and removes its interfaces and rules. Users other than root also need a user
// namespace.
func Sandbox(env ...string) (code int, err error) {
	// The kernel sends the parent-death signal when the thread that started the process exits.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd := sandboxed("run", os.Args[1:]...)
	cmd.Env = append(cmd.Env, env...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	err = cmd.Run()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return max(exit.ExitCode(), 1), nil
	}
	return 0, err
}

func sandboxed(purpose string, args ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.Env = append(os.Environ(), insideEnv+"="+purpose, "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWNET,
		Pdeathsig:  syscall.SIGKILL,
	}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return cmd
}

// Prepare must be the first call inside the sandbox. During Supported's trial run, it doesn't return.
func Prepare() error {
	err := prepare()
	if os.Getenv(insideEnv) != "trial" {
		return err
	}
	if err == nil {
		err = try()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
	return nil
}

func prepare() error {
	for _, m := range []struct {
		source, target, kind string
		flags                uintptr
	}{
		{"none", "/", "", unix.MS_REC | unix.MS_PRIVATE}, // keeps the following mounts private to this namespace
		{"proc", "/proc", "proc", 0},
		{"tmpfs", "/run", "tmpfs", 0}, // iproute2 keeps namespace names there
	} {
		if err := unix.Mount(m.source, m.target, m.kind, m.flags, ""); err != nil {
			return fmt.Errorf("mount %s: %w", m.target, err)
		}
	}
	return nil
}

// try builds a minimal lab that uses every required kernel feature.
func try() error {
	for _, tool := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			return err
		}
	}
	lab, err := New("trial", 0, Site{"a", Symmetric, Symmetric}, Site{"b", FullCone, FullCone})
	if err != nil {
		return err
	}
	return lab.Close()
}

func firstLine(text []byte) string {
	line, _, _ := strings.Cut(string(text), "\n")
	return line
}

//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/test/kit"
)

// inContainer returns a command that runs the shell script as process 1 of new namespaces, in d.root.
func (d *deployed) inContainer(script string) *exec.Cmd {
	d.t.Helper()
	if !canMount() {
		d.t.Skip("only root can make namespaces and mounts")
	}
	cmd := d.command("sh", "-ec", script)
	cmd.Dir = d.root
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	return cmd
}

// pod sets up what Kubernetes gives a pod with fsGroup 2000, and starts the member as a user without a name or home.
const pod = `
mount -t proc proc /proc
chmod 755 . && chmod 666 notify
touch frostfed && mount --bind "$(command -v frostfed)" frostfed

# A Secret and a ConfigMap: read-only, owned by root, behind links.
mkdir -p mounted/..1
mv member/passphrase member/config.toml member/keys/seed.age mounted/..1
chmod 755 mounted mounted/..1 && chmod 644 mounted/..1/* && chmod 444 mounted/..1/passphrase
ln -s ..1 mounted/..data
for name in passphrase config.toml seed.age; do ln -s ..data/$name mounted/$name; done
ln -s ../mounted/config.toml member/config.toml
ln -s ../../mounted/seed.age member/keys/seed.age
mount --bind mounted mounted && mount -o remount,bind,ro mounted

# The volume, after the kubelet applied fsGroup.
chown -hR 12345:2000 member && chown 0 member && chmod -R g+rwX member && chmod 2775 member

ulimit -n 256
exec setpriv --reuid 12345 --regid 12345 --groups 2000 ./frostfed run --passphrase-file mounted/passphrase
`

func TestMemberRunsAsProcess1OfAKubernetesPod(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	start := d.inContainer(pod)
	p := d.start(d.command("frostfed", "run")) // so that the volume has a database
	d.notified("READY=1")
	d.ok("key", "new", "pool", "--wait")
	d.stop(p)

	// The policy command leaves an orphan, which ends when the test opens the pipe.
	must(t, syscall.Mkfifo(d.path("pipe"), 0o600))
	d.edit("external = []",
		`external = ['/bin/sh', '-c', 'cd member; (exec >/dev/null 2>&1; : <pipe) & echo $! >orphan']`)
	p = d.start(start)
	d.notified("READY=1")
	d.logs("other users can read the passphrase file")
	d.logs("the limit of open files is 256")

	// This fails if the reaper takes the command's exit status.
	d.ok("sign", "--key", "pool", "--message", "hello", "--wait")
	orphan, err := os.ReadFile(d.path("orphan"))
	must(t, err)
	entry := fmt.Sprintf("/proc/%d/root/proc/%s", p.Cmd.Process.Pid, strings.TrimSpace(string(orphan)))
	_, err = os.Stat(entry)
	must(t, err)
	d.write("pipe", "")
	kit.Eventually(t, "the orphan is collected", func(context.Context) error {
		if stat, err := os.ReadFile(filepath.Join(entry, "stat")); err == nil {
			return fmt.Errorf("it is still there: %.20s", stat)
		}
		return nil
	})

	// The kubelet updates a ConfigMap by replacing the link ..data.
	swap := d.command("sh", "-ec", `cp -a ..1 ..2; sed -i 's/^fee_max = 500/fee_max = 50/' ..2/config.toml
		ln -s ..2 ..next; mv -T ..next ..data; rm -r ..1`)
	swap.Dir = filepath.Join(d.root, "mounted")
	must(t, swap.Run())
	must(t, p.Cmd.Process.Signal(syscall.SIGHUP))
	d.logs(`"applied":["policy.fee_max"]`)
	d.stop(p)
}

// withMemoryLimit runs frostfed where /proc describes a cgroup with a memory limit. The kernel does not enforce it.
func (d *deployed) withMemoryLimit(mib int, args string) *exec.Cmd {
	d.t.Helper()
	return d.inContainer(fmt.Sprintf(`
		mkdir -p cgroup && echo %d >cgroup/memory.max
		mount -t tmpfs tmpfs /proc && mkdir /proc/self && echo 0::/ >/proc/self/cgroup
		echo "1 0 0:1 / $PWD/cgroup rw - cgroup2 cgroup2 rw" >/proc/self/mountinfo
		exec frostfed %s`, mib<<20, args))
}

func TestMemoryLimitOfTheContainerIsRespected(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	for _, c := range []struct {
		mib        int
		args, want string
	}{
		{256, "init --dir bob --name bob --network regtest", "takes 288 MiB of memory, and the limit is 256 MiB"},
		{32, "run", "seed.age takes 33 MiB of memory, and the limit is 32 MiB"},
	} {
		if code, out := d.finish(d.withMemoryLimit(c.mib, c.args)); code == 0 || !strings.Contains(out, c.want) {
			t.Errorf("%s within %d MiB: exit code %d and %q, want a refusal with %q", c.args, c.mib, code, out, c.want)
		}
	}
	p := d.start(d.withMemoryLimit(200, "run"))
	d.notified("READY=1")
	d.logs(`"soft_limit_mib":180`)
	d.logs("the memory limit is 200 MiB")
	d.stop(p)
}

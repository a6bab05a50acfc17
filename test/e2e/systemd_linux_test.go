package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestSystemd follows the guides with the Debian package and its units. Alice's machine is a container that shares our
// network, so Bob and the Bitcoin node are ordinary processes. It downloads Debian from the mirror that apt uses.
func TestSystemd(t *testing.T) {
	level.Need(t, level.Long)
	for _, tool := range []string{"debootstrap", "systemd-nspawn", "pgrep"} {
		if _, err := exec.LookPath(tool); err != nil || os.Geteuid() != 0 {
			t.Skipf("needs root and %s", tool)
		}
	}
	f := newFederation(t)
	f.add("bob")
	bob := f.Members[0]
	alice := newMachine(t)
	alice.boot()
	metrics, mirror := kit.FreeAddress(t), kit.FreeAddress(t)

	t.Log("install")
	install := "(cd ~/dist; " + example(t, "install.md", `sudo apt install .*?deb`)
	alice.run(install + ")")
	alice.want("dpkg-query --show frostfed", "~dev.")
	alice.run("test -r /usr/share/doc/frostfed/docs/operations/recover_keys.py")
	alice.run("echo a long passphrase | " + example(t, "install.md", `sudo install .*?/passphrase`))
	password := strings.TrimSpace(string(readFile(t, f.Node.PasswordFile())))
	alice.run("echo " + password + " | " + example(t, "install.md", `sudo install -m 640[^\n]*/rpc`))
	alice.run(example(t, "install.md", `sudo install -d [^\n]*`))
	alice.write("/home/alice/.bashrc", example(t, "install.md", `frostfed\(\) \{[^}]*\}`)+"\ncd /srv/frostfed")
	alice.run(example(t, "install.md", `frostfed init .*?/rpc`) + " --work-factor 10 --listen " + freeMultiaddr(t) +
		" --network regtest --chain-url http://" + f.Node.Addr + " --chain-user " + kit.RPCUser)

	const start = "frostfed run"
	startHint := example(t, "install.md", `sudo systemctl .*?frostfed`)
	alice.write("/srv/frostfed/bob.card", bob.Run("admin", "card"))
	alice.run(example(t, "setup-options.md", `frostfed admin card [^\n]*`))
	alice.want("frostfed create --name pool --pool --yes --cards *.card", "Next: "+startHint)
	alice.run(example(t, "setup-options.md", `sudo cat [^\n]*`))
	charter := filepath.Join(f.dir, "charter.toml")
	must.Do(t, os.WriteFile(charter, []byte(alice.run("cat charter.toml")), 0o600))
	bob.Run("create", "--charter", charter, "--yes")

	t.Log("start while the backup drive is away")
	alice.run("sudo mkdir -p /mnt/nas /media/usb /etc/systemd/system/frostfed.service.d")
	alice.run("sudo install -d -o frostfed /srv/pool")
	alice.write("/etc/systemd/system/frostfed.service.d/override.conf",
		example(t, "service.md", `\[Service\]\s+ReadWritePaths=\S+`)+" /srv/pool\n")
	alice.write("/usr/local/bin/approve.js", `console.log('{"allow": true}')`)
	jitless := example(t, "service.md", `--jitless`)
	alice.configure(example(t, "install.md", `recovery_copy = ".*?"`),
		`metrics = "`+metrics+`"`, `pool.public = "`+mirror+`"`, `pool.public_dir = "/srv/pool"`,
		`policy.validator = ["/usr/bin/node", "`+jitless+`", "/usr/local/bin/approve.js"]`)
	alice.run("sudo systemctl daemon-reload; " + start)
	bob.Start()
	alice.await("curl -f http://" + metrics + "/readyz")
	alice.run("test -r " + example(t, "monitoring.md", `/\S+/alerts.yml`) + "; sudo systemctl reload frostfed")
	alice.run("! sudo journalctl -u frostfed | grep 'other users can read /run/credentials'")

	t.Log("plug the drive in, then replace it with an empty one")
	const plugIn = "sudo mount -t tmpfs drive /mnt/nas; sudo install -d -o frostfed /mnt/nas/frostfed"
	const hasCopy = "sudo cmp /var/lib/frostfed/member/recovery.json /mnt/nas/frostfed/recovery.json"
	alice.run(plugIn)
	alice.await(hasCopy)
	alice.run("sudo systemctl restart frostfed; sudo umount /mnt/nas; " + plugIn)
	alice.await(hasCopy)

	t.Log("sign with a validator")
	alice.run("frostfed key create invoices --suite ed25519")
	bob.Run("key", "create", "invoices", "--suite", "ed25519", "--wait")
	bob.Run("sign", "message", "invoice 42", "--key", "invoices")

	t.Log("rotate the approval log")
	alice.run(example(t, "monitoring.md", `sudo logrotate .*?/frostfed`))
	bob.Run("sign", "message", "invoice 43", "--key", "invoices")
	alice.want("sudo sh -c 'cat /var/lib/frostfed/member/approvals.jsonl-*' | wc -l", "1")
	alice.want("sudo cat /var/lib/frostfed/member/approvals.jsonl | wc -l", "1")

	t.Log("publish the pool's files, and copy them to a watchtower")
	address := strings.TrimSpace(bob.Run("pool", "address"))
	alice.await("frostfed verify balance " + address + " --mirror /srv/pool --federation " + federationID(bob))
	alice.run("find /srv/pool -type f -exec cat {} + >/dev/null") // as a web server's user would
	watchtower := kit.FreeAddress(t)
	flags := strings.NewReplacer("ID", federationID(bob), "ADDRESS", address, "127.0.0.1:9483", watchtower,
		"user watchtower", "user "+kit.RPCUser+" --chain-url http://"+f.Node.Addr,
		"https://alice.example", "http://"+mirror, "https://watchtower.example", "http://"+watchtower)
	unclosed := flags.Replace(example(t, "watchtower.md", `FLAGS="[^"]*`))
	alice.write("/etc/frostfed/watchtower.env", unclosed+` --network regtest"`)
	alice.write("/etc/frostfed/watchtower-password", password)
	alice.run("sudo chmod 600 /etc/frostfed/watchtower{.env,-password}")
	alice.run(example(t, "watchtower.md", `sudo systemctl enable --now [\w-]+`))
	alice.await("curl -f http://" + watchtower + "/health")

	t.Log("back up, upgrade and restart")
	giveDrive := example(t, "service.md", `sudo chown [^\n]*?/media/usb`)
	alice.run(giveDrive)
	alice.run(example(t, "backup.md", `frostfed backup create \S+`) + " --work-factor 10")
	const mainPID = "systemctl show --property MainPID frostfed"
	before := alice.run(mainPID)
	alice.run(install + " --reinstall --yes)")
	alice.run("sudo needrestart -r a") // as Ubuntu does after every installation
	alice.want(mainPID, before)
	alice.want(example(t, "upgrade.md", `frostfed doctor --preflight`), "decrypt the master seed")
	alice.run(example(t, "upgrade.md", `sudo systemctl restart frostfed`))
	alice.run("frostfed admin stop; " + start + "; frostfed admin stop")
	alice.want("! frostfed status 2>&1", startHint)

	t.Log("restore")
	alice.run(example(t, "recover.md", `sudo mv [^\n]*`))
	restore := example(t, "recover.md", `frostfed backup restore [^\n]*`) + " --work-factor 10"
	alice.run("sudo chown root: /media/usb/alice.backup")
	alice.want("! "+restore+" 2>&1", "use a copy")
	alice.run(giveDrive + "; " + restore)
	alice.write("/srv/frostfed/fresh-invitation.txt", bob.Run("member", "invite"))
	alice.want(example(t, "recover.md", `frostfed join --restored \S+`)+" --yes", startHint)
	alice.run(start)
	alice.await(example(t, "recover.md", `frostfed admin resume`) + " --yes")
	alice.await("curl -f http://" + metrics + "/readyz")

	t.Log("reboot without the drive, and pay")
	alice.shutDown()
	alice.boot()
	alice.await("curl -f http://" + metrics + "/readyz http://" + watchtower + "/health --fail-early")
	f.Fund(1)
	payout := fmt.Sprintf("payout create --id rent --to %s --amount %dsat", daemons.Payee("rent"), daemons.PayeeAmount)
	alice.await("frostfed " + payout)
	bob.Run(strings.Fields(payout)...)
	f.Confirm("rent")
	alice.await("frostfed payout show rent | grep -E '^state +confirmed'")

	t.Log("remove the package")
	alice.run("sudo dpkg -r frostfed; sudo test -e /var/lib/frostfed/member/keys/seed.age")
	alice.run("! systemctl is-active frostfed frostfed-watchtower")
}

func federationID(m *daemons.Member) string {
	return must.Get(datadir.Dir(m.Dir).Charter()).ID().String()
}

// example returns the first text in a guide that matches a pattern, in which a dot also matches a newline.
func example(t *testing.T, page, pattern string) string {
	t.Helper()
	text := regexp.MustCompile("(?s)" + pattern).Find(readFile(t, filepath.Join(guides, page)))
	if text == nil {
		t.Fatalf("nothing in %s matches %s", page, pattern)
	}
	return string(text)
}

// A machine is a minimal Debian system with systemd. Its operator, alice, has a private home directory and sudo.
type machine struct {
	t      *testing.T
	root   string
	nspawn *kit.Process
}

// newMachine installs the Debian release that we're running on, and builds the package in a clone with any uncommitted
// changes. It puts the result in Alice's home directory.
func newMachine(t *testing.T) *machine {
	m := &machine{t: t, root: filepath.Join(t.TempDir(), "root")}
	const script = `
		. /etc/os-release
		mirror=$(apt-get update --print-uris | sed -n "s|^'\(.*/debian\)/dists/.*|\1|p" | sort -u | head -n 1)
		packages=systemd-sysv,dbus,sudo,curl,nodejs,logrotate,needrestart
		debootstrap --variant=minbase --include=$packages $VERSION_CODENAME "$ROOT" $mirror
		chroot "$ROOT" useradd --create-home --key HOME_MODE=0700 alice
		echo 'alice ALL=(ALL) NOPASSWD: ALL' >"$ROOT/etc/sudoers.d/alice"
		echo "127.0.0.1 localhost $(uname -n)" >"$ROOT/etc/hosts"

		git clone --quiet . "$CLONE"
		git diff --binary HEAD | git -C "$CLONE" apply --allow-empty
		cd "$CLONE"
		eval "$BUILD"
		cp -r . "$ROOT/home/alice/dist"`
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(),
		"ROOT="+m.root, "CLONE="+t.TempDir(), "BUILD="+example(t, "install.md", `make package && cd \w+`))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("install Debian and build the package: %v\n%s", err, out)
	}
	return m
}

func (m *machine) boot() {
	m.t.Helper()
	args := []string{"--boot", "--directory", m.root, "--register=no", "--console=passive", "--link-journal=no",
		"--machine", fmt.Sprint("frostfed-test-", os.Getpid()), "--hostname", must.Get(os.Hostname())}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		args = append(args, "--keep-unit") // there's no systemd here to create a scope
	}
	m.nspawn = kit.Start(m.t, m.root+".log", exec.Command("systemd-nspawn", args...), nil)
	m.t.Cleanup(m.shutDown) // Killing systemd-nspawn would leave the container running.
	m.await("systemctl is-active basic.target dbus.socket")
}

func (m *machine) shutDown() {
	if !m.nspawn.Running() {
		return
	}
	if m.t.Failed() {
		journal, _ := m.try(context.Background(), "sudo journalctl -n 40 -u 'frostfed*'") // the test has already failed
		m.t.Log(journal)
	}
	m.nspawn.Terminate(m.t)
}

// try runs a command in Alice's shell, and returns its stdout.
func (m *machine) try(ctx context.Context, command string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, kit.WaitTimeout)
	defer cancel()
	systemd, err := exec.CommandContext(ctx, "pgrep", "-xP", strconv.Itoa(m.nspawn.Cmd.Process.Pid), "systemd").Output()
	if err != nil {
		return "", fmt.Errorf("find the container's systemd: %w", err)
	}

	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "nsenter", "--all", "--target", strings.TrimSpace(string(systemd)),
		"runuser", "-u", "alice", "--", "bash", "-ec", "cd; . .bashrc; "+command)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin"}
	cmd.Stderr = &stderr
	cmd.WaitDelay = kit.WaitTimeout
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", command, err, out, &stderr)
	}
	return string(out), nil
}

// run is like try, but the command must succeed.
func (m *machine) run(command string) string {
	m.t.Helper()
	out, err := m.try(m.t.Context(), command)
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

// want is like run, but the output must contain text.
func (m *machine) want(command, text string) {
	m.t.Helper()
	if out := m.run(command); !strings.Contains(out, text) {
		m.t.Fatalf("%s printed:\n%swant %q", command, out, text)
	}
}

// await repeats a command until it succeeds.
func (m *machine) await(command string) {
	m.t.Helper()
	kit.Eventually(m.t, command, func(ctx context.Context) error {
		_, err := m.try(ctx, command)
		return err
	})
}

func (m *machine) write(path, text string) {
	m.t.Helper()
	must.Do(m.t, os.WriteFile(filepath.Join(m.root, path), []byte(text), 0o644))
}

// configure replaces or adds lines in config.toml.
func (m *machine) configure(settings ...string) {
	m.t.Helper()
	for _, setting := range settings {
		key, _, _ := strings.Cut(setting, " ")
		m.run(fmt.Sprintf("sudo sed -i -e '1i %s' -e '/^%s =/d' /var/lib/frostfed/member/config.toml", setting, key))
	}
}

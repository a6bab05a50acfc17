package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A decider is Alice, whose decisions the test tries to undo. Before each one, she has an API token and has approved
// one of Bob's requests.
type decider struct {
	*federation
	alice, bob *daemons.Member

	reward  string // the hash of a block that pays the pool
	request string
	config  []byte // her config.toml before any decision
}

// A decision is an operator's "no". Making it may fail if the disk is full.
type decision struct {
	name  string
	make  func(d *decider) error
	holds func(d *decider) bool
}

var decisions = []decision{
	{
		name:  "revocation",
		make:  func(d *decider) error { return d.try("admin token revoke shop") },
		holds: func(d *decider) bool { return !d.prints("admin token list", `^shop .*valid`) },
	},
	{
		name: "validator change",
		make: func(d *decider) error {
			d.alice.Configure("policy.validator", `["/bin/false"]`)
			d.restart()
			return nil
		},
		holds: func(d *decider) bool { return d.prints("sign show --json "+d.request, "validator") },
	},
	{
		name: "limit change",
		make: func(d *decider) error {
			d.alice.Configure("policy.spend_limit", `"12345sat"`)
			return d.try("admin reload")
		},
		holds: func(d *decider) bool {
			return must.Get(d.alice.API.GetLimits(d.T.Context(), new(pb.GetLimitsRequest))).SpendSat == 12345
		},
	},
	{
		name:  "dispute",
		make:  func(d *decider) error { return d.try("pool correct --yes " + d.reward + " " + d.dir + "/owners.csv") },
		holds: func(d *decider) bool { return d.prints("pool rewards "+d.reward, `^alice`) },
	},
	{
		name:  "rejection",
		make:  func(d *decider) error { return d.try("proposal reject " + d.request) },
		holds: func(d *decider) bool { return d.prints("sign show --json "+d.request, "ANSWER_REFUSE") },
	},
	{
		name:  "pause",
		make:  func(d *decider) error { return d.try("admin pause") },
		holds: (*decider).isPaused,
	},
}

// TestNoRestoreUndoesADecision checks rule signer-23 for each decision and each kind of restore. The cases share a
// federation, because starting one is slow.
func TestNoRestoreUndoesADecision(t *testing.T) {
	d := newDecider(t)
	for _, decision := range decisions {
		t.Logf("%s, then a restart with a full disk", decision.name)
		d.prepare()
		d.restartWithFullDisk(decision)

		t.Logf("%s, then an undeclared rollback", decision.name)
		d.prepare()
		d.rollBack(decision)
	}

	// A declared restore is slow, and loses all decisions at once.
	for source, restore := range map[string]func(){"a backup": d.restoreBackup, "the seed": d.restoreSeed} {
		t.Logf("every decision, then a restore from %s", source)
		d.prepare()
		for _, decision := range decisions {
			d.decide(decision)
		}
		d.alice.Kill()
		restore()
		d.rejoin()
	}
}

func newDecider(t *testing.T) *decider {
	f := newFederation(t)
	f.add("alice", "bob", "carol", "dave")
	f.CreateByFiles("--pool")
	f.Start()
	f.AwaitHealth()
	d := &decider{federation: f, alice: f.Members[0], bob: f.Members[1]}
	for _, m := range f.Members[1:] {
		m.Run("key", "create", "k", "--suite", "ed25519")
	}
	d.alice.Await(`^k\b`, "key", "list")

	address := d.alice.Await(`bcrt1\w+`, "pool", "address")[0]
	var blocks []string
	must.Do(t, f.Node.Call(t.Context(), &blocks, "generatetoaddress", 1, address))
	d.reward = blocks[0]
	d.alice.Await("undecided", "pool", "rewards")
	owners := "miner,sat\n" + daemons.Payee("miner") + ",5000000000\n"
	must.Do(t, os.WriteFile(filepath.Join(f.dir, "owners.csv"), []byte(owners), 0o600))

	d.config = readFile(t, filepath.Join(d.alice.Dir, "config.toml"))
	d.alice.Run("backup", "create", d.alice.Dir+".backup", "--work-factor", "10")
	return d
}

// prepare takes back the previous decisions.
func (d *decider) prepare() {
	if path := filepath.Join(d.alice.Dir, "config.toml"); !bytes.Equal(must.Get(os.ReadFile(path)), d.config) {
		must.Do(d.T, os.WriteFile(path, d.config, 0o600))
		d.restart()
	}
	d.alice.Resume()
	d.alice.Await("", "pool", "correct", d.reward, "--withdraw")
	if !d.prints("admin token list", `^shop .*valid`) {
		d.alice.Run("admin", "token", "create", "shop", "--access", "admin")
	}

	opened := d.bob.Run("sign", "message", rand.Text(), "--key", "k", "--no-wait", "--json")
	d.request = regexp.MustCompile(`signingRequests/\w+`).FindString(opened)
	d.alice.Await("", "proposal", "approve", d.request, "--yes")
}

func (d *decider) restart() {
	d.alice.Kill()
	d.alice.Start()
	d.AwaitHealth()
}

func (d *decider) try(command string) error {
	_, err := d.alice.Try(strings.Fields(command)...)
	return err
}

func (d *decider) prints(command, pattern string) bool {
	return regexp.MustCompile("(?m)" + pattern).MatchString(d.alice.Run(strings.Fields(command)...))
}

func (d *decider) isPaused() bool {
	status, _ := d.alice.Try("status") // It exits with an error while her validator is failing.
	return regexp.MustCompile(`(?m)^paused +alice`).MatchString(status)
}

// decide makes a decision with a working disk.
func (d *decider) decide(decision decision) {
	must.Do(d.T, decision.make(d))
	kit.Eventually(d.T, "the "+decision.name+" takes effect", func(context.Context) error {
		if !decision.holds(d) {
			return errors.New("it hasn't")
		}
		return nil
	})
}

// restartWithFullDisk keeps every file from growing past the size of the token file, which leaves the database
// unwritable. The decision must survive, or else the member must come back paused.
func (d *decider) restartWithFullDisk(decision decision) {
	size := uint64(must.Get(os.Stat(filepath.Join(d.alice.Dir, "tokens.json"))).Size())
	limit := &unix.Rlimit{Cur: size, Max: size}
	must.Do(d.T, unix.Prlimit(d.alice.Process.Cmd.Process.Pid, unix.RLIMIT_FSIZE, limit, nil))

	err := decision.make(d)
	d.restart()

	mayPauseInstead := decision.name != "revocation" // A pause doesn't stop an admin token.
	if !decision.holds(d) && (!mayPauseInstead || !d.isPaused()) {
		d.T.Errorf("a restart undid the %s, which had returned %v", decision.name, err)
	}
}

// rollBack puts back a snapshot of the running member after a handover. Either a trace or a later vote exposes it.
func (d *decider) rollBack(decision decision) {
	dir := d.alice.Dir
	must.Do(d.T, d.alice.Process.Cmd.Process.Signal(syscall.SIGSTOP))
	must.Do(d.T, exec.Command("cp", "-Rp", dir, dir+".old").Run())
	must.Do(d.T, d.alice.Process.Cmd.Process.Signal(syscall.SIGCONT))
	d.decide(decision)
	d.rotate()

	d.alice.Kill()
	must.Do(d.T, errors.Join(os.Rename(dir, dir+".new"), os.Rename(dir+".old", dir)))
	d.alice.Start()

	if _, log := d.alice.Ended(); !strings.Contains(log, "old copy") {
		d.T.Errorf("after the %s, the old copy exited with:\n%s", decision.name, log)
	}
	must.Do(d.T, errors.Join(os.RemoveAll(dir), os.Rename(dir+".new", dir)))
	d.alice.Start()
	d.AwaitHealth()
}

func (d *decider) rotate() {
	d.bob.Run("key", "rotate")
	d.Members[2].Run("key", "rotate")
	d.alice.Run("key", "rotate", "--wait")
	d.AwaitHealth()
}

func (d *decider) restoreBackup() {
	must.Do(d.T, os.RemoveAll(d.alice.Dir))
	d.alice.Run("backup", "restore", d.alice.Dir+".backup", "--work-factor", "10")
}

// restoreSeed leaves only the master seed, and the files that setup wrote.
func (d *decider) restoreSeed() {
	for _, name := range []string{"state", "recovery.json", "corrections.bin", "paused.txt", "tokens.json"} {
		must.Do(d.T, os.RemoveAll(filepath.Join(d.alice.Dir, name)))
	}
	must.Do(d.T, os.WriteFile(filepath.Join(d.alice.Dir, "config.toml"), d.config, 0o600))
}

// rejoin declares a restore, and checks that Alice sees her old settings and can't sign.
func (d *decider) rejoin() {
	shown := d.alice.Run("join", "--restored", "--yes", d.bob.Await(`frostinvite1:\S+`, "member", "invite")[0])
	for _, want := range []string{"policy.validator = []", `policy.spend_limit = ""`, "open votes", "admin resume"} {
		if !strings.Contains(shown, want) {
			d.T.Errorf("join didn't mention %q:\n%s", want, shown)
		}
	}
	d.alice.Start()
	d.AwaitHealth()

	if !d.prints("status", `frostfed admin resume(.*\n)+paused +alice: "restored`) {
		d.T.Error("the status doesn't show the restore's pause and how to end it")
	}
	if err := d.try("sign message hello --key k --no-wait"); err == nil || !strings.Contains(err.Error(), "paused") {
		d.T.Errorf("signing returned %v, want an error about the pause", err)
	}
	if d.prints("admin token list", `^shop`) {
		d.T.Error("an old token is back")
	}
}

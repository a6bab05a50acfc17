package commands

// This file has the federation and the faults for the table in emergency_linux_test.go.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/process"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// An incident is a federation of four in which the payout "theft" is approved and waiting for funds. Bob has proposed
// another, and so has Alice's leaked admin token "shop". Alice runs the real daemon, in this process.
type incident struct {
	t       *testing.T
	cluster *frostfedtest.Cluster
	dir     datadir.Dir // Alice's
	token   string
	metrics string
	vars    map[string]string // for command lines, and their environment

	adversity adversity
	undo      func() // ends the adversity; nil unless it's under way

	stopDaemon func()        // returns once the daemon has exited
	exited     chan struct{} // closed when the daemon has exited

	isNodeDown  atomic.Bool
	lacksQuorum bool
}

func newIncident(t *testing.T, a adversity) *incident {
	root := must.Get(os.MkdirTemp("", "incident")) // t.TempDir is too long for a socket path
	t.Cleanup(func() { must.Do(t, os.RemoveAll(root)) })
	in := &incident{t: t, dir: datadir.Dir(filepath.Join(root, "alice")), metrics: kit.FreeAddress(t), adversity: a}
	if a.needsDisk {
		must.Do(t, os.Mkdir(in.path(), 0o700))
		must.Do(t, unix.Mount("tmpfs", in.path(), "tmpfs", 0, "mode=700,"+roomyDisk))
		t.Cleanup(func() { must.Do(t, unix.Unmount(in.path(), unix.MNT_DETACH)) })
	}

	c := newCluster(t, 4, frostfedtest.WithBitcoin(), frostfedtest.WithDir(root),
		frostfedtest.WithNames("alice", "bob", "carol", "dave"),
		frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Validator = nil })) // Requests stay open.
	in.cluster = c
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		theft := funds.PayoutOrder{PayoutID: "theft", Payees: []funds.Payee{{Address: firstPayee, Amount: 50_000}}}
		_, err := funds.WalletOf(m).Pay(ctx, theft)
		return err
	})
	proposed := in.operator("bob").run("payout create --id more --amount 1btc --to "+secondPayee, cli.ExitOK)
	in.vars = map[string]string{
		"FROSTFED_DIR":             in.path(),
		"FROSTFED_PASSPHRASE_FILE": writeInput(t, string(c.Config("alice").Passphrase)),
		"BACKUP":                   filepath.Join(root, "backup"),
		"PROPOSAL":                 in.alice().proposalOf(proposed),
	}
	in.token = strings.TrimSpace(in.run("admin token create shop --access admin").want(t, cli.ExitOK).stdout)
	opened := in.runAsShop("payout create --id stolen --amount 2btc --to " + secondPayee)
	in.vars["TOKENS_PROPOSAL"] = in.alice().proposalOf(opened)
	in.run("backup create --work-factor 10 "+filepath.Join(root, "first-backup")).want(t, cli.ExitOK)
	in.alice().until("proposal show "+in.vars["PROPOSAL"], "^proposal ")

	c.Stop("alice")
	in.configureDaemon()
	in.startDaemon()
	t.Cleanup(func() {
		in.stopDaemon()
		if in.undo != nil && a.needsDisk {
			in.undo()
		}
	})
	return in
}

func (in *incident) configureDaemon() {
	handler := chaintest.Handler(in.cluster.Regtest())
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if in.isNodeDown.Load() {
			panic(http.ErrAbortHandler)
		}
		handler.ServeHTTP(w, r)
	}))
	in.t.Cleanup(node.Close)

	file := config.Default("regtest")
	file.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	file.Chain.URL = node.URL
	file.Chain.PollSeconds = 1
	file.RecoveryCopy = in.cluster.Config("alice").RecoveryCopy
	file.API.Metrics = in.metrics
	must.Do(in.t, file.Write(in.path()))
}

// startDaemon starts Alice's daemon, and waits until it's voting.
func (in *incident) startDaemon() {
	cfg := in.cluster.Config("alice")
	addSeeds := func(f *config.File) { f.Seeds = cfg.Seeds }
	report, err := daemon.Preflight(in.path(), addSeeds)
	must.Do(in.t, err)
	options := daemon.Options{Dir: in.path(), File: report.File, Override: addSeeds, Passphrase: cfg.Passphrase}

	ctx, stop := context.WithCancelCause(context.Background())
	log := slog.New(slog.DiscardHandler)
	env := daemon.Env{Log: log, Level: new(slog.LevelVar), Systemd: process.Systemd{Env: noEnv, Log: log}, Stop: stop}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		in.t.Log("the daemon exited:", daemon.Run(ctx, env, options))
	}()
	in.exited = exited
	in.stopDaemon = func() {
		stop(nil)
		<-exited
	}
	in.awaitHealth()
}

func (in *incident) awaitHealth() { in.alice().until("status", "^health +(ok|degraded|critical)") }

// begin starts the adversity, unless it's under way.
func (in *incident) begin() {
	if in.undo == nil {
		in.undo = in.adversity.begin(in)
	}
}

// repair ends the adversity, and starts the daemon if it has stopped.
func (in *incident) repair() {
	if in.undo != nil {
		in.undo()
		in.undo = nil
	}
	if in.hasExited() {
		in.startDaemon()
	}
}

func (in *incident) hasExited() bool {
	select {
	case <-in.exited:
		return true
	default:
		return false
	}
}

func (in *incident) path(names ...string) string {
	return filepath.Join(append([]string{string(in.dir)}, names...)...)
}

func (in *incident) operator(name string) terminal {
	return terminal{in.t, in.cluster.Config(name).Dir}
}

func (in *incident) alice() terminal { return in.operator("alice") }

func (in *incident) expand(line string) string { return strings.Join(expandLine(line, in.vars), " ") }

func (in *incident) run(line string) outcome {
	return executeWithEnv(in.t, in.vars, "", expandLine(line, in.vars)...)
}

func (in *incident) wantTokenRefused() {
	shop := must.Get(client.New(client.Target{Address: in.path(client.SocketName), Token: in.token}))
	_, err := shop.Resume(in.t.Context(), new(pb.ResumeRequest))
	if !cli.HasReason(err, pb.ErrorInfo_REASON_BAD_TOKEN) {
		in.t.Fatalf("a call with the revoked token returned %v, want a refusal", err)
	}
}

func (in *incident) wantPaused(want bool) {
	c := must.Get(client.New(client.Target{Address: in.path(client.SocketName)}))
	status := must.Get(c.GetStatus(in.t.Context(), new(pb.GetStatusRequest)))
	isAlice := func(p *pb.Status_Pause) bool { return p.Member.DisplayName == "alice" }
	if got := slices.ContainsFunc(status.Pauses, isAlice); got != want {
		in.t.Fatalf("paused = %t, want %t", got, want)
	}
}

// awaitHalt waits for the daemon to exit by itself, after which it can neither sign nor accept a token.
func (in *incident) awaitHalt() {
	kit.Eventually(in.t, "the daemon halts", func(context.Context) error {
		if !in.hasExited() {
			return errors.New("it's still running")
		}
		return nil
	})
}

// The disk faults are real, on a tmpfs. A user namespace lets the test mount one without root.
const (
	namespaceEnv = "FROSTFED_TEST_MOUNT_NAMESPACE"
	roomyDisk    = "size=4g,nr_inodes=10000"
)

func isInMountNamespace() bool { return os.Getenv(namespaceEnv) != "" }

// rerunInMountNamespace runs the current test in a child process that's allowed to mount file systems.
func rerunInMountNamespace(t *testing.T) {
	pattern := "^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run="+pattern)
	cmd.Env = append(os.Environ(), namespaceEnv+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}

	out, err := cmd.CombinedOutput()
	if err != nil && cmd.Process == nil {
		t.Skipf("needs root or a user namespace: %v", err)
	}
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("child process: %v\n%s", err, out)
	}
}

func (in *incident) database() string { return in.path("state", "state.db") }

// limitDisk remounts Alice's disk with the options that limit derives from its usage.
func (in *incident) limitDisk(limit func(unix.Statfs_t) string) (repair func()) {
	// A database has free pages, so it usually outlasts the disk's last block. Make sure that this one does.
	db := must.Get(os.OpenFile(in.database(), os.O_RDWR, 0))
	must.Do(in.t, errors.Join(unix.Fallocate(int(db.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, 8<<20), db.Close()))

	remount := func(options string) error { return unix.Mount("", in.path(), "", unix.MS_REMOUNT, options) }
	var usage unix.Statfs_t
	must.Do(in.t, unix.Statfs(in.path(), &usage))
	must.Do(in.t, remount(limit(usage)))
	return func() { must.Do(in.t, remount(roomyDisk)) }
}

func leaveFree(bytes uint64) func(*incident) func() {
	return func(in *incident) func() {
		return in.limitDisk(func(u unix.Statfs_t) string {
			return fmt.Sprint("size=", (u.Blocks-u.Bfree)*uint64(u.Bsize)+bytes)
		})
	}
}

func useUpInodes(in *incident) func() {
	return in.limitDisk(func(u unix.Statfs_t) string { return fmt.Sprint("nr_inodes=", u.Files-u.Ffree) })
}

// breakDatabase makes the daemon's next write to its database fail, by replacing its descriptor with a read-only one.
func (in *incident) breakDatabase() {
	readOnly := must.Get(os.Open(in.database()))
	defer readOnly.Close()
	for _, entry := range must.Get(os.ReadDir("/proc/self/fd")) {
		fd := must.Get(strconv.Atoi(entry.Name()))
		target, err := os.Readlink("/proc/self/fd/" + entry.Name())
		if err == nil && target == in.database() && fd != int(readOnly.Fd()) {
			must.Do(in.t, unix.Dup3(int(readOnly.Fd()), fd, unix.O_CLOEXEC))
		}
	}
}

func haltOnFullDisk(in *incident) func() {
	repair := leaveFree(0)(in)
	in.breakDatabase()
	in.run("status") // needs a vote
	in.awaitHalt()
	return repair
}

// makeReadOnly does what the kernel does after a disk error. A remount would fail while the database is open.
func makeReadOnly(in *incident) func() {
	in.breakDatabase()
	must.Do(in.t, unix.Mount(in.path(), in.path(), "", unix.MS_BIND, ""))
	must.Do(in.t, unix.Mount("", in.path(), "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	return func() {
		in.stopDaemon()
		must.Do(in.t, unix.Unmount(in.path(), unix.MNT_DETACH))
	}
}

func moveDatabase(in *incident) func() {
	must.Do(in.t, os.Rename(in.path("state"), in.path("moved")))
	in.awaitHalt()
	return func() { must.Do(in.t, os.Rename(in.path("moved"), in.path("state"))) }
}

// floodSize is modest, because benchmarks measure the cost of a flood.
const floodSize = 24

func floodWithProposals(in *incident) func() {
	line := "payout create --no-vote --amount 1btc --to " + secondPayee + " --id flood"
	for i := range floodSize {
		in.runAsShop(line + strconv.Itoa(i))
	}
	return func() {}
}

func floodWithRequests(in *incident) func() {
	everyone := []terminal{in.alice(), in.operator("bob"), in.operator("carol"), in.operator("dave")}
	together(everyone, "key create orders --wait")
	for i := range floodSize {
		in.runAsShop("sign message --key orders --no-wait flood" + strconv.Itoa(i))
	}
	return func() {}
}

func (in *incident) runAsShop(line string) outcome {
	flags := " --api " + in.path(client.SocketName) + " --token-file " + writeInput(in.t, in.token)
	return in.run(line+flags).want(in.t, cli.ExitOK)
}

// stallCall starts calls whose bodies never arrive: one with the leaked token, and one that outlasts its revocation.
func stallCall(in *incident) func() {
	for _, header := range []string{"Authorization: Bearer " + in.token + "\r\n", ""} {
		conn := must.Get(new(net.Dialer).DialContext(in.t.Context(), "unix", in.path(client.SocketName)))
		in.t.Cleanup(func() { conn.Close() })
		must.Get(fmt.Fprint(conn, "POST /frostfed.v1.MemberService/Resume HTTP/1.1\r\nHost: localhost\r\n", header,
			"Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{"))
	}
	return func() {}
}

func stopBitcoinNode(in *incident) func() {
	in.isNodeDown.Store(true)
	return func() { in.isNodeDown.Store(false) }
}

func stopMembers(names ...string) func(*incident) func() {
	return func(in *incident) func() {
		for _, name := range names {
			in.cluster.Stop(name)
		}
		in.lacksQuorum = true
		return func() {
			for _, name := range names {
				in.cluster.Start(name)
			}
			in.lacksQuorum = false
			in.awaitHealth()
		}
	}
}

func letOthersGoFirst(in *incident) func() {
	in.run("admin token revoke shop").want(in.t, cli.ExitOK)
	others := []terminal{in.operator("bob"), in.operator("carol"), in.operator("dave")}
	together(others, "admin pause")
	together(others[:2], in.expand("proposal reject $PROPOSAL"))
	together(others, "payout cancel theft")
	in.alice().until("payout show theft", `^state +canceled`)
	return func() {}
}

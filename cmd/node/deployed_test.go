//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/test/kit"
)

// deployed is a federation of one member, which runs as a real process beside a stand-in for systemd.
type deployed struct {
	t       *testing.T
	root    string // holds the data folder and everything else of the test
	dir     string // the data folder
	systemd net.PacketConn
	env     []string // all of it: there is no HOME
}

func deploy(t *testing.T) *deployed {
	t.Helper()
	root, err := os.MkdirTemp("", "") // the path of t.TempDir is too long for a socket
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(root)) })
	d := &deployed{t: t, root: root, dir: filepath.Join(root, "member")}
	cfg := node.DefaultConfig("alice", "regtest")
	cfg.Listen, cfg.Chain.URL = []string{"/ip4/127.0.0.1/tcp/0"}, "http://127.0.0.1:1"
	_, card, err := node.NewTestMember(node.Dir(d.dir), cfg, false)
	must(t, err)
	charter, err := membership.NewCharter("solo", cfg.Network, 1, []*membership.Card{card})
	must(t, err)
	must(t, node.Dir(d.dir).Adopt(charter))
	d.systemd, err = net.ListenPacket("unixgram", filepath.Join(root, "notify"))
	must(t, err)
	t.Cleanup(func() { must(t, d.systemd.Close()) })
	d.env = []string{"FROSTFED_DIR=" + d.dir, "FROSTFED_PASSPHRASE_FILE=" + d.path("passphrase"),
		"NOTIFY_SOCKET=" + filepath.Join(root, "notify"), "PATH=" + os.Getenv("PATH"),
		"GOCOVERDIR=" + root} // without it, a program built with -cover adds a warning to its log
	return d
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (d *deployed) path(name string) string { return filepath.Join(d.dir, name) }

func (d *deployed) write(name, text string) {
	d.t.Helper()
	must(d.t, os.WriteFile(d.path(name), []byte(text), 0o600))
}

// edit replaces text in the configuration file. The arguments are pairs of old and new text.
func (d *deployed) edit(pairs ...string) {
	d.t.Helper()
	before, err := os.ReadFile(d.path("config.toml"))
	must(d.t, err)
	text := string(before)
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(text, "\n"+pairs[i]) {
			d.t.Fatalf("no line of the configuration begins with %q", pairs[i])
		}
		text = strings.Replace(text, "\n"+pairs[i], "\n"+pairs[i+1], 1)
	}
	d.write("config.toml", text)
}

func (d *deployed) command(program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(d.t.Context(), kit.Patience)
	d.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = d.env
	return cmd
}

// finish runs a command to its end, and returns its exit code and all its output.
func (d *deployed) finish(cmd *exec.Cmd) (int, string) {
	d.t.Helper()
	out, err := cmd.CombinedOutput()
	if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) {
		d.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

func (d *deployed) ok(args ...string) string {
	d.t.Helper()
	code, out := d.finish(d.command("frostfed", args...))
	if code != 0 {
		d.t.Fatalf("frostfed %v: exit code %d, want 0\n%s", args, code, out)
	}
	return out
}

func (d *deployed) start(cmd *exec.Cmd) *kit.Process {
	d.t.Helper()
	return kit.Start(d.t, filepath.Join(d.root, "log"), cmd, nil)
}

// notified waits until systemd gets this state.
func (d *deployed) notified(state string) {
	d.t.Helper()
	must(d.t, d.systemd.SetReadDeadline(time.Now().Add(kit.Patience)))
	for message := make([]byte, 256); ; {
		n, _, err := d.systemd.ReadFrom(message)
		if err != nil {
			d.t.Fatalf("systemd did not get %s: %v", state, err)
		}
		if string(message[:n]) == state {
			return
		}
	}
}

// logs waits until the log contains text.
func (d *deployed) logs(text string) {
	d.t.Helper()
	kit.Eventually(d.t, "the log contains "+text, func(context.Context) error {
		log, err := os.ReadFile(filepath.Join(d.root, "log"))
		if err == nil && !strings.Contains(string(log), text) {
			err = fmt.Errorf("it has:\n%s", log)
		}
		return err
	})
}

func (d *deployed) stop(p *kit.Process) {
	d.t.Helper()
	if code := p.Terminate(d.t); code != 0 {
		d.t.Errorf("after SIGTERM the process ended with %v, want exit code 0", p.Cmd.ProcessState)
	}
}

// logLine is a line of a log in JSON.
type logLine struct{ Level, Msg, Err, Hint string }

func parseLog(t *testing.T, log string) (lines []logLine) {
	t.Helper()
	for text := range strings.Lines(log) {
		var line logLine
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			t.Fatalf("the log has the line %q, want JSON: %v", text, err)
		}
		lines = append(lines, line)
	}
	return lines
}

// blockedPassphrase makes the start wait for its passphrase, and returns the process and the pipe that it reads.
func (d *deployed) blockedPassphrase() (*kit.Process, *os.File) {
	d.t.Helper()
	must(d.t, syscall.Mkfifo(d.path("pipe"), 0o600))
	p := d.start(d.command("frostfed", "run", "--passphrase-file", d.path("pipe"), "--log-level", "debug"))
	var pipe *os.File
	kit.Eventually(d.t, "the daemon opens the pipe", func(context.Context) (err error) {
		pipe, err = os.OpenFile(d.path("pipe"), os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return err
	})
	return p, pipe
}

func TestSignalsOfSystemdReloadAndStopTheMember(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	d.env = append(d.env, "WATCHDOG_USEC=200000")
	phrase, err := os.ReadFile(d.path("passphrase"))
	must(t, err)
	p, pipe := d.blockedPassphrase()

	// The daemon has read its configuration, and is not ready yet.
	d.edit("fee_max = 500", "fee_max = 50")
	must(t, p.Cmd.Process.Signal(syscall.SIGHUP))
	_, err = pipe.Write(phrase)
	must(t, errors.Join(err, pipe.Close()))
	d.notified("READY=1")
	d.logs(`"msg":"configuration reloaded","applied":["policy.fee_max"]`)
	d.notified("WATCHDOG=1")

	d.edit("fee_max = 50", "fee_max = 0", "min_spare = 1", "min_spare = -1")
	must(t, p.Cmd.Process.Signal(syscall.SIGHUP))
	d.logs("policy.fee_max: 0 sat/vB")
	d.logs("keys.min_spare: -1")
	d.ok("status")

	must(t, p.Cmd.Process.Signal(syscall.SIGTERM))
	d.notified("STOPPING=1")
	<-p.Done
	d.stop(p)
	log, err := os.ReadFile(p.Log)
	must(t, err)
	if parseLog(t, string(log)); strings.Contains(string(log), strings.TrimSpace(string(phrase))) {
		t.Error("the log at level debug contains the passphrase")
	}
}

func TestSIGTERMDuringTheStartIsACleanStop(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	p, pipe := d.blockedPassphrase()
	d.stop(p)
	must(t, pipe.Close())
}

func TestBrokenLogCollectorNeitherKillsNorStallsADaemon(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"run"}, {"bootstrap", "--listen", "/ip4/127.0.0.1/tcp/0"}} {
		for _, state := range []string{"closed", "blocked"} {
			t.Run(args[0]+" with "+state+" output", func(t *testing.T) {
				t.Parallel()
				d := deploy(t)
				var pipe [2]int
				must(t, syscall.Pipe2(pipe[:], syscall.O_CLOEXEC|syscall.O_NONBLOCK))
				for err := error(nil); err == nil; { // until the pipe is full
					_, err = syscall.Write(pipe[1], make([]byte, 4096))
				}
				must(t, syscall.SetNonblock(pipe[1], false))
				reader, writer := os.NewFile(uintptr(pipe[0]), "reader"), os.NewFile(uintptr(pipe[1]), "writer")
				if state == "closed" {
					must(t, reader.Close())
				}
				p := kit.Start(t, d.path("unused"), d.command("frostfed", args...), func(cmd *exec.Cmd) error {
					cmd.Stdout, cmd.Stderr = writer, writer
					return errors.Join(cmd.Start(), writer.Close())
				})
				d.notified("READY=1")
				must(t, p.Cmd.Process.Signal(syscall.SIGHUP))
				if args[0] == "run" {
					d.ok("key", "new", "pool", "--wait") // the event loop logs this
				}
				must(t, p.Cmd.Process.Signal(syscall.SIGTERM))
				d.notified("STOPPING=1")
				if state == "blocked" {
					must(t, reader.Close())
				}
				<-p.Done
				d.stop(p)
			})
		}
	}
}

func TestMemberCopesWithChangesToItsFolder(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	p := d.start(d.command("frostfed", "run"))
	d.notified("READY=1")
	p.Kill(t) // leaves the sockets and the database as they are
	p = d.start(d.command("frostfed", "run"))
	d.notified("READY=1")
	if out := d.ok("config", "check"); !strings.Contains(out, "not checked: database, ports in use") {
		t.Errorf("beside the daemon config check says %q, want it to name what it did not check", out)
	}

	must(t, os.Remove(d.path("frostfed.sock")))
	d.logs("the socket was deleted")
	d.ok("status", "--wait", "60s")

	must(t, os.RemoveAll(d.path("state")))
	d.logs("was deleted or moved while it was in use")
	if <-p.Done; p.Cmd.ProcessState.ExitCode() != 5 {
		t.Errorf("without its database the member ended with %v, want exit code 5", p.Cmd.ProcessState)
	}
}

func TestConfigCheckReportsTheSameProblemsAsRun(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { must(t, taken.Close()) })
	for name, c := range map[string]struct {
		spoil func(d *deployed)
		code  int      // of run
		want  []string // part of each problem
	}{
		"values": {func(d *deployed) {
			d.edit("lan =", "lam =", "relay =", "rely =", "announce = []", "announce = ['/dns4/a.org/tcp/443/wss']",
				"metrics = ''", "metrics = '127.0.0.1:99999'", "fee_max = 500", "fee_max = 0",
				"min_confirmations = 1", "min_confirmations = 0", "source = 'none'", "source = 'oracle'",
				"neighbours = []", "neighbours = ['nobody']", "network = 'regtest'", "network = 'signet'",
				"url = 'http://127.0.0.1:1'", "url = 'ftp://node'")
			d.env = append(d.env, "FROSTFED_LOG_LEVEL=loud")
		}, 6, []string{`"lam"`, `"rely"`, "uses /wss", ":99999", "fee_max: 0", "min_confirmations", `"oracle"`,
			`"nobody"`, `charter is for "regtest"`, "chain", `environment applied: log_level: "loud"`}},
		"modes": {func(d *deployed) {
			for _, name := range []string{".", "config.toml", "charter.toml", "keys", "keys/seed.age"} {
				must(d.t, os.Chmod(d.path(name), 0o777))
			}
		}, 6, []string{"member has mode", "config.toml has mode", "charter.toml has", "keys has mode", "seed.age has"}},
		"files": {func(d *deployed) {
			d.write("tokens.json", "{")
			d.write("frostfed.sock", "")
			d.write("passphrase", "not the passphrase")
			d.write("api.crt", "no certificate")
			d.edit("read_socket = 'read.sock'", "read_socket = 'nowhere/read.sock'")
			d.env = append(d.env, "FROSTFED_API_LISTEN=0.0.0.0:0")
		}, 6, []string{"tokens.json", "is not a socket", "does not open the seed", "certificate", "api.read_socket"}},
		"one port twice": {func(d *deployed) {
			address := kit.FreeAddress(d.t)
			d.env = append(d.env, "FROSTFED_METRICS="+address, "FROSTFED_API_LISTEN="+address)
		}, 6, []string{"uses the same port as metrics"}},
		"port in use": {func(d *deployed) {
			d.env = append(d.env, "FROSTFED_METRICS="+taken.Addr().String())
		}, 1, []string{"address already in use"}},
		"no charter": {func(d *deployed) {
			must(d.t, os.Remove(d.path("charter.toml")))
		}, 3, []string{"no charter yet"}},
		"charter of others": {func(d *deployed) {
			must(d.t, os.Rename(deploy(d.t).path("charter.toml"), d.path("charter.toml")))
		}, 6, []string{"does not name this member"}},
		"database of others": {func(d *deployed) {
			other := deploy(d.t)
			p := other.start(other.command("frostfed", "run"))
			other.notified("READY=1")
			other.stop(p)
			must(d.t, os.Rename(other.path("state"), d.path("state")))
		}, 6, []string{"belongs to another"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := deploy(t)
			c.spoil(d)
			checkCode, check := d.finish(d.command("frostfed", "config", "check"))
			runCode, log := d.finish(d.command("frostfed", "run"))
			if runCode != c.code || checkCode == 0 {
				t.Errorf("run exits with %d and config check with %d, want %d and not 0", runCode, checkCode, c.code)
			}
			var run []string
			for _, line := range parseLog(t, log) {
				if line.Level == "ERROR" {
					if run = append(run, line.Err); line.Hint == "" {
						t.Errorf("run reports %q without a hint", line.Err)
					}
				}
			}
			for command, got := range map[string][]string{
				"run": run, "config check": strings.Split(check, "frostfed: error: ")[1:],
			} {
				for _, want := range c.want {
					if len(got) != len(c.want) || !strings.Contains(strings.Join(got, "\n"), want) {
						t.Fatalf("%s reports\n%s\nwant %d problems, one with %q",
							command, strings.Join(got, "\n"), len(c.want), want)
					}
				}
			}
		})
	}
}

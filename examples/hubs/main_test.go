package main

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestMain lets the test binary serve as the command.
func TestMain(m *testing.M) {
	if os.Getenv("HUBS_RUN_MAIN") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const order = "pay ann 5"

// A process is a running hub, as seen by its operator.
type process struct {
	t      *testing.T
	dir    string
	card   string
	port   net.Listener // holds the port until the hub starts
	cmd    *exec.Cmd
	output *bufio.Reader
}

func newProcess(t *testing.T, name string) *process {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	p := &process{t: t, dir: filepath.Join(t.TempDir(), name), port: port}
	card, err := p.command("-work-factor=10", "init").Output()
	must(t, err)
	p.card = strings.TrimSpace(string(card))
	p.write("orders", order)
	return p
}

func (p *process) command(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(p.t.Context(), 4*time.Minute)
	p.t.Cleanup(cancel)
	program, err := os.Executable()
	must(p.t, err)

	addr := fmt.Sprint("/ip4/127.0.0.1/tcp/", p.port.Addr().(*net.TCPAddr).Port)
	cmd := exec.CommandContext(ctx, program, append(args, p.dir, addr)...)
	cmd.Env = []string{"HUBS_RUN_MAIN=1", "PASSPHRASE=only for tests"}
	cmd.Stderr = os.Stderr
	return cmd
}

func (p *process) start(flags ...string) {
	p.port.Close()
	cmd := p.command(append(flags, "-timeout=10s", "run")...)
	output, err := cmd.StdoutPipe()
	must(p.t, err)
	must(p.t, cmd.Start())
	p.t.Cleanup(func() { cmd.Wait() })
	p.cmd = cmd
	p.output = bufio.NewReader(output)
}

func (p *process) path(name string) string { return filepath.Join(p.dir, name) }

// write writes a line to a file in the hub's directory and returns the file's path.
func (p *process) write(name, line string) string {
	path := p.path(name)
	must(p.t, os.WriteFile(path, []byte(line+"\n"), 0o600))
	return path
}

// read checks that the hub's next output line contains want, and returns the rest of the line.
func (p *process) read(want string) string {
	p.t.Helper()
	line, err := p.output.ReadString('\n')
	_, rest, found := strings.Cut(line, want)
	if !found {
		p.t.Fatalf("%s printed %q (error %v), want %q", filepath.Base(p.dir), line, err, want)
	}
	return strings.TrimSpace(rest)
}

func (p *process) wantSignature(key string) {
	p.t.Helper()
	p.write("sign", order)
	signature, err := hex.DecodeString(p.read(", signature"))
	must(p.t, err)
	public, err := hex.DecodeString(key)
	must(p.t, err)
	if !ed25519.Verify(public, []byte(order), signature) {
		p.t.Errorf("the signature %x is invalid for the key %s", signature, key)
	}
}

// The test follows README.md.
func TestHubsSignReplaceAndRestore(t *testing.T) {
	var hubs []*process
	var cards []string
	for i := range 4 {
		hubs = append(hubs, newProcess(t, fmt.Sprint("hub", i+1)))
		cards = append(cards, hubs[i].card)
	}
	for _, p := range hubs {
		p.start("-founders", p.write("founders", strings.Join(cards, "\n")))
	}
	key := hubs[0].read("is ready to sign with key")
	for _, p := range hubs[1:] {
		p.read(key)
	}

	// A hub cannot get a signature by changing its own records.
	hubs[0].wantSignature(key)
	hubs[0].write("orders", "pay mallory 500")
	hubs[0].write("sign", "pay mallory 500")
	hubs[0].read("unknown order")

	// The spare replaces a killed hub without another vote.
	spare := newProcess(t, "hub5")
	for _, p := range hubs[:3] {
		p.write("spare", spare.card)
	}
	for _, p := range hubs[:3] {
		p.read("spare admitted")
		p.read("with fingerprint")
	}
	spare.start("-invitation", hubs[1].path("invitation"))
	must(t, hubs[0].cmd.Process.Kill())
	spare.read(key)

	// It reopens its federation.
	must(t, spare.cmd.Process.Signal(os.Interrupt))
	must(t, spare.cmd.Wait())
	spare.start()
	spare.read(key)
	spare.wantSignature(key)

	// A hub that loses its data directory comes back from its backup.
	lost := hubs[1]
	lost.write("backup", lost.path("member.backup"))
	lost.read("backed up")
	must(t, lost.cmd.Process.Signal(os.Interrupt))
	must(t, lost.cmd.Wait())
	must(t, os.RemoveAll(lost.path("member")))

	hubs[2].write("invite", "")
	hubs[3].write("invite", "")
	hubs[2].read("with fingerprint")
	restore := func(fingerprint string) error {
		return lost.command("-work-factor=10", "-backup", lost.path("member.backup"),
			"-invitation", hubs[2].path("invitation"), "-fingerprint", fingerprint, "restore").Run()
	}
	if restore("wrong") == nil {
		t.Fatal("restore succeeded with the wrong fingerprint, want an error")
	}
	must(t, restore(hubs[3].read("with fingerprint")))

	metrics, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, metrics.Close())
	lost.start("-resume", "-founders", lost.path("founders"), "-metrics", metrics.Addr().String())
	lost.read(key)
	lost.wantSignature(key)
	awaitReady(t, metrics.Addr().String())
}

// awaitReady polls /readyz like a load balancer.
func awaitReady(t *testing.T, address string) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for now := range time.Tick(100 * time.Millisecond) {
		response, err := http.Get("http://" + address + "/readyz")
		must(t, err)
		must(t, response.Body.Close())
		if response.StatusCode == http.StatusOK {
			return
		}
		if now.After(deadline) {
			t.Fatalf("/readyz = %s, want 200", response.Status)
		}
	}
}

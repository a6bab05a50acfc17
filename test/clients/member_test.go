// Package clients runs programs of users against a real member: the payout service of examples/payouts, and what
// docs/run/integrating.md has people type.
package clients

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/test/kit"
)

var full = flag.Bool("full", false, "run what takes long, too")

// member is a federation of one, with a Bitcoin node and coins.
type member struct {
	*testing.T
	root, dir, program string
	node               *kit.Bitcoin
	daemon             *kit.Process
	env                []string
}

// newMember starts a member that serves the API with TLS on an address.
func newMember(t *testing.T, api string) *member {
	t.Helper()
	if !*full {
		t.Skip("runs a daemon and a Bitcoin node; -full runs it")
	}
	root, err := os.MkdirTemp("", "clients") // short: the path of a socket has at most 103 bytes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(root) })
	program, sources, err := kit.Build(root)
	if err := errors.Join(err, kit.DependOn(sources)); err != nil {
		t.Fatal(err)
	}
	m := &member{T: t, root: root, dir: filepath.Join(root, "alice"), program: program, node: kit.NewBitcoin(t, filepath.Join(root, "bitcoin"))}
	phrase, charter := m.write("passphrase", "worth nothing\n"), filepath.Join(root, "charter.toml")
	m.env = append(os.Environ(), "FROSTFED_DIR="+m.dir, "FROSTFED_PASSPHRASE_FILE="+phrase, "PATH="+root+":"+os.Getenv("PATH"))
	m.run("init", "--name", "alice", "--network", "regtest", "--work-factor", "10", "--listen", "/ip4/127.0.0.1/tcp/0",
		"--chain-url", "http://"+m.node.Addr, "--chain-user", kit.RPCUser, "--chain-password-file", m.node.PasswordFile())
	config := filepath.Join(m.dir, "config.toml")
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	before, section, _ := strings.Cut(string(text), "[api]")
	if err := os.WriteFile(config, []byte(before+"[api]"+strings.Replace(section, "listen = ''", "listen = '"+api+"'", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	m.run("charter", "new", "--name", "pool", "-o", charter, m.run("card"))
	m.run("charter", "adopt", charter)
	m.start()
	m.run("key", "new", "payouts", "--wait")
	m.node.Start(t, m.run("address", "new", "payouts"))
	m.node.Mine(t, 110)
	m.run("status", "--check", "--wait", "60s")
	return m
}

// start runs the daemon until it answers.
func (m *member) start() {
	m.Helper()
	cmd := exec.Command(m.program, "run")
	cmd.Env = m.env
	m.daemon = kit.Start(m.T, filepath.Join(m.root, "log"), cmd, nil)
	m.run("status", "--wait", "60s")
}

// run returns what a command of frostfed prints.
func (m *member) run(args ...string) string {
	m.Helper()
	cmd := exec.Command(m.program, args...)
	cmd.Env = m.env
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		m.Fatalf("frostfed %s: %v\n%s", strings.Join(args, " "), err, said.String())
	}
	return strings.TrimSpace(string(out))
}

// write makes a file and returns its path.
func (m *member) write(name, text string) string {
	m.Helper()
	path := filepath.Join(m.root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		m.Fatal(err)
	}
	return path
}

// list makes a payout list.
func (m *member) list(name, reference string) {
	m.Helper()
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, append([]byte{0x00, 0x14}, make([]byte, 20)...))
	if err != nil {
		m.Fatal(err)
	}
	m.write(name, fmt.Sprintf("reference,%s\naddress,sats\n%s,250000\n", reference, address))
}

// mineUntil adds blocks until something holds.
func (m *member) mineUntil(what string, holds func() error) {
	m.Helper()
	kit.Eventually(m.T, what, func(context.Context) error {
		m.node.Mine(m.T, 1)
		return holds()
	})
}

package natlab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/test/kit"
)

// program is a frostfed with a data folder at a site: a member, or a seed.
type program struct {
	t       *testing.T
	name    string
	dir     string
	phrase  string // passphrase file
	host    *Node
	peerID  string
	process *kit.Process // nil while it does not run

	frostfedv1connect.MemberServiceClient // of a member
}

func newProgram(t *testing.T, scratch, name string, host *Node) *program {
	t.Helper()
	p := &program{t: t, name: name, dir: filepath.Join(scratch, name), phrase: filepath.Join(scratch, name+".pass"), host: host}
	p.MemberServiceClient = client.Socket(filepath.Join(p.dir, "frostfed.sock"))
	if err := os.WriteFile(p.phrase, []byte("the passphrase of "+name+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return p
}

// run executes a command on the data folder and decodes its JSON.
func (p *program) run(into any, args ...string) {
	p.t.Helper()
	cmd := exec.Command(frostfed(p.t), append(args, "--json")...)
	cmd.Env = []string{"FROSTFED_DIR=" + p.dir, "FROSTFED_PASSPHRASE_FILE=" + p.phrase}
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, into)
	}
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			out = exit.Stderr
		}
		p.t.Fatalf("%s: frostfed %s: %v: %s", p.name, strings.Join(args, " "), err, out)
	}
}

// init makes the data folder of a member and returns its card.
func (p *program) init(node *kit.Bitcoin, chain string, seeds []string, listen string) string {
	p.t.Helper()
	args := []string{"init", "--name", p.name, "--network", "regtest", "--work-factor", "10", "--listen", listen,
		"--chain-url", "http://" + chain, "--chain-user", kit.RPCUser, "--chain-password-file", node.PasswordFile()}
	for _, s := range seeds {
		args = append(args, "--seed", s)
	}
	var made struct{ Name string }
	p.run(&made, args...)
	return p.card()
}

// card is what the member gives the others; it depends on the configuration.
func (p *program) card() string {
	p.t.Helper()
	var card struct{ Card, PeerID string }
	p.run(&card, "card")
	p.peerID = card.PeerID
	return card.Card
}

// configure sets keys of the configuration file that stand there already.
func (p *program) configure(values map[string]string) {
	p.t.Helper()
	path := filepath.Join(p.dir, "config.toml")
	text, err := os.ReadFile(path)
	if err != nil {
		p.t.Fatal(err)
	}
	lines := bytes.Split(text, []byte("\n"))
	for key, value := range values {
		found := false
		for i, line := range lines {
			if bytes.HasPrefix(line, []byte(key+" = ")) && !found {
				lines[i], found = []byte(key+" = "+value), true
			}
		}
		if !found {
			p.t.Fatalf("the configuration has no key %s", key)
		}
	}
	if err := os.WriteFile(path, bytes.Join(lines, []byte("\n")), 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// start runs it at its site.
func (p *program) start(args ...string) {
	p.t.Helper()
	cmd := exec.Command(frostfed(p.t), append(args, "--dir", p.dir, "--passphrase-file", p.phrase)...)
	cmd.Env = append(os.Environ(), "FROSTFED_LOG_LEVEL=debug") // how holes were punched
	p.process = kit.Start(p.t, p.dir+".log", cmd, p.host.Start)
}

// kill ends it without a chance to say anything.
func (p *program) kill() {
	p.t.Helper()
	p.process.Kill(p.t)
	p.process = nil
}

// suspend stops it as a laptop does that is closed, until resume.
func (p *program) suspend() (resume func()) {
	p.t.Helper()
	process := p.process
	signal := func(s syscall.Signal) {
		if err := process.Cmd.Process.Signal(s); err != nil {
			p.t.Fatal(err)
		}
	}
	signal(syscall.SIGSTOP)
	p.process = nil
	return func() {
		signal(syscall.SIGCONT)
		p.process = process
	}
}

// serve runs a seed at its site that relays for the federations of the charters, and
// returns its address.
func (p *program) serve(charters ...string) string {
	p.t.Helper()
	args := []string{"bootstrap", "--json", "--dir", p.dir, "--listen", listenOn(p.host, false)[0]}
	for _, c := range charters {
		args = append(args, "--charter", c)
	}
	log := p.dir + ".log"
	if err := os.Truncate(log, 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		p.t.Fatal(err)
	}
	p.process = kit.Start(p.t, log, exec.Command(frostfed(p.t), args...), p.host.Start)
	var started struct {
		Peer  string
		Seeds []string
	}
	kit.Eventually(p.t, "the seed tells its address", func(context.Context) error {
		out, err := os.ReadFile(log)
		if err != nil {
			return err
		}
		for line := range bytes.Lines(out) {
			if json.Unmarshal(line, &started) == nil && len(started.Seeds) > 0 {
				return nil
			}
		}
		return fmt.Errorf("it prints %s", out)
	})
	p.peerID = started.Peer
	return started.Seeds[0]
}

// call asks a running member.
func call[Req, Res any](ctx context.Context, method func(context.Context, *connect.Request[Req]) (*connect.Response[Res], error), req *Req) (*Res, error) {
	res, err := method(ctx, connect.NewRequest(req))
	if err != nil {
		return nil, err
	}
	return res.Msg, nil
}

// ask is call where an error ends the test.
func ask[Req, Res any](p *program, method func(context.Context, *connect.Request[Req]) (*connect.Response[Res], error), req *Req) *Res {
	p.t.Helper()
	res, err := call(p.t.Context(), method, req)
	if err != nil {
		p.t.Fatalf("%s: %T: %v", p.name, req, err)
	}
	return res
}

// listenOn are the addresses of a host that is not behind a NAT, for TCP and QUIC.
func listenOn(host *Node, v6 bool) [2]string {
	family := "ip4"
	if v6 {
		family = "ip6"
	}
	at := fmt.Sprintf("/%s/%s", family, host.addr(v6))
	return [2]string{fmt.Sprintf("%s/tcp/%d", at, Port), fmt.Sprintf("%s/udp/%d/quic-v1", at, Port)}
}

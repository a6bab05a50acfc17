package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A newOperator has their own terminal, data directory and passphrase.
type newOperator struct {
	t   *testing.T
	dir string
}

func (o newOperator) command(stdin string, args ...string) *exec.Cmd {
	cmd := exec.Command("frostfed", args...)
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Env = append(os.Environ(), "FROSTFED_DIR="+o.dir, "FROSTFED_PASSPHRASE_FILE="+filepath.Dir(o.dir)+"/pass")
	cmd.Env = append(cmd.Env, "FROSTFED_NO_DEFAULT_SEEDS=1") // tests must not reach the real public network
	return cmd
}

// do runs a command to completion and returns its stdout.
func (o newOperator) do(stdin string, args ...string) string {
	o.t.Helper()
	var stderr bytes.Buffer
	cmd := o.command(stdin, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		o.t.Fatalf("frostfed %s: %v\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	o.t.Logf("%s$ frostfed %s\n%s%s", filepath.Base(o.dir), strings.Join(args, " "), out, &stderr)
	return strings.TrimSpace(string(out))
}

// configure appends a setting to the configuration file.
func (o newOperator) configure(line string) {
	path := filepath.Join(o.dir, "config.toml")
	must.Do(o.t, os.WriteFile(path, append(must.Get(os.ReadFile(path)), line+"\n"...), 0o600))
}

// start runs a command in the background. Its output goes to a file that awaitOutput reads.
func (o newOperator) start(stdin string, args ...string) *kit.Process {
	return kit.Start(o.t, o.dir+"."+args[0], o.command(stdin, args...), nil)
}

// awaitOutput waits until a background command's output matches, and returns the last submatch.
func (o newOperator) awaitOutput(command, pattern string) string {
	o.t.Helper()
	var match []string
	kit.Eventually(o.t, "the output of "+command+" matches "+pattern, func(context.Context) error {
		out, err := os.ReadFile(o.dir + "." + command)
		match = regexp.MustCompile(pattern).FindStringSubmatch(string(out))
		if match == nil && err == nil {
			err = fmt.Errorf("it is:\n%s", out)
		}
		return err
	})
	return match[len(match)-1]
}

// await repeats a command until it succeeds and its output matches.
func (o newOperator) await(pattern string, args ...string) {
	o.t.Helper()
	kit.Eventually(o.t, strings.Join(args, " ")+" shows "+pattern, func(context.Context) error {
		out, err := o.command("", args...).CombinedOutput()
		if err != nil || !regexp.MustCompile(pattern).Match(out) {
			return fmt.Errorf("%v:\n%s", err, out)
		}
		return nil
	})
}

// This test follows docs/operations/install.md. With -v it prints what the operators see.
func TestFiveOperatorsCreateAFederationByCodeAndPayBesideBitcoind(t *testing.T) {
	level.Need(t, level.CI)
	const payee = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	node := kit.NewBitcoind(t)
	node.Prepare(t)
	bitcoind := node.Start(t, payee)
	node.Mine(t, 110)

	home, err := os.MkdirTemp("", "ff") // the path of a socket must be short
	must.Do(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(home) })
	must.Do(t, os.WriteFile(home+"/pass", []byte("correct horse battery\n"), 0o600))

	var all []newOperator
	for _, name := range []string{"alice", "bob", "carol", "dave", "erin"} {
		o := newOperator{t, filepath.Join(home, name)}
		_, port, err := net.SplitHostPort(kit.FreeAddress(t))
		must.Do(t, err)
		o.do("", "init", "--name", name, "--network", "regtest", "--port", port, "--work-factor", "10",
			"--chain-url", "http://"+node.Addr,
			"--chain-user", kit.RPCUser, "--chain-password-file", node.PasswordFile())
		all = append(all, o)
		if name != "erin" {
			o.configure(`policy.allow = ["reserves"]`)
			o.configure(`policy.cold_addresses = ["` + payee + `"]`)
		}
	}

	// Alice starts the setup, and the others enter her code.
	alice := all[0]
	setups := []*kit.Process{alice.start("yes\n", "create", "--name", "treasury", "--members", "5")}
	code := alice.awaitOutput("create", `Code: (\S+)\n`)
	for _, o := range all[1:] {
		setups = append(setups, o.start(code+"\nyes\n", "create"))
	}

	var daemons []*kit.Process
	for i, o := range all {
		t.Log(o.awaitOutput("create", `(?s)^.*after block 5\n.*was created`))
		kit.Eventually(t, "'frostfed create' has ended", func(context.Context) error {
			if setups[i].Running() {
				return errors.New("still running")
			}
			return nil
		})
		daemons = append(daemons, o.start("", "run"))
	}

	// A block reward funds the treasury.
	alice.await(`bcrt1p`, "wallet", "address")
	address := regexp.MustCompile(`bcrt1p\w+`).FindString(alice.do("", "wallet", "address"))
	must.Do(t, node.Call(t.Context(), new([]string), "generatetoaddress", 1, address))
	node.Mine(t, 101)
	alice.await(`"spendableSat":"5000000000"`, "wallet", "balance", "--json")
	alice.do("", "status")

	wantProofOfReserves(t, node, alice, all[4])

	// Erin lowers a limit, which applies as soon as her daemon has reloaded its settings.
	list := "address,sats\n" + payee + ",250000\n"
	erin := all[4]
	path := filepath.Join(erin.dir, "config.toml")
	text, err := os.ReadFile(path)
	must.Do(t, err)
	text = bytes.Replace(text, []byte(`payee_limit = ""`), []byte(`payee_limit = "9999sat"`), 1)
	must.Do(t, os.WriteFile(path, text, 0o600))
	must.Do(t, daemons[4].Cmd.Process.Signal(syscall.SIGHUP))
	erin.awaitOutput("run", `"applied":\["policy.payee_limit"\]`)
	refused := erin.command(list, "payout", "create", "-", "--id", "first")
	out, _ := refused.CombinedOutput() // the exit code is checked instead
	if got := refused.ProcessState.ExitCode(); got != cli.ExitRefused {
		t.Errorf("payout above the limit: exit code %d, want %d\n%s", got, cli.ExitRefused, out)
	}

	// The other four approve the payout without her.
	for _, o := range all[:4] {
		o.do(list, "payout", "create", "-", "--id", "first")
	}
	kit.Eventually(t, "the payout is in the mempool", func(ctx context.Context) error {
		var txids []string
		if err := node.Call(ctx, &txids, "getrawmempool"); err != nil || len(txids) > 0 {
			return err
		}
		return errors.New("the mempool is empty")
	})

	alice.await(`"dailyUsedSat":"\d{3,4}"`, "wallet", "limits", "--json") // only the fee, since the payee is cold

	must.Do(t, bitcoind.Cmd.Process.Signal(syscall.SIGTERM))
	t.Log(alice.awaitOutput("run", `(?s)^.*the Bitcoin node is unreachable.*`))
}

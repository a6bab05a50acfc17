package commands

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestDoctorNamesEachProblemWithItsNextStep(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	execute(t, t.TempDir(), "", "doctor").want(t, cli.ExitError, "no member found in", "hint: .*frostfed init")

	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	dir := c.Config("member1").Dir
	file := config.Default("regtest")
	file.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
	file.Chain.URL = chaintest.Serve(t, c.Regtest())
	file.RecoveryCopy = c.Config("member1").RecoveryCopy
	must.Do(t, file.Write(dir))

	// doctor runs the command and checks that every warning and problem comes with a next step.
	doctor := func(args ...string) outcome {
		t.Helper()
		o := execute(t, dir, "", append([]string{"doctor"}, args...)...)
		lines := strings.Split(o.stdout, "\n")
		for i, line := range lines {
			isBad := strings.HasPrefix(line, "warning") || strings.HasPrefix(line, "problem")
			if isBad && !strings.Contains(lines[i+1], "-> ") {
				t.Errorf("the finding %q has no next step", line)
			}
		}
		return o
	}

	// The members take a moment to notice a change, and a busy machine can cause extra findings for a while.
	await := func(code int, timeout string, patterns ...string) {
		t.Helper()
		kit.Eventually(t, fmt.Sprintf("doctor gives %d and %q", code, patterns), func(context.Context) error {
			o := doctor("--timeout", timeout)
			isMissing := func(p string) bool { return !regexp.MustCompile("(?m)" + p).MatchString(o.stdout + o.stderr) }
			if o.code != code || slices.ContainsFunc(patterns, isMissing) {
				return errors.New(o.stdout + o.stderr)
			}
			return nil
		})
	}

	await(cli.ExitOK, "15s", "^ok +member member2: ", "^ok +bitcoin node: ",
		"^ok +limits: ", "^warning +health: the federation will halt if any member fails",
		"^warning +backup: none", "^ok +fee estimate: ", " pinning: ")
	newSafe(t, c.Config("member1"))
	if o := execute(t, dir, "", "doctor", "--json"); !strings.HasPrefix(o.stdout, `{"running":true,"checks":[{`) {
		t.Errorf("doctor --json printed %q, want a running daemon's report", o.stdout)
	}

	t.Log("a waiting payout is reported with its reason")
	payees := []funds.Payee{{Address: "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080", Amount: 50_000}}
	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		_, err := funds.WalletOf(m).Pay(ctx, funds.PayoutOrder{PayoutID: "unfunded", Payees: payees})
		return err
	})
	await(cli.ExitOK, "15s", "^warning +health: the treasury can't cover", `for payout "unfunded", until`,
		"-> someone must send funds to 'frostfed wallet address'")

	t.Log("the log stalls without a quorum")
	c.Stop("member2")
	await(cli.ExitError, "2s", "^problem +health: too few .*\n +-> the operator of member2",
		"^warning +member member2: .*\n.*/p2p/12D3")

	t.Log("without the daemon, doctor dials the members and reads the database")
	c.Stop("member1")
	file.Seeds = c.Start("member2").Addrs()
	must.Do(t, file.Write(dir))
	await(cli.ExitOK, "15s", "^warning +daemon: not running",
		"^ok +backup: last made on 2", "^ok +database: all", "^ok +member member2: responded at")

	t.Log("seven problems are reported together")
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must.Do(t, err)
	defer taken.Close()
	file.API.Metrics = taken.Addr().String()
	file.Chain.URL = "http://127.0.0.1:1"
	file.Policy.Validator = []string{"/nonexistent/validator"}
	must.Do(t, file.Write(dir))
	must.Do(t, os.Chmod(filepath.Join(dir, "charter.toml"), 0o666))
	must.Do(t, os.Chmod(filepath.Join(dir, "keys", "seed.age"), 0o644))
	must.Do(t, os.WriteFile(filepath.Join(dir, "api.key"), nil, 0o600))
	must.Do(t, os.Chmod(filepath.Join(dir, "api.key"), 0o644))
	must.Do(t, os.RemoveAll(filepath.Join(dir, "state")))
	await(cli.ExitError, "15s", "^problem +listen: metrics", "^problem +bitcoin node: ", "^problem +validator: ",
		"^problem +files: .*charter.toml", "^problem +files: .*api.key", "^problem +master seed: ",
		"^problem +database: .*missing", "found 7 problems")

	t.Log("without valid settings, the Bitcoin node is not checked")
	must.Do(t, os.WriteFile(config.Path(dir), fmt.Appendf(nil, "lam = true\n%s", file.Text()), 0o600))
	doctor().want(t, cli.ExitError, `^problem +config: .*unknown key "lam"`, "^skipped +bitcoin node: ")
}

func TestDoctorListsCausesBeforeTheirEffects(t *testing.T) {
	level.Need(t, level.CI)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must.Do(t, err)
	defer taken.Close()
	n := newFreshNode(t, "--listen "+taken.Addr().String())

	o := n.run("doctor").want(t, cli.ExitError, "problems: bitcoin node, listen, charter$")

	for _, command := range []string{"frostfed run", "frostfed backup create"} {
		if strings.Contains(o.stdout, command) {
			t.Errorf("doctor suggests '%s', which needs a federation:\n%s", command, o.stdout)
		}
	}
}

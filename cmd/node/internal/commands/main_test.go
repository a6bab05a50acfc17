package commands

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// repoRoot is the path from this package to the repository root.
const repoRoot = "../../../.."

// TestMain puts the test binary on the PATH as frostfed, so that tests can run the CLI as a process.
func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"frostfed": Main})
}

// TestScripts runs testdata/*.txt, which check the output and exit codes of real processes.
func TestScripts(t *testing.T) {
	level.Need(t, level.CI)
	commands := map[string]func(*testscript.TestScript, bool, []string){
		"append": appendLine,
		"fails":  fails,
		"swap":   swap,
		"until":  until,
		"ports":  func(ts *testscript.TestScript, _ bool, names []string) { ports(t, ts, names) },
	}
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata",
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("FROSTFED_PASSPHRASE_FILE", env.WorkDir+"/pass")
			return os.WriteFile(env.WorkDir+"/pass", []byte("correct horse battery\n"), 0o600)
		},
		Cmds: commands,
	})
}

// loggedWithHint matches a daemon's final error, which is written as a log line.
var loggedWithHint = regexp.MustCompile(`"msg":"exiting","err":.*"hint":"[^"]`)

// fails CODE COMMAND... expects exactly this exit code, nothing on stdout, and an error with a hint on stderr.
func fails(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: fails CODE COMMAND...")
	}

	err := ts.Exec(args[1], args[2:]...)
	code := "0"
	if err != nil {
		code = strings.TrimPrefix(err.Error(), "exit status ")
	}
	if code != args[0] {
		ts.Fatalf("exit code %s, want %s", code, args[0])
	}

	if out := ts.ReadFile("stdout"); out != "" {
		ts.Fatalf("standard output after an error = %q, want nothing", out)
	}
	text := ts.ReadFile("stderr")
	printed := strings.Contains(text, "frostfed: error: ") && strings.Contains(text, "\nfrostfed: hint: ")
	if !printed && !loggedWithHint.MatchString(text) {
		ts.Fatalf("standard error = %q, want an error with a hint", text)
	}
}

// append FILE LINE adds a line at the end.
func appendLine(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: append FILE LINE")
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(ts.ReadFile(args[0])+args[1]+"\n"), 0o600))
}

// swap FILE OLD NEW replaces the only occurrence of OLD.
func swap(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: swap FILE OLD NEW")
	}
	text := ts.ReadFile(args[0])
	if n := strings.Count(text, args[1]); n != 1 {
		ts.Fatalf("%q occurs %d times in %s", args[1], n, args[0])
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(strings.Replace(text, args[1], args[2], 1)), 0o600))
}

// ports NAME... sets each NAME to a loopback port that stays free.
func ports(t *testing.T, ts *testscript.TestScript, names []string) {
	for _, name := range names {
		_, port, err := net.SplitHostPort(kit.FreeAddress(t))
		ts.Check(err)
		ts.Setenv(name, port)
	}
}

// until PATTERN COMMAND... repeats the command until its output matches.
func until(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: [!] until PATTERN COMMAND...")
	}
	output := "stdout"
	if neg { // the command must fail instead
		output = "stderr"
	}
	pattern := regexp.MustCompile(args[0])

	deadline := time.After(90 * time.Second)
	again := time.NewTicker(50 * time.Millisecond)
	defer again.Stop()
	for {
		err := ts.Exec(args[1], args[2:]...)
		failed := err != nil
		if failed == neg && pattern.MatchString(ts.ReadFile(output)) {
			return
		}
		select {
		case <-again.C:
		case <-deadline:
			ts.Fatalf("no %q in the output of %q", args[0], args[1:])
		}
	}
}

// walk visits every command that a user can see.
func walk(c *cobra.Command, visit func(*cobra.Command)) {
	visit(c)
	for _, sub := range c.Commands() {
		if !sub.Hidden && sub.Name() != "help" && sub.Name() != "completion" {
			walk(sub, visit)
		}
	}
}

// TestEveryCommandHasHelpAndAnExample checks that each command has a description and its own example.
func TestEveryCommandHasHelpAndAnExample(t *testing.T) {
	a := &cli.App{Env: os.Getenv}
	walk(rootCmd(a), func(c *cobra.Command) {
		if c.Short == "" || strings.HasSuffix(c.Short, ".") {
			t.Errorf("%s: short description = %q, want non-empty text without a period", c.CommandPath(), c.Short)
		}
		if c.HasSubCommands() {
			return
		}

		if c.Long == "" {
			t.Errorf("%s: the description is missing", c.CommandPath())
		}
		if !strings.Contains(c.Example, c.CommandPath()) {
			t.Errorf("%s: the example is %q, want one of this command", c.CommandPath(), c.Example)
		}
		for _, line := range strings.Split(c.Long+"\n"+c.Example, "\n") {
			if len(line) > 120 {
				t.Errorf("%s: line of %d characters, want at most 120: %s", c.CommandPath(), len(line), line)
			}
		}
	})
}

// TestExamplesParse parses every example, to catch flags that no longer exist.
func TestExamplesParse(t *testing.T) {
	a := &cli.App{Env: os.Getenv}
	walk(rootCmd(a), func(c *cobra.Command) {
		text := strings.ReplaceAll(c.Example, "\\\n", " ")
		for _, line := range strings.Split(text, "\n") {
			line, _, _ = strings.Cut(line, "  #")
			_, command, found := strings.Cut(line, "frostfed ")
			if !found {
				continue
			}
			if err := parseExample(command); err != nil {
				t.Errorf("%s: example %q: %v", c.CommandPath(), line, err)
			}
		}
	})
}

// parseExample parses what follows "frostfed" in a shell command line, up to any operator or redirection.
func parseExample(command string) error {
	command, _, _ = strings.Cut(command, " | ")
	command, _, _ = strings.Cut(command, " && ")
	var words []string
	for _, w := range strings.Fields(command) {
		if w == ">" || strings.HasPrefix(w, "3<") {
			break
		}
		words = append(words, w)
	}

	target, rest, err := rootCmd(&cli.App{Env: os.Getenv}).Find(words)
	if err != nil {
		return err
	}
	if err := target.ParseFlags(rest); err != nil {
		return err
	}
	if target.HasSubCommands() && target.Name() != "demo" { // demo also runs without a subcommand
		return fmt.Errorf("%s needs a subcommand", target.CommandPath())
	}
	return nil
}

// A script that still uses a removed command must fail. The subcommand must not be taken as an argument, or just print
// the help.
func TestRemovedCommandsAndFlagsAreUnknown(t *testing.T) {
	term := terminal{t, t.TempDir()}
	refuse := func(line, message string) {
		t.Helper()
		if o := term.run(line, cli.ExitUsage, message, "^frostfed: hint: "); o.stdout != "" {
			t.Errorf("frostfed %s printed %q, want only an error", line, o.stdout)
		}
	}

	removed := []string{
		"dev find", "dev lab", "dev localnet", "payout check", "wallet addresses", "member deposit",
		"pool utxos", "pool table", "pool reward", "payout psbt", "wallet signer",
		"admin config check", "admin config show", "admin config default", "admin upgrade check",
	}
	for _, command := range removed {
		for _, line := range []string{command, command + " 1", command + " --help", "help " + command} {
			refuse(line, "unknown command|unexpected argument")
		}
	}

	for _, flag := range []string{"--listen", "--seed", "--chain-url", "--api-listen", "--metrics", "--log-level"} {
		refuse("run "+flag+" x", "unknown flag: "+flag)
	}

	for _, line := range []string{
		"help", "--help", "help pool rewards", "pool --help", "payout create list.csv --help",
	} {
		term.run(line, cli.ExitOK, "^Usage:")
	}
}

func TestAFlagThatWouldHaveNoEffectIsRefused(t *testing.T) {
	term := terminal{t, t.TempDir()}
	lines := []string{
		"payout create list.csv --network regtest",
		"payout create list.csv --dry-run --wait",
		"wallet address --list --label shop",
		"bond close",
		"pool rewards --balances",
		"pool rewards 1 --balances --payday",
		"doctor --passphrase-file x",
	}
	for _, line := range lines {
		term.run(line, cli.ExitUsage)
	}
}

func TestDefaultSettingsNeedNoMember(t *testing.T) {
	term := terminal{t, ""}
	term.run("admin config --default signet", cli.ExitOK, `^network = "signet"`)
	term.run("admin config --default moonnet", cli.ExitUsage, "moonnet")
}

// This covers the flags that take a duration or a URL. Flags for other addresses are stored as settings, which package
// config tests.
func TestEachFlagTakesDaysOrHostAndPort(t *testing.T) {
	const refusal = "not a duration"
	isURL := regexp.MustCompile(`\bURL\b|JSON-RPC`)
	walk(rootCmd(new(cli.App)), func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			var cases map[string]string
			switch {
			case f.Value.Type() == "duration" || strings.HasPrefix(f.Usage, "how long"):
				cases = map[string]string{
					"2d":      "48h0m0s",
					"0.5d30m": "12h30m0s",
					"90s":     "1m30s",
					"7":       refusal,
					"999999d": refusal,
				}
			case f.Name == "api":
				cases = map[string]string{"localhost:9": "https://localhost:9", "a.org:9": "https://a.org:9"}
			case isURL.MatchString(f.Usage):
				cases = map[string]string{"localhost:9": "http://localhost:9", "a.org:9": "https://a.org:9"}
			}

			for text, want := range cases {
				t.Run(c.CommandPath()+" --"+f.Name+" "+text, func(t *testing.T) {
					err := f.Value.Set(text)
					if got := fmt.Sprint(f.Value, err); !strings.Contains(got, want) {
						t.Errorf("value and error = %s, want %s", got, want)
					}
				})
			}
		})
	})
}

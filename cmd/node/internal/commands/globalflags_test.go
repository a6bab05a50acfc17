package commands

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// A new command that reads the data directory, or no directory at all, fails this test until it has a cli.Scope.
func TestEveryCommandObeysOrRefusesTheAPIFlag(t *testing.T) {
	complete := strings.NewReplacer("LEVEL", "read", "RATE", "1", "INDEX", "1", "DIFFICULTY", "1",
		"dashboard", "dashboard --print", "wallet watch", "wallet watch --gap-limit 1",
		"[FILE] [--to ADDRESS --amount AMOUNT]", "FILE")
	walk(rootCmd(&cli.App{Env: os.Getenv}), func(c *cobra.Command) {
		if c.HasSubCommands() {
			return
		}
		args := strings.Fields(complete.Replace(c.Parent().CommandPath() + " " + c.Use))[1:]
		o := execute(t, "", "", append(args, "--api", "ftp://nowhere")...)
		if !regexp.MustCompile("--api has no effect|--api: address must be").MatchString(o.stdout + o.stderr) {
			t.Errorf("%v neither dialed --api nor rejected it:\n%s%s", args, o.stdout, o.stderr)
		}
		if strings.Contains(o.stdout+o.stderr, "--api has no effect") {
			return
		}

		// Every command that accepts the flag treats the variable the same way.
		env := map[string]string{"FROSTFED_API": "ftp://nowhere"}
		want := strings.ReplaceAll(o.stdout+o.stderr, "--api", "$FROSTFED_API")
		if got := executeWithEnv(t, env, "", args...); got.stdout+got.stderr != want {
			t.Errorf("%v with FROSTFED_API printed %q, want %q", args, got.stdout+got.stderr, want)
		}
		executeWithEnv(t, env, "", append(args, "--dir", "x")...).want(t, cli.ExitUsage, "can't be combined")
	})
}

func TestGlobalFlagsAreNeverIgnored(t *testing.T) {
	term := terminal{t, t.TempDir()}
	lines := []string{
		"doctor --api x",
		"admin card --token-file x",
		"backup create file --api x",
		"version --dir x",
		"status --api x --dir y",
		"status --api http://127.0.0.1:1 --api-cert x",
		"run --json --log-format text",
		"admin config --default signet --dir x",
		"admin charter file --dir x",
		"join --restored --public-network",
		"create --charter file --seed x",
		"payout create file --dry-run --network regtest --api x",
		"verify evidence file --charter c --dir x",
		"verify federation directory --charter c --chain-url u --dir x",
		"verify balance miner --mirror m --federation f --dir x",
		"pool watchtower directory --mirror m --federation f --network signet --chain-url u --dir x",
	}
	for _, line := range lines {
		term.run(line, cli.ExitUsage, "has no effect")
	}

	term.run("status --api http://127.0.0.1:1 --api-cert x", cli.ExitUsage, "pass --api https://")
	term.run("pool watchtower files --once --mirror m --network signet --dir x --federation "+strings.Repeat("ab", 32),
		cli.ExitUsage, "doesn't configure a Bitcoin node for signet")

	for _, flag := range []string{"--dir", "--api", "--token-file", "--api-cert"} {
		term.run("admin stop "+flag+"=", cli.ExitUsage, flag+" is empty")
	}
}

package commands

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestBondsAreVerifiedFromOutsideAndWithdrawnAlone(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	terms := funds.DefaultBondTerms(1_000_000)
	terms.Delay = 40
	terms.DepositDelay = 40
	terms.Renewal = 30
	c := newCluster(t, 2, frostfedtest.WithBonds(terms))
	cfg := c.Config("member1")
	dir := filepath.Join(t.TempDir(), "bonds")
	url := chaintest.Serve(t, c.Regtest())
	mine := func(blocks int) {
		_, err := c.Regtest().Mine(blocks, []byte{0x51}) // OP_TRUE
		must.Do(t, err)
	}

	if out := execute(t, cfg.Dir, "", "bond", "status").stdout; strings.Contains(out, "pay to") {
		t.Errorf("a bonded member was told to pay:\n%s", out)
	}
	execute(t, cfg.Dir, "", "bond", "status").
		want(t, cli.ExitOK, `^member1 +locked +0\.01000000`, `^member2 +locked`, `^exit delay +40 blocks`,
			`^0 +\d+ +1 +2 `)
	execute(t, cfg.Dir, "", "bond", "status", "--json").
		want(t, cli.ExitOK, `"bondSat":"1000000"`, `"bondTransactions/0"`)

	// An outsider verifies the bonds using the command that the export suggests.
	next := execute(t, cfg.Dir, "", "bond", "status", "--export", dir).want(t, cli.ExitOK).stdout
	suggested := strings.Split(next, "'")[1]
	verification := append(strings.Fields(suggested)[1:], "--chain-url", url)
	verify := func() outcome { return execute(t, t.TempDir(), "", verification...) }
	verify().want(t, cli.ExitOK, `^member1 +12D3\w+ +0\.01000000 +locked`, `^locked +0\.02000000 BTC`)
	execute(t, t.TempDir(), "", "verify", "federation", dir, "--federation", strings.Repeat("0", 64)).
		want(t, cli.ExitError, "another federation")

	// A call that gets no answer says nothing about the files.
	gateway, gatewayURL := newNodeGateway(t, c.Regtest())
	wantNoVerdict(t, gateway, "don't trust|newer files", func() []string {
		return append(strings.Fields(suggested)[1:], "--chain-url", gatewayURL)
	})

	// The federation stops. A member can withdraw its bond unilaterally, but only after the delay.
	c.Stop("member1")
	c.Stop("member2")
	phrase := filepath.Join(t.TempDir(), "passphrase")
	must.Do(t, os.WriteFile(phrase, cfg.Passphrase, 0o600))
	const owner = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	exit := func(args ...string) outcome {
		common := []string{"bond", "exit", "--to", owner, "--chain-url", url, "--passphrase-file", phrase}
		return execute(t, cfg.Dir, "", append(common, args...)...)
	}
	exit("--fee-rate", "0").want(t, cli.ExitUsage, "out of range")
	exit("--to", "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4").want(t, cli.ExitUsage, "on regtest")
	exit("--fee-rate", "2", "--send").want(t, cli.ExitNotReady, "^state +locked")
	mine(int(terms.Delay))
	verify().want(t, cli.ExitOK, `^member1 .* expired`, `^locked +0\.00000000 BTC`)

	// Without an intact claims.bin, the exit needs the recovery file or the exported claims.
	must.Do(t, os.Truncate(filepath.Join(cfg.Dir, "claims.bin"), 20))
	exit("--fee-rate", "2").want(t, cli.ExitOK, "^state +ready")
	must.Do(t, os.Remove(filepath.Join(cfg.Dir, "claims.bin")))
	exit("--fee-rate", "2").want(t, cli.ExitOK, "^state +ready") // as after a restore (bonds-10)
	must.Do(t, os.Remove(filepath.Join(cfg.Dir, "recovery.json")))
	exit("--fee-rate", "2").want(t, cli.ExitError, "recovery.json is not in the data directory")
	claims := filepath.Join(dir, "exit.claims")
	exit("--fee-rate", "2", "--claims", claims).want(t, cli.ExitOK, "^state +ready", "nothing was sent")
	mine(1)
	verify().want(t, cli.ExitOK, `^member1 .* expired`)

	// Only --send spends the bond.
	var sent struct {
		Exits []struct {
			State     string
			AmountSat int64 `json:",string"`
		}
	}
	out := exit("--fee-rate", "2", "--claims", claims, "--send", "--json").want(t, cli.ExitOK).stdout
	must.Do(t, json.Unmarshal([]byte(out), &sent))
	if len(sent.Exits) != 1 {
		t.Fatalf("the exits are %+v, want only this member's bond", sent.Exits)
	}
	if got := sent.Exits[0].State; got != "sent" {
		t.Errorf("the exit is %s, want sent", got)
	}
	if got := sent.Exits[0].AmountSat; got < 999_000 {
		t.Errorf("exit pays %d sat, want the bond minus a small fee", got)
	}
	mine(1)
	verify().want(t, cli.ExitOK, `^member1 .* spent`, `^member2 .* expired`)
}

func TestAClosingFederationHandsOutNoAddress(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	all := terminalsOf(t, newCluster(t, 2, frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000))))
	all[0].run("wallet address --label shop", cli.ExitOK)

	together(all, "bond close --yes "+rescueAddress)
	all[0].until("status", "^state +closing")
	all[0].run("wallet address", cli.ExitError, "have closed the federation")
	all[0].run("wallet address --label shop", cli.ExitError, "have closed the federation")
}

func TestJoinExplainsHowToAddARefundAddress(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	alice := terminalsOf(t, newCluster(t, 2, frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000))))[0]
	erin := terminal{t, filepath.Join(t.TempDir(), "erin")}
	phrase := " --passphrase-file " + erin.file("a long enough passphrase")
	erin.run("init --name erin --network regtest --listen 127.0.0.1:9470 --lan --work-factor 10"+phrase, cli.ExitOK)
	join := "join " + erin.file(alice.until("member invite", ".").stdout)

	refused := erin.run(join, cli.ExitError, "hint: run .* your own wallet")
	erin.run(strings.Replace(erin.hintOf(refused), "ADDRESS", rescueAddress, 1)+phrase, cli.ExitOK)
	erin.run(join, cli.ExitOK)
}

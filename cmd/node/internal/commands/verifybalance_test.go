package commands

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds/pool/poolsite"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/pooltest"
	"github.com/frostfed/frostfed/pool"
)

var annTheMiner, benTheMiner = pooltest.Miner("ann"), pooltest.Miner("ben")

// verifyBalance runs the command on a federation's directory, without a data directory. Later flags take precedence.
func verifyBalance(t *testing.T, f *pooltest.Federation, miner string, flags ...string) outcome {
	args := []string{"verify", "balance", miner, "--mirror", string(f.Dir), "--federation", f.ID.String()}
	return execute(t, "", "", append(args, flags...)...)
}

func TestVerifyBalanceReportsWhatItVerifiedAndWhatItDidNot(t *testing.T) {
	t.Parallel()
	f := pooltest.New(t)
	reward := f.UTXO(map[string]bitcoin.Sat{annTheMiner: 1_000_000, benTheMiner: 400})
	expected := f.Add(f.UTXO(map[string]bitcoin.Sat{annTheMiner: 1_000_000}), pool.Batch)
	expected.Height = 0
	f.Publish(f.Add(reward, pool.Provisional), expected,
		f.Add(f.UTXO(map[string]bitcoin.Sat{annTheMiner: 70_000}), pool.Carry),
		f.Add(f.UTXO(map[string]bitcoin.Sat{benTheMiner: 50_000_000}), pool.Undecided))
	mirror := httptest.NewServer(poolsite.Handler(f.Dir))
	defer mirror.Close()

	verifyBalance(t, f, annTheMiner+".rig1", "--mirror", mirror.URL).want(t, cli.ExitOK,
		`^statement +signed by the federation at block 1234; 3 h \d+ min old`, `^block +`+f.Block.String(),
		`^provisional +0.01000000 BTC`, `^credited +0.00070000 BTC, waiting to be paid\nundecided `,
		`^undecided +0.50000000 BTC`, `^no fallback +0.00000000 BTC`, `^payout +reaches the threshold`,
		reward.OutPoint.String()+` +provisional +0.01000000 +passed +not checked +passed .* not before block 1200$`,
		`^Not checked:\n +- that the UTXOs and the block exist`)
	verifyBalance(t, f, benTheMiner).want(t, cli.ExitOK,
		`^threshold +0.00003100 BTC at 1 sat/vB`, `^payout +below the threshold`, `^no fallback +0.00000400 BTC`)
	verifyBalance(t, f, pooltest.Miner("stranger")).want(t, cli.ExitOK, `^payout +no balance in this statement`)
	verifyBalance(t, f, "typo").want(t, cli.ExitOK, `^payout +none: the login`, `^provisional +0.00000000 BTC`)

	type figures struct {
		Height                                   int64
		UncoveredSat, ThresholdSat, UndecidedSat int64 `json:",string"`
	}
	var got figures
	must.Do(t, json.Unmarshal([]byte(verifyBalance(t, f, benTheMiner, "--json").stdout), &got))
	want := figures{Height: 1234, UncoveredSat: 400, ThresholdSat: 3100, UndecidedSat: 50_000_000}
	if got != want {
		t.Errorf("JSON = %+v, want %+v", got, want)
	}
}

func TestVerifyBalanceAllowsForABlockDatedAhead(t *testing.T) {
	t.Parallel()
	f := pooltest.New(t)
	ages := map[time.Duration]string{
		119 * time.Minute: "under 2 h old",
		3 * time.Hour:     "dated in the future according to your clock",
	}
	for ahead, want := range ages {
		f.Time = time.Now().Add(ahead)
		f.Publish()

		verifyBalance(t, f, annTheMiner).want(t, cli.ExitOK, `^statement .*; `+want)
	}
}

func TestVerifyBalanceShowsTheTheftWarning(t *testing.T) {
	t.Parallel()
	f := pooltest.New(t)
	for _, want := range []bool{false, true} {
		f.TheftWarning = want
		f.Publish()

		text := verifyBalance(t, f, annTheMiner).want(t, cli.ExitOK).stdout
		if strings.Contains(text, "keys may be stolen") != want {
			t.Errorf("verify balance printed %q, want warning = %t", text, want)
		}
		verifyBalance(t, f, annTheMiner, "--json").want(t, cli.ExitOK, fmt.Sprintf(`"theftWarning":%t`, want))
	}
}

func TestVerifyBalanceRefusesForgedFallbacks(t *testing.T) {
	t.Parallel()
	owners := map[string]bitcoin.Sat{annTheMiner: 1_000_000}
	forgeries := map[string]func(*pooltest.Federation, pool.UTXO) pool.Entry{
		"bad transaction signature": func(f *pooltest.Federation, u pool.UTXO) pool.Entry {
			forger := *f
			forger.Key = "forger"
			return forger.Add(u, pool.Carry)
		},
		"transaction spends .* instead of": func(f *pooltest.Federation, u pool.UTXO) pool.Entry {
			e := f.Add(u, pool.Carry)
			e.Fallback = f.Add(f.UTXO(owners), pool.Carry).Fallback
			return e
		},
	}
	for problem, forge := range forgeries {
		f := pooltest.New(t)
		f.Publish(forge(f, f.UTXO(owners)))
		verifyBalance(t, f, annTheMiner).
			want(t, cli.ExitError, problem, `^no fallback +0.01000000 BTC`, ` failed +-$`)
	}
}

func TestVerifyBalanceDistinguishesMissingFilesFromInvalidFiles(t *testing.T) {
	t.Parallel()
	f := pooltest.New(t)
	verifyBalance(t, f, annTheMiner).want(t, cli.ExitNotReady, "latest")

	e := f.Add(f.UTXO(map[string]bitcoin.Sat{annTheMiner: 1_000_000}), pool.Carry)
	f.Time = time.Now().Add(-100 * time.Hour)
	f.Publish(e)
	verifyBalance(t, f, annTheMiner, "--federation", strings.Repeat("1", 64)).
		want(t, cli.ExitError, "check --federation")
	verifyBalance(t, f, annTheMiner, "--federation", "9d26").want(t, cli.ExitUsage, "64 hex digits")

	losses := []struct{ dir, want string }{
		{pool.FallbackDir(e.Fallback), `^no fallback +0.01000000 BTC`},
		{pool.BalanceTableDir(e.Index), `^credited +0.00000000 BTC.*\nunverified +0.01000000 BTC`},
	}
	for _, missing := range losses {
		must.Do(t, f.Dir.Remove(missing.dir))
		verifyBalance(t, f, annTheMiner).want(t, cli.ExitNotReady, missing.want, "4 days old")
	}
}

func TestAKnownAddressRefusesOlderKeysAndForgedSuccessors(t *testing.T) {
	t.Parallel()
	f := pooltest.New(t)
	first := f.Key.Address()
	formerMembers := *f
	address := func(known string) outcome {
		return execute(t, "", "", "pool", "address", "--mirror", string(f.Dir), "--federation", f.ID.String(),
			"--known-address", known)
	}

	f.Rotate("second")
	f.Publish()
	address(first).want(t, cli.ExitOK, "^"+f.Key.Address()+"$")
	address(annTheMiner).want(t, cli.ExitUsage, "not your own")

	// Former members still have the first key. They publish with it, and then with a successor key of their own.
	formerMembers.Publish()
	address(f.Key.Address()).want(t, cli.ExitError, "does not descend")
	formerMembers.Rotate("forged")
	formerMembers.Publish()
	verifyBalance(t, f, annTheMiner, "--known-address", f.Key.Address()).want(t, cli.ExitError, "does not descend")
}

func TestAMinerIsPaidByAWatchtowerBesideBitcoind(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	f := pooltest.New(t)
	node := kit.NewBitcoind(t)
	node.Start(t, f.Key.Address())
	chain := []string{
		"--chain-url", "http://" + node.Addr, "--chain-user", kit.RPCUser, "--chain-password-file", node.PasswordFile(),
	}

	block := node.Block(t, node.Mine(t, 1)[0])
	coinbase := block.Transactions[0]
	u := f.UTXO(map[string]bitcoin.Sat{annTheMiner: bitcoin.Sat(coinbase.TxOut[0].Value)})
	invented := f.Add(u, pool.Provisional)
	u.OutPoint = wire.OutPoint{Hash: coinbase.TxHash()}
	e := f.Add(u, pool.Provisional)
	err := node.Call(t.Context(), &e.Height, "getblockcount")
	must.Do(t, err)

	// Using her own Bitcoin node, the miner detects a made-up block and a made-up UTXO.
	f.Height = e.Height
	f.Publish(e)
	verifyBalance(t, f, annTheMiner, chain...).want(t, cli.ExitError, "not in your node's best chain", "pool's chain")
	f.Block = block.BlockHash()
	f.Publish(invented)
	verifyBalance(t, f, annTheMiner, chain...).want(t, cli.ExitError, "never existed", `^provisional +0.00000000 BTC`)
	f.Publish(e)
	verifyBalance(t, f, annTheMiner, chain...).want(t, cli.ExitOK, `passed +passed +passed`)

	// The watchtower copies the fallback payout and broadcasts it after the mirror is gone.
	mirror := httptest.NewServer(poolsite.Handler(f.Dir))
	dir := filepath.Join(t.TempDir(), "watchtower")
	watchtower := append([]string{
		"pool", "watchtower", dir, "--once", "--mirror", mirror.URL,
		"--federation", f.ID.String(), "--network", "regtest",
	}, chain...)
	execute(t, "", "", watchtower...).want(t, cli.ExitOK, "new statement")
	mirror.Close()
	verifyBalance(t, f, annTheMiner, "--mirror", dir).want(t, cli.ExitOK, `^no fallback +0.00000000 BTC`)
	// Mine until the root transaction can be sent, and then the first fee tier.
	for _, blocks := range []int{int(pooltest.Terms.FallbackDelay), 1} {
		node.Mine(t, blocks)
		execute(t, "", "", watchtower...).want(t, cli.ExitNotReady, "broadcast a fallback transaction")
	}
	node.Mine(t, 1)

	var found struct{ Unspents []any }
	err = node.Call(t.Context(), &found, "scantxoutset", "start", []string{"addr(" + annTheMiner + ")"})
	must.Do(t, err)
	if len(found.Unspents) != 1 {
		t.Errorf("the miner has %d outputs, want 1", len(found.Unspents))
	}
}

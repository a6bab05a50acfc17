package commands

import (
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/member/datadir/backup"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/recovery"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

const (
	rescueAddress = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	thiefAddress  = "bcrt1qrp33g0q5c5txsp9arysrx4k6zdkfs4nce4xj0gdcccefvpysxf3qzf4jry"
)

// A lostFederation holds the backups and the recovery file of a 2-of-3 federation whose data directories are gone.
type lostFederation struct {
	t   *testing.T
	dir string
	ca  ed25519.PublicKey // public half of the application key "ca"
}

func (w lostFederation) path(name string) string { return filepath.Join(w.dir, name) }

// args returns the arguments for a rescue subcommand. An argument starting with @ refers to a file in w.dir.
func (w lostFederation) args(line string) []string {
	args := strings.Fields("rescue " + line + " --recovery @recovery.json")
	if strings.Contains(line, "--backup") {
		args = append(args, "--passphrase-file", "@passphrase")
	}
	for i, arg := range args {
		if name, ok := strings.CutPrefix(arg, "@"); ok {
			args[i] = w.path(name)
		}
	}
	return args
}

func (w lostFederation) run(stdin, line string) outcome {
	return execute(w.t, w.path("no data directory"), stdin, w.args(line)...)
}

// start runs a command in the background and waits until its output matches a pattern. The returned function optionally
// interrupts the command, and returns its outcome.
func (w lostFederation) start(line, pattern string) func(interrupt bool) outcome {
	ctx, cancel := context.WithCancel(w.t.Context())
	o := outcome{args: w.args(line)}
	log, err := os.CreateTemp(w.dir, "log")
	must.Do(w.t, err)
	var running sync.WaitGroup
	running.Go(func() {
		o.code = runInProcess(ctx, o.args, noEnv, strings.NewReader("y\n"), log, log)
		_ = log.Close() // the test reads it by name
	})
	w.t.Cleanup(running.Wait)

	output := func() string {
		text, err := os.ReadFile(log.Name())
		must.Do(w.t, err)
		return string(text)
	}
	kit.Eventually(w.t, "rescue "+line+" prints "+pattern, func(context.Context) error {
		if !regexp.MustCompile(pattern).MatchString(output()) {
			return fmt.Errorf("output so far: %q", output())
		}
		return nil
	})

	return func(interrupt bool) outcome {
		defer cancel()
		if interrupt {
			cancel()
		}
		running.Wait()
		o.stdout = output()
		return o
	}
}

// newLostFederation also returns a 1 BTC output at the pool's address, which is the only one listed in scan.json.
func newLostFederation(t *testing.T) (lostFederation, *wire.TxOut) {
	w := lostFederation{t: t, dir: t.TempDir()}
	c := newCluster(t, 3, frostfedtest.WithBitcoin(), frostfedtest.WithNames("alice", "bob", "carol"))
	w.ca = c.EnsureKey("ca", frostfed.WithSuite(frostfed.Ed25519)).PublicKey()
	for _, name := range c.Names() {
		cfg := c.Config(name)
		kit.Eventually(t, name+" writes the recovery file", func(context.Context) error {
			_, err := os.Stat(filepath.Join(cfg.Dir, "recovery.json"))
			return err
		})
	}

	// Only the backups and the newest recovery file survive.
	var file *recovery.File
	for _, name := range c.Names() {
		cfg := c.Config(name)
		c.Stop(name)
		b, err := backup.Create(cfg.Dir, w.path(name), cfg.Passphrase, keystore.WorkFast)
		must.Do(t, err)
		if file == nil || b.Recovery.Compare(file) > 0 {
			file = b.Recovery
		}
		must.Do(t, os.WriteFile(w.path("passphrase"), cfg.Passphrase, 0o600))
		must.Do(t, os.RemoveAll(cfg.Dir))
	}
	text, err := file.Encode()
	must.Do(t, err)
	must.Do(t, os.WriteFile(w.path("recovery.json"), text, 0o600))

	root, err := file.Root(file.Keys[0])
	must.Do(t, err)
	pool, err := root.Derive(bitcoin.Path{Branch: bitcoin.Pool})
	must.Do(t, err)
	result := fmt.Sprintf(`{"success": true, "height": 100, "bestblock": "aa", "unspents": [{"txid": "%064x", "vout": 0,
		"scriptPubKey": "%x", "desc": "tr([%x/5/0]%x)", "amount": 1.0, "coinbase": true, "height": 1}]}`,
		1, pool.Script, root.Fingerprint(), pool.InternalKey)
	must.Do(t, os.WriteFile(w.path("result.json"), []byte(result), 0o600))
	must.Do(t, os.WriteFile(w.path("scan.json"), []byte(w.run("", "descriptors").stdout+result), 0o600))
	return w, wire.NewTxOut(1e8, pool.Script)
}

func TestOperatorsRescueFundsFromBackupsAndFollowTheHints(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	w, prevout := newLostFederation(t)
	w.run("", "descriptors").want(t, cli.ExitOK, `tpub\w+/5/\*`, `^treasury/1 +2 of `, "will miss funds")
	saved := asUTF16(string(must.Get(os.ReadFile(w.path("recovery.json")))))
	w.run("", "descriptors --own "+writeInput(t, saved)).want(t, cli.ExitOK)

	plan := func(dir, flags string) outcome {
		const order = " --scan @scan.json --signers alice,bob --fee-rate 10 --to " + rescueAddress
		return w.run("", "plan "+dir+order+flags)
	}
	plan("@first", " --fee-rate 501").want(t, cli.ExitError, "above 500 sat/vB", "--allow-high-fee")
	plan("@high", " --fee-rate 501 --allow-high-fee").want(t, cli.ExitOK)

	scan, err := os.ReadFile(w.path("scan.json"))
	must.Do(t, err)
	must.Do(t, os.WriteFile(w.path("small.json"), []byte(strings.Replace(string(scan), "1.0,", "0.00005,", 1)), 0o600))
	plan("@small", " --scan @small.json").want(t, cli.ExitError, `^1 +0\.00005000 +the fee would exceed a tenth`)
	plan("@small", " --scan @small.json --allow-high-fee").want(t, cli.ExitOK)

	plan("@first", " --to bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4").want(t, cli.ExitError, "is for mainnet")
	plan("@first", " --exclude-pool").want(t, cli.ExitError, `^1 +1\.00000000 +left to the miners`, "for each reason",
		"may have no fallback payout")
	w.run("", "plan @first --scan @scan.json --signers alice --fee-rate 10 --to "+rescueAddress).
		want(t, cli.ExitError, "wrong signers", "add enough .* to --signers")
	plan("@first", "").want(t, cli.ExitOK, "voids the miners'")
	plan("@first", "").want(t, cli.ExitError, "use a new directory")

	// Each signer checks the plan again, and must confirm it.
	w.run("y\n", "sign @high --backup @alice").want(t, cli.ExitError, "--allow-high-fee")
	w.run("y\n", "sign @first --backup @carol").want(t, cli.ExitError, "any of the signers")
	w.run("y\n", "sign @first --backup @alice --to "+thiefAddress).want(t, cli.ExitError, "do not sign")
	w.run("n\n", "sign @first --backup @alice").want(t, cli.ExitError, "not confirmed", "voids the miners'",
		`^spends +1\.00000000 BTC`, `^pays +0\.99999010 BTC to `+rescueAddress, `^fee +0\.00000990 BTC \(10 sat/vB\)`)
	w.run("", "finish @first").want(t, cli.ExitNotReady, "alice .* has not arrived", "bob .* has not arrived")

	// An interrupted signer cannot continue with the same plan.
	end := w.start("sign @first --backup @alice", "waiting for bob")
	end(true).want(t, cli.ExitError, "interrupted", "with a new directory")
	w.run("y\n", "sign @first --backup @alice").want(t, cli.ExitError, "was interrupted", "with a new directory")

	// With a new plan, Alice and Bob sign a valid transaction.
	plan("@second", "").want(t, cli.ExitOK)
	end = w.start("sign @second --backup @alice --to "+rescueAddress, "waiting for bob")
	w.run("y\n", "sign @second --backup @bob").want(t, cli.ExitOK, "^Signed")
	end(false).want(t, cli.ExitOK, "^Signed")
	w.run("", "sign @second --backup @bob").want(t, cli.ExitOK, "already")
	w.run("", "finish @second").want(t, cli.ExitOK, "sendrawtransaction < .*plan-1.tx")

	text, err := os.ReadFile(w.path("second/plan-1.tx"))
	must.Do(t, err)
	var tx wire.MsgTx
	must.Do(t, tx.Deserialize(hex.NewDecoder(strings.NewReader(strings.TrimSpace(string(text))))))
	if err := bitcoin.Verify(&tx, []*wire.TxOut{prevout}); err != nil {
		t.Errorf("the script engine rejected the rescue: %v", err)
	}

	// A signer only signs the message that it supplied itself (rescue-7).
	const message = " --key ca --message @next"
	must.Do(t, os.WriteFile(w.path("next"), []byte("our next key"), 0o600))
	plan("@third", message).want(t, cli.ExitUsage, "not allowed for a message")
	w.run("", "plan @third --signers alice,bob"+message).want(t, cli.ExitOK, "^signs +the message",
		fmt.Sprintf("^public key +%x$", w.ca), "same --key, .* --message")
	for _, flags := range []string{"@third", "@third --key ca --message @scan.json", "@high" + message} {
		w.run("y\n", "sign --backup @alice "+flags).want(t, cli.ExitError, "does not match")
	}

	end = w.start("sign @third --backup @alice"+message, "waiting for bob")
	w.run("y\n", "sign @third --backup @bob"+message).want(t, cli.ExitOK, `^message +"our next key"$`)
	end(false).want(t, cli.ExitOK)
	w.run("", "finish @third").want(t, cli.ExitOK, "plan-1.sig")
	signature, err := os.ReadFile(w.path("third/plan-1.sig"))
	must.Do(t, err)
	if !ed25519.Verify(w.ca, []byte("our next key"), signature) {
		t.Error("the message signature is invalid")
	}
}

// This tests rule rescue-8.
func TestPlanRejectsAnIncompleteScan(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	w, _ := newLostFederation(t)
	plan := func(scan, flags string) outcome {
		must.Do(t, os.WriteFile(w.path("parts.json"), []byte(scan), 0o600))
		return w.run("", "plan "+t.TempDir()+" --scan @parts.json --signers alice,bob --fee-rate 10 --to "+
			rescueAddress+flags)
	}
	if young := w.run("", "descriptors"); strings.Contains(young.stderr, "SCAN IN PARTS") {
		t.Errorf("a young federation was told to scan in parts:\n%s", young.stderr)
	}
	w.run("", "descriptors --part-size 0").want(t, cli.ExitUsage, "from 1 to 1500000")
	w.run("", "descriptors --part-size 1 --gap-limit 100000").want(t, cli.ExitError, "raise --part-size")

	// Even a young federation can be scanned in parts, so a result on its own may not be the whole scan.
	funded := string(must.Get(os.ReadFile(w.path("result.json"))))
	w.run("", "descriptors --part-size 400").want(t, cli.ExitOK, "^SCAN IN PARTS")
	for _, flags := range []string{"", " --partial-scan"} {
		plan(funded, flags).want(t, cli.ExitError, "doesn't start with the descriptors", "step 3")
	}

	// The recovery file now lists more addresses than fit into one part.
	file := must.Get(recovery.Parse(must.Get(os.ReadFile(w.path("recovery.json")))))
	file.Keys[0].Branches[0].Count = 1 << 21
	must.Do(t, os.WriteFile(w.path("recovery.json"), must.Get(file.Encode()), 0o600))
	listed := w.run("", "descriptors")
	listed.want(t, cli.ExitOK, `^SCAN IN PARTS \(2 in all\)`)
	parts := strings.SplitAfter(listed.stdout, "\n")

	const empty = `{"success": true, "height": 100, "bestblock": "aa", "unspents": []}`
	plan(parts[0]+funded+parts[1]+empty, "").want(t, cli.ExitOK, `found 1\.00000000 BTC in 1 UTXOs at block 100`)
	plan(parts[0]+funded, "").want(t, cli.ExitError, "part 2 of 2 is missing", "Scan in parts")
	plan(parts[0]+funded+parts[1]+strings.Replace(empty, "aa", "bb", 1), "").
		want(t, cli.ExitError, "different blocks", "setnetworkactive false")
	plan(parts[0]+funded, " --partial-scan").want(t, cli.ExitOK, "WARNING: this is a partial scan")
}

func TestForgedRecoveryFileIsNoticedAndCannotLockABackup(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	w, _ := newLostFederation(t)
	w.run("", "descriptors --own @recovery.json").want(t, cli.ExitOK, `^checksum +\w{32}`)
	w.run("", "plan @plans --scan @scan.json --signers alice,bob --fee-rate 10 --to "+rescueAddress).
		want(t, cli.ExitOK, "The scan found")

	// The forged file claims to be newer, and hides the addresses of the first key.
	own, err := os.ReadFile(w.path("recovery.json"))
	must.Do(t, err)
	file, err := recovery.Parse(own)
	must.Do(t, err)
	must.Do(t, os.Rename(w.path("recovery.json"), w.path("own.json")))
	file.Serial++
	file.Keys[0].Branches = nil
	text, err := file.Encode()
	must.Do(t, err)
	must.Do(t, os.WriteFile(w.path("recovery.json"), text, 0o600))

	w.run("", "descriptors --own @own.json").want(t, cli.ExitError, "missing addresses")
	w.run("n\n", "sign @plans --backup @alice").want(t, cli.ExitError, "missing addresses")
	w.run("n\n", "sign @plans --backup @alice --seed-only").want(t, cli.ExitError, "not confirmed")
	w.run("", "bond descriptors --backup @alice").want(t, cli.ExitError, "missing addresses")
	w.run("", "bond descriptors --backup @alice --seed-only").
		want(t, cli.ExitError, "'frostfed rescue plan', which covers all")
}

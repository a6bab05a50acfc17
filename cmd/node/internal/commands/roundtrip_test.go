package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// jsonAt returns the value at a path such as "keys.0.name" in a command's JSON output, formatted as text.
func jsonAt(t *testing.T, o outcome, path string) string {
	t.Helper()
	var value any
	must.Do(t, json.Unmarshal([]byte(o.stdout), &value))
	for step := range strings.SplitSeq(path, ".") {
		switch parent := value.(type) {
		case map[string]any:
			value = parent[step]
		case []any:
			i, err := strconv.Atoi(step)
			must.Do(t, err)
			value = nil
			if i < len(parent) {
				value = parent[i]
			}
		default:
			value = nil
		}
	}
	if value == nil {
		t.Fatalf("frostfed %v: no %s in %s", o.args, path, o.stdout)
	}
	return fmt.Sprint(value)
}

// A roundTrip feeds an item from a list command into the command that shows it.
type roundTrip struct {
	list      string
	listText  string // captures the item's ID from the text output
	listPath  string // the item's resource name in the JSON output
	show      string
	shownPath string // the same name in the JSON output of show
}

func (r roundTrip) check(term terminal) {
	t := term.t
	t.Helper()
	id := term.capture(term.until(r.list, r.listText).stdout, r.listText)
	name := jsonAt(t, term.run(r.list+" --json", cli.ExitOK), r.listPath)

	for _, arg := range []string{id, name} {
		shown := term.run(fmt.Sprintf("%s %q --json", r.show, arg), cli.ExitOK)
		if got := jsonAt(t, shown, r.shownPath); got != name {
			t.Errorf("%s %q shows %s, want %s", r.show, arg, got, name)
		}
	}
}

func TestListOutputIsAcceptedByShow(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, frostfedtest.WithBitcoin(), frostfedtest.WithValidator(nil))
	c.EnsureKey("app/2", frostfed.WithSuite(frostfed.Ed25519))
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]

	// Give every list an item: an approved payout, an open proposal, a signing request and a piece of evidence.
	list := alice.list(10_000, 20_000)
	together(all, `payout create --id "week 47" `+list)
	alice.until("payout list", "^week 47 +queued")
	alice.run("payout create --id payouts/week-48 "+list, cli.ExitOK)
	bob.run("sign message hello --key keys/app/2 --no-wait", cli.ExitOK)
	saveEvidence(t, c, "member1", "member2")

	trips := []roundTrip{
		{"key list", `^(app/2) `, "keys.0.name", "key show", "key.name"},
		{"proposal list", `^(\d+) +open`, "proposals.0.name", "proposal show", "proposal.name"},
		{"proposal list", `^(\w{12}) +app/2`, "signingRequests.0.name", "proposal show", "name"},
		{"sign list", `^(\w{12}) +open`, "signingRequests.0.name", "sign show", "name"},
		{"payout list", `^(week 47) `, "payouts.0.name", "payout show", "payout.name"},
		{"payout list", ` proposal (\d+),`, "proposals.0.name", "proposal show", "proposal.name"},
		{"member evidence", `^(\w{12}) +member2`, "evidence.0.name", "member evidence", "name"},
	}
	for _, trip := range trips {
		trip.check(alice)
	}

	// Commands that act on a resource take its name too.
	inbox := alice.run("proposal list --json", cli.ExitOK)
	proposal := jsonAt(t, inbox, "proposals.0.name")
	request := jsonAt(t, inbox, "signingRequests.0.name")
	member := jsonAt(t, alice.run("member list --json", cli.ExitOK), "members.1.name")
	alice.run("payout show week-48", cli.ExitOK, `pay "week-48"`)
	alice.run("proposal approve --yes "+proposal, cli.ExitOK)
	alice.run("proposal withdraw "+proposal, cli.ExitOK, "^state +withdrawn")
	alice.run("proposal reject "+proposal, cli.ExitOK, "can never take effect", "cancel --unknown")
	alice.run("proposal reject "+request, cli.ExitOK, "You rejected")
	alice.run("proposal approve --yes --override "+request, cli.ExitOK, "rejection was lifted")
	alice.run(`payout cancel "payouts/week 47"`, cli.ExitOK, `cancel payout "week 47"`)
	alice.run("key retire keys/app/2 --yes", cli.ExitOK, "^state +open")
	alice.run("key create keys/other --suite SUITE_P256 --json", cli.ExitOK, `"keyId":"other"`, "SUITE_P256")
	alice.run("admin token create app --access ACCESS_LEVEL_PROPOSE --key keys/app/2 --json",
		cli.ExitOK, `\["keys/app/2"\]`)
	alice.run("member remove --yes --weaken "+member, cli.ExitOK)
}

// saveEvidence gives one member a proof that another voted twice.
func saveEvidence(t *testing.T, c *frostfedtest.Cluster, holder, culprit string) {
	t.Helper()
	status, err := c.Member(holder).Status(t.Context())
	must.Do(t, err)
	identity, err := frostfed.Identity(c.Config(culprit))
	must.Do(t, err)
	secret, err := identity.Raw()
	must.Do(t, err)

	dir := filepath.Join(c.Config(holder).Dir, "evidence")
	must.Do(t, os.Mkdir(dir, 0o700))
	proof := doubleVotes(module.Hash(status.Federation), secret)
	must.Do(t, os.WriteFile(filepath.Join(dir, strings.Repeat("ab", 32)+".pem"), proof, 0o600))
}

func TestPoolListOutputIsAcceptedByShow(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	alice := terminalsOf(t, c)[0]
	alice.until("pool address", "^bcrt1p")
	c.MineReward(map[string]uint64{annTheMiner: 1})

	roundTrip{"pool rewards", `provisional .* (\w+:\d+)$`, "rewards.0.name", "pool rewards", "name"}.check(alice)

	utxo := jsonAt(t, alice.run("pool status --utxos --json", cli.ExitOK), "poolUtxos.0.name")
	alice.run("pool rewards --balances "+utxo, cli.ExitOK, "^"+annTheMiner+",5000000000$")
	miner := jsonAt(t, alice.run("pool miner --json "+annTheMiner, cli.ExitOK), "name")
	alice.run("pool miner "+miner, cli.ExitOK, "^provisional +50.00000000 BTC")
	alice.run("pool status --json", cli.ExitOK, `"provisionalSat":"5000000000"`)
}

func TestPrintedKeysAndSignaturesVerify(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, frostfedtest.WithBitcoin())
	c.EnsureKey("ed", frostfed.WithSuite(frostfed.Ed25519))
	c.EnsureKey("btc")
	alice := terminalsOf(t, c)[0]

	// signatures returns a signature as text output prints it, and as JSON does.
	signatures := func(args string) []string {
		text := alice.run("sign message "+args, cli.ExitOK).stdout
		asJSON := alice.run("sign message --json "+args, cli.ExitOK)
		return []string{strings.TrimSpace(text), jsonAt(t, asJSON, "result")}
	}
	ed := alice.run("key show ed --json", cli.ExitOK)
	edHex := alice.capture(alice.run("key show ed", cli.ExitOK).stdout, `^public key +(\w+)`)
	btc := alice.run("key show btc --json", cli.ExitOK)
	address := jsonAt(t, btc, "addresses.0.address")
	hash := strings.Repeat("ab", 32)

	tests := []struct {
		sign   string
		verify [][]string // each way to specify the key and message
	}{
		{"hello --key ed", [][]string{
			{"--text=hello", "--public-key=" + edHex, "--suite=ed25519"},
			{"--text=hello", "--public-key=" + jsonAt(t, ed, "key.publicKey"), "--suite=" + jsonAt(t, ed, "key.suite")},
			{"--text=hello", "--public-key=" + jsonAt(t, ed, "openssh")},
			{"--text=hello", "--public-key=" + jsonAt(t, ed, "pem")},
		}},
		{hash + " --hash --key btc", [][]string{{"--hex=" + hash, "--public-key=" + jsonAt(t, btc, "key.publicKey")}}},
		{"hello --key btc", [][]string{{"--text=hello", "--address=" + address}}},
		{"hello --key btc --no-prefix", [][]string{{"--text=hello", "--address=" + address}}},
	}
	for _, test := range tests {
		for _, signature := range signatures(test.sign) {
			for _, flags := range test.verify {
				args := append([]string{"verify", "signature", signature}, flags...)
				execute(t, "", "", args...).want(t, cli.ExitOK, "is valid")
			}
		}
	}
}

func TestPrintedIDsReachTheAPI(t *testing.T) {
	txid := strings.Repeat("ab", 32)
	spend := &pb.WalletStatus_UnrecognizedSpend{Txid: txid}
	lookalike := &pb.WalletStatus_UnrecognizedSpend{Txid: txid[:63] + "0"}
	tests := []struct {
		line   string
		spends []*pb.WalletStatus_UnrecognizedSpend
		want   string // in the request
	}{
		{line: "proposal withdraw proposals/1234", want: "proposals/1234"},
		{line: "proposal reject proposals/1234", want: "proposals/1234"}, // as long as a signing request's short ID
		{line: "payout cancel --payment payments/12", want: "payments/12"},
		{line: "payout bump --payment payments/12 --fee-rate 2", want: "payments/12"},
		{line: "wallet abandon payments/12 --yes", want: "payments/12"},
		{line: "wallet import " + txid + ":0 --index 1 --key a2V5IGJ5dGVzIQ==", want: "key bytes!"},
		{line: "admin resume -y --after " + txid[:12], spends: []*pb.WalletStatus_UnrecognizedSpend{spend}, want: txid},
		{
			line:   "admin resume -y --after " + txid[:12],
			spends: []*pb.WalletStatus_UnrecognizedSpend{spend, lookalike},
			want:   txid[:12],
		},
	}
	for _, test := range tests {
		r := responses{"GetWalletStatus": &pb.WalletStatus{UnrecognizedSpends: test.spends}}
		_, sent := r.record(t, "", test.line)

		// Protobuf puts a string's length before it, so this only matches a whole field.
		if field := string(rune(len(test.want))) + test.want; !strings.Contains(sent, field) {
			t.Errorf("frostfed %s sent %q, want a field with the value %q", test.line, sent, test.want)
		}
	}
}

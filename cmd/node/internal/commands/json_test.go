package commands

import (
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
)

// TestJSONContainsWhatTextShows covers the values that commands compute or fetch in addition to their main API call.
func TestJSONContainsWhatTextShows(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, frostfedtest.WithBitcoin(), frostfedtest.WithValidator(nil))
	c.EnsureKey("app", frostfed.WithSuite(frostfed.Ed25519))
	c.Fund(50_000)
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]

	list := alice.list(10_000, 20_000)
	bob.run("payout create --id first "+list, cli.ExitOK)
	bob.run("payout create --id second "+list, cli.ExitOK)
	removal := bob.proposalOf(bob.run("member remove member1 --yes --weaken", cli.ExitOK))
	bob.run("sign message hello --key app --no-wait", cli.ExitOK)
	alice.until("proposal list", `(?s)^`+removal+` .*Signing requests`)

	tests := []struct {
		line    string
		pattern string // captures a value from the text output
		path    string // the JSON value that must contain it
	}{
		{"key list", `^app .* (\d) of 3`, "keys.0.threshold"},
		{"key list", `^app .* 2 of (\d)`, "memberCount"},
		{"key show app", `^signing +(\d) of`, "key.threshold"},
		{"key show app", `(?s)(-----BEGIN.*)`, "pem"},
		{"member list", `^member1 .*  (\S+( \S+)*)  +\w+$`, "members.0.fingerprint"},
		{"member invite", `fingerprint of committee \d+ is (.*)\.$`, "committeeFingerprint"},
		{"proposal list", `^(\w{12}) +app `, "signingRequests.0.name"},
		{"proposal show " + removal, `^removes +(.*)`, "details.0.text"},
		{"payout show second", `^WARNING: (.*)\.$`, "proposals.0.warnings.0"},
		{"status", `^members +member1, (\w+)`, "members.1.displayName"},
		{"status", `^(\w{12}) +app `, "signingRequests.0.name"},
		{"status", `, ID (\w{64})$`, "status.federationId"},
		{"wallet history", `^in 0\.0*(\d+) `, "inSat"},
		{"wallet history", `= 0\.0*(\d+) BTC`, "netSat"},
		{"proposal reject " + removal, `^(Pending: .*)`, "effect"},
	}
	for _, test := range tests {
		text := alice.run(test.line, cli.ExitOK)
		shown := alice.capture(text.stdout+text.stderr, test.pattern)
		got := jsonAt(t, alice.run(test.line+" --json", cli.ExitOK), test.path)
		if !strings.Contains(got, shown) {
			t.Errorf("%s: JSON has %s = %q, but the text shows %q", test.line, test.path, got, shown)
		}
	}

	utxos := alice.run("wallet utxos --json", cli.ExitOK)
	if got, want := jsonAt(t, utxos, "currentTreasuryKey"), jsonAt(t, utxos, "utxos.0.treasuryKey"); got != want {
		t.Errorf("currentTreasuryKey = %s, want %s", got, want)
	}
}

func TestEmptyListsAreFlatJSONArrays(t *testing.T) {
	tests := map[string]string{
		"payout list":     `{"payments":[],"payouts":[],"proposals":[],"submissions":[],"truncated":false}`,
		"proposal list":   `{"notices":[],"proposals":[],"signingRequests":[],"submissions":[]}`,
		"key list":        `{"keys":[],"memberCount":0}`,
		"member list":     `{"members":[]}`,
		"member evidence": `{"evidence":[]}`,
	}
	for line, want := range tests {
		if got := (responses{}).execute(t, "", line+" --json").stdout; got != want+"\n" {
			t.Errorf("%s --json = %s, want %s", line, got, want)
		}
	}
}

func TestConfigJSONUsesCamelCase(t *testing.T) {
	o := terminal{t, ""}.run("admin config --default signet --json", cli.ExitOK, `"logLevel":"info"`, `"feeMax":\d`)
	if strings.Contains(o.stdout, "_") {
		t.Errorf("the JSON has a key in snake_case: %s", o.stdout)
	}
}

package commands

import (
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

func TestKeyCreateSaysWhatTheSuiteSigns(t *testing.T) {
	tests := map[string]string{
		"":                     "suite is bitcoin, which signs 32-byte hashes .*PSBTs",
		"--suite ed25519":      "suite is ed25519, which signs any message with ordinary Ed25519",
		"--suite ristretto255": "suite is ristretto255, which signs any message with RFC 9591",
		"--suite p256":         "suite is p256, .*not ECDSA",
		"--suite secp256k1":    "suite is secp256k1, .*can't spend bitcoin",
	}
	open := &pb.Proposal{Name: "proposals/1", State: pb.Proposal_STATE_OPEN}
	node := responses{"Approve": open, "GetProposal": open}
	for flags, want := range tests {
		node.execute(t, "", "key create orders "+flags).want(t, cli.ExitOK, want)
	}
}

func TestKeyCreateWarnsOfDifferentOptions(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 2, frostfedtest.WithNames("alice", "bob"))
	terminals := terminalsOf(t, c)
	alice, bob := terminals[0], terminals[1]
	wantNoWarning := func(o outcome) {
		t.Helper()
		if strings.Contains(o.stderr, "WARNING") {
			t.Errorf("frostfed %v printed a warning:\n%s", o.args, o.stderr)
		}
	}
	wantNoWarning(alice.run("key create unrelated --suite p256", cli.ExitOK))

	flagsByKey := map[string]string{"a": "--suite ed25519", "b": "--majority", "c": "--double-sign-protection"}
	for key, flags := range flagsByKey {
		create := "key create " + key
		number := alice.proposalOf(alice.run(create+" "+flags, cli.ExitOK))
		warning := "WARNING: alice asked for a different suite or options in proposal " + number

		bob.run(create, cli.ExitOK, warning, "If this proposal can't pass without them")
		bob.timesOut(create+" --wait", warning)

		wantNoWarning(bob.run(create+" "+flags+" --wait", cli.ExitOK, "The key is ready"))
	}
}

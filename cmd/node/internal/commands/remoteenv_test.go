package commands

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/server"
)

func TestEnvironmentSelectsTheMemberAndToken(t *testing.T) {
	t.Parallel()
	bobAddress := kit.FreeAddress(t)
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithNames("alice", "bob"),
		frostfedtest.WithServer(func(name string, cfg *server.Config) {
			cfg.Socket = true
			if name == "bob" {
				cfg.Listen = bobAddress
			}
		}))
	all := terminalsOf(t, c)
	alice, bob := all[0], all[1]
	newToken := func(term terminal, access string) string {
		secret := term.run("admin token create "+access+" --access "+access, cli.ExitOK).stdout
		return strings.Trim(term.file(secret), `"`)
	}
	aliceReader := newToken(alice, "read")
	aliceAdmin := newToken(alice, "admin")
	bobCert := filepath.Join(bob.dir, "api.crt")

	type env = map[string]string
	remoteBob := env{
		"FROSTFED_API":        bobAddress,
		"FROSTFED_API_CERT":   bobCert,
		"FROSTFED_TOKEN_FILE": newToken(bob, "read"),
	}
	tests := []struct {
		name string
		env  env // in addition to Alice's FROSTFED_DIR
		args []string
		ok   bool
		want string
	}{
		{"remote member", remoteBob, []string{"status"}, true, `^this node +bob`},
		{"remote token", remoteBob, []string{"admin", "pause"}, false, "NOT paused.*approve access"},
		{"local token", env{"FROSTFED_TOKEN_FILE": aliceReader}, []string{"admin", "token", "list"}, false,
			"admin access"},
		{
			"flags win", remoteBob,
			[]string{"status", "--api", filepath.Join(alice.dir, "api.sock"), "--token-file", aliceAdmin},
			true, `^this node +alice`,
		},
		{
			"flag and variables combine", env{"FROSTFED_API": bobAddress},
			[]string{"status", "--api-cert", bobCert, "--token-file", remoteBob["FROSTFED_TOKEN_FILE"]},
			true, `^this node +bob`,
		},
		{"certificate without address", env{"FROSTFED_API_CERT": bobCert}, []string{"status"}, false, "has no effect"},
		{"local command", remoteBob, []string{"admin", "charter", "--dir", alice.dir}, true, "^founders"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			test.env["FROSTFED_DIR"] = alice.dir
			o := executeWithEnv(t, test.env, "", test.args...)
			if succeeded := o.code == cli.ExitOK; succeeded != test.ok {
				t.Fatalf("exit code %d, want success = %t:\n%s%s", o.code, test.ok, o.stdout, o.stderr)
			}
			o.want(t, o.code, test.want)
		})
	}

	t.Run("pause doesn't fall back to the local directory", func(t *testing.T) {
		c.Stop("alice")
		unreachable := env{"FROSTFED_DIR": alice.dir, "FROSTFED_API": kit.FreeAddress(t)}
		executeWithEnv(t, unreachable, "", "admin", "pause").want(t, cli.ExitNotReady, "NOT paused")
		if _, err := os.Stat(filepath.Join(alice.dir, "paused.txt")); err == nil {
			t.Error("the local member was paused instead of the remote one")
		}
	})
}

func TestLocalCommandsDontGuessTheMemberWhileAnotherIsSelected(t *testing.T) {
	t.Parallel()
	env := map[string]string{"HOME": t.TempDir(), "FROSTFED_API": "192.0.2.1:9472"}
	for _, line := range []string{"backup create file", "doctor", "admin card", "bond exit --to " + secondPayee} {
		executeWithEnv(t, env, "", strings.Fields(line)...).want(t, cli.ExitUsage, "only works locally")
	}
}

package commands

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/funds/chaintest"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestLocalnetCreatesOnceAndCleansUp(t *testing.T) {
	chain, err := regtest.Open("")
	must.Do(t, err)
	t.Cleanup(func() { _ = chain.Close() })
	root := t.TempDir()
	cookie := filepath.Join(t.TempDir(), "cookie")
	must.Do(t, os.WriteFile(cookie, []byte("user:password"), 0o600))
	url := chaintest.Serve(t, chain)
	localnet := func(dir, rest string) outcome {
		dir = filepath.Join(root, dir)
		args := []string{"localnet", dir, "--chain-url", url, "--chain-cookie-file", cookie}
		return execute(t, "", "", append(args, strings.Fields(rest)...)...)
	}

	first := localnet("net", "alice bob carol").
		want(t, cli.ExitOK, "^threshold +2 of 3", "scan the chain after block 0")
	const noNode = " --chain-url http://127.0.0.1:1 --timeout 10ms"
	if again := localnet("net", "alice bob carol"+noNode).want(t, cli.ExitOK); again.stdout != first.stdout {
		t.Errorf("second run printed %q, want %q", again.stdout, first.stdout)
	}

	bob := filepath.Join(root, "net", "bob")
	if card, err := datadir.Dir(bob).Card(); err != nil || !slices.Equal(card.Addrs, []string{"/dns4/bob/tcp/9470"}) {
		t.Errorf("bob's card = %+v (error %v), want his host name on it", card, err)
	}
	flags := cli.PassphraseFlags{File: filepath.Join(bob, "passphrase")}
	passphrase, err := (&cli.App{Env: os.Getenv}).Passphrase(t.Context(), flags, cli.ExistingPassphrase)
	must.Succeed(t, "read bob's passphrase file", err)
	if _, err := datadir.Dir(bob).Keys(passphrase); err != nil {
		t.Errorf("open bob's seed with his passphrase file: %v", err)
	}

	localnet("net", "alice bob").want(t, cli.ExitError,
		"doesn't contain a federation of these members", "doesn't exist yet")
	localnet("other", "alice").want(t, cli.ExitUsage, "at least two members")
	localnet("other", "alice alice").want(t, cli.ExitUsage, "duplicate name")
	localnet("other", "../alice bob").want(t, cli.ExitUsage, "is not a valid host name")
	localnet("other", "alice bob --network mainnet").want(t, cli.ExitUsage, "unsafe on mainnet")
	localnet("other", "alice bob"+noNode).want(t, cli.ExitNotReady, "not ready after 10ms")
	if files, err := os.ReadDir(root); err != nil || len(files) != 1 {
		t.Errorf("parent directory contains %v (error %v), want only the first federation", files, err)
	}
}

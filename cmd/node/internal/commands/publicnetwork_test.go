package commands

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	dht "github.com/libp2p/go-libp2p-kad-dht"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p"
)

// ipfsSeed starts a local server for the public DHT and returns its address.
func ipfsSeed(t *testing.T) string {
	t.Helper()
	node, err := barehost.New(barehost.Config{Listen: true})
	must.Do(t, err)
	t.Cleanup(func() { _ = node.Close() })

	server, err := dht.New(node, dht.Mode(dht.ModeServer))
	must.Do(t, err)
	t.Cleanup(func() { _ = server.Close() })
	return fmt.Sprintf("%s/p2p/%s", node.Addrs()[0], node.ID())
}

// initWithSeed initializes a member and returns its data directory and passphrase flag.
func initWithSeed(t *testing.T, name, seed string) (dir, passphraseFlag string) {
	t.Helper()
	base := t.TempDir()
	dir = filepath.Join(base, name)
	passphraseFlag = "--passphrase-file=" + filepath.Join(base, "passphrase")
	must.Do(t, os.WriteFile(filepath.Join(base, "passphrase"), []byte("only for this test\n"), 0o600))
	execute(t, dir, "", "init", "--name", name, "--work-factor", "10", passphraseFlag,
		"--listen", "/ip4/127.0.0.1/tcp/0", "--seed", seed).want(t, cli.ExitOK)
	return dir, passphraseFlag
}

func TestFoundersMeetThroughAnIPFSNodeOnlyWithConsent(t *testing.T) {
	level.Need(t, level.CI)
	seed := ipfsSeed(t)
	alice, alicePhrase := initWithSeed(t, "alice", seed)
	bob, bobPhrase := initWithSeed(t, "bob", seed)

	// Without consent, Alice does not use the public DHT.
	start := []string{"create", "--name", "home", "--members", "2", "--yes", alicePhrase}
	execute(t, alice, "yes\n", start...).
		want(t, cli.ExitNotReady, "connecting to the DHT", "serves only the public IPFS DHT", "--public-network")
	if hint := new(cli.App).Explain(p2p.ErrNoDHT).Hint; strings.Contains(hint, "--public-network") {
		t.Errorf("the hint for an operator who has consented = %q, want no request for consent", hint)
	}

	// With consent, Bob finds her by the code alone.
	output, stdout := io.Pipe()
	exit := make(chan int, 1)
	go func() {
		defer stdout.Close()
		args := append(start, "--public-network", "--timeout", "1m", "--dir", alice)
		exit <- runInProcess(t.Context(), args, noEnv, strings.NewReader(""), stdout, io.Discard)
	}()
	line, err := bufio.NewReader(output).ReadString('\n')
	must.Succeed(t, "read the first founder's code", err)
	go func() { _, _ = io.Copy(io.Discard, output) }()
	code, hasCode := strings.CutPrefix(line, "Code: ")
	if !hasCode || strings.Contains(code, "@") {
		t.Fatalf("the first founder printed %q, want a code without an address", line)
	}

	execute(t, bob, code, "create", "--yes", "--public-network", bobPhrase).
		want(t, cli.ExitOK, "connecting to the DHT", "was created")
	if code := <-exit; code != 0 {
		t.Errorf("the first founder exited with code %d, want 0", code)
	}
	if file, err := config.Load(bob); err != nil || file.PublicNetwork != config.Yes {
		t.Errorf("public_network = %q, %v after setup; want it saved as yes", file.PublicNetwork, err)
	}
}

package node

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/test/kit"
)

func TestChainConfigAllows(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"a light client on signet": func(c *Config) { c.Network, c.Chain.Backend = "signet", "neutrino" },
		"a risk taken knowingly":   func(c *Config) { c.Network, c.Chain.Backend, c.Chain.LightSigner = "mainnet", "neutrino", true },
		"peers of all forms": func(c *Config) {
			c.Chain.Backend, c.Chain.Peers = "neutrino", []string{"node.example.org", "192.0.2.1:18444", "2001:db8::1", "[2001:db8::1]:18444"}
		},
	} {
		cfg := testConfig("alice")
		change(&cfg)
		if err := cfg.Validate(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestLightClient: a member with a light client starts without any peer, keeps its
// headers in the data folder, and says why it cannot sign.
func TestLightClient(t *testing.T) {
	alice, bob := initDir(t, "alice"), initDir(t, "bob")
	charter := charterOf(t, "regtest", alice, bob)
	const reason = "0 peers, 1 needed"
	o := options(t, alice, charter)
	var log bytes.Buffer
	o.Chain, o.Log = nil, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	o.Config.Chain.Backend, o.Config.Chain.Peers = "neutrino", []string{"127.0.0.1:1"}
	n, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	kit.Eventually(t, "the reason is "+reason, func(context.Context) error {
		if err := n.Daemon.ChainTrouble(); !strings.Contains(fmt.Sprint(err), reason) {
			return fmt.Errorf("it is %w", err)
		}
		return nil
	})
	if info, err := os.Stat(alice.neutrino()); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("folder of the headers: %v, %v", info, err)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	if !strings.Contains(log.String(), "no Bitcoin node of its own") {
		t.Errorf("the log does not warn of the light client:\n%s", &log)
	}
}

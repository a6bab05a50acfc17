package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/internal/repeat"
)

// chainFlags say where to see Bitcoin.
type chainFlags struct{ node.ChainConfig }

func (c *chainFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&c.Backend, "chain-backend", "", "rpc, a node of your own (default), or neutrino, a light client")
	f.StringArrayVar(&c.Peers, "chain-peer", nil, "HOST:PORT of a node that serves compact filters, for neutrino (repeatable; default found through DNS)")
	f.StringVar(&c.URL, "chain-url", "", "JSON-RPC of btcd or Bitcoin Core")
	f.StringVar(&c.CookieFile, "chain-cookie-file", "", "Bitcoin Core's cookie file (default that of your own node on this machine, if its data folder is in the usual place)")
	f.StringVar(&c.User, "chain-user", "", "RPC user")
	f.StringVar(&c.PasswordFile, "chain-password-file", "", "file whose first line is the RPC password")
	f.StringVar(&c.CertFile, "chain-cert-file", "", "TLS certificate of btcd")
}

// apply lets flags that were given stand in for what cfg says.
func (c *chainFlags) apply(cfg *node.ChainConfig) {
	for _, f := range []struct {
		flag string
		key  *string
	}{{c.URL, &cfg.URL}, {c.Backend, &cfg.Backend}, {absolute(c.CookieFile), &cfg.CookieFile},
		{c.User, &cfg.User}, {absolute(c.PasswordFile), &cfg.PasswordFile}, {absolute(c.CertFile), &cfg.CertFile}} {
		if f.flag != "" {
			*f.key = f.flag
		}
	}
	cfg.Peers = append(cfg.Peers, c.Peers...)
}

// absolute resolves the path in a flag against the working folder: init writes it to config.toml, and the daemon may
// start in another folder. A path that begins with ~ is kept, so that the check of the configuration explains it.
func absolute(path string) string {
	abs, err := filepath.Abs(path)
	if err != nil || path == "" || strings.HasPrefix(path, "~") {
		return path
	}
	return abs
}

// begin is apply for a configuration that was just made. If no flag says which node to ask, and how, the one of this machine's
// user is asked with its cookie file, as bitcoin-cli does.
func (c *chainFlags) begin(cfg *node.ChainConfig, network string) {
	c.apply(cfg)
	if c.URL != "" || c.User != "" || c.PasswordFile != "" || c.CookieFile != "" {
		return // a cookie is not for other nodes
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return
	}
	sub := network // the data folder of mainnet has none
	if network == bitcoin.Mainnet.String() {
		sub = ""
	}
	for _, folder := range []string{".bitcoin", "Library/Application Support/Bitcoin"} {
		if folder = filepath.Join(home, folder, sub); !missing(folder) {
			cfg.CookieFile = filepath.Join(folder, ".cookie") // it is there while the node runs
			return
		}
	}
}

// syncTimeout is how long a light client may take to fetch the headers of a chain.
const syncTimeout = 30 * time.Minute

// view opens the chain for a command that needs no daemon: by the configuration of the
// data folder if there is one, and by flags. It waits until the backend is in step.
func (a *app) view(ctx context.Context, network bitcoin.Network, flags chainFlags) (backend chain.Backend, done func(), err error) {
	dir, err := a.dir()
	if err != nil {
		return nil, nil, err
	}
	cfg := node.DefaultChain(network.String())
	switch own, err := node.LoadConfig(string(dir)); {
	case err == nil && own.Network == network.String():
		cfg = own.Chain
		flags.apply(&cfg)
	case err != nil && !missing(dir.ConfigPath()):
		return nil, nil, err
	default:
		flags.begin(&cfg, network.String())
	}
	backend, closeAll, err := node.OpenChain(dir, cfg, network, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, nil, err
	}
	done = func() { _ = closeAll() } // nothing that was answered depends on it
	if err := a.inStep(ctx, backend, cfg); err != nil {
		done()
		return nil, nil, err
	}
	return backend, done, nil
}

func missing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// inStep waits for a light client, which begins to look for peers only now. A node is
// in step or not.
func (a *app) inStep(ctx context.Context, backend chain.Backend, cfg node.ChainConfig) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	for said := ""; ; repeat.Pause(ctx, 200*time.Millisecond) {
		err := backend.Ready(ctx)
		if err == nil {
			return nil
		}
		if !cfg.Light() || ctx.Err() != nil {
			return notReady(err, "look at the Bitcoin node, or name another with --chain-url or --chain-backend neutrino")
		}
		if text := err.Error(); text != said {
			said = text
			fmt.Fprintf(a.err, "frostfed: waiting: %s\n", clean(text))
		}
	}
}

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/btcsuite/btcd/wire/v2"
	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
	"github.com/frostfed/frostfed/protocols/membership"
)

// ChainFlags select the Bitcoin node for commands that run without a daemon.
type ChainFlags struct{ config.Chain }

// Add registers the flags on cmd.
func (c *ChainFlags) Add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&c.URL, "chain-url", "", "Bitcoin node's JSON-RPC URL (default from config.toml, or Core's port)")
	f.StringVar(&c.CookieFile, "chain-cookie-file", "", "Bitcoin Core's cookie file")
	f.StringVar(&c.User, "chain-user", "", "RPC username")
	f.StringVar(&c.PasswordFile, "chain-password-file", "", "file with the RPC password on its first line")
	f.StringVar(&c.CertFile, "chain-cert-file", "", "Bitcoin node's TLS certificate")
}

// IsSet reports whether any of the flags has a value.
func (c *ChainFlags) IsSet() bool {
	return cmp.Or(c.URL, c.CookieFile, c.User, c.PasswordFile, c.CertFile) != ""
}

// chainConfig returns the configuration for the Bitcoin node selected by flags. Without flags, it uses the one
// configured in the data directory, falling back to the current user's Bitcoin Core. Flags are never merged with
// config.toml, which could send one node's credentials to another.
func chainConfig(a *App, network string, flags ChainFlags) (config.File, error) {
	file := config.Default(network)
	node := flags.Chain
	namesNode := node.URL != "" || node.CookieFile != "" || node.User != "" || node.PasswordFile != ""

	if !namesNode && node.CertFile == "" {
		_, own, err := a.LoadConfig()
		if err == nil && own.Network == network {
			return own, nil
		}
		if err != nil && !errors.Is(err, config.ErrMissing) {
			return file, err
		}
		if a.DirFlag != "" {
			err := fmt.Errorf("%s doesn't configure a Bitcoin node for %s", config.Path(a.DirFlag), network)
			return file, Usage(err, "check --dir, or specify the Bitcoin node with --chain-url")
		}
	}

	if !namesNode {
		node.CookieFile = daemon.UsualCookie(a.Env("HOME"), network)
	}
	node.URL = cmp.Or(node.URL, file.Chain.URL)
	node.PollSeconds = file.Chain.PollSeconds
	file.Chain = node

	if _, err := bitcoin.ParseNetwork(network); err != nil {
		return file, err
	}
	if err := node.Validate(); err != nil {
		return file, WithCode(err, ExitUsage)
	}
	return file, nil
}

// OpenChain returns a client for the Bitcoin node selected by flags. It doesn't connect yet.
func OpenChain(a *App, network string, flags ChainFlags) (*rpc.Client, error) {
	file, err := chainConfig(a, network, flags)
	if err != nil {
		return nil, err
	}
	return daemon.OpenChain(file)
}

// SyncedChain is like [OpenChain], but also checks that the Bitcoin node is ready.
func SyncedChain(ctx context.Context, a *App, network string, flags ChainFlags) (*rpc.Client, error) {
	backend, err := OpenChain(a, network, flags)
	if err != nil {
		return nil, err
	}
	if err := backend.Ready(ctx); err != nil {
		backend.Close()
		return nil, NotReady(err, "check the Bitcoin node, or specify a different one with --chain-url")
	}
	return backend, nil
}

// A FullNode is a backend from [daemon.OpenChain]. A wrapper must embed this rather than [chain.Backend], or it would
// turn off header verification and fee estimates.
type FullNode interface {
	chain.HeaderSource
	chain.Relayer
}

// WithProgress wraps a backend from [daemon.OpenChain] to show progress while a long chain's headers are read.
func WithProgress(a *App, backend FullNode) FullNode {
	return &progressNode{FullNode: backend, out: a.Err}
}

type progressNode struct {
	FullNode
	out     io.Writer
	shownAt time.Time // needs no lock, because chain.Verified reads one batch at a time
}

func (n *progressNode) Headers(ctx context.Context, first int32, count int) ([]wire.BlockHeader, error) {
	if count == chain.MaxHeaders && time.Since(n.shownAt) >= 5*time.Second {
		tip, err := n.Tip(ctx)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(n.out, "frostfed: verifying block headers: %d of %d\n", first, tip.Height)
		n.shownAt = time.Now()
	}
	return n.FullNode.Headers(ctx, first, count)
}

// AddNetworkFlag adds --network.
func AddNetworkFlag(cmd *cobra.Command, network *string) {
	cmd.Flags().StringVar(network, "network", "", "Bitcoin network: mainnet, testnet4, signet or regtest")
	complete := cobra.FixedCompletions(membership.Networks, cobra.ShellCompDirectiveNoFileComp)
	_ = cmd.RegisterFlagCompletionFunc("network", complete) // can't fail: the flag exists and has no completion yet
}

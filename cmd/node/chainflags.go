package main

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/cmd/node/internal/daemon"
)

// chainFlags name the Bitcoin node of a command that works without a daemon.
type chainFlags struct{ config.Chain }

func (c *chainFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&c.URL, "chain-url", "", "JSON-RPC of the Bitcoin node (default that of config.toml, or Core's port)")
	f.StringVar(&c.CookieFile, "chain-cookie-file", "", "Bitcoin Core's cookie file")
	f.StringVar(&c.User, "chain-user", "", "RPC user")
	f.StringVar(&c.PasswordFile, "chain-password-file", "", "file whose first line is the RPC password")
	f.StringVar(&c.CertFile, "chain-cert-file", "", "TLS certificate of the Bitcoin node")
}

// chainConfig returns the node that the flags name. Without flags it returns the data folder's node, or else this
// user's Bitcoin Core. Flags and file are never mixed, so that a node's credentials are not sent to another node.
func chainConfig(a *app, network string, flags chainFlags) (config.File, error) {
	file, c := config.Default(network), flags.Chain
	if c.URL+c.CookieFile+c.User+c.PasswordFile+c.CertFile == "" {
		_, own, err := a.loadConfig(runFlags{})
		if err == nil && own.Network == network {
			return own, nil
		} else if err != nil && !errors.Is(err, config.ErrMissing) {
			return file, err
		}
	}
	if c.URL+c.CookieFile+c.User+c.PasswordFile == "" {
		c.CookieFile = daemon.UsualCookie(a.env("HOME"), network)
	}
	c.URL, c.PollSeconds = cmp.Or(c.URL, file.Chain.URL), file.Chain.PollSeconds
	file.Chain = c
	if _, err := bitcoin.ParseNetwork(network); err != nil {
		return file, err
	}
	if err := c.Validate(); err != nil {
		return file, withCode{err, exitUsage}
	}
	return file, nil
}

// syncedChain opens a Bitcoin backend that is ready, and returns the function that closes it.
func syncedChain(ctx context.Context, a *app, network string, flags chainFlags) (chain.Backend, func(), error) {
	file, err := chainConfig(a, network, flags)
	if err != nil {
		return nil, nil, err
	}
	backend, closeChain, err := daemon.OpenChain(file)
	if err != nil {
		return nil, nil, err
	}
	done := func() { _ = closeChain() } // the command has its result by then
	if err := backend.Ready(ctx); err != nil {
		done()
		return nil, nil, notReady(err, "check the Bitcoin node, or name another with --chain-url")
	}
	return backend, done, nil
}

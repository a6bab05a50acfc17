package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/config"
	"github.com/frostfed/frostfed/internal/service"
)

// chainFlags name the Bitcoin node of a command that works without a daemon.
type chainFlags struct{ config.Chain }

func (c *chainFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&c.Backend, "chain-backend", "", "rpc for a full node (default), or neutrino for a light client")
	f.StringVar(&c.URL, "chain-url", "", "JSON-RPC of the Bitcoin node (default that of config.toml, or Core's port)")
	f.StringVar(&c.CookieFile, "chain-cookie-file", "", "Bitcoin Core's cookie file")
	f.StringVar(&c.User, "chain-user", "", "RPC user")
	f.StringVar(&c.PasswordFile, "chain-password-file", "", "file whose first line is the RPC password")
	f.StringVar(&c.CertFile, "chain-cert-file", "", "TLS certificate of the Bitcoin node")
	f.StringArrayVar(&c.Peers, "chain-peer", nil,
		"for neutrino: HOST:PORT of a node that serves compact filters (repeatable)")
}

// chainConfig returns the node that the flags name. Without flags it returns the data folder's node, or else this
// user's Bitcoin Core. Flags and file are never mixed, so that a node's credentials are not sent to another node.
func chainConfig(a *app, network string, flags chainFlags) (config.File, error) {
	file, c := config.Default(network), flags.Chain
	if c.Backend+c.URL+c.CookieFile+c.User+c.PasswordFile+c.CertFile == "" && len(c.Peers) == 0 {
		_, own, err := a.loadConfig(runFlags{})
		if err == nil && own.Network == network {
			return own, nil
		} else if err != nil && !errors.Is(err, config.ErrMissing) {
			return file, err
		}
	}
	if !c.Light() && c.URL+c.CookieFile+c.User+c.PasswordFile == "" {
		c.CookieFile = service.UsualCookie(a.env("HOME"), network)
	}
	c.Backend, c.URL = cmp.Or(c.Backend, config.BackendRPC), cmp.Or(c.URL, file.Chain.URL)
	c.PollSeconds, c.LightSigner = file.Chain.PollSeconds, true // no vote depends on this client
	file.Chain = c
	parsed, err := bitcoin.ParseNetwork(network)
	if err != nil {
		return file, err
	}
	if err := c.Validate(parsed); err != nil {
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
	var headers string
	if file.Chain.Light() {
		dir, err := a.dir()
		if err != nil {
			return nil, nil, err
		}
		headers = filepath.Join(dir, "verify", network) // apart from the headers of a running daemon
		if err := os.MkdirAll(headers, 0o700); err != nil {
			return nil, nil, err
		}
	}
	backend, closeChain, err := service.OpenChain(headers, file, nil)
	if err != nil {
		return nil, nil, err
	}
	done := func() { _ = closeChain() } // the command has its result by then
	if file.Chain.Light() {
		progress := func(reason string) { fmt.Fprintf(a.err, "waiting: %s\n", clean(reason)) }
		err = service.AwaitSync(ctx, backend, progress)
	} else if err = backend.Ready(ctx); err != nil {
		err = notReady(err, "check the Bitcoin node, or name another with --chain-url")
	}
	if err != nil {
		done()
		return nil, nil, err
	}
	return backend, done, nil
}

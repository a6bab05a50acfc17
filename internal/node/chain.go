package node

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/neutrino"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/protocols"
)

// Backends that chain.backend and chain.second can name.
const (
	backendRPC      = "rpc"
	backendNeutrino = "neutrino"
)

// maxTipAge is how old the best block may be: on a public network two hours without
// a block mean a node without peers.
const maxTipAge = 2 * time.Hour

// enoughPeers is how many peers a light client needs on a public network, unless
// fewer are configured: one can hide blocks unnoticed.
const enoughPeers = 2

// alone reports whether a light client is all that this member goes by.
func (c ChainConfig) alone() bool { return c.Backend == backendNeutrino && c.Second == "" }

// check names the key that is wrong and what would be right.
func (c ChainConfig) check(network string) error {
	if c.PollSeconds < 1 || c.PollSeconds > 600 {
		return fmt.Errorf("chain.poll_seconds: %d is not within 1 and 600", c.PollSeconds)
	}
	names := []string{backendRPC, backendNeutrino}
	if !slices.Contains(names, c.Backend) {
		return hint.Add(fmt.Errorf("chain.backend: %q is unknown", c.Backend), "use one of %s", strings.Join(names, ", "))
	}
	if c.Second != "" && !slices.Contains(names, c.Second) {
		return hint.Add(fmt.Errorf("chain.second: %q is unknown", c.Second), "use one of %s, or leave it empty", strings.Join(names, ", "))
	}
	if c.Second == c.Backend {
		return hint.Add(fmt.Errorf("chain.second: %q is chain.backend already", c.Second), "a second opinion must be another")
	}
	light := c.Light()
	switch {
	case len(c.Peers) > 0 && !light:
		return hint.New("chain.peers: only neutrino has peers", "set chain.backend or chain.second, or leave them out")
	case len(c.Peers) == 0 && light && network == "regtest":
		return hint.New("chain.peers: on regtest none can be found", "name one, e.g. 127.0.0.1:18444")
	}
	for _, peer := range c.Peers {
		host, port, err := net.SplitHostPort(peer)
		if err != nil {
			host, port = peer, "0"
		}
		_, badPort := strconv.ParseUint(port, 10, 16)
		if host == "" || badPort != nil || strings.ContainsAny(host, " /:[]") && net.ParseIP(host) == nil {
			return fmt.Errorf("chain.peers: %q is not HOST or HOST:PORT, e.g. 192.0.2.1:8333", peer)
		}
	}
	if network == "mainnet" && c.alone() && !c.LightSigner {
		return hint.New("chain.backend: neutrino believes whatever its peers show with enough work, which is not enough to sign on mainnet by",
			"run a node and use rpc, with chain.second = \"neutrino\" if you like, or set chain.light_signer = true to take the risk")
	}
	return nil
}

// A ChainSource is one of the views of the chain that a configuration names.
type ChainSource struct {
	Light bool                          // a light client; else a node
	open  func() (chain.Backend, error) // called once the data folder is ours
}

// sources checks what can be checked before the data folder is opened, and returns
// how to open the backend and the second opinion, if there is one.
func sources(dir Dir, c ChainConfig, network bitcoin.Network, log *slog.Logger) ([]ChainSource, error) {
	var out []ChainSource
	for _, name := range []string{c.Backend, c.Second} {
		switch name {
		case backendRPC:
			client, err := newRPC(c, network)
			if err != nil {
				return nil, err
			}
			out = append(out, ChainSource{false, func() (chain.Backend, error) { return client, nil }})
		case backendNeutrino:
			cfg := neutrino.Config{Dir: dir.neutrino(), Params: network.Params(), Peers: c.Peers, Log: log}
			if network != bitcoin.Regtest {
				cfg.MaxTipAge, cfg.MinPeers = maxTipAge, enoughPeers
			}
			if n := len(c.Peers); n > 0 {
				cfg.MinPeers = min(cfg.MinPeers, n)
			}
			out = append(out, ChainSource{true, func() (chain.Backend, error) { return neutrino.Open(cfg) }})
		}
	}
	return out, nil
}

// openChain opens the backend that the daemon is to ask.
func (n *Node) openChain(sources []ChainSource) (backend chain.Backend, err error) {
	backend, n.chains, err = openAll(sources)
	return backend, err
}

// openAll opens a backend, or one and a second opinion. What it opened is to be closed,
// also after an error.
func openAll(sources []ChainSource) (chain.Backend, []io.Closer, error) {
	var backends []chain.Backend
	var opened []io.Closer
	for _, s := range sources {
		b, err := s.open()
		if err != nil {
			return nil, opened, fmt.Errorf("chain: %w", err)
		}
		if c, ok := b.(io.Closer); ok {
			opened = append(opened, c)
		}
		backends = append(backends, b)
	}
	if len(backends) == 2 {
		return chain.CrossCheck(backends[0], backends[1]), opened, nil
	}
	return backends[0], opened, nil
}

// OpenChain opens what cfg describes for somebody who signs nothing by it: to verify,
// or to send a transaction of its own. A light client keeps its headers below dir.
func OpenChain(dir Dir, cfg ChainConfig, network bitcoin.Network, log *slog.Logger) (backend chain.Backend, closeAll func() error, err error) {
	cfg.LightSigner = true
	if err := cfg.check(network.String()); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	all, err := sources(dir, cfg, network, log)
	if err != nil {
		return nil, nil, err
	}
	backend, opened, err := openAll(all)
	closeAll = func() error { return errors.Join(protocols.Map(opened, io.Closer.Close)...) }
	if err != nil {
		return nil, nil, errors.Join(err, closeAll())
	}
	return backend, closeAll, nil
}

// DefaultChain is the chain section of a new configuration for a network.
func DefaultChain(network string) ChainConfig { return DefaultConfig("", network).Chain }

func newRPC(c ChainConfig, network bitcoin.Network) (chain.Backend, error) {
	cfg := rpc.Config{URL: c.URL, Params: network.Params(), CookieFile: c.CookieFile, User: c.User,
		PasswordFile: c.PasswordFile, CertFile: c.CertFile}
	if network != bitcoin.Regtest {
		cfg.MaxTipAge = maxTipAge
	}
	client, err := rpc.New(cfg)
	if err != nil {
		return nil, fmt.Errorf("%w: chain: %w", ErrConfig, err)
	}
	return client, nil
}

// Light reports whether a light client is among the sources.
func (c ChainConfig) Light() bool {
	return c.Backend == backendNeutrino || c.Second == backendNeutrino
}

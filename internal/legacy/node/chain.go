package node

import (
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/neutrino"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/hint"
)

// Backends that chain.backend can name.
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

// check returns all values that make the backend unusable, joined by hint.Join. Each problem names its key and what
// would be right.
func (c ChainConfig) check(network string) error {
	var problems []error
	add := func(err error) { problems = append(problems, err) }
	if c.PollSeconds < 1 || c.PollSeconds > 600 {
		add(fmt.Errorf("chain.poll_seconds: %d is not within 1 and 600", c.PollSeconds))
	}
	switch c.Backend {
	case backendRPC:
		if c.URL != "" || defaultURL[network] != "" { // an unknown network has no default, and is reported itself
			add(hint.Wrap(rpc.CheckURL(c.URL), func(err error) error { return fmt.Errorf("chain.url: %w", err) }))
		}
		if len(c.Peers) > 0 {
			add(hint.New("chain.peers: only neutrino has peers", `set chain.backend = "neutrino", or leave them out`))
		}
	case backendNeutrino:
		if len(c.Peers) == 0 && network == "regtest" {
			add(hint.New("chain.peers: on regtest none can be found", "name one, e.g. 127.0.0.1:18444"))
		}
		if network == "mainnet" && !c.LightSigner {
			add(hint.New("chain.backend: neutrino believes whatever its peers show with enough work, "+
				"which is not safe for signing on mainnet",
				"run a node and use rpc, or set chain.light_signer = true to take the risk"))
		}
	default:
		err := fmt.Errorf("chain.backend: %q is unknown", c.Backend)
		add(hint.Add(err, "use one of %s, %s", backendRPC, backendNeutrino))
	}
	for _, peer := range c.Peers {
		host, port, err := net.SplitHostPort(peer)
		if err != nil {
			host, port = peer, "0"
		}
		_, badPort := strconv.ParseUint(port, 10, 16)
		if host == "" || badPort != nil || strings.ContainsAny(host, " /:[]") && net.ParseIP(host) == nil {
			add(fmt.Errorf("chain.peers: %q is not HOST or HOST:PORT, e.g. 192.0.2.1:8333", peer))
		}
	}
	return hint.Join(problems...)
}

// checkLogin returns the keys about credentials and TLS that would silently have no effect.
func (c ChainConfig) checkLogin() error {
	if c.Light() {
		return nil
	}
	var problems []error
	if c.CookieFile == "" && (c.User == "") != (c.PasswordFile == "") {
		problems = append(problems, hint.New("chain.user and chain.password_file belong together",
			"give both, or chain.cookie_file"))
	}
	if c.CertFile != "" && strings.HasPrefix(strings.ToLower(c.URL), "http:") {
		problems = append(problems, hint.New("chain.cert_file is set, but chain.url uses http, which is not encrypted",
			"use https in chain.url, or leave chain.cert_file out"))
	}
	return hint.Join(problems...)
}

// A ChainSource is the chain backend that a configuration names, checked but not yet opened.
type ChainSource struct {
	network bitcoin.Network
	node    *rpc.Client // nil for a light client
	light   neutrino.Config
}

// newChainSource checks what can be checked before the data folder is opened.
func newChainSource(dir Dir, c ChainConfig, network bitcoin.Network, log *slog.Logger) (ChainSource, error) {
	if !c.Light() {
		client, err := newRPC(c, network)
		return ChainSource{network: network, node: client}, err
	}
	cfg := neutrino.Config{Dir: dir.neutrino(), Params: network.Params(), Peers: c.Peers, Log: log}
	if network != bitcoin.Regtest {
		cfg.MaxTipAge, cfg.MinPeers = maxTipAge, enoughPeers
	}
	if n := len(c.Peers); n > 0 {
		cfg.MinPeers = min(cfg.MinPeers, n)
	}
	return ChainSource{network: network, light: cfg}, nil
}

// Open returns the backend, with verified headers, and a function that closes it.
func (s ChainSource) Open() (chain.Backend, func() error, error) {
	if s.node == nil {
		return s.OpenUnverified() // neutrino applies the same rules itself
	}
	params := s.network.Params()
	cfg := chain.VerifyConfig{Params: params, Checkpoint: chain.Checkpoint(params)}
	if s.network != bitcoin.Regtest {
		cfg.Now = time.Now
	}
	return chain.Verify(s.node, cfg), s.node.Close, nil
}

// OpenUnverified is Open for diagnosis: it shows what a node claims, at once and even if
// this machine's clock is wrong. Nothing may be decided by its answers.
func (s ChainSource) OpenUnverified() (chain.Backend, func() error, error) {
	if s.node != nil {
		return s.node, s.node.Close, nil
	}
	client, err := neutrino.Open(s.light)
	if err != nil {
		return nil, nil, fmt.Errorf("chain: %w", err)
	}
	return client, client.Close, nil
}

// OpenChain opens what cfg describes for somebody who signs nothing by it: to verify,
// or to send a transaction of its own. A light client keeps its headers below dir.
func OpenChain(dir Dir, cfg ChainConfig, network bitcoin.Network, log *slog.Logger) (backend chain.Backend, closeAll func() error, err error) {
	cfg.LightSigner = true
	if err := cfg.check(network.String()); err != nil {
		return nil, nil, InvalidConfig(err)
	}
	source, err := newChainSource(dir, cfg, network, log)
	if err != nil {
		return nil, nil, err
	}
	return source.Open()
}

// DefaultChain is the chain section of a new configuration for a network.
func DefaultChain(network string) ChainConfig { return DefaultConfig("", network).Chain }

func newRPC(c ChainConfig, network bitcoin.Network) (*rpc.Client, error) {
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

// Light reports whether the backend is a light client.
func (c ChainConfig) Light() bool { return c.Backend == backendNeutrino }

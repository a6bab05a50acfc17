package frostfed

import (
	"log/slog"
	"path/filepath"

	"github.com/libp2p/go-libp2p/core/host"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Config describes one member. Give the same Config to [Init], [Found] or [Join], and [Open]. Only Dir and Passphrase
// are required. A later change of the Config or of the working directory does not affect a running member.
type Config struct {
	// Dir is the member's data folder. Only one process can use it at a time. Never run a copy of it beside the
	// original; see [ErrCloned].
	Dir string

	// Passphrase encrypts the seed in Dir, from which all secrets of the member are derived. It has at least 8 bytes.
	Passphrase []byte

	// WorkFactor is the base-2 logarithm of the scrypt cost with which Init encrypts the seed. Zero means 18, which
	// takes about a second and 256 MiB. Use less only in tests, or if the passphrase is itself a random key.
	WorkFactor int

	// RefundAddress is an address of the operator's own wallet, which Init writes on the card. A federation with bonds
	// requires it, and returns the member's bond there, even if the member's seed is lost.
	RefundAddress string

	// Validator decides what this member helps to sign. Without it, each request waits for an answer through the
	// API, which the command and the page can give.
	Validator Validator

	// ValidateSpends makes Validator also decide about the federation's own funds: it then gets requests of
	// [KindSpend], and nil approves the spend. Without this option the validator never sees a spend, so a validator
	// that was written for signer keys cannot approve a payout. The member then approves the payouts for which
	// [Wallet.Pay] is called, and the sweeps and paydays that are within its Limits.
	ValidateSpends bool

	// Chain is this member's own Bitcoin node, such as a backend of package bitcoin/chain/rpc. It is required if the
	// federation has [Terms]. The member never closes it.
	Chain chain.Backend

	// Settings holds the member's limits and its other choices. Its fields can be set directly, as in cfg.FeeMax.
	Settings

	// Logger receives the member's log. Nil means no log.
	Logger *slog.Logger

	// Peering says how the member meets the other members. Its fields can be set directly, as in cfg.Listen.
	Peering

	// Neighbours is for tests of sparse networks. If it is not empty, the member connects to no other nodes than these,
	// and reaches the other members through them. Each item is a founder's name or a peer ID.
	Neighbours []string

	// Host is your own libp2p host for the member to run on. It must have the key that [Identity] returns, and Listen
	// must be nil. The member registers handlers under /frostfed/, protects its connections, and never closes the host.
	//
	// You are then responsible for transports, NAT traversal and resource limits. In particular, non-member peers can
	// exhaust libp2p's default limits and so prevent the other members from connecting. Package p2p has the full list.
	Host host.Host

	// Modules adds replicated state machines of your own. All members must list the same modules, and each call of
	// Open needs instances in their initial state. Package module is experimental.
	Modules []module.Instance

	// WalletModules is like Modules, for modules that hold funds.
	WalletModules []WalletModule

	// ServeAPI makes the member serve the API of [Member.Client] to other processes, on the Unix socket "api.sock" in
	// Dir. The socket has mode 0600, and any process that can open it has all rights of the member. Go programs connect
	// with package api/client.
	ServeAPI bool

	// API adds further listeners: for callers with fewer rights, for the member's page, and for metrics.
	API APIConfig
}

// Settings are a member's own choices: ChainPoll, FeeMax, [Limits], Pool and RecoveryCopy. [funds.Settings] documents
// the fields.
type Settings = funds.Settings

// Peering holds the addresses, the seed nodes and the choices about NAT and proxies. [p2p.Peering] documents the
// fields.
type Peering = p2p.Peering

// Reachability is "auto", "public" or "private". A private member is reached through relays and by hole punching.
type Reachability = p2p.Reachability

// Proxy names a SOCKS5 proxy by its IP address and port, with an optional user and password file.
type Proxy = p2p.Proxy

// Certificate names the PEM files of a TLS certificate and its key. They are read again when they have been renewed.
type Certificate = p2p.Certificate

// resolvePaths makes all paths absolute, because the program may change its working directory later. The paths in API
// are relative to Dir.
func (c *Config) resolvePaths() (err error) {
	for _, path := range []*string{
		&c.Dir, &c.RecoveryCopy, &c.Pool.Folder, &c.Proxy.PasswordFile, &c.Certificate.CertFile, &c.Certificate.KeyFile,
	} {
		if err == nil && *path != "" && !filepath.IsAbs(*path) {
			*path, err = filepath.Abs(*path)
		}
	}
	return err
}

func (c Config) member() funds.Config {
	cfg := funds.Config{
		Config: member.Config{
			Network:      peering.Network{Peering: c.Peering, Host: c.Host, Neighbours: c.Neighbours},
			Dir:          datadir.Dir(c.Dir),
			Passphrase:   c.Passphrase,
			Log:          c.Logger,
			Validator:    c.Validator.adapt(),
			Modules:      c.Modules,
			RecoveryCopy: c.RecoveryCopy,
		},
		Settings:      c.Settings,
		Chain:         c.Chain,
		WalletModules: protocols.Map(c.WalletModules, WalletModule.adapt),
	}
	if c.ValidateSpends {
		cfg.SpendValidator = c.Validator.adaptToSpends()
	}
	return cfg
}

package frostfed

import (
	"log/slog"

	"github.com/libp2p/go-libp2p/core/host"

	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/peering"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// Config describes one member. Give the same Config to [Init], [Found] or [Join], and [Open]. Only Dir and Passphrase
// are required.
type Config struct {
	// Dir is the member's data folder. Only one process can use it at a time. Never run a copy of it beside the
	// original; see [ErrCloned].
	Dir string

	// Passphrase encrypts the seed in Dir, from which all secrets of the member are derived. It has at least 8 bytes.
	Passphrase []byte

	// WorkFactor is the base-2 logarithm of the scrypt cost with which Init encrypts the seed. Zero means 18, which
	// takes about a second and 256 MiB. Use less only in tests, or if the passphrase is itself a random key.
	WorkFactor int

	// Validator decides what this member helps to sign. Without it, the member refuses every request.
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

	// Listen holds the multiaddrs to listen on. Nil means TCP port 9470 on all interfaces.
	Listen []string

	// Announce holds multiaddrs at which others reach this member, such as "/dns4/alice.example.org/tcp/9470". Init
	// writes them on the card. If there are none, it writes the addresses of this machine that follow from Listen.
	Announce []string

	// Seeds holds the multiaddrs of seed nodes (bootstrap nodes), in the form that [Member.Addrs] returns. Seed nodes
	// are needed only if the addresses on the members' cards are unreachable. One running member is enough to find all
	// other members.
	Seeds []string

	// PublicNetwork lets members that have no server find each other through the public IPFS DHT, and use public relays
	// until hole punching succeeds. Third parties then learn this member's IP address, its peer ID and which members it
	// connects to, so ask the operator first. All members should make the same choice. Seeds, if there are any, must be
	// IPFS nodes; they replace the bootstrap peers of IPFS. A test that sets PublicNetwork must give Seeds.
	PublicNetwork bool

	// LAN declares that all members are in one private network, so that private addresses may be published and dialed.
	LAN bool

	// Reachability declares whether other nodes can dial this member. Empty means "auto", in which case other nodes
	// test that by dialing back.
	Reachability Reachability

	// QUIC allows dialing QUIC addresses. It is implied if Listen has such an address.
	QUIC bool

	// PortMapping asks the router to forward the port, by UPnP or NAT-PMP.
	PortMapping bool

	// NoRelay keeps a public member from relaying connections for members behind NAT.
	NoRelay bool

	// Proxy is a SOCKS5 proxy, such as Tor, that carries all connections with other nodes and hides this member's
	// address from them. The member then accepts no incoming connections, makes no DNS look-up, and puts no address on
	// its card, so set Proxy before [Init]. Proxy cannot be combined with Listen, Announce, QUIC, PortMapping, Host, a
	// Reachability of "public" or /dnsaddr seed nodes. Chain does not use the proxy.
	Proxy Proxy

	// Certificate is needed if Listen has a /tls/ws address, such as "/ip4/0.0.0.0/tcp/443/tls/ws". Dialing WebSocket
	// addresses needs no setting.
	Certificate Certificate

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

// Settings are a member's own choices: ChainPoll, FeeMax, [Limits], Pool and RecoveryCopy. [member.Settings] documents
// the fields.
type Settings = member.Settings

// Reachability is "auto", "public" or "private". A private member is reached through relays and by hole punching.
type Reachability = p2p.Reachability

// Proxy names a SOCKS5 proxy by its IP address and port, with an optional user and password file.
type Proxy = p2p.Proxy

// Certificate names the PEM files of a TLS certificate and its key. They are read again when they have been renewed.
type Certificate = p2p.Certificate

func (c Config) member() member.Config {
	network := peering.Network{
		Listen: c.Listen, Announce: c.Announce, Seeds: c.Seeds, LAN: c.LAN, Host: c.Host, Neighbours: c.Neighbours,
		Reachability: c.Reachability, QUIC: c.QUIC, PortMapping: c.PortMapping, NoRelay: c.NoRelay,
		Proxy: c.Proxy, Certificate: c.Certificate, PublicNetwork: c.PublicNetwork,
	}
	cfg := member.Config{
		Settings:      c.Settings,
		Network:       network,
		Dir:           datadir.Dir(c.Dir),
		Passphrase:    c.Passphrase,
		Log:           c.Logger,
		Chain:         c.Chain,
		Validator:     c.Validator.adapt(),
		Modules:       c.Modules,
		WalletModules: protocols.Map(c.WalletModules, WalletModule.adapt),
	}
	if c.ValidateSpends {
		cfg.SpendValidator = c.Validator.adaptToSpends()
	}
	return cfg
}

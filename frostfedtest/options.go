package frostfedtest

import (
	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/server"
)

// gapLimit is the funds.Terms.GapLimit value. Each member derives this many addresses per key, which takes time.
const gapLimit = 64

// An Option changes how a cluster is created or how its members are configured.
type Option func(*settings)

// settings collects the values set by options.
type settings struct {
	configure       []func(name string, cfg *frostfed.Config)
	configureFunds  []func(name string, cfg *funds.Config)
	configureServer []func(name string, cfg *server.Config)

	customNames  []string             // from WithNames
	dir          string               // parent of the members' data directories
	started      func(*Cluster) error // from WithStart, or nil
	skipsQuickly bool                 // from WithQuickSkip

	// terms is nil unless the federation holds bitcoin. When using the embedded chain, chain is nil until it's opened.
	terms *funds.Terms
	chain Chain

	// pool is nil unless the federation runs a pool.
	pool *poolNode
}

// WithConfig customizes the members' configuration. change is called with a member's name each time the cluster needs
// that member's configuration.
func WithConfig(change func(name string, cfg *frostfed.Config)) Option {
	return func(s *settings) { s.configure = append(s.configure, change) }
}

// WithFunds is like [WithConfig], but for a member's funds settings, such as spending limits. It implies [WithBitcoin].
//
// Experimental: this may change along with package funds.
func WithFunds(change func(name string, cfg *funds.Config)) Option {
	return func(s *settings) {
		WithBitcoin()(s)
		s.configureFunds = append(s.configureFunds, change)
	}
}

// WithServer is like [WithConfig], but for the listeners of a member's server. [server.Config.Funds] is already set.
func WithServer(change func(name string, cfg *server.Config)) Option {
	return func(s *settings) { s.configureServer = append(s.configureServer, change) }
}

// WithNames names the members in creation order, starting with the founders. Any additional members get default names.
func WithNames(names ...string) Option { return func(s *settings) { s.customNames = names } }

// WithDir places the members' data directories in dir and keeps them after the cluster stops.
func WithDir(dir string) Option { return func(s *settings) { s.dir = dir } }

// WithStart calls started as soon as all founders are running, so the caller can observe setup. The cluster doesn't
// mine or make payments until started returns.
//
// Experimental: it exists for the demos, and may change.
func WithStart(started func(*Cluster) error) Option { return func(s *settings) { s.started = started } }

// WithValidator gives every member the same validator. By default, members approve all signing requests.
func WithValidator(validator frostfed.Validator) Option {
	return WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Validator = validator })
}

// WithQuickSkip lets the members create a key without a stopped member right away, instead of waiting a minute for it.
// Call [Cluster.Stop] before asking for the key. Running members still get the full minute, so a slow machine doesn't
// change who is skipped.
func WithQuickSkip() Option { return func(s *settings) { s.skipsQuickly = true } }

// WithBitcoin creates a federation that holds bitcoin on an in-process regtest chain. Blocks are only mined when the
// test asks for them; see [Cluster.Mine], [Cluster.Fund] and [Cluster.Pay].
//
// Experimental: this may change along with package funds.
func WithBitcoin() Option {
	return func(s *settings) {
		if s.terms == nil {
			s.terms = &funds.Terms{GapLimit: gapLimit}
		}
	}
}

// WithChain is like [WithBitcoin], but uses the test's own regtest network, such as one Bitcoin Core node per member.
//
// Experimental: this may change along with package funds.
func WithChain(chain Chain) Option {
	return func(s *settings) {
		WithBitcoin()(s)
		s.chain = chain
	}
}

// WithBonds is like [WithBitcoin], but the members also lock bonds under the given terms, such as
// [funds.DefaultBondTerms]. The cluster pays all deposits. [NewCluster] and the methods that change the membership mine
// until the bonds match the committee.
//
// Experimental: this may change along with package funds.
func WithBonds(terms funds.BondTerms) Option {
	return func(s *settings) {
		WithBitcoin()(s)
		s.terms.Bonds = &terms
	}
}

// WithPool is like [WithBitcoin], but the federation also holds a mining pool's rewards under the given terms, such as
// [funds.DefaultPoolTerms]. Members only wait a millisecond after publishing a fallback payout. See
// [Cluster.MineReward].
//
// Experimental: this may change along with package funds.
func WithPool(terms funds.PoolTerms) Option {
	return func(s *settings) {
		WithBitcoin()(s)
		s.terms.Pool = &terms
		s.pool = &poolNode{blocks: make(map[chainhash.Hash]pool.Shares)}
	}
}

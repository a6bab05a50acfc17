package frostfed

import (
	"context"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/node"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Terms make a federation hold bitcoin; see [Member.Wallet]. They are part of the charter and never change. Every
// member of such a federation needs [Config.Chain], and so does [Found].
type Terms struct {
	// Birthday is the height of the block after which the members start scanning the chain. That block must have at
	// least 100 confirmations. The newest such block gives the fastest start.
	Birthday bitcoin.Height

	// Margin is the gap limit: the number of unused addresses that the members watch. Each of n members can reserve
	// Margin/n addresses between two blocks. Zero means 1,000.
	Margin uint32

	// Bonds makes each member lock bitcoin, or is nil. Begin with bonds.DefaultParams.
	Bonds *bonds.Params

	// Pool makes the federation hold a mining pool's rewards and pay its miners, or is nil. Begin with
	// hub.DefaultParams.
	Pool *hub.Params
}

// Limits are this member's spending limits. They apply even if its validator or a call of [Wallet.Pay] approves a
// spend, and cover payouts, PSBTs, sweeps and paydays. An amount of 0 means no limit. Members may have different
// limits.
type Limits struct {
	Payee bitcoin.Sat // for one address in one spend
	Spend bitcoin.Sat // for one spend
	Daily bitcoin.Sat // for all spends within 144 blocks, including their fees
	Fee   bitcoin.Sat // for the fee of a PSBT or a sweep

	// Allowed lists the only addresses that payouts and PSBTs may pay. If it is empty, all addresses are allowed.
	Allowed []string
}

// SetLimits replaces [Config.Limits] in the running member, as after a change of its configuration. Nothing is
// stored: the next [Open] uses its own Config.Limits. The new limits apply to the spends on which the member has not
// voted yet. The error can be [ErrNoBitcoin].
func (m *Member) SetLimits(ctx context.Context, limits Limits) error {
	return m.node.SetLimits(ctx, Config{Limits: limits}.bitcoin())
}

// A WalletModule is a module of your own that holds funds, as the pool does. Its addresses are on a branch from
// bitcoin.Application on. It is experimental.
type WalletModule struct {
	Name    string // the module's own name
	Version uint32 // its newest version; zero means 1

	// New returns the module in its initial state. Each call of [Open] calls it once.
	New func(Modules) module.Instance
}

// Modules holds the modules that a [WalletModule] builds on, and this member's reactors for them.
type Modules struct {
	Charter *membership.Charter
	Node    chain.Node // call it only in jobs

	Keys          *keys.Module
	Chain         *chain.Module
	ChainReactor  *chain.Reactor
	Wallet        *wallet.Module
	WalletReactor *wallet.Reactor
	Approval      *approval.Reactor
}

func (c Config) bitcoin() node.Bitcoin {
	l := c.Limits
	b := node.Bitcoin{
		Chain: c.Chain, Poll: c.ChainPoll, FeeMax: c.FeeMax, AllowedPayees: l.Allowed, Pool: node.Pool(c.Pool),
		Limits:  approval.Limits{Payee: l.Payee, Spend: l.Spend, Daily: l.Daily, Fee: l.Fee},
		Modules: protocols.Map(c.WalletModules, WalletModule.adapt),
	}
	if c.ValidateSpends {
		b.Validator = c.Validator.adaptToSpends()
	}
	return b
}

func (m WalletModule) adapt() node.WalletModule {
	adapted := node.WalletModule{Name: m.Name, Version: m.Version}
	if m.New != nil {
		adapted.New = func(charter *membership.Charter, n chain.Node, b *core.Bitcoin) module.Instance {
			return m.New(Modules{charter, n, b.Keys, b.Chain, b.ChainReactor, b.Wallet, b.WalletReactor, b.Approval})
		}
	}
	return adapted
}

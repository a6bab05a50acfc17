package frostfed

import (
	"context"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/modules/approval"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/modules/hub"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/modules/wallet"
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

// Limits are this member's spending limits. [funds.Limits] documents the fields.
type Limits = funds.Limits

// SetLimits replaces Config.Limits in the running member, as after a change of its configuration. Nothing is
// stored: the next [Open] uses its own Config.Limits. The new limits apply to the spends on which the member has not
// voted yet. The error can be [ErrNoBitcoin].
func (m *Member) SetLimits(ctx context.Context, limits Limits) error {
	return m.funds.Policy().SetLimits(ctx, limits)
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

func (m WalletModule) adapt() funds.WalletModule {
	adapted := funds.WalletModule{Name: m.Name, Version: m.Version}
	if m.New != nil {
		adapted.New = func(charter *membership.Charter, n chain.Node, b *wiring.Bitcoin) module.Instance {
			return m.New(Modules{charter, n, b.Keys, b.Chain, b.ChainReactor, b.Wallet, b.WalletReactor, b.Approval})
		}
	}
	return adapted
}

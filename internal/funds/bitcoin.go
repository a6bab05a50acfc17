package funds

import (
	"context"
	"fmt"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/funds/chainnode"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrNoChain means that the federation holds bitcoin, and that the member has no Bitcoin node.
var ErrNoChain = hint.New(wiring.ErrNoNode.Error(), "set Config.Chain")

// connect completes the loop's configuration for a federation that holds bitcoin, and does nothing for any other
// federation. The calls to the Bitcoin node end with ctx.
func (c Config) connect(ctx context.Context, charter *membership.Charter, f *Funds) error {
	terms, err := TermsOf(charter.Modules)
	if terms == nil {
		return err
	}
	if c.Chain == nil {
		return ErrNoChain
	}
	network, err := bitcoin.ParseNetwork(charter.Network)
	if err != nil {
		return err
	}
	if c.Settings.ChainPoll < 0 || c.Settings.FeeMax != 0 && (c.Settings.FeeMax < bitcoin.LowestFeeRate || c.Settings.FeeMax > bitcoin.MaxFeeRate) {
		return fmt.Errorf("the poll interval %v or the highest fee rate %v is out of range",
			c.Settings.ChainPoll, c.Settings.FeeMax)
	}
	limits, err := c.Settings.Limits.parse(network)
	if err != nil {
		return err
	}
	node := chainnode.New(ctx, c.Chain, network)
	newTips, unsubscribe := node.Subscribe()
	context.AfterFunc(ctx, unsubscribe)
	f.newTips = newTips
	f.wiring = &wiring.BitcoinConfig{
		Node:         &loggedNode{Node: node, lifetime: ctx, log: c.Log},
		FeeMax:       c.Settings.FeeMax,
		Poll:         milliseconds(c.Settings.ChainPoll),
		Limits:       limits,
		HasValidator: c.SpendValidator != nil,
		Modules: func(below *wiring.Bitcoin) []module.Instance {
			create := func(f WalletModule) module.Instance { return f.New(charter, node, below) }
			return protocols.Map(c.WalletModules, create)
		},
	}
	if terms.Pool != nil {
		if f.wiring.Pool, err = c.Settings.Pool.config(ctx, c.Dir, c.Log); err != nil {
			return err
		}
	}
	f.ledgerFile, err = c.Dir.OpenLedger()
	return err
}

// milliseconds rounds up, because zero selects a default.
func milliseconds(d time.Duration) protocols.Time {
	return protocols.Time((d + time.Millisecond - 1).Milliseconds())
}

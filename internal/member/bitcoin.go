package member

import (
	"context"
	"fmt"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/chainnode"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrNoChain means that the federation holds bitcoin, and that the member has no Bitcoin node.
var ErrNoChain = hint.New(core.ErrNoNode.Error(), "set Config.Chain")

// connect completes the loop's configuration for a federation that holds bitcoin, and does nothing for any other
// federation. The calls to the Bitcoin node end with ctx.
func (c Config) connect(ctx context.Context, charter *membership.Charter, cfg *loopConfig) error {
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
	if c.ChainPoll < 0 || c.FeeMax != 0 && (c.FeeMax < bitcoin.LowestFeeRate || c.FeeMax > bitcoin.MaxFeeRate) {
		return fmt.Errorf("the poll interval %v or the highest fee rate %v is out of range", c.ChainPoll, c.FeeMax)
	}
	limits, err := c.Limits.parse(network)
	if err != nil {
		return err
	}
	node := chainnode.New(ctx, c.Chain, network)
	newTips, unsubscribe := node.Subscribe()
	context.AfterFunc(ctx, unsubscribe)
	cfg.NewTips, cfg.SpendValidator, cfg.SaveClaims = newTips, c.SpendValidator, c.Dir.SaveClaims
	cfg.Core.Bitcoin = &core.BitcoinConfig{
		Node:         &loggedNode{Node: node, lifetime: ctx, log: c.Log},
		FeeMax:       c.FeeMax,
		Poll:         milliseconds(c.ChainPoll),
		Limits:       limits,
		HasValidator: c.SpendValidator != nil,
		Modules: func(below *core.Bitcoin) []module.Instance {
			create := func(m WalletModule) module.Instance { return m.New(charter, node, below) }
			return protocols.Map(c.WalletModules, create)
		},
	}
	if terms.Pool != nil {
		cfg.Core.Bitcoin.Pool, err = c.Pool.config(ctx, c.Dir, c.Log)
	}
	return err
}

// milliseconds rounds up, because zero selects a default.
func milliseconds(d time.Duration) protocols.Time {
	return protocols.Time((d + time.Millisecond - 1).Milliseconds())
}

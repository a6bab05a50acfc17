package funds

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/funds/chainnode"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// ErrNoChain is returned if the federation holds bitcoin but no Bitcoin backend is configured.
var ErrNoChain = hint.New(wiring.ErrNoNode.Error(), "set Chain in funds.Config")

// Extend implements [member.Funds].
func (c Config) Extend(ctx context.Context, base member.Config, charter *membership.Charter) (member.Extension, error) {
	terms, err := TermsOf(charter.Modules)
	if terms == nil {
		return nil, cmp.Or(err, ErrNoFunds)
	}
	if c.Chain == nil {
		return nil, ErrNoChain
	}

	network, err := bitcoin.ParseNetwork(charter.Network)
	if err != nil {
		return nil, err
	}
	if err := c.CheckSettings(charter.Network); err != nil {
		return nil, err
	}
	limits, err := c.Limits.parse(network)
	if err != nil {
		return nil, err
	}
	limits.NoRest = !slices.Contains(base.Allow, member.AllowRest)
	limits.Batch = slices.Contains(base.Allow, member.AllowBatch)
	card, err := base.Dir.Card()
	if err != nil {
		return nil, err
	}

	node := chainnode.New(ctx, c.Chain, network)
	newTips, unsubscribe := node.Subscribe()
	context.AfterFunc(ctx, unsubscribe)

	f := &Funds{
		cfg:     c,
		info:    Info{Federation: charter.ID(), Network: network, ValidatesSpends: c.SpendValidator != nil},
		dir:     base.Dir,
		refund:  card.Refund.Address,
		log:     base.Log,
		newTips: newTips,
	}
	f.wiring = &wiring.BitcoinConfig{
		Node:         &loggedNode{Node: node, memberCtx: ctx, log: base.Log},
		FeeMax:       c.FeeMax,
		Poll:         milliseconds(c.ChainPoll),
		Limits:       limits,
		HasValidator: c.SpendValidator != nil,
	}

	if terms.Bonds != nil {
		f.info.HasBonds = true
		f.info.DowntimePenalty = terms.Bonds.Penalties.Downtime
	}
	if terms.Pool != nil {
		f.hasPool = true
		f.wiring.Pool, err = c.Pool.config(ctx, base.Dir, base.Log)
		if err != nil {
			return nil, err
		}
		f.wiring.Pool.Corrections, err = loadCorrections(base.Dir.CorrectionsPath())
		if err != nil {
			return nil, err
		}
	}
	f.ledgerFile, err = base.Dir.OpenLedger()
	if err != nil {
		return nil, err
	}
	return &hooks{Funds: f, claimsAreStale: true, memberCtx: ctx}, nil
}

// milliseconds converts d to the core's time unit. It rounds up so that a short duration isn't truncated to zero, which
// would select the setting's default.
func milliseconds(d time.Duration) protocols.Time {
	return protocols.Time((d + time.Millisecond - 1).Milliseconds())
}

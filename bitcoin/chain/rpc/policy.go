package rpc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
)

// trucRelease is the version number of Bitcoin Core 28.0, the first release to relay version 3 transactions.
const trucRelease = 280000

var _ chain.Relayer = (*Client)(nil)

// RelayPolicy implements chain.Relayer. Bitcoin Core enforces TRUC starting with release 28, while Knots only does so
// with mempooltruc=enforce. btcd doesn't relay version 3 transactions.
func (c *Client) RelayPolicy(ctx context.Context, target int) (chain.RelayPolicy, error) {
	node, err := c.identify(ctx)
	if err != nil {
		return chain.RelayPolicy{}, err
	}
	if !node.hasSmartFee {
		rate, err := c.btcdFeeRate(ctx, target)
		return chain.RelayPolicy{FeeRate: rate}, err
	}

	var software struct {
		Version int    `json:"version"`
		Agent   string `json:"subversion"`
		Peers   *int   `json:"connections"`
	}
	if err := c.ask(ctx, &software, "getnetworkinfo"); err != nil {
		return chain.RelayPolicy{}, err
	}

	var pool struct {
		Floor json.Number `json:"mempoolminfee"`
		TRUC  string      `json:"truc_policy"` // Knots only
	}
	if err := c.ask(ctx, &pool, "getmempoolinfo"); err != nil {
		return chain.RelayPolicy{}, err
	}

	floor, err := feeRate(cmp.Or(pool.Floor, "0"))
	if err != nil {
		return chain.RelayPolicy{}, err
	}
	rate, err := c.FeeRate(ctx, target)
	if err != nil && !errors.Is(err, chain.ErrNotFound) {
		return chain.RelayPolicy{}, err
	}
	if rate != 0 || floor > bitcoin.MinFeeRate {
		rate = max(rate, floor)
	}

	isCore := pool.TRUC == "" && !strings.Contains(software.Agent, "Knots")
	enforces := pool.TRUC == "enforce" || (isCore && software.Version >= trucRelease)
	hasNoPeers := software.Peers != nil && *software.Peers == 0
	return chain.RelayPolicy{EnforcesTRUC: enforces, FeeRate: rate, HasNoPeers: hasNoPeers}, nil
}

// btcdFeeRate returns btcd's estimate, or 0 if it has none. btcd's mempool has no size limit, so its floor is
// bitcoin.MinFeeRate unless the operator has changed it.
func (c *Client) btcdFeeRate(ctx context.Context, target int) (bitcoin.SatPerKWU, error) {
	var estimate json.Number
	err := c.ask(ctx, &estimate, "estimatefee", target)
	switch {
	case errors.Is(err, chain.ErrNotFound), meaningOf(err) == meansUnimplemented, isRestricted(err):
		return 0, nil
	case err != nil:
		return 0, err
	case strings.HasPrefix(estimate.String(), "-"): // a negative value means no estimate
		return 0, nil
	}

	rate, err := feeRate(estimate)
	if err != nil {
		return 0, err
	}
	if rate == 0 {
		return 0, nil
	}
	return max(rate, bitcoin.MinFeeRate), nil
}

// feeRate converts a rate in BTC per 1,000 vB to sat/kWU, rounding up.
func feeRate(btcPerKvB json.Number) (bitcoin.SatPerKWU, error) {
	perKvB, err := satoshis(btcPerKvB)
	if err != nil {
		return 0, fmt.Errorf("fee rate is malformed: %w", chain.ErrUnavailable)
	}
	return min(bitcoin.SatPerKWU((perKvB+3)/4), bitcoin.MaxFeeRate), nil
}

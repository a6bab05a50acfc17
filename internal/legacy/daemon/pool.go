package daemon

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// PoolNode knows the shares of a mining pool.
type PoolNode interface {
	// Shares returns who worked for a block, by output script. An error that is ErrNotYet means: ask again
	// later.
	Shares(ctx context.Context, block chainhash.Hash) (pool.Shares, error)
}

// ErrNotYet says that a pool node does not know the shares of a block yet.
var ErrNotYet = errors.New("the pool node does not know the shares of this block yet")

const (
	sharesTimeout = time.Minute
	sharesAgain   = 5 * time.Second // between two questions about one block
)

// HasPoolNode reports whether this member has a node of a mining pool.
func (d *Daemon) HasPoolNode() bool { return d.cfg.Pool != nil }

// watchPool asks the pool node for the shares of blocks that pay the pool's address, until it tells them.
func (d *Daemon) watchPool() {
	said := make(map[chainhash.Hash]string) // what was logged of a block last
	for {
		var open []ledger.BlockID
		if d.View(d.ctx, func(_ protocols.Time, core *federation.Core) { open = core.Unshared() }) != nil {
			return
		}
		wait := time.Hour
		for _, b := range open {
			if err := d.askShares(b); err != nil {
				wait = sharesAgain
				if text := err.Error(); said[b.Hash] != text && !errors.Is(err, ErrNotYet) {
					said[b.Hash] = text
					d.cfg.Log.Warn("the pool node tells no shares, so this member credits nobody for a block", "height", b.Height, "block", b.Hash, "err", err)
				}
			}
		}
		select {
		case <-d.rewards:
		case <-time.After(wait):
		case <-d.ctx.Done():
			return
		}
	}
}

func (d *Daemon) askShares(b ledger.BlockID) error {
	ctx, cancel := context.WithTimeout(d.ctx, sharesTimeout)
	defer cancel()
	shares, err := d.cfg.Pool.Shares(ctx, b.Hash)
	if err != nil {
		return err
	}
	if n := len(shares.Unpayable); n > 0 {
		d.cfg.Log.Warn("the pool names addresses that nobody can pay, so the other miners of a block get their part", "height", b.Height, "block", b.Hash,
			"count", n, "first", shares.Unpayable[:min(n, 10)])
	}
	return d.Do(d.ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		return core.RewardShared(now, b.Hash, shares)
	})
}

// poolMetrics tells what the federation holds for miners. The loop looks once for each block.
type poolMetrics struct {
	seen atomic.Pointer[poolSeen]
	tip  ledger.BlockID // of the loop
}

type poolSeen struct {
	federation.PoolView
	paid bitcoin.Height // block of the last payday; 0: there was none
}

var (
	poolBalance = prometheus.NewDesc("frostfed_pool_balance_sat", "Satoshi owed to the miners of a pool, which coins cover. All metrics of the pool are absent without one.", nil, nil)
	poolOpen    = prometheus.NewDesc("frostfed_pool_rewards_open", "Rewards on whose owners the members do not agree yet.", nil, nil)
	poolWaits   = prometheus.NewDesc("frostfed_pool_open_blocks_max", "Blocks since the oldest open reward; 0 if none is open.", nil, nil)
	poolNoWill  = prometheus.NewDesc("frostfed_pool_coins_without_will", "Coins with owners whose last will is not signed.", nil, nil)
	poolOld     = prometheus.NewDesc("frostfed_pool_coins_old_address", "Coins of blocks that paid an old address of the pool: a pool node has that in its configuration.", nil, nil)
	poolPayday  = prometheus.NewDesc("frostfed_pool_payday_age_blocks", "Blocks since the last payday that a block holds; absent before the first one.", nil, nil)
)

func (m *poolMetrics) look(core *federation.Core) {
	if tip := core.Tip(); tip != m.tip {
		m.tip = tip
		if v, err := core.Pool(); err == nil && len(v.Coins) > 0 {
			seen := &poolSeen{PoolView: v}
			for _, p := range core.Paydays() {
				seen.paid = max(seen.paid, p.Height)
			}
			m.seen.Store(seen)
		}
	}
}

// Describe implements prometheus.Collector.
func (m *poolMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{poolBalance, poolOpen, poolWaits, poolNoWill, poolOld, poolPayday} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. A federation without a pool has none of these.
func (m *poolMetrics) Collect(ch chan<- prometheus.Metric) {
	v := m.seen.Load()
	if v == nil {
		return
	}
	open, oldest, without, old := 0, bitcoin.Height(0), 0, 0
	for _, c := range v.Coins {
		if c.State == federation.PoolOpen {
			open++
			oldest = max(oldest, v.Height-c.Height)
		} else if !c.Will && c.State != federation.PoolUnknown {
			without++
		}
		if c.Outdated {
			old++
		}
	}
	if v.paid > 0 {
		ch <- prometheus.MustNewConstMetric(poolPayday, prometheus.GaugeValue, float64(v.Height-v.paid))
	}
	for d, value := range map[*prometheus.Desc]float64{poolBalance: float64(v.Balance), poolOpen: float64(open), poolWaits: float64(oldest), poolNoWill: float64(without),
		poolOld: float64(old)} {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value)
	}
}

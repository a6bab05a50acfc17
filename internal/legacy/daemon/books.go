package daemon

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// record writes to the log what an operator may have to account for later: who approved what, what
// was paid, and what came in. Refusals of other members are for 'frostfed requests': one member
// could fill the log with them.
func (d *Daemon) record(decision federation.Decision) {
	log := d.cfg.Log
	switch e := decision.(type) {
	case federation.KeyReady:
		if e.Fresh {
			log.Info("new key is ready", "key", short(e.Key), "label", e.Label)
		}
	case federation.KeyFailed:
		log.Warn("key generation failed", "reason", e.Reason)
	case federation.PayoutListAdded:
		log.Info("payout list added on this member", "list", short(e.List), "payees", e.Payees, "sat", int64(e.Total))
	case federation.RequestJudged:
		switch own := e.Member == d.cfg.Core.Self; {
		case own && e.Verdict.Allow && e.Request == d.approved: // again, since it stands in the members' log now
		case e.Verdict.Allow:
			if own {
				d.approved = e.Request
			}
			log.Info("request approved", "request", short(e.Request), "member", peer.ID(e.Member).String(), "name", d.Name(e.Member), "own", own)
		case own:
			log.Info("request refused by this member's policy", "request", short(e.Request), "rule", string(e.Verdict.Rule))
		}
	case federation.RequestSigned:
		d.metrics.signed.SetToCurrentTime()
		args := []any{"request", short(e.Request), "kind", e.Kind.String()}
		if e.Kind != federation.KindMessage {
			args = append(args, "txid", e.TxID)
		}
		log.Info("request signed", args...)
	case federation.RequestConfirmed:
		log.Info("payment confirmed", "request", short(e.Request), "txid", e.TxID, "height", e.Height)
	case federation.RewardCredited:
		log.Info("reward credited to the miners of the pool", "outpoint", e.Coin.String(), "miners", e.Accounts, "sat", int64(e.Amount))
	}
}

// received is what came in, a sum for each key. Change has its own: only debugging needs it.
type received []receipt

// receipt is the last of some coins, with the amount of all.
type receipt struct {
	federation.CoinReceived
	coins int
}

func (r *received) add(decisions []federation.Decision) {
	for _, decision := range decisions {
		e, ok := decision.(federation.CoinReceived)
		if !ok {
			continue
		}
		i := slices.IndexFunc(*r, func(sum receipt) bool { return sum.Key == e.Key && sum.Change == e.Change })
		if i < 0 {
			*r = append(*r, receipt{e, 1})
			continue
		}
		e.Amount += (*r)[i].Amount
		(*r)[i] = receipt{e, (*r)[i].coins + 1}
	}
}

// write writes one line for each key to the log, and forgets the coins.
func (r *received) write(d *Daemon) {
	for _, sum := range *r {
		level := slog.LevelInfo
		if sum.Change {
			level = slog.LevelDebug
		}
		if sum.coins == 1 {
			d.cfg.Log.Log(d.ctx, level, "coin received", "key", short(sum.Key), "sat", int64(sum.Amount), "txid", sum.TxID, "height", sum.Height)
		} else {
			d.cfg.Log.Log(d.ctx, level, "coins received", "key", short(sum.Key), "coins", sum.coins, "sat", int64(sum.Amount), "height", sum.Height)
		}
	}
	*r = nil
}

// scrapeTimeout is how long a scrape waits for the loop, whose longest step is a durable write.
const scrapeTimeout = 2 * time.Second

// books are the metrics of money and requests. They look at the core when they are collected.
type books struct{ d *Daemon }

var (
	balanceDesc  = prometheus.NewDesc("frostfed_balance_sat", "Satoshi in all unspent coins of the federation, in blocks that this member has read.", nil, nil)
	boundDesc    = prometheus.NewDesc("frostfed_bound_sat", "Satoshi in unspent coins that a transaction spends which no block holds yet.", nil, nil)
	requestsDesc = prometheus.NewDesc("frostfed_requests", "Requests by state: waiting (for consent), refused (by this member), approved (waits for coins or signatures), signed (on its way to a block), confirmed, expired or withdrawn.", []string{"state"}, nil)
	waitingDesc  = prometheus.NewDesc("frostfed_coins_waiting", "Coins of past epochs that nobody has moved yet, and nobody can spend when the next epoch begins.", nil, nil)
	tipDesc      = prometheus.NewDesc("frostfed_tip_height", "Height of the newest block that this member has read.", nil, nil)
)

// Describe implements prometheus.Collector.
func (b books) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{balanceDesc, boundDesc, requestsDesc, waitingDesc, tipDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. A daemon that does not answer in time has none of these.
func (b books) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(b.d.ctx, scrapeTimeout)
	defer cancel()
	var funds federation.Funds
	var height float64
	var waiting []federation.LostCoin
	states := map[federation.State]int{federation.StateWaiting: 0, federation.StateRefused: 0, federation.StateApproved: 0, federation.StateSigned: 0,
		federation.StateConfirmed: 0, federation.StateExpired: 0, federation.StateWithdrawn: 0}
	if b.d.View(ctx, func(_ protocols.Time, core *federation.Core) {
		funds, height = core.Funds(), float64(core.Tip().Height)
		waiting, _ = core.WaitingCoins()
		for _, r := range core.Requests() {
			states[r.State]++
		}
	}) != nil {
		return
	}
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	gauge(balanceDesc, float64(funds.Balance))
	gauge(boundDesc, float64(funds.Bound))
	gauge(waitingDesc, float64(len(waiting)))
	gauge(tipDesc, height)
	for state, n := range states {
		gauge(requestsDesc, float64(n), string(state))
	}
}

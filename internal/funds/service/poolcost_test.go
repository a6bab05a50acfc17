//go:build unix

package service_test

import (
	"fmt"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/cputime"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

const poolMembers = 2

func newMiningPool(b *testing.B, miners int) (*frostfedtest.Cluster, map[string]uint64) {
	weights := make(map[string]uint64)
	for i := range miners {
		weights[address(fmt.Sprint(i))] = uint64(1000 + i%977)
	}
	return frostfedtest.NewCluster(b, poolMembers, frostfedtest.WithPool(funds.DefaultPoolTerms())), weights
}

// awaitPublished returns once every reward's fallback payout is published. It calls sample while it waits.
func awaitPublished(b *testing.B, api *client.Client, sample func()) {
	undecided := &pb.ListRewardsRequest{Filter: "state = STATE_UNDECIDED"}
	for range time.Tick(20 * time.Millisecond) {
		sample()
		isCredited := len(must.Get(api.ListRewards(b.Context(), undecided)).Rewards) == 0
		if isCredited && must.Get(api.GetPool(b.Context(), new(pb.GetPoolRequest))).FallbacksCurrent {
			return
		}
	}
}

// BenchmarkExportBalanceTable reads every page of a reward's table. The time per row shouldn't depend on its size.
func BenchmarkExportBalanceTable(b *testing.B) {
	for _, miners := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint("miners=", miners), func(b *testing.B) {
			c, weights := newMiningPool(b, miners)
			api := c.Server("member1").Client()
			c.MineReward(weights)
			awaitPublished(b, api, func() {})
			reward := must.Get(api.ListRewards(b.Context(), new(pb.ListRewardsRequest))).Rewards[0]

			start := cputime.Used()
			rows := 0
			for b.Loop() {
				request := &pb.ListBalanceTableRowsRequest{Parent: reward.Name, PageSize: 500}
				for hasMore := true; hasMore; hasMore = request.PageToken != "" {
					page := must.Get(api.ListBalanceTableRows(b.Context(), request))
					rows += len(page.BalanceTableRows)
					request.PageToken = page.NextPageToken
				}
			}
			b.ReportMetric(float64(cputime.Used()-start)/float64(rows), "cpu-ns/row")
		})
	}
}

// BenchmarkRewardMemory reports a member's live heap for each miner in a reward, both at its peak and once the reward
// is published. The peak is only sampled by garbage collections, so run it with GOGC=10.
func BenchmarkRewardMemory(b *testing.B) {
	const miners = 100_000
	live := func() float64 {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		return float64(sample[0].Value.Uint64()) / miners / poolMembers
	}

	for b.Loop() {
		c, weights := newMiningPool(b, miners)
		runtime.GC()
		before := live()

		peak := before
		c.MineReward(weights)
		for _, name := range c.Names() {
			awaitPublished(b, c.Server(name).Client(), func() { peak = max(peak, live()) })
		}
		runtime.GC()
		b.ReportMetric(peak-before, "peak-B/miner")
		b.ReportMetric(live()-before, "kept-B/miner")
	}
}

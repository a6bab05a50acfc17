package funds_test

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// awaitReport repeats a miner's check against member1's public directory until ok accepts the report.
func awaitReport(ctx context.Context, t *testing.T, c *frostfedtest.Cluster, miner string, ok func(*pool.Report) bool) {
	t.Helper()
	status, err := c.Member("member1").Status(ctx)
	must.Succeed(t, "Status", err)
	dir := watchtower.Dir(filepath.Join(c.Config("member1").Dir, "public"))
	for {
		report, err := pool.Check(dir, pool.Query{Federation: status.Federation, Miner: miner})
		if err == nil && report.Err() == nil && ok(report) {
			return
		}
		if !repeat.Pause(ctx, 50*time.Millisecond) {
			t.Fatalf("the miner's check = %+v, %v; want another report", report, err)
		}
	}
}

func TestMinersAreCreditedInPublicAndPaid(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithPool(funds.DefaultPoolTerms()))
	const reward bitcoin.Sat = 50 * 100_000_000
	c.MineReward(map[string]uint64{addressOf("ann"): 3, addressOf("ben") + ".rig1": 1})
	awaitReport(testContext(t), t, c, addressOf("ben"), func(r *pool.Report) bool {
		return r.Provisional == reward/4 && r.Uncovered == 0
	})

	c.Mine(150)
	c.AwaitBroadcast() // the fan-out
	c.Mine(1)
	batch := c.AwaitBroadcast()[0]
	c.Mine(1)

	credits := map[string]bitcoin.Sat{"ann": reward / 4 * 3, "ben": reward / 4}
	for miner, want := range credits {
		if got := paidBy(t, c, addressOf(miner), batch.TxHash()); got >= want || got < want-1000 {
			t.Errorf("%s got %v, want %v minus a share of the fee", miner, got, want)
		}
	}

	var left bitcoin.Sat
	for _, row := range c.History(c.Member("member2")) {
		if row.Account != funds.AccountPool {
			t.Errorf("ledger entry %d has account %q, want %q", row.Number, row.Account, funds.AccountPool)
		}
		left += row.In - row.Out - row.Fee
	}
	if left != 0 {
		t.Errorf("the ledger has %v left, want nothing", left)
	}
}

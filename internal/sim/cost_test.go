package sim

import (
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

// TestSpikeAboveFeeMaxCostsNothing checks rule wallet-13: a payout that has waited out a spike pays the calm market's
// fee.
func TestSpikeAboveFeeMaxCostsNothing(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{})
	payout := w.Pay(1, BTC)
	p := untilAttempts(w, 1)

	w.Jam(6, bitcoin.PerVByte(600))
	wantPaid(t, w, payout)

	if p.mined().fee > 2*p.attempts[0].fee {
		t.Errorf("the payout paid %v after the spike, and bid %v before it", p.mined().fee, p.attempts[0].fee)
	}
}

// TestLimitsAndACancellationOnlyDelayMiners checks rules pool-9 and pool-21: a miner is still paid if the members have
// a spending limit and cancel the first payday.
func TestLimitsAndACancellationOnlyDelayMiners(t *testing.T) {
	level.Need(t, level.CI)
	w := funded(t, Config{Founders: 4}, Funds{Pool: true, Limits: policy.Limits{Spend: BTC}})

	w.CancelNextSystemPayment()
	miner := w.MineReward()
	w.Settle()
	w.Mine(chainstate.FinalDepth)
	w.Settle()

	if first := w.economy.audit.payments[0]; !first.mined().cancels {
		t.Error("the first payday is in a block, want its cancellation")
	}
	if w.economy.received(miner) == 0 {
		t.Error("the miner has nothing, want it paid after the cancellation")
	}
}

// TestDailyLimitHoldsAPayoutForADay checks rule policy-3 with a payday and a payout that together exceed the limit.
func TestDailyLimitHoldsAPayoutForADay(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4}, Funds{Pool: true, Limits: policy.Limits{Daily: 3 * BTC}})
	w.MineReward()
	w.Settle()
	w.Mine(chainstate.FinalDepth)
	w.Settle()

	payout := w.Pay(1, BTC)
	w.Run(3 * blockInterval)
	w.Mine(blocksPerDay - 20)
	w.Run(3 * blockInterval)
	if payout.State != 0 {
		t.Fatalf("within a day of the payday the payout is %v, want it not yet accepted", payout.State)
	}

	wantPaid(t, w, payout)
}

// TestLastingRateStopsBeingASpike checks rule wallet-13: a payout waits out a spike, but not for more than 36 blocks.
func TestLastingRateStopsBeingASpike(t *testing.T) {
	needMockCrypto(t)
	w := funded(t, Config{Founders: 4}, Funds{})
	w.SetFeeRate(bitcoin.PerVByte(60))
	w.Mine(1)
	w.Settle()

	if blocks := wantPaid(t, w, w.Pay(1, BTC)); blocks < 30 {
		t.Errorf("the payout took %d blocks, want it to wait for the spike to end", blocks)
	}
}

package main

import (
	"strings"
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
)

// TestPrintPool: operators see which address follows, what the next payday pays, and which rewards were paid, and who said nothing about one.
func TestPrintPool(t *testing.T) {
	var out strings.Builder
	pool := &v1.GetPoolResponse{
		Address: "bc1pold", GoodUntil: 932_111, NextAddress: "bc1pnew", Balance: 118_118_677, Accounts: 907, Height: 931_032, Payday: 931_032,
		NextPayday: &v1.PaydayPlan{Height: 931_104, FeeRate: 2, Miners: 907, Amount: 118_059_618, Fee: 59_059},
		Coins:      []*v1.PoolCoin{{Outpoint: "62a1:12", Amount: 118_118_677, Height: 930_966, Reward: true, State: "credited", Accounts: 907, Will: true, Ripe: 931_066, Unpayable: 3, UnpayablePart: 51_234}},
		Paid:       []*v1.PoolCoin{{Outpoint: "8c1f:12", Amount: 118_696_131, Height: 930_894, Reward: true, State: "paid", Accounts: 908, PaidAt: 930_995}},
		Orphaned:   []*v1.PoolCoin{{Outpoint: "4b7d:12", Amount: 117_000_000, Height: 930_960, Reward: true, State: "orphaned", Accounts: 906}},
	}
	printPool(&out, pool)
	pool.NextPayday.Miners, pool.NextPayday.FeeRate = 0, 450.504
	printPool(&out, pool)
	printPool(&out, &v1.GetPoolResponse{Balance: 1, Accounts: 1})
	printReward(&out, &v1.GetRewardResponse{
		Coin: &v1.PoolCoin{State: "open", Tables: []*v1.PoolTable{{Member: &v1.Member{Name: "alice"}, Owners: "5f02c81a33e0"}}}, Missing: 3,
		Silent: []*v1.Member{{Name: "dave", PeerId: "d"}, {Name: "erin", PeerId: "e"}}, NoPoolNode: []*v1.Member{{Name: "erin", PeerId: "e"}},
	})
	carol := &v1.Member{Name: "carol"}
	printReward(&out, &v1.GetRewardResponse{Coin: &v1.PoolCoin{State: "open", Outpoint: "62a1:12", Tables: []*v1.PoolTable{{Member: carol, Owners: "91c7", Differs: 2579, Behind: 3}}}})
	printDiff(&out, &v1.DiffRewardResponse{Member: carol, Behind: 3, Amount: 1})
	printDiff(&out, &v1.DiffRewardResponse{Member: carol, Behind: -2, Amount: 1})
	printMinersWills(&out, []*v1.PoolCoin{{Outpoint: "62a1:12", Height: 930_966, Will: true, WillOutput: 412, WillOutputs: 907}, {Outpoint: "8c1f:12"}})
	printReward(&out, &v1.GetRewardResponse{
		Coin: &v1.PoolCoin{State: "credited", Tables: []*v1.PoolTable{{Member: &v1.Member{Name: "alice"}, Owners: "5f02c81a33e0"}}}, Owners: "5f02c81a33e0",
		Silent: []*v1.Member{{Name: "frank", PeerId: "f"}},
	})
	printReward(&out, &v1.GetRewardResponse{Coin: pool.Orphaned[0]})
	printReward(&out, &v1.GetRewardResponse{Coin: pool.Coins[0]})
	for _, want := range []string{
		"dave    said nothing  -\nerin    no pool node  -\n",
		"frank   was not needed  -\n",
		"930966  3          51234 sat\nthese miners gave the pool an address that nobody can pay",
		"3 addresses that nobody can pay; the other miners get their part, 51234 sat\n",
		"next: carol's pool node was behind by 3 shares: frostfed pool diff 62a1:12 carol\n",
		"shares     carol's pool node was behind by 3\n",
		"shares     this member's pool node was behind by 2\n",
		"62a1:12  output 412 of 907  block 934998\n8c1f:12  not signed yet     -\n",
		"its block left the chain, so it is owed to nobody",
		"bc1pold, until block 932111; then bc1pnew\n",
		"this member does not know yet what the next block pays\n",
		"block 931104, in about 12 hours: 907 miners, 2 sat/vB, fees take 0.05 %\n",
		"block 931104, in about 12 hours: nobody's part is worth the fee at 450.5 sat/vB\n",
		"credited              931066  yes   62a1:12\n",
		"paid in block 930995  -       -     8c1f:12\n",
		"orphaned              -       -     4b7d:12\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in\n%s", want, out.String())
		}
	}
}

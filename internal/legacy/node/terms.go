package node

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
)

// DefaultTerms are what 'charter new --bond' begins with. Blocks of ten minutes give the
// numbers their meaning; on regtest, where people make blocks, they are small. Everywhere epochs are long
// enough for block rewards to mature, which a mining pool needs.
//
// The order of ages is what matters: a transition is final before the next may come
// (MinEpoch), epochs are renewed long before anybody may exit (Refresh, Delay), and a
// deposit waits for admission at most as long as it stays locked (DepositDelay/2).
func DefaultTerms(network bitcoin.Network) membership.Terms {
	t := membership.Terms{
		Terms: epoch.Terms{
			Delay:        4320, // 30 days: from then on everybody is out, whatever the others do
			DepositDelay: 4032, // four weeks; admitted in the first two
			Depth:        6,
			MinBond:      1_000_000,
			EntryFee:     50_000,                        // a transition of 50 members costs each 1,005 sat at 10 sat/vB
			MaxFeeRate:   bitcoin.PerVByte(200),         // of a transition
			Penalties:    [3]uint16{500, 2_000, 10_000}, // 5 % for silence, 20 % for a fault, all for equivocation
		},
		Num: 2, Den: 3,
		Final:     100,  // as coinbases mature
		MinEpoch:  2016, // two weeks
		Refresh:   2880, // 20 days: ten to go until exits open
		Window:    1008, // a week to vote
		Round:     3,
		Keygen:    36, // six hours
		Bump:      6,
		Silent:    432, // three days
		Joins:     8,
		Departs:   4,
		PotTarget: 1_000_000,
	}
	if network != bitcoin.Mainnet {
		t.Delay, t.DepositDelay, t.Depth, t.Final, t.MinEpoch, t.Refresh = 576, 432, 3, 36, 216, 432
		t.Window, t.Keygen, t.Silent, t.MinBond, t.EntryFee, t.PotTarget = 72, 18, 72, 100_000, 20_000, 200_000
	}
	if network == bitcoin.Regtest {
		t.Depth, t.Final, t.Window, t.Round, t.Keygen, t.Bump, t.Silent, t.EntryFee = 2, 4, 20, 2, 10, 4, 10, 50_000
	}
	return t
}

package sim

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
)

// This file decides whether there's a fee spike (spec wallet-13) without asking the wallet. It uses the market's
// estimates as the honest members have reported them. They can differ, so it tracks the lowest and the highest.

// A rateHistory contains a fee rate for each of the last 72 blocks, by height modulo 72. It's nil until there's a rate.
type rateHistory []bitcoin.SatPerKWU

// record sets the rate of the blocks after from, up to and including to. The first rate also covers all earlier blocks.
func (h *rateHistory) record(from, to bitcoin.Height, rate bitcoin.SatPerKWU) {
	const blocks = 72
	if rate == 0 {
		return
	}
	if *h == nil {
		*h = slices.Repeat(rateHistory{rate}, blocks)
	}
	for height := from + 1; height <= to; height++ {
		(*h)[height%blocks] = rate
	}
}

// spikeAbove returns the highest rate that isn't a spike while the market is at the given rate.
func (h *rateHistory) spikeAbove(current bitcoin.SatPerKWU) bitcoin.SatPerKWU {
	baseline := current
	if *h != nil {
		baseline = slices.Sorted(slices.Values(*h))[len(*h)/2]
	}
	return max(5*baseline, bitcoin.PerVByte(10))
}

// isSpike reports whether the honest members' estimates can amount to a spike.
func (a *audit) isSpike() bool { return a.highRate > a.lowRates.spikeAbove(a.highRate) }

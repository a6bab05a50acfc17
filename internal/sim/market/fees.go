package market

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
)

// Fees is the state of the fee market. It stands in for all the transactions that aren't simulated.
type Fees struct {
	// Clearing is the lowest rate that gets into the next block.
	Clearing bitcoin.SatPerKWU

	// Floor is the lowest rate that the mempool accepts and keeps.
	Floor bitcoin.SatPerKWU

	// Estimate is what nodes recommend for confirmation within three blocks.
	Estimate bitcoin.SatPerKWU
}

// FeesAt returns a steady market: estimates are exact, and the floor is 30 % of the rate, but at least 1 sat/vB unless
// the rate is lower.
func FeesAt(rate bitcoin.SatPerKWU) Fees {
	return Fees{Clearing: rate, Floor: max(rate*3/10, min(rate, bitcoin.MinFeeRate)), Estimate: rate}
}

// increment returns the rate that a replacement must add. Nodes that relay below 1 sat/vB also require a smaller
// increment.
func (f Fees) increment() bitcoin.SatPerKWU { return max(f.Floor, bitcoin.LowestFeeRate).Increment() }

// Fees returns the state of the fee market.
func (m *Market) Fees() Fees { return m.fees }

// SetFees updates the fee market and evicts transactions below the new floor.
func (m *Market) SetFees(fees Fees) {
	m.fees = fees
	m.trim()
}

// SetFeeRate is SetFees with [FeesAt].
func (m *Market) SetFeeRate(rate bitcoin.SatPerKWU) { m.SetFees(FeesAt(rate)) }

// A Forecast generates synthetic fees, block by block. The going rate drifts around 5 sat/vB. A spike multiplies it by
// 2 to 20 within 1 to 6 blocks, then decays with a half-life of 6 to 200 blocks. Each block clears at the going rate
// with 25% noise. Estimates are based on past blocks, so they lag.
type Forecast struct {
	random        *rand.Rand
	spikeInterval int

	drift  float64 // log of the going rate's deviation
	spikes []spike

	// Both contain one rate per block so far, in sat/vB.
	going, clearing []float64
}

type spike struct {
	start                  int
	factor, rise, halfLife float64
}

// NewForecast returns a forecast that averages one spike every spikeInterval blocks. The seed determines all its fees.
func NewForecast(seed uint64, spikeInterval int) *Forecast {
	return &Forecast{random: rand.New(rand.NewPCG(seed, 0)), spikeInterval: spikeInterval}
}

// Next returns the fees for the next block.
func (f *Forecast) Next() Fees {
	const (
		base        = 5   // sat/vB
		highest     = 400 // sat/vB
		floorShare  = 0.3 // fraction of the lowest going rate within floorWindow
		floorWindow = 12  // blocks
	)

	now := len(f.going)
	f.drift += -f.drift/300 + 0.035*f.random.NormFloat64()
	if f.random.IntN(f.spikeInterval) == 0 {
		rise := float64(1 + f.random.IntN(6))
		factor := f.logUniform(2, 20)
		halfLife := f.logUniform(6, 200)
		f.spikes = append(f.spikes, spike{start: now, factor: factor, rise: rise, halfLife: halfLife})
	}

	// Where spikes overlap, the highest one sets the rate.
	factor := 1.0
	for _, s := range f.spikes {
		age := float64(now - s.start)
		factor = max(factor, 1+(s.factor-1)*min(1, (age+1)/s.rise)*math.Exp2(-age/s.halfLife))
	}
	going := min(highest, max(1, base*math.Exp(f.drift)*factor))
	f.going = append(f.going, going)

	floor := max(1, floorShare*slices.Min(last(f.going, floorWindow)))
	clearing := max(floor, going*math.Exp(0.25*f.random.NormFloat64()))
	estimate := max(floor, cmp.Or(f.estimate(), going))

	f.clearing = append(f.clearing, clearing)
	return Fees{Clearing: perVByte(clearing), Floor: perVByte(floor), Estimate: perVByte(estimate)}
}

// estimate works like estimatesmartfee: it returns the rate that confirmed within three blocks in 85% of recent
// samples, giving older samples less weight. It returns 0 before the first block.
func (f *Forecast) estimate() float64 {
	const (
		target  = 3     // blocks within which a transaction should confirm
		window  = 72    // blocks that count as recent
		decay   = 0.962 // per-block factor on a sample's weight
		success = 0.85
	)

	type sample struct{ rate, weight float64 }
	var samples []sample
	var total float64
	for age := range min(window, len(f.clearing)) {
		untilThen := f.clearing[:len(f.clearing)-age]
		s := sample{rate: slices.Min(last(untilThen, target)), weight: math.Pow(decay, float64(age))}
		samples = append(samples, s)
		total += s.weight
	}

	slices.SortStableFunc(samples, func(a, b sample) int { return cmp.Compare(a.rate, b.rate) })
	left := success * total
	for _, s := range samples {
		left -= s.weight
		if left <= 0 {
			return s.rate
		}
	}
	return 0
}

func (f *Forecast) logUniform(low, high float64) float64 {
	return low * math.Pow(high/low, f.random.Float64())
}

func last(values []float64, n int) []float64 { return values[max(0, len(values)-n):] }

func perVByte(sat float64) bitcoin.SatPerKWU {
	return bitcoin.SatPerKWU(math.Round(sat * float64(bitcoin.PerVByte(1))))
}

package cli

import (
	"fmt"
	"math"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
)

// AttemptSize returns the size of a payment attempt's transaction in vB.
func AttemptSize(a *pb.Payment_Attempt) int64 { return bitcoin.Weight(a.Weight).VBytes() }

// ParseFeeRate converts the value of --fee-rate from sat/vB, rounding up.
func ParseFeeRate(satPerVByte float64) (bitcoin.SatPerKWU, error) {
	perKVB := math.Round(satPerVByte * 1000)
	rate := math.Ceil(perKVB / 4) // one vB is four weight units
	if rate >= float64(bitcoin.LowestFeeRate) && rate <= float64(bitcoin.MaxFeeRate) {
		return bitcoin.SatPerKWU(rate), nil
	}
	return 0, Usage(fmt.Errorf("--fee-rate %g is out of range", satPerVByte),
		"use a rate between %v and %v", bitcoin.LowestFeeRate, bitcoin.MaxFeeRate)
}

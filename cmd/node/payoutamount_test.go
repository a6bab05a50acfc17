package main

import (
	"fmt"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/pay"
)

func TestTheAmountOfAPayoutIncludesItsRest(t *testing.T) {
	order := &pb.Order{RestAddress: "address"}
	for want, p := range map[string]*pb.Payout{
		"the rest":       {},
		"5 and the rest": {AmountSat: 5, QueuedSat: 5, Order: order},
		"70":             {Order: order, Parts: []*pb.Payout_Part{{AmountSat: 70}}},
		"75":             {AmountSat: 5, Parts: []*pb.Payout_Part{{AmountSat: 5}, {AmountSat: 70}}},
		"8":              {AmountSat: 8, QueuedSat: 3, Parts: []*pb.Payout_Part{{AmountSat: 5}}},
	} {
		if got := pay.PayoutAmount(p, func(sat int64) string { return fmt.Sprint(sat) }); got != want {
			t.Errorf("the amount of %v is %q, want %q", p, got, want)
		}
	}
}

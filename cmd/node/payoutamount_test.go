package main

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

func TestTheAmountOfAPayoutIncludesItsRest(t *testing.T) {
	order := &pb.Order{RestAddress: "address"}
	for want, p := range map[string]*pb.Payout{
		"the rest":                    {},
		"0.00000005 BTC and the rest": {AmountSat: 5, QueuedSat: 5, Order: order},
		"0.00000070 BTC":              {Order: order, Parts: []*pb.Payout_Part{{AmountSat: 70}}},
		"0.00000075 BTC":              {AmountSat: 5, Parts: []*pb.Payout_Part{{AmountSat: 5}, {AmountSat: 70}}},
		"0.00000008 BTC":              {AmountSat: 8, QueuedSat: 3, Parts: []*pb.Payout_Part{{AmountSat: 5}}},
	} {
		responses{"GetPayout": p}.execute(t, "", "payout show a").want(t, cli.ExitOK, "^amount +"+want+"$")
	}
}

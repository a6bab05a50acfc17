package main

import (
	"context"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
)

// silent is a node that estimates no fees, as all are on regtest.
type silent struct{ chain.Backend }

func (silent) FeeRate(context.Context, int) (bitcoin.SatPerKWU, error) { return 0, chain.ErrNotFound }

func TestExitRateWithoutEstimate(t *testing.T) {
	for network, want := range map[bitcoin.Network]bitcoin.SatPerKWU{bitcoin.Regtest: bitcoin.MinFeeRate, bitcoin.Mainnet: 0} {
		if got, err := exitRate(t.Context(), silent{}, network, 0); got != want || (err == nil) != (want != 0) {
			t.Errorf("%s: %v, %v", network, got, err)
		}
	}
	if got, err := exitRate(t.Context(), silent{}, bitcoin.Mainnet, 2); got != bitcoin.PerVByte(2) || err != nil {
		t.Errorf("what was asked for: %v, %v", got, err)
	}
}

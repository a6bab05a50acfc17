package rpc

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// These tests replay responses from Bitcoin Core 31.99 that Bitcoin Knots 29 doesn't give with its default settings.

// While Core is building the index for -txospenderindex, gettxspendingprevout fails for every output that isn't spent
// in the mempool. Looking up an output must not depend on that method.
func TestOutputIsFoundWhileCoreBuildsItsSpenderIndex(t *testing.T) {
	c := fakeNode(t, map[string]string{
		"gettxout": `{"bestblock":"` + regtestGenesis + `","confirmations":3,"value":0.5,"scriptPubKey":{"hex":"51"}}`,
		"gettxspendingprevout": `!{"code":-1,` +
			`"message":"Mempool lacks a relevant spend, and txospenderindex is unavailable."}`,
	})

	got, err := c.Output(t.Context(), wire.OutPoint{})
	if err != nil || got.Value != 50_000_000 {
		t.Errorf("Output = %+v, %v, want 0.5 BTC", got, err)
	}
}

// Core relays down to 0.1 sat/vB, so a full mempool's floor can be below the 1 sat/vB that payments offer when there's
// no estimate. A full mempool must not make them offer less than an empty one.
func TestLowMempoolFloorIsNotAnEstimate(t *testing.T) {
	tests := []struct {
		floor string // BTC per 1,000 vB
		want  bitcoin.SatPerKWU
	}{
		{"0.00000100", 0},
		{"0.00000300", 0},
		{"0.00001000", 0},
		{"0.00001001", 251},
	}
	for _, test := range tests {
		c := fakeNode(t, map[string]string{
			"estimatesmartfee": `{"errors":["Insufficient data or no feerate found"],"blocks":0}`,
			"getmempoolinfo":   `{"mempoolminfee":` + test.floor + `,"minrelaytxfee":0.00000100}`,
		})

		got, err := c.RelayPolicy(t.Context(), 3)
		if err != nil || got.FeeRate != test.want {
			t.Errorf("floor %s: rate = %v, %v, want %v", test.floor, got.FeeRate, err, test.want)
		}
	}
}

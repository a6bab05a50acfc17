package rpc

import (
	"testing"

	"github.com/btcsuite/btcd/wire/v2"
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

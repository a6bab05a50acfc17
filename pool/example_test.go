package pool_test

import (
	"fmt"
	"log"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/pool"
)

// A coinbase pays the whole block reward to the federation, which credits each miner in proportion to its work.
func ExampleReward_Credit() {
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080")
	if err != nil {
		log.Fatal(err)
	}
	reward := pool.Reward{
		Network: bitcoin.Regtest,
		Height:  900_000,
		Outputs: []*wire.TxOut{wire.NewTxOut(312_500_000, script)},
		Index:   0, // the federation's output
	}
	const alice, bob = "mipcBbFg9gMiCh81Kj8tqqdgoZub1ZJRfn", "2MzQwSSnBHWHqSAqtTVQ6v47XtaisrJa1Vc"
	split, err := reward.Credit(pool.Shares{Weights: map[string]uint64{alice + ".rig1": 3, bob: 1}})
	if err != nil {
		log.Fatal(err)
	}
	for _, miner := range []string{alice, bob} {
		account := split.Balances.Find(pool.ParseAccount(bitcoin.Regtest, miner))
		fmt.Printf("%.4s: %d sat\n", miner, account.Amount)
	}
	// Output:
	// mipc: 234375000 sat
	// 2MzQ: 78125000 sat
}

package pool_test

import (
	"fmt"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// A block pays its largest miner directly, and the rest to the federation, which owes it to the others.
func Example() {
	miner := func(name byte) string { return "\x00\x14" + string(append(make([]byte, 19), name)) } // a P2WPKH script
	hub := append([]byte{0x51, 0x20}, make([]byte, 32)...)
	reward := pool.Reward{
		Height: 900_000,
		Hub:    hub,
		Outputs: []*wire.TxOut{
			wire.NewTxOut(600_000, []byte(miner('a'))),
			wire.NewTxOut(400_000, hub),
		},
		Shares: pool.Shares{Weights: pool.Weights{miner('a'): 60, miner('b'): 30, miner('c'): 10}},
	}
	owners := reward.Credits()
	for _, account := range owners {
		fmt.Printf("%c owns %v\n", account.Script[21], account.Amount)
	}

	payday := pool.Payday([]pool.Table{owners}, bitcoin.PerVByte(2), 900_144)
	for _, payment := range payday.Paid {
		fmt.Printf("%c gets %v\n", payment.Script[21], payment.Amount)
	}
	// Output:
	// b owns 300000 sat
	// c owns 100000 sat
	// b gets 299826 sat
	// c gets 99826 sat
}

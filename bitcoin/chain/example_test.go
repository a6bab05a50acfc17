package chain_test

import (
	"errors"
	"fmt"

	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin/chain"
)

// A backend cannot alter a block's transactions unnoticed, even if it leaves the header intact.
func ExampleCheckBlock() {
	hash, block := *chaincfg.MainNetParams.GenesisHash, *chaincfg.MainNetParams.GenesisBlock
	fmt.Println("original block:", chain.CheckBlock(hash, &block))

	coinbase := block.Transactions[0].Copy()
	coinbase.TxOut[0].Value++
	block.Transactions = []*wire.MsgTx{coinbase}
	fmt.Println("altered block is corrupt:", errors.Is(chain.CheckBlock(hash, &block), chain.ErrCorrupt))
	// Output:
	// original block: <nil>
	// altered block is corrupt: true
}

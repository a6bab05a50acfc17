package chain

import (
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// The checkpoint of mainnet is a block of August 2025, the base of the assumeutxo snapshot in Bitcoin Core 30
// (src/kernel/chainparams.cpp). 'bitcoin-cli getblockhash 910000' confirms it. Move it forward with each release:
// every start verifies all later headers, and a forged branch may begin at any of them.
const (
	mainnetCheckpointHeight = 910_000
	mainnetCheckpointHash   = "0000000000000000000108970acb9522ffd516eae17acddcb1bd16469194a821"
)

// Checkpoint returns the block that every chain of a network must contain. On test networks it is the genesis block:
// their work is too cheap for a later block to protect anything, and all signets share one genesis block.
func Checkpoint(params *chaincfg.Params) BlockID {
	if params.Net != wire.MainNet {
		return BlockID{Height: 0, Hash: *params.GenesisHash}
	}
	hash, err := chainhash.NewHashFromStr(mainnetCheckpointHash)
	if err != nil {
		panic(err) // the constant is malformed
	}
	return BlockID{Height: mainnetCheckpointHeight, Hash: *hash}
}

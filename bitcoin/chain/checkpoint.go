package chain

import (
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// The mainnet checkpoint is the block that Bitcoin Core 31 bases its latest assumeutxo snapshot on
// (src/kernel/chainparams.cpp). You can confirm it with 'bitcoin-cli getblockhash 935000'. Move it forward with each
// release, because all later headers are verified on every startup and a forged branch could start at any of them.
const (
	mainnetCheckpointHeight = 935_000
	mainnetCheckpointHash   = "0000000000000000000147034958af1652b2b91bba607beacc5e72a56f0fb5ee"
)

// Checkpoint returns the block that every chain on the given network must contain. For test networks, it's the genesis
// block: their proof of work is too cheap for a later checkpoint to offer any protection, and all signets share the
// same genesis block.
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

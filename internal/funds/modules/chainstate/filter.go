package chainstate

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// An addressCache caches the scripts on the watched BIP 32 branches. Deriving addresses is slow, so successive filters
// share the cache. It's only used by jobs, one at a time.
type addressCache struct {
	addresses map[string]address // by script

	// derived is the number of cached addresses on each branch of each key. The address index in the map keys is 0.
	derived map[address]uint32
}

type address struct {
	key  bitcoin.PublicKey
	path bitcoin.Path
}

func newAddressCache() *addressCache {
	return &addressCache{addresses: make(map[string]address), derived: make(map[address]uint32)}
}

// cover derives and caches any of key's watched addresses that aren't cached yet.
func (cache *addressCache) cover(network bitcoin.Network, key watchedKey) error {
	for _, b := range key.branches {
		first := address{key: key.public, path: bitcoin.Path{Branch: b.number}}
		if cache.derived[first] >= b.count {
			continue
		}
		root, err := bitcoin.NewKey(network, key.public, key.chainCode)
		if err != nil {
			return err
		}

		for index := cache.derived[first]; index < b.count; index++ {
			a := address{key: key.public, path: bitcoin.Path{Branch: b.number, Index: index}}
			if b.number == bitcoin.Receive && index < uint32(len(key.receiving)) {
				cache.addresses[string(key.receiving[index])] = a
				continue
			}
			derived, err := root.Derive(a.path)
			if err != nil {
				return fmt.Errorf("key %x: %w", key.public, err)
			}
			cache.addresses[string(derived.Script)] = a
		}
		cache.derived[first] = b.count
	}
	return nil
}

// A filter extracts the federation's transactions from consecutive blocks. It has its own copy of the watched scripts
// and UTXOs, and is owned by the job that runs it.
type filter struct {
	network bitcoin.Network
	cache   *addressCache
	keys    []watchedKey
	scripts map[string]Watch

	// unspent is the set of tracked UTXOs as of the last filtered block.
	unspent map[wire.OutPoint]struct{}
}

// newFilter returns the filter for the block after the tip.
func (m *Module) newFilter(cache *addressCache) *filter {
	f := &filter{
		network: m.network,
		cache:   cache,
		scripts: make(map[string]Watch, m.scripts.Len()),
		unspent: make(map[wire.OutPoint]struct{}, m.outputs.Len()),
	}

	for _, key := range m.treasury {
		f.keys = append(f.keys, *key)
	}
	for script, w := range m.scripts.All() {
		f.scripts[script] = w
	}
	for _, r := range m.outputs.All() {
		if !r.IsSpent() {
			f.unspent[r.OutPoint] = struct{}{}
		}
	}
	return f
}

// deriveAddresses must succeed before apply is called.
func (f *filter) deriveAddresses() error {
	for _, key := range f.keys {
		if err := f.cache.cover(f.network, key); err != nil {
			return err
		}
	}
	return nil
}

// match returns the Watch that covers script. Watched branches take precedence over WatchScript, whose scripts may come
// from a third party. Otherwise, that party could reassign another module's deposits to a different owner by supplying
// its address (spec chain-3).
func (f *filter) match(script []byte) (Watch, bool) {
	if a, ok := f.cache.addresses[string(script)]; ok {
		// The cache survives restoring a snapshot, so it may contain addresses that aren't being watched. Check the key
		// and the range against the state.
		if i := slices.IndexFunc(f.keys, func(key watchedKey) bool { return key.public == a.key }); i >= 0 {
			if b := findBranch(f.keys[i].branches, a.path.Branch); a.path.Index < b.count {
				return Watch{Script: script, Owner: b.owner, Key: a.key, Path: a.path}, true
			}
		}
	}
	w, ok := f.scripts[string(script)]
	return w, ok
}

// apply filters the next block. It only computes txids for matching transactions.
func (f *filter) apply(hash chainhash.Hash, block *wire.MsgBlock) *filteredBlock {
	filtered := &filteredBlock{hash: hash, time: int64(uint32(block.Header.Timestamp.Unix()))}
	indexes := make(map[string]uint32) // maps scripts to indexes in filtered.watches

	for position, tx := range block.Transactions {
		ftx := filteredTx{position: uint32(position)}
		for _, in := range tx.TxIn {
			if _, ok := f.unspent[in.PreviousOutPoint]; ok {
				delete(f.unspent, in.PreviousOutPoint)
				ftx.spends = append(ftx.spends, in.PreviousOutPoint)
			}
		}

		for i, out := range tx.TxOut {
			value := bitcoin.Sat(out.Value)
			if value < DustLimit {
				continue
			}
			index, ok := indexes[string(out.PkScript)]
			if !ok {
				w, isWatched := f.match(out.PkScript)
				if !isWatched {
					continue
				}
				index = uint32(len(filtered.watches))
				indexes[string(out.PkScript)] = index
				filtered.watches = append(filtered.watches, w)
			}
			ftx.creates = append(ftx.creates, filteredOutput{index: uint32(i), value: value, watch: index})
		}

		if len(ftx.spends)+len(ftx.creates) == 0 {
			continue
		}

		ftx.id = tx.TxHash()
		slices.SortFunc(ftx.spends, bitcoin.CompareOutPoints)
		for _, o := range ftx.creates {
			f.unspent[wire.OutPoint{Hash: ftx.id, Index: o.index}] = struct{}{}
		}
		filtered.txs = append(filtered.txs, ftx)
	}
	return filtered
}

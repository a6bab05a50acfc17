package chainstate

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
)

// A watchedKey is a usable treasury key and its watched addresses.
type watchedKey struct {
	public    bitcoin.PublicKey
	chainCode [32]byte

	// isRetired is a copy of keys.Key.Retired.
	isRetired bool

	// branches is replaced rather than modified, so jobs can share it.
	branches []branch

	// root caches the result of Module.Key. It isn't included in snapshots.
	root *bitcoin.Key

	// receiving contains the scripts from Module.CacheAddress, by index. It's append-only, so jobs can share it. It
	// isn't included in snapshots.
	receiving [][]byte
}

func (k *watchedKey) layout(c *codec.Codec) {
	c.Fixed(k.public[:], k.chainCode[:])
	c.Bool(&k.isRetired)
	codec.List(c, 1, &k.branches, func(b *branch) { b.layout(c) })
}

// watchedKey returns the usable treasury key with the given public key, or nil.
func (s *state) watchedKey(public bitcoin.PublicKey) *watchedKey {
	return xslices.Find(s.treasury, func(key *watchedKey) bool { return key.public == public })
}

// Key returns the BIP 32 root of the treasury key with the given public key, or false if it isn't usable. The result is
// safe to use in jobs.
func (m *Module) Key(public bitcoin.PublicKey) (bitcoin.Key, bool) {
	key := m.watchedKey(public)
	if key == nil {
		return bitcoin.Key{}, false
	}

	if key.root == nil {
		root, err := bitcoin.NewKey(m.network, key.public, key.chainCode)
		if err != nil {
			return bitcoin.Key{}, false
		}
		key.root = &root
	}
	return *key.root, true
}

// CurrentKey returns the latest usable treasury key, or false until setup is complete. It only changes in this module's
// EndEntry, so its addresses are always being watched.
func (m *Module) CurrentKey() (bitcoin.Key, bool) {
	if len(m.treasury) == 0 {
		return bitcoin.Key{}, false
	}
	return m.Key(m.treasury[len(m.treasury)-1].public)
}

// NewestKey returns the treasury key that the current committee generated, or false until the first handover. Unlike
// [Module.CurrentKey], it changes at the handover, without waiting for the key to become usable (spec keys-6).
func (m *Module) NewestKey() (keys.Key, bool) {
	for _, key := range slices.Backward(m.keys.Keys()) {
		if key.Kind == keys.Treasury {
			return key, true
		}
	}
	return keys.Key{}, false
}

// TreasuryKeys returns the public keys of the usable treasury keys, including retired ones, oldest first.
func (m *Module) TreasuryKeys() []bitcoin.PublicKey {
	return xslices.Map(m.treasury, func(key *watchedKey) bitcoin.PublicKey { return key.public })
}

// CacheAddress supplies the script for one of a key's receiving addresses. Calls must be in index order. It doesn't
// change the state, but avoids deriving the address at startup, which is much slower than loading it.
func (m *Module) CacheAddress(public bitcoin.PublicKey, index uint32, script []byte) {
	if key := m.watchedKey(public); key != nil && index == uint32(len(key.receiving)) {
		key.receiving = append(key.receiving, script)
	}
}

// IsRetired reports whether the operators have retired a treasury key (spec chain-10). Former members could spend its
// UTXOs at any time, so a new payment must not combine them with another key's UTXOs. A double-spend could kill the
// payment and leave its other inputs reserved for 100 blocks.
func (m *Module) IsRetired(public bitcoin.PublicKey) bool {
	key := m.watchedKey(public)
	return key != nil && key.isRetired
}

// IsOldAndUnretired reports whether the named treasury key is from a past committee and hasn't been retired.
func (m *Module) IsOldAndUnretired(name string) bool {
	if newest, ok := m.NewestKey(); !ok || newest.Name == name {
		return false
	}
	return slices.ContainsFunc(m.keys.Keys(), func(key keys.Key) bool { return key.Name == name && !key.Retired })
}

// NewestKeyOf returns the name of the newest treasury key that controls any of the outputs, or "" if there isn't one.
func (m *Module) NewestKeyOf(outputs []Output) string {
	for _, key := range slices.Backward(m.keys.Keys()) {
		isAtKey := func(output Output) bool { return slices.Equal(output.Key[:], key.Public) }
		if slices.ContainsFunc(outputs, isAtKey) {
			return key.Name
		}
	}
	return ""
}

// followKeys syncs m.treasury with the usable treasury keys in the keys module. Keys can become usable out of order.
func (m *Module) followKeys() {
	i := 0
	for _, key := range m.keys.Keys() {
		if key.Kind != keys.Treasury || !key.Usable {
			continue
		}

		if public := bitcoin.PublicKey(key.Public); i == len(m.treasury) || m.treasury[i].public != public {
			added := &watchedKey{public: public, chainCode: key.ChainCode, branches: m.branches}
			m.treasury = slices.Insert(m.treasury, i, added)
			m.revision++
			m.changeFilter()
		}

		if m.treasury[i].isRetired != key.Retired {
			m.treasury[i].isRetired = key.Retired
			m.revision++
		}
		i++
	}
}

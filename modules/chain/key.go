package chain

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/modules/keys"
	"github.com/frostfed/frostfed/protocols/module"
)

// SweepFactor determines which UTXOs are worth sweeping: their value is at least this many times the fee for spending
// them.
const SweepFactor = 10

// A watchedKey is a usable treasury key with its watched addresses.
type watchedKey struct {
	public    [33]byte
	chainCode [32]byte

	// branches is replaced and never modified, so jobs can share it.
	branches []branch

	// root caches the result of Module.Key. It is not part of the snapshot.
	root *bitcoin.Key
}

func (k *watchedKey) form(c *codec.Codec) {
	c.Fixed(k.public[:], k.chainCode[:])
	codec.List(c, 1, &k.branches, func(b *branch) { b.form(c) })
}

// watchedKey returns the usable treasury key with a public key, or nil.
func (s *state) watchedKey(public [33]byte) *watchedKey {
	for _, key := range s.treasury {
		if key.public == public {
			return key
		}
	}
	return nil
}

// Key returns the BIP 32 root of the treasury key with this public key. It returns false unless the key is usable and
// has not been retired. Jobs may use the result.
func (m *Module) Key(public [33]byte) (bitcoin.Key, bool) {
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

// CurrentKey returns the newest usable treasury key, or false until the founding is complete. It changes only in this
// module's EndEntry, so the addresses of the result are always watched.
func (m *Module) CurrentKey() (bitcoin.Key, bool) {
	if len(m.treasury) == 0 {
		return bitcoin.Key{}, false
	}
	return m.Key(m.treasury[len(m.treasury)-1].public)
}

// TreasuryKeys returns the public keys of the live and usable treasury keys, oldest first.
func (m *Module) TreasuryKeys() [][33]byte {
	publics := make([][33]byte, len(m.treasury))
	for i, key := range m.treasury {
		publics[i] = key.public
	}
	return publics
}

// followKeys updates m.treasury to the usable treasury keys of the keys module.
func (m *Module) followKeys(env module.Env) {
	var live []*watchedKey
	for _, key := range m.keys.Keys() {
		if key.Kind != keys.Treasury || !key.Usable {
			continue
		}
		watched := m.watchedKey([33]byte(key.Public))
		if watched == nil {
			watched = &watchedKey{public: [33]byte(key.Public), chainCode: key.ChainCode}
			watched.branches = slices.Clone(m.branches)
		}
		live = append(live, watched)
	}
	if slices.Equal(live, m.treasury) {
		return
	}
	before := m.treasury
	m.treasury = live
	m.revision++
	m.changeFilter()
	for _, key := range before {
		if !slices.Contains(live, key) {
			m.forget(env, key.public)
		}
	}
}

// forget drops the scripts, imports and outputs of a retired key (C10).
func (m *Module) forget(env module.Env, public [33]byte) {
	for script, w := range m.scripts.All() {
		if w.Key == public {
			m.scripts.Delete(script)
		}
	}
	for _, p := range slices.Clone(m.imports) {
		if p.watch.Key == public {
			m.endImport(env, p, false)
		}
	}
	var unspent []Output
	for key, r := range m.outputs.All() {
		if r.Key != public {
			continue
		}
		m.dropOutput(key)
		if !r.IsSpent() {
			unspent = append(unspent, r.Output)
		}
	}
	if len(unspent) > 0 {
		for _, observer := range m.observers {
			observer.Forgotten(env, unspent)
		}
	}
}

// InUse vetoes the retirement of a key that has a UTXO worth sweeping. It also vetoes while a reorganisation can undo
// the spend of any output of the key (C10).
func (m *Module) InUse(key keys.Key) error {
	if key.Kind != keys.Treasury {
		return nil
	}
	rate, ok := m.FeeRate()
	if !ok {
		rate = bitcoin.MinFeeRate
	}
	public, worthSweeping := [33]byte(key.Public), SweepFactor*bitcoin.InputFee(rate)
	for _, r := range m.outputs.All() {
		switch {
		case r.Key != public:
		case r.SpentAt > m.headers[0].height:
			return fmt.Errorf("the spend of its output %v is not yet %d blocks deep", r.OutPoint, FinalDepth)
		case !r.IsSpent() && r.Value >= worthSweeping:
			return fmt.Errorf("its output %v holds %v", r.OutPoint, r.Value)
		}
	}
	return nil
}

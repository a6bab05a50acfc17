package treasury

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/chain"
)

// ChangeAddresses is the number of change addresses of each key, which the treasury uses in rotation. The number of
// watched scripts therefore does not grow with the number of payments, and a wallet with the gap limit of BIP 44 finds
// all change.
const ChangeAddresses = 20

// A changeCache holds the watched change addresses of one key, by script.
type changeCache struct {
	key      [33]byte
	byScript map[string]chain.Watch
}

// changeAddress returns a change address of the current key.
func (m *Module) changeAddress(index uint32) (chain.Watch, error) {
	key, ok := m.chain.CurrentKey()
	if !ok {
		return chain.Watch{}, ErrNoKey
	}
	derived, err := key.Derive(bitcoin.Path{Branch: bitcoin.Change, Index: index})
	return chain.Watch{Script: derived.Script, Owner: Name, Key: key.PublicKey(), Path: derived.Path}, err
}

// findChange returns the watched change address of the current key that has this script. The chain watches more change
// addresses than the treasury uses, because an external wallet that composes a PSBT picks the next unused address.
func (m *Module) findChange(script []byte) (chain.Watch, bool) {
	if form, _ := bitcoin.FormOf(script); form != bitcoin.P2TR {
		return chain.Watch{}, false
	}
	if key := m.conditions().key; key != m.change.key {
		m.change = changeCache{key: key, byScript: make(map[string]chain.Watch)}
		for index := range ChangeAddresses + m.chain.Margin() {
			if watch, err := m.changeAddress(index); err == nil {
				m.change.byScript[string(watch.Script)] = watch
			}
		}
	}
	watch, ok := m.change.byScript[string(script)]
	return watch, ok
}

package treasury

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
)

// ChangeAddresses is the number of change addresses per key. The treasury cycles through them, so the number of watched
// scripts doesn't grow with each payment, and a wallet using the BIP 44 gap limit finds all change.
const ChangeAddresses = 20

// A changeCache contains one key's change scripts.
type changeCache struct {
	key     bitcoin.PublicKey
	scripts map[string]bool
}

// changeAddress derives the current key's change address at index.
func (m *Module) changeAddress(index uint32) (chainstate.Watch, error) {
	key, ok := m.chain.CurrentKey()
	if !ok {
		return chainstate.Watch{}, ErrNoKey
	}
	derived, err := key.Derive(bitcoin.Path{Branch: bitcoin.Change, Index: index})
	if err != nil {
		return chainstate.Watch{}, err
	}
	return chainstate.Watch{Script: derived.Script, Owner: Name, Key: key.PublicKey(), Path: derived.Path}, nil
}

// isChange reports whether script is one of the current key's change scripts.
func (m *Module) isChange(script []byte) bool {
	if scriptType, _ := bitcoin.ScriptTypeOf(script); scriptType != bitcoin.P2TR { // An unknown type isn't change.
		return false
	}

	if key := m.conditions().key; key != m.change.key {
		m.change = changeCache{key: key, scripts: make(map[string]bool)}
		for index := range uint32(ChangeAddresses) {
			if watch, err := m.changeAddress(index); err == nil {
				m.change.scripts[string(watch.Script)] = true
			}
		}
	}
	return m.change.scripts[string(script)]
}

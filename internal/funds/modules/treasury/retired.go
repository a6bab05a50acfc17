package treasury

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
)

// A retiredCache caches the result of retiredScripts. It's valid until the number of retired keys changes, because a
// retired key stays retired and doesn't get new addresses.
type retiredCache struct {
	keys    int
	scripts map[string]bool
}

func (m *Module) retiredKeys() []bitcoin.PublicKey {
	return slices.DeleteFunc(m.chain.TreasuryKeys(), func(k bitcoin.PublicKey) bool { return !m.chain.IsRetired(k) })
}

// IsRetired reports whether script is the scriptPubKey of an address that the federation gave out at a now-retired key.
func (m *Module) IsRetired(script []byte) bool { return m.retiredScripts()[string(script)] }

// retiredScripts returns the scripts of the retired keys' reserved addresses, plus the first address on each of their
// branches (such as the pool's).
func (m *Module) retiredScripts() map[string]bool {
	retired := m.retiredKeys()
	if len(retired) == m.retired.keys {
		return m.retired.scripts
	}

	m.retired = retiredCache{len(retired), make(map[string]bool)}
	for _, public := range retired {
		for _, number := range m.byKey[public] {
			address, _ := m.Address(number) // byKey lists reserved addresses, which are never deleted.
			m.retired.scripts[address.script] = true
		}
		key, _ := m.chain.Key(public) // every treasury key has a root
		for branch := range bitcoin.Branches {
			if first, err := key.Derive(bitcoin.Path{Branch: branch}); err == nil {
				m.retired.scripts[string(first.Script)] = true
			}
		}
	}
	return m.retired.scripts
}

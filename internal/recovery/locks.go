package recovery

import "github.com/frostfed/frostfed/bitcoin/bond"

// Renewals is the number of future bond renewals that a file covers. With the default terms, that's seven years' worth.
const Renewals = 128

// BondLocks returns the distinct locks that may hold bond funds:
//   - the outputs of the file's bond transactions
//   - the outputs of the [Renewals] that could follow the latest one
//   - each holder's deposit under every treasury key
//
// extra lists the bond keys of nodes that may have been admitted after the file was written. The result is empty if the
// federation has no bonds.
func (f *File) BondLocks(extra ...[32]byte) []bond.Lock {
	federation := f.BondFederation()
	if federation == nil {
		return nil
	}

	var locks []bond.Lock
	seen := make(map[bond.Lock]bool)
	add := func(lock bond.Lock) {
		if !seen[lock] {
			seen[lock] = true
			locks = append(locks, lock)
		}
	}

	var newest uint32
	for _, state := range f.Bonds.States {
		newest = max(newest, state.Descriptor.Number)
	}
	for _, state := range f.Bonds.States {
		for range 1 + Renewals {
			for _, utxo := range federation.Outputs(&state) {
				add(utxo.Lock)
			}
			if state.Descriptor.Number < newest { // the next bond transaction is in the file, so don't guess renewals
				break
			}
			state.Descriptor = state.Descriptor.Renewal()
		}
	}

	for _, key := range f.Keys {
		if !key.Treasury {
			continue
		}
		for _, holder := range f.Bonds.Holders {
			add(federation.DepositLock([33]byte(key.Public), holder.BondKey))
		}
		for _, owner := range extra {
			add(federation.DepositLock([33]byte(key.Public), owner))
		}
	}
	return locks
}

package recovery

import "github.com/frostfed/frostfed/bitcoin/bond"

// Renewals is the number of later renewals of the bonds that a file covers. With the default terms they take seven
// years.
const Renewals = 128

// BondLocks returns the distinct locks that may hold the money of the bonds: the outputs of the file's transitions and
// of the [Renewals] that can follow the newest, and each holder's deposit under every treasury key. extra lists the
// bond keys of nodes that may have been admitted after the file was written. Without bonds, the result is empty.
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
			if state.Descriptor.Number < newest { // the file has the next transition, so no renewal need be guessed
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

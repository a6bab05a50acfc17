package keys

import (
	"slices"

	"github.com/frostfed/frostfed/crypto/chilldkg"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file provides the key data that goes into the recovery file.

// Revision returns a number that increases whenever a live key is added or removed, and on every committee change.
func (m *Module) Revision() uint64 { return m.revision }

// Retired returns the last MaxKeys retired application keys, in the order they were retired. Each key's record belongs
// to the committee that retired it (spec keys-8).
func (m *Module) Retired() []Key { return xslices.Map(m.retired, Key.clone) }

// retire moves the live application key at index i to the retired list.
func (m *Module) retire(i int) {
	m.retired = append(m.retired, m.keys[i])
	m.everRetired = append(m.everRetired, m.keys[i].keygenRequest())
	m.keys = slices.Delete(m.keys, i, i+1)
	if len(m.retired) > MaxKeys {
		m.retired = slices.Delete(m.retired, 0, 1)
	}
	m.revision++
}

// RecoveryData returns the data that the holders of a live or retired key compute their shares from. If isReshared is
// true, it's a reshare record. Otherwise, it's recovery data from the chilldkg or rfc9591 package. The caller must not
// modify it.
func RecoveryData(view module.View, key Key) (data []byte, isReshared bool, err error) {
	r, err := loadRecord(view, key.Record)
	if err != nil {
		return nil, false, err
	}
	isReshared = r.generation == nil
	if isReshared || key.Suite != Bitcoin {
		return r.data, isReshared, nil
	}

	// Strip our own trailing data so that other ChillDKG implementations can read the result.
	hostKeys := xslices.Map(r.generation.Participants, func(p dkg.Member) []byte { return p.HostKey[:] })
	params, err := chilldkg.NewSessionParams(hostKeys, r.generation.Threshold)
	if err != nil || len(r.data) < params.RecoverySize() {
		return nil, false, errRecord
	}
	return r.data[:params.RecoverySize()], false, nil
}

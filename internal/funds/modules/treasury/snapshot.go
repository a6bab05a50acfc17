package treasury

import (
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// A snapshot is the state plus the hashes of its blobs.
type snapshot struct {
	state
	version uint32 // selects the layout, and isn't stored

	payouts, lists, volumes, addresses, displaced []module.Hash
}

func (s *snapshot) layout(c *codec.Codec) {
	s.quota.layout(c)
	codec.List(c, 1, &s.quotaUses, func(a *quotaUse) {
		codec.Bytes(c, 1, &a.member)
		codec.Int(c, 4, &a.inBlock, &a.unpaid)
	})
	c.Fixed(s.highestPaid.key[:])
	codec.Int(c, 4, &s.highestPaid.index, &s.nextChange)
	codec.Int(c, 8, &s.plannedFor.revision, &s.blocker)
	c.Fixed(s.plannedFor.key[:])
	codec.Int(c, 8, &s.sweep.proposal)
	codec.List(c, 1, &s.sweep.utxos, func(utxo *wire.OutPoint) { bitcoin.LayoutOutPoint(c, utxo) })
	c.Bool(&s.sweep.isNeeded)
	c.Bool(&s.sweep.needsApproval)
	for _, hashes := range []*[]module.Hash{&s.payouts, &s.lists, &s.volumes, &s.addresses, &s.displaced} {
		codec.List(c, 4, hashes, func(hash *module.Hash) { c.Fixed(hash[:]) })
	}
	if s.version >= 3 {
		codec.List(c, 4, &s.cold, func(cold *coldPayout) { cold.layout(c) })
		codec.List(c, 4, &s.held, func(number *uint64) { codec.Int(c, 8, number) })
	}
}

// Snapshot encodes the state, excluding blob contents.
func (m *Module) Snapshot() []byte {
	s := snapshot{
		state:     m.state,
		version:   m.version,
		payouts:   m.payouts.records.Blobs(),
		lists:     m.payouts.lists.Blobs(),
		volumes:   m.payouts.volumes,
		addresses: m.addresses.Blobs(),
		displaced: m.displaced.Blobs(),
	}
	return codec.Write(s.layout)
}

// Restore replaces the state with a snapshot. The caller must call Load next.
func (m *Module) Restore(raw []byte) error {
	s := snapshot{version: m.version}
	if err := codec.Parse(raw, s.layout); err != nil {
		return fmt.Errorf("treasury: snapshot: %w", err)
	}

	m.state = s.state
	m.payouts = newPayoutStore()
	clear(m.decoded)
	m.payouts.records.Restore(s.payouts)
	m.payouts.lists.Restore(s.lists)
	m.payouts.volumes = s.volumes
	m.addresses.Restore(s.addresses)
	m.displaced.Restore(s.displaced)
	return nil
}

// Load reads the blobs of a restored snapshot.
func (m *Module) Load(view module.View) error {
	if err := m.payouts.load(view); err != nil {
		return fmt.Errorf("treasury: payouts: %w", err)
	}
	if err := m.addresses.Load(view); err != nil {
		return fmt.Errorf("treasury: addresses: %w", err)
	}
	if err := m.displaced.Load(view); err != nil {
		return fmt.Errorf("treasury: displaced deposits: %w", err)
	}

	clear(m.byReservation)
	clear(m.byKey)
	for _, address := range m.addresses.All() {
		m.indexAddress(address)
	}
	return nil
}

// Store writes the current entry's changes to blobs.
func (m *Module) Store(env module.Env) {
	m.payouts.store(env)
	m.addresses.Store(env)
	m.displaced.Store(env)
}

// Blobs returns the hashes of the blobs that store payouts, addresses and displaced deposits.
func (m *Module) Blobs() []module.Hash {
	return slices.Concat(m.payouts.records.Blobs(), m.payouts.lists.Blobs(), m.payouts.volumes,
		m.addresses.Blobs(), m.displaced.Blobs())
}

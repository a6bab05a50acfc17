package wiring

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file is a version 2 of the treasury, which the upgrade test adds to package wiring with go build -overlay. It's
// also the worked example in docs/development/releasing.md. A real version 2 would make the same changes inside the
// module's own package.

// treasuryV2 runs versions 1 and 2 of the treasury. Version 2 refuses a list that pays any payee less than
// minimumV2. Under version 1, every result and every byte matches the previous release.
type treasuryV2 struct {
	*treasury.Module

	// version is the active version. Only SetVersion writes it.
	version uint32

	// since is the first slot under version 2, and an example of state that a version adds. It stays 0 if the charter
	// starts at version 2. Only Upgrade and Restore write it.
	since uint64
}

var _ module.Versioned = (*treasuryV2)(nil)

const minimumV2 bitcoin.Sat = 10_000

// snapshotTagV2 lets the test find a version 2 snapshot on disk. A real module doesn't need a tag.
const snapshotTagV2 = "\xff\xff\xff\xfftreasury 2"

func (m *treasuryV2) NewestVersion() uint32     { return 2 }
func (m *treasuryV2) SetVersion(version uint32) { m.version = version }

// Upgrade converts the state. All members call it at the end of the same entry. Payouts that were accepted under
// version 1 are still paid.
func (m *treasuryV2) Upgrade(env module.Env) { m.since = env.Slot() + 1 }

func (m *treasuryV2) Check(view module.View, p module.Motion) error {
	if err := m.checkMinimum(p); err != nil {
		return err
	}
	return m.Module.Check(view, p)
}

func (m *treasuryV2) Decide(env module.Env, p module.Motion) error {
	if err := m.checkMinimum(p); err != nil {
		return err
	}
	return m.Module.Decide(env, p)
}

// checkMinimum is the new rule. It depends on the active version, never on the release.
func (m *treasuryV2) checkMinimum(p module.Motion) error {
	if m.version < 2 {
		return nil
	}
	proposal, err := treasury.ParseProposal(p.Body)
	if err != nil {
		return err
	}
	for _, payee := range proposal.List.Payees {
		if payee.Amount < minimumV2 {
			return fmt.Errorf("%w: a payee gets less than the minimum of %d sat, which has applied since slot %d",
				treasury.ErrMalformed, minimumV2, m.since)
		}
	}
	return nil
}

// Snapshot writes the active version's format, because the state hash must match that of members still running the
// previous release.
func (m *treasuryV2) Snapshot() []byte {
	if m.version < 2 {
		return m.Module.Snapshot()
	}
	return append(binary.BigEndian.AppendUint64([]byte(snapshotTagV2), m.since), m.Module.Snapshot()...)
}

// Restore reads the active version's format.
func (m *treasuryV2) Restore(snapshot []byte) error {
	if m.version < 2 {
		m.since = 0
		return m.Module.Restore(snapshot)
	}

	rest, hasTag := bytes.CutPrefix(snapshot, []byte(snapshotTagV2))
	if !hasTag || len(rest) < 8 {
		return errors.New("treasury: malformed snapshot of version 2")
	}
	m.since = binary.BigEndian.Uint64(rest)
	return m.Module.Restore(rest[8:])
}

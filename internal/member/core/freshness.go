package core

import (
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// quietTime is how long a member that isn't current waits for another entry before falling back to its stored state, in
// milliseconds.
const quietTime protocols.Time = 5_000

// A freshness tracks whether the state is recent enough to sign with (spec keys-11).
//
// After a restart, the stored state may be missing decisions made while the member was down, such as a key retirement.
// The member therefore doesn't sign until it's current, meaning that the log has applied a command from this process,
// and with it all earlier entries.
//
// That takes a quorum, but majority keys have to be able to sign without one, so the member falls back to its stored
// state if no entry arrives for quietTime. A restored member never does, because its database is known to be lost or
// old.
//
// Only updateFreshness writes the fields.
type freshness struct {
	slot       uint64         // number of entries applied
	quietSince protocols.Time // when slot last changed or a snapshot was downloading; initially the start time

	isCurrent       bool // never reset
	usesStoredState bool // whether a member that isn't current has stopped waiting for entries
}

// IsCurrent reports whether the log has applied a command from this process. If so, the state includes every decision
// made before startup.
func (c *Core) IsCurrent() bool { return c.freshness.isCurrent }

// IsCatchingUp reports whether this member must hold off signing and handing out keys because a newer state may be
// about to arrive. Only certified entries and snapshots extend this period, and a peer can't forge those.
func (c *Core) IsCatchingUp() bool { return !c.freshness.isCurrent && !c.freshness.usesStoredState }

func (c *Core) updateFreshness(now protocols.Time) {
	f := &c.freshness
	f.isCurrent = f.isCurrent || c.Replica.Local(now, replica.Name).LastCommand() != protocols.Never
	if f.isCurrent {
		return
	}

	if slot := c.Replica.Slot(); slot != f.slot || c.Replica.IsDownloading() {
		f.slot = slot
		f.quietSince = now
	}

	// Without a quorum, this member will never become current. Fall back to the stored state so that majority keys can
	// still sign (spec keys-11), unless the member was restored and its database is known to be lost or old.
	quietAt := f.quietSince + quietTime
	f.usesStoredState = now >= quietAt && !c.Replica.IsRestored()
	if now < quietAt {
		c.deadline = min(c.deadline, quietAt)
	}
}

// freshnessWaits returns a wait reason if setup is complete and this node is a member but isn't current.
func (c *Core) freshnessWaits() []module.Wait {
	_, hasTreasuryKey := c.Keys.Treasury()
	if c.IsCurrent() || !hasTreasuryKey || !c.Replica.Committee().Has(c.self) {
		return nil
	}

	meanwhile := "it's using its stored state, which may be out of date"
	if c.IsCatchingUp() {
		meanwhile = "it won't sign"
	}
	until := "the log shows that this member has caught up; until then, " + meanwhile
	return []module.Wait{{Reason: signer.WaitOldState, Until: until}}
}

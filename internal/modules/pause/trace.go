package pause

import (
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// traceSpacing is the minimum time between traces, in milliseconds. A faulty proposer chooses how many requests there
// are to refuse, and mustn't be able to use up this member's share of the log that way.
const traceSpacing protocols.Time = 1_000

// A trace repeats this member's setting under a new serial number (spec signer-23). The number is on disk before it's
// sent, so a database that lacks a number in the log is an old copy. Unlike a pause or resume, a trace doesn't change
// [Reactor.Serial], so it voids no approvals.
type trace struct {
	last      setting        // the latest trace on disk
	isDue     bool           // set by Trace, cleared by nextSerial
	nextAt    protocols.Time // earliest time for the next trace
	isSuspect bool           // set by SuspectRollback

	// first is the lowest serial number that this process took from the clock, or 0. known is the highest before that.
	known, first uint64
}

// Trace asks for a trace, after which the log shows that every earlier copy of the database is old.
func (r *Reactor) Trace() { r.trace.isDue = true }

// SuspectRollback says whether the database could be an undeclared old copy. Call it before any pause or resume.
func (r *Reactor) SuspectRollback(isSuspect bool) { r.trace.isSuspect = isSuspect }

// IsPending reports whether a trace, pause or resume has yet to reach the log.
func (r *Reactor) IsPending() bool {
	return r.trace.isDue || r.newest().serial > r.state.settings[r.self].serial
}

// Forgotten returns this member's serial number in the log if its database never had that number, and otherwise 0.
func (r *Reactor) Forgotten() uint64 {
	logged := r.state.settings[r.self].serial
	if logged <= r.trace.known || (r.trace.first != 0 && logged >= r.trace.first) {
		return 0
	}
	return logged
}

// newest returns the setting that belongs in the log.
func (r *Reactor) newest() *setting {
	if r.trace.last.serial > r.stored.serial {
		return &r.trace.last
	}
	return &r.stored
}

// storeTrace stores a trace if one is due, and returns when to try again. It waits until the member is current, because
// a new number in an old database would hide the rollback from the next process.
func (r *Reactor) storeTrace(local module.Local, fx *module.Effects) protocols.Time {
	if !r.trace.isDue || local.LastCommand() == protocols.Never {
		return protocols.Never
	}
	if local.Now() < r.trace.nextAt {
		return r.trace.nextAt
	}

	r.stored = r.latest(r.self) // After a restore, only the log may have the setting.
	next := r.stored
	next.serial = r.nextSerial(local)
	r.trace.last = next
	r.trace.nextAt = local.Now() + traceSpacing
	fx.Persist = append(fx.Persist, next.record(traceKey), r.stored.record(settingKey))
	return protocols.Never
}

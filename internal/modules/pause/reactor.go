package pause

import (
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// ErrReason is returned for a reason that is too long or not printable.
var ErrReason = errors.New("invalid reason for a pause")

// A Reactor stores this member's pause, and reports it to the log. It implements [module.Service].
type Reactor struct {
	state *Module
	self  module.MemberID

	// own is the order on this member's disk, and reported is its value at the last Advance.
	own, reported order

	// isFresh is true if the operator gave own to this process. No order in the log can then be newer, whatever its
	// serial is.
	isFresh bool
}

// NewReactor returns the reactor of the member self. Call Start before any other method.
func NewReactor(m *Module, self module.MemberID) *Reactor { return &Reactor{state: m, self: self} }

// Start loads the order that an earlier process has stored.
func (r *Reactor) Start(records []protocols.Record) error {
	for _, record := range records {
		if err := codec.Parse(record.Value, r.own.layout); err != nil {
			return fmt.Errorf("pause: record %q: %w", record.Key, err)
		}
	}
	return nil
}

// Of reports whether a member is paused, and why. This member's own pause shows at once, and that of another member
// when the log has it.
func (r *Reactor) Of(member module.MemberID) (reason string, isPaused bool) {
	o := r.newest(member)
	return o.reason, o.paused
}

// Serial returns the number of this member's newest order to pause or to resume, or 0 if it has given none.
func (r *Reactor) Serial() uint64 { return r.newest(r.self).serial }

func (r *Reactor) newest(member module.MemberID) order {
	logged := r.state.orders[member]
	if member == r.self && (r.isFresh || r.own.serial > logged.serial) {
		return r.own
	}
	return logged
}

// Describe returns the clause with which waits and events report the pause of the member with this name.
func Describe(name, reason string) string {
	if reason == "" {
		return name + " has paused"
	}
	return fmt.Sprintf("%s has paused with the reason %q", name, reason)
}

// Pause pauses this member, or changes its reason. The error wraps ErrReason.
func (r *Reactor) Pause(local module.Local, reason string) (module.Effects, error) {
	if !isReason(reason) {
		return module.Effects{}, fmt.Errorf("%w: it may have at most %d bytes of printable text",
			ErrReason, MaxReasonSize)
	}
	return r.store(local, order{paused: true, reason: reason}), nil
}

// Resume ends this member's pause, if it has one.
func (r *Reactor) Resume(local module.Local) module.Effects { return r.store(local, order{}) }

// store makes o the newest order. Its serial is at least the date, because a member that has lost its disk does not
// know its last serial until it has caught up with the log.
func (r *Reactor) store(local module.Local, o order) module.Effects {
	date := uint64(max(0, local.Date()))
	o.serial = max(r.own.serial, r.state.orders[r.self].serial, date) + 1
	r.own = o
	r.isFresh = true
	return module.Effects{Persist: []protocols.Record{{Key: "order", Value: codec.Write(o.layout)}}}
}

// Desired returns the stored order until the log has it.
func (r *Reactor) Desired(local module.Local) (statements, observations [][]byte) {
	if r.own.serial > r.state.orders[r.self].serial && local.Committee().Has(r.self) {
		statements = append(statements, codec.Write(r.own.layout))
	}
	return statements, nil
}

// Review implements [module.Reactor]. The module has no proposals.
func (*Reactor) Review(module.Local, module.Motion) error { return ErrMalformed }

// Handle implements [module.Service]. The reactor has no messages and no jobs.
func (*Reactor) Handle(module.Local, module.Input) module.Effects { return module.Effects{} }

// Advance implements [module.Service]. After a restore, the log can hold an earlier order of this member with a serial
// that is at least that of a fresh order. Advance then stores the fresh order with a higher serial, so that it wins.
func (r *Reactor) Advance(local module.Local) (fx module.Effects, changed bool, deadline protocols.Time) {
	logged := r.state.orders[r.self]
	if r.isFresh && logged != r.own && logged.serial >= r.own.serial {
		fx = r.store(local, r.own)
	}

	changed = r.own != r.reported
	r.reported = r.own
	return fx, changed, protocols.Never
}

// Package pause lets an operator stop a member from signing (G17 in docs/spec/signer.md).
//
// The [Reactor] keeps the operator's order on the member's own disk, so a pause needs no quorum. The [Module] holds a
// copy of each member's order, so that the others see it, and so that it survives the loss of that disk. The driver
// enforces the pause where it starts signing tasks.
package pause

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// Name is the name of this module in the log.
const Name = "pause"

// MaxReasonSize is the size in bytes of the longest reason for a pause.
const MaxReasonSize = 200

// ErrMalformed is returned for an invalid statement, and for every motion.
var ErrMalformed = errors.New("pause: malformed operation")

// Changed is emitted when the log shows that a member has paused, has changed its reason, or has resumed.
type Changed struct {
	Member module.MemberID
	Paused bool
	Reason string
}

// An order is an operator's decision to pause or to resume. It is both the statement and the record.
type order struct {
	// serial is higher in each later order of a member, so neither an old disk nor a late statement can undo an order.
	serial uint64

	paused bool
	reason string // empty unless paused
}

func (o *order) layout(c *codec.Codec) {
	codec.Int(c, 8, &o.serial)
	c.Bool(&o.paused)
	codec.Bytes(c, 1, &o.reason)
	c.Check(isReason(o.reason) && (o.paused || o.reason == ""))
}

// isReason reports whether a text is safe to show in other operators' terminals.
func isReason(text string) bool { return len(text) <= MaxReasonSize && module.IsPlainText(text) }

// Module is the replicated half of the pause.
type Module struct {
	// orders holds the newest order that each member of the committee has reported.
	orders map[module.MemberID]order
}

// New returns a state in which nobody has paused.
func New() *Module { return &Module{orders: make(map[module.MemberID]order)} }

// Name implements [module.Module].
func (*Module) Name() string { return Name }

// Apply stores the sender's order, unless the state has a newer one.
func (m *Module) Apply(env module.Env, from module.MemberID, statement []byte) error {
	var next order
	if !codec.Read(statement, next.layout) {
		return ErrMalformed
	}
	last := m.orders[from]
	if next.serial <= last.serial {
		return nil
	}

	m.orders[from] = next
	if next.paused != last.paused || next.reason != last.reason {
		env.Emit(Changed{Member: from, Paused: next.paused, Reason: next.reason})
	}
	return nil
}

// Check implements [module.Module]. The module has no motions.
func (*Module) Check(module.View, module.Motion) error { return ErrMalformed }

// Decide implements [module.Module].
func (*Module) Decide(module.Env, module.Motion) error { return ErrMalformed }

// EndEntry implements [module.Module].
func (*Module) EndEntry(module.Env) {}

// OnHandover forgets the orders of departed members.
func (m *Module) OnHandover(env module.Env) {
	maps.DeleteFunc(m.orders, func(id module.MemberID, _ order) bool { return !env.Committee().Has(id) })
}

func (m *Module) layout(c *codec.Codec) {
	members := slices.Sorted(maps.Keys(m.orders))
	codec.List(c, 1, &members, func(id *module.MemberID) {
		codec.Bytes(c, 1, id)
		o := m.orders[*id]
		o.layout(c)
		m.orders[*id] = o
	})
}

// Snapshot implements [module.Module].
func (m *Module) Snapshot() []byte { return codec.Write(m.layout) }

// Restore implements [module.Module].
func (m *Module) Restore(snapshot []byte) error {
	restored := New()
	if err := codec.Parse(snapshot, restored.layout); err != nil {
		return fmt.Errorf("pause: snapshot: %w", err)
	}
	*m = *restored
	return nil
}

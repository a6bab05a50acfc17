package replay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// membershipSetup is for the bench in package membership's tests. Its parameter is the charter.
func membershipSetup(params [][]byte) []module.Module {
	members := membership.New(charterOf(params[0]), protocols.VerifyIdentity)
	return []module.Module{members, &neighbor{members: members}}
}

// A neighbor stands in for the modules that call package membership, and acts as its gate, escrow and hold. See the
// type with the same name in that package's tests.
type neighbor struct {
	stateless
	members *membership.Module

	listed   string // the IDs that the gate lets in, or that the escrow has no deposit from
	settings string
	calls    []byte // what the escrow was told
}

func (*neighbor) Name() string       { return "neighbor" }
func (n *neighbor) Snapshot() []byte { return n.calls }

func (n *neighbor) Restore(snapshot []byte) error {
	n.calls = snapshot
	return nil
}

func (n *neighbor) Apply(env module.Env, subject module.MemberID, directOp []byte) error {
	switch directOp[0] {
	case 'c':
		n.members.Convict(env, subject, string(directOp[1:]))
	case 'r':
		n.members.Ready(binary.BigEndian.Uint64(directOp[1:]))
	case 'p':
		if n.members.Card(subject) == nil {
			return membership.ErrUnknownNode
		}
	case 's':
		n.install(string(subject), string(directOp[1:]))
	}
	return nil
}

// Inherit implements [recording.Inheritor].
func (n *neighbor) Inherit(old module.Module) {
	previous := old.(*neighbor)
	n.install(previous.listed, previous.settings)
}

func (n *neighbor) install(listed, settings string) {
	n.listed = listed
	n.settings = settings

	switch {
	case strings.Contains(settings, "gate"):
		n.members.SetGate(listGate{n})
	case strings.Contains(settings, "escrow"):
		n.members.SetGate(n)
	default:
		n.members.SetGate(nil)
	}

	switch {
	case strings.Contains(settings, "held"):
		n.members.SetHold(func() error { return errors.New("held") })
	case strings.Contains(settings, "released"):
		n.members.SetHold(func() error { return nil })
	default:
		n.members.SetHold(nil)
	}
}

func (n *neighbor) MayEnter(id module.MemberID) bool   { return !n.IsUnbonded(id) }
func (n *neighbor) IsUnbonded(id module.MemberID) bool { return strings.Contains(n.listed, string(id)) }

func (n *neighbor) CheckAdmission(card *membership.Card) error {
	if card.Name == "node5" || strings.Contains(n.settings, "closed") {
		return errors.New("can't lock a bond")
	}
	return nil
}

func (n *neighbor) Admitted(node membership.Node) { n.note("admitted %s", node.Card.Name) }
func (n *neighbor) Promoted(node membership.Node) { n.note("promoted %s", node.Card.Name) }

func (n *neighbor) Removing(node membership.Node, isFormer bool) {
	n.note("removing %s %v %t", node.Card.Name, node.Causes, isFormer)
}

func (n *neighbor) note(format string, args ...any) { n.calls = fmt.Appendf(n.calls, format, args...) }

// A listGate is a gate that isn't an escrow.
type listGate struct{ n *neighbor }

func (g listGate) MayEnter(id module.MemberID) bool { return strings.Contains(g.n.listed, string(id)) }

package membership

import (
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/protocols/module"
)

// Replacing a failed member normally takes votes from t operators, who may not be available. A spare is a pending
// member that they admit ahead of time. It stays out of the committee until the members promote it
// (spec membership-11). Operators can also promote a spare manually by admitting it again, or reassign a promoted spare
// to another seat.
//
// This file contains the replicated rules. See readiness.go and promotion.go for when a member votes to promote.

func (n *Node) isAdmittedAsSpare() bool { return n.SpareSerial != 0 }

// spares returns the pending members awaiting promotion.
func (s *state) spares() nodes { return s.pending.filter(func(n *Node) bool { return n.Spare }) }

// entering returns the pending members that will join once they pass the [Gate].
func (s *state) entering() nodes { return s.pending.filter(func(n *Node) bool { return !n.Spare }) }

// spareOf returns the pending member matching card, or nil if there is none or it wasn't admitted as a spare. The
// card's addresses may have changed, but the name and fingerprint shown to operators must match the stored card.
func (s *state) spareOf(card *Card) *Node {
	n := s.pending.find(card.NodeID())
	if n == nil || !n.isAdmittedAsSpare() {
		return nil
	}
	if n.Card.Name != card.Name || n.Card.Fingerprint() != card.Fingerprint() {
		return nil
	}
	return n
}

// isManualPromotion reports whether admit promotes an idle spare or reassigns a promoted one to another seat.
func (s *state) isManualPromotion(admit message) bool {
	n := s.spareOf(admit.card)
	if n == nil || admit.spare {
		return false
	}
	changesSeat := admit.node != "" && admit.node != n.Replaces
	return n.Spare || changesSeat
}

// SpareSerial returns the [Node.SpareSerial] of a pending member or dropped spare, or 0 for any other node.
func (m *Module) SpareSerial(id module.MemberID) uint64 {
	if n := slices.Concat(m.pending, m.former).find(id); n != nil {
		return n.SpareSerial
	}
	return 0
}

// renumber assigns spare a new serial number. This invalidates any open proposals to admit or promote it, since they
// refer to the old number.
func (s *state) renumber(spare *Node) {
	s.spareSerial++
	spare.SpareSerial = s.spareSerial
}

// A staleSerialError is returned for an Admit with an outdated serial number. It wraps ErrLapsed because the remedy is
// the same: preview and propose the change again.
type staleSerialError struct{ spare string }

func (e staleSerialError) Error() string {
	return fmt.Sprintf("spare %s was admitted, promoted or dropped after the preview", e.spare)
}

func (staleSerialError) Unwrap() error { return ErrLapsed }

// checkPromotion validates an observation that the spare id should take over seat.
func (m *Module) checkPromotion(id module.MemberID, admission uint64, seat module.MemberID) error {
	n, err := m.findAdmission(id, admission)
	if err != nil {
		return err
	}
	if !n.Spare {
		return fmt.Errorf("%w: %s is not a spare", ErrOutdated, n.Card.Name)
	}
	if m.unreplaced().find(seat) == nil {
		return fmt.Errorf("%w: member does not need a replacement", ErrOutdated)
	}
	if !m.mayEnter(id) {
		return fmt.Errorf("%w: %s has not met the requirements to join", ErrOutdated, n.Card.Name)
	}
	if err := m.checkMayBond(n.Card); err != nil {
		return err
	}
	return m.checkHold()
}

// checkMayBond returns an error if the card's owner wouldn't be able to lock a bond. For an admitted card, it only
// fails if the operators have since closed the federation (spec bonds-14).
func (m *Module) checkMayBond(card *Card) error {
	if m.escrow == nil {
		return nil
	}
	return m.escrow.CheckAdmission(card)
}

// isObsoleteSpare reports whether spare can no longer be promoted because the federation is closing or closed.
func (m *Module) isObsoleteSpare(spare module.MemberID) bool {
	return m.checkMayBond(m.Card(spare)) != nil
}

// promote assigns the spare n to a member's seat, or to a new one if seat is empty. The spare keeps its admission and
// therefore its bond.
func (m *Module) promote(env module.Env, n *Node, seat module.MemberID) {
	n.Spare = false
	n.Replaces = seat
	m.renumber(n)
	if m.escrow != nil {
		m.escrow.Promoted(n.clone())
	}
	env.Emit(Promoted{Card: n.Card, Replaces: seat})
}

// isAtGate reports whether a pending member still has to pass the [Gate]. It returns false for spares in a closed
// federation, which don't have a bond but will never need one.
func (m *Module) isAtGate(n *Node) bool {
	if n.Spare {
		return !m.mayEnter(n.ID) && !m.isObsoleteSpare(n.ID)
	}
	return !n.passedGate
}

// stuckMembers returns the members that asked to leave or misbehaved but can't depart, because the committee would be
// too small even if all pending members other than idle spares joined.
func (m *Module) stuckMembers() nodes {
	return m.unreplaced().filter(func(n *Node) bool { return slices.Contains(m.waiting, n.ID) })
}

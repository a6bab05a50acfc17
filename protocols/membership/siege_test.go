package membership

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

// A siege is a random history in which every vote by the operators respects the fault bound. The attacker chooses
// everything else: who pays, times out, leaves or is convicted, which seat each spare takes, and when entries and
// ceremonies end.
type siege struct {
	*bench
	*rand.Rand
	gate  listGate
	isBad map[module.MemberID]bool // the attacker's nodes
}

const siegeNodes = 30

// isSafe reports whether a committee of a size tolerates the attacker's nodes among ids.
func (s *siege) isSafe(ids []module.MemberID, size int) bool {
	return xslices.Count(ids, func(id module.MemberID) bool { return s.isBad[id] }) <= (size-1)/3
}

// try decides a motion, unless the module refuses it.
func (s *siege) try(motion module.Motion) { _ = s.m.Decide(s.bench, motion) }

func (s *siege) step() {
	active := slices.Concat(s.m.members, s.m.pending)
	n := active[s.IntN(len(active))]
	seat := s.m.members[s.IntN(len(s.m.members))]
	card := cardOf(s.IntN(siegeNodes))
	serial := s.m.SpareSerial(card.NodeID())

	// The operators count all pending members against f, but only the staying members toward it.
	staying := s.m.staying()
	counted := slices.Concat(staying, s.m.pending)
	mayAdmit := len(active) < 13 && s.isSafe(append(counted.ids(), card.NodeID()), len(staying))

	op := s.IntN(24)
	switch {
	case op < 5 && mayAdmit:
		s.try(proposal(SpareProposal(s.committee.Number, card, serial)))
	case op == 5 && mayAdmit:
		s.try(proposal(AdmitProposal(s.committee.Number, card, "", serial)))
	case op == 6 && mayAdmit:
		s.try(proposal(AdmitProposal(s.committee.Number, card, seat.ID, serial)))
	case op == 7 && s.isSafe(counted.without(n.ID).ids(), len(staying.without(n.ID))):
		s.try(proposal(RemoveProposal(s.committee.Number, n.ID, MinMembers)))
	case op == 8:
		s.try(s.rotate())
	case op == 9:
		_ = s.m.Apply(s.bench, n.ID, message{op: opLeave, admission: n.Admission}.encode()) // it cannot fail
	case op == 10 && s.isBad[n.ID]:
		s.m.Convict(s.bench, n.ID, "bad_dealing")
	case op > 10 && len(s.m.pending) > 0:
		s.attackPendingMember(s.m.pending[s.IntN(len(s.m.pending))], seat)
	}

	for _, n := range s.m.former {
		delete(s.gate, n.ID)
	}
}

// attackPendingMember lets n time out, pass the gate, or take a member's seat.
func (s *siege) attackPendingMember(n, seat *Node) {
	switch op := s.IntN(10); {
	case op == 0:
		stalled := timerID{node: n.ID, admission: n.Admission, reason: Stalled}
		s.try(module.Motion{Kind: module.Observation, Body: stalled.observation()})
	case op < 6:
		s.gate[n.ID] = true
	default:
		promotion := message{op: opPromote, node: n.ID, admission: n.Admission, seat: seat.ID}
		s.try(module.Motion{Kind: module.Observation, Body: promotion.encode()})
	}
}

// TestNoNextCommitteeHasMoreThanFAttackers checks the guarantee of rule membership-11, and that the operators can still
// admit a member after every history.
func TestNoNextCommitteeHasMoreThanFAttackers(t *testing.T) {
	var chosen, seatedSpares int
	for seed := range level.Seeds(level.Pick(40, 300, 3000)) {
		size := 4 + int(seed%7)
		s := &siege{
			bench: newBench(t, size),
			Rand:  rand.New(rand.NewPCG(seed, 0)),
			gate:  listGate{},
			isBad: make(map[module.MemberID]bool),
		}
		s.m.SetGate(s.gate)
		badFounders := s.Perm(size)[:(size-1)/3]
		for node := range siegeNodes {
			s.isBad[idOf(node)] = slices.Contains(badFounders, node) || (node >= size && s.IntN(2) == 0)
		}

		for range 100 {
			for range 1 + s.IntN(3) {
				s.step()
			}
			s.endEntry()
			if s.m.phase == running && s.IntN(2) == 0 {
				s.complete()
			}

			for _, event := range s.events {
				switch e := event.(type) {
				case TargetCommitteeChosen:
					chosen++
					if !s.isSafe(e.TargetCommittee, len(e.TargetCommittee)) {
						t.Fatalf("seed %d: a next committee of %d has too many attackers", seed, len(e.TargetCommittee))
					}
				case Joined:
					if e.WasSpare {
						seatedSpares++
					}
				}
			}
			s.events = nil
			s.wantInvariants()
		}

		// The attack ends.
		s.m.SetGate(nil)
		s.decide(s.admit(siegeNodes))
		for s.m.phase != idle {
			s.complete()
		}
		if !s.committee.Has(idOf(siegeNodes)) || len(s.m.entering()) > 0 {
			t.Fatalf("seed %d: the last admission is not seated cleanly", seed)
		}
	}

	if seatedSpares < chosen/20 {
		t.Errorf("%d next committees only seated %d spares, too few to be meaningful", chosen, seatedSpares)
	}
}

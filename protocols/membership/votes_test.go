package membership

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/protocols/module"
)

// TestOneVacancyGivesOneSeat checks rule membership-2. The preview of each replacement shows a committee of the same
// size.
func TestOneVacancyGivesOneSeat(t *testing.T) {
	b := newBench(t, 4)
	b.decide(b.replace(3, 4))
	b.wantRefusal("a second replacement", b.replace(3, 5), ErrAdmitted)
	b.decide(b.remove(4), b.replace(3, 5))
	b.wantTargetCommittee(0, 1, 2, 5)
}

// TestVoteHoldsForOneCommittee checks rule membership-2. Each removal keeps f among six members, and would lower it
// among seven.
func TestVoteHoldsForOneCommittee(t *testing.T) {
	changes := map[string]func(committee uint32) []byte{
		"admit":   func(c uint32) []byte { return AdmitProposal(c, cardOf(7), "", 0) },
		"replace": func(c uint32) []byte { return AdmitProposal(c, cardOf(7), idOf(0), 0) },
		"remove":  func(c uint32) []byte { return RemoveProposal(c, idOf(0), 5) },
		"slash":   func(c uint32) []byte { return RemoveAndSlashProposal(c, idOf(0), 5) },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 6)
			b.decide(b.admit(6))
			b.complete()
			b.m.SetGate(&fakeEscrow{})

			b.wantRefusal("a vote for the last committee", proposal(change(1)), ErrLapsed)
			for _, other := range []uint32{1, 3} {
				if err := b.m.Check(b, proposal(change(other))); err == nil || errors.Is(err, module.ErrDecided) {
					t.Errorf("Check for committee %d = %v, want a failure", other, err)
				}
			}

			b.decide(proposal(change(2)))
			b.complete()
			b.wantRefusal("a late approval", proposal(change(2)), module.ErrDecided)
		})
	}
}

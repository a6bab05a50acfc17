package speed

import (
	"errors"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/sim/wiretap"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A bindingVote is a federation with one open request whose binding is proposed before anyone approves it. The test
// decides when each validator approves. It takes three votes to bind the reference.
type bindingVote struct {
	*attack

	proposer int
	id       module.Hash
	tickets  map[int]signer.Ticket // each member's latest validation
}

const votedReference = "2"

// forEachProposer runs a test with an honest proposer that proposes early, and with a faulty one.
func forEachProposer(t *testing.T, test func(t *testing.T, v *bindingVote)) {
	t.Helper()
	for name, proposer := range map[string]int{"honest proposer": alice, "faulty proposer": mallory} {
		t.Run(name, func(t *testing.T) { test(t, newBindingVote(t, proposer)) })
	}
}

func newBindingVote(t *testing.T, proposer int) *bindingVote {
	v := &bindingVote{attack: newAttack(t), proposer: proposer, tickets: make(map[int]signer.Ticket)}
	v.victims = []int{alice, bob, carol}
	v.signNew(alice) // Alice may now propose early.
	v.onValidate(func(member int, event signer.Validate) { v.tickets[member] = event.Ticket })

	if proposer == mallory {
		v.id = v.plant(votedReference, smallPayload)
	} else {
		v.id = v.requestHonestly(proposer, protectedKeyName, votedReference)
	}
	v.rest()
	return v
}

// approveBy has the members' validators approve the request, and waits for any votes to reach the log.
func (v *bindingVote) approveBy(members ...int) {
	for _, member := range members {
		v.giveVerdict(member, v.tickets[member], signer.Approve)
	}
	v.Run(10 * second)
}

// disconnect closes all of a member's links, and returns a function that restores them.
func (v *bindingVote) disconnect(member int) (reconnect func()) {
	forEachEnd := func(do func(self int, peer protocols.NodeID)) {
		for other := range v.Nodes {
			if other != member {
				do(member, v.Nodes[other].ID)
				do(other, v.Nodes[member].ID)
			}
		}
		v.Run(20 * second)
	}

	v.Send = func(from, to int, frame protocols.Envelope) {
		if from != member && to != member {
			v.send(from, to, frame)
		}
	}
	forEachEnd(func(self int, peer protocols.NodeID) { v.Do(self, v.Nodes[self].M.LinkDown(v.Now, peer)) })

	return func() {
		v.Send = v.send
		forEachEnd(func(self int, peer protocols.NodeID) { v.Do(self, v.Nodes[self].M.LinkUp(v.Now, peer)) })
	}
}

// isBound reports whether Carol can get the payload signed without any more approvals (signer-16).
func (v *bindingVote) isBound() bool {
	id := v.requestHonestly(carol, protectedKeyName, votedReference)
	v.Run(30 * second)
	return v.ended[id].State == signer.Signed
}

// TestStoppedMembersVoteStillCounts checks a limit of rule signer-15: a member that isn't running can't retract a vote
// that's already in the log, even if its operator stopped it in order to pause.
func TestStoppedMembersVoteStillCounts(t *testing.T) {
	forEachProposer(t, func(t *testing.T, v *bindingVote) {
		v.approveBy(v.proposer, bob)
		v.kill([]int{bob})

		v.approveBy(carol)

		if !v.isBound() {
			t.Error("the reference is free, want Bob's vote to have completed the binding")
		}
	})
}

// TestRefusalRetractsAVoteInTheLog checks rule signer-15.
func TestRefusalRetractsAVoteInTheLog(t *testing.T) {
	forEachProposer(t, func(t *testing.T, v *bindingVote) {
		v.approveBy(v.proposer, bob)
		v.refuse(bob, v.id)
		v.Run(5 * roundTrip)

		v.approveBy(carol)

		if v.isBound() {
			t.Error("the reference was bound with the vote that Bob retracted")
		}
	})
}

// TestRefusalStopsAVoteThatWasNeverSent checks rules signer-20 and replica-6. Bob approves while he's disconnected, so
// his vote is still waiting when he reconnects.
func TestRefusalStopsAVoteThatWasNeverSent(t *testing.T) {
	for name, refuses := range map[string]bool{"refused": true, "still approved": false} {
		t.Run(name, func(t *testing.T) {
			forEachProposer(t, func(t *testing.T, v *bindingVote) {
				v.approveBy(v.proposer, carol)
				reconnect := v.disconnect(bob)
				v.approveBy(bob)
				if refuses {
					v.refuse(bob, v.id)
				}
				v.Run(minute)

				reconnect()

				if got, want := v.isBound(), !refuses; got != want {
					t.Errorf("the reference is bound = %t, want %t", got, want)
				}
			})
		})
	}
}

// TestOthersSignARequestThatItsProposerCannotApprove checks rules signer-8, signer-17 and signer-18. 'frostfed sign
// message' opens a request and then approves it. A pause or an earlier refusal makes the approval fail, but the request
// stays open.
func TestOthersSignARequestThatItsProposerCannotApprove(t *testing.T) {
	tests := []struct {
		name string
		stop func(*attack)
		want error
	}{
		{name: "pause", stop: func(a *attack) { a.setPaused(alice, true) }, want: signer.ErrPaused},
		{name: "refusal", stop: (*attack).haveAliceRefuseThePayload, want: signer.ErrAnswered},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			a := newAttack(t)
			a.hasOperator = map[int]bool{alice: true}
			a.Start(alice)
			a.Run(10 * second)
			test.stop(a)
			a.rest()

			a.approves = func(int, signer.Request) bool { return true }
			a.onSigning(func(from int, kind byte, _ module.Hash) {
				if from == alice && kind == wiretap.PSig {
					t.Error("Alice sent a partial signature")
				}
			})
			id := a.requestHonestly(alice, keyName, "")
			a.callSigner(alice, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
				fx, err := r.Answer(local, id, signer.AnswerParams{Verdict: signer.Verdict{Vote: signer.Approve}})
				if !errors.Is(err, test.want) {
					t.Errorf("Alice's approval = %v, want %v", err, test.want)
				}
				return fx, nil
			})

			if got := a.awaitEnd(id).State; got != signer.Signed {
				t.Errorf("request ended as %v, want signed", got)
			}
		})
	}
}

// haveAliceRefuseThePayload has Alice's operator refuse a request from Bob, who then cancels it.
func (a *attack) haveAliceRefuseThePayload() {
	a.approves = func(int, signer.Request) bool { return false }
	id := a.requestHonestly(bob, keyName, "")
	a.rest()

	a.refuse(alice, id)
	a.callSigner(bob, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		_, fx, err := r.Cancel(local, id)
		return fx, err
	})
}

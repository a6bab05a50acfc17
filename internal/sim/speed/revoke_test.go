package speed

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/sim/wiretap"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// In these tests Alice proposes, and needs Bob, Carol and Dave, because the fifth member never answers.
const alice, bob, carol, dave = 0, 1, 2, 3

// TestRevocationRacesWithTheBinding checks rules signer-14 and signer-18 by revoking Bob's token at each stage of a
// request. Once Bob has no stale votes, which is when Member.Revoke succeeds, the reference must be bound already or
// stay free.
func TestRevocationRacesWithTheBinding(t *testing.T) {
	level.Need(t, level.CI)
	faults := map[string]func(from, to int) bool{ // which log frames are lost for a while after the revocation
		"healthy log":         func(_, _ int) bool { return false },
		"Bob is censored":     func(from, _ int) bool { return from == bob },
		"Bob gets no entries": func(_, to int) bool { return to == bob },
	}
	for kind, isMixed := range map[string]bool{"operators": false, "mixed": true} {
		for fault, isLost := range faults {
			t.Run(kind+"/"+fault, func(t *testing.T) {
				f := newProtectedFederation(t)
				f.hasOperator = map[int]bool{alice: !isMixed, bob: true, carol: true, dave: true, 4: true}
				for i := range f.Nodes {
					f.Start(i)
				}
				f.Run(10 * second)

				// With an early proposal, Bob's vote sits in the log until Dave answers.
				var daveDelay protocols.Time
				if isMixed {
					daveDelay = 5 * roundTrip
				}

				outcomes := make(map[bool]int)
				for delay := protocols.Time(10); delay < daveDelay+5*roundTrip; delay += roundTrip / 2 {
					outcomes[f.raceRevocation(delay, daveDelay, isLost)]++
				}
				t.Logf("too late: %d, in time: %d", outcomes[true], outcomes[false])
				if outcomes[true] == 0 || outcomes[false] == 0 {
					t.Error("every revocation had the same outcome, so some stages weren't covered")
				}
			})
		}
	}
}

// raceRevocation revokes Bob's token some time after he has approved a new request with it, and reports whether that
// was too late. Either way, the request ends up signed.
func (f *protectedFederation) raceRevocation(delay, daveDelay protocols.Time, isLost func(from, to int) bool) bool {
	id := f.request(alice, fmt.Sprint(delay), f.unique())
	f.rest()

	hasPartial := false
	f.onSigning(func(from int, kind byte, request module.Hash) {
		if kind != wiretap.PSig || request != id {
			return
		}
		hasPartial = true
		if len(f.signerLocal(from).Proposals()) > 0 {
			f.Errorf("after %d ms: member %d sent a partial signature while the binding was undecided", delay, from)
		}
	})

	if f.hasOperator[alice] {
		f.approveRequest(alice, id, "")
	}
	f.approveRequest(bob, id, "thief")
	f.approveRequest(carol, id, "")
	f.After(daveDelay, dave, func() { f.approveRequest(dave, id, "") })
	f.Run(delay)

	revoker := f.Nodes[bob].M.Signer
	f.callSigner(bob, func(r *signer.Reactor, _ module.Local) (module.Effects, error) { return r.Revoke("thief"), nil })
	healAt := f.Now + 2*second
	f.Send = func(from, to int, frame protocols.Envelope) {
		if frame.Protocol != protocols.Log || f.Now >= healAt || !isLost(from, to) {
			f.send(from, to, frame)
		}
	}
	f.await("the revocation", func() bool { return len(revoker.StaleVotes(f.signerLocal(bob))) == 0 })

	// Without an approval, Bob only signs if his state shows the binding. A request that he has forgotten is signed.
	f.Run(1)
	status, err := revoker.Get(f.signerLocal(bob), id)
	isTooLate := err != nil || status.Verdicts[0].Vote == signer.Approve

	if !isTooLate {
		f.Run(20 * second)
		if _, hasEnded := f.ended[id]; hasEnded || hasPartial {
			f.Fatalf("after %d ms: members signed the request after the revocation had succeeded", delay)
		}
		f.approveRequest(bob, id, "shop")
	}
	if got := f.awaitEnd(id).State; got != signer.Signed {
		f.Fatalf("after %d ms: request ended as %v, want signed", delay, got)
	}
	f.Run(10 * second)
	return isTooLate
}

func (f *protectedFederation) signerLocal(member int) module.Local {
	return f.Nodes[member].M.Replica.Local(f.Now, signer.Name)
}

func (f *protectedFederation) approveRequest(member int, id module.Hash, credential string) {
	yes := signer.AnswerParams{Verdict: signer.Verdict{Vote: signer.Approve}, Credential: credential}
	f.callSigner(member, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		return r.Answer(local, id, yes)
	})
}

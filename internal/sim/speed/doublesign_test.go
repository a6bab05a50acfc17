package speed

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/pause"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/wiretap"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

const protectedKeyName = "once"

// committeeHeader starts every signing message of committee 1.
var committeeHeader = []byte{0, 0, 0, 1}

// A protectedFederation has a key with double-sign protection.
type protectedFederation struct {
	*federation

	// validator decides for every member. By default it approves everything.
	validator func(member int, reference string) signer.Vote

	ended map[module.Hash]signer.Status // by request ID
}

// newProtectedFederation returns a protectedFederation with five members.
func newProtectedFederation(t *testing.T) *protectedFederation {
	return withProtectedKey(newFederation(t, 5, 1, core.Tuning{}))
}

func withProtectedKey(base *federation) *protectedFederation {
	f := &protectedFederation{
		federation: base,
		validator:  func(int, string) signer.Vote { return signer.Approve },
		ended:      make(map[module.Hash]signer.Status),
	}
	f.createProtectedKey(protectedKeyName)

	f.Out = func(i int, event module.Event) {
		switch event := event.(type) {
		case signer.Validate:
			f.giveVerdict(i, event.Ticket, f.validator(i, event.Request.Reference))
		case signer.Finished:
			f.ended[event.Status.ID] = event.Status
		default:
			f.handle(i, event)
		}
	}
	return f
}

func (f *protectedFederation) createProtectedKey(name string) {
	f.approve(keys.Name, keys.NewKeyProposal(name, keys.Bitcoin, keys.Options{DoubleSignProtection: true}))
	f.await("the key", func() bool { key, _ := f.Nodes[0].M.Keys.Key(name); return key.Usable })
	f.rest()
}

// giveVerdict schedules a member's validator to answer, without any delay.
func (f *protectedFederation) giveVerdict(member int, ticket signer.Ticket, vote signer.Vote) {
	f.After(0, member, func() {
		f.callSigner(member, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
			return r.Verdict(local, ticket, signer.Verdict{Vote: vote}), nil
		})
	})
}

// approve opens a proposal and casts everyone's vote for it. It doesn't wait for the decision.
func (f *protectedFederation) approve(moduleName string, proposal []byte) {
	f.opened = nil
	must.Get(f.operator(0).Open(f.Now, moduleName, proposal, replica.OpenOptions{}))
	f.rest()
	f.vote(f.opened[0], f.living()...)
}

// request opens a signing request and returns its ID. It uses BIP 322 for messages that don't have the 32 bytes of
// BIP 340.
func (f *protectedFederation) request(proposer int, reference string, message []byte) module.Hash {
	params := signer.RequestParams{
		Key:       protectedKeyName,
		Reference: reference,
		Payload:   signer.Payload{Kind: signer.BIP322, Data: message},
	}
	if len(message) == 32 {
		params.Payload.Kind = signer.BIP340
	}

	var id module.Hash
	f.callSigner(proposer, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		status, fx, err := r.Request(local, params)
		id = status.ID
		return fx, err
	})
	return id
}

func (f *protectedFederation) awaitEnd(id module.Hash) signer.Status {
	f.await("the request to end", func() bool { _, ok := f.ended[id]; return ok })
	return f.ended[id]
}

// signNew gets a signature for a new reference, and returns how many round trips that took.
func (f *protectedFederation) signNew(proposer int) float64 {
	start := f.Now
	message := f.unique()
	if status := f.awaitEnd(f.request(proposer, fmt.Sprint(1000+f.serial), message)); status.State != signer.Signed {
		f.Fatalf("request ended as %v (%s), want signed", status.State, status.Reason)
	}
	trips := float64(f.Now-start) / float64(roundTrip)
	f.rest()
	return trips
}

// onSigning calls observe for each signing message that a member sends, including retransmissions.
func (f *protectedFederation) onSigning(observe func(from int, kind byte, request module.Hash)) {
	f.onSend = func(from int, frame protocols.Envelope) {
		if frame.Protocol != protocols.Sign {
			return
		}
		for _, message := range acked.Messages(frame.Body) {
			if body := message[len(committeeHeader):]; len(body) > 0 {
				observe(from, body[0], module.Hash(body[1:]))
			}
		}
	}
}

func (f *protectedFederation) refuse(member int, id module.Hash) {
	f.callSigner(member, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		// The request may not have arrived yet, or may have ended.
		fx, _ := r.Answer(local, id, signer.AnswerParams{Verdict: signer.Verdict{Vote: signer.Refuse}})
		return fx, nil
	})
}

func (f *protectedFederation) setPaused(member int, isPaused bool) {
	m := f.Nodes[member].M
	f.Do(member, must.Get(m.Call(f.Now, pause.Name, func(local module.Local) (module.Effects, error) {
		if isPaused {
			return m.Pauses.Pause(local, "audit"), nil
		}
		return m.Pauses.Resume(local), nil
	})))
}

// TestDoubleSignProtectionRoundTrips checks the speed of rules signer-14 and signer-15. A proposer's first request
// takes longer, because it waits for the approvals before proposing the binding.
func TestDoubleSignProtectionRoundTrips(t *testing.T) {
	f := newProtectedFederation(t)
	wantAtMost(t, "the first signature", f.signNew(0), 5.5)

	var trips []float64
	for range f.Nodes { // The leader changes with each entry.
		trips = append(trips, f.signNew(0))
	}
	t.Logf("round trips: %v", trips)
	wantAtMost(t, "the slowest signature", slices.Max(trips), 4.5)
}

// TestNoPartialSignatureBeforeTheBinding checks rule signer-14. The log is stalled, so everyone approves two rivals and
// prepares their sessions.
func TestNoPartialSignatureBeforeTheBinding(t *testing.T) {
	f := newProtectedFederation(t)
	sent := map[byte]map[module.Hash]bool{wiretap.Sign: {}, wiretap.PSig: {}}
	f.onSigning(func(_ int, kind byte, request module.Hash) {
		if requests := sent[kind]; requests != nil {
			requests[request] = true
		}
	})
	f.Send = func(from, to int, frame protocols.Envelope) {
		isSigning := frame.Protocol == protocols.Sign || frame.Protocol == protocols.Module
		if isSigning {
			f.send(from, to, frame)
		}
	}

	a, b := f.request(0, "7", f.unique()), f.request(1, "7", f.unique())
	f.Run(10 * second)
	if got := len(sent[wiretap.Sign]); got != 2 {
		t.Fatalf("%d sessions were prepared, want 2", got)
	}
	if got := len(sent[wiretap.PSig]); got != 0 {
		t.Fatalf("members sent partial signatures for %d unbound requests", got)
	}

	f.Send = f.send
	for _, id := range []module.Hash{a, b} {
		state := f.awaitEnd(id).State
		if isSigned := state == signer.Signed; sent[wiretap.PSig][id] != isSigned {
			t.Errorf("request ended as %v, but partial signatures sent = %t", state, !isSigned)
		}
	}
	if f.ended[a].State == f.ended[b].State {
		t.Errorf("both rivals ended as %v", f.ended[a].State)
	}
}

// TestReplayedSignatureDoesNotFinishAPreparedRequest checks rule signer-14. Mallory sends DONE with the signature that
// the payload got under another reference. That completes the prepared session, but mustn't complete the request unless
// it wins the binding.
func TestReplayedSignatureDoesNotFinishAPreparedRequest(t *testing.T) {
	const alice, bob, mallory = 0, 1, 4
	for hasRival, want := range map[bool]signer.State{false: signer.Signed, true: signer.ReferenceConflict} {
		t.Run(want.String(), func(t *testing.T) {
			f := newProtectedFederation(t)
			message := f.unique()
			signature := f.awaitEnd(f.request(mallory, "7", message)).Result
			f.rest()
			if hasRival {
				f.request(bob, "8", f.unique())
				f.Run(roundTrip)
			}

			id := f.request(alice, "8", message)
			f.Run(roundTrip / 2)
			firstItem, listHeader := []byte{0, 0, 0, 0}, []byte{1, 0, 64}
			done := slices.Concat(committeeHeader, []byte{wiretap.Done}, id[:], firstItem, listHeader, signature)
			envelope := protocols.Envelope{To: f.Nodes[alice].ID, Protocol: protocols.Sign, Body: done}
			f.Do(mallory, core.Effects{Send: f.Nodes[mallory].M.Peers.Send(f.Now, envelope).Send})

			if got := f.awaitEnd(id).State; got != want {
				t.Errorf("request ended as %v, want %v", got, want)
			}
		})
	}
}

// TestStopsRaceWithTheBinding checks rules signer-14 and signer-20 by interrupting a request at each stage. The
// federation also fails the test if anyone is blamed.
func TestStopsRaceWithTheBinding(t *testing.T) {
	level.Need(t, level.CI)
	const proposer, bob = 0, 1
	tests := []struct {
		name      string
		interrupt func(f *protectedFederation, id module.Hash)
		mayCancel bool
	}{
		{name: "refuse", interrupt: func(f *protectedFederation, id module.Hash) { f.refuse(bob, id) }},
		{name: "pause", interrupt: func(f *protectedFederation, _ module.Hash) { f.setPaused(bob, true) }},
		{name: "restart", interrupt: func(f *protectedFederation, _ module.Hash) { f.Start(bob) }},
		{name: "restart proposer", interrupt: func(f *protectedFederation, _ module.Hash) { f.Start(proposer) }},
		{name: "cancel", mayCancel: true, interrupt: func(f *protectedFederation, id module.Hash) {
			f.callSigner(proposer, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
				_, fx, _ := r.Cancel(local, id) // The request may have ended.
				return fx, nil
			})
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := newProtectedFederation(t)
			partials := 0
			for delay := protocols.Time(10); delay < 6*roundTrip; delay += roundTrip / 2 {
				f.signNew(proposer)
				id := f.request(proposer, fmt.Sprint(delay), f.unique())
				hasSent := make(map[int]bool)
				f.onSigning(func(from int, kind byte, request module.Hash) {
					if kind != wiretap.PSig || request != id || hasSent[from] {
						return
					}
					hasSent[from] = true
					partials++
					if m := f.Nodes[from].M; len(m.Signer.Signing(m.Replica.Local(f.Now, signer.Name))) == 0 {
						t.Errorf("after %d ms: member %d sent a partial signature while not signing", delay, from)
					}
				})

				f.Run(delay)
				tt.interrupt(f, id)
				if got := f.awaitEnd(id).State; got != signer.Signed && !tt.mayCancel {
					t.Errorf("after %d ms: request ended as %v, want signed", delay, got)
				}
				f.Run(10 * second)
				f.setPaused(bob, false)
			}
			if partials == 0 {
				t.Error("no partial signatures were observed")
			}
		})
	}
}

// TestRivalsRaceThroughAHandover checks rule signer-14 by changing the committee with rivals in flight at every stage.
func TestRivalsRaceThroughAHandover(t *testing.T) {
	level.Need(t, level.CI)
	f := newProtectedFederation(t)
	f.approve(membership.Name, membership.RotateProposal(1))

	var pairs [][2]module.Hash
	for i := 0; f.Nodes[0].M.Replica.Committee().Number == 1; i++ {
		reference := fmt.Sprint(i)
		a := f.request(i%len(f.Nodes), reference, f.unique())
		b := f.request((i+2)%len(f.Nodes), reference, f.unique())
		pairs = append(pairs, [2]module.Hash{a, b})
		f.Run(roundTrip / 2)
	}
	if len(f.ended) == 2*len(pairs) {
		t.Fatal("no requests were open during the handover")
	}

	for i, pair := range pairs {
		a, b := f.awaitEnd(pair[0]).State, f.awaitEnd(pair[1]).State
		if (a == signer.Signed) == (b == signer.Signed) {
			t.Errorf("the rivals for reference %d ended as %v and %v, want exactly one signed", i, a, b)
		}
	}
}

// TestRefusedRequestsLeaveTheLogFree checks rule signer-15. A caller floods a proposer with requests that only the
// proposer's own validator approves. They mustn't use up its budget in the log.
func TestRefusedRequestsLeaveTheLogFree(t *testing.T) {
	tests := []struct {
		name        string
		size        int
		isFirst     bool
		wantEntries uint64
	}{
		{name: "small", size: 900, wantEntries: 2}, // one proposal and its withdrawal
		{name: "large", size: 5000},
		{name: "before any signature", size: 900, isFirst: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			const proposer = 0
			f := newProtectedFederation(t)
			if !tt.isFirst {
				f.signNew(proposer)
			}
			f.validator = func(member int, _ string) signer.Vote {
				if member == proposer {
					return signer.Approve
				}
				return signer.Refuse
			}

			log := f.Nodes[proposer].M.Replica
			before := log.Slot()
			for i := range 10 {
				message := append(f.unique(), make([]byte, tt.size)...)
				if got := f.awaitEnd(f.request(proposer, fmt.Sprint(i), message)).State; got != signer.Refused {
					t.Fatalf("request ended as %v, want refused", got)
				}
				f.rest()
			}
			if got := log.Slot() - before; got != tt.wantEntries {
				t.Errorf("10 refused requests took %d log entries, want %d", got, tt.wantEntries)
			}
		})
	}
}

package speed

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// In these tests there are four members, and the last one is faulty.
const mallory = 3

// The signer's message types that Mallory forges.
const (
	msgEnd     = 2
	msgVerdict = 4
)

const (
	// otherKeyName is a second protected key, which Mallory leaves alone.
	otherKeyName = "other"

	// knownReference belongs to an order that Mallory knows the validators will approve.
	knownReference = "1"

	// manyRequests is how many requests Mallory keeps open, each with its own proposal.
	manyRequests = 128

	// Sizes in bytes.
	smallPayload  = 32
	largePayload  = 500_000
	largeProposal = 120_000

	// churnPeriod is how often Mallory ends or revives a request.
	churnPeriod protocols.Time = 2

	// patience is how long an honest operation may take during an attack.
	patience = 20 * second
)

// An attack is a federation in which Mallory is a faulty proposer. She only shows her requests to two honest members,
// and never votes for knownReference. They vote for its binding, but it stays free, so she can keep using it.
type attack struct {
	*protectedFederation

	// victims are the members that get Mallory's requests.
	victims []int

	// approves reports whether a member's validator approves an honest proposer's request. If it doesn't, it answers
	// "retry later".
	approves func(member int, r signer.Request) bool

	requests    map[module.Hash][]byte // the message that opened each of Mallory's small requests
	sentByAlice int                    // in bytes, since the attack began
}

func newAttack(t *testing.T) *attack {
	level.Need(t, level.CI)
	skipVerification := core.Tuning{Verify: func(protocols.NodeID, []byte, []byte) bool { return true }}
	a := &attack{
		protectedFederation: withProtectedKey(newFederation(t, 4, 1, skipVerification)),
		victims:             []int{alice, bob},
		approves:            func(member int, _ signer.Request) bool { return member != mallory },
		requests:            make(map[module.Hash][]byte),
	}
	a.createProtectedKey(otherKeyName)
	a.Run(minute)

	a.onSend = func(from int, frame protocols.Envelope) {
		if from == alice {
			a.sentByAlice += len(frame.Body)
		}
	}
	a.Fault = func(member int, fault protocols.Fault) {
		if culprit := a.Index(fault.Culprit); member != mallory && culprit != mallory {
			t.Errorf("member %d blamed honest member %d for %s", member, culprit, fault.Kind)
		}
	}
	a.onValidate(a.validate)
	return a
}

// onValidate replaces every member's validator.
func (a *attack) onValidate(validate func(member int, event signer.Validate)) {
	next := a.Out
	a.Out = func(member int, event module.Event) {
		if event, ok := event.(signer.Validate); ok {
			validate(member, event)
			return
		}
		next(member, event)
	}
}

func (a *attack) validate(member int, event signer.Validate) {
	if a.Index(event.Request.Proposer) == mallory {
		isWithheld := member == mallory && event.Request.Reference == knownReference
		if !isWithheld {
			a.giveVerdict(member, event.Ticket, signer.Approve)
		}
		return
	}

	switch {
	case a.approves(member, event.Request):
		a.giveVerdict(member, event.Ticket, signer.Approve)
	case member != mallory:
		a.giveVerdict(member, event.Ticket, signer.RetryLater)
	}
}

func requestParams(key, reference string, size int) signer.RequestParams {
	payload := signer.Payload{Kind: signer.BIP322, Data: make([]byte, size)}
	return signer.RequestParams{Key: key, Reference: reference, Payload: payload}
}

// requestHonestly opens a request for a small payload, which is always the same.
func (a *attack) requestHonestly(proposer int, key, reference string) module.Hash {
	var id module.Hash
	a.callSigner(proposer, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		status, fx, err := r.Request(local, requestParams(key, reference, smallPayload))
		id = status.ID
		return fx, err
	})
	return id
}

// plant has Mallory send a request to her victims, and propose its binding as if a quorum had approved it.
func (a *attack) plant(reference string, size int) module.Hash {
	params := requestParams(protectedKeyName, reference, size)
	params.Deadline = int64(a.Now + 600*minute)
	isHidden := func(e protocols.Envelope) bool { return !slices.Contains(a.victims, a.Index(e.To)) }

	var id module.Hash
	a.callSigner(mallory, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		status, fx, err := r.Request(local, params)
		if err != nil {
			return fx, err
		}
		id = status.ID
		if size == smallPayload {
			a.requests[id] = fx.Send[0].Body
		}
		fx.Send = slices.DeleteFunc(fx.Send, isHidden)
		return fx, nil
	})

	a.callSigner(mallory, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		var fx module.Effects
		for _, honest := range a.Nodes[:mallory] {
			fx.Append(r.Handle(local, module.Message{From: honest.ID, Body: approvalOf(id)}))
		}
		return fx, nil
	})
	return id
}

func approvalOf(id module.Hash) []byte {
	return slices.Concat([]byte{msgVerdict}, id[:], []byte{byte(signer.Approve), 0, 0, 0})
}

// plantMany plants requests for knownReference, and waits until the victims' votes are in the log.
func (a *attack) plantMany(count int) []module.Hash {
	var ids []module.Hash
	for range count {
		ids = append(ids, a.plant(knownReference, smallPayload))
	}
	a.Run(10 * second)
	a.sentByAlice = 0
	return ids
}

// forge sends a signer message from Mallory, without her own signer knowing.
func (a *attack) forge(body []byte, receivers ...int) {
	a.callSigner(mallory, func(*signer.Reactor, module.Local) (module.Effects, error) {
		var fx module.Effects
		for _, to := range receivers {
			fx.Send = append(fx.Send, protocols.Envelope{To: a.Nodes[to].ID, Body: body})
		}
		return fx, nil
	})
}

// end tells the victims that a request has ended, so they retract their votes.
func (a *attack) end(id module.Hash) { a.forge(append([]byte{msgEnd}, id[:]...), a.victims...) }

// revive sends the victims a request again, so they vote for it again.
func (a *attack) revive(id module.Hash) { a.forge(a.requests[id], a.victims...) }

// every calls do now, and then once per period for the rest of the test.
func (a *attack) every(period protocols.Time, do func()) {
	do()
	a.After(period, -1, func() { a.every(period, do) })
}

// churn keeps ending one request and reviving another. gap is how many stay ended in between.
func (a *attack) churn(ids []module.Hash, gap int) {
	step := 0
	a.every(churnPeriod, func() {
		step++
		if step%2 == 0 {
			a.end(ids[step/2%len(ids)])
		} else {
			a.revive(ids[(step/2+gap)%len(ids)])
		}
	})
}

// startSignature has Alice request a signature, and returns a function that reports whether she has it.
func (a *attack) startSignature(key, reference string) func() bool {
	id := a.requestHonestly(alice, key, reference)
	return func() bool { return a.ended[id].State == signer.Signed }
}

// startProposal has Alice open a proposal that every policy approves, and returns a function that reports whether all
// members have applied it.
func (a *attack) startProposal(size int) func() bool {
	before := a.approvals
	body := slices.Concat(routine, a.unique(), make([]byte, size))
	must.Get(a.operator(alice).Open(a.Now, pollName, body, replica.OpenOptions{}))
	return func() bool { return a.approvals >= before+len(a.Nodes) }
}

func (a *attack) wantBy(deadline protocols.Time, what string, done func() bool) {
	a.Helper()
	a.Until(deadline-a.Now, done)
	if !done() {
		a.Fatalf("%s didn't finish in time", what)
	}
}

// wantProgress checks that Alice can still get signatures and pass proposals.
func (a *attack) wantProgress() {
	a.Helper()
	deadline := a.Now + patience
	ordinary := a.startSignature(keyName, "")
	protected := a.startSignature(otherKeyName, fmt.Sprint(a.Now))
	vote := a.startProposal(0)

	a.wantBy(deadline, "an ordinary signature", ordinary)
	a.wantBy(deadline, "a protected signature", protected)
	a.wantBy(deadline, "a vote", vote)
	a.wantBy(a.Now+patience, "a large proposal", a.startProposal(largeProposal))
}

// logSize returns the number of bytes that the log uses on Alice's disk.
func (a *attack) logSize() int {
	size := 0
	for key, value := range a.Nodes[alice].Disk {
		if strings.HasPrefix(key, "log/") {
			size += len(value)
		}
	}
	if size == 0 {
		a.Fatal("Alice has no log records")
	}
	return size
}

// wantBoundedLog runs the attack for a while, and checks how much it adds to Alice's disk.
func (a *attack) wantBoundedLog(duration protocols.Time) {
	a.Helper()
	const limit = 16 << 20
	before := a.logSize()
	a.Run(duration)
	if growth := a.logSize() - before; growth > limit {
		a.Errorf("Alice's log records grew by %d bytes, want at most %d", growth, limit)
	}
}

func TestProgressWithoutAnAttack(t *testing.T) {
	newAttack(t).wantProgress()
}

// Mallory keeps ending and reviving her requests, so the victims keep changing their votes.
func TestProgressWhileRequestsChurn(t *testing.T) {
	level.Need(t, level.Long)
	tests := []struct {
		name         string
		gap          int
		forceEntries bool
	}{
		{name: "one request at a time"},
		{name: "half of the requests", gap: manyRequests / 2},
		{name: "with an entry for every change", forceEntries: true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			a := newAttack(t)
			a.churn(a.plantMany(manyRequests), test.gap)
			if test.forceEntries {
				a.submitInEverySlot()
			}

			a.Run(12 * second)
			a.wantProgress()
		})
	}
}

// submitInEverySlot has Mallory cause a new entry with a tiny command whenever the previous one is decided.
func (a *attack) submitInEverySlot() {
	var slot uint64
	a.every(10, func() {
		if current := a.Nodes[mallory].M.Replica.Slot(); current != slot {
			slot = current
			must.Get(a.operator(mallory).Submit(a.Now, pollName, a.unique()))
		}
	})
}

// TestRevisionsDoNotFillAVictimsLinks checks rule replica-6. Mallory only churns her requests on Alice, whose revised
// commands would crowd out everything else that she sends.
func TestRevisionsDoNotFillAVictimsLinks(t *testing.T) {
	a := newAttack(t)
	ids := a.plantMany(manyRequests)
	a.victims = []int{alice}
	a.spendAlicesBurst()

	a.churn(ids, len(ids)/2)
	a.Run(12 * second)

	a.wantProgress()
}

// spendAlicesBurst uses up the 16 MiB that Alice may send to each peer at once. The attack would do this by itself, but
// simulating those first minutes is slow.
func (a *attack) spendAlicesBurst() {
	for sent := 0; sent < 16<<20; sent += largePayload {
		for _, peer := range a.Nodes[bob:] {
			junk := protocols.Envelope{To: peer.ID, Protocol: protocols.Module, Body: make([]byte, largePayload)}
			a.Do(alice, core.Effects{Send: a.Nodes[alice].M.Peers.Send(a.Now, junk).Send})
		}
		a.operator(alice) // makes a Tick due
		a.Run(3 * roundTrip / 2)
	}
	a.Run(second)
}

// TestLargeCommandIsNotUploadedForEveryEndedRequest checks rule replica-6. Mallory waits for Alice to send a large
// command, and then ends her requests one by one.
func TestLargeCommandIsNotUploadedForEveryEndedRequest(t *testing.T) {
	a := newAttack(t)
	ids := a.plantMany(manyRequests)
	isApproved := a.startProposal(largeProposal)
	a.Run(roundTrip / 2) // until Mallory sees the command

	for _, id := range ids {
		a.end(id)
		a.Run(churnPeriod)
	}
	a.wantBy(a.Now+patience, "the large proposal", isApproved)
	a.Run(5 * second)

	if limit := 4 << 20; a.sentByAlice > limit {
		t.Errorf("Alice sent %d bytes, want at most %d", a.sentByAlice, limit)
	}
	a.wantBy(a.Now+patience, "the next vote", a.startProposal(0))
}

// largeRequestPeriod is how often Mallory opens a large request.
const largeRequestPeriod protocols.Time = 2100

// Mallory keeps replacing a large request, and Alice mustn't keep the payloads of the ones that have ended.
func TestEndedRequestsDoNotFillTheDisk(t *testing.T) {
	for name, isStalled := range map[string]bool{"log running": false, "log stalled": true} {
		t.Run(name, func(t *testing.T) {
			a := newAttack(t)
			if isStalled {
				a.stallLog()
			}

			var id module.Hash
			a.every(largeRequestPeriod, func() {
				a.callSigner(mallory, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
					_, fx, _ := r.Cancel(local, id) // There's nothing to cancel the first time.
					return fx, nil
				})
				id = a.plant(knownReference, largePayload)
			})

			a.wantBoundedLog(5 * minute)
			if !isStalled {
				a.wantProgress()
			}
		})
	}
}

// stallLog stops Carol, and has Mallory drop everything she would send except the signer's messages.
func (a *attack) stallLog() {
	a.kill([]int{carol})
	a.Send = func(from, to int, frame protocols.Envelope) {
		if from != mallory || frame.Protocol == protocols.Module {
			a.send(from, to, frame)
		}
	}
}

// TestLargeBindingsStayWithinTheProposersBudget checks rule replica-8. Mallory binds new references to large payloads,
// and hides the requests from Carol.
func TestLargeBindingsStayWithinTheProposersBudget(t *testing.T) {
	a := newAttack(t)
	reference := 100
	a.every(largeRequestPeriod, func() {
		reference++
		m := a.Nodes[mallory].M
		params := requestParams(protectedKeyName, fmt.Sprint(reference), largePayload)
		if m.Signer.HasQuota(m.Replica.Local(a.Now, signer.Name), params) {
			a.plant(params.Reference, largePayload)
		}
	})

	a.wantBoundedLog(200 * second)
	if len(a.ended) == 0 {
		t.Error("none of Mallory's requests finished, so the attack didn't work")
	}
	a.wantProgress()
}

// Carol's validator is behind on one key. Mallory approves Alice's requests for that key but never votes, so Alice's
// proposals stay open. That mustn't hold up her requests for another key.
func TestStuckBindingsDoNotBlockAnotherKey(t *testing.T) {
	tests := []struct{ stuck, planted int }{
		{stuck: manyRequests/2 - 1, planted: manyRequests},
		{stuck: manyRequests / 2, planted: manyRequests},
		{stuck: manyRequests, planted: 0},
	}
	for _, test := range tests {
		t.Run(fmt.Sprintf("%d stuck and %d planted", test.stuck, test.planted), func(t *testing.T) {
			a := newAttack(t)
			a.approves = func(member int, r signer.Request) bool {
				isBehind := member == carol && r.Key == protectedKeyName
				return member != mallory && !isBehind
			}
			a.plantMany(test.planted)
			for i := range test.stuck {
				id := a.requestHonestly(alice, protectedKeyName, fmt.Sprint(100+i))
				a.forge(approvalOf(id), alice)
			}
			a.Run(10 * second)

			a.wantBy(a.Now+5*second, "a signature with another key", a.startSignature(otherKeyName, "1"))
		})
	}
}

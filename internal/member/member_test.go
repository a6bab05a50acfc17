package member

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/member/drive"
	"github.com/frostfed/frostfed/modules/signer"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A federation is a set of members on a network in memory. It runs on the virtual clock of package synctest.
type federation struct {
	t       testing.TB
	charter *membership.Charter
	nodes   []*testNode

	// configure changes the configuration of each node that starts. It may be nil.
	configure func(*loopConfig)
}

// A testNode is a member with its disk and its end of the network.
type testNode struct {
	*Member
	f      *federation
	keys   *memberkey.Keys
	card   *membership.Card
	events chan p2p.Event
	ledger *os.File
	skew   atomic.Int64 // of its wall clock, in milliseconds
	isFull atomic.Bool  // whether its disk is nearly full

	mu      sync.Mutex
	isCut   bool  // frames to this node are lost
	isMute  bool  // frames from this node are lost
	diskErr error // what the next write that must be durable returns
	broken  bool  // a write has failed
	leaked  int   // frames that were sent after that
	disk    drive.Disk

	tamper func(frame []byte) []byte // rewrites its frames of protocols.Sign; may be nil

	approvals    []byte // its record of approvals
	approvalsErr error  // what a write to that record returns
}

func (n *testNode) Write(records []protocols.Record) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if protocols.MustSync(records) && n.diskErr != nil {
		n.broken = true
		return n.diskErr
	}
	for _, r := range records {
		if n.disk[r.Key] = r.Value; r.Value == nil {
			delete(n.disk, r.Key)
		}
	}
	return nil
}

func (n *testNode) Seek(from string) (protocols.Record, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.disk.Seek(from)
}

func (n *testNode) Sync() error                   { return nil }
func (n *testNode) Events() <-chan p2p.Event      { return n.events }
func (n *testNode) SetMembers([]p2p.Member) error { return nil }

func (n *testNode) Send(to protocols.NodeID, p protocols.Protocol, body []byte) bool {
	var isMute bool
	n.set(func() {
		if p == protocols.Sign && n.tamper != nil {
			body = n.tamper(body)
		}
		if isMute = n.isMute; n.broken {
			n.leaked++
		}
	})
	peer := protocols.Find(n.f.nodes, func(peer *testNode) bool { return peer.card.NodeID() == to })
	peer.set(func() {
		if !isMute && !peer.isCut && len(peer.events) < cap(peer.events) {
			peer.events <- p2p.Frame{From: n.card.NodeID(), Protocol: p, Body: bytes.Clone(body)}
		}
	})
	return true
}

func (n *testNode) set(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// inFederation runs a test with four founders that are ready, and a fifth node that has not started.
func inFederation(t *testing.T, test func(t *testing.T, f *federation)) {
	inFederationWith(t, nil, nil, test)
}

// inFederationWith is inFederation with further modules in the charter, and a function for federation.configure.
func inFederationWith(
	t *testing.T, modules []membership.ModuleSpec, configure func(*loopConfig), test func(t *testing.T, f *federation),
) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, newFederation(t, modules, configure)) })
}

func newFederation(t testing.TB, modules []membership.ModuleSpec, configure func(*loopConfig)) *federation {
	f := &federation{t: t, configure: configure}
	var cards []*membership.Card
	for i := range 5 {
		seed := module.Sum("test seed", []byte{byte(i)})
		n := &testNode{f: f, events: make(chan p2p.Event, 1<<12), disk: make(map[string][]byte)}
		var err error
		n.ledger, err = os.CreateTemp(t.TempDir(), "ledger")
		f.must(err)
		t.Cleanup(func() { f.must(n.ledger.Close()) })
		n.keys, err = memberkey.Derive(seed[:], 0)
		f.must(err)
		n.card, err = membership.NewCard(n.keys, fmt.Sprint("node", i), 1, nil, func() [32]byte { return seed })
		f.must(err)
		f.nodes, cards = append(f.nodes, n), append(cards, n.card)
	}
	var err error
	f.charter, err = membership.NewCharter("test", "regtest", cards[:4], append(core.BuiltinModules(), modules...))
	f.must(err)
	for i := range 4 {
		f.start(i, nil)
	}
	for _, n := range f.nodes[:4] {
		f.must(n.Ready(f.context()))
	}
	return f
}

// start runs a node from its disk, and links it to the nodes before it.
func (f *federation) start(i int, invitation *membership.Invitation) {
	n := f.nodes[i]
	records := n.disk.Records()
	cfg := loopConfig{
		Core: core.Config{
			Charter: f.charter, Keys: n.keys, Invitation: invitation, HasValidator: true,
			Rand: rand.Reader, Date: n.date,
		},
		Records: records, Store: n, Ledger: n.ledger, Log: slog.New(slog.DiscardHandler), Name: n.card.Name,
		SaveApprovals: n.saveApprovals, IsDiskFull: n.isFull.Load, IsOverShare: func(uint64) bool { return false },
		Validator: func(ctx context.Context, _ signer.Validate, _ string) signer.Verdict {
			<-ctx.Done()
			return signer.Verdict{Vote: signer.Later}
		},
	}
	if f.configure != nil {
		f.configure(&cfg)
	}
	var err error
	n.Member, err = restore(cfg)
	f.must(err)
	f.t.Cleanup(n.stopLoop)
	f.must(n.runOn(n))
	for _, peer := range f.nodes[:i] {
		n.events <- p2p.PeerUp{ID: peer.card.NodeID()}
		peer.events <- p2p.PeerUp{ID: n.card.NodeID()}
		n.events <- peer.reading()
		peer.events <- n.reading()
	}
}

func (f *federation) context() context.Context {
	ctx, cancel := context.WithTimeout(f.t.Context(), 10*time.Minute)
	f.t.Cleanup(cancel)
	return ctx
}

func (f *federation) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// each calls the nodes at once.
func (f *federation) each(nodes []*testNode, call func(ctx context.Context, n *testNode) error) {
	f.t.Helper()
	ctx, errs := f.context(), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { errs[i] = call(ctx, n) })
	}
	wg.Wait()
	f.must(errors.Join(errs...))
}

// open has a node open a proposal without its vote, and returns the proposal's number.
func (f *federation) open(n *testNode, moduleName string, proposal []byte) module.ProposalID {
	f.t.Helper()
	change := Change{Module: moduleName, Body: proposal}
	p, err := n.OpenOnce(f.context(), Opening{RequestID: rand.Text(), Change: change})
	f.must(err)
	return p.ID
}

// pass lets a minute go by.
func (f *federation) pass() {
	<-time.After(time.Minute)
	synctest.Wait()
}

func TestNothingIsSentAfterAFailedWrite(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		f.pass() // so that nothing is being written
		n, full := f.nodes[0], errors.New("disk full")
		n.set(func() { n.diskErr = full })
		err := n.Rotate(f.context(), 1)
		if !errors.Is(err, ErrDisk) || !errors.Is(err, full) || !errors.As(err, new(*UnknownOutcomeError)) {
			t.Errorf("Rotate = %v, want an unknown outcome because the disk is full", err)
		}
		f.pass()
		if !n.broken || n.leaked > 0 {
			t.Errorf("write failed: %t, frames sent afterwards: %d; want true and 0", n.broken, n.leaked)
		}
	})
}

func TestMemberStopsOnlyWhenAnHonestMemberSeesItsCopy(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[0]
		for _, witness := range []int{1, 1, 4} { // one member twice, and a node that is not a member
			n.events <- p2p.IdentityInUse{Witness: f.nodes[witness].card.NodeID()}
		}
		if synctest.Wait(); n.Err() != nil {
			t.Fatalf("Err after reports from one member = %v, want nil", n.Err())
		}
		n.events <- p2p.IdentityInUse{Witness: f.nodes[2].card.NodeID()}
		if synctest.Wait(); !errors.Is(n.Err(), ErrCloned) {
			t.Errorf("Err after reports from two members = %v, want ErrCloned", n.Err())
		}
	})
}

func TestLateApprovalLeavesNoDuplicate(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		rotate := func(ctx context.Context, n *testNode) error { return n.Rotate(ctx, 1) }
		f.pass()
		late := f.nodes[3]
		late.set(func() { late.isCut, late.isMute = true, true })
		f.each(f.nodes[:3], rotate)
		result := make(chan error, 1)
		go func() { result <- rotate(f.context(), late) }()
		synctest.Wait() // until it has queued its own proposal

		// It can learn of the decision before its proposal enters the log.
		late.set(func() { late.isCut = false })
		f.pass()
		late.set(func() { late.isMute = false })
		f.must(<-result)
		f.pass()
		f.pass()

		status, err := late.Status(f.context())
		f.must(err)
		proposals, err := late.allProposals(f.context())
		f.must(err)
		proposals = slices.DeleteFunc(proposals, func(p archive.Proposal) bool { return p.Outcome != archive.Open })
		if status.Committee.Number != 2 || len(proposals) > 0 {
			t.Errorf("committee %d with proposals %+v, want committee 2 and none", status.Committee.Number, proposals)
		}
	})
}

func TestNewcomerRefusesAHistoryThatContradictsItsInvitation(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		members := slices.Clone(f.charter.Founders)
		slices.Reverse(members) // another committee 1 than the log has
		invitation, err := membership.NewInvitation(f.charter, 1, members, nil)
		f.must(err)
		f.start(4, invitation)
		if err := f.nodes[4].Ready(f.context()); !errors.Is(err, ErrHalted) {
			t.Errorf("Ready = %v, want ErrHalted", err)
		}
	})
}

func TestNewcomerShowsNoKeyBeforeTheCommitteeOfItsInvitation(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		invitation, err := membership.NewInvitation(f.charter, 7, f.charter.Founders, nil)
		f.must(err)
		f.start(4, invitation)
		events := f.nodes[4].Subscribe(t.Context())
		f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error { return n.Admit(ctx, f.nodes[4].card, "") })
		f.pass()
		if count := len(events); count > 0 {
			t.Errorf("a subscriber gets %d events, the first a %T; want none", count, (<-events).Value)
		}
		status, err := f.nodes[4].Status(f.context())
		f.must(err)
		list, err := f.nodes[4].Keys(f.context())
		f.must(err)
		if status.Committee.Number == 0 || status.Ready || len(list) > 0 {
			t.Errorf("at committee %d: ready = %t with %d keys; want it to follow the log and to trust nothing",
				status.Committee.Number, status.Ready, len(list))
		}
		page, err := f.nodes[4].Proposals(f.context(), archive.ProposalQuery{}, 0)
		if err != nil || len(page.Items) > 0 {
			t.Errorf("Proposals = %+v, %v; want none", page.Items, err)
		}
		if _, err := f.nodes[4].Proposal(f.context(), 1); !errors.Is(err, ErrUnverified) {
			t.Errorf("Proposal = %v, want %v", err, ErrUnverified)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := f.nodes[4].ViewUntil(ctx, func() bool { return true }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("ViewUntil = %v, want it to wait", err)
		}
	})
}

func TestOnlyAdmittedNodesGetTheHistory(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		for asker, want := range map[int]bool{1: true, 4: false} {
			h := history{f.nodes[0].Member}
			history, err := h.entries(f.context(), f.nodes[asker].card.NodeID(), 0, p2p.MaxAnswer)
			if err != nil || (history != nil) != want {
				t.Errorf("History for node %d = %d bytes, %v; want an answer: %t", asker, len(history), err, want)
			}
		}
	})
}

func TestExpiredRequestInterruptsItsValidators(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error {
			_, err := n.Key(ctx, "key", nil)
			return err
		})
		_, err := f.nodes[0].Sign(f.context(), signer.RequestParams{
			Key:      "key",
			Payload:  signer.Payload{Kind: signer.BIP340, Data: make([]byte, 32)},
			Deadline: time.Now().Add(time.Minute).UnixMilli(),
		})
		if !errors.Is(err, ErrAbandoned) || !errors.As(err, new(*UnknownOutcomeError)) {
			t.Errorf("Sign = %v, want an unknown outcome because the request has expired", err)
		}
		f.pass()
		for i, n := range f.nodes[:4] {
			running, err := query(f.context(), n.Member, func(turn) (int, error) {
				return len(n.validations.cancels), nil
			})
			if err != nil || running > 0 {
				t.Errorf("node %d has %d running validators (error %v), want none", i, running, err)
			}
		}
	})
}

func TestSlowSubscriberLearnsHowManyEventsItLost(t *testing.T) {
	var h feed
	events := h.subscribe()
	for i := range subscriberBuffer + 3 {
		h.publish(i, Notice{})
	}
	for range subscriberBuffer {
		<-events
	}
	h.publish("next", Notice{})
	if got := <-events; got.Value != "next" || got.Lost != 3 {
		t.Errorf("event = %+v, want the next event with 3 lost", got)
	}
}

// The founders may all have left, or be too few to tolerate a faulty member, so their reports do not stop a newcomer.
func TestNewcomerCountsWitnessesInTheCommitteeOfItsInvitation(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		members := []*membership.Card{f.nodes[0].card, f.nodes[1].card}
		for i := range 5 {
			seed := module.Sum("later member", []byte{byte(i)})
			secrets, err := memberkey.Derive(seed[:], 0)
			f.must(err)
			card, err := membership.NewCard(secrets, fmt.Sprint("later", i), 1, nil, func() [32]byte { return seed })
			f.must(err)
			members = append(members, card)
		}
		invitation, err := membership.NewInvitation(f.charter, 7, members, nil)
		f.must(err)
		f.start(4, invitation)
		n := f.nodes[4]
		for _, card := range members[:2] {
			n.events <- p2p.IdentityInUse{Witness: card.NodeID()}
		}
		if synctest.Wait(); n.Err() != nil {
			t.Fatalf("Err after reports from two members of seven = %v, want nil", n.Err())
		}
		n.events <- p2p.IdentityInUse{Witness: members[2].NodeID()}
		if synctest.Wait(); !errors.Is(n.Err(), ErrCloned) {
			t.Errorf("Err after reports from three members of seven = %v, want ErrCloned", n.Err())
		}
	})
}

// TestSlowPSBTsDelayNoOtherJob checks rule G6: faulty members can keep the signer's workers busy with PSBTs that take
// seconds to decode, but signing sessions and ceremonies have workers of their own.
func TestSlowPSBTsDelayNoOtherJob(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n, release, ran := f.nodes[0], make(chan struct{}), make(chan string, 2)
		defer close(release)
		start := func(id string, run func()) {
			f.must(n.do(f.context(), func(turn) error {
				n.startJob(protocols.Job{ID: id, Run: func() any { run(); return nil }})
				return nil
			}))
			synctest.Wait()
		}
		for range maxWorkers {
			start("reactor/6/signer/slow", func() { <-release })
		}
		for _, id := range []string{"sign/0/quick", "reactor/4/keys/quick"} {
			start(id, func() { ran <- id })
		}
		if len(ran) != cap(ran) {
			t.Errorf("%d of %d other jobs ran while the signer's workers were busy, want all", len(ran), cap(ran))
		}
	})
}

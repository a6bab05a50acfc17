package member

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
	"github.com/frostfed/frostfed/test/testutil/level"
)

// messageRequest makes a key, and returns a request for its signature on a message.
func (f *federation) messageRequest(message []byte) signer.RequestParams {
	f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error {
		_, err := n.EnsureKey(ctx, "key", KeySpec{})
		return err
	})
	return signer.RequestParams{Key: "key", Payload: signer.Payload{Kind: signer.BIP322, Data: message}}
}

// inBackground starts a call, and returns once it has ended or is waiting.
func inBackground(call func() error) chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	synctest.Wait()
	return result
}

// TestRequestsWaitInOrder checks rule G6: a small request does not overtake a large one, neither a retry nor another
// key waits, and a caller that gives up leaves nothing behind.
func TestRequestsWaitInOrder(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n, large := f.nodes[0], f.messageRequest(make([]byte, signer.MaxPayload-1))
		f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error {
			_, err := n.EnsureKey(ctx, "other", KeySpec{})
			return err
		})
		n.Set(func() { n.IsMute = true })
		small, keyed := large, large
		small.Payload.Data, keyed.IdempotencyKey = []byte{1}, "first"
		request := func(ctx context.Context, p signer.RequestParams) chan error {
			return inBackground(func() error { _, err := n.RequestSigning(ctx, p); return err })
		}
		for _, p := range []signer.RequestParams{keyed, large, large} {
			f.must(<-request(f.context(), p))
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		first, impatient, last := request(f.context(), large), request(short, small), request(f.context(), small)
		err := <-impatient
		if !errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*UnknownOutcomeError)) ||
			!strings.Contains(err.Error(), "bring the approvals") {
			t.Errorf("a call that gives up = %v, want a certain failure that names the wait", err)
		}
		status, err := n.RequestSigning(f.context(), keyed)
		f.must(err)
		synctest.Wait()
		if waiting := n.view.queues.requests[requestClass{key: "key"}].Len(); len(first)+len(last) > 0 || waiting != 2 {
			t.Fatalf("%d calls are in line, want 2", waiting)
		}
		f.must(<-request(f.context(), signer.RequestParams{Key: "other", Payload: small.Payload}))
		_, err = n.CancelSigning(f.context(), status.ID)
		f.must(errors.Join(err, <-first, <-last))
	})
}

// A sink is a module that accepts everything, and whose reactor leaves proposals to the operator.
type sink struct{}

func (sink) Name() string                                    { return "sink" }
func (sink) Apply(module.Env, module.MemberID, []byte) error { return nil }
func (sink) Check(module.View, module.Motion) error          { return nil }
func (sink) Decide(module.Env, module.Motion) error          { return nil }
func (sink) EndEntry(module.Env)                             {}
func (sink) Snapshot() []byte                                { return nil }
func (sink) Restore([]byte) error                            { return nil }
func (sink) Desired(module.Local) (_, _ [][]byte)            { return nil, nil }
func (sink) Review(module.Local, module.Motion) error        { return module.ErrUndecided }

// sinkExtension and sinkWiring add a sink to a member.
type (
	sinkExtension struct{ noExtension }
	sinkWiring    struct{ core.Extension }
)

func (sinkExtension) Attach(*Member) core.Extension { return sinkWiring{} }
func (sinkWiring) Services() []core.Service         { return nil }
func (sinkWiring) IsSynced() bool                   { return true }
func (sinkWiring) RecoveryRevision() uint64         { return 0 }

func (sinkWiring) Modules(core.Base) ([]module.Instance, error) {
	return []module.Instance{{Module: sink{}, Reactor: sink{}}}, nil
}

func withSink(t *testing.T, test func(t *testing.T, f *federation)) {
	level.Need(t, level.CI)
	configure := func(cfg *LoopConfig) { cfg.Extension = sinkExtension{} }
	inFederationWith(t, []membership.ModuleSpec{{Name: "sink", Version: 1}}, configure, test)
}

// TestStatementsWaitForRoom checks rules R6 and R8: more callers than the replica can queue all succeed, and sequential
// calls are not slowed to one a second.
func TestStatementsWaitForRoom(t *testing.T) {
	withSink(t, func(t *testing.T, f *federation) {
		n, ctx, results := f.nodes[0], f.context(), make(chan error, 600)
		submit := func() error {
			return n.SubmitUntil(ctx, "sink", nil, func(bool) (bool, error) { return false, nil })
		}
		n.Set(func() { n.IsMute = true })
		for range cap(results) {
			go func() { results <- submit() }()
		}
		synctest.Wait()
		if n.view.queues.acts.Len() == 0 {
			t.Error("no call is in line")
		}
		n.Set(func() { n.IsMute = false })
		for range cap(results) {
			f.must(<-results)
		}
		f.pass()
		start := time.Now()
		for range 100 {
			f.must(submit())
		}
		if took := time.Since(start); took > time.Second {
			t.Errorf("100 sequential statements took %v on a network without delay", took)
		}
	})
}

// TestProposalsWaitForQuota checks rule R6: each way to open a proposal waits, and a withdrawal passes them.
func TestProposalsWaitForQuota(t *testing.T) {
	withSink(t, func(t *testing.T, f *federation) {
		n, ctx := f.nodes[0], f.context()
		change := Change{Module: "sink", Body: []byte{1}}
		open := func(id string, body []byte) chan error {
			return inBackground(func() error {
				_, err := n.OpenOnce(ctx, Opening{RequestID: id, Change: Change{Module: "sink", Body: body}})
				return err
			})
		}
		large, opened := open("large", make([]byte, replica.MaxOpenBytes)), open("small", []byte{2})
		approved := inBackground(func() error { _, err := n.Approve(ctx, Approval{Change: change}); return err })
		for range 4 { // The rate limit delays the large proposal.
			f.pass()
		}
		f.must(<-large)
		if len(approved)+len(opened) > 0 {
			t.Fatal("a call has ended while the quota was used up")
		}
		f.must(n.Withdraw(ctx, 1))
		f.must(errors.Join(<-approved, <-opened))
		if p, err := n.Proposal(ctx, 2); err != nil || p.Body[0] != 2 {
			t.Errorf("the next proposal has the body %v, %v; want that of the first caller", p.Body, err)
		}
	})
}

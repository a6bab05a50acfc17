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
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// ensureKey has the founders generate a Bitcoin key with default options.
func (f *federation) ensureKey(name string) {
	f.t.Helper()
	f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error {
		_, err := n.Keys().Ensure(ctx, name, KeySpec{})
		return err
	})
}

// messageRequest generates a key and returns a signing request for message.
func (f *federation) messageRequest(message []byte) signer.RequestParams {
	f.ensureKey("key")
	return signer.RequestParams{Key: "key", Payload: signer.Payload{Kind: signer.BIP322, Data: message}}
}

// inBackground starts a call and returns once it has finished or is blocked.
func inBackground(call func() error) chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	synctest.Wait()
	return result
}

// TestRequestsWaitInOrder checks rule signer-6: a small request doesn't jump ahead of a large one, retries and other
// keys don't have to wait, and a caller that gives up leaves nothing behind.
func TestRequestsWaitInOrder(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[0]
		large := f.messageRequest(make([]byte, signer.MaxPayload-1))
		f.ensureKey("other")
		n.Set(func() { n.IsMute = true })
		small, keyed := large, large
		small.Payload.Data = []byte{1}
		keyed.IdempotencyKey = "first"
		request := func(ctx context.Context, p signer.RequestParams) chan error {
			return inBackground(func() error {
				_, err := n.Signing().Request(ctx, p)
				return err
			})
		}

		// Three large requests leave no room for a fourth.
		for _, p := range []signer.RequestParams{keyed, large, large} {
			must.Do(t, <-request(f.context(), p))
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		first := request(f.context(), large)
		impatient := request(short, small)
		last := request(f.context(), small)

		err := <-impatient
		if !errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*UnknownOutcomeError)) {
			t.Fatalf("a call that gave up = %v, want a definite failure", err)
		}
		if !strings.Contains(err.Error(), "more members approve") {
			t.Errorf("a call that gave up = %v, want it to include the wait reason", err)
		}

		// A retry and a request for another key both bypass the queue.
		status, err := n.Signing().Request(f.context(), keyed)
		must.Do(t, err)
		synctest.Wait()
		if ended := len(first) + len(last); ended > 0 {
			t.Fatalf("%d queued calls returned, want none", ended)
		}
		var waiting int
		f.onLoop(n, func(l *loop) { waiting = l.view.queues.requests["key"].Len() })
		if waiting != 2 {
			t.Fatalf("%d calls are queued, want 2", waiting)
		}
		must.Do(t, <-request(f.context(), signer.RequestParams{Key: "other", Payload: small.Payload}))

		_, err = n.Signing().CancelAndRevoke(f.context(), status.ID)
		must.Do(t, errors.Join(err, <-first, <-last))
	})
}

// A sink is a module that accepts everything, and whose reactor leaves proposals to the operator.
type sink struct{ module.Passive }

func (sink) Name() string                                    { return "sink" }
func (sink) Apply(module.Env, module.MemberID, []byte) error { return nil }
func (sink) Check(module.View, module.Motion) error          { return nil }
func (sink) Decide(module.Env, module.Motion) error          { return nil }
func (sink) EndEntry(module.Env)                             {}
func (sink) Snapshot() []byte                                { return nil }
func (sink) Restore([]byte) error                            { return nil }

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

// TestDirectOpsWaitForRoom checks rules replica-6 and replica-8: all calls succeed even if there are more than the
// replica can queue, and sequential calls aren't throttled to one per second.
func TestDirectOpsWaitForRoom(t *testing.T) {
	withSink(t, func(t *testing.T, f *federation) {
		n := f.nodes[0]
		ctx := f.context()
		results := make(chan error, 600)
		submit := func() error {
			return n.SubmitUntil(ctx, "sink", nil, func(LoopContext, bool) (bool, error) { return false, nil })
		}

		n.Set(func() { n.IsMute = true })
		for range cap(results) {
			go func() { results <- submit() }()
		}
		synctest.Wait()
		var waiting int
		f.onLoop(n, func(l *loop) { waiting = l.view.queues.ops.Len() })
		if waiting == 0 {
			t.Error("no calls were queued")
		}

		n.Set(func() { n.IsMute = false })
		for range cap(results) {
			must.Do(t, <-results)
		}

		f.pass()
		start := time.Now()
		for range 100 {
			must.Do(t, submit())
		}
		if took := time.Since(start); took > time.Second {
			t.Errorf("100 sequential direct operations took %v on a zero-latency network", took)
		}
	})
}

// TestProposalsWaitForQuota checks rule replica-6: every way of opening a proposal waits for quota, while a withdrawal
// skips the queue.
func TestProposalsWaitForQuota(t *testing.T) {
	withSink(t, func(t *testing.T, f *federation) {
		n := f.nodes[0]
		ctx := f.context()
		change := Change{Module: "sink", Body: []byte{1}}
		open := func(id string, body []byte) chan error {
			return inBackground(func() error {
				opening := Opening{RequestID: id, Change: Change{Module: "sink", Body: body}}
				_, err := n.Proposals().OpenOnce(ctx, opening)
				return err
			})
		}

		large := open("large", make([]byte, replica.MaxOpenBytes))
		opened := open("small", []byte{2})
		approved := inBackground(func() error {
			_, err := n.Proposals().Approve(ctx, Approval{Change: change})
			return err
		})
		for range 4 { // The rate limit delays the large proposal.
			f.pass()
		}
		must.Do(t, <-large)
		if len(approved)+len(opened) > 0 {
			t.Fatal("a call returned while the quota was exhausted")
		}

		must.Do(t, n.Proposals().Withdraw(ctx, 1))
		must.Do(t, errors.Join(<-approved, <-opened))
		if p, err := n.Proposals().Get(ctx, 2); err != nil || p.Body[0] != 2 {
			t.Errorf("the next proposal's body = %v, %v; want the first caller's", p.Body, err)
		}
	})
}

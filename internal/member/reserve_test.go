package member

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// A quotaCall opens something that takes size bytes of one of n's quotas.
type quotaCall func(ctx context.Context, n *testNode, size int, isRestricted bool) error

func randomChange(size int) Change {
	body := make([]byte, size)
	rand.Read(body)
	return Change{Module: "sink", Body: body}
}

func createProposal(ctx context.Context, n *testNode, size int, isRestricted bool) error {
	o := Opening{RequestID: rand.Text(), Change: randomChange(size), IsRestricted: isRestricted}
	_, err := n.Proposals().OpenOnce(ctx, o)
	return err
}

func approveChange(ctx context.Context, n *testNode, size int, isRestricted bool) error {
	_, err := n.Proposals().Approve(ctx, Approval{Change: randomChange(size), IsRestricted: isRestricted})
	return err
}

// requestSignature spreads its requests evenly over the keys.
func requestSignature(keys ...string) quotaCall {
	var calls atomic.Int64
	return func(ctx context.Context, n *testNode, size int, isRestricted bool) error {
		payloadSize := min(size, signer.MaxPayload)
		_, err := n.Signing().Request(ctx, signer.RequestParams{
			Key:          keys[int(calls.Add(1))%len(keys)],
			Payload:      signer.Payload{Kind: signer.BIP322, Data: make([]byte, payloadSize)},
			Context:      make([]byte, size-payloadSize),
			Deadline:     time.Now().Add(time.Hour).UnixMilli(),
			IsRestricted: isRestricted,
		})
		return err
	}
}

// flood makes concurrent restricted calls, and returns how many have succeeded after a few minutes. Calls that are
// still waiting keep their places.
func (f *federation) flood(n *testNode, call quotaCall, count, size int) int {
	ctx, cancel := context.WithCancel(f.context())
	var calls sync.WaitGroup
	f.t.Cleanup(calls.Wait)
	f.t.Cleanup(cancel)

	var opened atomic.Int64
	for range count {
		calls.Go(func() {
			if call(ctx, n, size, true) == nil {
				opened.Add(1)
			}
		})
	}
	for range 4 { // The rate limit delays large proposals.
		f.pass()
	}
	return int(opened.Load())
}

// restartLast restarts the last founder, which is the only one that federation.start links to all the others.
func (f *federation) restartLast() {
	f.nodes[3].stopLoop()
	f.start(3, nil)
}

// TestRestrictedCallersLeaveRoomForTheOperator checks rules replica-6 and signer-6.
func TestRestrictedCallersLeaveRoomForTheOperator(t *testing.T) {
	const (
		small          = 16
		large          = 255 << 10 // a proposal on its way into the log counts for a few more bytes
		largestRequest = signer.MaxPayload + signer.MaxContext
	)
	tests := []struct {
		name        string
		keys        []string
		call        quotaCall
		count, size int
		want        int
	}{
		{name: "proposal count, created", call: createProposal, count: 1030, size: small, want: 512},
		{name: "proposal count, approved", call: approveChange, count: 1030, size: small, want: 512},
		{name: "proposal bytes, created", call: createProposal, count: 17, size: large, want: 8},
		{name: "proposal bytes, approved", call: approveChange, count: 17, size: large, want: 8},
		{name: "request count", keys: []string{"a"}, count: 260, size: small, want: 160},
		{name: "request bytes", keys: []string{"a"}, count: 33, size: 64 << 10, want: 15},
		{name: "request bytes, idle keys", keys: []string{"a", "b", "c", "d"}, count: 8, size: 368 << 10, want: 4},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			withSink(t, func(t *testing.T, f *federation) {
				n := f.nodes[3]
				call := test.call
				operatorSize := large
				for _, key := range test.keys {
					f.ensureKey(key)
					call = requestSignature(test.keys...)
					operatorSize = largestRequest / 2
				}
				callAsOperator := func() error {
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // before the flood gives up
					defer cancel()
					return call(ctx, n, operatorSize, false)
				}

				if got := f.flood(n, call, test.count, test.size); got != test.want {
					t.Fatalf("%d restricted calls succeeded, want %d", got, test.want)
				}
				if err := callAsOperator(); err != nil {
					t.Fatalf("the operator's call during the flood = %v, want success", err)
				}

				f.restartLast()
				if got := f.flood(n, call, 4, test.size); got != 0 {
					t.Errorf("%d restricted calls succeeded after a restart, want none", got)
				}
				if err := callAsOperator(); err != nil {
					t.Errorf("the operator's call after a restart = %v, want success", err)
				}
			})
		})
	}
}

// Double-sign protection opens a proposal for each signing request, without checking the reserve.
func TestBindingProposalsCannotFillTheReserve(t *testing.T) {
	const (
		requests     = signer.MaxOpen - signer.ReservedOpen
		requestBytes = signer.MaxOpenBytes - signer.ReservedBytes
		header       = 1 << 10 // more than a binding adds to its payload
	)
	if left := replica.MaxOpenProposals - maxRestrictedProposals - requests; left < 256 {
		t.Errorf("the operator is left with %d proposals, want at least 256", left)
	}
	if left := replica.MaxOpenBytes - maxRestrictedBytes - requestBytes - requests*header; left < 256<<10 {
		t.Errorf("the operator is left with %d bytes, want at least 256 KiB", left)
	}
}

func TestRestrictedCallersLeaveRequestIDsForTheOperator(t *testing.T) {
	withSink(t, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		f.onLoop(n, func(l *loop) {
			for i := range maxRestrictedReceipts - 1 {
				l.archive.Send(archive.Receipt{RequestID: fmt.Sprint(i)}, replica.Ticket(1<<32+i))
			}
		})
		last := Opening{RequestID: "last", Change: randomChange(16), IsRestricted: true}
		p := must.Get(n.Proposals().OpenOnce(f.context(), last))
		must.Do(t, n.Proposals().Withdraw(f.context(), p.ID))

		if err := createProposal(f.context(), n, 16, true); !errors.Is(err, archive.ErrFull) {
			t.Errorf("a restricted call = %v, want ErrFull", err)
		}
		if _, err := n.Proposals().OpenOnce(f.context(), last); err != nil {
			t.Errorf("a restricted retry = %v, want success", err)
		}
		if err := createProposal(f.context(), n, 16, false); err != nil {
			t.Errorf("the operator's call = %v, want success", err)
		}
	})
}

func TestRestrictedCallerCanJoinAProposalButNotReopenIt(t *testing.T) {
	withSink(t, func(t *testing.T, f *federation) {
		alice, bob := f.nodes[0], f.nodes[1]
		ctx := f.context()
		must.Do(t, createProposal(ctx, alice, maxRestrictedBytes, true))
		kept := must.Get(bob.Proposals().OpenOnce(ctx, Opening{RequestID: "kept", Change: randomChange(16)}))
		doomed := must.Get(bob.Proposals().OpenOnce(ctx, Opening{RequestID: "doomed", Change: randomChange(16)}))
		f.pass()
		join := func(p archive.Proposal) error {
			a := Approval{Change: Change{Module: p.Module, Body: p.Body}, IsRestricted: true}
			_, err := alice.Proposals().Approve(ctx, a)
			return err
		}

		if err := join(kept); err != nil {
			t.Errorf("joining an open proposal = %v, want success", err)
		}

		// The second proposal ends while alice's approval is on its way.
		alice.Set(func() { alice.IsMute = true })
		joined := inBackground(func() error { return join(doomed) })
		must.Do(t, bob.Proposals().Withdraw(ctx, doomed.ID))
		alice.Set(func() { alice.IsMute = false })
		if err := <-joined; !errors.Is(err, replica.ErrOverQuota) {
			t.Errorf("joining a proposal that ends first = %v, want ErrOverQuota", err)
		}
	})
}

func TestRestrictedCallerCannotSpendItsQuotaTwiceAcrossARestart(t *testing.T) {
	withSink(t, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		f.pass()

		// The others get the old process's command, but n doesn't see it committed before the second flood.
		n.Set(func() { n.IsCut = true })
		f.flood(n, approveChange, 1, 16)
		f.restartLast()
		synctest.Wait()
		f.flood(n, approveChange, maxRestrictedProposals, 16)
		n.Set(func() { n.IsCut = false })
		f.pass()

		if got := len(must.Get(n.Proposals().ListOpen(f.context()))); got != maxRestrictedProposals {
			t.Errorf("%d proposals are open, want %d", got, maxRestrictedProposals)
		}
	})
}

// The operator's call enters the log behind everything that's pending, at the member's limited rate.
func TestRestrictedCallersCannotDelayTheOperator(t *testing.T) {
	same := randomChange(16 << 10)
	floods := map[string]quotaCall{
		"new proposals": createProposal,
		"the same approval": func(ctx context.Context, n *testNode, _ int, isRestricted bool) error {
			_, err := n.Proposals().Approve(ctx, Approval{Change: same, IsRestricted: isRestricted})
			return err
		},
	}
	for name, call := range floods {
		t.Run(name, func(t *testing.T) {
			withSink(t, func(t *testing.T, f *federation) {
				n := f.nodes[0]
				f.pass()
				must.Do(t, createProposal(f.context(), n, maxRestrictedBytes/4, false)) // uses up the burst
				ctx, cancel := context.WithCancel(f.context())
				var calls sync.WaitGroup
				defer calls.Wait()
				defer cancel()
				for range 300 {
					calls.Go(func() { _ = call(ctx, n, len(same.Body), true) }) // Some are refused or canceled.
				}
				<-time.After(5 * time.Second)

				start := time.Now()
				must.Do(t, approveChange(f.context(), n, 16, false))

				if got, limit := time.Since(start), 10*time.Second; got > limit {
					t.Errorf("the operator's call took %v, want at most %v", got, limit)
				}
			})
		})
	}
}

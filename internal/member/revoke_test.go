package member

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestRevocationWaitsForBindingVotes checks rule signer-18. Alice has a validator, and the other members have
// operators. Bob approves a request with a token, and revokes it while he can't reach the log.
func TestRevocationWaitsForBindingVotes(t *testing.T) {
	configure := func(cfg *LoopConfig) {
		cfg.Core.HasValidator = cfg.Name == "node0"
		cfg.Validator = nil
		if cfg.Core.HasValidator {
			cfg.Validator = func(context.Context, signer.Validate, string) signer.Verdict {
				return signer.Verdict{Vote: signer.Approve}
			}
		}
	}

	inFederationWith(t, nil, configure, func(t *testing.T, f *federation) {
		alice, bob, carol := f.nodes[0], f.nodes[1], f.nodes[2]
		f.each(f.nodes[:4], func(ctx context.Context, n *testNode) error {
			_, err := n.Keys().Ensure(ctx, "key", KeySpec{Options: keys.Options{DoubleSignProtection: true}})
			return err
		})
		approve := func(n *testNode, id module.Hash) {
			yes := signer.AnswerParams{Verdict: signer.Verdict{Vote: signer.Approve}, Credential: "thief"}
			must.Do(t, n.Signing().Answer(f.context(), id, yes))
			f.pass()
		}
		requestAndMuteBob := func(reference string) module.Hash {
			payload := signer.Payload{Kind: signer.BIP322, Data: []byte(reference)}
			params := signer.RequestParams{Key: "key", Reference: reference, Payload: payload}
			id := must.Get(alice.Signing().Request(f.context(), params)).ID
			f.pass()
			approve(bob, id)
			bob.Set(func() { bob.IsMute = true })
			return id
		}
		revoke := func(vote string) {
			if err := bob.Revoke(f.context(), "shop"); err != nil {
				t.Errorf("vote %s: Revoke of another token = %v, want nil", vote, err)
			}
			for range 2 {
				if err := bob.Revoke(f.context(), "thief"); !errors.Is(err, errVotesPending) {
					t.Errorf("vote %s: Revoke = %v, want %v", vote, err, errVotesPending)
				}
			}
			bob.Set(func() { bob.IsMute = false })
			f.pass()
			must.Do(t, bob.Revoke(f.context(), "thief"))
		}
		wantState := func(id module.Hash, want signer.State) {
			t.Helper()
			status, err := query(f.context(), alice.Member, func(lc LoopContext) (signer.Status, error) {
				return lc.Core.Signer.Get(lc.Local(signer.Name), id)
			})
			if err != nil || status.State != want {
				t.Fatalf("request is %v (error %v), want %v", status.State, err, want)
			}
		}

		// Alice waits for a quorum of approvals before her first proposal, so Bob is mute by the time he votes. That
		// vote completes the binding once it gets through.
		id := requestAndMuteBob("1")
		approve(carol, id)
		revoke("in flight")
		wantState(id, signer.Signed)

		// Now Alice proposes early, so Bob's vote is in the log before Carol has answered.
		id = requestAndMuteBob("2")
		revoke("in the log")
		approve(carol, id)
		wantState(id, signer.Open)
	})
}

// TestProposeOnlyCallerCannotUndoAnApproval checks rule signer-20.
func TestProposeOnlyCallerCannotUndoAnApproval(t *testing.T) {
	approveByHand := func(cfg *LoopConfig) {
		cfg.Core.HasValidator = false
		cfg.Validator = nil
	}
	inFederationWith(t, nil, approveByHand, func(t *testing.T, f *federation) {
		signing := f.nodes[0].Signing()
		p := f.messageRequest([]byte("message"))
		equivalent := must.Get(signing.Request(f.context(), p))
		p.Approve = true
		approved := must.Get(signing.Request(f.context(), p))

		if _, err := signing.CancelUnlessApproved(f.context(), approved.ID); !errors.Is(err, ErrApproved) {
			t.Errorf("canceling the approved request: %v, want %v", err, ErrApproved)
		}
		if got, err := signing.CancelUnlessApproved(f.context(), equivalent.ID); got.State != signer.Canceled {
			t.Errorf("canceling an equivalent request = %v, %v; want it canceled", got.State, err)
		}

		if !must.Get(signing.Get(f.context(), approved.ID)).IsOperatorApproved {
			t.Error("the operator's approval has ended")
		}
	})
}

func TestLeftOpenSurvivesARestartAndAdmitsWhatItCannotSee(t *testing.T) {
	withSink(t, func(t *testing.T, f *federation) {
		n := f.nodes[3]
		request := f.messageRequest([]byte("message"))
		request.Deadline = time.Now().Add(time.Hour).UnixMilli()
		create := func(credential string) error {
			o := Opening{RequestID: rand.Text(), Change: randomChange(16), Credential: credential}
			_, err := n.Proposals().OpenOnce(f.context(), o)
			return err
		}
		for _, credential := range []string{"thief", "shop", ""} {
			must.Do(t, create(credential))
			must.Get(n.Proposals().Approve(f.context(), Approval{Change: randomChange(16), Credential: credential}))
			request.Credential = credential
			must.Get(n.Signing().Request(f.context(), request))
		}
		want := func(when string, proposals int, isComplete bool) {
			t.Helper()
			left := must.Get(n.LeftOpen(f.context(), "thief"))
			if len(left.Proposals) != proposals || len(left.Requests) != 1 || left.IsComplete != isComplete {
				t.Errorf("%s: got %d proposals, %d requests, complete = %t; want %d, 1, %t",
					when, len(left.Proposals), len(left.Requests), left.IsComplete, proposals, isComplete)
			}
		}
		want("at first", 2, true)

		n.Set(func() { n.IsMute = true })
		created := inBackground(func() error { return create("thief") })
		want("with a proposal on its way", 2, false)

		n.Set(func() { n.IsMute = false })
		must.Do(t, <-created)
		f.restartLast()
		f.pass()
		want("after a restart", 3, true)
	})
}

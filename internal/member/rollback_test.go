package member

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/modules/signer/answers"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// TestForgottenVoteEndsOldConsent checks rule consensus-10 for each reason that a vote could be missing from the
// database.
func TestForgottenVoteEndsOldConsent(t *testing.T) {
	configure := func(cfg *LoopConfig) {
		cfg.Core.HasValidator = false
		cfg.Validator = nil
		cfg.MarkRolledBack = func() error { return errors.New("the disk is full") }
	}
	tests := []struct {
		event        consensus.MissingVote
		wantErr      error
		wantApproval bool
	}{
		// The operator gave it after the restore.
		{event: consensus.MissingVote{Restored: true}, wantApproval: true},
		{event: consensus.MissingVote{Forced: true}},
		{event: consensus.MissingVote{Copied: true}},
		{event: consensus.MissingVote{}, wantErr: ErrHalted},
	}
	inFederationWith(t, nil, configure, func(t *testing.T, f *federation) {
		request := f.messageRequest(nil)
		request.Approve = true
		for i, test := range tests {
			n := f.nodes[i]
			request.Payload.Data = []byte(n.Card.Name)
			_, err := n.Signing().Request(f.context(), request)
			must.Do(t, err)

			_ = n.do(f.context(), func(lc LoopContext) error { // The next call reports a halt.
				lc.Effects.Out = append(lc.Effects.Out, test.event)
				lc.Effects.Persist = append(lc.Effects.Persist, protocols.Record{Key: "batch", Value: []byte{1}})
				return nil
			})

			approvals, err := query(f.context(), n.Member, func(lc LoopContext) ([]answers.Answer, error) {
				return lc.Core.Signer.Approvals(), nil
			})
			if !errors.Is(err, test.wantErr) {
				t.Errorf("%+v: error = %v, want %v", test.event, err, test.wantErr)
			}
			if got := len(approvals) > 0; got != test.wantApproval {
				t.Errorf("%+v: approval counts = %t, want %t", test.event, got, test.wantApproval)
			}
			n.Set(func() {
				if test.wantErr != nil && n.Disk["batch"] != nil {
					t.Error("the batch was written despite the halt")
				}
			})
		}
	})
}

// TestForcedMemberShowsAForgottenVoteInItsStatus checks rule consensus-10 for a member that does not halt.
func TestForcedMemberShowsAForgottenVoteInItsStatus(t *testing.T) {
	inFederation(t, func(t *testing.T, f *federation) {
		n := f.nodes[0]

		must.Do(t, n.do(f.context(), func(lc LoopContext) error {
			lc.Effects.Out = append(lc.Effects.Out, consensus.MissingVote{Forced: true})
			return nil
		}))
		f.pass()

		status, err := n.Status(f.context())
		must.Do(t, err)
		if want := "old copy"; !strings.Contains(fmt.Sprint(status.Waits), want) {
			t.Errorf("waits = %v, want %q", status.Waits, want)
		}
	})
}

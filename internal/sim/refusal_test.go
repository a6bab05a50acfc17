package sim

import (
	"testing"

	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/protocols/membership"
)

// TestProposalsOnlyFailForAReason checks that the world accepts a refusal, a lapse and an expiry that the spec allows.
// The world itself fails the test if one of the other proposals fails.
func TestProposalsOnlyFailForAReason(t *testing.T) {
	w := createFederation(t, Config{Founders: 4, Tuning: core.Tuning{ProposalLifetime: 2 * Minute}})
	ignoredKey := w.NewKey("ignored", keys.Bitcoin, keys.Options{})
	ignoredKey.ignoredBy = w.Nodes
	ignoredRotation := w.Rotate()
	ignoredRotation.ignoredBy = w.Nodes
	w.Run(decisionTime)

	unknownKey := w.Retire("unknown")
	w.Retire("k")
	w.Rotate()
	w.Settle()

	if unknownKey.Err == nil {
		t.Error("retiring an unknown key succeeded, want a refusal")
	}
	if !ignoredRotation.hasLapsed() {
		t.Errorf("the ignored rotation is %q, want it to lapse", ignoredRotation.Outcome)
	}
	if ignoredKey.Outcome != replica.Refused && ignoredKey.Outcome != replica.Withdrawn {
		t.Errorf("the ignored key is %q, want it to expire", ignoredKey.Outcome)
	}
}

// TestClockJumpExpiresAProposal checks that the world judges a member's expiry vote by that member's own clock.
func TestClockJumpExpiresAProposal(t *testing.T) {
	w := createFederation(t, Config{Founders: 4})
	author, jumper := w.Nodes[0], w.Nodes[1]
	jumper.clockError = -4 * Day
	rotation := w.Propose(author, membership.Name, membership.RotateProposal(w.Committee().Number))
	rotation.ignoredBy = w.Nodes
	w.Run(decisionTime)

	jumper.clockError = 4 * Day
	w.Post(author, 10) // so that the member reads its clock
	w.Settle()

	if rotation.Outcome != replica.Withdrawn {
		t.Errorf("the rotation is %q, want it withdrawn", rotation.Outcome)
	}
}

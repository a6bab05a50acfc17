package member

import (
	"testing"

	"github.com/frostfed/frostfed/internal/protocols/consensus"
)

// A "problem" event fires a critical alert, which a correct restore must not trigger.
func TestForgottenVoteIsAProblemUnlessTheMemberWasRestored(t *testing.T) {
	for event, want := range map[consensus.MissingVote]string{
		{Forced: true}: "problem", {Copied: true}: "problem", {Restored: true}: logOnly,
	} {
		if got := noticeOf(event, nil); got.Type != want || got.Text == "" {
			t.Errorf("notice for %+v = %+v, want type %q and some text", event, got, want)
		}
	}
}

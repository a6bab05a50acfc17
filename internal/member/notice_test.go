package member

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/protocols/agree"
)

// An event of the type "problem" fires a critical alert, which a correct restore must not do.
func TestForgottenVoteIsAProblemUnlessTheMemberWasRestored(t *testing.T) {
	for event, want := range map[agree.Older]pb.Event_Type{
		{}: pb.Event_TYPE_PROBLEM, {Copied: true}: pb.Event_TYPE_PROBLEM, {Restored: true}: logOnly,
	} {
		if got := noticeOf(event, nil); got.Type != want || got.Text == "" {
			t.Errorf("the notice of %+v is %+v, want the type %q and a text", event, got, want)
		}
	}
}

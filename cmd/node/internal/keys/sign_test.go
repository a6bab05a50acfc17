package keys

import (
	"errors"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
)

// TestEachOutcomeHasItsExitCode checks rule G8. The code is ExitUnknown where the library gives UnknownOutcomeError.
func TestEachOutcomeHasItsExitCode(t *testing.T) {
	want := map[pb.SigningRequest_State]int{
		pb.SigningRequest_STATE_SIGNED:     cli.ExitOK,
		pb.SigningRequest_STATE_REFUSED:    cli.ExitRefused,
		pb.SigningRequest_STATE_SUPERSEDED: cli.ExitRefused,
		pb.SigningRequest_STATE_OVERTAKEN:  cli.ExitRefused,
		pb.SigningRequest_STATE_EXPIRED:    cli.ExitUnknown,
		pb.SigningRequest_STATE_CANCELLED:  cli.ExitUnknown,
		pb.SigningRequest_STATE_FAILED:     cli.ExitUnknown,
	}
	for state := pb.SigningRequest_STATE_SIGNED; int(state) < len(pb.SigningRequest_State_name); state++ {
		got := cli.ExitOK
		if f, ok := errors.AsType[*cli.Failure](outcomeError(&pb.SigningRequest{State: state})); ok {
			got = f.Code
		}
		if got != want[state] {
			t.Errorf("%v: exit code %d, want %d", state, got, want[state])
		}
	}
}

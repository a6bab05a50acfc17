package access

import (
	"errors"
	"testing"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
)

// Clients that ignore ErrorInfo decide from the status code alone whether to retry.
func TestEveryReasonHasItsDocumentedCode(t *testing.T) {
	for number := range pb.ErrorInfo_Reason_name {
		reason := pb.ErrorInfo_Reason(number)
		if reason == pb.ErrorInfo_REASON_UNSPECIFIED {
			continue
		}

		status := NewStatus(errors.New("refused"), &pb.ErrorInfo{Reason: reason})

		if got, want := connect.CodeOf(status), documentedCode(t, reason); got != want {
			t.Errorf("%v has the status code %v, want %v", reason, got, want)
		}
	}
}

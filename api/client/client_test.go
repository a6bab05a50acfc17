package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestOutcomeIsUnknownUnlessTheMemberRefused(t *testing.T) {
	fromMember := func(reason pb.ErrorInfo_Reason) error {
		status := connect.NewError(connect.CodeFailedPrecondition, errors.New("failed"))
		status.AddDetail(must.Get(connect.NewErrorDetail(&pb.ErrorInfo{Reason: reason})))
		return fmt.Errorf("call: %w", status)
	}
	tests := []struct {
		name string
		err  error
		want bool
	}{
		{name: "success", err: nil, want: false},
		{name: "refusal", err: fromMember(pb.ErrorInfo_REASON_PAUSED), want: false},
		{name: "member's timeout", err: fromMember(pb.ErrorInfo_REASON_TIMEOUT), want: false},
		{name: "caller's timeout", err: context.DeadlineExceeded, want: true},
		{name: "proxy's refusal", err: connect.NewError(connect.CodePermissionDenied, nil), want: true},
		{name: "unknown outcome", err: fromMember(pb.ErrorInfo_REASON_OUTCOME_UNKNOWN), want: true},
		{name: "unexpected error", err: fromMember(pb.ErrorInfo_REASON_INTERNAL), want: true},
		{name: "missing reason", err: fromMember(pb.ErrorInfo_REASON_UNSPECIFIED), want: true},
		{name: "later release's reason", err: fromMember(9999), want: true},
	}
	for _, test := range tests {
		if got := client.OutcomeUnknown(test.err); got != test.want {
			t.Errorf("%s: OutcomeUnknown = %t, want %t", test.name, got, test.want)
		}
	}
}

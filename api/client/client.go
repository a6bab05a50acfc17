// Package client calls a member's API from another process. Inside the member's own process, use
// server.Server.Client. docs/library/api.md states the rules.
package client

import (
	"errors"
	"net/http"
	"path/filepath"

	"connectrpc.com/connect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// SocketName is the name of the socket in a member's data folder. It exists with server.Config.Socket.
const SocketName = "api.sock"

// A Client calls a member's MemberService and FundsService.
type Client interface {
	frostfedv1connect.MemberServiceClient
	frostfedv1connect.FundsServiceClient
}

// New returns a client of the member whose data folder is dir. It connects for each call, so there is nothing to close.
// If the member is not running, calls fail with the code UNAVAILABLE.
func New(dir string, options ...connect.ClientOption) Client {
	transport := socketTransport(filepath.Join(dir, SocketName))
	return Over(&http.Client{Transport: transport}, socketURL, options...)
}

// Over returns a client that sends its calls through c to the member at url. It adds no credentials.
func Over(c connect.HTTPClient, url string, options ...connect.ClientOption) Client {
	return struct {
		frostfedv1connect.MemberServiceClient
		frostfedv1connect.FundsServiceClient
	}{
		frostfedv1connect.NewMemberServiceClient(c, url, options...),
		frostfedv1connect.NewFundsServiceClient(c, url, options...),
	}
}

// ErrorInfo returns the detail of an error from a remote or an in-process client. It returns nil if the error did not
// come from the member, for example after a lost connection.
func ErrorInfo(err error) *pb.ErrorInfo {
	status := new(connect.Error)
	if !errors.As(err, &status) {
		return nil
	}
	for _, detail := range status.Details() {
		value, _ := detail.Value() // a detail that does not decode is skipped
		if info, ok := value.(*pb.ErrorInfo); ok {
			return info
		}
	}
	return nil
}

// OutcomeUnknown reports whether a call that returned err may have taken effect, or still may. That is the case if the
// member returned REASON_OUTCOME_UNKNOWN, or if no response arrived from the member. It is then safe to repeat the call
// with the same request_id.
func OutcomeUnknown(err error) bool {
	info := ErrorInfo(err)
	return err != nil && (info == nil || info.GetReason() == pb.ErrorInfo_REASON_OUTCOME_UNKNOWN)
}

// Package client calls a member's API from another process. From the member's own process, use server.Server.Client
// instead. See docs/library/api.md for the API's conventions.
//
// This package is stable, except for the names that are marked as experimental.
package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// SocketName is the name of the Unix socket that server.Config.Socket creates in a member's data directory.
const SocketName = "api.sock"

// A Client calls a member's three services. It is safe for concurrent use.
//
// Future releases will add methods. To fake a Client in tests, declare an interface with only the methods you use.
type Client struct {
	frostfedv1connect.MemberServiceClient
	frostfedv1connect.FundsServiceClient // Experimental: these calls and their messages may change.
	frostfedv1connect.AdminServiceClient
}

// New returns a client for the target. The client opens a connection per call, so it doesn't need to be closed. New
// succeeds even if the member isn't running, in which case calls fail with UNAVAILABLE.
//
// Up to 100 calls or streams can be in progress at a time. Additional calls block until one finishes or their context
// ends.
//
// The token is only ever sent over a Unix socket or TLS. The client doesn't use proxies or follow redirects.
func New(t Target, options ...connect.ClientOption) (*Client, error) {
	c, url, err := t.httpClient()
	if err != nil {
		return nil, err
	}
	return &Client{
		MemberServiceClient: frostfedv1connect.NewMemberServiceClient(c, url, options...),
		FundsServiceClient:  frostfedv1connect.NewFundsServiceClient(c, url, options...),
		AdminServiceClient:  frostfedv1connect.NewAdminServiceClient(c, url, options...),
	}, nil
}

// Pause calls MemberService.Pause. It repairs a reason that couldn't be sent, rather than fail.
func (c *Client) Pause(ctx context.Context, request *pb.PauseRequest) (*pb.PauseResponse, error) {
	if request.GetReason() != "" {
		request = proto.CloneOf(request)
		request.Reason = sendable(request.Reason)
	}
	return c.MemberServiceClient.Pause(ctx, request)
}

// AnswerSigningRequest calls MemberService.AnswerSigningRequest. It repairs an explanation that couldn't be sent,
// rather than fail.
func (c *Client) AnswerSigningRequest(
	ctx context.Context, request *pb.AnswerSigningRequestRequest,
) (*pb.AnswerSigningRequestResponse, error) {
	if request.GetExplanation() != "" {
		request = proto.CloneOf(request)
		request.Explanation = sendable(request.Explanation)
	}
	return c.MemberServiceClient.AnswerSigningRequest(ctx, request)
}

// sendable makes a note valid UTF-8, as protobuf requires, and short enough for any request size limit. That's still
// more than the member keeps.
func sendable(note string) string {
	const maxRunes = 1000
	return fmt.Sprintf("%.*s", maxRunes, strings.ToValidUTF8(note, "\ufffd"))
}

// ErrorInfo extracts the error details from an error returned by a remote or in-process client. It returns nil if the
// error didn't come from the member, for example if the connection was lost.
func ErrorInfo(err error) *pb.ErrorInfo {
	status := new(connect.Error)
	if !errors.As(err, &status) {
		return nil
	}
	for _, detail := range status.Details() {
		value, _ := detail.Value() // skip details that can't be decoded
		if info, ok := value.(*pb.ErrorInfo); ok {
			return info
		}
	}
	return nil
}

// OutcomeUnknown reports whether the call that returned err may have taken effect, or may still do so. This is the case
// for every error, unless the member itself gave a reason that rules it out. It's safe to retry such a call with the
// same request_id.
func OutcomeUnknown(err error) bool {
	if err == nil {
		return false
	}

	switch reason := ErrorInfo(err).GetReason(); reason {
	case pb.ErrorInfo_REASON_UNSPECIFIED, pb.ErrorInfo_REASON_OUTCOME_UNKNOWN, pb.ErrorInfo_REASON_INTERNAL:
		return true
	default:
		_, isRecognized := pb.ErrorInfo_Reason_name[int32(reason)]
		return !isRecognized
	}
}

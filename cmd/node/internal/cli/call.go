package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
)

// MemberClient is a client for the node's API.
type MemberClient = *client.Client

// runFunc is the type of [cobra.Command.RunE].
type runFunc = func(*cobra.Command, []string) error

// WithClient returns a RunE function that calls work with an API client. Commands that wait for the replicated log use
// vote.WithSession instead.
func (a *App) WithClient(work func(ctx context.Context, c MemberClient, args []string) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		c, err := a.Client()
		if err != nil {
			return err
		}
		return work(cmd.Context(), c, args)
	}
}

// refuseInvalidText is a client interceptor that reports an argument in the wrong encoding as a usage error. Otherwise
// it would look like a call that failed after it was sent.
func refuseInvalidText(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, request connect.AnyRequest) (connect.AnyResponse, error) {
		message, _ := request.Any().(proto.Message)       // every request is one
		if _, err := proto.Marshal(message); err != nil { // only fails on invalid UTF-8
			return nil, Usage(errors.New("an argument is not valid UTF-8"), "check your terminal's encoding")
		}
		return next(ctx, request)
	}
}

// HasReason reports whether err is an API error with one of the given reasons.
func HasReason(err error, reasons ...pb.ErrorInfo_Reason) bool {
	return slices.Contains(reasons, client.ErrorInfo(err).GetReason())
}

// IDOf extracts the ID from a resource name, such as "7" from "proposals/7".
func IDOf(name string) string {
	_, id, _ := strings.Cut(name, "/")
	return id
}

// IsOffline reports whether a node is unreachable, or connected but unresponsive.
func IsOffline(m *pb.Member) bool {
	return m.Reachability == pb.Member_REACHABILITY_SILENT || m.Reachability == pb.Member_REACHABILITY_UNREACHABLE
}

// ListMembers returns the current, pending and recently departed members, sorted by name.
func ListMembers(ctx context.Context, c MemberClient) ([]*pb.Member, error) {
	res, err := AllPages(ctx, c.ListMembers, &pb.ListMembersRequest{})
	if err != nil {
		return nil, err
	}
	members := res.GetMembers()
	slices.SortStableFunc(members, func(m, n *pb.Member) int { return strings.Compare(m.DisplayName, n.DisplayName) })
	return members, nil
}

// RecentPayouts is the number of payouts listed unless --all is set.
const RecentPayouts = 30

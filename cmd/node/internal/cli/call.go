package cli

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// MemberClient calls the member's API.
type MemberClient = *client.Client

// A Method is a call of the API, such as MemberClient.GetStatus.
type Method[Req, Res any] func(MemberClient, context.Context, *Req) (*Res, error)

// Ask calls a method of the member and prints the response. human writes the response for people.
func Ask[Req, Res any](cmd *cobra.Command, a *App, m Method[Req, Res], req *Req, human func(io.Writer, *Res)) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	res, err := m(c, cmd.Context(), req)
	if err != nil {
		return err
	}
	return a.Show(res, func(w io.Writer) { human(w, res) })
}

// runFunc is the action of a command.
type runFunc = func(*cobra.Command, []string) error

// WithClient returns the action of a command that needs a client of the member. A command that waits for the replicated
// log uses vote.WithSession instead.
func (a *App) WithClient(work func(ctx context.Context, c MemberClient, args []string) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		c, err := a.Client()
		if err != nil {
			return err
		}
		return work(cmd.Context(), c, args)
	}
}

// AdminClient calls the member's AdminService.
type AdminClient = frostfedv1connect.AdminServiceClient

// CallAdmin calls a method of the member's AdminService.
func CallAdmin[Req, Res any](
	ctx context.Context, a *App, m func(AdminClient, context.Context, *Req) (*Res, error), req *Req,
) (*Res, error) {
	c, err := a.Client()
	if err != nil {
		return nil, err
	}
	return m(c, ctx, req)
}

// HasReason reports whether err is an error of the API with one of the given reasons.
func HasReason(err error, reasons ...pb.ErrorInfo_Reason) bool {
	return slices.Contains(reasons, client.ErrorInfo(err).GetReason())
}

// IDOf returns the ID in the name of a resource, such as "7" in "proposals/7".
func IDOf(name string) string {
	_, id, _ := strings.Cut(name, "/")
	return id
}

// IsOffline reports whether a node is unreachable, or connected but silent.
func IsOffline(m *pb.Member) bool {
	return m.Reachability == pb.Member_REACHABILITY_SILENT || m.Reachability == pb.Member_REACHABILITY_UNREACHABLE
}

// ListMembers returns the members, the applicants, and the nodes that have left recently.
func ListMembers(ctx context.Context, c MemberClient) ([]*pb.Member, error) {
	res, err := AllPages(ctx, c.ListMembers, &pb.ListMembersRequest{})
	members := res.GetMembers()
	slices.SortStableFunc(members, func(m, n *pb.Member) int { return strings.Compare(m.DisplayName, n.DisplayName) })
	return members, err
}

// RecentPayouts is the number of payouts that are listed without --all.
const RecentPayouts = 30

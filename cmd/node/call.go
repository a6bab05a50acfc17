package main

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

type memberClient = frostfedv1connect.MemberServiceClient

// client returns a client of the member that the global flags name.
func (a *app) client() (memberClient, error) {
	c, err := a.dial()
	if err != nil {
		return nil, err
	}
	return c, nil
}

// A method is a call of the API, such as memberClient.GetStatus.
type method[Req, Res any] func(memberClient, context.Context, *Req) (*Res, error)

// ask calls a method of the member and prints the response. human writes the response for people.
func ask[Req, Res any](cmd *cobra.Command, a *app, m method[Req, Res], req *Req, human func(io.Writer, *Res)) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	res, err := m(c, cmd.Context(), req)
	if err != nil {
		return err
	}
	return a.show(res, func(w io.Writer) { human(w, res) })
}

type runFunc = func(*cobra.Command, []string) error

// withClient returns the action of a command that needs a client of the member. A command that waits for the replicated
// log uses withSession instead.
func (a *app) withClient(work func(ctx context.Context, c memberClient, args []string) error) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		c, err := a.client()
		if err != nil {
			return err
		}
		return work(cmd.Context(), c, args)
	}
}

type adminClient = frostfedv1connect.AdminServiceClient

// callAdmin calls a method of the member's AdminService.
func callAdmin[Req, Res any](
	ctx context.Context, a *app, m func(adminClient, context.Context, *Req) (*Res, error), req *Req,
) (*Res, error) {
	c, err := a.dial()
	if err != nil {
		return nil, err
	}
	return m(c, ctx, req)
}

func hasReason(err error, reason pb.ErrorInfo_Reason) bool {
	return client.ErrorInfo(err).GetReason() == reason
}

// idOf returns the ID in the name of a resource, such as "7" in "proposals/7".
func idOf(name string) string {
	_, id, _ := strings.Cut(name, "/")
	return id
}

package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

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

// call calls a method of the member.
func call[Req, Res any](ctx context.Context, a *app, m method[Req, Res], req *Req) (*Res, error) {
	c, err := a.client()
	if err != nil {
		return nil, err
	}
	return m(c, ctx, req)
}

// ask calls a method of the member and prints the response. human writes the response for people.
func ask[Req, Res any](cmd *cobra.Command, a *app, m method[Req, Res], req *Req, human func(io.Writer, *Res)) error {
	res, err := call(cmd.Context(), a, m, req)
	if err != nil {
		return err
	}
	return a.show(res, func(w io.Writer) { human(w, res) })
}

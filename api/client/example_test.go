package client_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"

	"connectrpc.com/connect"

	"github.com/frostfed/frostfed/api/client"
	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// A program asks a member whether it can sign. For a member on this machine the address is the path of
// frostfed.sock in its data folder.
func ExampleDial() {
	address, stop := startMember()
	defer stop()

	member, err := client.Dial(client.Target{Address: address})
	if err != nil {
		fmt.Println(err)
		return
	}
	status, err := member.GetStatus(context.Background(), connect.NewRequest(&v1.GetStatusRequest{}))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("%s: %d of %d sign, ready: %t\n", status.Msg.FederationName, status.Msg.T, status.Msg.N, status.Msg.Ready)
	// Output: pool: 4 of 5 sign, ready: true
}

// standIn answers as a member would.
type standIn struct {
	frostfedv1connect.UnimplementedMemberServiceHandler
}

func (standIn) GetStatus(context.Context, *connect.Request[v1.GetStatusRequest]) (*connect.Response[v1.GetStatusResponse], error) {
	return connect.NewResponse(&v1.GetStatusResponse{FederationName: "pool", T: 4, N: 5, Ready: true}), nil
}

func startMember() (address string, stop func()) {
	mux := http.NewServeMux()
	mux.Handle(frostfedv1connect.NewMemberServiceHandler(standIn{}))
	server := httptest.NewServer(mux)
	return server.URL, server.Close
}

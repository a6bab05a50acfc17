package server_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
	"github.com/frostfed/frostfed/server"
)

func TestEveryFundsCallSaysThatTheFederationOnlySigns(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithServer(func(name string, cfg *server.Config) {
		if name == "member1" {
			cfg.Funds = nil
		}
	}))

	t.Run("without the funds service", func(t *testing.T) { wantOnlySigns(t, c.Server("member1").Client()) })
	t.Run("with the funds service", func(t *testing.T) { wantOnlySigns(t, c.Server("member2").Client()) })
}

// wantOnlySigns tries every call and every proposal that requires funds.
func wantOnlySigns(t *testing.T, c *client.Client) {
	errs := make(map[string]error)

	methods := pb.File_frostfed_v1_service_proto.Services().ByName("FundsService").Methods()
	for i := range methods.Len() {
		name := string(methods.Get(i).Name())
		errs[name] = callEmpty(t, c, name)
	}

	propose := func(name string, p *pb.Proposal) {
		ctx := rpctest.Context(t)
		_, errs["approve "+name] = c.Approve(ctx, &pb.ApproveRequest{Proposal: p})
		_, errs["propose "+name] = c.CreateProposal(ctx, &pb.CreateProposalRequest{Proposal: p})
		_, errs["preview "+name] = c.CreateProposal(ctx, &pb.CreateProposalRequest{Proposal: p, PreviewOnly: true})
	}
	withoutFunds := []string{
		"admit_member", "remove_member", "rotate_shares", "create_key", "retire_key", "upgrade_module",
	}
	changes := new(pb.Proposal).ProtoReflect().Descriptor().Oneofs().ByName("change").Fields()
	for i := range changes.Len() {
		if name := string(changes.Get(i).Name()); !slices.Contains(withoutFunds, name) {
			p := new(pb.Proposal)
			p.ProtoReflect().Mutable(changes.Get(i))
			propose(name, p)
		}
	}
	slashing := &pb.Proposal_RemoveMember{Slash: true}
	propose("slashing", &pb.Proposal{Change: &pb.Proposal_RemoveMember_{RemoveMember: slashing}})

	for name, err := range errs {
		reason := client.ErrorInfo(err).GetReason()
		if reason != pb.ErrorInfo_REASON_NOT_IN_CHARTER ||
			!strings.Contains(err.Error(), "federation is signing-only") {
			t.Errorf("%s = %v with %v, want a signing-only error", name, err, reason)
		}
	}
}

// callEmpty calls a method with an empty request, and returns the error from the call or from its stream's first
// message.
func callEmpty(t *testing.T, c *client.Client, name string) error {
	method := reflect.ValueOf(c).MethodByName(name)
	request := reflect.New(method.Type().In(1).Elem())
	results := method.Call([]reflect.Value{reflect.ValueOf(rpctest.Context(t)), request})
	err, _ := results[1].Interface().(error)
	stream, isStream := results[0].Interface().(interface {
		Receive() bool
		Err() error
	})
	if err == nil && isStream && !stream.Receive() {
		return stream.Err()
	}
	return err
}

package service_test

import (
	"fmt"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/alloc"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// Allocations stand in for CPU time, because they don't depend on the machine's load. They're counted for the whole
// process, so this test can't run in parallel.
func TestReadingProposalsDoesNotDecodeTheOthers(t *testing.T) {
	const small, large, largeRows = 6, 20, 1000
	api := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin()).Server("member1").Client()
	propose := func(id string, order *pb.PayoutOrder) *pb.Proposal {
		request := &pb.CreateProposalRequest{Proposal: payoutProposal(id, order).Proposal}
		return rpctest.Call(t, api.CreateProposal, request)
	}
	var last *pb.Proposal
	for i := range int64(small) {
		last = propose("small", pay("ann", 10_000+i))
	}
	propose("next page", pay("ann", 1000)) // a list also converts the first item that doesn't fit

	order := new(pb.PayoutOrder)
	for row := range largeRows {
		order.Payees = append(order.Payees, pay(fmt.Sprint(row), 10_000).Payees...)
	}
	for i := range large {
		propose(fmt.Sprint("large ", i), order)
	}

	var listed []*pb.Proposal
	reads := map[string]func(){
		"GetProposal": func() { last = rpctest.Call(t, api.GetProposal, &pb.GetProposalRequest{Name: last.Name}) },
		"ListProposals": func() {
			listed = rpctest.Call(t, api.ListProposals, &pb.ListProposalsRequest{PageSize: small}).Proposals
		},
	}
	for name, read := range reads {
		// Decoding a row allocates at least 56 bytes.
		t.Run(name, func(t *testing.T) { alloc.Limit(t, large*largeRows, 56, 0, read) })
	}

	if got := last.Conflicts; len(got) != small-1 || len(got[0].Rows) != 1 {
		t.Errorf("GetProposal has the conflicts %v, want %d with their rows", got, small-1)
	}
	if got := listed[0].Conflicts[0]; len(got.Rows) != 1 {
		t.Errorf("the first listed proposal has the conflict {%v}, want it with its row", got)
	}
	if got := listed[small-1].Conflicts[0]; len(got.Rows) != 0 || got.RowCount != 1 {
		t.Errorf("the last listed proposal has the conflict {%v}, want only the number of rows", got)
	}
}

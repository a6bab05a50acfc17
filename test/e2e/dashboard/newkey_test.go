package dashboard

import (
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
)

func TestNewKeyWithAnOfflineMember(t *testing.T) {
	p := newPage(t)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.")
	p.cluster.Stop("dave")

	create := &pb.Proposal_CreateKey{KeyId: "orders", Suite: pb.Suite_SUITE_BITCOIN}
	for _, member := range []string{"alice", "bob", "carol"} {
		p.propose(member, &pb.Proposal{Change: &pb.Proposal_CreateKey_{CreateKey: create}})
	}

	p.AwaitText("is waiting for dave", "the others will start creating it without dave within a minute")
	p.WantNoText("--replace")
	p.CheckLayout("new-key")
}

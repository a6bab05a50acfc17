package dashboard

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/btcsuite/btcd/txscript/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
)

// TestWarningsAppearAsTimePasses shortens the deadlines, because a browser can't run in virtual time.
func TestWarningsAppearAsTimePasses(t *testing.T) {
	p := newPage(t, frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) {
		cfg.MemberTimeout = 10 * time.Second
	}))
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.")

	operator, err := client.New(client.Target{Dir: p.cluster.Config("alice").Dir})
	p.check("dial", err)
	_, err = operator.CreateToken(t.Context(), &pb.CreateTokenRequest{
		Name:        "shop",
		AccessLevel: pb.AccessLevel_ACCESS_LEVEL_READ,
		Ttl:         durationpb.New(14*24*time.Hour + 5*time.Second),
	})
	p.check("create a token", err)
	p.cluster.Stop("dave")

	p.AwaitText("The federation has been waiting too long for dave", "an attack looks just like an outage",
		"A notice needs your attention", "dave is overdue because it has been silent for too long", "--replace dave")
	p.AwaitText("An API token expires within 14 days", "frostfed admin token list")
	p.CheckLayout("overdue")

	p.cluster.Start("dave")
	_, err = operator.RevokeToken(t.Context(), &pb.RevokeTokenRequest{Name: "shop"})
	p.check("revoke the token", err)
	p.AwaitText("Healthy.", "No pending approvals.")
	p.WantNoText("overdue", "expires within")
}

// A failingNode is a Bitcoin node that isn't ready while failure is set.
type failingNode struct {
	*regtest.Chain
	failure *atomic.Pointer[chain.NotReadyError]
}

func (n failingNode) Ready(ctx context.Context) error {
	if err := n.failure.Load(); err != nil {
		return err
	}
	return n.Chain.Ready(ctx)
}

// TestOneBitcoinNodeFailsAlone checks rule chain-13 on the dashboards of the member that has the outage and of another.
func TestOneBitcoinNodeFailsAlone(t *testing.T) {
	var failure atomic.Pointer[chain.NotReadyError]
	p := newPage(t, frostfedtest.WithFunds(func(name string, cfg *funds.Config) {
		if name == "alice" {
			cfg.Chain = failingNode{cfg.Chain.(*regtest.Chain), &failure}
			cfg.ChainPoll = 100 * time.Millisecond
		}
	}))
	p.cluster.Fund(100_000_000)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.")

	// This is what a node reports after two hours without a block.
	failure.Store(&chain.NotReadyError{Kind: chain.OldTip, Detail: "last block 107 is 2h1m0s old"})
	p.AwaitText("Your Bitcoin node is not ready", "Bitcoin node last block 107 is 2h1m0s old", outOfDate)
	p.CheckLayout("old-tip")

	failure.Store(&chain.NotReadyError{Kind: chain.Unreachable, Detail: "connection refused"})
	p.AwaitText("Your Bitcoin node is not ready", "frostfed doctor", "Bitcoin node failing", "spending on hold")
	p.WantNoText("Halted", unseenPauses)
	p.CheckLayout("own-bitcoin-node")
	p.reserveAddress("shop") // only needs the log
	p.confirm("Close")

	// The others pay without Alice, who still follows the log.
	p.approve(p.propose("bob", payout(t, "rent", 1_000_000)), "carol", "dave")
	p.cluster.AwaitBroadcast()
	_, err := p.cluster.Regtest().Mine(1, []byte{txscript.OP_TRUE})
	p.check("mine", err)

	p.logIn("bob", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Payout “rent”")
	p.AwaitText("Bitcoin node is down or out of sync, and one more failure will halt payouts",
		"The operator of alice must run frostfed doctor", "alice Bitcoin node unusable", "4 of 4 online")
	p.WantNoText(outOfDate)
	p.CheckLayout("other-bitcoin-node")

	failure.Store(nil)
	p.AwaitText("Healthy.")
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.", "Payout “rent”")
	p.WantNoText(outOfDate)
}

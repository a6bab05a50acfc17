package dashboard

import (
	"context"
	"fmt"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/opaque"
	internalfunds "github.com/frostfed/frostfed/internal/funds"
	"github.com/frostfed/frostfed/internal/testutil/kit"
)

func TestPoolSectionShowsADispute(t *testing.T) {
	p, _ := newPoolPage(t)
	p.mineReward()
	p.AwaitText("Provisional 50.00000000")
	p.WantNoText("disputed")
	bob := internalfunds.Of(opaque.Unwrap(p.cluster.Member("bob"))).Pool()
	var rewards []internalfunds.Reward
	kit.Eventually(t, "bob has the reward's table", func(ctx context.Context) (err error) {
		rewards, err = bob.Rewards(ctx)
		if err == nil && (len(rewards) == 0 || rewards[0].Revision == 0) {
			err = fmt.Errorf("the rewards are %v", rewards)
		}
		return err
	})

	p.check("vote to remove the table", bob.Correct(t.Context(), rewards[0].OutPoint, nil))
	for range 5 {
		p.mineReward()
	}

	p.AwaitText("Provisional 300.00000000", "A reward is disputed", "Disputed by bob", "For removing the table: bob.")
	p.WantNoText("Your vote")

	correction := &pb.CorrectRewardRequest{
		Name:             "rewards/" + rewards[0].OutPoint.String(),
		BalanceTableRows: []*pb.BalanceTableRow{{Miner: address(t, 5), AmountSat: int64(rewards[0].Value)}},
	}
	_, err := p.cluster.Server("alice").Client().CorrectReward(t.Context(), correction)
	p.check("vote for another table", err)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_APPROVE)
	p.AwaitText("For table ", "Your vote to correct it stands.")
	p.WantNoText("Withdraw vote")

	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Withdraw vote")
	p.CheckLayout("pool-disputed")
	p.Click("Withdraw vote")
	p.CheckLayout("pool-withdraw-vote")
	p.confirm("Withdraw vote")
	p.await(`!/Your vote|For table/.test(document.querySelector('#pool').innerText)`)
	p.AwaitText("Disputed by bob.")
}

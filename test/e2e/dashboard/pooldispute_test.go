package dashboard

import (
	"context"
	"fmt"
	"testing"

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

	p.AwaitText("Provisional 300.00000000", "A reward is disputed", "Disputed by bob")
	p.CheckLayout("pool-disputed")
}

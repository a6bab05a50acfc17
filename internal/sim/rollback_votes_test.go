package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestLostVotesApproveNothingElse checks rule replica-4 after a rollback of all members. The lost entries only approved
// harmless notices. A faulty leader reuses their numbers for payouts to itself, and replays the honest members' votes.
func TestLostVotesApproveNothingElse(t *testing.T) {
	needMockCrypto(t)
	lost, w := newBranch(t), newBranch(t)
	start := lost.Entries()
	for range 6 {
		lost.Post(lost.Members()[0], 10)
		lost.Run(5 * Second)
	}
	notices := lost.proposals[len(w.proposals):][:3]

	members := w.Members()
	faulty := members[0]
	rejoinAndForce(w, members)

	loot := []bitcoin.Payee{{Script: market.Script("thief"), Amount: BTC / 20}}
	var forged []command
	w.Corrupt(faulty, Tactic{Name: "replay lost votes", propose: func(a *agent, honest []command) []command {
		if forged != nil {
			return honest
		}

		own := command{Seq: w.ledger.lastCommands[faulty].Seq + 1}
		for _, notice := range notices {
			list := must.Get(bitcoin.NewPayoutList(bitcoin.Regtest, fmt.Sprint("loot ", notice.ID), loot))
			body := must.Get(treasury.PayoutProposal(list, nil, false))
			own.Ops = append(own.Ops, openOp(treasury.Name, body))
			own.Ops = append(own.Ops, approvalOp(replica.OpYes, notice.ID, treasury.Name, body))
		}
		own.Signature = a.sign(own.preimage(w.Committee().ID))

		forged = []command{own}
		for _, e := range lost.ledger.entries[start:] {
			forged = append(forged, filter(e.commands, func(cmd command) bool {
				return cmd.Author != 0 && cmd.Seq == w.ledger.lastCommands[members[cmd.Author]].Seq+1
			})...)
		}
		return forged
	}})

	ended := collect[replica.Ended](w, members[1])

	// The faulty member keeps the log moving until it is the leader.
	for i := 0; i < 60 && forged == nil; i++ {
		faulty.try(func() (replica.Ticket, error) {
			return faulty.Core.Replica.Submit(faulty.Now(), membership.Name, []byte{0})
		})
		w.Run(Second)
	}
	w.Run(Minute)

	if len(forged) < w.Committee().Threshold() {
		t.Fatalf("the attack used %d commands, want a quorum", len(forged))
	}
	payouts := members[1].Core.Replica.Proposals()
	for _, e := range *ended {
		payouts = append(payouts, e.Proposal)
	}
	for _, notice := range notices {
		payout := xslices.Find(payouts, func(p replica.Proposal) bool { return p.ID == notice.ID })
		if !slices.Equal(payout.Yes, []module.MemberID{faulty.ID}) {
			t.Errorf("payout %d has %d yes votes, want the thief's and no replayed ones", notice.ID, len(payout.Yes))
		}
	}
}

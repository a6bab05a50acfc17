package commands

import (
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/level"
)

func TestPoolIsOnlyCalledClosedOnceTheVoteHasPassed(t *testing.T) {
	t.Parallel()
	cases := map[pb.Proposal_State]string{
		pb.Proposal_STATE_OPEN:     `have the other operators run .*\n\z`,
		pb.Proposal_STATE_APPROVED: "^The pool is closed",
	}
	for state, want := range cases {
		p := &pb.Proposal{Name: "proposals/4", State: state}
		member := responses{"Approve": p, "GetProposal": p}

		o := member.execute(t, "", "pool close --yes")

		outcome{args: o.args, code: o.code, stdout: o.stdout}.want(t, 0, want)
	}
}

func TestPoolAddressSaysThatThePoolIsClosed(t *testing.T) {
	t.Parallel()
	for _, isClosed := range []bool{false, true} {
		member := responses{"GetPool": &pb.Pool{Address: "bcrt1pool", Closing: isClosed}, "GetStatus": new(pb.Status)}

		o := member.execute(t, "", "pool address")

		if o.stdout != "bcrt1pool\n" || strings.Contains(o.stderr, "the pool is closed") != isClosed {
			t.Errorf("got %q and %q, want the address, and a warning: %t", o.stdout, o.stderr, isClosed)
		}
	}
}

// A cancellation's fee comes out of a reward, which then holds less than its coinbase paid.
func TestDashboardGivesOneTotalForUndecidedRewards(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	s := &stateTable{t: t, alice: new(pb.MemberRef), bob: new(pb.MemberRef)}
	s.pool.NextPayday = new(pb.NextPayday)
	s.pool.UndecidedSat = 99_999_663
	s.rewards.Rewards = []*pb.Reward{{State: pb.Reward_STATE_UNDECIDED, ValueSat: 100_000_000, Revision: 2}}
	b := browser.New(t)

	b.Open(s.member().serveDashboard(t))

	b.AwaitText("A reward is undecided")
	b.WantNoText("Paydays can’t pay 1.00000000 BTC", "each member’s answer")
	b.AwaitText("Paydays can’t pay 0.99999663 BTC")
}

func TestHaltedDashboardDoesNotCallAPaydayUnpaid(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	s := &stateTable{t: t, alice: new(pb.MemberRef), bob: new(pb.MemberRef)}
	s.pool.NextPayday = new(pb.NextPayday)
	s.pool.RecentPaydays = []*pb.RecentPayday{{Proposal: "proposals/1", State: pb.RecentPayday_STATE_PAYING, Height: 9}}
	member := s.member()
	member["GetStatus"].(*pb.Status).StaleWarning = "too few members are online"
	b := browser.New(t)

	b.Open(member.serveDashboard(t))

	b.AwaitText("Its first transaction has confirmed")
	b.WantNoText("come next")
	b.AwaitText("the miners may have been paid since")
}

func TestDashboardSaysThatACanceledPaydayWaitsForItsReplacement(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	s := &stateTable{t: t, alice: new(pb.MemberRef), bob: new(pb.MemberRef)}
	s.pool.NextPayday = new(pb.NextPayday)
	s.pool.RecentPaydays = []*pb.RecentPayday{
		{Proposal: "proposals/2", State: pb.RecentPayday_STATE_PAYING, Payment: "payments/3"},
	}
	s.payments.Payments = []*pb.Payment{{
		Name: "payments/3", Account: "pool", Cancellation: pb.Cancellation_CANCELLATION_PENDING,
		Wait: &pb.Wait{Reason: pb.Wait_REASON_UNCONFIRMED, EndingEvent: "its transaction confirms"},
	}}
	b := browser.New(t)

	b.Open(s.member().serveDashboard(t))

	b.AwaitText("The replacement is waiting until its transaction confirms")
}

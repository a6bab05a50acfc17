package e2e_test

import (
	"slices"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// TestEarningsMatchTheChain follows two miners through an orphaned block, a correction, a canceled payday, a fee bump
// and a restart, and then checks every member's history against the blocks.
func TestEarningsMatchTheChain(t *testing.T) {
	const btc = 100_000_000
	w := newWorld(newMarket(t), 2, frostfedtest.WithPool(poolTerms))
	api := rpctest.Federation{Cluster: w.Cluster}
	ann, ben := w.outsider("ann"), w.outsider("ben")
	p := newMiners(w, map[string]uint64{ann: 4, ben: 1})

	// wantActivity waits until all members list these amounts for a miner, newest first, and returns the list.
	wantActivity := func(miner string, want ...*pb.MinerActivity) (got []*pb.MinerActivity) {
		t.Helper()
		isSame := func(a, b *pb.MinerActivity) bool {
			return a.Kind == b.Kind && a.GetAmountSat() == b.GetAmountSat() && a.GetUnknown() == b.GetUnknown()
		}
		for _, name := range w.Names() {
			got = rpctest.Until(t, api.Client(name).GetMiner, &pb.GetMinerRequest{Name: "miners/" + miner},
				func(m *pb.Miner) bool { return slices.EqualFunc(m.Activity, want, isSame) }).Activity
		}
		return got
	}
	known := func(kind pb.MinerActivity_Kind, sat int64) *pb.MinerActivity {
		return &pb.MinerActivity{Kind: kind, Amount: &pb.MinerActivity_AmountSat{AmountSat: sat}}
	}
	credit := func(sat int64) *pb.MinerActivity { return known(pb.MinerActivity_KIND_CREDIT, sat) }

	p.findBlock()
	wantActivity(ann, credit(40*btc))
	w.reorganize(1)
	orphaned := known(pb.MinerActivity_KIND_ORPHANED, 40*btc)
	wantActivity(ann, orphaned)

	p.findBlock()
	reward := "rewards/" + wantActivity(ann, credit(40*btc), orphaned)[0].Txid + ":0"
	w.Mine(coinbaseMaturity - 1)
	w.awaitPayments(1)
	fanOut := rpctest.Call(t, api.Client("member1").GetPool, new(pb.GetPoolRequest)).RecentPaydays[0].Payment
	cancel := &pb.Proposal{Change: &pb.Proposal_Cancel_{Cancel: &pb.Proposal_Cancel{Target: fanOut}}}
	cancel = rpctest.Call(t, api.Client("member1").CreateProposal, &pb.CreateProposalRequest{Proposal: cancel})
	api.Vote(t, cancel, pb.Vote_VOTE_YES, w.Names()...)
	undecided := &pb.MinerActivity_Unknown_{Unknown: pb.MinerActivity_UNKNOWN_UNDECIDED}
	wantActivity(ann, &pb.MinerActivity{Kind: pb.MinerActivity_KIND_CREDIT, Amount: undecided}, orphaned)
	w.confirmNext(funds.EntryCancellation, 1)

	rows := []*pb.BalanceTableRow{{Miner: ann, AmountSat: 30 * btc}, {Miner: ben, AmountSat: 20 * btc}}
	for _, name := range w.Names() {
		rpctest.Call(t, api.Client(name).CorrectReward, &pb.CorrectRewardRequest{Name: reward, BalanceTableRows: rows})
	}
	wantActivity(ann, credit(30*btc), orphaned)

	next := rpctest.Call(t, api.Client("member1").GetPool, new(pb.GetPoolRequest)).NextPayday
	w.Mine(int(next.Height) - int(w.height()))
	w.confirmNext(funds.EntryPaydayPreparation, 2)
	first := w.awaitPayments(1)[0]
	w.price = 1000
	w.Mine(wallet.BumpAge)
	w.price = 0
	batch := w.confirmNext(funds.EntryPayday, 1)
	if batch.TxHash() == first.TxHash() {
		t.Fatal("the batch's fee wasn't bumped")
	}

	w.Mine(coinbaseMaturity + 1) // so that the replicated state forgets both rewards
	for _, name := range w.Names() {
		w.Restart(name)
	}
	paid := func(miner string) *pb.MinerActivity {
		return known(pb.MinerActivity_KIND_PAYDAY, int64(w.received(miner)))
	}
	wantActivity(ben, paid(ben), credit(20*btc), known(pb.MinerActivity_KIND_ORPHANED, 10*btc))
	if txid := wantActivity(ann, paid(ann), credit(30*btc), orphaned)[0].Txid; txid != batch.TxHash().String() {
		t.Errorf("ann was paid by %v, want %v", txid, batch.TxHash())
	}
}

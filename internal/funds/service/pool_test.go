package service_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

func (b *bank) testPool(t *testing.T) {
	// The first coinbase pays half to a third party, which contradicts the weights.
	pooled := rpctest.Until(t, b.one.GetPool, new(pb.GetPoolRequest),
		func(p *pb.Pool) bool { return p.StatementId != "" })
	own, err := bitcoin.ParseAddress(bitcoin.Regtest, pooled.Address)
	must.Succeed(t, "parse the pool's address", err)
	block, err := b.Regtest().MinePaying(func(value int64) []*wire.TxOut {
		return []*wire.TxOut{wire.NewTxOut(40_000_000, own), wire.NewTxOut(value-40_000_000, script("thief"))}
	})
	must.Succeed(t, "mine a reward", err)
	b.Sync()
	reward := rpctest.Until(t, b.one.ListRewards, &pb.ListRewardsRequest{Filter: "block_hash = " + block.String()},
		func(r *pb.ListRewardsResponse) bool {
			return len(r.Rewards) == 1 && len(r.Rewards[0].Reports) == 2
		}).Rewards[0]
	isUndecided := reward.State == pb.Reward_STATE_UNDECIDED
	if !isUndecided || reward.OwnProblem == "" || reward.Reports[1].Problem != pb.Reward_PROBLEM_MISMATCH {
		t.Fatalf("the reward = {%v}, want a mismatch", reward)
	}
	ben := &pb.GetMinerRequest{Name: "miners/" + address("ben") + "_rig2"}
	rpctest.RefuseInvalid(t, b.one.GetMiner, &pb.GetMinerRequest{Name: "miners/ben"})
	history := rpctest.Call(t, b.one.GetPool, new(pb.GetPoolRequest)).History
	if history.StartHeight != 0 || history.Height != reward.Height || history.BlockTime == nil {
		t.Errorf("the history = {%v}, want it complete and dated at block %d", history, reward.Height)
	}

	// Ben's payment in the coinbase is listed as unknown until the history has fetched the block.
	getBen := func() *pb.Miner {
		return rpctest.Until(t, b.one.GetMiner, ben, func(m *pb.Miner) bool { return len(m.Activity) == 1 })
	}
	credit := &pb.MinerActivity{
		Kind:      pb.MinerActivity_KIND_CREDIT,
		Amount:    &pb.MinerActivity_Unknown_{Unknown: pb.MinerActivity_UNKNOWN_UNDECIDED},
		Txid:      strings.TrimSuffix(strings.TrimPrefix(reward.Name, "rewards/"), ":0"),
		Height:    reward.Height,
		BlockTime: history.BlockTime,
	}
	rpctest.WantEqual(t, "ben", getBen(), &pb.Miner{
		Name:         ben.Name,
		UndecidedSat: 40_000_000,
		NextPayday:   rpctest.Call(t, b.one.GetPool, new(pb.GetPoolRequest)).NextPayday,
		Activity:     []*pb.MinerActivity{credit},
		History:      history,
	})

	correct := func(rows ...*pb.BalanceTableRow) *pb.CorrectRewardRequest {
		return &pb.CorrectRewardRequest{Name: reward.Name, BalanceTableRows: rows}
	}
	rpctest.RefuseInvalid(t, b.one.CorrectReward, correct())
	rpctest.RefuseInvalid(t, b.one.CorrectReward, correct(&pb.BalanceTableRow{Miner: address("ben"), AmountSat: 1}))
	rpctest.RefuseInvalid(t, b.one.CorrectReward, correct(&pb.BalanceTableRow{Miner: "ben", AmountSat: 40_000_000}))
	rpctest.RefuseNotFound(t, b.one.ListBalanceTableRows,
		&pb.ListBalanceTableRowsRequest{Parent: "rewards/" + wire.OutPoint{}.String()})
	weighed := rpctest.Call(t, b.one.ListBalanceTableRows,
		&pb.ListBalanceTableRowsRequest{Parent: reward.Name, Mismatched: true}).BalanceTableRows
	atBoth(t, b, (*client.Client).CorrectReward, correct(weighed...))
	b.CatchUp(t, b.Names()[0]) // Only the last voter waits for the decision.
	first := rpctest.Call(t, b.one.ListBalanceTableRows,
		&pb.ListBalanceTableRowsRequest{Parent: reward.Name, PageSize: 1})
	rpctest.WantEqual(t, "the first row", first.BalanceTableRows[0], weighed[0])

	// The member keeps a listing's table, which must not be used for another parent, or after a correction.
	rpctest.RefuseNotFound(t, b.one.ListBalanceTableRows,
		&pb.ListBalanceTableRowsRequest{Parent: "rewards/" + wire.OutPoint{}.String(), PageToken: first.NextPageToken})
	second := rpctest.Call(t, b.one.ListBalanceTableRows,
		&pb.ListBalanceTableRowsRequest{Parent: reward.Name, PageSize: 1, PageToken: first.NextPageToken})
	rpctest.WantEqual(t, "the second row", second.BalanceTableRows[0], weighed[1])
	rpctest.Call(t, b.one.ListBalanceTableRows, &pb.ListBalanceTableRowsRequest{Parent: reward.Name, PageSize: 1})

	byID := &pb.ListBalanceTableRowsRequest{Parent: reward.Name, BalanceTableId: "00"}
	rpctest.RefuseInvalid(t, b.one.ListBalanceTableRows, byID)
	byID.BalanceTableId = strings.Repeat("11", 32)
	rpctest.RefuseNotFound(t, b.one.ListBalanceTableRows, byID)

	// A vote that was withdrawn doesn't count.
	removal := &pb.CorrectRewardRequest{Name: reward.Name, RemoveBalanceTable: true}
	for _, name := range b.Names() {
		rpctest.Call(t, b.Client(name).CorrectReward, removal)
		rpctest.Call(t, b.Client(name).WithdrawCorrection, &pb.WithdrawCorrectionRequest{Name: reward.Name})
		b.CatchUp(t, name)
		b.CatchUp(t, name) // the first probe can be in a command that was signed before the withdrawal
	}
	got := rpctest.Call(t, b.one.ListRewards,
		&pb.ListRewardsRequest{Filter: "block_hash = " + block.String()}).Rewards[0]
	if got.State != pb.Reward_STATE_PROVISIONAL || got.Revision != 1 {
		t.Fatalf("the reward = {%v}, want its first table", got)
	}
	atBoth(t, b, (*client.Client).CorrectReward, correct(
		&pb.BalanceTableRow{Miner: address("ben") + ".rig1", AmountSat: 5_000_000},
		&pb.BalanceTableRow{Miner: address("ann"), AmountSat: 25_000_000},
		&pb.BalanceTableRow{Miner: address("ben") + " ", AmountSat: 10_000_000},
	))
	b.CatchUp(t, b.Names()[0])
	credit.Amount = &pb.MinerActivity_AmountSat{AmountSat: 15_000_000}
	credit.Provisional = true
	rpctest.WantEqual(t, "ben", getBen(), &pb.Miner{
		Name:           ben.Name,
		ProvisionalSat: 15_000_000,
		NextPayday: &pb.NextPayday{
			State:   pb.NextPayday_STATE_SCHEDULED,
			Height:  reward.Height + 99,
			Summary: fmt.Sprintf("block %d or later", reward.Height+99),
		},
		Activity: []*pb.MinerActivity{credit},
		History:  history,
	})
	rpctest.RefuseInvalid(t, b.one.ListBalanceTableRows,
		&pb.ListBalanceTableRowsRequest{Parent: reward.Name, PageToken: first.NextPageToken})
	utxos := rpctest.Call(t, b.one.ListPoolUtxos,
		&pb.ListPoolUtxosRequest{Filter: "state = STATE_PROVISIONAL"}).PoolUtxos
	if len(utxos) != 1 || utxos[0].Reward != reward.Name {
		t.Fatalf("ListPoolUtxos = %v, want the UTXO of %s", utxos, reward.Name)
	}
	rows := rpctest.Call(t, b.one.ListBalanceTableRows,
		&pb.ListBalanceTableRowsRequest{Parent: utxos[0].Name}).BalanceTableRows
	if len(rows) != 2 {
		t.Errorf("the rows of the UTXO = %v, want ann and ben", rows)
	}

	rpctest.Call(t, b.one.Pause, new(pb.PauseRequest)) // so that the payday stays open
	b.Mine(100)
	b.AwaitBroadcast() // A corrected reward is renewed first, which invalidates any earlier payday proposal.
	b.wantPoolAccount(t)
	b.Mine(1)
	amount := 40_000_000 - b.entries(t, "kind = KIND_RENEWAL")[0].FeeSat
	pooled = rpctest.Until(t, b.one.GetPool, new(pb.GetPoolRequest),
		func(p *pb.Pool) bool { return p.PaydayProposal != "" })
	proposal := rpctest.Call(t, b.one.GetProposal, &pb.GetProposalRequest{Name: pooled.PaydayProposal})
	payees := rpctest.Call(t, b.one.ListBalanceTableRows,
		&pb.ListBalanceTableRowsRequest{Parent: proposal.Name, Filter: "miner = " + address("ben")})
	d := proposal.GetPayday()
	if d.GetPayeeCount() != 2 || d.GetAmountSat() != amount || len(payees.BalanceTableRows) != 1 {
		t.Errorf("the payday = {%v} with the rows {%v}, want it to pay ann and ben", proposal, payees)
	}
	rpctest.Call(t, b.one.Resume, new(pb.ResumeRequest))
	for len(b.entries(t, "kind = KIND_PAYDAY")) == 0 {
		b.AwaitBroadcast()
		b.Mine(1)
	}
	rpctest.RefuseNotFound(t, b.one.CorrectReward, removal)
}

// wantPoolAccount checks that the API calls the pool's account "pool", in both requests and responses. The pool must
// have a UTXO and an unconfirmed payment.
func (b *bank) wantPoolAccount(t *testing.T) {
	t.Helper()
	var names []string
	for _, a := range b.balance(t).Accounts {
		names = append(names, a.Account)
	}
	if want := []string{"bonds", "pool", "treasury"}; !slices.Equal(names, want) {
		t.Errorf("GetBalance has the accounts %q, want %q", names, want)
	}

	payments := rpctest.Call(t, b.one.ListPayments, &pb.ListPaymentsRequest{Filter: "account = pool"})
	utxos := rpctest.Call(t, b.one.ListUtxos, &pb.ListUtxosRequest{Account: "pool"})
	counts := map[string]int{
		"ListLedgerEntries": len(b.entries(t, "account = pool")),
		"ListPayments":      len(payments.Payments),
		"ListUtxos":         len(utxos.Utxos),
	}
	for method, count := range counts {
		if count == 0 {
			t.Errorf("%s returned nothing for the pool's account", method)
		}
	}
}

package service_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

// A shop is a bank with neither bonds nor a pool, whose Bitcoin nodes can be made to refuse all transactions.
type shop struct {
	bank
	isRefusing atomic.Bool
}

// A refusingNode refuses transactions while a flag is set.
type refusingNode struct {
	chain.Backend
	isRefusing *atomic.Bool
}

func (n refusingNode) Submit(ctx context.Context, tx *wire.MsgTx) error {
	if n.isRefusing.Load() {
		return chain.Rejection("mempool min fee not met")
	}
	return n.Backend.Submit(ctx, tx)
}

// TestAccounting checks what an accounting application relies on. Its steps share one federation and build on each
// other. After each step, the ledger stream alone must account for the balance.
func TestAccounting(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	s := new(shop)
	s.Cluster = frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin(),
		frostfedtest.WithFunds(func(_ string, cfg *funds.Config) {
			cfg.Chain = refusingNode{cfg.Chain, &s.isRefusing}
			cfg.ChainPoll = 20 * time.Millisecond
			cfg.Limits = funds.Limits{Payee: 3_000_000, Daily: 100_000_000}
		}))
	s.one = s.Client("member1")
	s.two = s.Client("member2")
	s.sums = make(map[string]int64)
	s.Fund(2_000_000)

	steps := []struct {
		name string
		run  func(*testing.T)
	}{
		{"checking an order changes nothing", s.testCheck},
		{"two orders with one ID show their differing rows", s.testConflict},
		{"the node's refusal is shown, and a fee bump gives the payout a new txid", s.testRefusal},
		{"equal deposits in one transaction differ, and change is not income", s.testOwnAddresses},
		{"reorganizations are reversed in the stream", s.testReorganizations},
		{"addresses and payouts are created once across a restart", s.testRestart},
		{"lists are filtered and reversed", s.testLists},
		{"one call credits 600 deposits, and another takes them back", s.testDepositFeed},
	}
	for _, step := range steps {
		passed := t.Run(step.name, func(t *testing.T) {
			step.run(t)
			s.wantStreamBalanced(t)
		})
		if !passed {
			return
		}
	}
}

// wantStreamBalanced reconnects to the stream after the last entry that it has seen, as a client would.
func (s *shop) wantStreamBalanced(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(rpctest.Context(t))
	defer cancel()
	entries, err := s.one.StreamLedger(ctx, &pb.StreamLedgerRequest{AfterNumber: s.last})
	must.Succeed(t, "StreamLedger", err)
	for isCaughtUp := false; !isCaughtUp && entries.Receive(); isCaughtUp = entries.Msg().CaughtUp {
		for _, e := range entries.Msg().LedgerEntries {
			s.last++
			if e.Number != s.last {
				t.Fatalf("the stream has {%v}, want entry %d", e, s.last)
			}
			s.sums[e.Account] += e.InSat - e.OutSat - e.FeeSat
		}
	}
	must.Succeed(t, "read the ledger stream", entries.Err())
	for _, a := range s.balance(t).Accounts {
		if s.sums[a.Account] != a.ValueSat {
			t.Errorf("%s has %d sat according to the stream, want its balance of %d",
				a.Account, s.sums[a.Account], a.ValueSat)
		}
	}
}

func (s *shop) check(t *testing.T, id string, order *pb.PayoutOrder) *pb.CheckPayoutResponse {
	t.Helper()
	return rpctest.Call(t, s.one.CheckPayout, &pb.CheckPayoutRequest{PayoutId: id, Order: order})
}

func (s *shop) testCheck(t *testing.T) {
	covered := s.check(t, "a", pay("ann", 100_000))
	if covered.AmountSat != 100_000 || covered.FeeSat < 100 || covered.MissingSat != 0 || covered.Refusal != "" {
		t.Errorf("CheckPayout of a covered order = {%v}, want its amount and a fee", covered)
	}
	if got := s.check(t, "a", pay("ann", 2_500_000)); got.MissingSat <= 500_000 || got.Refusal != "" {
		t.Errorf("CheckPayout beyond the balance = {%v}, want 500000 sat and the fee missing", got)
	}
	if got := s.check(t, "a", pay("ann", 3_000_001)); got.RefusalInfo.GetReason() != pb.ErrorInfo_REASON_PAYEE_LIMIT {
		t.Errorf("CheckPayout beyond the limit = {%v}, want REASON_PAYEE_LIMIT", got)
	}
	rpctest.RefuseInvalid(t, s.one.CheckPayout, &pb.CheckPayoutRequest{PayoutId: "a", Order: pay("ann", 1)})
	rpctest.WantEqual(t, "the proposals", rpctest.Call(t, s.one.ListProposals, new(pb.ListProposalsRequest)),
		new(pb.ListProposalsResponse))
}

func (s *shop) testConflict(t *testing.T) {
	same := pay("ann", 10_000).Payees[0]
	mine := &pb.PayoutOrder{Payees: append(pay("ben", 20_000).Payees, same)}
	theirs := &pb.PayoutOrder{Payees: append(pay("ben", 21_000).Payees, same), Context: []byte("v2")}
	first := rpctest.Call(t, s.one.Approve, payoutProposal("week 1", mine))
	second := rpctest.Call(t, s.two.Approve, payoutProposal("week 1", theirs))
	s.CatchUp(t, "member1")
	rpctest.WantInbox(t, s.one, second)

	want := &pb.OrderConflict{
		Other:       second.Name,
		OtherAuthor: second.Author,
		RowCount:    1,
		Description: "1 row differs; the contexts differ",
		Rows:        []*pb.OrderConflict_Row{{Address: address("ben"), AmountSat: 20_000, OtherAmountSat: 21_000}},
	}
	checked := s.check(t, "week 1", mine)
	for what, got := range map[string][]*pb.OrderConflict{
		"GetProposal": rpctest.Call(t, s.one.GetProposal, &pb.GetProposalRequest{Name: first.Name}).Conflicts,
		"ListProposals": rpctest.Call(t, s.one.ListProposals,
			&pb.ListProposalsRequest{PageSize: 1}).Proposals[0].Conflicts,
		"CheckPayout": checked.Conflicts,
	} {
		rpctest.WantEqual(t, "the conflicts of "+what,
			&pb.Proposal{Conflicts: got}, &pb.Proposal{Conflicts: []*pb.OrderConflict{want}})
	}
	if checked.Proposal != first.Name {
		t.Errorf("CheckPayout names the equal proposal %q, want %q", checked.Proposal, first.Name)
	}

	rpctest.Call(t, s.two.WithdrawProposal, &pb.WithdrawProposalRequest{Name: second.Name})
	s.Vote(t, first, pb.Vote_VOTE_YES, "member2")
	s.awaitPayout(t, "week 1", pb.Payout_STATE_PAYING)
	if got := s.check(t, "week 1", mine); got.Payout.GetName() != "payouts/week 1" || got.Refusal != "" {
		t.Errorf("CheckPayout of the accepted order = {%v}, want the payout", got)
	}
	got := s.check(t, "week 1", theirs)
	if got.RefusalInfo.GetReason() != pb.ErrorInfo_REASON_PAYOUT_NEEDS_REVIEW || len(got.Conflicts) != 1 ||
		got.Conflicts[0].RowCount != 1 {
		t.Errorf("CheckPayout of the other order = {%v}, want a refusal with the differing row", got)
	}
	s.AwaitBroadcast()
	s.Mine(1)
}

func (s *shop) testRefusal(t *testing.T) {
	s.isRefusing.Store(true)
	atBoth(t, &s.bank, (*client.Client).Approve, payout("cheap", pay("ann", 50_000)))
	refused := rpctest.Until(t, s.one.GetPayout, &pb.GetPayoutRequest{Name: "payouts/cheap"}, func(p *pb.Payout) bool {
		return len(p.Parts) == 1 && p.Parts[0].NodeAnswer != nil
	})
	part := refused.Parts[0]
	if !strings.Contains(part.NodeAnswer.Refusal, "min fee") || part.NodeAnswer.AcceptedTxid != "" ||
		!strings.Contains(refused.Waits[0].EndingEvent, "min fee") {
		t.Errorf("the payout = {%v}, want the node's refusal in its part and in its wait", refused)
	}

	s.isRefusing.Store(false)
	bump := &pb.Proposal_BumpFee{Payment: part.Payment}
	change := &pb.Proposal{Change: &pb.Proposal_BumpFee_{BumpFee: bump}}
	rpctest.RefuseInvalid(t, s.one.Approve, &pb.ApproveRequest{Proposal: change}) // 0 doesn't select a default
	bump.FeeRateSatPerKvb = 30_000
	s.approve(t, change)
	txid := s.AwaitBroadcast()[0].TxID()
	s.Mine(1)
	if got := s.awaitPayout(t, "cheap", pb.Payout_STATE_CONFIRMED).Parts[0].Txid; got != txid || got == part.Txid {
		t.Errorf("the confirmed txid = %s, want %s in place of %s", got, txid, part.Txid)
	}
}

func invoice(id string) *pb.CreateReceivingAddressRequest {
	return &pb.CreateReceivingAddressRequest{RequestId: id, ReceivingAddress: &pb.ReceivingAddress{Label: "twins"}}
}

func (s *shop) testOwnAddresses(t *testing.T) {
	order := new(pb.PayoutOrder)
	for _, id := range []string{"first", "second"} {
		a := rpctest.Call(t, s.one.CreateReceivingAddress, invoice(id))
		order.Payees = append(order.Payees, &pb.Payee{Address: a.Address, AmountSat: 25_000})
	}
	atBoth(t, &s.bank, (*client.Client).Approve, payout("twins", order))
	txid := s.AwaitBroadcast()[0].TxID()
	s.Mine(1)
	var in, out int64
	for _, e := range s.entries(t, "txid = "+txid) {
		in, out = in+e.InSat, out+e.OutSat
	}
	deposits := s.entries(t, "label = twins AND kind = KIND_DEPOSIT")
	if in != 50_000 || out != 50_000 || len(deposits) != 2 || deposits[0].Address == deposits[1].Address {
		t.Fatalf("the transaction has %d sat in and %d out, with the deposits %v; want 50000, and two addresses",
			in, out, deposits)
	}
	if got := s.entries(t, "address = "+deposits[1].Address); len(got) != 1 || got[0].Number != deposits[1].Number {
		t.Errorf("the entries of one address = %v, want {%v}", got, deposits[1])
	}
}

// testReorganizations removes blocks that contain a deposit and a payout, at several depths.
func (s *shop) testReorganizations(t *testing.T) {
	s.Send(rpctest.Call(t, s.one.CreateReceivingAddress, new(pb.CreateReceivingAddressRequest)).Address, 70_000)
	atBoth(t, &s.bank, (*client.Client).Approve, payout("shaky", pay("ann", 40_000)))
	s.AwaitBroadcast()
	first := s.Mine(1)[0]
	block, err := s.Regtest().Block(t.Context(), first)
	must.Succeed(t, "read the block", err)
	for depth := 1; depth <= 3; depth++ {
		s.wantStreamBalanced(t)
		confirmed := s.sums["treasury"]
		must.Succeed(t, "remove the block", s.Regtest().Invalidate(first))
		for range depth + 1 {
			_, err := s.Regtest().MineTxs(script(fmt.Sprint("rival ", depth)))
			must.Succeed(t, "mine an empty block", err)
		}
		s.Sync()
		s.wantStreamBalanced(t)
		if s.sums["treasury"] == confirmed {
			t.Fatalf("the stream still shows %d sat after the reorganization", confirmed)
		}

		_, err := s.Regtest().MineTxs(script("miner"), block.Transactions[1:]...)
		must.Succeed(t, "mine the transactions again", err)
		tip, err := s.Regtest().Tip(t.Context())
		must.Succeed(t, "read the tip", err)
		first = tip.Hash
		for range depth {
			_, err := s.Regtest().MineTxs(script("miner"))
			must.Succeed(t, "mine an empty block", err)
		}
		s.Sync()
		s.wantStreamBalanced(t)
		if s.sums["treasury"] != confirmed {
			t.Fatalf("the stream shows %d sat after the second confirmation, want %d", s.sums["treasury"], confirmed)
		}
	}
	if got := s.entries(t, "reversal = true"); len(got) != 6 {
		t.Errorf("reversals = %v, want three of the deposit and three of the payout", got)
	}
}

func (s *shop) testDepositFeed(t *testing.T) {
	s.Mine(6)
	cursor := rpctest.Call(t, s.one.PollDeposits, new(pb.PollDepositsRequest)).FeedCursor
	to := rpctest.Call(t, s.one.CreateReceivingAddress, invoice("many")).Address
	payee := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, to))
	tx := wire.NewMsgTx(2)
	coin := s.Send(must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, anyoneCanSpend)), 1_000_000)
	tx.AddTxIn(wire.NewTxIn(&coin, nil, wire.TxWitness{{txscript.OP_TRUE}}))
	for range 600 {
		tx.AddTxOut(wire.NewTxOut(1_000, payee))
	}
	s.Mine(1)
	block := must.Get(s.Regtest().MineTxs(script("miner"), tx))
	s.Mine(5)

	page := rpctest.Call(t, s.two.PollDeposits, &pb.PollDepositsRequest{FeedCursor: cursor})
	if len(page.Credit) != 600 || page.More || page.Credit[599].Outpoint != tx.TxID()+":599" {
		t.Fatalf("PollDeposits credits %d deposits (more: %t), want all 600 by outpoint", len(page.Credit), page.More)
	}

	must.Succeed(t, "remove the block", s.Regtest().Invalidate(block))
	for range 7 {
		must.Get(s.Regtest().MineTxs(script("rival")))
	}
	s.Sync()
	page = rpctest.Call(t, s.one.PollDeposits, &pb.PollDepositsRequest{FeedCursor: page.FeedCursor})
	if len(page.Undo) != 600 || len(page.Credit) > 0 {
		t.Errorf("PollDeposits undoes %d deposits and credits %d, want 600 and 0", len(page.Undo), len(page.Credit))
	}
	rpctest.RefuseInvalid(t, s.one.PollDeposits, &pb.PollDepositsRequest{Cursor: -1})
}

// anyoneCanSpend pays to the witness script OP_TRUE.
var anyoneCanSpend = append([]byte{txscript.OP_0, txscript.OP_DATA_32}, chainhash.HashB([]byte{txscript.OP_TRUE})...)

func (s *shop) testRestart(t *testing.T) {
	reserved := rpctest.Call(t, s.one.CreateReceivingAddress, invoice("first"))
	paid := rpctest.Call(t, s.one.GetPayout, &pb.GetPayoutRequest{Name: "payouts/cheap"})
	s.Restart("member1")
	s.one = s.Client("member1")
	s.CatchUp(t, "member1")
	rpctest.WantEqual(t, "the repeated reservation", rpctest.Call(t, s.one.CreateReceivingAddress, invoice("first")),
		reserved)
	rpctest.WantEqual(t, "the repeated payout", rpctest.Call(t, s.one.Approve, payout("cheap", pay("ann", 50_000))),
		decided)
	rpctest.WantEqual(t, "the payout", rpctest.Call(t, s.one.GetPayout, &pb.GetPayoutRequest{Name: paid.Name}), paid)
}

func (s *shop) testLists(t *testing.T) {
	atBoth(t, &s.bank, (*client.Client).Approve, payout("unfunded", pay("ann", 3_000_000)))
	cancel := cancellation("payouts/unfunded")
	atBoth(t, &s.bank, (*client.Client).Approve, cancel)
	for filter, want := range map[string]string{
		"":                        "unfunded, shaky, twins, cheap, week 1",
		"ended = false":           "shaky, twins, cheap, week 1",
		"state = STATE_CONFIRMED": "shaky, twins, cheap, week 1",
		"state = STATE_CANCELED":  "unfunded",
	} {
		var got []string
		for request := (&pb.ListPayoutsRequest{Filter: filter, NewestFirst: true, PageSize: 2}); ; {
			page := rpctest.Call(t, s.one.ListPayouts, request)
			for _, p := range page.Payouts {
				got = append(got, strings.TrimPrefix(p.Name, "payouts/"))
			}
			request.PageToken = page.NextPageToken
			if request.PageToken == "" {
				break
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("the payouts with the filter %q = %q, want %s", filter, got, want)
		}
	}

	used := make(map[pb.Usage_Bound]int64)
	for _, u := range rpctest.Call(t, s.one.GetStatus, new(pb.GetStatusRequest)).Usage {
		used[u.Bound] = u.Used
	}
	_, hasUnknown := used[pb.Usage_BOUND_UNSPECIFIED]
	if hasUnknown || len(used) != len(pb.Usage_Bound_name)-1 || used[pb.Usage_BOUND_DAILY_SAT] < 170_000 {
		t.Errorf("usage = %v, want all bounds, and the payouts in the daily limit", used)
	}
}

// The conflicts between rival orders can be much larger than the orders themselves.
func TestConflictsCountTowardThePageSize(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	const rivals, grpcLimit = 100, 4 << 20
	api := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin()).Server("member1").Client()
	var want []string
	for i := range int64(rivals) {
		order := new(pb.PayoutOrder)
		for row := range 100 {
			order.Payees = append(order.Payees, pay(fmt.Sprint(row), 10_000+i).Payees...)
		}
		request := &pb.CreateProposalRequest{Proposal: payoutProposal("a", order).Proposal}
		want = append(want, rpctest.Call(t, api.CreateProposal, request).Name)
	}

	var got []string
	request := &pb.ListProposalsRequest{PageSize: rivals, Filter: "state = STATE_OPEN"}
	for {
		page := rpctest.Call(t, api.ListProposals, request)
		if size := proto.Size(page); size > grpcLimit {
			t.Errorf("a page has %d bytes, want at most %d", size, grpcLimit)
		}
		for _, p := range page.Proposals {
			got = append(got, p.Name)
			if len(p.Conflicts) == 0 || len(p.Preview.GetWarnings()) == 0 {
				t.Errorf("%s is listed without its conflicts or warnings", p.Name)
			}
		}
		if page.NextPageToken == "" {
			break
		}
		request.PageToken = page.NextPageToken
	}
	if !slices.Equal(got, want) {
		t.Errorf("the pages list %v, want %v", got, want)
	}
}

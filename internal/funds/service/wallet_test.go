package service_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/btcsuite/btcd/wire/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
)

func (b *bank) testAddresses(t *testing.T) {
	next := rpctest.Stream(t, b.one, "")
	reserve := func(id, label string) *pb.CreateReceivingAddressRequest {
		return &pb.CreateReceivingAddressRequest{RequestId: id, ReceivingAddress: &pb.ReceivingAddress{Label: label}}
	}

	a := rpctest.Call(t, b.one.CreateReceivingAddress, reserve("invoice 1", "carol"))
	rpctest.WantEqual(t, "the repeated reservation",
		rpctest.Call(t, b.one.CreateReceivingAddress, reserve("invoice 1", "carol")), a)
	if e := next(pb.Event_TYPE_ADDRESS_RESERVED); e.Resource != a.Name {
		t.Errorf("event = {%v}, want the resource %s", e, a.Name)
	}

	rpctest.RefuseInvalid(t, b.one.CreateReceivingAddress, reserve(strings.Repeat("x", 65), ""))
	rpctest.RefuseInvalid(t, b.one.CreateReceivingAddress, reserve("", strings.Repeat("x", 129)))

	other := rpctest.Call(t, b.two.CreateReceivingAddress, reserve("", "dave"))
	rpctest.WantEqual(t, "the same label at another member",
		rpctest.Call(t, b.one.CreateReceivingAddress, reserve("", "dave")), other)
	rpctest.WantEqual(t, "the address at member2", rpctest.Call(t, b.two.ListReceivingAddresses,
		&pb.ListReceivingAddressesRequest{Filter: "address = " + a.Address}),
		&pb.ListReceivingAddressesResponse{ReceivingAddresses: []*pb.ReceivingAddress{a}})

	rpctest.WantEqual(t, "the addresses with a label", rpctest.Call(t, b.two.ListReceivingAddresses,
		&pb.ListReceivingAddressesRequest{Filter: "label = dave", PageSize: 1}),
		&pb.ListReceivingAddressesResponse{ReceivingAddresses: []*pb.ReceivingAddress{other}})

	newest := &pb.ListReceivingAddressesRequest{NewestFirst: true, PageSize: 1}
	page := rpctest.Call(t, b.two.ListReceivingAddresses, newest)
	rpctest.WantEqual(t, "the newest address", page.ReceivingAddresses[0], other)
	rpctest.RefuseInvalid(t, b.two.ListReceivingAddresses,
		&pb.ListReceivingAddressesRequest{PageToken: page.NextPageToken})
	newest.PageToken = page.NextPageToken
	rpctest.WantEqual(t, "the page after the newest address", rpctest.Call(t, b.two.ListReceivingAddresses, newest),
		&pb.ListReceivingAddressesResponse{ReceivingAddresses: []*pb.ReceivingAddress{a}})

	deposit := b.Send(a.Address, 5_000_000)
	b.Mine(1)
	next(pb.Event_TYPE_LEDGER_CHANGED)
	if got := b.balance(t); got.ImmatureSat != 5_000_000 || got.SpendableSat != 0 {
		t.Errorf("balance after one block = {%v}, want 5000000 immature", got)
	}
	rpctest.WantValue(t, "the missing confirmations", b.balance(t).MissingConfirmationCount, 5)

	b.Mine(5)
	next(pb.Event_TYPE_BLOCKS_READ)
	unpaid := rpctest.Call(t, b.one.ListReceivingAddresses,
		&pb.ListReceivingAddressesRequest{Filter: "paid = false", PageSize: 1})
	rpctest.WantEqual(t, "the unpaid addresses", unpaid,
		&pb.ListReceivingAddressesResponse{ReceivingAddresses: []*pb.ReceivingAddress{other}})

	utxos := rpctest.Call(t, b.one.ListUtxos, &pb.ListUtxosRequest{Filter: "address = " + a.Address}).Utxos
	if len(utxos) != 1 || utxos[0].Outpoint != deposit.String() || utxos[0].Confirmations != 6 {
		t.Errorf("UTXOs = %v, want %v with 6 confirmations", utxos, deposit)
	}

	entries := b.entries(t, "label = carol")
	if len(entries) != 1 {
		t.Fatalf("the entries of the label = %v, want the deposit", entries)
	}
	rpctest.WantValue(t, "the entry's amount", entries[0].InSat, 5_000_000)
	rpctest.WantValue(t, "the entry's kind", entries[0].Kind, pb.LedgerEntry_KIND_DEPOSIT)
	rpctest.WantValue(t, "the entry's address", entries[0].Address, a.Address)
	if entries[0].BlockTime == nil {
		t.Errorf("the entry = {%v}, want the time of its block", entries[0])
	}

	s := rpctest.Until(t, b.one.GetWalletStatus, new(pb.GetWalletStatusRequest), func(s *pb.WalletStatus) bool {
		return s.Node.BlockHash == s.BlockHash
	})
	rpctest.WantValue(t, "the wallet's height", s.Height, b.balance(t).Height)
	rpctest.WantValue(t, "the hold", s.Hold, pb.WalletStatus_HOLD_NONE)
	if s.FeeRateSatPerKvb < 1000 {
		t.Errorf("the fee rate = %d, want at least 1000", s.FeeRateSatPerKvb)
	}
	if len(s.TreasuryKeys) != 1 || !s.TreasuryKeys[0].Current {
		t.Fatalf("the treasury keys = %v, want only a current one", s.TreasuryKeys)
	}
	if got := s.TreasuryKeys[0].PublicKey; !bytes.Equal(got, a.TreasuryKey) {
		t.Errorf("the treasury key = %x, want the address's key %x", got, a.TreasuryKey)
	}
}

func (b *bank) testBadOrders(t *testing.T) {
	before := rpctest.Call(t, b.one.ListProposals, new(pb.ListProposalsRequest))
	good := pay("ann", 10_000).Payees[0]
	badOrders := []*pb.PayoutOrder{
		nil,
		pay("ann", 1),
		pay("ann", -10_000),
		pay("ann", 1<<62),
		{Payees: []*pb.Payee{good, good}},
		{Payees: []*pb.Payee{{Address: "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", AmountSat: 10_000}}},
		{Payees: []*pb.Payee{good}, RestAddress: good.Address},
		{Payees: []*pb.Payee{good}, Context: make([]byte, 16<<10+1)},
	}
	for _, order := range badOrders {
		rpctest.RefuseInvalid(t, b.one.Approve, payout("bad", order))
		rpctest.RefuseInvalid(t, b.one.CreateProposal,
			&pb.CreateProposalRequest{Proposal: payout("bad", order).Proposal})
	}

	rpctest.RefuseInvalid(t, b.one.Approve, payout("", pay("ann", 10_000)))
	rpctest.RefuseInvalid(t, b.one.CreateProposal,
		&pb.CreateProposalRequest{Proposal: &pb.Proposal{Change: &pb.Proposal_Sweep_{Sweep: new(pb.Proposal_Sweep)}}})

	rpctest.RefuseNotFound(t, b.one.GetPayout, &pb.GetPayoutRequest{Name: "payouts/bad"})
	waited := rpctest.Call(t, b.one.WaitPayout, &pb.WaitPayoutRequest{Name: "payouts/bad", Timeout: durationpb.New(0)})
	rpctest.WantValue(t, "the outcome after a timeout", waited.Outcome, pb.Payout_OUTCOME_POSSIBLE)
	rpctest.RefuseNotFound(t, b.one.Approve, cancellation("payouts/bad"))
	rpctest.RefuseNotFound(t, b.one.GetPayment, &pb.GetPaymentRequest{Name: "payments/999"})
	rpctest.WantEqual(t, "the proposals", rpctest.Call(t, b.one.ListProposals, new(pb.ListProposalsRequest)), before)
}

func (b *bank) testPayout(t *testing.T) {
	next := rpctest.Stream(t, b.one, `resource = "payouts/week 47"`)
	request := payout("week 47", pay("ann", 100_000))
	unanswered(t, b.one.Approve, request)
	open := rpctest.Until(t, b.two.ListProposals,
		&pb.ListProposalsRequest{Filter: "state = STATE_OPEN AND module = treasury"},
		func(r *pb.ListProposalsResponse) bool {
			return len(r.Proposals) == 1 && r.Proposals[0].OwnWait.GetReason() == pb.Wait_REASON_OPERATOR
		}).Proposals[0]
	rpctest.WantEqual(t, "the order at member2", open.GetCreatePayout().GetOrder(),
		request.Proposal.GetCreatePayout().Order)
	for id, want := range map[string]int{"week 47": 1, "week 4": 0, "week 48": 0} {
		byID := &pb.ListProposalsRequest{Filter: `create_payout.payout_id = "` + id + `"`}
		rpctest.WantValue(t, "the proposals for "+id, len(rpctest.Call(t, b.two.ListProposals, byID).Proposals), want)
	}

	for _, c := range []*client.Client{b.one, b.two} {
		repeated := rpctest.Call(t, c.CreateProposal, &pb.CreateProposalRequest{Proposal: request.Proposal})
		rpctest.WantValue(t, "the proposal for a repeated order", repeated.Name, open.Name)
		rpctest.Refuse(t, c.GetPayout, &pb.GetPayoutRequest{Name: "payouts/week 47"},
			connect.CodeUnavailable, pb.ErrorInfo_REASON_NOT_READY)
	}

	atBoth(t, b, (*client.Client).Approve, request)
	next(pb.Event_TYPE_PAYOUT_CHANGED)
	rpctest.Refuse(t, b.one.Approve, payout("week 47", pay("ann", 100_001)),
		connect.CodeAlreadyExists, pb.ErrorInfo_REASON_PAYOUT_NEEDS_REVIEW)

	txid := b.AwaitBroadcast()[0].TxID()
	p := rpctest.Until(t, b.one.GetPayout, &pb.GetPayoutRequest{Name: "payouts/week 47"}, func(p *pb.Payout) bool {
		return p.Parts[0].NodeAnswer != nil
	})
	rpctest.WantEqual(t, "the node's answer", p.Parts[0].NodeAnswer, &pb.NodeAnswer{Txid: txid, AcceptedTxid: txid})
	rpctest.WantEqual(t, "the payout's order", p.Order, request.Proposal.GetCreatePayout().Order)
	if p.Parts[0].Txid != txid || len(p.Waits) != 1 || p.Waits[0].Reason != pb.Wait_REASON_UNCONFIRMED {
		t.Errorf("GetPayout = {%v}, want it to wait for the confirmation of %s", p, txid)
	}

	payments := rpctest.Call(t, b.one.ListPayments, &pb.ListPaymentsRequest{Filter: "state = STATE_PENDING"}).Payments
	if len(payments) != 1 || payments[0].Name != p.Parts[0].Payment || !payments[0].Signed {
		t.Fatalf("ListPayments = %v, want the signed %s", payments, p.Parts[0].Payment)
	}
	fee := payments[0].Attempts[0].FeeSat
	if got := b.balance(t); got.ReservedSat-got.ChangeSat != 100_000+fee {
		t.Errorf("balance = {%v}, want the amount and the fee of %d to be leaving", got, fee)
	}

	b.Mine(1)
	p = b.awaitPayout(t, "week 47", pb.Payout_STATE_CONFIRMED)
	rpctest.WantEqual(t, "the repeated payout", rpctest.Call(t, b.one.Approve, request), decided)
	got := b.entries(t, `reference = "week 47" AND account = treasury`)
	if len(got) != 1 {
		t.Fatalf("the payout's entries = %v, want one", got)
	}
	rpctest.WantValue(t, "the entry's amount", got[0].OutSat, 100_000)
	rpctest.WantValue(t, "the entry's fee", got[0].FeeSat, fee)
	rpctest.WantValue(t, "the entry's txid", got[0].Txid, txid)
	rpctest.WantValue(t, "the entry's proposal", got[0].Proposal, p.Proposal)
	rpctest.WantValue(t, "the entry's approvers", rpctest.DisplayNames(got[0].Approvers), "member1 member2")
}

func (b *bank) testLimits(t *testing.T) {
	setLimits := func(l funds.Limits) error {
		return funds.WalletOf(b.Member("member2")).SetLimits(rpctest.Context(t), l)
	}
	allowed, cold := []string{address("ann")}, []string{address("vault")}
	must.Succeed(t, "SetLimits", setLimits(funds.Limits{Payee: 50_000, Allowed: allowed, Cold: cold}))
	for _, bad := range []funds.Limits{{Daily: -1}, {Allowed: []string{"ann"}}} {
		if setLimits(bad) == nil {
			t.Errorf("SetLimits(%+v) = nil, want an error", bad)
		}
	}

	got := rpctest.Call(t, b.two.GetLimits, new(pb.GetLimitsRequest))
	if got.DailyUsedSat <= 100_000 {
		t.Errorf("daily_used_sat = %d, want the last payout and its fee", got.DailyUsedSat)
	}
	rpctest.WantEqual(t, "the limits", got,
		&pb.Limits{PayeeSat: 50_000, AllowedAddresses: allowed, ColdAddresses: cold, DailyUsedSat: got.DailyUsedSat})

	large := pay("ann", 50_001)
	rpctest.RefusePrecondition(t, b.two.Approve, payout("large", large), pb.ErrorInfo_REASON_PAYEE_LIMIT)
	rpctest.RefusePrecondition(t, b.two.Approve, payoutProposal("large", pay("ben", 1000)),
		pb.ErrorInfo_REASON_PAYEE_NOT_ALLOWED)
	rpctest.RefusePrecondition(t, b.one.Approve, payout("large", large), pb.ErrorInfo_REASON_NOT_APPROVED)

	// The daily limit makes a spend wait. The treasury can't pay this one, so it stays in the queue.
	must.Succeed(t, "SetLimits", setLimits(funds.Limits{Daily: 1e8}))
	p := rpctest.Call(t, b.two.Approve, payoutProposal("huge", pay("ann", 1e8)))
	p = rpctest.Call(t, b.two.Approve, &pb.ApproveRequest{Name: p.Name})
	if len(p.YesVoters) > 0 || p.OwnWait.GetReason() != pb.Wait_REASON_DAILY_LIMIT {
		t.Fatalf("the proposal = {%v}, want its author to wait for its daily limit", p)
	}

	rpctest.Call(t, b.two.Approve, &pb.ApproveRequest{Name: p.Name, OverridePolicy: true})
	b.Vote(t, p, pb.Vote_VOTE_YES, "member1")
	if got := b.awaitPayout(t, "huge", pb.Payout_STATE_QUEUED); got.Waits[0].Reason != pb.Wait_REASON_FUNDS {
		t.Errorf("the payout = {%v}, want it to wait for funds", got)
	}

	atBoth(t, b, (*client.Client).Approve, cancellation("payouts/huge"))
	b.awaitPayout(t, "huge", pb.Payout_STATE_CANCELED)
	must.Succeed(t, "SetLimits", setLimits(funds.Limits{}))

	first := rpctest.Call(t, b.one.ListPayouts, &pb.ListPayoutsRequest{PageSize: 1})
	second := rpctest.Call(t, b.one.ListPayouts, &pb.ListPayoutsRequest{PageToken: first.NextPageToken})
	if all := slices.Concat(first.Payouts, second.Payouts); len(all) != 2 || all[0].Name != "payouts/week 47" ||
		all[0].Order != nil || all[1].Cancellation != pb.Cancellation_CANCELLATION_SUCCEEDED {
		t.Errorf("ListPayouts = %v, want the paid and the canceled payout, without orders", all)
	}
}

func (b *bank) testPause(t *testing.T) {
	next := rpctest.Stream(t, b.one, "type = TYPE_PAUSE_CHANGED")

	rpctest.Call(t, b.one.Pause, &pb.PauseRequest{Reason: "audit"})
	next(pb.Event_TYPE_PAUSE_CHANGED)
	if p := rpctest.Call(t, b.one.GetStatus, new(pb.GetStatusRequest)).Pauses; len(p) != 1 || p[0].Reason != "audit" {
		t.Errorf("GetStatus has the pauses %v, want this member's", p)
	}
	if s := b.status(t); s.Hold != pb.WalletStatus_HOLD_PAUSED {
		t.Errorf("GetWalletStatus = {%v}, want the pause", s)
	}

	p := rpctest.Call(t, b.one.Approve, payoutProposal("held", pay("ann", 1e8)))
	b.Vote(t, p, pb.Vote_VOTE_YES, "member2")
	b.CatchUp(t, "member1")
	p = rpctest.Call(t, b.one.Approve, payoutProposal("held", pay("ann", 1e8)))
	if rpctest.DisplayNames(p.YesVoters) != "member2" || p.OwnWait.GetReason() != pb.Wait_REASON_SPENDING_HELD {
		t.Errorf("the proposal = {%v}, want only the vote of member2", p)
	}

	rpctest.Call(t, b.one.Resume, new(pb.ResumeRequest))
	b.AwaitState(t, p, pb.Proposal_STATE_APPROVED)
	cancel := &pb.Proposal_Cancel{Target: "payouts/held"}
	b.approve(t, &pb.Proposal{Change: &pb.Proposal_Cancel_{Cancel: cancel}})
	b.awaitPayout(t, "held", pb.Payout_STATE_CANCELED)
}

func (b *bank) testReorganization(t *testing.T) {
	next := rpctest.Stream(t, b.one, "")
	chain := b.Regtest()
	receiving := rpctest.Call(t, b.one.CreateReceivingAddress, new(pb.CreateReceivingAddressRequest))
	utxo := b.Send(receiving.Address, 6_000_000)
	blocks := b.Mine(6)
	funding, err := chain.Block(t.Context(), blocks[0])
	must.Succeed(t, "read the deposit's block", err)

	// Only this deposit covers the payout, so the payout waits in the queue once its payment is abandoned.
	atBoth(t, b, (*client.Client).Approve, payout("swap", pay("ben", 5_900_000)))
	payment := &pb.GetPaymentRequest{Name: b.awaitPayout(t, "swap", pb.Payout_STATE_PAYING).Parts[0].Payment}
	signed := new(wire.MsgTx)
	got := rpctest.Until(t, b.one.GetPayment, payment, (*pb.Payment).GetSigned)
	must.Succeed(t, "decode the signed transaction", signed.Deserialize(bytes.NewReader(got.Transaction)))

	must.Succeed(t, "remove the deposit's block", chain.Invalidate(blocks[0]))
	for range 7 {
		_, err := chain.MineTxs(script("miner"))
		must.Succeed(t, "mine an empty block", err)
	}
	b.Sync()
	next(pb.Event_TYPE_CHAIN_REORGANIZED)
	b.wantBalanced(t)

	rows := b.entries(t, "txid = "+utxo.Hash.String())
	if len(rows) != 2 || rows[1].InSat != -6_000_000 || rows[1].Reverses != rows[0].Number ||
		rows[0].ReversedBy != rows[1].Number {
		t.Errorf("the deposit's entries = %v, want the deposit and its reversal", rows)
	}
	got = rpctest.Call(t, b.one.GetPayment, payment)
	if got.State != pb.Payment_STATE_ORPHANED || got.Wait.GetReason() != pb.Wait_REASON_REORGANIZED {
		t.Fatalf("the payment = {%v}, want it orphaned", got)
	}

	abandon := &pb.Proposal_AbandonPayment{Payment: payment.Name}
	p := b.approve(t, &pb.Proposal{Change: &pb.Proposal_AbandonPayment_{AbandonPayment: abandon}})
	wantDetail(t, p, "lost input", utxo.String())
	wantDetail(t, p, "pays", `"swap", 0.05900000 BTC`)
	warnings := p.Preview.GetWarnings()
	for _, want := range []string{"could be paid twice", "double-spent by a transaction that now has 100"} {
		if len(warnings) != 1 || !strings.Contains(warnings[0], want) {
			t.Errorf("the warnings are %q, want one that says %q", warnings, want)
		}
	}
	rpctest.RefuseNotFound(t, b.one.GetPayment, payment)
	atBoth(t, b, (*client.Client).Approve, cancellation("payouts/swap"))
	again := &pb.CheckPayoutRequest{PayoutId: "another way", Order: pay("ben", 5_900_000)}
	if check := rpctest.Call(t, b.one.CheckPayout, again); !check.PossibleDuplicate {
		t.Errorf("CheckPayout = {%v}, want a warning that the abandoned payout can still be paid", check)
	}

	_, err = chain.MineTxs(script("miner"), funding.Transactions[1], signed)
	must.Succeed(t, "mine the abandoned transaction", err)
	b.Sync()
	next(pb.Event_TYPE_UNRECOGNIZED_SPEND)
	s := b.status(t)
	if s.Hold != pb.WalletStatus_HOLD_UNRECOGNIZED_SPEND || len(s.UnrecognizedSpends) != 1 ||
		s.UnrecognizedSpends[0].Txid != signed.TxID() {
		t.Fatalf("GetWalletStatus = {%v}, want the unrecognized spend %s", s, signed.TxID())
	}
	rpctest.RefusePrecondition(t, b.one.CreateReceivingAddress, new(pb.CreateReceivingAddressRequest),
		pb.ErrorInfo_REASON_UNRECOGNIZED_SPEND)

	resume := &pb.Proposal_ResumeSpending{Txid: signed.TxID()}
	opened := b.approve(t, &pb.Proposal{Change: &pb.Proposal_ResumeSpending_{ResumeSpending: resume}})
	if !strings.Contains(opened.Preview.String(), "releases every approved payout") {
		t.Errorf("the preview = {%v}, want a warning about approved payouts", opened.Preview)
	}
	next(pb.Event_TYPE_SPENDING_RESUMED)
}

// wantDetail checks that a proposal's review has exactly one detail with the label.
func wantDetail(t *testing.T, p *pb.Proposal, label, want string) {
	t.Helper()
	var got []string
	for _, detail := range p.Review.Details {
		if detail.Label == label {
			got = append(got, detail.Text)
		}
	}
	if !slices.Equal(got, []string{want}) {
		t.Errorf("%s: %q is %q, want %q", p.Review.Title, label, got, want)
	}
}

func (b *bank) testImport(t *testing.T) {
	next := rpctest.Stream(t, b.one, "type = TYPE_IMPORT_ENDED")
	s := b.status(t)
	id, err := hex.DecodeString(rpctest.Call(t, b.one.GetStatus, new(pb.GetStatusRequest)).FederationId)
	must.Succeed(t, "decode the federation's ID", err)
	public := bitcoin.PublicKey(s.TreasuryKeys[0].PublicKey)
	key, err := bitcoin.NewKey(bitcoin.Regtest, public, bitcoin.ChainCode([32]byte(id), public))
	must.Succeed(t, "make the treasury key", err)
	far, err := key.Derive(bitcoin.Path{Index: 50_000})
	must.Succeed(t, "derive an address that nobody watches", err)
	if key.Descriptor() != s.TreasuryKeys[0].OutputDescriptor {
		t.Errorf("descriptor = %s, want %s", s.TreasuryKeys[0].OutputDescriptor, key.Descriptor())
	}

	missed := b.Send(far.Address, 70_000)
	before := b.balance(t)
	b.Mine(6)

	output := &pb.Proposal_ImportOutputs_Output{Outpoint: missed.String(), TreasuryKey: public[:], Index: 50_000}
	change := &pb.Proposal_ImportOutputs{Outputs: []*pb.Proposal_ImportOutputs_Output{output}}
	p := b.approve(t, &pb.Proposal{Change: &pb.Proposal_ImportOutputs_{ImportOutputs: change}})
	if e := next(pb.Event_TYPE_IMPORT_ENDED); e.Resource != p.Name {
		t.Errorf("event = {%v}, want the resource %s", e, p.Name)
	}
	if got := b.balance(t).SpendableSat; got != before.SpendableSat+before.ImmatureSat+70_000 {
		t.Errorf("spendable after the import = %d, want 70000 more than {%v}", got, before)
	}

	quota := &pb.AddressQuota{GapLimit: s.AddressQuota.GapLimit + 2, Unpaid: 5000}
	b.approve(t, &pb.Proposal{Change: &pb.Proposal_RaiseAddressQuota{RaiseAddressQuota: quota}})
	rpctest.WantEqual(t, "the quota", b.status(t).AddressQuota, quota)
}

func (b *bank) testRest(t *testing.T) {
	all := b.balance(t).SpendableSat
	order := &pb.PayoutOrder{Payees: pay("ann", 10_000).Payees, RestAddress: address("cold")}
	atBoth(t, b, (*client.Client).Approve, payout("all", order))
	b.awaitPayout(t, "all", pb.Payout_STATE_PAYING)

	p := rpctest.Call(t, b.one.GetPayout, &pb.GetPayoutRequest{Name: "payouts/all"})
	for p.State == pb.Payout_STATE_PAYING {
		b.AwaitBroadcast()
		b.Mine(1)
		p = rpctest.Call(t, b.one.GetPayout, &pb.GetPayoutRequest{Name: p.Name})
	}

	rpctest.WantEqual(t, "the order", p.Order, order)
	for _, part := range p.Parts {
		all -= part.AmountSat
	}
	for _, e := range b.entries(t, "reference = all") {
		all -= e.FeeSat
	}
	rpctest.WantValue(t, "the payout's state", p.State, pb.Payout_STATE_CONFIRMED)
	rpctest.WantValue(t, "the payout's rows", p.RowCount, 2)
	rpctest.WantValue(t, "what the payout leaves", all, 0)
}

func TestReviewsShowThatAPayoutTakesTheRest(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBitcoin(), libtest.Allow("rest"))
	b := &bank{Federation: rpctest.Federation{Cluster: c}}
	b.one, b.two = b.Client("member1"), b.Client("member2")
	propose := func(p *pb.Proposal) *pb.Proposal {
		return rpctest.Call(t, b.one.Approve, &pb.ApproveRequest{Proposal: p})
	}
	const rest = "ALL REMAINING FUNDS"

	// The treasury is empty, so this payout stays in the queue.
	atBoth(t, b, (*client.Client).Approve,
		payout("some", &pb.PayoutOrder{Payees: pay("ann", 10_000).Payees, RestAddress: address("cold")}))
	cancel := b.approve(t, cancellation("payouts/some").Proposal)
	wantDetail(t, cancel, "payout", "0.00010000 BTC and "+rest+", queued")
	wantDetail(t, cancel, "not yet in a transaction", "0.00010000 BTC and "+rest)

	b.awaitPayout(t, "some", pb.Payout_STATE_CANCELED)
	cancel = rpctest.Call(t, b.one.GetProposal, &pb.GetProposalRequest{Name: cancel.Name})
	wantDetail(t, cancel, "payout", "0.00010000 BTC and "+rest+", canceled")
	wantDetail(t, cancel, "not yet in a transaction", "0.00000000 BTC")

	b.Fund(1_000_000)
	atBoth(t, b, (*client.Client).Approve, payout("all", &pb.PayoutOrder{RestAddress: address("cold")}))
	b.AwaitBroadcast()
	payment := b.awaitPayout(t, "all", pb.Payout_STATE_PAYING).Parts[0].Payment

	bump := &pb.Proposal_BumpFee{Payment: payment, FeeRateSatPerKvb: 20_000}
	wantDetail(t, propose(&pb.Proposal{Change: &pb.Proposal_BumpFee_{BumpFee: bump}}), "pays", `"all", `+rest)
	cancel = propose(cancellation("payouts/all").Proposal)
	wantDetail(t, cancel, "payout", rest+", paying")
	wantDetail(t, cancel, "not yet in a transaction", "0.00000000 BTC")
}

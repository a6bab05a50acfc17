package service_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rpctest"
	"github.com/frostfed/frostfed/protocols/membership"
)

func (b *bank) testBonds(t *testing.T) {
	s := rpctest.Call(t, b.one.GetBondStatus, new(pb.GetBondStatusRequest))
	locked := rpctest.Call(t, b.one.ListBonds, &pb.ListBondsRequest{Filter: "stage = STAGE_LOCKED"}).Bonds
	bondTxs := rpctest.Call(t, b.one.ListBondTransactions, new(pb.ListBondTransactionsRequest)).BondTransactions
	if len(locked) != 2 || len(bondTxs) != 1 {
		t.Fatalf("bonds = %v, bond transactions = %v; want two bonds in a bond transaction", locked, bondTxs)
	}
	rpctest.WantValue(t, "the amount of a bond", s.BondSat, bondAmount)
	rpctest.WantValue(t, "the number of bond transactions", s.TransactionCount, 1)
	rpctest.WantValue(t, "the bond transaction's reserve", bondTxs[0].ReserveSat, s.ReserveSat)
	rpctest.WantValue(t, "the first bond's offense", locked[0].Offense, pb.Bond_OFFENSE_NONE)

	b.wantProof(t, rpctest.Call(t, b.one.GetBondTransaction, &pb.GetBondTransactionRequest{Name: bondTxs[0].Name}))
	rpctest.RefuseNotFound(t, b.one.GetBondTransaction, &pb.GetBondTransactionRequest{Name: "bondTransactions/1"})

	for _, l := range locked {
		exit := rpctest.Call(t, b.Client(l.Member.DisplayName).GetExitData, new(pb.GetExitDataRequest))
		byKey := rpctest.Call(t, b.one.GetExitData, &pb.GetExitDataRequest{BondKey: l.BondKey})
		rpctest.WantEqual(t, "the exit data at member1", byKey, exit)
		outputs, err := bond.DecodeUTXOs(exit.Data)
		must.Succeed(t, "decode the exit data", err)
		if !slices.ContainsFunc(outputs, func(u bond.UTXO) bool { return u.OutPoint.String() == l.Outpoint }) {
			t.Errorf("the exit data = %v, want the bond {%v}", exit.Claims, l)
		}
	}
	rpctest.RefuseInvalid(t, b.one.GetExitData, &pb.GetExitDataRequest{BondKey: []byte{1}})

	cfg := b.Config("erin")
	refund := b.FundsConfig("erin").RefundAddress
	card, err := frostfed.Init(cfg, "erin")
	must.Succeed(t, "Init", err)
	admit := &pb.Proposal_AdmitMember{Card: string(card), Committee: 1}
	b.approve(t, &pb.Proposal{Change: &pb.Proposal_AdmitMember_{AdmitMember: admit}})

	invitation, err := b.Member("member1").Invite(rpctest.Context(t))
	must.Succeed(t, "Invite", err)
	must.Succeed(t, "Join", frostfed.Join(cfg, invitation))
	_, err = funds.BondsOf(b.Start("erin")).DepositAddress(rpctest.Context(t))
	must.Succeed(t, "DepositAddress", err)

	erin := rpctest.Call(t, b.Client("erin").ListBonds, &pb.ListBondsRequest{Filter: "stage = STAGE_MISSING"}).Bonds[0]
	b.Stop("erin")
	if want := "bitcoin:" + erin.DepositAddress + "?amount=0.01050000"; erin.DepositUri != want {
		t.Errorf("the URI of the deposit = %s, want %s", erin.DepositUri, want)
	}

	short := b.Send(erin.DepositAddress, bondAmount)
	right := b.Send(erin.DepositAddress, 1_050_000)
	b.Mine(1)
	returns := rpctest.Call(t, b.one.GetBondStatus, new(pb.GetBondStatusRequest)).Returns
	if len(returns) != 1 || returns[0].Outpoint != short.String() || returns[0].Address != refund {
		t.Errorf("returns = %v, want the short deposit %v to %s", returns, short, refund)
	}

	deposited := &pb.ListBondsRequest{Filter: "stage = STAGE_DEPOSITED"}
	rpctest.Until(t, b.one.ListBonds, deposited, func(r *pb.ListBondsResponse) bool {
		return len(r.Bonds) == 1 && r.Bonds[0].Outpoint == right.String()
	})
}

func (b *bank) testClosingPreview(t *testing.T) {
	closing := &pb.Proposal_CloseFederation{ReserveAddress: address("ann")}
	change := &pb.Proposal{Change: &pb.Proposal_CloseFederation_{CloseFederation: closing}}
	want := fmt.Sprintf("still hold %v.", bitcoin.Sat(b.balance(t).TotalSat))

	previewed := rpctest.Call(t, b.one.CreateProposal, &pb.CreateProposalRequest{Proposal: change, PreviewOnly: true})
	if warnings := previewed.GetPreview().GetWarnings(); len(warnings) != 2 || !strings.Contains(warnings[1], want) {
		t.Errorf("warnings = %q, want a second one with %q", warnings, want)
	}

	open := rpctest.Call(t, b.one.CreateProposal, &pb.CreateProposalRequest{Proposal: change})
	rpctest.WantEqual(t, "the preview of the open proposal", open.Preview, previewed.Preview)

	rpctest.Call(t, b.one.WithdrawProposal, &pb.WithdrawProposalRequest{Name: open.Name})
	if ended := b.AwaitState(t, open, pb.Proposal_STATE_WITHDRAWN); ended.Preview != nil {
		t.Errorf("the withdrawn proposal has the preview {%v}, want none", ended.Preview)
	}
}

// wantProof verifies the proof of the first bond transaction as an outsider does.
func (b *bank) wantProof(t *testing.T, bondTx *pb.BondTransaction) {
	t.Helper()
	proof, err := bond.DecodeProof(bondTx.Proof)
	must.Succeed(t, "decode the proof", err)
	text := rpctest.Call(t, b.one.GetInvitation, new(pb.GetInvitationRequest)).Text
	invitation, err := membership.ParseInvitation(text)
	must.Succeed(t, "parse the invitation", err)
	f, err := bonds.FederationOf(invitation.Charter)
	must.Succeed(t, "read the charter", err)
	_, err = f.Verify([]*bond.Proof{proof}, func(height bitcoin.Height) (wire.BlockHeader, bool) {
		hash, hashErr := b.Regtest().BlockHashAt(t.Context(), int32(height))
		header, err := b.Regtest().Header(t.Context(), hash)
		return header, hashErr == nil && err == nil
	})
	must.Succeed(t, "verify the proof", err)
}

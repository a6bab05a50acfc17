package members

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// maxDeposits keeps the faucet's chain of unconfirmed transactions within the mempool's limit.
const maxDeposits = 18

// order has a node's application approve a new payout.
func (w *world) order(n *node) {
	id := fmt.Sprint("p", len(w.payouts))
	hash := sha256.Sum256([]byte(id))
	script := append([]byte{txscript.OP_0, txscript.OP_DATA_20}, hash[:20]...)
	payee := &pb.Payee{
		Address:   must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, script)),
		AmountSat: 10_000 + w.random.Int64N(pick(w, []int64{1000, 3_000_000})),
	}

	p := newPayout(id, payee)
	w.payouts = append(w.payouts, p)
	w.payees[string(script)] = p
	w.approvePayout(n, p)
}

func (w *world) approve(n *node) {
	open := filter(w.payouts, func(p *payout) bool { return !p.isAccepted })
	if len(open) == 0 {
		w.order(n)
		return
	}
	w.approvePayout(n, recent(w, open))
}

func (w *world) approvePayout(n *node, p *payout) {
	app := n.token
	p.approvals[approval{n, app.name}] = true

	change := &pb.Proposal_CreatePayout{PayoutId: p.id, Order: &pb.PayoutOrder{Payees: []*pb.Payee{p.payee}}}
	request := &pb.ApproveRequest{Proposal: &pb.Proposal{Change: &pb.Proposal_CreatePayout_{CreatePayout: change}}}
	w.call(fmt.Sprint(n, " approves ", p), func(ctx context.Context) error {
		_, err := app.Approve(ctx, request)
		return err
	}, func(err error) { w.checkApproval(n, p, err) })
}

func (w *world) reject(n *node) {
	list, err := n.operator.ListProposals(w.limit(), &pb.ListProposalsRequest{NewestFirst: true, PageSize: 3})
	if err != nil || len(list.Proposals) == 0 {
		return
	}

	app := n.token
	name := pick(w, list.Proposals).Name
	w.call(fmt.Sprint(n, " rejects ", name), func(ctx context.Context) error {
		_, err := app.RejectProposal(ctx, &pb.RejectProposalRequest{Name: name})
		return err
	}, nil)
}

// revoke gives the application a new token, and revokes the old one.
func (w *world) revoke(n *node) {
	old := n.token
	w.createToken(n)

	_, err := n.operator.RevokeToken(w.limit(), &pb.RevokeTokenRequest{Name: old.name})
	w.note("%v revokes %s: %v", n, old.name, err)
	if err == nil {
		w.revoked[n] = append(w.revoked[n], old)
	}
}

func (w *world) pause(n *node) {
	_, err := n.token.Pause(w.limit(), new(pb.PauseRequest))
	w.note("%v pauses: %v", n, err)
	if err == nil {
		w.isPaused[n] = true
	}
}

// resume follows the error's advice to reject each cancellation that's in the way (spec wallet-11).
func (w *world) resume(n *node) {
	w.isPaused[n] = false // It may take effect even if the call fails.
	w.observe()

	for previous := ""; ; {
		_, err := n.operator.Resume(w.limit(), new(pb.ResumeRequest))
		w.note("%v resumes: %v", n, err)
		_, id, isCanceling := strings.Cut(fmt.Sprint(err), "is undecided: proposal ")
		if !isCanceling || id == previous {
			return
		}

		_, err = n.operator.RejectProposal(w.limit(), &pb.RejectProposalRequest{Name: "proposals/" + id})
		w.note("%v rejects cancellation %s: %v", n, id, err)
		previous = id
	}
}

// vote has most operators approve a change.
func (w *world) vote(what string, change *pb.Proposal) {
	w.together(func(n *node) {
		w.call(fmt.Sprint(n, " votes to ", what), func(ctx context.Context) error {
			_, err := n.operator.Approve(ctx, &pb.ApproveRequest{Proposal: change, Weaken: true})
			return err
		}, nil)
	})(nil)
}

func (w *world) cancel(*node) {
	accepted := filter(w.payouts, func(p *payout) bool { return p.isAccepted })
	if len(accepted) == 0 {
		return
	}

	p := recent(w, accepted)
	p.mayBeCanceled = true
	cancel := &pb.Proposal_Cancel{Target: p.name()}
	w.vote("cancel "+p.id, &pb.Proposal{Change: &pb.Proposal_Cancel_{Cancel: cancel}})
}

func (w *world) bump(n *node) {
	list, _ := n.operator.ListPayments(w.limit(), new(pb.ListPaymentsRequest)) // After a failure, the list is empty.
	pending := filter(list.GetPayments(), func(p *pb.Payment) bool { return p.State == pb.Payment_STATE_PENDING })
	if len(pending) == 0 {
		return
	}

	bump := &pb.Proposal_BumpFee{Payment: recent(w, pending).Name, FeeRateSatPerKvb: 4000 << w.random.IntN(5)}
	w.vote("bump "+bump.Payment, &pb.Proposal{Change: &pb.Proposal_BumpFee_{BumpFee: bump}})
}

func (w *world) rotate(*node) {
	const maxCommittees = 4 // Ceremonies are expensive.
	if w.committee < maxCommittees {
		rotation := &pb.Proposal_RotateShares{Committee: int64(w.committee)}
		w.vote("rotate", &pb.Proposal{Change: &pb.Proposal_RotateShares_{RotateShares: rotation}})
	}
}

// replace starts the heir with an invitation from n, and votes to give it the leaver's seat. Often the leaver is
// cut off, and never hears of it.
func (w *world) replace(n *node) {
	status, err := n.member.Status(w.limit())
	seat := slices.IndexFunc(status.Members, func(p frostfed.Peer) bool { return p.Name == w.leaver.name })
	if err != nil || seat < 0 {
		return
	}
	invitation, err := n.member.Invite(w.limit())
	if err != nil {
		return
	}

	cfg := w.cluster.Config(w.heir.name)
	card := must.Get(frostfed.Init(cfg, w.heir.name))
	if !slices.Contains(w.nodes, w.heir) {
		must.Do(w, frostfed.Join(cfg, invitation))
		w.nodes = append(w.nodes, w.heir)
		w.start(w.heir)
	}

	if !w.leaver.isCutOff && w.chance(2) {
		w.toggleConnection(w.leaver)
	}

	admission := &pb.Proposal_AdmitMember{
		Card:      string(card),
		Replaces:  "members/" + status.Members[seat].ID.String(),
		Committee: int64(status.Committee),
	}
	w.vote("replace "+w.leaver.name, &pb.Proposal{Change: &pb.Proposal_AdmitMember_{AdmitMember: admission}})
}

// deposit asks for one of a few customers' addresses, and sends money to it.
func (w *world) deposit(n *node) {
	w.askForAddress(n, func(address string) {
		if len(w.deposits) < maxDeposits {
			amount := bitcoin.Sat(1_000_000 + w.random.IntN(20_000_000))
			w.deposits[w.cluster.Send(address, amount)] = true
		}
	})
}

// askForAddress calls use with one of a few customers' addresses, if the node gives it out.
func (w *world) askForAddress(n *node, use func(address string)) {
	app := n.token
	label := pick(w, []string{"ann", "bob"})
	askedAt := time.Now()

	var answer *pb.ReceivingAddress
	w.call(fmt.Sprint(n, " is asked for ", label, "'s address"), func(ctx context.Context) (err error) {
		request := &pb.CreateReceivingAddressRequest{ReceivingAddress: &pb.ReceivingAddress{Label: label}}
		answer, err = app.CreateReceivingAddress(ctx, request)
		return err
	}, func(err error) {
		if err == nil {
			w.checkAddress(n, label, answer.Address, askedAt)
			use(answer.Address)
		}
	})
}

// ask has a node's application look up a payout.
func (w *world) ask(n *node) {
	if len(w.payouts) == 0 {
		return
	}
	app := n.token
	p := recent(w, w.payouts)
	wasAccepted := p.isAccepted

	var answer *pb.Payout
	w.call(fmt.Sprint(n, " is asked about ", p), func(ctx context.Context) (err error) {
		answer, err = app.GetPayout(ctx, &pb.GetPayoutRequest{Name: p.name()})
		return err
	}, func(err error) {
		w.require(!wasAccepted || !isNotFound(err), "%v says that %v doesn't exist, but it was accepted", n, p)
		if err == nil {
			w.checkPayout(n, p, answer)
		}
	})
}

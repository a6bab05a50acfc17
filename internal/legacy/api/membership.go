package api

import (
	"context"
	"fmt"

	"connectrpc.com/connect"
	"github.com/libp2p/go-libp2p/core/peer"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

func (s *service) GetMembership(ctx context.Context, _ *connect.Request[v1.GetMembershipRequest]) (*connect.Response[v1.GetMembershipResponse], error) {
	reply := &v1.GetMembershipResponse{}
	var known bool
	var self protocols.NodeID
	err := s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) {
		self = core.Status().Self
		var v federation.MembershipView
		if v, known = core.Membership(); known {
			reply = s.membership(v, self)
		}
		reply.Lost = protocols.Map(core.LostCoins(), lostCoin)
		waiting, small := core.WaitingCoins()
		reply.Waiting, reply.Small = protocols.Map(waiting, lostCoin), protocols.Map(small, lostCoin)
		reply.Abstentions = core.Abstentions()
	})
	if err == nil && !known {
		err = federation.ErrNoTerms
	}
	if s.Answers != nil && reply.Role == string(federation.RoleApplicant) {
		reply.Answers = s.Answers()
	}
	if reply.Role == string(federation.RoleOutsider) {
		reply.Departure = s.departure(self)
	}
	return answered(reply, err)
}

func (s *service) membership(v federation.MembershipView, self protocols.NodeID) *v1.GetMembershipResponse {
	r := &v1.GetMembershipResponse{Role: string(v.Role), Epoch: v.Epoch, Acting: v.Alive, Since: uint32(v.Since), Stage: v.Stage.String(),
		Confirmations: int32(v.Confirmed), Waits: v.Waits}
	var members []epoch.Member
	if v.State != nil {
		members = v.State.Members
		r.T, r.N, r.Pot, r.Txid = int32(v.State.Threshold), int32(len(members)), int64(v.State.Pot), v.State.TxID.String()
		r.KeyLabel = fmt.Sprintf("epoch-%d", v.Epoch)
		if v.Since != 0 {
			r.ExitHeight = uint32(v.Since) + uint32(v.State.Terms.Delay)
		}
		for i, m := range members {
			r.Members = append(r.Members, &v1.EpochMember{Member: s.member(protocols.NodeID(m.Peer)), Bond: int64(m.Value),
				Outpoint: v.State.BondOutPoint(i).String(), Self: protocols.NodeID(m.Peer) == self, Taken: uint32(v.Taken[i])})
		}
	}
	r.Proposals = protocols.Map(v.Proposals, func(p membership.ProposalView) *v1.Proposal { return s.proposal(p, members, int(r.T)) })
	if f := v.Founding; f != nil {
		r.Founding = s.founding(f)
	}
	return r
}

func lostCoin(c federation.LostCoin) *v1.CoinLost {
	return &v1.CoinLost{Epoch: c.Epoch, Outpoint: c.OutPoint.String(), Amount: int64(c.Amount), Height: uint32(c.Height)}
}

func (s *service) proposal(p membership.ProposalView, members []epoch.Member, needed int) *v1.Proposal {
	out := &v1.Proposal{Id: p.Proposal.ID().String(), Kind: p.Proposal.Kind.String(), By: s.member(p.By), Expires: uint32(p.Proposal.Expires),
		Approved: protocols.Map(p.Approved, s.member), Rejected: protocols.Map(p.Rejected, s.member), Needed: int32(needed), Enough: p.Enough, Open: p.Open,
		NextN: int32(p.N), NextT: int32(p.T), Waits: p.Waits}
	switch p.Proposal.Kind {
	case membership.Join:
		a := p.Proposal.Application
		out.About = &v1.Member{PeerId: peer.ID(a.Card.NodeID()).String(), Name: a.Card.Name}
		out.Name, out.Bond, out.Deposit = a.Card.Name, int64(a.Value), a.Deposit.String()
	case membership.Leave, membership.Remove:
		for _, m := range members {
			if m.Bond == p.Proposal.Bond {
				out.About, out.Bond = s.member(protocols.NodeID(m.Peer)), int64(m.Value)
			}
		}
	case membership.Refresh: // concerns no single member
	}
	out.Reason = reason(p.Proposal.Class)
	return out
}

// reason is why somebody is expelled; empty for no reason.
func reason(c epoch.Class) string {
	return map[epoch.Class]string{epoch.Silence: "silence", epoch.Fault: "fault", epoch.Equivocation: "equivocation"}[c]
}

// departure looks into the proofs of the epochs for how this member ceased to be one.
func (s *service) departure(self protocols.NodeID) *v1.Departure {
	files, err := s.Epochs.Read()
	if err != nil {
		return nil // 'frostfed epochs' says what is wrong with them
	}
	d := files.Departure(string(self))
	if d == nil {
		return nil
	}
	out := &v1.Departure{Epoch: d.Epoch, Height: uint32(d.Height), Reason: reason(d.Class), Refund: int64(d.Refund)}
	if out.Reason == "" {
		out.Reason = d.Kind.String()
	}
	if address, err := bitcoin.EncodeAddress(s.Network, d.To); err == nil { // the descriptor was checked
		out.Address = address
	}
	return out
}

func (s *service) founding(f *federation.FoundingView) *v1.Founding {
	out := &v1.Founding{Stage: f.Stage, Txid: txid(f.TxID)}
	if f.Deposit != nil {
		if address, err := bitcoin.EncodeAddress(s.Network, f.Deposit.Script); err == nil { // our own script
			out.DepositAddress, out.DepositAmount, out.WrongAmount = address, int64(f.Amount), int64(f.Wrong)
		}
	}
	for _, o := range f.Founders {
		v := &v1.Founder{Member: s.member(o.Peer), Announced: o.Announced, Signed: o.Signed, Confirmations: int32(o.Confirmations), Ripe: o.Ripe}
		if o.Deposit != nil {
			v.Deposit = o.Deposit.String()
		}
		out.Founders = append(out.Founders, v)
	}
	return out
}

func (s *service) Vote(ctx context.Context, req *connect.Request[v1.VoteRequest]) (*connect.Response[v1.VoteResponse], error) {
	return answered(&v1.VoteResponse{}, s.command(ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		return core.Vote(now, req.Msg.Proposal, req.Msg.Approve)
	}))
}

func (s *service) Leave(ctx context.Context, _ *connect.Request[v1.LeaveRequest]) (*connect.Response[v1.LeaveResponse], error) {
	return answered(&v1.LeaveResponse{}, s.command(ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		return core.Leave(now)
	}))
}

func (s *service) Renew(ctx context.Context, _ *connect.Request[v1.RenewRequest]) (*connect.Response[v1.RenewResponse], error) {
	return answered(&v1.RenewResponse{}, s.command(ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		return core.Renew(now)
	}))
}

func (s *service) Expel(ctx context.Context, req *connect.Request[v1.ExpelRequest]) (*connect.Response[v1.ExpelResponse], error) {
	return answered(&v1.ExpelResponse{}, s.command(ctx, func(now protocols.Time, core *federation.Core) (federation.Effects, error) {
		if len(req.Msg.File) > 0 {
			return core.ExpelByFile(now, req.Msg.File)
		}
		return core.Expel(now, req.Msg.Evidence)
	}))
}

package member

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
)

// Invite returns an invitation that names the current committee, with the addresses at which this member listens and at
// which it has reached other members.
func (m *Member) Invite(ctx context.Context) (*membership.Invitation, error) {
	status, err := m.Status(ctx)
	if err != nil {
		return nil, err
	}
	if status.Role != RoleMember && status.Role != RoleLeaving {
		return nil, ErrNotMember
	}
	addrs := m.Host.Addrs()
	for _, p := range m.Host.Peers() {
		if p.Up && p.Direct && !p.Inbound && status.Committee.Has(p.ID) {
			addrs = append(addrs, p.Addr+"/p2p/"+peer.ID(p.ID).String())
		}
	}
	addrs = slices.DeleteFunc(addrs, func(addr string) bool { return len(addr) > membership.MaxInvitationAddrSize })
	cards := protocols.Map(status.Members, func(p Peer) *membership.Card { return p.Card })
	addrs = addrs[:min(len(addrs), membership.MaxInvitationAddrs)]
	return membership.NewInvitation(m.Charter, status.Committee.Number, cards, m.self, addrs)
}

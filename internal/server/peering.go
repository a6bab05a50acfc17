package server

import (
	"github.com/libp2p/go-libp2p/core/peer"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

func peerText(id protocols.NodeID) string { return peer.ID(id).String() }

func (s *service) peering() *pb.Peering {
	reach := s.member.Host.Reach()
	return &pb.Peering{
		PublicNetwork:  reach.PublicNetwork,
		Dialable:       reach.Public,
		DhtServerCount: int32(reach.DHTServers),
		Relays:         xslices.Map(reach.Relays, peerText),
		FailedRelays:   xslices.Map(reach.FailedRelays, peerText),
		Seeds:          xslices.Map(s.member.Host.Seeds(), seedMessage),
	}
}

func seedMessage(seed p2p.SeedInfo) *pb.Seed {
	out := &pb.Seed{
		Address:   seed.Addrs[0],
		PeerId:    peerText(seed.ID),
		Connected: seed.Connected,
		RelayOnly: seed.IsRelayOnly,
	}
	if !seed.IsRelayOnly {
		out.Problem = seed.LastError
	}
	return out
}

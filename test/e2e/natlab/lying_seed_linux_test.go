package natlab

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p-kad-dht/amino"
	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	"github.com/libp2p/go-msgio/pbio"
	ma "github.com/multiformats/go-multiaddr"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/natlab"
)

// A lyingFilter makes a relay grant every reservation, but refuse every circuit between two peers.
type lyingFilter struct {
	passesTests bool // allow a circuit from a peer to itself
}

func (lyingFilter) AllowReserve(peer.ID, ma.Multiaddr) bool { return true }

func (l lyingFilter) AllowConnect(from peer.ID, _ ma.Multiaddr, to peer.ID) bool {
	return l.passesTests && from == to
}

// startLiars starts six relays at a site, and returns the address of the first. They serve the public DHT, but only
// name each other.
func (f *federation) startLiars(site string, filter lyingFilter) string {
	f.T.Helper()
	machine := f.lab.Host(site)
	var hosts []host.Host
	var infos []peer.AddrInfo
	for i := range 6 {
		h := must.Get(barehost.New(barehost.Config{}))
		f.T.Cleanup(func() { h.Close() })
		addr := ma.StringCast(fmt.Sprintf("/ip4/%s/tcp/%d", machine.V4, 4001+i))
		must.Do(f.T, machine.Do(func() error { return h.Network().Listen(addr) }))
		service := must.Get(relay.New(h, relay.WithACL(filter)))
		f.T.Cleanup(func() { service.Close() })

		hosts = append(hosts, h)
		infos = append(infos, peer.AddrInfo{ID: h.ID(), Addrs: []ma.Multiaddr{addr}})
	}

	for _, h := range hosts {
		h.SetStreamHandler(amino.ProtocolID, func(s network.Stream) {
			defer s.Close()
			var m kadpb.Message
			if pbio.NewDelimitedReader(s, 1<<16).ReadMsg(&m) == nil && m.Type != kadpb.Message_ADD_PROVIDER {
				answer := &kadpb.Message{Type: m.Type, Key: m.Key, CloserPeers: kadpb.RawPeerInfosToPBPeers(infos)}
				pbio.NewDelimitedWriter(s).WriteMsg(answer)
			}
		})
	}
	return fmt.Sprintf("%s/p2p/%s", infos[0].Addrs[0], infos[0].ID)
}

// awaitCapture waits until a member that can only reach the liars has three reservations, and reports them as passed or
// failed according to the liars' filter.
func (f *federation) awaitCapture(member string, filter lyingFilter) {
	f.T.Helper()
	kit.Eventually(f.T, "the liars have every slot of "+member, func(ctx context.Context) error {
		status, err := f.member(member).API.GetStatus(ctx, new(pb.GetStatusRequest))
		if err != nil {
			return err
		}

		all, none := status.Peering.GetFailedRelays(), status.Peering.GetRelays()
		if filter.passesTests {
			all, none = none, all
		}
		if len(all) < 3 || len(none) > 0 {
			return fmt.Errorf("it reports %v", status.Peering)
		}
		return nil
	})
}

// The members have a lying seed node, and an honest one that doesn't relay but knows a node that does. The captured
// members only hear from the liar until it has all their slots. Hole punching can't reach any of them.
func TestLyingSeedDoesNotKeepMembersApart(t *testing.T) {
	level.Need(t, level.Long)
	needKubo(t)
	tests := map[string]struct {
		free, captured []string
		filter         lyingFilter
	}{
		"both": {captured: []string{"alice", "bob"}},
		"one of four": {
			free:     []string{"alice", "bob", "carol"},
			captured: []string{"dave"},
			filter:   lyingFilter{passesTests: true},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			access := make(map[string]natlab.Access)
			for _, member := range slices.Concat(test.free, test.captured) {
				access[member] = natlab.Symmetric
			}
			f := newFederation(t, "liar", false, access, "kubo1", "kubo2", "liars")
			honest := f.startKuboWith(map[string]string{"Swarm.RelayService.Enabled": "false"}, "kubo1", "ed25519")
			f.startKubo("kubo2", "ed25519", honest)
			liar := f.startLiars("liars", test.filter)
			for _, m := range f.Members {
				f.initAtHome(m, honest.tcp, liar)
			}
			f.CreateByFiles()

			for _, member := range test.captured {
				must.Do(t, f.lab.Cut(member, "kubo1"))
				must.Do(t, f.lab.Cut(member, "kubo2"))
			}
			f.Start()
			for _, member := range test.captured {
				f.awaitCapture(member, test.filter)
			}
			f.await("only the free members are connected", func(l link) bool {
				return l.isUp() == (slices.Contains(test.free, l.from) && slices.Contains(test.free, l.to))
			})

			must.Do(t, f.lab.Heal())

			f.awaitWithin(3*time.Minute, "all are connected", link.isUp)
		})
	}
}

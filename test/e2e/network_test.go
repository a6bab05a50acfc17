package e2e

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/multiformats/go-multiaddr"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/daemons"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

// The members listen on addresses that aren't on their cards, so they can only meet through the seed node.
func TestMembersMeetThroughASeedNodeAndPayWithoutItUnderAFlood(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t)
	relay := f.process("relay")
	seed := relay.StartRelay("--listen", freeMultiaddr(t))
	f.add("alice", "bob", "carol", "dave")
	f.CreateByFiles()
	var members []peer.AddrInfo
	for _, m := range f.Members {
		address := multiaddr.StringCast(freeMultiaddr(t))
		members = append(members, peer.AddrInfo{ID: m.PeerID(), Addrs: []multiaddr.Multiaddr{address}})
		m.Configure("listen", "['"+address.String()+"']")
		m.Configure("seeds", "['"+seed+"']")
		m.Start()
	}
	f.AwaitHealth()
	f.Fund(len(members))
	relay.Kill()

	connected := sendNonMembers(t, members)
	for _, m := range f.Members {
		m.Kill()
		f.Pay("without-" + m.Name)
		m.Start()
		f.AwaitHealth()
	}
	if connected.Load() == 0 {
		t.Error("no non-member peer connected, so the test proves nothing")
	}
}

// sendNonMembers connects a thousand non-member peers per minute to each member until the test ends. Each peer has its
// own identity and address. It returns the number of peers that have connected so far.
func sendNonMembers(t *testing.T, members []peer.AddrInfo) *atomic.Int64 {
	var connected atomic.Int64
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		next := time.NewTicker(time.Minute / 1000)
		defer next.Stop()
		for n := 0; t.Context().Err() == nil; n++ {
			<-next.C
			for i, member := range members {
				from := netip.AddrFrom4([4]byte{127, byte(100 + i), byte(n >> 8), byte(n)})
				wg.Go(func() { visit(t.Context(), member, from, n, &connected) })
			}
		}
	})
	return &connected
}

// visit queries the DHT, tries to use the members' protocols, and stays connected for a while.
func visit(ctx context.Context, to peer.AddrInfo, from netip.Addr, n int, connected *atomic.Int64) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := rawpeer.Dial(ctx, to, rawpeer.Options{From: from, Answer: func(s network.MuxedStream) {
		if n%2 == 0 { // the other non-member peers leave the member's streams unanswered
			s.Reset()
		}
	}})
	if err != nil {
		return
	}
	defer s.Close()
	connected.Add(1)
	send := func(p protocol.ID, data []byte) {
		if out, err := s.Open(ctx, p); err == nil {
			out.Write(data)
		}
	}
	findNode := append([]byte{38, 0x08, 0x04, 0x12, 34, 0x12, 32}, make([]byte, 32)...)
	rand.Read(findNode[7:])
	send(p2p.DHTProtocol, findNode)
	channels := protocols.Acknowledged()
	frame := append(binary.BigEndian.AppendUint32(nil, uint32(len(findNode))), findNode...)
	send(protocol.ID(p2p.Prefix+string(channels[n%len(channels)])), frame)
	select {
	case <-s.Gone():
	case <-ctx.Done():
	}
}

func TestMembersOnALinePayThroughEachOther(t *testing.T) {
	level.Need(t, level.CI)
	f := newFederation(t)
	names := []string{"alice", "bob", "carol", "dave"}
	f.add(names...)
	sparse := daemons.BuildSparse(t)
	for i, m := range f.Members {
		m.SetNeighbors(slices.Concat(names[max(i-1, 0):i], names[i+1:min(i+2, len(names))]))
		f.Members[i] = m.Using(sparse)
	}
	f.launch(1)
	f.Pay("over-three-hops")

	alice := &daemons.Federation{T: t, Members: f.Members[:1]}
	alice.Await("bob and carol forward to dave", func(ctx context.Context, m *daemons.Member) error {
		list, err := m.API.ListMembers(ctx, new(pb.ListMembersRequest))
		for _, other := range list.GetMembers() {
			via := xslices.Map(other.Forwarders, (*pb.MemberRef).GetDisplayName)
			if other.DisplayName == "dave" && !slices.Equal(via, names[1:3]) {
				return fmt.Errorf("the forwarders are %v", via)
			}
		}
		return err
	})

	t.Run("dashboard", func(t *testing.T) {
		page := browser.New(t)
		page.Open(dashboardLink(f.Members[0]))
		page.AwaitText("4 of 4 online", "bob direct", "carol forwarded by bob", "dave forwarded by bob and carol")
	})
}

package p2p

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/identify"
	identifypb "github.com/libp2p/go-libp2p/p2p/protocol/identify/pb"
	ma "github.com/multiformats/go-multiaddr"
	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
)

// addressFlooder connects a non-member from its own IP address. The peer claims the given protocols and as many
// addresses as libp2p reads, which is nine messages of 8 KiB.
func addressFlooder(tb testing.TB, to *node, i int, protocols ...string) *rawpeer.Conn {
	tb.Helper()
	reply := []byte("\x13/multistream/1.0.0\n\x0f" + identify.ID + "\n")
	for part := range 9 {
		m := &identifypb.Identify{AgentVersion: proto.String("flooder"), Protocols: protocols}
		for port := range 750 {
			m.ListenAddrs = append(m.ListenAddrs,
				ma.StringCast(fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", 1+part*750+port)).Bytes())
		}
		raw := must.Get(proto.Marshal(m))
		reply = append(binary.AppendUvarint(reply, uint64(len(raw))), raw...)
	}

	target := info(tb, to)
	c, err := rawpeer.Dial(deadline(tb), target, rawpeer.Options{
		Dialer: from(tb, netip.AddrFrom4([4]byte{127, 9, byte(i >> 8), byte(i)})),
		Answer: func(s network.MuxedStream) {
			s.Write(reply)
			s.Close()
		},
	})
	must.Do(tb, err)
	return c
}

// addressFlooders returns the peers whose claimed addresses n has stored.
func addressFlooders(n *node) []peer.ID {
	var out []peer.ID
	for _, id := range n.host.Network().Peers() {
		if agent, _ := n.host.Peerstore().Get(id, "AgentVersion"); agent == "flooder" {
			out = append(out, id)
		}
	}
	return out
}

func TestNonMembersAreForgotten(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		bob := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		alice.awaitUp(ids...)

		const nonMembers = 20
		var conns []*rawpeer.Conn
		for i := range nonMembers {
			conns = append(conns, addressFlooder(t, alice, i))
		}
		eventually(t, "all addresses have arrived", func() bool { return len(addressFlooders(alice)) == nonMembers })
		for _, id := range addressFlooders(alice) {
			if known := alice.host.Peerstore().Addrs(id); len(known) < 100 || len(known) > 500 {
				t.Errorf("%d addresses of a non-member are known, want 100 to 500", len(known))
			}
		}

		for _, c := range conns {
			c.Close()
		}
		bob.stop()
		alice.awaitEvent(PeerDown{ID: bob.ID()})
		eventually(t, "non-members are forgotten", func() bool {
			return len(alice.host.Peerstore().PeersWithAddrs()) == 2
		})
		if len(alice.host.Peerstore().Addrs(bob.self)) == 0 {
			t.Error("a member's addresses were forgotten")
		}
	})
}

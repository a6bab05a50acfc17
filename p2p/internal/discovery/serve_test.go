package discovery

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	kbucket "github.com/libp2p/go-libp2p-kbucket"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"google.golang.org/protobuf/proto"

	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// bloated returns a peer with many long addresses.
func bloated(id peer.ID) peer.AddrInfo {
	info := peer.AddrInfo{ID: id}
	name := strings.Repeat("x", maxAddr-20)
	for port := range 4 * maxAddrsPerPeer {
		info.Addrs = append(info.Addrs, ma.StringCast(fmt.Sprintf("/ip4/51.0.0.1/tcp/%d/sni/%s", 1+port, name)))
	}
	return info
}

// newServer returns a server whose routing table is full of bloated peers.
func newServer(tb testing.TB) *server {
	h := must.Get(barehost.New(barehost.Config{}))
	tb.Cleanup(func() { h.Close() })

	var table []peer.ID
	for i := range 2 * maxAnswerPeers {
		table = append(table, peer.ID(fmt.Sprint("server", i)))
		h.Peerstore().AddAddrs(table[i], bloated(table[i]).Addrs, time.Hour)
	}
	return &server{
		records: newRecords(h, addrFilter{}, func(id peer.ID) bool { return id == "member" }),
		addrs:   h.Peerstore(),
		nearest: func(_ kbucket.ID, count int) []peer.ID { return slices.Clone(table[:count]) },
	}
}

func encodeRequest(kind kadpb.Message_MessageType, key string, providers ...peer.AddrInfo) []byte {
	m := &kadpb.Message{Type: kind, Key: []byte(key), ProviderPeers: kadpb.RawPeerInfosToPBPeers(providers)}
	return must.Get(proto.Marshal(m))
}

// wantBounded checks that a client would accept the size of an answer.
func wantBounded(t *testing.T, answer *kadpb.Message) {
	t.Helper()
	if size := proto.Size(answer); size > maxAnswer {
		t.Errorf("the answer has %d bytes, want at most %d", size, maxAnswer)
	}
	if n := len(answer.GetCloserPeers()); n > maxAnswerPeers {
		t.Errorf("the answer has %d peers, want at most %d", n, maxAnswerPeers)
	}
	if n := len(answer.GetProviderPeers()); n > maxAnswerProviders {
		t.Errorf("the answer has %d providers, want at most %d", n, maxAnswerProviders)
	}
}

// A flood can't displace a member's record or the server's own, either from the store or from an answer.
func TestFloodOfRecordsHidesNoMember(t *testing.T) {
	srv := newServer(t)
	members := []peer.ID{"member", srv.records.host.ID()}
	ids := slices.Clone(members)
	for i := range 2 * providersPerNet { // They have no connection, and so count as one network.
		ids = append(ids, peer.ID(fmt.Sprint("neighbor", i)))
	}

	for _, id := range ids {
		srv.handleRequest(id, encodeRequest(kadpb.Message_ADD_PROVIDER, "federation", bloated(id)))
	}
	addrs := srv.records.keys["federation"][0].info.Addrs
	if cap(addrs) > maxAddrsPerPeer {
		t.Errorf("a record keeps %d addresses in memory, want at most %d", cap(addrs), maxAddrsPerPeer)
	}

	// The second flood comes from many networks.
	for i := range 2 * providersPerKey {
		srv.records.add("federation", provider{
			info: peer.AddrInfo{ID: peer.ID(fmt.Sprint("stranger", i)), Addrs: addrs},
			at:   time.Now(),
			net:  netip.PrefixFrom(netip.AddrFrom4([4]byte{51, byte(i >> 8), byte(i), 0}), 24),
		})
	}

	answer, _ := srv.handleRequest("asker", encodeRequest(kadpb.Message_GET_PROVIDERS, "federation"))
	wantBounded(t, answer)
	for _, p := range answer.ProviderPeers[:len(members)] {
		if !slices.Contains(members, peer.ID(p.Id)) {
			t.Errorf("the answer has %q instead of a member", p.Id)
		}
	}
}

// A request stores at most a record of its sender, and nothing if it is refused. Clients accept the answer's size.
func FuzzRequest(f *testing.F) {
	srv := newServer(f)
	for kind := range kadpb.Message_MessageType(len(kadpb.Message_MessageType_name) + 1) {
		for _, key := range []string{"", "server30", strings.Repeat("k", maxKey+1)} {
			addrs := []ma.Multiaddr{ma.StringCast("/ip4/51.0.0.1/tcp/1")}
			f.Add(encodeRequest(kind, key,
				peer.AddrInfo{ID: "member", Addrs: addrs}, peer.AddrInfo{ID: "sender", Addrs: addrs}))
		}
	}

	f.Fuzz(func(t *testing.T, request []byte) {
		srv.records = newRecords(srv.records.host, addrFilter{}, srv.records.isMember)
		answer, ok := srv.handleRequest("sender", request)

		wantBounded(t, answer)
		most := 0
		if ok && answer == nil { // an accepted ADD_PROVIDER
			most = 1
		}
		if got := srv.records.total; got > most {
			t.Errorf("%d records after the answer %v, %t; want at most %d", got, answer, ok, most)
		}

		for key, set := range srv.records.keys {
			if key == "" || len(key) > maxKey {
				t.Errorf("a record has the key %q, want 1 to %d bytes", key, maxKey)
			}
			if id := set[0].info.ID; id != "sender" {
				t.Errorf("the record belongs to %q, want the sender", string(id))
			}
			if n := len(set[0].info.Addrs); n > maxAddrsPerPeer {
				t.Errorf("the record has %d addresses, want at most %d", n, maxAddrsPerPeer)
			}
		}
	})
}

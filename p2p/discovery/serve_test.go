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
)

// bloated returns a peer with many long addresses.
func bloated(id peer.ID) peer.AddrInfo {
	info, name := peer.AddrInfo{ID: id}, strings.Repeat("x", maxAddr-20)
	for port := range 4 * maxFound {
		info.Addrs = append(info.Addrs, ma.StringCast(fmt.Sprintf("/ip4/51.0.0.1/tcp/%d/sni/%s", 1+port, name)))
	}
	return info
}

// newServer returns a server whose routing table is full of bloated peers.
func newServer(tb testing.TB) *server {
	h, err := barehost.New(barehost.Config{})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { h.Close() })
	var table []peer.ID
	for i := range 2 * maxAnswerPeers {
		table = append(table, peer.ID(fmt.Sprint("server", i)))
		h.Peerstore().AddAddrs(table[i], bloated(table[i]).Addrs, time.Hour)
	}
	return &server{
		records: newRecords(h, hints{}, func(id peer.ID) bool { return id == "member" }), addrs: h.Peerstore(),
		nearest: func(_ kbucket.ID, count int) []peer.ID { return slices.Clone(table[:count]) },
	}
}

func encodeRequest(kind kadpb.Message_MessageType, key string, providers ...peer.AddrInfo) []byte {
	m := &kadpb.Message{Type: kind, Key: []byte(key), ProviderPeers: kadpb.RawPeerInfosToPBPeers(providers)}
	raw, _ := proto.Marshal(m)
	return raw
}

// wantBounded checks that a client would accept the size of an answer.
func wantBounded(t *testing.T, answer *kadpb.Message) {
	t.Helper()
	size, closer, providers := proto.Size(answer), len(answer.GetCloserPeers()), len(answer.GetProviderPeers())
	if size > maxAnswer || closer > maxAnswerPeers || providers > maxAnswerProviders {
		t.Errorf("the answer has %d bytes, %d peers and %d providers", size, closer, providers)
	}
}

// No flood displaces the record of a member or of the server itself, from the store or from an answer.
func TestFloodOfRecordsHidesNoMember(t *testing.T) {
	v := newServer(t)
	members := []peer.ID{"member", v.records.host.ID()}
	ids := slices.Clone(members)
	for i := range 2 * providersPerNet { // They have no connection, and so count as one network.
		ids = append(ids, peer.ID(fmt.Sprint("neighbour", i)))
	}
	for _, id := range ids {
		v.handleRequest(id, encodeRequest(kadpb.Message_ADD_PROVIDER, "federation", bloated(id)))
	}
	addrs := v.records.keys["federation"][0].info.Addrs
	if cap(addrs) > maxFound {
		t.Errorf("a record keeps %d addresses in memory", cap(addrs))
	}
	for i := range 2 * providersPerKey {
		v.records.add("federation", provider{
			info: peer.AddrInfo{ID: peer.ID(fmt.Sprint("stranger", i)), Addrs: addrs}, at: time.Now(),
			net: netip.PrefixFrom(netip.AddrFrom4([4]byte{51, byte(i >> 8), byte(i), 0}), 24),
		})
	}
	answer, _ := v.handleRequest("asker", encodeRequest(kadpb.Message_GET_PROVIDERS, "federation"))
	wantBounded(t, answer)
	for _, p := range answer.ProviderPeers[:len(members)] {
		if !slices.Contains(members, peer.ID(p.Id)) {
			t.Errorf("the answer has %q in the place of a member", p.Id)
		}
	}
}

// A request stores at most a record of its sender, and nothing if it is refused. Clients accept the answer's size.
func FuzzRequest(f *testing.F) {
	v := newServer(f)
	for kind := range kadpb.Message_MessageType(len(kadpb.Message_MessageType_name) + 1) {
		for _, key := range []string{"", "server30", strings.Repeat("k", maxKey+1)} {
			addrs := []ma.Multiaddr{ma.StringCast("/ip4/51.0.0.1/tcp/1")}
			f.Add(encodeRequest(kind, key,
				peer.AddrInfo{ID: "member", Addrs: addrs}, peer.AddrInfo{ID: "sender", Addrs: addrs}))
		}
	}
	f.Fuzz(func(t *testing.T, request []byte) {
		v.records = newRecords(v.records.host, hints{}, v.records.isMember)
		answer, ok := v.handleRequest("sender", request)
		wantBounded(t, answer)
		if isStored := v.records.total > 0; v.records.total > 1 || (isStored && (!ok || answer != nil)) {
			t.Errorf("%d records after the answer %v, %t", v.records.total, answer, ok)
		}
		for key, set := range v.records.keys {
			if key == "" || len(key) > maxKey || set[0].info.ID != "sender" || len(set[0].info.Addrs) > maxFound {
				t.Errorf("the key %q has the record %v", key, set[0])
			}
		}
	})
}

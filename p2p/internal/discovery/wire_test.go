package discovery

import (
	"bytes"
	"encoding/binary"
	"testing"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-msgio/pbio"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/wireformat"
)

func TestWireFormat(t *testing.T) {
	addr := ma.StringCast("/ip4/192.0.2.1/tcp/9470")

	t.Run("addresses", func(t *testing.T) {
		var frames [][]byte
		items := [][]byte{
			encodeAddrs([]ma.Multiaddr{addr, addr}),
			encodeRecord("card"),
			encodeAbsent([]peer.ID{"alice", "carol"}),
		}
		for _, item := range items {
			frames = append(frames, append(binary.BigEndian.AppendUint32(nil, uint32(len(item))), item...))
		}
		wireformat.CheckGolden(t, frames, "addresses/1")
	})

	t.Run("kad", func(t *testing.T) { // libp2p's messages under our own protocol ID
		var encodings [][]byte
		kinds := []kadpb.Message_MessageType{
			kadpb.Message_FIND_NODE, kadpb.Message_GET_PROVIDERS, kadpb.Message_ADD_PROVIDER,
		}
		for _, kind := range kinds {
			m := kadpb.NewMessage(kind, []byte("key"), 0)
			m.ProviderPeers = kadpb.RawPeerInfosToPBPeers([]peer.AddrInfo{{ID: "peer", Addrs: []ma.Multiaddr{addr}}})
			var b bytes.Buffer
			if err := pbio.NewDelimitedWriter(&b).WriteMsg(m); err != nil {
				t.Fatal(err)
			}
			encodings = append(encodings, b.Bytes())
		}
		wireformat.CheckGolden(t, encodings, "kad/1.0.0")
	})

	t.Run("rendezvous", func(t *testing.T) { // DHT key for finding members
		wireformat.CheckGolden(t, [][]byte{rendezvousKey([32]byte{1}).Bytes()}, rendezvousTag)
	})

	t.Run("fingerprint", func(t *testing.T) { // DHT key for finding the host of a setup session
		wireformat.CheckGolden(t, [][]byte{fingerprintKey([8]byte{1}).Bytes()}, fingerprintTag)
	})
}

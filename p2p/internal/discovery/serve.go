package discovery

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	kbucket "github.com/libp2p/go-libp2p-kbucket"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-msgio"
	"github.com/libp2p/go-msgio/pbio"
)

const (
	// maxRequest is the maximum size of a DHT request, in bytes. A request contains a key and at most the sender's
	// addresses, so it rarely exceeds 2 KiB.
	maxRequest = 16 << 10

	maxKey         = 80          // bytes, as in the library
	requestTimeout = time.Minute // for reading a request and writing the response
)

// A dhtHost is the host we pass to the DHT library. The library decides when this node acts as a server, and dhtHost
// then installs serve instead of the library's handler. It also shortens the dial timeout, because a malicious server
// can return many peers that never respond.
type dhtHost struct {
	host.Host
	timeout time.Duration // timeout for one dial
	serve   network.StreamHandler
}

func (h dhtHost) Connect(ctx context.Context, to peer.AddrInfo) error {
	ctx, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()
	return h.Host.Connect(ctx, to)
}

func (h dhtHost) SetStreamHandler(id protocol.ID, _ network.StreamHandler) {
	h.Host.SetStreamHandler(id, h.serve)
}

// A server handles the requests in libp2p's Kademlia specification, except those for values.
//
// It replaces the library's handler, which can't withstand a flood of provider records. See
// docs/development/adr/0015-libp2p-host-and-dht.md.
type server struct {
	records *records
	addrs   peerstore.AddrBook
	nearest func(key kbucket.ID, count int) []peer.ID // searches the routing table
	allow   func(network.Conn) bool                   // charges one request to the rate limit
}

// serve handles the requests on a stream, and resets it as soon as one is rejected.
func (s *server) serve(stream network.Stream) {
	in := msgio.NewVarintReaderSize(stream, maxRequest)
	out := pbio.NewDelimitedWriter(stream)
	for {
		if err := stream.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
			break
		}
		request, err := in.ReadMsg()
		if errors.Is(err, io.EOF) {
			stream.Close()
			return
		}
		if err != nil {
			break
		}

		if !s.allow(stream.Conn()) {
			stream.ResetWithError(network.StreamRateLimited)
			return
		}
		answer, ok := s.handleRequest(stream.Conn().RemotePeer(), request)
		if !ok {
			break
		}

		if answer == nil {
			continue
		}
		if err := out.WriteMsg(answer); err != nil {
			break
		}
	}
	stream.ResetWithError(network.StreamProtocolViolation)
}

// handleRequest returns the response to an encoded request, or nil for ADD_PROVIDER, which doesn't have one. ok is
// false if the request is malformed or unsupported.
func (s *server) handleRequest(from peer.ID, raw []byte) (answer *kadpb.Message, ok bool) {
	var request kadpb.Message
	if err := kadpb.Unmarshal(raw, &request); err != nil {
		return nil, false
	}
	isMissingKey := len(request.Key) == 0 && request.Type != kadpb.Message_PING
	if isMissingKey || len(request.Key) > maxKey {
		return nil, false
	}

	answer = &kadpb.Message{Type: request.Type}
	switch request.Type {
	case kadpb.Message_PING:
		// The response only contains the type.
	case kadpb.Message_ADD_PROVIDER:
		for _, p := range request.ProviderPeers {
			if peer.ID(p.Id) == from && len(p.Addrs) > 0 { // Records are not signed, so a peer may add only its own.
				s.records.put(request.Key, kadpb.PBPeerToPeerInfo(p))
				return nil, true
			}
		}
		return nil, false
	case kadpb.Message_GET_PROVIDERS:
		answer.Key = request.Key
		answer.ProviderPeers = kadpb.RawPeerInfosToPBPeers(s.records.sample(request.Key))
		answer.CloserPeers = s.describe(s.closerPeers(request.Key, from))
	case kadpb.Message_FIND_NODE:
		ids := s.closerPeers(request.Key, from)
		if target := peer.ID(request.Key); !slices.Contains(ids, target) {
			ids = append(ids, target) // DHT clients don't appear in routing tables
		}
		answer.CloserPeers = s.describe(ids)
	default:
		return nil, false
	}
	return answer, true
}

// closerPeers returns the servers closest to key, excluding asker.
func (s *server) closerPeers(key []byte, asker peer.ID) []peer.ID {
	ids := s.nearest(kbucket.ConvertKey(string(key)), maxAnswerPeers)
	ids = slices.DeleteFunc(ids, func(id peer.ID) bool { return id == asker })
	return ids[:min(len(ids), maxAnswerPeers-1)]
}

// describe returns the peers in ids whose addresses are known. It only lists as many addresses as a client will keep,
// public ones first. Peers choose their own addresses, so they could otherwise push a response over maxAnswer and hide
// the records in it.
func (s *server) describe(ids []peer.ID) []*kadpb.Message_Peer {
	public, all := addrFilter{}, addrFilter{local: true}
	var infos []peer.AddrInfo
	for _, id := range ids {
		known := slices.Clone(s.addrs.Addrs(id))
		addrs := public.apply(known)
		addrs = append(addrs, slices.DeleteFunc(known, public.accepts)...)
		addrs = all.apply(addrs)
		if len(addrs) > 0 {
			infos = append(infos, peer.AddrInfo{ID: id, Addrs: addrs})
		}
	}
	return kadpb.RawPeerInfosToPBPeers(infos)
}

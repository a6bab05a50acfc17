package discovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-msgio/pbio"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// Limits on a single DHT response. Responses are untrusted, and every peer and address in one can cause this node to
// open a connection.
const (
	maxAnswer          = 256 << 10 // bytes
	maxAnswerPeers     = 21        // closest peers: a bucket of 20, plus the requested peer
	maxAnswerProviders = 64
	maxAddrsPerPeer    = 8   // addresses kept per peer
	maxClaimedAddrs    = 64  // any more addresses for one peer counts as a bad response
	maxAddr            = 320 // bytes per address
	maxAddrParts       = 12  // components per address; each takes far more memory than its encoding
)

// addrFilter filters addresses from untrusted peers. Unless local is set, it drops private and loopback addresses,
// which a peer could use to make this node dial machines on its own network, and DNS names, which could resolve to such
// addresses.
type addrFilter struct {
	local bool

	// canDial, if non-nil, is used to drop addresses we have no transport for. IPFS nodes list so many of those that
	// they would crowd out the usable ones.
	canDial func(ma.Multiaddr) bool
}

func (f addrFilter) accepts(a ma.Multiaddr) bool {
	if len(a) > maxAddrParts || len(a.Bytes()) > maxAddr {
		return false
	}
	if f.canDial != nil && !f.canDial(a) {
		return false
	}
	if f.local {
		return true
	}

	isIP := len(a) > 0 && (a[0].Code() == ma.P_IP4 || a[0].Code() == ma.P_IP6)
	return isIP && manet.IsPublicAddr(a)
}

// apply returns the first maxAddrsPerPeer acceptable addresses.
func (f addrFilter) apply(in []ma.Multiaddr) []ma.Multiaddr {
	out := ma.FilterAddrs(in, f.accepts)
	return slices.Clone(out[:min(len(out), maxAddrsPerPeer)]) // a copy, so that the other addresses can be freed
}

// requestSender sends each DHT request on its own stream, then limits and filters the response. libp2p's sender would
// read up to 4 MiB and accept all of it.
type requestSender struct {
	host       host.Host
	protos     []protocol.ID
	filter     addrFilter
	anyKey     bool          // accept peers with any key type, not just Ed25519
	timeout    time.Duration // timeout for one request
	badAnswers func()        // counts responses that exceed a limit

	checks sync.Map // in-flight checks, from peer.ID to *serverCheck
}

// A serverCheck asks a server for its own ID, which the DHT library does before adding it to the routing table.
type serverCheck struct {
	done   chan struct{}
	answer *kadpb.Message // set before done is closed; nil after a failure
}

var errAnswer = errors.New("the DHT response exceeds a limit")

// SendRequest implements the DHT's MessageSender.
//
// Concurrent checks of the same server share a response. While the routing table is small, the library rechecks every
// connected peer each time it adds one, so a member would otherwise query each of the others up to ten times at
// startup.
func (s *requestSender) SendRequest(ctx context.Context, to peer.ID, m *kadpb.Message) (*kadpb.Message, error) {
	if m.Type != kadpb.Message_FIND_NODE || peer.ID(m.Key) != to {
		return s.request(ctx, to, m)
	}

	entry, isRunning := s.checks.LoadOrStore(to, &serverCheck{done: make(chan struct{})})
	check := entry.(*serverCheck)
	if !isRunning {
		defer close(check.done)
		defer s.checks.Delete(to)
		var err error
		check.answer, err = s.request(ctx, to, m)
		return check.answer, err
	}

	select {
	case <-check.done:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if check.answer == nil {
		return s.request(ctx, to, m) // the first caller may just have given up
	}
	return check.answer, nil
}

// request sends one request and returns the filtered response.
func (s *requestSender) request(ctx context.Context, to peer.ID, m *kadpb.Message) (*kadpb.Message, error) {
	answer := new(kadpb.Message)
	err := s.exchange(ctx, to, m, answer)
	if err != nil {
		return nil, err
	}

	if isWanted, ok := ctx.Value(providerFilterKey{}).(func(peer.ID) bool); ok {
		answer.ProviderPeers = slices.DeleteFunc(answer.ProviderPeers, func(p *kadpb.Message_Peer) bool {
			return !isWanted(peer.ID(p.GetId()))
		})
	}
	if err := s.check(m, answer); err != nil {
		return nil, err
	}

	if onAnswer, ok := ctx.Value(answerHookKey{}).(func(peer.ID, []peer.AddrInfo)); ok {
		var providers []peer.AddrInfo
		for _, i := range kadpb.PBPeersToPeerInfos(answer.ProviderPeers) {
			providers = append(providers, *i)
		}
		onAnswer(to, providers)
	}
	return answer, nil
}

// answerHookKey is the context key for a func(server peer.ID, providers []peer.AddrInfo) that's called for each
// response during a search.
type answerHookKey struct{}

// providerFilterKey is the context key under which onlyProviders stores its function.
type providerFilterKey struct{}

// onlyProviders returns a context that makes searches ignore providers for which isWanted returns false. Anyone can
// store records under any key in the public DHT, and those records must not use up memory or push a response over the
// limit.
func onlyProviders(ctx context.Context, isWanted func(peer.ID) bool) context.Context {
	return context.WithValue(ctx, providerFilterKey{}, isWanted)
}

// SendMessage implements the DHT's MessageSender.
func (s *requestSender) SendMessage(ctx context.Context, to peer.ID, m *kadpb.Message) error {
	return s.exchange(ctx, to, m, nil)
}

// OnDisconnect implements the DHT's MessageSender. There's no per-peer state to clean up.
func (s *requestSender) OnDisconnect(context.Context, peer.ID) {}

// exchange sends m on a new stream. If answer is non-nil, it then reads the unfiltered response into it.
func (s *requestSender) exchange(ctx context.Context, to peer.ID, m, answer *kadpb.Message) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	stream, err := s.host.NewStream(ctx, to, s.protos...)
	if err != nil {
		return err
	}
	defer stream.Close()

	deadline, _ := ctx.Deadline() // set by WithTimeout above
	if err := stream.SetDeadline(deadline); err != nil {
		stream.Reset()
		return err
	}
	stop := context.AfterFunc(ctx, func() { stream.Reset() })
	defer stop()

	if err := pbio.NewDelimitedWriter(stream).WriteMsg(m); err != nil {
		stream.Reset()
		return err
	}
	if answer == nil {
		return nil
	}

	if err := stream.Scope().ReserveMemory(maxAnswer, network.ReservationPriorityMedium); err != nil {
		stream.Reset()
		return err
	}
	defer stream.Scope().ReleaseMemory(maxAnswer)

	start := time.Now()
	if err := pbio.NewDelimitedReader(stream, maxAnswer).ReadMsg(answer); err != nil {
		stream.Reset()
		return err
	}
	s.host.Peerstore().RecordLatency(to, time.Since(start))
	return nil
}

// check rejects a response that exceeds the limits, and otherwise filters its peers and addresses in place.
func (s *requestSender) check(m, answer *kadpb.Message) error {
	if answer.GetType() != m.GetType() || len(answer.CloserPeers) > maxAnswerPeers ||
		len(answer.ProviderPeers) > maxAnswerProviders {
		s.badAnswers()
		return fmt.Errorf("%w: %v with %d peers and %d providers", errAnswer, answer.GetType(),
			len(answer.CloserPeers), len(answer.ProviderPeers))
	}

	answer.Record = nil
	answer.CloserPeers = s.clean(answer.CloserPeers)
	answer.ProviderPeers = s.clean(answer.ProviderPeers)
	return nil
}

// maxPeerID is the maximum length of a peer ID in bytes, reached when it embeds a 42-byte key.
const maxPeerID = 44

func (s *requestSender) isValidPeerID(raw []byte) bool {
	id, err := peer.IDFromBytes(raw)
	return err == nil && len(raw) <= maxPeerID && (s.anyKey || peers.IsEd25519(id))
}

// clean drops peers with unacceptable IDs, and filters the remaining peers' addresses in place.
func (s *requestSender) clean(in []*kadpb.Message_Peer) []*kadpb.Message_Peer {
	var out []*kadpb.Message_Peer
	for _, p := range in {
		if p == nil || !s.isValidPeerID(p.Id) {
			s.badAnswers()
			continue
		}
		if len(p.Addrs) > maxClaimedAddrs {
			s.badAnswers()
		}

		addrs := s.filter.apply(p.Addresses())
		p.Addrs = nil
		for _, addr := range addrs {
			p.Addrs = append(p.Addrs, addr.Bytes())
		}
		out = append(out, p)
	}
	return out
}

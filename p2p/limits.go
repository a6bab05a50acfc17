package p2p

import (
	"errors"
	"time"

	"github.com/libp2p/go-libp2p/core/connmgr"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	libp2pconnmgr "github.com/libp2p/go-libp2p/p2p/net/connmgr"

	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"

	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/x/rate"
	ma "github.com/multiformats/go-multiaddr"
	xrate "golang.org/x/time/rate"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/reach"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// MaxFrame is the largest body of a frame: 64 KiB of payload and 1 KiB for
	// the headers of the layers above.
	MaxFrame = 64<<10 + 1<<10

	headerSize = 4

	// maxQueueBytes bounds what waits for one member on one protocol: a 1 MiB
	// message in fragments, twice. A member that reads nothing costs at most this
	// times the protocols, and bodies are shared between the queues of a broadcast.
	maxQueueBytes  = 2 << 20
	maxQueueFrames = 1024

	// maxInbox frames of one member wait for the daemon: at most 16 * 65 KiB,
	// about 1 MiB per member. Beyond it nothing is read from that member, so that
	// yamux and TCP hold it back.
	maxInbox = 16

	// A member may send inboundRate bytes per second in the long run, a key
	// generation for 128 members (about 30 MB in all, PERFORMANCE 8.2) in seconds.
	// Each frame costs frameCost more, since the smallest take some 20 µs.
	inboundRate  = 8 << 20
	inboundBurst = 2 << 20
	frameCost    = 1 << 10

	memoryLimit = 256 << 20 // of libp2p: yamux windows and the frames being read; half of it for strangers

	// Each stream takes window bytes of that before anything is sent. Two members have
	// 16 streams, and for moments some more.
	window       = 256 << 10
	memberMemory = 24 * window
	// memberUnread is the most that one member may have us hold, which is more while it reconnects.
	memberUnread = memoryLimit / 8

	// A stranger may need a stream for each circuit that we relay for it, and a few more.
	// What strangers at one address open is less than half of what they all may have.
	strangerStreams = reach.StrangerCircuits + 4
	strangersPerIP  = 12

	// What strangers may do in a second bounds the processor time that they cost, wherever they
	// come from: handshakes and bytes of all of them together, and streams on each connection.
	// One that opens more is closed; a question is a stream, and busy nodes are asked again.
	strangersHandshakes     = 32
	strangersHandshakeBurst = 256
	strangersBytes          = 4 << 20
	strangerStreamRate      = 8
	strangerStreamBurst     = 128

	// memberBytes is what a member may send in a second on one connection, with all that is not
	// in frames: what we relay for it, and what only libp2p sees. readCost is the least that is
	// counted when a socket is read, for members and strangers.
	memberBytes = 2 * inboundRate
	readCost    = 256
)

// A burst below the largest frame would make the limiter refuse it for ever.
const _ = uint(inboundBurst - MaxFrame - frameCost)

// newQuotas sets limits for a federation of n members.
//
// libp2p's default of 8 connections and 16 dials per IP address locks out a member
// after a few restarts, and most members once they share a relay or a NAT. Ours
// admit every member behind one address, twice. Loopback is an address like any
// other: a proxy in front of the node must not be a hole in the limits.
func newQuotas(n int, protos []protocols.Protocol, stats bool, isMember func(peer.ID) bool, isHome func(ma.Multiaddr) bool) (*quotas, error) {
	perIP := 2*n + 32
	defaults := protocolLimits(n, protos)
	var made []network.ResourceManager
	add := func(limits rcmgr.PartialLimitConfig, opts ...rcmgr.Option) error {
		limits.Transient = limits.System // streams without a protocol, too, are limited per peer
		m, err := rcmgr.NewResourceManager(rcmgr.NewFixedLimiter(limits.Build(defaults)),
			append(opts, rcmgr.WithNetworkPrefixLimit([]rcmgr.NetworkPrefixLimit{}, []rcmgr.NetworkPrefixLimit{}))...)
		made = append(made, m)
		return err
	}
	noStats, noRate := rcmgr.WithMetricsDisabled(), rcmgr.WithConnRateLimiters(new(rate.Limiter))

	// One address may hold half of the handshakes, so that a flood from one leaves room
	// for the others.
	handshakes := rcmgr.PartialLimitConfig{System: peerLimits(2*perIP, 1, window)}
	members := rcmgr.PartialLimitConfig{
		System:      peerLimits(4*(n+16), 32*(n+16), memoryLimit/2+n*memberMemory),
		PeerDefault: peerLimits(8, 64+2*n, memberUnread), // circuits overlap while they are renewed
	}
	strangers := rcmgr.PartialLimitConfig{
		System:      peerLimits(2*perIP, 32*(n+16), strangersMemory(n)),
		PeerDefault: peerLimits(4, strangerStreams, 2*strangerStreams*window),
	}
	memberOpts := []rcmgr.Option{noRate}
	if !stats {
		memberOpts = append(memberOpts, noStats)
	}
	err := errors.Join(
		add(handshakes, noStats, connsPerIP(perIP), connRate(n, rate.Limit{})),
		add(members, memberOpts...),
		add(handshakes, noStats, connsPerIP(perIP), connRate(n, rate.Limit{RPS: strangersHandshakes, Burst: strangersHandshakeBurst})),
		add(strangers, noStats, noRate, connsPerIP(strangersPerIP)))
	if err != nil { // unreachable: none of the options fails
		return nil, err
	}
	return &quotas{ResourceManager: made[1], members: quota{made[0], made[1]}, strangers: quota{made[2], made[3]}, isMember: isMember, isHome: isHome,
		bytes: xrate.NewLimiter(strangersBytes, strangersBytes)}, nil
}

// strangersMemory is what all strangers may have a member of a federation of n hold, in bytes.
func strangersMemory(n int) int { return memoryLimit/2 + n<<20 }

// peerLimits allow as much in each direction.
func peerLimits(conns, streams, memory int) rcmgr.ResourceLimits {
	c, s := rcmgr.LimitVal(conns), rcmgr.LimitVal(streams)
	return rcmgr.ResourceLimits{Conns: 2 * c, ConnsInbound: c, ConnsOutbound: c, FD: 2 * c,
		Streams: 2 * s, StreamsInbound: s, StreamsOutbound: s, Memory: rcmgr.LimitVal64(memory)}
}

// connsPerIP limits connections per IPv4 address and per IPv6 /56, which one customer has.
func connsPerIP(count int) rcmgr.Option {
	return rcmgr.WithLimitPerSubnet(
		[]rcmgr.ConnLimitPerSubnet{{PrefixLength: 32, ConnCount: count}},
		[]rcmgr.ConnLimitPerSubnet{{PrefixLength: 56, ConnCount: count}})
}

// connRate limits new connections from one address: a restart of every member several
// times at once, and in the long run more than n members need that dial us every
// maxRedial/2. all limits those from all addresses together.
func connRate(n int, all rate.Limit) rcmgr.Option {
	limit := rate.Limit{RPS: 2 + float64(n)/8, Burst: 8*n + 64}
	return rcmgr.WithConnRateLimiters(&rate.Limiter{GlobalLimit: all, SubnetRateLimiter: peers.Rate(limit)})
}

// protocolLimits bound streams that have a protocol.
func protocolLimits(n int, protos []protocols.Protocol) rcmgr.ConcreteLimitConfig {
	scaling := rcmgr.DefaultLimits
	set := func(id protocol.ID, all, peer rcmgr.BaseLimit) {
		scaling.AddProtocolLimit(id, all, rcmgr.BaseLimitIncrease{})
		scaling.AddProtocolPeerLimit(id, peer, rcmgr.BaseLimitIncrease{})
	}
	// A circuit is a stream from one peer to a relay, and another from there to
	// the other peer. To a relay a member is the end of up to 2n+16 member circuits
	// and 16 of strangers, and so is the relay to a member.
	circuits := 2*n + 32
	hops := rcmgr.BaseLimit{StreamsInbound: 32 * (n + 16), StreamsOutbound: 32 * (n + 16), Streams: 64 * (n + 16), Memory: memoryLimit / 4}
	hopsOfPeer := rcmgr.BaseLimit{StreamsInbound: circuits, StreamsOutbound: circuits, Streams: 2 * circuits, Memory: memoryLimit / 16}
	scaling.AddServiceLimit(relay.ServiceName, hops, rcmgr.BaseLimitIncrease{})
	scaling.AddServicePeerLimit(relay.ServiceName, hopsOfPeer, rcmgr.BaseLimitIncrease{})
	for _, id := range []protocol.ID{proto.ProtoIDv2Hop, proto.ProtoIDv2Stop} {
		set(id, hops, hopsOfPeer)
	}
	// One stream per direction is in use; the others are on their way out when a
	// member reconnects faster than we notice.
	own := rcmgr.BaseLimit{StreamsInbound: 4, StreamsOutbound: 4, Streams: 8, Memory: 8 << 20}
	all := rcmgr.BaseLimit{StreamsInbound: 4 * (n + 16), StreamsOutbound: 4 * (n + 16), Streams: 8 * (n + 16), Memory: memoryLimit}
	for _, p := range protos {
		set(wireID(p), all, own)
	}
	for _, id := range []protocol.ID{heartbeatID, gossipID, clockID} {
		set(id, all, own)
	}
	for _, p := range []protocols.Protocol{FoundProtocol, HistoryProtocol} {
		questions := func(n int) rcmgr.BaseLimit {
			return rcmgr.BaseLimit{StreamsInbound: n, StreamsOutbound: n, Streams: 2 * n, Memory: questionsMemory}
		}
		set(wireID(p), questions(maxQuestions), questions(questionsPerIP))
	}
	return scaling.Scale(memoryLimit, 8*n+192)
}

// newConnManager closes connections of strangers above 16 once there are more
// than 2n+48 in all. Those of members and seeds are protected. On a seed the connections in the lobby
// come on top of that, or strangers could have all others closed by connecting often enough.
func newConnManager(n int, seed bool) (connmgr.ConnManager, error) {
	most := 2*n + 48
	if seed {
		most += seedPlaces
	}
	return libp2pconnmgr.NewConnManager(16, most,
		libp2pconnmgr.WithGracePeriod(30*time.Second),
		libp2pconnmgr.WithSilencePeriod(10*time.Second))
}

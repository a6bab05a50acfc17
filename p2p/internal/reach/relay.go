package reach

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	pbv2 "github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/util"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"github.com/prometheus/client_golang/prometheus"
)

// These constants bound the relay's costs by limiting each circuit's duration and its bytes in each direction. The
// relay closes a circuit when it hits either limit, and the peers then open a new one.
const (
	// Limits for members. They're generous: key generation for 128 members transfers about 30 MB per member.
	memberBytes = 1 << 30
	memberTime  = 24 * time.Hour

	// Limits for non-members. They're enough to send a query or coordinate hole punching.
	nonMemberBytes = 128 << 10
	nonMemberTime  = 2 * time.Minute

	nonMemberSlots = 128 // total reservations, with at most 8 per IP address

	// NonMemberCircuits is the maximum number of non-member circuits open from, or to, a single peer.
	NonMemberCircuits = 16

	relayBuffer = 4 << 10 // buffer size for each direction of a circuit
	maxRequest  = 4 << 10 // maximum size of a relay request, in bytes
)

// service is the relay service, which runs while this node is public. Members get high limits and non-members get low
// ones. libp2p's relay only has one set of limits, so the service runs two relays behind a single stream handler. A
// member's reservation is made on both, so that non-members such as joining nodes can reach a private member under the
// low limits.
type service struct {
	host     host.Host
	members  int
	isMember func(peer.ID) bool
	local    bool                // reservations may include non-public addresses
	slots    int                 // see Config.NonMemberSlots
	metrics  relay.MetricsTracer // shared by both relays; may be nil

	mu     sync.Mutex
	closed bool           // set by close; prevents the service from restarting
	relays []*relay.Relay // the relays for members and for non-members; nil while the service is off
}

func (s *service) limits() (members, nonMembers relay.Resources) {
	members = relay.Resources{
		Limit:                 &relay.RelayLimit{Duration: memberTime, Data: memberBytes},
		ReservationTTL:        time.Hour,
		MaxReservations:       s.members,
		MaxCircuits:           2*s.members + 16, // to and from every member, twice while connections are replaced
		BufferSize:            relayBuffer,
		MaxReservationsPerIP:  s.members,
		MaxReservationsPerASN: s.members,
	}

	nonMembers = relay.DefaultResources()
	nonMembers.Limit = &relay.RelayLimit{Duration: nonMemberTime, Data: nonMemberBytes}
	nonMembers.MaxReservations = cmp.Or(s.slots, nonMemberSlots)
	nonMembers.MaxCircuits = NonMemberCircuits
	nonMembers.BufferSize = relayBuffer
	return members, nonMembers
}

func relayMetrics(reg prometheus.Registerer) relay.MetricsTracer {
	if reg == nil {
		return nil
	}
	return relay.NewMetricsTracer(relay.WithRegisterer(reg))
}

// setRunning starts or stops the service.
func (s *service) setRunning(on bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	isRunning := s.relays != nil
	if on == isRunning || (on && s.closed) {
		return nil
	}

	if !on {
		s.host.RemoveStreamHandler(proto.ProtoIDv2Hop)
		err := errors.Join(s.relays[0].Close(), s.relays[1].Close())
		s.relays = nil
		return err
	}

	forMembers, forNonMembers := s.limits()
	members, err := s.relay(forMembers)
	if err != nil {
		return fmt.Errorf("start relay for members: %w", err)
	}
	nonMembers, err := s.relay(forNonMembers)
	if err != nil {
		s.relays[0].Close()
		s.relays = nil
		return fmt.Errorf("start relay for non-members: %w", err)
	}
	s.host.SetStreamHandler(proto.ProtoIDv2Hop, func(stream network.Stream) { s.handle(stream, members, nonMembers) })
	return nil
}

// relay starts a libp2p relay and returns its request handler.
func (s *service) relay(limits relay.Resources) (network.StreamHandler, error) {
	h := &capturingHost{Host: s.host}
	r, err := relay.New(h, relay.WithResources(limits), relay.WithMetricsTracer(s.metrics),
		relay.WithReservationAddressFilter(func(a ma.Multiaddr) bool { return s.local || manet.IsPublicAddr(a) }))
	if err != nil {
		return nil, err
	}
	s.relays = append(s.relays, r)
	return h.handler, nil
}

func (s *service) close() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	return s.setRunning(false)
}

// capturingHost captures the stream handler passed to it instead of registering it.
type capturingHost struct {
	host.Host
	handler network.StreamHandler
}

func (c *capturingHost) SetStreamHandler(_ protocol.ID, handler network.StreamHandler) {
	c.handler = handler
}

func (c *capturingHost) RemoveStreamHandler(protocol.ID) {}

// handle routes a request to the appropriate relay for its sender.
func (s *service) handle(stream network.Stream, members, nonMembers network.StreamHandler) {
	if !s.isMember(stream.Conn().RemotePeer()) {
		nonMembers(stream)
		return
	}

	request, kind, err := readRequest(stream)
	if err != nil {
		stream.Reset()
		return
	}
	if kind == pbv2.HopMessage_RESERVE {
		// The reservation is made on both relays, but the member only expects one response.
		nonMembers(&discardingStream{Stream: stream, in: bytes.NewReader(request)})
	}
	members(&replayingStream{Stream: stream, in: io.MultiReader(bytes.NewReader(request), stream)})
}

// readRequest reads exactly one hop request, and returns its encoding and its type.
func readRequest(s network.Stream) (request []byte, kind pbv2.HopMessage_Type, err error) {
	if err := s.SetReadDeadline(time.Now().Add(relay.StreamTimeout)); err != nil {
		return nil, 0, err
	}
	r := util.NewDelimitedReader(s, maxRequest)
	defer r.Close()
	var msg pbv2.HopMessage
	if err := r.ReadMsg(&msg); err != nil {
		return nil, 0, err
	}

	var encoded bytes.Buffer
	err = util.NewDelimitedWriter(&encoded).WriteMsg(&msg)
	return encoded.Bytes(), msg.GetType(), err
}

// replayingStream replays the bytes that were already read from a stream before reading the rest.
type replayingStream struct {
	network.Stream
	in io.Reader
}

func (r *replayingStream) Read(p []byte) (int, error) { return r.in.Read(p) }

// discardingStream is a stream that reads from in and discards all writes.
type discardingStream struct {
	network.Stream
	in io.Reader
}

func (s *discardingStream) Read(p []byte) (int, error)                   { return s.in.Read(p) }
func (s *discardingStream) Write(p []byte) (int, error)                  { return len(p), nil }
func (s *discardingStream) Close() error                                 { return nil }
func (s *discardingStream) CloseWrite() error                            { return nil }
func (s *discardingStream) CloseRead() error                             { return nil }
func (s *discardingStream) Reset() error                                 { return nil }
func (s *discardingStream) ResetWithError(network.StreamErrorCode) error { return nil }
func (s *discardingStream) SetDeadline(time.Time) error                  { return nil }
func (s *discardingStream) SetReadDeadline(time.Time) error              { return nil }
func (s *discardingStream) SetWriteDeadline(time.Time) error             { return nil }
func (s *discardingStream) Scope() network.StreamScope                   { return &network.NullScope{} }

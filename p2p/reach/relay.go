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
)

// What one circuit may carry, each way, before the relay cuts it. Circuits are cut
// to bound what a relay gives away; a peer that still needs one opens the next.
const (
	// Between members: a key generation for 128 members is about 30 MB for each
	// (PERFORMANCE 8.2), so a day's work fits many times.
	memberBytes = 1 << 30
	memberTime  = 24 * time.Hour

	// With strangers: enough to ask something, or to agree on a hole to punch.
	strangerBytes = 128 << 10
	strangerTime  = 2 * time.Minute

	strangerSlots = 128 // in all, of which 8 per IP address

	// StrangerCircuits is how many circuits of one stranger, and to one peer, may be open.
	StrangerCircuits = 16

	relayBuffer = 4 << 10 // per direction of a circuit
	maxRequest  = 4 << 10 // bytes of a request to a relay
)

// service relays for others, while we are public: for members with large limits, for
// strangers with small ones. libp2p's relay knows one set of limits, so there are two,
// behind one handler that tells them apart. A member's reservation counts in both, so that
// strangers, for example applicants, reach a private member too, under the limits of strangers.
type service struct {
	host     host.Host
	members  int
	isMember func(peer.ID) bool
	local    bool // also addresses that are not public go into reservations
	slots    int  // see Config.StrangerSlots

	mu     sync.Mutex
	closed bool
	relays []*relay.Relay // for members, for strangers; none while off
}

func (r *service) limits() (members, strangers relay.Resources) {
	members = relay.Resources{
		Limit:                 &relay.RelayLimit{Duration: memberTime, Data: memberBytes},
		ReservationTTL:        time.Hour,
		MaxReservations:       r.members,
		MaxCircuits:           2*r.members + 16, // to and from every member, twice while connections are replaced
		BufferSize:            relayBuffer,
		MaxReservationsPerIP:  r.members,
		MaxReservationsPerASN: r.members,
	}
	strangers = relay.DefaultResources()
	strangers.Limit = &relay.RelayLimit{Duration: strangerTime, Data: strangerBytes}
	strangers.MaxReservations = cmp.Or(r.slots, strangerSlots)
	strangers.MaxCircuits, strangers.BufferSize = StrangerCircuits, relayBuffer
	return members, strangers
}

// turn starts or stops the service.
func (r *service) turn(on bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || on == (r.relays != nil) {
		return nil
	}
	if !on {
		r.host.RemoveStreamHandler(proto.ProtoIDv2Hop)
		err := errors.Join(r.relays[0].Close(), r.relays[1].Close())
		r.relays = nil
		return err
	}
	forMembers, forStrangers := r.limits()
	members, err := r.relay(forMembers)
	if err != nil {
		return fmt.Errorf("start relay for members: %w", err)
	}
	strangers, err := r.relay(forStrangers)
	if err != nil {
		r.relays[0].Close()
		r.relays = nil
		return fmt.Errorf("start relay for strangers: %w", err)
	}
	r.host.SetStreamHandler(proto.ProtoIDv2Hop, func(s network.Stream) { r.handle(s, members, strangers) })
	return nil
}

// relay starts one of libp2p's relays, and returns its handler of requests.
func (r *service) relay(limits relay.Resources) (network.StreamHandler, error) {
	h := &captured{Host: r.host}
	made, err := relay.New(h, relay.WithResources(limits), relay.WithReservationAddressFilter(func(a ma.Multiaddr) bool { return r.local || manet.IsPublicAddr(a) }))
	if err != nil {
		return nil, err
	}
	r.relays = append(r.relays, made)
	return h.handler, nil
}

func (r *service) close() error {
	err := r.turn(false)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	return err
}

// captured is a host that keeps the one handler it is given to itself.
type captured struct {
	host.Host
	handler network.StreamHandler
}

func (c *captured) SetStreamHandler(_ protocol.ID, handler network.StreamHandler) {
	c.handler = handler
}
func (c *captured) RemoveStreamHandler(protocol.ID) {}

func (r *service) handle(s network.Stream, members, strangers network.StreamHandler) {
	if !r.isMember(s.Conn().RemotePeer()) {
		strangers(s)
		return
	}
	request, kind, err := readRequest(s)
	if err != nil {
		s.Reset()
		return
	}
	if kind == pbv2.HopMessage_RESERVE {
		strangers(&unheard{Stream: s, in: bytes.NewReader(request)})
	}
	members(&replayed{Stream: s, in: io.MultiReader(bytes.NewReader(request), s)})
}

// readRequest reads one request to a relay, and no byte more.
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
	var again bytes.Buffer
	err = util.NewDelimitedWriter(&again).WriteMsg(&msg)
	return again.Bytes(), msg.GetType(), err
}

// replayed is a stream of which something was read already.
type replayed struct {
	network.Stream
	in io.Reader
}

func (r *replayed) Read(p []byte) (int, error) { return r.in.Read(p) }

// unheard is a stream that says what it is given, and whose answers nobody hears.
type unheard struct {
	network.Stream
	in io.Reader
}

func (u *unheard) Read(p []byte) (int, error)                   { return u.in.Read(p) }
func (u *unheard) Write(p []byte) (int, error)                  { return len(p), nil }
func (u *unheard) Close() error                                 { return nil }
func (u *unheard) CloseWrite() error                            { return nil }
func (u *unheard) CloseRead() error                             { return nil }
func (u *unheard) Reset() error                                 { return nil }
func (u *unheard) ResetWithError(network.StreamErrorCode) error { return nil }
func (u *unheard) SetDeadline(time.Time) error                  { return nil }
func (u *unheard) SetReadDeadline(time.Time) error              { return nil }
func (u *unheard) SetWriteDeadline(time.Time) error             { return nil }
func (u *unheard) Scope() network.StreamScope                   { return &network.NullScope{} }

package p2p

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/x/rate"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multistream"

	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

// Any peer, member or not, can send queries on these protocols. A stream carries one query and one answer, each encoded
// as
//
//	length (4 bytes, big-endian) || body
//
// after which both sides close it. This package doesn't interpret the bodies.
const (
	// SetupProtocol is used by founders to create a federation with a setup code. Its version is bumped whenever a
	// release changes how charters are built, so that founders running incompatible releases can't start a session.
	SetupProtocol protocols.Protocol = "found/4"

	// HistoryProtocol is used by a node that missed membership changes. It can't catch up over the members-only
	// protocols, because its former peers may no longer list it and it doesn't list the new members.
	HistoryProtocol protocols.Protocol = "history/1"

	// MaxQuery is the maximum size of a query body. It's large enough for a member card.
	MaxQuery = 4 << 10
	// MaxAnswer is the maximum size of an answer body.
	MaxAnswer = 60 << 10
)

// Concurrent queries are limited to maxQueries per protocol and queriesPerIP per address (IPv4, or IPv6 /56). Queries
// are also rate-limited, both per address and overall. The overall rate allows a burst of 8 MiB of answers (128 * 60
// KiB), and 1 MiB per second after that. Members don't count toward these shared limits. Each member gets its own,
// equal to the per-address limits.
const (
	maxQueries    = 32
	queriesPerIP  = 4
	queriesMemory = maxQueries * (MaxQuery + MaxAnswer)
)

var (
	totalQueryRate   = rate.Limit{RPS: 16, Burst: 128}
	addressQueryRate = rate.Limit{RPS: 4, Burst: 64}
)

// ErrAnswer means that an answer is empty or longer than MaxAnswer.
var ErrAnswer = errors.New("malformed answer")

// ErrBusy means that the node rejected the query because of a rate or resource limit. The caller can retry later.
var ErrBusy = errors.New("the node is too busy to answer")

// ErrNoAnswer means that the node has no answer to the query.
var ErrNoAnswer = errors.New("the node has no answer")

// ErrUnsupported means that the node doesn't support the protocol, or supports a different version.
var ErrUnsupported = errors.New("the node does not serve this protocol")

// An Answer handles a query of at most MaxQuery bytes. It returns at most MaxAnswer bytes, or nil to close the stream
// without answering. It's called from multiple goroutines.
type Answer func(ctx context.Context, from protocols.NodeID, query []byte) []byte

// queries sends and answers queries. It's embedded in Host, so its exported methods are part of the package's API.
type queries struct {
	host   host.Host
	finder *discovery.Finder
	paths  *reach.Manager
	roster *atomic.Pointer[linkSet]
	timing *timing

	queryLimits queryLimiter // applies only to non-members
	hasLobby    bool         // Config.Lobby

	// Stream handlers stop when runCtx is canceled. They join wg through trackGoroutine, so Host.Close waits for them.
	runCtx         context.Context
	trackGoroutine func() bool
	wg             *sync.WaitGroup
}

func (h *Host) newQueries() *queries {
	return &queries{
		host:           h.host,
		finder:         h.finder,
		paths:          h.paths,
		roster:         &h.roster,
		timing:         &h.timing,
		queryLimits:    newQueryLimiter(),
		hasLobby:       h.lobby != nil,
		runCtx:         h.runCtx,
		trackGoroutine: h.trackGoroutine,
		wg:             &h.wg,
	}
}

// HandleQueries registers answer as the handler for queries on protocol p. If answer is nil, the host stops serving p.
func (q *queries) HandleQueries(p protocols.Protocol, answer Answer) {
	if answer == nil {
		q.host.RemoveStreamHandler(wireID(p))
		return
	}

	handle := func(s network.Stream) { q.answer(q.runCtx, s, answer) }
	handleNonMember := q.queryLimits.rate.Limit(handle)
	q.host.SetStreamHandler(wireID(p), func(s network.Stream) {
		l := q.roster.Load().links[s.Conn().RemotePeer()]
		switch {
		case q.hasLobby: // the lobby already limits each connection
			handle(s)
		case l == nil:
			handleNonMember(s)
		case l.queries.Allow():
			handle(s)
		default:
			s.ResetWithError(network.StreamRateLimited)
		}
	})
}

// Answerers returns the connected peers, members or not, that claim to answer queries on protocol p.
func (q *queries) Answerers(p protocols.Protocol) []protocols.NodeID {
	var ids []protocols.NodeID
	for _, id := range q.host.Network().Peers() {
		// On error the list is empty, so the peer is skipped.
		if supported, _ := q.host.Peerstore().SupportsProtocols(id, wireID(p)); len(supported) > 0 {
			ids = append(ids, protocols.NodeID(id))
		}
	}
	return ids
}

// queryLimiter limits queries from non-members.
type queryLimiter struct {
	rate *rate.Limiter
	mu   sync.Mutex
	open map[netip.Prefix]int // number of open queries, by address
}

func newQueryLimiter() queryLimiter {
	return queryLimiter{
		open: make(map[netip.Prefix]int),
		rate: &rate.Limiter{GlobalLimit: totalQueryRate, SubnetRateLimiter: peers.Rate(addressQueryRate)},
	}
}

// enter counts a new query. It returns false if the IP address already has queriesPerIP queries open.
func (q *queryLimiter) enter(c network.Conn) bool {
	from := peers.CustomerSubnet(c.RemoteMultiaddr())
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open[from] >= queriesPerIP {
		return false
	}
	q.open[from]++
	return true
}

func (q *queryLimiter) leave(c network.Conn) {
	from := peers.CustomerSubnet(c.RemoteMultiaddr())
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open[from]--
	if q.open[from] == 0 {
		delete(q.open, from)
	}
}

// answer serves the single query on a stream.
func (q *queries) answer(ctx context.Context, s network.Stream, answer Answer) {
	if !q.trackGoroutine() {
		s.ResetWithError(network.StreamShutdown)
		return
	}
	defer q.wg.Done()

	from := s.Conn().RemotePeer()
	isMember := q.roster.Load().links[from] != nil
	if !isMember && !q.hasLobby { // members may share an address
		if !q.queryLimits.enter(s.Conn()) {
			s.ResetWithError(network.StreamRateLimited)
			return
		}
		defer q.queryLimits.leave(s.Conn())
	}

	ctx, cancel := context.WithTimeout(ctx, q.timing.respond)
	defer cancel()
	deadline, _ := ctx.Deadline()
	if err := s.SetWriteDeadline(deadline); err != nil {
		s.Reset()
		return
	}
	// A well-behaved peer sends its query as soon as it opens the stream, so the read deadline is short.
	if err := s.SetReadDeadline(time.Now().Add(q.timing.query)); err != nil {
		s.Reset()
		return
	}

	query, err := readBody(s, MaxQuery)
	if errors.Is(err, errFrameSize) {
		s.ResetWithError(network.StreamProtocolViolation)
		return
	}
	if err != nil {
		s.Reset()
		return
	}

	body := answer(ctx, protocols.NodeID(from), query)
	if len(body) == 0 || len(body) > MaxAnswer {
		s.Reset()
		return
	}
	if err := writeBody(s, body); err != nil {
		s.Reset()
		return
	}
	s.Close()
}

// Ask sends a query to any node and returns the answer. If the node isn't connected, Ask dials addrs, or looks it up in
// the DHT if addrs is empty. The error wraps ErrAnswer, ErrBusy, ErrNoAnswer, ErrUnsupported or a network error.
func (q *queries) Ask(
	ctx context.Context, to protocols.NodeID, addrs []ma.Multiaddr, p protocols.Protocol, query []byte,
) ([]byte, error) {
	id := peer.ID(to)
	if !q.paths.Connected(id) {
		info := peer.AddrInfo{ID: id, Addrs: addrs}
		if len(addrs) == 0 {
			found, err := q.finder.Lookup(ctx, id)
			if err != nil {
				return nil, fmt.Errorf("find %s: %w", id, err)
			}
			info.Addrs = found
		}
		if err := q.paths.Dial(ctx, info); err != nil {
			return nil, err
		}
	}

	ctx, cancel := context.WithTimeout(network.WithAllowLimitedConn(ctx, "frostfed"), 2*q.timing.respond)
	defer cancel()
	s, err := q.host.NewStream(ctx, id, wireID(p))
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", id, askError(err))
	}
	defer s.Reset()
	stop := context.AfterFunc(ctx, func() { s.Reset() }) // a blocked read does not observe ctx
	defer stop()
	deadline, _ := ctx.Deadline()
	if err := s.SetDeadline(deadline); err != nil {
		return nil, err
	}

	if err := writeBody(s, query); err != nil {
		return nil, fmt.Errorf("ask %s: %w", id, askError(err))
	}
	body, err := readBody(s, MaxAnswer)
	if errors.Is(err, errFrameSize) {
		err = ErrAnswer
	}
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", id, askError(err))
	}
	return body, nil
}

// askError translates a peer's refusal into ErrUnsupported, ErrBusy or ErrNoAnswer. Other errors are unchanged.
func askError(err error) error {
	if errors.Is(err, multistream.ErrNotSupported[protocol.ID]{}) {
		return ErrUnsupported
	}

	var reset *network.StreamError
	if !errors.As(err, &reset) || !reset.Remote {
		return err
	}
	switch reset.ErrorCode {
	case network.StreamRateLimited, network.StreamResourceLimitExceeded:
		return ErrBusy
	case network.StreamNoError:
		return ErrNoAnswer
	default:
		return err
	}
}

func writeBody(w io.Writer, body []byte) error {
	_, err := w.Write(appendFrame(make([]byte, 0, headerSize+len(body)), body))
	return err
}

// readBody reads a length-prefixed body of 1 to limit bytes.
func readBody(r io.Reader, limit int) ([]byte, error) {
	size, err := readSize(r, limit)
	if err != nil {
		return nil, err
	}
	body := make([]byte, size)
	_, err = io.ReadFull(r, body)
	return body, err
}

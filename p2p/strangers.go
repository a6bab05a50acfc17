package p2p

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/x/rate"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

// What anybody may ask, member or not. One question per stream, and one answer:
//
//	length (4 bytes, big-endian) || body
//
// in each direction, then both sides close. Bodies are for the layer above.
const (
	// FoundProtocol is for founders of a federation that does not exist yet; see package founding.
	FoundProtocol protocols.Protocol = "found/1"

	// HistoryProtocol is for a node that has missed changes of members. Its former peers may no longer list it, and
	// it does not list the new members, so it cannot catch up over the protocols of members.
	HistoryProtocol protocols.Protocol = "history/1"

	// MaxQuestion is the longest body of a question, which has room for a card.
	MaxQuestion = 4 << 10
	// MaxAnswer is the longest body of an answer.
	MaxAnswer = 60 << 10
)

// Strangers get little: at most maxQuestions are open at once on each protocol, four per
// address (IPv4, or IPv6 /56). There is a rate per address,
// and one for all: a burst of 8 MiB of answers (128 * 60 KiB), then 1 MiB per second.
const (
	maxQuestions    = 32
	questionsPerIP  = 4
	questionsMemory = maxQuestions * (MaxQuestion + MaxAnswer)
)

var (
	strangersRate = rate.Limit{RPS: 16, Burst: 128}
	strangerRate  = rate.Limit{RPS: 4, Burst: 64}
)

// ErrAnswer means an answer that no correct node gives.
var ErrAnswer = errors.New("malformed answer")

// ErrBusy means that the node does not answer now: too many ask, or the same peer asks
// too often.
var ErrBusy = errors.New("the node answers no more questions for the moment")

// ErrNoAnswer means that the node has no answer to the question.
var ErrNoAnswer = errors.New("the node has no answer")

// Answer answers one question, of at most MaxQuestion bytes, with at most MaxAnswer. nil
// closes the stream without an answer. It is called from several goroutines.
type Answer func(ctx context.Context, from protocols.NodeID, question []byte) []byte

// strangers serves questions.
type strangers struct {
	rate *rate.Limiter
	mu   sync.Mutex
	open map[netip.Prefix]int // questions that are open, by address
}

// AnswerStrangers begins to answer questions. Before, and with nil, the protocol is
// unknown here.
func (h *Host) AnswerStrangers(p protocols.Protocol, answer Answer) {
	if answer == nil {
		h.host.RemoveStreamHandler(wireID(p))
		return
	}
	handle := func(s network.Stream) { h.answer(h.running, s, answer) }
	if h.lobby == nil { // a lobby limits each connection by itself
		handle = h.strangers.rate.Limit(handle)
	}
	h.host.SetStreamHandler(wireID(p), handle)
}

// Answerers returns the connected peers, members or not, that claim to answer questions on a protocol.
func (h *Host) Answerers(p protocols.Protocol) []protocols.NodeID {
	var ids []protocols.NodeID
	for _, id := range h.host.Network().Peers() {
		if supported, _ := h.host.Peerstore().SupportsProtocols(id, wireID(p)); len(supported) > 0 {
			ids = append(ids, protocols.NodeID(id))
		}
	}
	return ids
}

func newStrangers() strangers {
	return strangers{open: make(map[netip.Prefix]int),
		rate: &rate.Limiter{GlobalLimit: strangersRate, SubnetRateLimiter: peers.Rate(strangerRate)}}
}

// enter admits questionsPerIP questions from one address.
func (s *strangers) enter(c network.Conn) bool {
	from := peers.Customer(c.RemoteMultiaddr())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[from] >= questionsPerIP {
		return false
	}
	s.open[from]++
	return true
}

func (s *strangers) leave(c network.Conn) {
	from := peers.Customer(c.RemoteMultiaddr())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[from]--; s.open[from] == 0 {
		delete(s.open, from)
	}
}

func (h *Host) answer(ctx context.Context, s network.Stream, answer Answer) {
	if !h.enter() {
		s.ResetWithError(network.StreamShutdown)
		return
	}
	defer h.wg.Done()
	from := s.Conn().RemotePeer()
	if h.link(from) == nil && h.lobby == nil { // members may share an address
		if !h.strangers.enter(s.Conn()) {
			s.ResetWithError(network.StreamRateLimited)
			return
		}
		defer h.strangers.leave(s.Conn())
	}
	ctx, cancel := context.WithTimeout(ctx, h.timing.body)
	defer cancel()
	deadline, _ := ctx.Deadline()
	// The question comes with the stream, so a silent peer need not be waited for.
	if s.SetWriteDeadline(deadline) != nil || s.SetReadDeadline(time.Now().Add(h.timing.question)) != nil {
		s.Reset()
		return
	}
	question, err := readBody(s, MaxQuestion)
	if errors.Is(err, errFrameSize) {
		s.ResetWithError(network.StreamProtocolViolation)
		return
	}
	if err != nil {
		s.Reset()
		return
	}
	body := answer(ctx, protocols.NodeID(from), question)
	if len(body) == 0 || len(body) > MaxAnswer || writeBody(s, body) != nil {
		s.Reset()
		return
	}
	s.Close()
}

// Ask asks a question of any node, at addrs or where the DHT finds it. Errors are
// ErrAnswer, ErrBusy, ErrNoAnswer, and those of the way there.
func (h *Host) Ask(ctx context.Context, to protocols.NodeID, addrs []ma.Multiaddr, p protocols.Protocol, question []byte) ([]byte, error) {
	id := peer.ID(to)
	if !h.ways.Connected(id) {
		info := peer.AddrInfo{ID: id, Addrs: addrs}
		if len(addrs) == 0 {
			found, err := h.find.Lookup(ctx, id)
			if err != nil {
				return nil, fmt.Errorf("find %s: %w", id, err)
			}
			info.Addrs = found
		}
		if err := h.ways.Dial(ctx, info); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(network.WithAllowLimitedConn(ctx, "frostfed"), 2*h.timing.body)
	defer cancel()
	s, err := h.host.NewStream(ctx, id, wireID(p))
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", id, askError(err))
	}
	defer s.Reset()
	defer context.AfterFunc(ctx, func() { s.Reset() })() // reading does not notice that the caller gives up
	deadline, _ := ctx.Deadline()
	if err := s.SetDeadline(deadline); err != nil {
		return nil, err
	}
	if err := writeBody(s, question); err != nil {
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

func askError(err error) error {
	var reset *network.StreamError
	if errors.As(err, &reset) && reset.Remote && (reset.ErrorCode == network.StreamRateLimited || reset.ErrorCode == network.StreamResourceLimitExceeded) {
		return ErrBusy
	}
	if reset != nil && reset.Remote && reset.ErrorCode == network.StreamNoError {
		return ErrNoAnswer
	}
	return err
}

func writeBody(w io.Writer, body []byte) error {
	_, err := w.Write(appendFrame(make([]byte, 0, headerSize+len(body)), body))
	return err
}

// readBody reads what writeBody wrote, of 1 to limit bytes.
func readBody(r io.Reader, limit int) ([]byte, error) {
	size, err := readSize(r, limit)
	if err != nil {
		return nil, err
	}
	body := make([]byte, size)
	_, err = io.ReadFull(r, body)
	return body, err
}

// forgetStrangers drops the addresses of strangers soon after they have left. libp2p
// keeps them for 15 minutes, about 30 KB for one who claims as many as it may, and
// anybody can be a thousand strangers a minute. Addresses of members, seeds, relays
// and nodes of the DHT are kept: they are what we, or those who ask us, dial next.
func (h *Host) forgetStrangers(ctx context.Context) {
	var mu sync.Mutex
	left := make(map[peer.ID]struct{})
	var before map[peer.ID]struct{} // left so long ago that libp2p is done with them
	h.host.Network().Notify(&network.NotifyBundle{DisconnectedF: func(_ network.Network, c network.Conn) {
		mu.Lock()
		defer mu.Unlock()
		left[c.RemotePeer()] = struct{}{}
	}})
	h.wg.Go(func() {
		again := time.NewTicker(h.timing.forget)
		defer again.Stop()
		for {
			select {
			case <-again.C:
			case <-ctx.Done():
				return
			}
			mu.Lock()
			gone := before
			before, left = left, make(map[peer.ID]struct{})
			mu.Unlock()
			for id := range gone {
				if h.host.Network().Connectedness(id) == network.NotConnected && !h.familiar(id) {
					h.host.Peerstore().ClearAddrs(id)
				}
			}
		}
	})
}

// familiar reports whether a peer is one that we come back to: those are protected from
// being disconnected, or in the table of the DHT.
func (h *Host) familiar(id peer.ID) bool {
	return h.host.ConnManager().IsProtected(id, "") || h.find.Serves(id)
}

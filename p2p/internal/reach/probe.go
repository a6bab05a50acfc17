package reach

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	pbv2 "github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/util"
	manet "github.com/multiformats/go-multiaddr/net"
)

// probe tests a reservation by opening a circuit through the relay to this node itself, and sending random bytes in
// both directions. Without it, only the members that fail to dial this node would notice a useless reservation.
func (m *Manager) probe(ctx context.Context, relay peer.ID) error {
	self := m.cfg.Host.ID()
	arrived, cancelWait := m.cfg.Upgrader.probes.expect(client.NetAddr{Relay: relay.String(), Remote: self.String()})
	defer cancelWait()

	ctx, cancel := context.WithTimeout(ctx, m.cfg.Timing.Dial)
	defer cancel()
	out, err := stoppingHost{m.cfg.Own, ctx}.NewStream(ctx, relay, proto.ProtoIDv2Hop)
	if err != nil {
		return err
	}
	defer out.Close()
	if err := m.openCircuit(out, self); err != nil {
		return fmt.Errorf("open circuit: %w", err)
	}

	select {
	case in := <-arrived:
		defer in.Close()
		stop := context.AfterFunc(ctx, func() { _ = in.SetDeadline(time.Now()) }) // fails only if it's closed
		defer stop()
		if err := transfer(out, in); err != nil {
			return err
		}
		return transfer(in, out)
	case <-ctx.Done():
		return fmt.Errorf("wait for the circuit: %w", ctx.Err())
	}
}

// openCircuit asks the relay at the other end of s for a circuit. libp2p's transport can't be used, because it would
// start a handshake with this node itself.
func (m *Manager) openCircuit(s network.Stream, to peer.ID) error {
	// Members don't wait any longer for a circuit to open.
	if err := s.SetDeadline(time.Now().Add(m.cfg.Timing.Dial / 2)); err != nil {
		return err
	}
	request := &pbv2.HopMessage{
		Type: pbv2.HopMessage_CONNECT.Enum(),
		Peer: util.PeerInfoToPeerV2(peer.AddrInfo{ID: to}),
	}
	if err := util.NewDelimitedWriter(s).WriteMsg(request); err != nil {
		return err
	}

	r := util.NewDelimitedReader(s, maxRequest)
	defer r.Close()
	var response pbv2.HopMessage
	if err := r.ReadMsg(&response); err != nil {
		return err
	}
	if status := response.GetStatus(); status != pbv2.Status_OK {
		return fmt.Errorf("the relay answered %s", status)
	}
	return s.SetDeadline(time.Time{})
}

// transfer checks that bytes written to one end of a circuit arrive at the other.
func transfer(from io.Writer, to io.Reader) error {
	sent := rand.Text()
	if _, err := io.WriteString(from, sent); err != nil {
		return err
	}
	received := make([]byte, len(sent))
	if _, err := io.ReadFull(to, received); err != nil {
		return err
	}
	if string(received) != sent {
		return errors.New("the relay modified the data")
	}
	return nil
}

// probeEnds passes the inbound ends of circuits to the probes waiting for them. The zero value is ready to use.
type probeEnds struct {
	mu      sync.Mutex
	waiting map[client.NetAddr]chan manet.Conn
}

// expect returns a channel for the next circuit from an address. The caller must call cancel when it's done.
func (p *probeEnds) expect(from client.NetAddr) (arrived <-chan manet.Conn, cancel func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting == nil {
		p.waiting = make(map[client.NetAddr]chan manet.Conn)
	}
	ch := make(chan manet.Conn, 1)
	p.waiting[from] = ch

	return ch, func() {
		p.mu.Lock()
		if p.waiting[from] == ch {
			delete(p.waiting, from)
		}
		p.mu.Unlock()

		select {
		case unused := <-ch:
			_ = unused.Close() // the probe has already failed
		default:
		}
	}
}

// deliver hands a circuit to the probe that's waiting for it, and reports whether there was one. Each probe only takes
// one circuit, so a relay can't use probes to get around the limits in admit.go.
func (p *probeEnds) deliver(socket manet.Conn) bool {
	from, ok := socket.RemoteAddr().(*client.NetAddr)
	if !ok {
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	ch, ok := p.waiting[*from]
	if ok {
		delete(p.waiting, *from)
		ch <- socket
	}
	return ok
}

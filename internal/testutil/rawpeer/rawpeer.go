// Package rawpeer implements a misbehaving libp2p peer for tests. It can open any stream and send any bytes, and by
// default it never responds. It's far cheaper than a libp2p host, so a test can run thousands of them.
package rawpeer

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	"github.com/libp2p/go-libp2p/p2p/protocol/identify"
	identifypb "github.com/libp2p/go-libp2p/p2p/protocol/identify/pb"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	manet "github.com/multiformats/go-multiaddr/net"
	"google.golang.org/protobuf/proto"
)

// A Conn is one connection: TCP, Noise, yamux.
type Conn struct {
	c    transport.CapableConn
	done chan struct{} // closed when the other side's streams are no longer answered
}

// Options configures Dial. The zero value selects a new identity that never responds.
type Options struct {
	Identity crypto.PrivKey // nil: a new Ed25519 key
	From     netip.Addr     // local address; zero: any
	Dialer   Dialer         // nil: a net.Dialer with the local address From
	// Answer is called in its own goroutine for each stream that the other side opens. If it's nil, those streams stay
	// open and unread.
	Answer func(network.MuxedStream)
}

// Dialer is implemented by net.Dialer.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Dial connects to a peer, whose address must be a multiaddr with an IP address and a TCP port.
func Dial(ctx context.Context, to peer.AddrInfo, o Options) (*Conn, error) {
	if len(to.Addrs) == 0 {
		return nil, errors.New("no address to dial")
	}
	if o.Identity == nil {
		var err error
		if o.Identity, _, err = crypto.GenerateEd25519Key(nil); err != nil {
			return nil, fmt.Errorf("generate identity: %w", err)
		}
	}

	muxers := []upgrader.StreamMuxer{{ID: yamux.ID, Muxer: yamux.DefaultTransport}}
	security, err := noise.New(noise.ID, o.Identity, muxers)
	if err != nil {
		return nil, fmt.Errorf("set up noise: %w", err)
	}
	up, err := upgrader.New([]sec.SecureTransport{security}, muxers, nil, nil, nil)
	if err != nil {
		return nil, fmt.Errorf("set up connections: %w", err)
	}

	dialer := o.Dialer
	if dialer == nil {
		d := &net.Dialer{}
		if o.From.IsValid() {
			d.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(o.From, 0))
		}
		dialer = d
	}
	_, address, err := manet.DialArgs(to.Addrs[0])
	if err != nil {
		return nil, err
	}
	raw, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if t, ok := raw.(*net.TCPConn); ok {
		t.SetLinger(0) // thousands of sockets in TIME_WAIT would exhaust the ports
	}
	socket, err := manet.WrapNetConn(raw)
	if err != nil {
		return nil, err
	}
	conn, err := up.Upgrade(ctx, nil, socket, network.DirOutbound, to.ID, &network.NullScope{})
	if err != nil {
		return nil, err
	}
	c := &Conn{c: conn, done: make(chan struct{})}
	go c.accept(o.Answer)
	return c, nil
}

func (c *Conn) accept(answer func(network.MuxedStream)) {
	defer close(c.done)
	for {
		s, err := c.c.AcceptStream()
		if err != nil {
			return
		}
		if answer != nil {
			go answer(s)
		}
	}
}

// Close closes the connection and all its streams.
func (c *Conn) Close() error {
	err := c.c.Close()
	<-c.done
	return err
}

// Gone returns a channel that is closed when either side closes the connection.
func (c *Conn) Gone() <-chan struct{} { return c.done }

// header starts every protocol negotiation, on either side.
const header = "/multistream/1.0.0"

// OpenSilent opens a stream but never negotiates a protocol on it.
func (c *Conn) OpenSilent(ctx context.Context) (network.MuxedStream, error) {
	return c.c.OpenStream(ctx)
}

// Open opens a stream and proposes a protocol, without waiting for the response. Call Agreed to read the response.
func (c *Conn) Open(ctx context.Context, id protocol.ID) (network.MuxedStream, error) {
	s, err := c.c.OpenStream(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := s.Write(appendLine(appendLine(nil, header), string(id))); err != nil {
		s.Reset()
		return nil, err
	}
	return s, nil
}

// appendLine appends a multistream-select message: a varint length (including the line feed), the text and a line feed.
func appendLine(b []byte, line string) []byte {
	return append(append(binary.AppendUvarint(b, uint64(len(line)+1)), line...), '\n')
}

// Agreed reads the other side's response to the proposed protocol, and returns a reader for the rest of the stream.
func Agreed(s network.MuxedStream, id protocol.ID) (*bufio.Reader, error) {
	r := bufio.NewReader(s)
	for _, want := range []string{header, string(id)} {
		length, err := binary.ReadUvarint(r)
		if err != nil {
			return nil, err
		}
		line := make([]byte, min(length, 1024))
		if _, err := io.ReadFull(r, line); err != nil {
			return nil, err
		}
		if string(line) != want+"\n" {
			return nil, fmt.Errorf("other side answers %q, not %q", line, want)
		}
	}
	return r, nil
}

// Protocols returns the protocols that the other side supports, using libp2p's identify protocol.
func (c *Conn) Protocols(ctx context.Context) ([]protocol.ID, error) {
	s, err := c.Open(ctx, identify.ID)
	if err != nil {
		return nil, err
	}
	defer s.Reset()
	if at, ok := ctx.Deadline(); ok {
		if err := s.SetDeadline(at); err != nil {
			return nil, err
		}
	}
	r, err := Agreed(s, identify.ID)
	if err != nil {
		return nil, err
	}

	var out []protocol.ID
	for { // one message may be split into several, which are merged
		length, err := binary.ReadUvarint(r)
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return nil, err
		}
		raw := make([]byte, min(length, 1<<16))
		if _, err := io.ReadFull(r, raw); err != nil {
			return nil, err
		}
		var m identifypb.Identify
		if err := proto.Unmarshal(raw, &m); err != nil {
			return nil, fmt.Errorf("decode identify: %w", err)
		}
		out = append(out, protocol.ConvertFromStrings(m.Protocols)...)
	}
}

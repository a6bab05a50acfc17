package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	identifypb "github.com/libp2p/go-libp2p/p2p/protocol/identify/pb"
	"github.com/multiformats/go-multiaddr"
	"google.golang.org/protobuf/proto"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/legacy/node"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/test/kit"
	"github.com/frostfed/frostfed/test/stranger"
	"github.com/frostfed/frostfed/test/wireform"
)

// floodFor is how long each flood lasts at least.
var floodFor = flag.Duration("flood", 0, "least duration of each flood of TestM16Floods; protocols are then attacked one after the other too, by strangers and by the member")

// memoryCap is what a member's process may hold in memory at most, in bytes: the
// resident set with the pages of the program, not the heap alone.
const memoryCap = 256 << 20

// TestM16Floods floods a member on each protocol that it speaks, by strangers and by
// a member gone bad, and with connections. Without the bad member exactly t are
// left, so that each payout needs the one that is flooded. It must pay through every
// flood, be ready after it, and stay below memoryCap.
func TestM16Floods(t *testing.T) {
	f := newFederation(t)
	f.found()
	f.start()
	f.generateKey()
	f.fund()
	f.erin.kill()
	x := f.newFlooder()

	week := 0
	payment := func() {
		week++
		f.pay([]*member{f.alice, f.bob, f.carol, f.dave}[week%4], week)
	}
	payment()
	t.Logf("%-44s %8s %8s %9s %8s %10s", "flood", "conns", "streams", "MB sent", "paid in", "peak MB")
	t.Logf("%-44s %8s %8s %9s %8s %10.0f", "none", "", "", "", "", float64(f.peak())/1e6)
	for _, flood := range x.floods() {
		began := time.Now()
		x.begin(flood)
		payment()
		paid := time.Since(began)
		kit.Eventually(t, flood.name+": alice is reached", func(context.Context) error {
			if x.conns.Load() == 0 || time.Since(began) < *floodFor {
				return errors.New("not yet")
			}
			return nil
		})
		x.end()
		f.alice.await("is ready after "+flood.name, func(s *v1.GetStatusResponse) bool { return s.Ready })
		peak := f.peak()
		t.Logf("%-44s %8d %8d %9.1f %7.1fs %10.0f", flood.name, x.conns.Load(), x.streams.Load(), float64(x.bytes.Load())/1e6, paid.Seconds(), float64(peak)/1e6)
		if peak > memoryCap {
			t.Errorf("%s: %d MB in memory", flood.name, peak/1e6)
		}
	}
	// A member that restarts while strangers take every connection and every stream there
	// is comes back: it is dialed by those that it cannot reach.
	x.begin(flood{play: append(x.strangersConnect().play, x.silent().play...)})
	f.bob.kill()
	f.bob.start()
	f.connected()
	payment()
	x.end()
}

// peak returns the largest resident set of alice since the last call, in bytes.
func (f *federation) peak() int {
	f.Helper()
	proc := fmt.Sprintf("/proc/%d/", f.alice.process.Cmd.Process.Pid)
	status, err := os.ReadFile(proc + "status")
	if err != nil {
		f.Skipf("needs Linux, where /proc tells how much memory a process takes: %v", err)
	}
	_, after, _ := strings.Cut(string(status), "VmHWM:")
	kilobytes, err := strconv.Atoi(strings.Fields(after)[0])
	if err != nil {
		f.Fatal(err)
	}
	if err := os.WriteFile(proc+"clear_refs", []byte("5"), 0); err != nil {
		f.Fatal(err)
	}
	return kilobytes << 10
}

// flooder attacks alice.
type flooder struct {
	*federation
	target   peer.AddrInfo
	erin     crypto.PrivKey
	protocol []protocol.ID // what alice speaks

	stop func()
	wait sync.WaitGroup
	from atomic.Uint32

	conns, streams, bytes atomic.Int64 // of the flood that runs
}

// A flood is any number of attackers, who go on until ctx ends.
type flood struct {
	name string
	play []func(context.Context)
}

func (f *federation) newFlooder() *flooder {
	f.Helper()
	id, err := peer.Decode(f.alice.peerID())
	if err != nil {
		f.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(f.alice.listen)
	x := &flooder{federation: f, target: peer.AddrInfo{ID: id, Addrs: []multiaddr.Multiaddr{
		multiaddr.StringCast("/ip4/" + host + "/tcp/" + port)}}}
	phrase, err := os.ReadFile(f.erin.phrase)
	if err != nil {
		f.Fatal(err)
	}
	keys, err := node.Dir(f.erin.dir).OpenKeys(phrase[:len(phrase)-1])
	if err != nil {
		f.Fatal(err)
	}
	if x.erin, err = crypto.UnmarshalEd25519PrivateKey(keys.Identity); err != nil {
		f.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(f.Context(), kit.Patience)
	defer cancel()
	c, err := stranger.Dial(ctx, x.target, stranger.Options{})
	if err != nil {
		f.Fatal(err)
	}
	defer c.Close()
	if x.protocol, err = c.Protocols(ctx); err != nil {
		f.Fatal(err)
	}
	slices.Sort(x.protocol)
	for _, p := range channels {
		if !slices.Contains(x.protocol, protocol.ID(p2p.Prefix+string(p))) {
			f.Fatalf("alice says that she does not speak %s, only %v", p, x.protocol)
		}
	}
	for _, p := range x.protocol {
		if own, ok := strings.CutPrefix(string(p), p2p.Prefix); ok {
			wireform.Known(f.T, "../..", protocols.Protocol(own))
		}
	}
	f.Cleanup(func() {
		if x.stop != nil {
			x.end()
		}
	})
	return x
}

func (x *flooder) begin(f flood) {
	x.Helper()
	x.conns.Store(0)
	x.streams.Store(0)
	x.bytes.Store(0)
	var ctx context.Context
	ctx, x.stop = context.WithCancel(context.Background())
	for _, play := range f.play {
		x.wait.Go(func() { play(ctx) })
	}
}

func (x *flooder) end() {
	x.stop()
	x.wait.Wait()
	x.stop = nil
}

// floods are those of connections, and all of them at once with strangers and erin on
// every protocol. With -flood each protocol has two floods of its own before.
func (x *flooder) floods() []flood {
	out := []flood{x.strangersConnect(), x.halfOpen(), x.silent(), x.liars(), x.boasters(), x.leavers(nil), x.leavers(x.erin), x.messages()}
	all := flood{name: "all at once, on every protocol"}
	for _, f := range out {
		all.play = append(all.play, f.play...)
	}
	for _, p := range x.protocol {
		member, strangers := flood{name: "a member, " + string(p)}, flood{name: "strangers, " + string(p)}
		for _, act := range []func(context.Context, *stranger.Conn, protocol.ID){x.open, x.claim, x.fill, x.nest, x.garbage, x.drip, x.deaf} {
			member.play = append(member.play, func(ctx context.Context) { x.attack(ctx, x.erin, p, act) })
			strangers.play = append(strangers.play, slices.Repeat([]func(context.Context){
				func(ctx context.Context) { x.attack(ctx, nil, p, act) }}, 3)...) // there are more of them
		}
		if *floodFor > 0 {
			out = append(out, strangers, member)
		}
		all.play = slices.Concat(all.play, strangers.play, member.play)
	}
	return append(out, all)
}

// address returns another local address each time.
func (x *flooder) address() netip.Addr {
	i := x.from.Add(1)
	return netip.AddrFrom4([4]byte{127, byte(1 + i>>16%250), byte(i >> 8), byte(1 + i%250)})
}

// dial connects to alice. It returns nil if she does not want to, a little later.
func (x *flooder) dial(ctx context.Context, o stranger.Options) *stranger.Conn {
	attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	c, err := stranger.Dial(attempt, x.target, o)
	if err != nil {
		pause(ctx, 10*time.Millisecond)
		return nil
	}
	x.conns.Add(1)
	return c
}

// attack repeats an act on one connection after the other, as whom is given or as
// somebody new each time.
func (x *flooder) attack(ctx context.Context, as crypto.PrivKey, p protocol.ID, act func(context.Context, *stranger.Conn, protocol.ID)) {
	for ctx.Err() == nil {
		c := x.dial(ctx, stranger.Options{Identity: as, From: x.address()})
		if c == nil {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		go func() {
			select {
			case <-c.Gone():
			case <-ctx.Done():
				c.Close() // ends writes that wait
			}
			cancel()
		}()
		act(ctx, c, p)
		cancel()
		c.Close()
	}
}

// pause waits for d, or less if ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// say opens a stream and writes to it. It returns nil when that fails.
func (x *flooder) say(ctx context.Context, c *stranger.Conn, p protocol.ID, data []byte) network.MuxedStream {
	attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	s, err := c.Open(attempt, p)
	if err != nil {
		pause(ctx, time.Millisecond)
		return nil
	}
	x.streams.Add(1)
	if x.write(s, data) != nil {
		s.Reset()
		return nil
	}
	return s
}

func (x *flooder) write(s network.MuxedStream, data []byte) error {
	n, err := s.Write(data)
	x.bytes.Add(int64(n))
	return err
}

// hold keeps up to so many streams, each begun with the same data, until the
// connection ends.
func (x *flooder) hold(ctx context.Context, c *stranger.Conn, p protocol.ID, most int, data []byte) {
	for range most {
		if ctx.Err() != nil {
			return
		}
		x.say(ctx, c, p, data)
	}
	pause(ctx, 200*time.Millisecond)
}

// open opens streams without end and says nothing on them.
func (x *flooder) open(ctx context.Context, c *stranger.Conn, p protocol.ID) {
	x.hold(ctx, c, p, 10_000, nil)
}

// claim announces the largest message there may be, and sends none of it.
func (x *flooder) claim(ctx context.Context, c *stranger.Conn, p protocol.ID) {
	x.hold(ctx, c, p, 64, frame(p, make([]byte, largest(p)))[:8])
}

// fill sends one largest message after the other.
func (x *flooder) fill(ctx context.Context, c *stranger.Conn, p protocol.ID) {
	x.repeat(ctx, c, p, frame(p, make([]byte, largest(p))))
}

// nest sends messages of as many empty parts as fit: each takes two bytes here and
// far more once it is decoded.
func (x *flooder) nest(ctx context.Context, c *stranger.Conn, p protocol.ID) {
	x.repeat(ctx, c, p, frame(p, bytes.Repeat([]byte{0x42, 0x00}, largest(p)/2))) // field 8 of protobuf: the peers of an answer of the DHT
}

// garbage sends random bytes.
func (x *flooder) garbage(ctx context.Context, c *stranger.Conn, p protocol.ID) {
	random := make([]byte, 64<<10)
	rand.Read(random)
	x.repeat(ctx, c, p, random)
}

// drip sends large messages byte by byte, on many streams.
func (x *flooder) drip(ctx context.Context, c *stranger.Conn, p protocol.ID) {
	data := frame(p, make([]byte, largest(p)))
	var streams []network.MuxedStream
	for range 64 {
		if s := x.say(ctx, c, p, nil); s != nil {
			streams = append(streams, s)
		}
	}
	for i := 0; ctx.Err() == nil && i < len(data); i++ {
		for _, s := range streams {
			x.write(s, data[i:i+1])
		}
		pause(ctx, 20*time.Millisecond)
	}
}

// deaf asks what is answered, and never reads the answers.
func (x *flooder) deaf(ctx context.Context, c *stranger.Conn, p protocol.ID) {
	request := append([]byte{0x08, 0x04, 0x12, 32}, make([]byte, 32)...) // FIND_NODE of the DHT
	rand.Read(request[4:])
	x.repeat(ctx, c, p, bytes.Repeat(frame(p, request), 100))
}

// repeat writes data again and again, on one stream as long as it lasts.
func (x *flooder) repeat(ctx context.Context, c *stranger.Conn, p protocol.ID, data []byte) {
	for ctx.Err() == nil {
		s := x.say(ctx, c, p, data)
		for s != nil && ctx.Err() == nil && x.write(s, data) == nil {
		}
		if s != nil {
			s.Reset()
		}
	}
}

// largest is the size of the largest message of a protocol: ours, or that of the
// DHT, which is libp2p's limit.
func largest(p protocol.ID) int {
	if strings.HasPrefix(string(p), p2p.Prefix) && !strings.Contains(string(p), "kad") {
		return p2p.MaxFrame
	}
	return network.MessageSizeMax
}

// frame puts a length before a message, in the form of its protocol.
func frame(p protocol.ID, body []byte) []byte {
	if largest(p) == p2p.MaxFrame {
		return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
	}
	return append(binary.AppendUvarint(nil, uint64(len(body))), body...)
}

// strangersConnect is strangers that come without end, each from another address
// and with another identity, and stay.
func (x *flooder) strangersConnect() flood {
	return flood{"strangers that stay", slices.Repeat([]func(context.Context){func(ctx context.Context) {
		var all []*stranger.Conn
		for ctx.Err() == nil && len(all) < 500 {
			if c := x.dial(ctx, stranger.Options{From: x.address()}); c != nil {
				all = append(all, c)
			}
		}
		<-ctx.Done()
		for _, c := range all {
			c.Close()
		}
	}}, 8)}
}

// silent is strangers that open as many streams as they get, and name no protocol on any.
func (x *flooder) silent() flood {
	return flood{"silent streams", slices.Repeat([]func(context.Context){func(ctx context.Context) {
		for ctx.Err() == nil {
			c := x.dial(ctx, stranger.Options{From: x.address()})
			if c == nil {
				continue
			}
			for range 74 { // more end the connection
				if _, err := c.OpenSilent(ctx); err != nil {
					break
				}
				x.streams.Add(1)
			}
			select {
			case <-c.Gone():
			case <-ctx.Done():
			}
			c.Close()
		}
	}}, 8)}
}

// halfOpen is connections that never become one.
func (x *flooder) halfOpen() flood {
	return flood{"half-open connections", slices.Repeat([]func(context.Context){func(ctx context.Context) {
		var all []net.Conn
		for ctx.Err() == nil && len(all) < 1000 {
			dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(x.address(), 0))}
			c, err := dialer.DialContext(ctx, "tcp", x.alice.listen)
			if err != nil {
				pause(ctx, 10*time.Millisecond)
				continue
			}
			x.conns.Add(1)
			c.Write([]byte("\x13/multistream/1.0.0\n\x07/noise\n\xff\xff"))
			all = append(all, c)
		}
		<-ctx.Done()
		for _, c := range all {
			c.Close()
		}
	}}, 4)}
}

// leavers come and go without a word, as whom is given or as somebody new each time.
func (x *flooder) leavers(as crypto.PrivKey) flood {
	name := "strangers that leave at once"
	if as != nil {
		name = "a member that leaves at once"
	}
	return flood{name, slices.Repeat([]func(context.Context){func(ctx context.Context) {
		for ctx.Err() == nil {
			if c := x.dial(ctx, stranger.Options{Identity: as, From: x.address()}); c != nil {
				c.Close()
			}
		}
	}}, 8)}
}

// messages is erin, who follows the rules of acknowledged messages, and whose
// messages are random and of the largest size.
func (x *flooder) messages() flood {
	return flood{"a member, acknowledged messages", []func(context.Context){func(ctx context.Context) {
		h, err := p2p.New(ctx, p2p.Config{Identity: x.erin, Members: []peer.ID{x.target.ID}, MemberAddrs: map[peer.ID][]string{
			x.target.ID: {x.target.Addrs[0].String()}}, AllowLoopback: true})
		if err != nil {
			x.Error(err)
			return
		}
		defer h.Close()
		alice := protocols.NodeID(x.target.ID)
		m, err := acked.New(acked.Config{Self: h.ID(), Peers: []protocols.NodeID{alice}, Protocols: channels, Boot: 1 + uint64(time.Now().UnixNano())})
		if err != nil {
			x.Error(err)
			return
		}
		body := make([]byte, acked.MaxMessage)
		rand.Read(body)
		began, greeted := time.Now(), false
		again := time.NewTicker(time.Millisecond)
		defer again.Stop()
		for next := byte(0); ; {
			now := protocols.Time(time.Since(began).Milliseconds())
			select {
			case e := <-h.Events():
				switch e := e.(type) {
				case p2p.PeerUp:
					m.PeerUp(now, e.ID)
				case p2p.PeerDown:
					m.PeerDown(now, e.ID)
				case p2p.Frame:
					m.Step(now, e.From, e.Protocol, e.Body)
				}
			case <-again.C:
			case <-ctx.Done():
				return
			}
			if stats, _ := m.Stats(alice); stats.OutboxBytes < 2*acked.MaxMessage {
				for _, p := range channels {
					next++
					message := append([]byte{next}, body[1:]...) // of each kind in turn
					m.Send(now, alice, p, message)
				}
			}
			if stats, _ := m.Stats(alice); stats.Greeted && !greeted {
				greeted = true
				x.conns.Add(1)
			}
			for _, frame := range m.Tick(now).Send {
				if h.Send(frame.To, frame.Protocol, frame.Body) {
					x.bytes.Add(int64(len(frame.Body)))
				}
			}
		}
	}}}
}

// boasters are strangers that claim all the addresses that one may, leave, and come
// again as others.
func (x *flooder) boasters() flood {
	say := []byte("\x13/multistream/1.0.0\n\x0f/ipfs/id/1.0.0\n")
	for range 9 { // messages, of at most 8 KiB
		var m identifypb.Identify
		for range 500 {
			i := x.from.Add(1)
			m.ListenAddrs = append(m.ListenAddrs, multiaddr.StringCast(fmt.Sprintf("/ip4/127.0.%d.%d/tcp/4001", i>>8&255, i&255)).Bytes())
		}
		raw, err := proto.Marshal(&m)
		if err != nil {
			x.Fatal(err)
		}
		say = append(binary.AppendUvarint(say, uint64(len(raw))), raw...)
	}
	return flood{"strangers that boast, and leave", slices.Repeat([]func(context.Context){func(ctx context.Context) {
		for ctx.Err() == nil {
			attempt, cancel := context.WithTimeout(ctx, time.Second)
			c := x.dial(ctx, stranger.Options{From: x.address(), Answer: func(s network.MuxedStream) {
				x.streams.Add(1)
				x.write(s, say)
				s.CloseWrite()
				io.Copy(io.Discard, s)
				cancel()
			}})
			if c != nil {
				<-attempt.Done()
				c.Close()
			}
			cancel()
		}
	}}, 8)}
}

// liars answer each stream of alice's, of which identify is the first, with messages
// of the largest size and as many empty parts as fit.
func (x *flooder) liars() flood {
	lie := frame("/ipfs/id/1.0.0", bytes.Repeat([]byte{0x12, 0x00}, network.MessageSizeMax/2))
	small := frame("/ipfs/id/1.0.0", bytes.Repeat([]byte{0x12, 0x00}, 4000)) // addresses
	hello := "\x13/multistream/1.0.0\n\x0f/ipfs/id/1.0.0\n"
	return flood{"answers to identify", slices.Repeat([]func(context.Context){func(ctx context.Context) {
		for ctx.Err() == nil {
			var wait sync.WaitGroup
			attempt, cancel := context.WithTimeout(ctx, time.Second)
			c := x.dial(ctx, stranger.Options{From: x.address(), Answer: func(s network.MuxedStream) {
				wait.Go(func() {
					defer cancel()
					x.streams.Add(1)
					s.Write([]byte(hello))
					for range 10 {
						if x.write(s, small) != nil {
							return
						}
					}
					for x.write(s, lie) == nil {
					}
				})
			}})
			if c != nil {
				<-attempt.Done()
				c.Close()
			}
			cancel()
			wait.Wait()
		}
	}}, 8)}
}

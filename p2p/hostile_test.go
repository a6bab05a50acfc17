package p2p

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	libp2ptls "github.com/libp2p/go-libp2p/p2p/security/tls"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// open connects mallory to n and opens a stream, on which she writes b.
func open(t *testing.T, mallory host.Host, n *node, id protocol.ID, b []byte) network.Stream {
	t.Helper()
	must.Do(t, mallory.Connect(deadline(t), info(t, n)))
	s, err := mallory.NewStream(deadline(t), n.self, id)
	must.Do(t, err)
	if _, err := s.Write(b); err != nil {
		t.Fatal(err)
	}
	must.Do(t, s.SetReadDeadline(time.Now().Add(waitTimeout)))
	return s
}

// resetCode reads s until it is reset by the other side.
func resetCode(t *testing.T, s network.Stream) network.StreamErrorCode {
	t.Helper()
	_, err := io.ReadAll(s)
	var reset *network.StreamError
	if !errors.As(err, &reset) || !reset.Remote {
		t.Fatalf("stream ended with %v, want a reset by the remote", err)
	}
	return reset.ErrorCode
}

// counter reads one of the host's counters.
func counter(t *testing.T, c prometheus.Counter) float64 {
	t.Helper()
	var m dto.Metric
	must.Do(t, c.Write(&m))
	return m.GetCounter().GetValue()
}

func (n *node) frames() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	count := 0
	for _, e := range n.seen {
		if _, ok := e.(Frame); ok {
			count++
		}
	}
	return count
}

func TestNonMemberIsRefusedAndCounted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		mallory := nonMember(t, "mallory")

		for i, id := range []protocol.ID{wireID(protocols.Echo), wireID(protocols.Sign), heartbeatID} {
			s := open(t, mallory, alice, id, appendFrame(nil, []byte("let me in")))
			if code := resetCode(t, s); code != network.StreamGated {
				t.Errorf("%s: reset with %#x, want StreamGated", id, code)
			}
			if got := counter(t, alice.metrics.refused); got != float64(i+1) {
				t.Errorf("refused %v streams, want %d", got, i+1)
			}
		}

		if alice.frames() != 0 {
			t.Error("a non-member's frame came through")
		}
		if alice.Send(protocols.NodeID(mallory.ID()), protocols.Echo, []byte("x")) {
			t.Error("Send accepted a frame for a non-member")
		}
	})
}

func TestNotListedByPeer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		alice := start(t, config(t, "alice", ids[2:]))               // does not know bob
		bob := start(t, config(t, "bob", ids, alice.Addrs()[0]))     // thinks alice is a member
		carol := start(t, config(t, "carol", ids, alice.Addrs()[0])) // she and alice list each other
		carol.awaitUp(ids...)

		eventually(t, "bob learns why", func() bool {
			return bob.Peers()[0].LastError == errRefused.Error() || bob.Peers()[1].LastError == errRefused.Error()
		})
		for _, p := range bob.Peers() {
			if p.ID == alice.ID() && (p.Up || !p.Connected) {
				t.Errorf("bob's view of alice = %+v, want connected but not up", p)
			}
		}
		if bob.Send(alice.ID(), protocols.Echo, []byte("x")) {
			t.Error("Send accepted a frame for a peer that does not list this node")
		}
	})
}

func TestBadFrameSizeIsAFault(t *testing.T) {
	_, ids := roster(t, 2)
	for name, header := range map[string]uint32{"zero": 0, "one too many": MaxFrame + 1, "all ones": 1<<32 - 1} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				alice := start(t, config(t, "alice", ids))
				bob := nonMember(t, "bob") // has a member's identity, but violates the protocol

				s := open(t, bob, alice, wireID(protocols.Sign), binary.BigEndian.AppendUint32(nil, header))
				if code := resetCode(t, s); code != network.StreamProtocolViolation {
					t.Errorf("the stream was reset with the unexpected code %#x", code)
				}
				alice.awaitEvent(PeerFault{protocols.Fault{
					Culprit: protocols.NodeID(bob.ID()),
					Kind:    FaultFrameSize,
					Detail:  string(protocols.Sign),
				}})
				if got := counter(t, alice.metrics.faults.WithLabelValues(FaultFrameSize)); got != 1 {
					t.Errorf("%v faults counted, want 1", got)
				}

				open(t, bob, alice, wireID(protocols.Sign), appendFrame(nil, []byte("sorry")))
				alice.awaitEvent(Frame{
					From:     protocols.NodeID(bob.ID()),
					Protocol: protocols.Sign,
					Body:     []byte("sorry"),
				})
			})
		})
	}
}

func TestTruncatedFrameIsDiscarded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		bob := nonMember(t, "bob")

		whole := appendFrame(nil, []byte("one whole frame"))
		s := open(t, bob, alice, wireID(protocols.Echo), append(whole, 0, 0, 1, 0, 'x'))
		alice.awaitEvent(Frame{
			From:     protocols.NodeID(bob.ID()),
			Protocol: protocols.Echo,
			Body:     []byte("one whole frame"),
		})

		s.CloseWrite()
		resetCode(t, s)
		if alice.frames() != 1 {
			t.Error("half a frame was delivered")
		}
	})
}

// A flood of silent or half-open sockets must not lock members out, because one address can hold only its share of the
// limits.
func TestHalfOpenFloodDoesNotBlockMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		alice := start(t, config(t, "alice", ids))

		target := must.Get(manet.ToNetAddr(alice.host.Addrs()[0]))
		dialer := from(t, netip.AddrFrom4([4]byte{127, 0, 0, 2}))
		for i := range 300 { // the limit is 2*(2n+32) = 76 in all
			c, err := dialer.DialContext(deadline(t), "tcp", target.String())
			must.Do(t, err)
			defer c.Close()
			if i%2 == 0 {
				c.Write([]byte("\x13/multistream/1.0")) // an error means that it was closed already
			}
		}

		began := time.Now()
		for _, name := range []string{"bob", "carol"} {
			cfg := config(t, name, ids, alice.Addrs()[0])
			start(t, cfg).awaitUp(ids[0])
		}
		alice.awaitUp(ids...)
		if took := time.Since(began); took > 10*time.Second { // libp2p gives a handshake 15 s
			t.Errorf("members waited %v for half-open connections to time out", took)
		}
	})
}

// Attackers at a few addresses use up the quota for pending handshakes. Meanwhile a member behind a NAT, which cannot
// be dialed, restarts. Another member and a relaying seed node accept it because they remember its IP address, even if
// they have restarted too.
func TestHalfOpenFloodAndNAT(t *testing.T) {
	for _, other := range []string{"member", "seed"} {
		t.Run(other, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { testHalfOpenFloodAndNAT(t, other == "seed") })
		})
	}
}

func testHalfOpenFloodAndNAT(t *testing.T, seed bool) {
	_, ids := roster(t, 2)
	aliceConfig := config(t, "alice", ids)
	if seed {
		aliceConfig.Members = nil
		aliceConfig.RelayFor = ids[1:]
	}
	aliceConfig.AddrBook = &memBook{saved: make(map[protocols.NodeID][]string)}
	alice := start(t, aliceConfig)

	bobConfig := config(t, "bob", ids, alice.Addrs()[0])
	bobConfig.Listen = nil
	bobConfig.Transport = internetOf(t).TransportAt(netip.AddrFrom4([4]byte{127, 7, 7, 7}))
	bob := start(t, bobConfig)
	connected := func() bool { return bob.paths.Connected(alice.self) && alice.paths.Connected(bob.self) }
	eventually(t, "they meet", connected)
	time.Sleep(time.Second) // until each knows the other's addresses

	for _, restarts := range []string{"bob", "alice and bob"} {
		bob.stop()
		if restarts != "bob" {
			aliceConfig.Listen = []string{alice.host.Addrs()[0].String()}
			alice.stop()
			alice = start(t, aliceConfig)
		}

		target := must.Get(manet.ToNetAddr(alice.host.Addrs()[0]))
		for i := range 300 {
			dialer := from(t, netip.AddrFrom4([4]byte{127, 0, 1, byte(1 + i%8)}))
			c, err := dialer.DialContext(deadline(t), "tcp", target.String())
			must.Do(t, err)
			defer c.Close()
		}

		began := time.Now()
		bob = start(t, bobConfig)
		eventually(t, "they reconnect", connected)
		if took := time.Since(began); took > 3*time.Second { // libp2p gives a handshake 15 s
			t.Errorf("%s restarted: reconnecting took %v", restarts, took)
		}
	}
}

func TestTLSOnlyPeerIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))
		k, _ := key(t, "bob")
		tls := must.Get(libp2ptls.New(libp2ptls.ID, k, nil))
		bob := bareHost(t, barehost.Config{Identity: k, Security: tls})
		if err := bob.Connect(deadline(t), info(t, alice)); err == nil {
			t.Fatal("connected without noise")
		}
	})
}

func TestRSAPeerIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		alice := start(t, config(t, "alice", nil))
		k, _, err := crypto.GenerateKeyPair(crypto.RSA, 2048)
		must.Do(t, err)
		mallory := bareHost(t, barehost.Config{Identity: k})

		// The dialer finishes the handshake before the listener refuses it, so Connect may succeed. Identify needs a
		// response, so it must fail.
		mallory.Connect(deadline(t), info(t, alice))
		eventually(t, "mallory is disconnected", func() bool {
			return mallory.Network().Connectedness(alice.self) != network.Connected
		})
		if alice.paths.Connected(mallory.ID()) {
			t.Error("connected to an RSA identity")
		}
		if counter(t, alice.metrics.limited.WithLabelValues("identity")) == 0 {
			t.Error("the refused identity was not counted")
		}
	})
}

// puppet starts a bare libp2p host with a member's identity. It responds to heartbeats only if answer is true.
func puppet(t *testing.T, name string, answer bool) (host.Host, []string) {
	t.Helper()
	h := nonMember(t, name)
	must.Do(t, h.Network().Listen(ma.StringCast("/ip4/127.0.0.1/tcp/0")))
	h.SetStreamHandler(heartbeatID, func(s network.Stream) {
		if answer {
			answerPings(s)
		}
		io.Copy(io.Discard, s)
		s.Reset()
	})
	full := must.Get(peer.AddrInfoToP2pAddrs(host.InfoFromHost(h)))
	return h, []string{full[0].String()}
}

// answerPings answers heartbeats as a member does, until the stream ends.
func answerPings(s network.Stream) {
	var ping [pingSize]byte
	for {
		if _, err := io.ReadFull(s, ping[:]); err != nil {
			return
		}
		if _, err := s.Write(encodePong(ping, statusOK, time.Now())); err != nil {
			return
		}
	}
}

func TestSilentMemberIsDisconnected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bob, addrs := puppet(t, "bob", false)
		gone := make(chan struct{}, 16)
		bob.Network().Notify(&network.NotifyBundle{DisconnectedF: func(network.Network, network.Conn) {
			select {
			case gone <- struct{}{}:
			default:
			}
		}})

		cfg := config(t, "alice", ids, addrs...)
		cfg.timing.answer = 50 * time.Millisecond
		alice := start(t, cfg)
		for range 2 { // it's redialed and dropped again
			select {
			case <-gone:
			case <-deadline(t).Done():
				t.Fatal("an unresponsive member stayed connected")
			}
		}

		alice.mu.Lock()
		defer alice.mu.Unlock()
		for _, e := range alice.seen {
			t.Errorf("got event %#v for a member that never responded", e)
		}
	})
}

// A heartbeat whose stream is reset, for example because a better connection has replaced its connection, is retried
// soon. Without the retry, the member would stay down for a whole interval.
func TestLostHeartbeatIsTriedAgainSoon(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bob, addrs := puppet(t, "bob", false)
		var lost atomic.Bool
		bob.SetStreamHandler(heartbeatID, func(s network.Stream) {
			defer s.Reset()
			if !lost.Swap(true) {
				return
			}
			answerPings(s)
		})

		cfg := config(t, "alice", ids, addrs...)
		cfg.timing.heartbeat = 2 * waitTimeout
		alice := start(t, cfg)
		alice.awaitUp(ids...)
		if !lost.Load() {
			t.Error("no heartbeat was lost")
		}
	})
}

func TestMalformedHeartbeatIsAFault(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bob, addrs := puppet(t, "bob", false)
		bob.SetStreamHandler(heartbeatID, func(s network.Stream) { s.Write(make([]byte, pongSize)) })
		alice := start(t, config(t, "alice", ids, addrs...))
		alice.awaitEvent(PeerFault{
			protocols.Fault{Culprit: protocols.NodeID(bob.ID()), Kind: FaultHeartbeat, Detail: "answer"},
		})
	})
}

func TestFullQueueDrops(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bob, addrs := puppet(t, "bob", true)
		bob.SetStreamHandler(wireID(protocols.Echo), func(network.Stream) {}) // never reads
		alice := start(t, config(t, "alice", ids, addrs...))
		alice.awaitUp(ids...)

		to := protocols.NodeID(bob.ID())
		body := make([]byte, MaxFrame)
		full := alice.metrics.drops.WithLabelValues(dropFull)
		for sent := 0; alice.Send(to, protocols.Echo, body); sent += len(body) {
			if sent > 64<<20 {
				t.Fatal("64 MiB queued for a member that reads nothing")
			}
		}
		if counter(t, full) != 1 {
			t.Errorf("%v drops counted, want 1", counter(t, full))
		}

		badFrames := []struct {
			to   protocols.NodeID
			p    protocols.Protocol
			body []byte
		}{
			{to, protocols.Echo, nil},
			{to, protocols.Echo, make([]byte, MaxFrame+1)},
			{to, "echo/99", body},
			{"nobody", protocols.Echo, body},
		}

		for _, bad := range badFrames {
			if alice.Send(bad.to, bad.p, bad.body) {
				t.Errorf("sent %d bytes to %q on %s", len(bad.body), bad.to, bad.p)
			}
		}

		if !alice.Send(to, protocols.Sign, []byte("x")) {
			t.Error("one protocol's full queue blocked another protocol")
		}
	})
}

// If the caller doesn't read events, backpressure fills the sender's queue without growing the buffers in between. One
// member's flood does not block another member.
func TestFloodHoldsBackOnlyTheFlooder(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		alice, err := New(t.Context(), config(t, "alice", ids)) // unlike with start, nobody reads her events
		must.Do(t, err)
		defer alice.Close()
		bob := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		carol := start(t, config(t, "carol", ids, alice.Addrs()[0]))
		bob.awaitUp(ids...)
		carol.awaitUp(ids...)

		ctx := deadline(t)
		next := func() Event {
			select {
			case e := <-alice.Events():
				return e
			case <-ctx.Done():
				t.Fatal("no event")
				return nil
			}
		}
		for range 6 {
			switch e := next().(type) {
			case PeerUp, PeerRelayed, PeerClock:
			default:
				t.Fatalf("%T before PeerUp, PeerRelayed and PeerClock of both", e)
			}
		}

		for sent := 0; bob.Send(alice.ID(), protocols.Echo, make([]byte, MaxFrame)); sent += MaxFrame {
			if sent > 256<<20 {
				t.Fatal("256 MiB were sent to a host that reads no events")
			}
		}
		link := alice.link(bob.self)
		eventually(t, "bob's inbox is full", func() bool { return len(link.inbox) == maxInbox })

		if !carol.Send(alice.ID(), protocols.Echo, []byte("hello")) {
			t.Fatal("carol cannot send")
		}
		eventually(t, "carol's frame waits", func() bool { return len(alice.link(carol.self).inbox) > 0 })

		for others := 0; ; others++ {
			if f, ok := next().(Frame); ok && f.From == carol.ID() {
				break
			}
			if others == 2 { // one held by the dispatcher, and one for bob's turn
				t.Fatal("carol's frame had to wait longer than one turn")
			}
		}
	})
}

func TestReadRateIsLimited(t *testing.T) {
	// The test runs in virtual time, so that a busy machine cannot use up the deadline.
	synctest.Test(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		h := &Host{timing: fast}
		l := newLink(ids[1], []protocols.Protocol{protocols.Echo})
		frame := appendFrame(nil, make([]byte, MaxFrame))

		n := 0
		for ; ; n++ {
			// The read fails immediately if its deadline comes before the bucket has enough tokens for the frame.
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, err := h.readFrame(ctx, l, &fakeStream{in: frame})
			cancel()
			if err != nil {
				break
			}
		}

		if burst := inboundBurst / (MaxFrame + frameCost); n < burst || n > 2*burst {
			t.Errorf("read %d frames without waiting, want about %d", n, burst)
		}
	})
}

package p2p

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	pbv2 "github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/util"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

// behavior is the behavior of a hostileRelay.
type behavior int32

const (
	carries       behavior = iota // relays correctly
	ignores                       // ignores requests for circuits, and drops the traffic of existing circuits
	drops                         // accepts circuits, and drops all their traffic
	delays                        // delays all traffic by more than half a second in each direction
	trickles                      // passes 4 KiB every 4 s, which is too often for a timeout
	garbles                       // changes bytes
	babbles                       // answers requests with garbage
	refuses                       // refuses every circuit
	passesProbes                  // refuses every circuit, except from a peer to itself
	ignoresOthers                 // like ignores, except for a circuit from a peer to itself
	dropsOthers                   // like drops, except for a circuit from a peer to itself
)

// hostileRelay is a relay that grants reservations to every peer and can change its behavior.
type hostileRelay struct {
	host.Host
	addr     string
	behavior atomic.Int32
	busy     sync.WaitGroup

	clockError atomic.Int64 // how far its clock is ahead, as a time.Duration
	reservedAt sync.Map     // actual time.Time of each peer's last reservation
}

func newHostileRelay(t *testing.T, i int) *hostileRelay {
	t.Helper()
	return newHostileRelayAt(t, i, fmt.Sprint("51.15.1.", i))
}

func newHostileRelayAt(t *testing.T, i int, ip string) *hostileRelay {
	t.Helper()
	m := &hostileRelay{Host: nonMember(t, fmt.Sprint("mallory-", i))}
	t.Cleanup(func() {
		m.Close()
		m.busy.Wait()
	})

	m.SetStreamHandler(proto.ProtoIDv2Hop, func(s network.Stream) {
		var request pbv2.HopMessage
		if util.NewDelimitedReader(s, 4<<10).ReadMsg(&request) != nil {
			s.Reset()
			return
		}
		if request.GetType() == pbv2.HopMessage_RESERVE {
			m.reservedAt.Store(s.Conn().RemotePeer(), time.Now())
			clock := time.Now().Add(time.Duration(m.clockError.Load()))
			expires := uint64(clock.Add(time.Hour).Unix())
			slot := &pbv2.Reservation{Expire: &expires, Addrs: [][]byte{ma.StringCast(m.addr).Bytes()}}
			util.NewDelimitedWriter(s).WriteMsg(&pbv2.HopMessage{
				Type:        pbv2.HopMessage_STATUS.Enum(),
				Status:      pbv2.Status_OK.Enum(),
				Reservation: slot,
			})
			s.Close()
			return
		}
		m.connect(s, peer.ID(request.GetPeer().GetId()))
	})

	must.Do(t, m.Network().Listen(ma.StringCast("/ip4/"+ip+"/tcp/7000")))
	full := must.Get(peer.AddrInfoToP2pAddrs(host.InfoFromHost(m)))
	m.addr = full[0].String()
	return m
}

func (m *hostileRelay) is(x behavior) bool { return behavior(m.behavior.Load()) == x }

// connect opens the circuit that was requested on s, and treats it according to the relay's behavior.
func (m *hostileRelay) connect(s network.Stream, to peer.ID) {
	m.busy.Add(1)
	defer m.busy.Done()
	defer s.Reset()

	ok := &pbv2.HopMessage{Type: pbv2.HopMessage_STATUS.Enum(), Status: pbv2.Status_OK.Enum()}
	isProbe := to == s.Conn().RemotePeer()
	switch {
	case m.is(refuses), m.is(passesProbes) && !isProbe:
		no := &pbv2.HopMessage{Type: pbv2.HopMessage_STATUS.Enum(), Status: pbv2.Status_NO_RESERVATION.Enum()}
		util.NewDelimitedWriter(s).WriteMsg(no)
		io.Copy(io.Discard, s)
		return
	case m.is(ignores), m.is(ignoresOthers) && !isProbe:
		io.Copy(io.Discard, s)
		return
	case m.is(babbles):
		s.Write([]byte("\x05xxxxx"))
		io.Copy(io.Discard, s)
		return
	case m.is(drops), m.is(dropsOthers) && !isProbe:
		util.NewDelimitedWriter(s).WriteMsg(ok)
		io.Copy(io.Discard, s)
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	out, err := m.NewStream(network.WithNoDial(ctx, "relay"), to, proto.ProtoIDv2Stop)
	if err != nil {
		no := &pbv2.HopMessage{Type: pbv2.HopMessage_STATUS.Enum(), Status: pbv2.Status_NO_RESERVATION.Enum()}
		util.NewDelimitedWriter(s).WriteMsg(no)
		s.Close()
		return
	}
	defer out.Reset()

	from := util.PeerInfoToPeerV2(peer.AddrInfo{ID: s.Conn().RemotePeer()})
	request := &pbv2.StopMessage{Type: pbv2.StopMessage_CONNECT.Enum(), Peer: from}
	if err := util.NewDelimitedWriter(out).WriteMsg(request); err != nil {
		return
	}
	var answer pbv2.StopMessage
	if err := util.NewDelimitedReader(out, 4<<10).ReadMsg(&answer); err != nil {
		return
	}
	if err := util.NewDelimitedWriter(s).WriteMsg(ok); err != nil {
		return
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		defer s.Reset()
		m.carry(s, out)
	}()
	m.carry(out, s)
	out.Reset()
	<-done
}

func (m *hostileRelay) carry(to io.Writer, from io.Reader) {
	b := make([]byte, 4<<10)
	for {
		n, err := from.Read(b)
		if err != nil {
			return
		}
		switch {
		case m.is(ignores), m.is(drops):
			continue
		case m.is(delays):
			<-time.After(600 * time.Millisecond)
		case m.is(trickles):
			<-time.After(time.Duration(n) * time.Millisecond)
		case m.is(garbles):
			b[n-1] ^= 1
		}
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}

// awaitSingleCircuit waits, in virtual time, until all traffic between two members shares one circuit. Members that
// dial each other simultaneously have two circuits for a short time.
func awaitSingleCircuit(t *testing.T, a, b *node) {
	t.Helper()
	<-time.After(reach.DefaultTiming.Dial) // a second dial may still be under way
	within(t, time.Minute, "a single circuit remains", func() bool {
		return len(a.host.Network().ConnsToPeer(b.self)) == 1 && len(b.host.Network().ConnsToPeer(a.self)) == 1
	})
}

// The relay between two members becomes faulty. They reconnect through another relay, record the reason, and avoid the
// faulty relay for a while.
func TestBadRelayIsAbandoned(t *testing.T) {
	level.Need(t, level.CI)
	tests := map[string]struct {
		behavior behavior
		reason   string
	}{
		"ignores":  {ignores, "silent"},
		"drops":    {drops, "silent"},
		"delays":   {delays, "slow"},
		"trickles": {trickles, "slow"},
		"garbles":  {garbles, "garbled"},
		"babbles":  {babbles, "garbled"},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				_, ids := roster(t, 2)
				bad := newHostileRelay(t, 1)
				seedConfig := config(t, "seed", nil)
				seedConfig.Listen = []string{"/ip4/51.15.0.2/tcp/7000"}
				seedConfig.RelayFor = ids
				_, seedID := key(t, "seed")
				member := func(name string) *node {
					cfg := private(t, name, ids, bad.addr, seedConfig.Listen[0]+"/p2p/"+seedID.String())
					cfg.timing = defaultTiming
					return start(t, cfg)
				}
				alice, bob := member("alice"), member("bob")
				within(t, time.Minute, "they meet", func() bool { return alice.Peers()[0].Up && bob.Peers()[0].Up })
				alice.awaitPath(bob.self, PathRelayed, bad.ID())
				awaitSingleCircuit(t, alice, bob) // frames queued on a replaced circuit would delay no heartbeat

				bad.behavior.Store(int32(test.behavior))
				blamed := func() bool {
					if test.behavior == babbles { // this relay misbehaves only on a new request
						alice.host.Network().ClosePeer(bob.self)
					}
					byAlice := counter(t, alice.metrics.relays.WithLabelValues(test.reason))
					byBob := counter(t, bob.metrics.relays.WithLabelValues(test.reason))
					return byAlice+byBob > 0
				}
				if test.reason != "slow" { // a slow relay is tolerated while no other relay exists
					within(t, 2*time.Minute, "a member reports the relay as "+test.reason, blamed)
				}

				begin := time.Now()
				seed := start(t, seedConfig)
				through := func(n, to *node) bool {
					_, by, _ := n.paths.Path(to.self)
					return n.Peers()[0].Up && by == seed.self
				}

				// The backlog delays each pong by more than maxPongWait, but does not fill yamux's send queue.
				for i := 0; test.behavior == trickles && !blamed(); i++ {
					if time.Since(begin) > 5*maxPongWait {
						t.Fatal("the members stayed on a relay that only passes a trickle")
					}
					alice.Send(bob.ID(), protocols.Log, make([]byte, 3_900))
					bob.Send(alice.ID(), protocols.Log, make([]byte, 3_900))
					if i >= 13 {
						<-time.After(4 * time.Second)
					}
				}

				within(t, 2*time.Minute, "they connect through another relay", func() bool {
					return through(alice, bob) && through(bob, alice)
				})
				t.Logf("they reconnected %v after another relay appeared", time.Since(begin))
				if !blamed() {
					t.Errorf("no member reported the relay as %s", test.reason)
				}
			})
		})
	}
}

// Two private members have reservations on two relays that become faulty. They move to other relays.
func TestReservationsOnBadRelaysAreGivenUp(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bad := []*hostileRelay{newHostileRelay(t, 1), newHostileRelay(t, 2)}
		seedConfig := config(t, "seed", nil)
		seedConfig.Listen = []string{"/ip4/51.15.0.2/tcp/7000"}
		seedConfig.RelayFor = ids
		_, seedID := key(t, "seed")
		member := func(name string) *node {
			cfg := private(t, name, ids, bad[0].addr, bad[1].addr, seedConfig.Listen[0]+"/p2p/"+seedID.String())
			cfg.timing = defaultTiming
			return start(t, cfg)
		}
		alice, bob := member("alice"), member("bob")
		within(t, time.Minute, "they are connected and have reservations", func() bool {
			return alice.Peers()[0].Up && bob.Peers()[0].Up && len(alice.paths.Slots()) == 2 &&
				len(bob.paths.Slots()) == 2
		})

		for _, m := range bad {
			m.behavior.Store(int32(drops))
		}
		start(t, seedConfig)
		begin := time.Now()
		within(t, 5*time.Minute, "they connect through another relay", func() bool {
			_, by, _ := alice.paths.Path(bob.self)
			return alice.Peers()[0].Up && bob.Peers()[0].Up && by == seedID
		})
		t.Logf("they reconnected after %v", time.Since(begin))
	})
}

// A relay that floods a member with circuits is rate-limited, and the member keeps working.
func TestRelayFloods(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		bad := newHostileRelay(t, 1)
		alice := start(t, private(t, "alice", ids, bad.addr))
		bob := start(t, private(t, "bob", ids, bad.addr))
		alice.awaitUp(ids...)
		bob.awaitUp(ids...)

		const flood = 200
		for i := range flood {
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			s, err := bad.NewStream(network.WithNoDial(ctx, "flood"), alice.self, proto.ProtoIDv2Stop)
			must.Do(t, err)
			from := util.PeerInfoToPeerV2(peer.AddrInfo{ID: numbered(t, i)})
			request := &pbv2.StopMessage{Type: pbv2.StopMessage_CONNECT.Enum(), Peer: from}
			must.Do(t, util.NewDelimitedWriter(s).WriteMsg(request))
			var answer pbv2.StopMessage
			util.NewDelimitedReader(s, 4<<10).ReadMsg(&answer) // the result does not matter
			s.Reset()
			cancel()
		}

		if n := counter(t, alice.metrics.limited.WithLabelValues("circuits")); n < flood/2 {
			t.Errorf("%v of %d connections were refused, want at least half", n, flood)
		}
		if !bob.Send(alice.ID(), protocols.Echo, []byte("still here")) {
			t.Error("bob cannot send")
		}
		if alice.downs(bob) > 0 {
			t.Error("a member was lost")
		}
		alice.awaitEvent(Frame{From: bob.ID(), Protocol: protocols.Echo, Body: []byte("still here")})
	})
}

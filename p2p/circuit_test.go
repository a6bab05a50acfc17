package p2p

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	pbv2 "github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/util"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

// These tests cover circuits through a single relay. Package internal/protocols/overlay covers routes with several
// hops.

// through returns a peer with its circuit address via a relay to which the dialer is connected.
func through(relay, to peer.ID) peer.AddrInfo {
	addr := ma.StringCast("/p2p/" + relay.String() + "/p2p-circuit/p2p/" + to.String())
	return peer.AddrInfo{ID: to, Addrs: []ma.Multiaddr{addr}}
}

// reserve connects h to a relay and makes a reservation there.
func reserve(t *testing.T, h host.Host, at *node) {
	t.Helper()
	must.Do(t, h.Connect(deadline(t), info(t, at)))
	if _, err := client.Reserve(deadline(t), h, info(t, at)); err != nil {
		t.Fatal(err)
	}
}

// askRelay sends one request to a relay and returns the response status. Any circuit it opens stays open until the test
// ends.
func askRelay(t *testing.T, h host.Host, relay peer.ID, request *pbv2.HopMessage) pbv2.Status {
	t.Helper()
	s, err := h.NewStream(network.WithAllowLimitedConn(deadline(t), "test"), relay, proto.ProtoIDv2Hop)
	must.Do(t, err)
	t.Cleanup(func() { s.Reset() })
	must.Do(t, s.SetDeadline(time.Now().Add(waitTimeout)))
	must.Do(t, util.NewDelimitedWriter(s).WriteMsg(request))
	var answer pbv2.HopMessage
	must.Do(t, util.NewDelimitedReader(s, 4<<10).ReadMsg(&answer))
	return answer.GetStatus()
}

func connectTo(id peer.ID) *pbv2.HopMessage {
	return &pbv2.HopMessage{Type: pbv2.HopMessage_CONNECT.Enum(), Peer: util.PeerInfoToPeerV2(peer.AddrInfo{ID: id})}
}

// A circuit passes through exactly one relay. An address with two relays fails, and so does a hop request that is sent
// over a circuit, even for members.
func TestCircuitsAreNotNested(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 4)
		relays := func(name string) *node {
			cfg := config(t, name, nil)
			cfg.RelayFor = ids
			return start(t, cfg)
		}
		alice, bob := relays("alice"), relays("bob")
		carol, dave := relayClient(t, "carol"), relayClient(t, "dave")
		reserve(t, bob.host, alice)
		reserve(t, dave, bob)
		must.Do(t, carol.Connect(deadline(t), info(t, alice)))

		// carol - alice - bob - dave
		if got := askRelay(t, carol, alice.self, connectTo(dave.ID())); got != pbv2.Status_NO_RESERVATION {
			t.Errorf("status of a circuit over two relays = %s, want NO_RESERVATION", got)
		}

		ctx := network.WithAllowLimitedConn(deadline(t), "test")
		must.Do(t, carol.Connect(ctx, through(alice.self, bob.self)))
		if got := askRelay(t, carol, bob.self, connectTo(dave.ID())); got != pbv2.Status_PERMISSION_DENIED {
			t.Errorf("status of a circuit over a circuit = %s, want PERMISSION_DENIED", got)
		}
		reservation := &pbv2.HopMessage{Type: pbv2.HopMessage_RESERVE.Enum()}
		if got := askRelay(t, carol, bob.self, reservation); got != pbv2.Status_PERMISSION_DENIED {
			t.Errorf("status of a reservation over a circuit = %s, want PERMISSION_DENIED", got)
		}
	})
}

// The relay limits both the bytes of a non-member's circuit and the number of its open circuits.
func TestCircuitsOfNonMembersAreCut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 1)
		alice := start(t, config(t, "alice", ids))
		eve, mallory := relayClient(t, "eve"), relayClient(t, "mallory")
		reserve(t, eve, alice)
		must.Do(t, mallory.Connect(deadline(t), info(t, alice)))

		received := make(chan int64, 1)
		eve.SetStreamHandler("/test", func(s network.Stream) {
			// The relay's reset discards unread bytes, so one byte is read before the flood begins.
			first, _ := io.CopyN(io.Discard, s, 1)
			s.Write([]byte("?"))
			n, _ := io.Copy(io.Discard, s)
			received <- first + n
		})

		ctx := network.WithAllowLimitedConn(deadline(t), "test")
		must.Do(t, mallory.Connect(ctx, through(alice.self, eve.ID())))
		s, err := mallory.NewStream(ctx, eve.ID(), "/test")
		must.Do(t, err)
		if _, err := s.Write([]byte("!")); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(s, make([]byte, 1)); err != nil { // wait until the listener has responded
			t.Fatal(err)
		}

		for err == nil {
			_, err = s.Write(make([]byte, 4<<10))
		}
		if n := <-received; n == 0 || n > nonMemberBytes {
			t.Errorf("%d bytes passed, want 1 to %d", n, nonMemberBytes)
		}
		eventually(t, "the circuit is closed", func() bool { return len(mallory.Network().ConnsToPeer(eve.ID())) == 0 })

		refused := 0
		for range reach.NonMemberCircuits + 1 {
			if askRelay(t, mallory, alice.self, connectTo(eve.ID())) == pbv2.Status_RESOURCE_LIMIT_EXCEEDED {
				refused++
			}
		}
		if refused != 1 {
			t.Errorf("%d of %d circuits refused, want 1", refused, reach.NonMemberCircuits+1)
		}
	})
}

// evilRelay is libp2p's relay on a host that can redirect circuits, and can read and modify their traffic.
type evilRelay struct {
	host.Host
	instead func(peer.ID) peer.ID

	mu     sync.Mutex
	tapped []byte // all traffic in both directions
	spoils bool   // flips a bit in all traffic
}

// startEvilRelay starts a seed node that runs an evilRelay.
func startEvilRelay(t *testing.T, instead func(peer.ID) peer.ID) (*node, *evilRelay) {
	cfg := config(t, "mallory", nil)
	cfg.NoRelay = true // the evilRelay replaces the normal relay
	seed := start(t, cfg)
	evil := &evilRelay{Host: seed.host, instead: instead}
	service, err := relay.New(evil, relay.WithInfiniteLimits(),
		relay.WithReservationAddressFilter(func(ma.Multiaddr) bool { return true }))
	must.Do(t, err)
	t.Cleanup(func() { service.Close() })
	return seed, evil
}

func (r *evilRelay) NewStream(ctx context.Context, to peer.ID, protocols ...protocol.ID) (network.Stream, error) {
	s, err := r.Host.NewStream(ctx, r.instead(to), protocols...)
	if err != nil {
		return nil, err
	}
	return tappedStream{s, r}, nil
}

func (r *evilRelay) pass(b []byte) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tapped = append(r.tapped, b...)
	if r.spoils && len(b) > 0 {
		b = bytes.Clone(b)
		b[len(b)-1] ^= 1
	}
	return b
}

type tappedStream struct {
	network.Stream
	relay *evilRelay
}

func (s tappedStream) Read(b []byte) (int, error) {
	n, err := s.Stream.Read(b)
	copy(b, s.relay.pass(b[:n]))
	return n, err
}

func (s tappedStream) Write(b []byte) (int, error) { return s.Stream.Write(s.relay.pass(b)) }

// If a relay connects a member to the wrong peer, the handshake fails, because the peer ID does not match.
func TestSplicedCircuitIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		seed, _ := startEvilRelay(t, func(to peer.ID) peer.ID {
			if to == ids[1] {
				return ids[2]
			}
			return to
		})
		alice := start(t, private(t, "alice", ids))
		bob := start(t, private(t, "bob", ids))
		carol := start(t, private(t, "carol", ids))
		reserve(t, bob.host, seed)
		reserve(t, carol.host, seed)
		must.Do(t, alice.host.Connect(deadline(t), info(t, seed)))

		err := alice.host.Connect(deadline(t), through(seed.self, bob.self))
		var mismatch sec.ErrPeerIDMismatch
		if !errors.As(err, &mismatch) || mismatch.Expected != bob.self || mismatch.Actual != carol.self {
			t.Fatalf("dialing bob through a relay that connects carol: %v, want a peer ID mismatch", err)
		}
		if len(alice.host.Network().ConnsToPeer(carol.self)) != 0 ||
			len(carol.host.Network().ConnsToPeer(alice.self)) != 0 {
			t.Error("alice and carol are connected after the failed handshake")
		}

		// The same relay works for a peer that it does not redirect.
		must.Do(t, alice.host.Connect(deadline(t), through(seed.self, carol.self)))
	})
}

// A circuit is encrypted end to end. The relay sees no plaintext, and modified traffic ends the connection without
// being delivered.
func TestCircuitIsEndToEnd(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		seed, evil := startEvilRelay(t, func(to peer.ID) peer.ID { return to })
		alice := start(t, private(t, "alice", ids, seed.Addrs()[0]))
		bob := start(t, private(t, "bob", ids, seed.Addrs()[0]))
		alice.awaitPath(bob.self, PathRelayed, seed.self)
		bob.awaitPath(alice.self, PathRelayed, seed.self)
		bob.awaitUp(alice.self) // a member is up before it is reported, and PeerDown follows only a report

		secret := bytes.Repeat([]byte("a share of the key "), 500)
		before := len(evil.copied())
		if !alice.Send(bob.ID(), protocols.Sign, secret) {
			t.Fatal("send refused")
		}
		bob.awaitEvent(Frame{From: alice.ID(), Protocol: protocols.Sign, Body: secret})

		tapped := evil.copied()
		if len(tapped)-before < len(secret) {
			t.Fatalf("only %d bytes passed the relay, want the whole frame", len(tapped)-before)
		}
		if bytes.Contains(tapped, secret[:20]) {
			t.Error("the relay saw the plaintext")
		}

		// Corrupt the traffic until Bob has lost Alice. If both have dialed, there may be a second circuit.
		evil.spoil(true)
		alice.Send(bob.ID(), protocols.Sign, []byte("changed on its way"))
		bob.awaitEvent(PeerDown{ID: alice.ID()})
		evil.spoil(false)
		eventually(t, "a frame arrives over a new connection", func() bool {
			alice.Send(bob.ID(), protocols.Sign, []byte("unchanged"))
			return bob.frames() > 1
		})

		bob.await("nothing but what alice sent", func(events []Event) bool {
			for _, e := range events {
				f, ok := e.(Frame)
				if ok && !bytes.Equal(f.Body, secret) && string(f.Body) != "unchanged" {
					t.Fatalf("bob got %q", f.Body)
				}
			}
			return true
		})
	})
}

// spoil turns the relay's corruption of traffic on or off.
func (r *evilRelay) spoil(on bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spoils = on
}

func (r *evilRelay) copied() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Clone(r.tapped)
}

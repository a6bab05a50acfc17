package p2p

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
	"github.com/frostfed/frostfed/protocols"
)

// nobody and nowhere tell newQuotas that no peer and no address belongs to a member.
func nobody(peer.ID) bool       { return false }
func nowhere(ma.Multiaddr) bool { return false }

// The largest federation gets the connections and streams that it needs, however many resources non-members hold.
func TestMembersHaveAQuota(t *testing.T) { synctest.Test(t, testMembersHaveAQuota) }

func testMembersHaveAQuota(t *testing.T) {
	const n = protocols.MaxMembers
	member := func(i int) peer.ID { return peer.ID(fmt.Sprint("member ", i)) }
	isMember := func(id peer.ID) bool { return id[0] == 'm' }
	home := ma.StringCast("/ip4/192.0.2.1/tcp/9470")
	q, err := newQuotas(n, Channels(), false, isMember, func(a ma.Multiaddr) bool { return a.Equal(home) })
	must.Do(t, err)
	defer q.Close()

	// connect returns the scope of a new connection, and the error of the limit that it hit.
	connect := func(dir network.Direction, id peer.ID, from ma.Multiaddr) (network.ConnManagementScope, error) {
		c, err := q.OpenConnection(dir, true, from)
		if err != nil {
			return nil, err
		}
		if err := c.SetPeer(id); err != nil {
			c.Done()
			return nil, err
		}
		return c, nil
	}

	// stream does what yamux and then the swarm do for each new stream.
	stream := func(c network.ConnManagementScope, id peer.ID, dir network.Direction) error {
		span, err := c.PeerScope().BeginSpan()
		if err != nil {
			return err
		}
		if err := span.ReserveMemory(streamWindow, network.ReservationPriorityAlways); err != nil {
			span.Done()
			return err
		}
		_, err = q.OpenStream(id, dir)
		return err
	}

	// Non-members take all the connections, streams and handshakes that they can get.
	address := func(i int) ma.Multiaddr { return ma.StringCast(fmt.Sprintf("/ip4/198.51.%d.%d/tcp/1", i>>8, i&255)) }
	conns, streams := 0, 0
	turn := time.Tick(time.Second / nonMembersHandshakes) // at the maximum allowed rate
	for i := 0; ; i++ {
		<-turn
		id := peer.ID(fmt.Sprint("non-member ", i))
		c, err := connect(network.DirInbound, id, address(i))
		if err != nil {
			break
		}
		conns++
		for stream(c, id, network.DirInbound) == nil {
			streams++
		}
	}

	handshakes := 0
	for i := 0; ; i++ {
		<-turn
		if _, err := q.OpenConnection(network.DirInbound, true, address(i)); err != nil {
			break
		}
		handshakes++
	}
	t.Logf("non-members hold %d connections, %d streams and %d handshakes", conns, streams, handshakes)

	for i := range n {
		for _, dir := range []network.Direction{network.DirInbound, network.DirOutbound} {
			c, err := connect(dir, member(i), home)
			if err != nil {
				t.Fatalf("member %d cannot connect: %v", i, err)
			}
			for range 10 {
				if err := stream(c, member(i), dir); err != nil {
					t.Fatalf("member %d cannot open a stream: %v", i, err)
				}
			}
		}
	}
}

// The rates of handshakes, streams and bytes of non-members are limited, from however many addresses they connect.
func TestNonMembersAreRateLimited(t *testing.T) {
	const seconds = 10
	address := func(i int) ma.Multiaddr {
		return ma.StringCast(fmt.Sprintf("/ip4/198.%d.%d.%d/tcp/1", i>>16, i>>8&255, i&255))
	}
	synctest.Test(t, func(t *testing.T) {
		q, err := newQuotas(5, Channels(), false, nobody, nowhere)
		must.Do(t, err)
		defer q.Close()

		handshakes := 0
		turn := time.Tick(time.Millisecond)
		for i := range 1000 * seconds {
			if c, err := q.OpenConnection(network.DirInbound, true, address(i)); err == nil {
				handshakes++
				c.Done()
			}
			<-turn
		}
		if most := nonMembersHandshakeBurst + seconds*nonMembersHandshakes; handshakes > most || handshakes < most/2 {
			t.Errorf("%d handshakes in %d seconds, want at most %d", handshakes, seconds, most)
		}

		c, err := q.OpenConnection(network.DirInbound, true, address(0))
		must.Do(t, err)
		defer c.Done()
		must.Do(t, c.SetPeer("non-member"))
		streams := 0
		for range 1000 * seconds {
			if span, err := c.PeerScope().BeginSpan(); err == nil {
				streams++
				span.Done()
			}
			<-turn
		}
		if most := nonMemberStreamBurst + seconds*nonMemberStreamRate; streams > most || streams < most/2 {
			t.Errorf("%d streams on one connection in %d seconds, want at most %d", streams, seconds, most)
		}

		s := socket{endless{}, c.PeerScope().(connPeerScope)}
		began := time.Now()
		read := 0
		b := make([]byte, 64<<10)
		for time.Since(began) < seconds*time.Second {
			n, err := s.Read(b)
			must.Do(t, err)
			read += n
		}
		if most := (1 + seconds) * nonMembersBytes; read > most+64<<10 || read < most/2 {
			t.Errorf("%d bytes in %d seconds, want at most %d", read, seconds, most)
		}
	})
}

// endless is a socket on which there is always something to read.
type endless struct{ net.Conn }

func (endless) Read(b []byte) (int, error) { return len(b), nil }

// A non-member that keeps opening streams loses its connection, but a member does not.
func TestStreamFloodDisconnectsOnlyNonMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 2)
		alice := start(t, config(t, "alice", ids))

		for _, name := range []string{"mallory", "bob"} {
			identity, _ := key(t, name)
			c, err := rawpeer.Dial(deadline(t), info(t, alice), rawpeer.Options{
				Identity: identity,
				Dialer:   from(t, netip.AddrFrom4([4]byte{127, 0, 0, 9})),
			})
			must.Do(t, err)
			defer c.Close()

			for range 2 * nonMemberStreamBurst {
				s, err := c.OpenSilent(deadline(t))
				if err != nil {
					break
				}
				s.Reset()
			}

			if name == "bob" {
				eventually(t, "a member keeps its connection", func() bool {
					_, err := c.Protocols(deadline(t))
					return err == nil
				})
				continue
			}
			select {
			case <-c.Gone():
			case <-deadline(t).Done():
				t.Error("a non-member kept its connection")
			}
		}
	})
}

// A restarted member reconnects immediately, even while attackers open as many streams as they can without negotiating
// a protocol, and start over every two seconds.
func TestSilentStreamsDoNotBlockMembers(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		alice := start(t, config(t, "alice", ids))
		carol := start(t, config(t, "carol", ids, alice.Addrs()[0]))
		bob := start(t, config(t, "bob", ids, alice.Addrs()[0]))
		for _, n := range []*node{alice, bob, carol} {
			n.awaitUp(ids...)
		}

		var floods []<-chan struct{}
		for _, n := range []*node{alice, carol} {
			for i := range 6 {
				floods = append(floods, flood(t, n, netip.AddrFrom4([4]byte{127, 0, 0, byte(1 + i%2)})))
			}
		}
		for _, again := range floods {
			<-again
		}

		bob.stop()
		alice.awaitEvent(PeerDown{ID: bob.ID()})
		began := time.Now()
		start(t, config(t, "bob", ids, alice.Addrs()[0])).awaitUp(ids...)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("a member was kept out for %v, want at most 3s", took)
		}
	})
}

// flood keeps one connection full of silent streams until the test ends. The channel is closed after the second round.
func flood(t *testing.T, n *node, at netip.Addr) <-chan struct{} {
	t.Helper()
	target := info(t, n)
	done, twice := make(chan struct{}), make(chan struct{})
	t.Cleanup(func() { <-done })

	go func() {
		defer close(done)
		again := time.NewTicker(2 * time.Second)
		defer again.Stop()
		for round := 1; ; round++ {
			if c, err := rawpeer.Dial(t.Context(), target, rawpeer.Options{Dialer: from(t, at)}); err == nil {
				for range 74 {
					c.OpenSilent(t.Context()) // may be refused
				}
				defer c.Close()
			}
			if round == 2 {
				close(twice)
			}
			select {
			case <-again.C:
			case <-t.Context().Done():
				return
			}
		}
	}()
	return twice
}

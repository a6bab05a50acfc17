package p2p

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	pbv2 "github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-msgio/pbio"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/protocols"
)

// configOfSeed returns the configuration of a seed node with production limits and timing.
func configOfSeed(t *testing.T) Config {
	cfg := config(t, "seed", nil)
	cfg.Seed = true
	cfg.Capacity = protocols.MaxMembers
	cfg.timing = defaultTiming
	return cfg
}

// holdDHTStreams opens as many DHT streams as a non-member is allowed, without sending any requests.
func (c *crowd) holdDHTStreams(conn *rawpeer.Conn) {
	for range nonMemberStreams - 1 { // the seed opens a stream too
		_, _ = conn.Open(c.ctx, discovery.Protocol)
	}
}

// reserveSlot asks for a slot on the relay.
func (c *crowd) reserveSlot(conn *rawpeer.Conn) {
	if s, err := conn.Open(c.ctx, proto.ProtoIDv2Hop); err == nil {
		_ = pbio.NewDelimitedWriter(s).WriteMsg(&pbv2.HopMessage{Type: pbv2.HopMessage_RESERVE.Enum()})
	}
}

// Each attack would exhaust a quota shared by all non-members. The setup session still announces itself and gets a
// relay reservation, and a founder finds it on the first attempt.
func TestNonMembersCannotKeepFoundersFromTheSeed(t *testing.T) {
	level.Need(t, level.CI)
	attacks := map[string]func(*crowd, peer.AddrInfo){
		"handshakes from 3 addresses": func(c *crowd, to peer.AddrInfo) {
			c.add(600, 3, c.halfOpen(to))
			time.Sleep(11 * time.Second) // virtual time; the attackers need it because of the rate limit
		},
		"streams from 6 addresses": func(c *crowd, to peer.AddrInfo) {
			c.add(6*nonMembersPerIP, 6, c.connected(to, c.holdDHTStreams))
		},
		"reservations from 17 addresses": func(c *crowd, to peer.AddrInfo) {
			c.add(17*8, 17, c.connected(to, c.reserveSlot))
		},
	}

	for name, attack := range attacks {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				seed := start(t, configOfSeed(t))
				attack(newCrowd(t), info(t, seed))
				time.Sleep(250 * time.Millisecond) // virtual time

				session := hostSetupSession(t, founderConfig(t, 0, seed.Addrs()[0]))
				founder := start(t, founderConfig(t, 1, seed.Addrs()[0]))
				time.Sleep(time.Second) // while the setup session announces itself

				if _, _, err := founder.Locate(t.Context(), session.ID().Fingerprint()); err != nil {
					t.Errorf("finding the setup session through a crowded seed node: %v, want no error", err)
				}
				if _, err := client.Reserve(t.Context(), session.host, info(t, seed)); err != nil {
					t.Errorf("making a reservation on a crowded seed node: %v, want no error", err)
				}
			})
		})
	}
}

// The streams are counted in the seed node's libp2p host, so that the test does not rely on the lobby's own accounting.
func TestSeedHoldsNoMoreStreamsThanPlacesAndKeepsItsMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		identity, member := key(t, "member")
		cfg := configOfSeed(t)
		cfg.RelayFor = []peer.ID{member}
		seed := start(t, cfg)

		c := newCrowd(t)
		for i := range 6*nonMembersPerIP + 1 {
			options := rawpeer.Options{Dialer: from(t, netip.AddrFrom4([4]byte{127, 9, 0, byte(1 + i%7)}))}
			if i == 0 { // the oldest connection of the only network
				options.Identity = identity
			}
			conn, err := rawpeer.Dial(t.Context(), info(t, seed), options)
			if err != nil {
				t.Fatalf("connection %d: %v, want no error", i, err)
			}
			defer func() { _ = conn.Close() }()
			c.holdDHTStreams(conn)
			synctest.Wait()
		}

		streams := 0
		for _, conn := range seed.host.Network().Conns() {
			if conn.RemotePeer() != member {
				streams += len(conn.GetStreams())
			}
		}
		if streams > seedPlaces || streams < seedPlaces/2 {
			t.Errorf("non-members hold %d streams, want %d to %d", streams, seedPlaces/2, seedPlaces)
		}
		if !seed.paths.Connected(member) {
			t.Error("non-members filled the seed, and a member lost its connection; want it kept")
		}
	})
}

func TestSeedVisitorHasOwnByteBudget(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		q, err := newQuotas(5, nil, false, nobody, nowhere)
		must.Do(t, err)
		must.Do(t, q.openSeedLobby())
		defer func() { _ = q.Close() }()
		c, err := q.OpenConnection(network.DirInbound, true, ma.StringCast("/ip4/192.0.2.1/tcp/1"))
		must.Do(t, err)
		must.Do(t, c.SetPeer("founder"))
		defer c.Done()

		for range 10 { // other non-members have used up the next few seconds' byte budget
			q.bytes.ReserveN(time.Now(), nonMembersBytes)
		}

		s := socket{endless{}, c.PeerScope().(connPeerScope)}
		for i, wantWait := range []bool{false, true} {
			begin := time.Now()
			if _, err := s.Read(make([]byte, lobbyBytes)); err != nil || (time.Since(begin) > 0) != wantWait {
				t.Errorf("read %d of %d bytes: %v after %v; want no error, and a wait: %t",
					i+1, lobbyBytes, err, time.Since(begin), wantWait)
			}
		}
	})
}

package p2p

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"testing"
	"time"

	kadpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	"github.com/libp2p/go-msgio/pbio"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/internal/base/repeat"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/rawpeer"
	"github.com/frostfed/frostfed/internal/testutil/virtualnet"
	"github.com/frostfed/frostfed/p2p/internal/discovery"
	"github.com/frostfed/frostfed/p2p/internal/reach"
	"github.com/frostfed/frostfed/protocols"
)

const password = "the code"

// founderConfig returns the configuration of a node with a lobby at 127.200.i.1 and production timing.
func founderConfig(t *testing.T, i int, seeds ...string) Config {
	cfg := config(t, fmt.Sprint("founder-", i), nil, seeds...)
	moveTo(t, &cfg, netip.AddrFrom4([4]byte{127, 200, byte(i), 1}))
	cfg.Lobby = true
	cfg.Capacity = 32
	cfg.timing = defaultTiming
	return cfg
}

// moveTo makes a node listen at an address and dial from it, including for probes.
func moveTo(t *testing.T, cfg *Config, at netip.Addr) {
	cfg.Listen = []string{fmt.Sprintf("/ip4/%s/tcp/0", at)}
	cfg.Transport = internetOf(t).TransportAt(at)
}

// hostSetupSession starts a node that answers and admits the peers that know the password.
func hostSetupSession(t *testing.T, cfg Config) *node {
	cfg.Findable = true
	n := start(t, cfg)
	n.HandleQueries(SetupProtocol, func(_ context.Context, from protocols.NodeID, query []byte) []byte {
		if string(query) != password {
			return nil
		}
		n.Admit(from)
		return []byte("welcome")
	})
	return n
}

// enter makes one attempt by a founder to reach a setup session at its address and present the password.
func enter(t *testing.T, founder, session *node) error {
	id, err := founder.LocateAt(t.Context(), session.ID().Fingerprint(), where(t, session)[0])
	if err != nil {
		return err
	}
	_, err = founder.Ask(t.Context(), id, nil, SetupProtocol, []byte(password))
	return err
}

// A crowd is a group of attackers that repeat an attack until the test ends. Attackers ignore errors, because the
// node under attack is expected to refuse and disconnect them.
type crowd struct {
	t   *testing.T
	ctx context.Context
	wg  sync.WaitGroup
}

func newCrowd(t *testing.T) *crowd {
	c := &crowd{t: t, ctx: t.Context()}
	t.Cleanup(c.wg.Wait)
	return c
}

// add starts count attackers, spread over the given number of networks. Each repeats its attack 100 ms after the attack
// has ended.
func (c *crowd) add(count, networks int, attack func(virtualnet.Dialer)) {
	for i := range count {
		dialer := from(c.t, netip.AddrFrom4([4]byte{127, 9, byte(i % networks), 1}))
		c.wg.Go(func() {
			for repeat.Pause(c.ctx, 100*time.Millisecond) {
				attack(dialer)
			}
		})
	}
}

// halfOpen connects and never begins the handshake.
func (c *crowd) halfOpen(to peer.AddrInfo) func(virtualnet.Dialer) {
	return func(d virtualnet.Dialer) {
		_, address, _ := manet.DialArgs(to.Addrs[0])
		if conn, err := d.DialContext(c.ctx, "tcp", address); err == nil {
			stop := context.AfterFunc(c.ctx, func() { _ = conn.Close() })
			defer stop()
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}
	}
}

// connected completes the handshake with a new identity, calls act, and stays for as long as it may.
func (c *crowd) connected(to peer.AddrInfo, act func(*rawpeer.Conn)) func(virtualnet.Dialer) {
	return func(d virtualnet.Dialer) {
		conn, err := rawpeer.Dial(c.ctx, to, rawpeer.Options{Dialer: d})
		if err != nil {
			return
		}
		act(conn)
		select {
		case <-conn.Gone():
		case <-c.ctx.Done():
		}
		_ = conn.Close()
	}
}

// askWrongly sends four queries a second without the password.
func (c *crowd) askWrongly(conn *rawpeer.Conn) {
	for {
		s, err := conn.Open(c.ctx, wireID(SetupProtocol))
		if err != nil {
			return
		}
		if err := writeBody(s, []byte("a guess")); err != nil {
			return
		}
		if !repeat.Pause(c.ctx, 250*time.Millisecond) {
			return
		}
		_ = s.Reset()
	}
}

// holdStreams opens query streams and leaves them idle.
func (c *crowd) holdStreams(conn *rawpeer.Conn) {
	for range lobbyStreams {
		_, _ = conn.Open(c.ctx, wireID(SetupProtocol))
	}
}

// Attackers occupy every place in the lobby, and reconnect as soon as they are evicted. Every founder is still admitted
// at its first attempt and keeps its connection.
func TestNonMembersCannotKeepFoundersOut(t *testing.T) {
	level.Need(t, level.CI)
	attacks := map[string]func(*crowd, peer.AddrInfo){
		"handshakes from one address": func(c *crowd, to peer.AddrInfo) {
			c.add(300, 1, c.halfOpen(to))
		},
		"handshakes from 200 networks": func(c *crowd, to peer.AddrInfo) {
			c.add(300, 200, c.halfOpen(to))
		},
		"connections with silent streams": func(c *crowd, to peer.AddrInfo) {
			c.add(lobbyPlaces, 40, c.connected(to, c.holdStreams))
		},
		"queries without the password": func(c *crowd, to peer.AddrInfo) {
			c.add(60, 60, c.connected(to, c.askWrongly))
		},
	}

	for name, attack := range attacks {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				session := hostSetupSession(t, founderConfig(t, 0))
				attack(newCrowd(t), info(t, session))
				time.Sleep(time.Second) // virtual time

				var wg sync.WaitGroup
				for i := 1; i <= 8; i++ {
					founder := start(t, founderConfig(t, i))
					wg.Go(func() {
						err := enter(t, founder, session)
						time.Sleep(time.Second)
						if err == nil {
							_, err = founder.Ask(t.Context(), session.ID(), nil, SetupProtocol, []byte(password))
						}
						if err != nil {
							t.Errorf("founder %d entering a crowded setup session: %v, want no error", i, err)
						}
					})
				}
				wg.Wait()
			})
		})
	}
}

// Founders behind one IP address hold more places than any network of the attackers, so they are evicted first. The
// remaining founders are admitted and free their places, and the next attempts succeed.
func TestFoundersAtOneAddressGetInByTryingAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		session := hostSetupSession(t, founderConfig(t, 0))
		c := newCrowd(t)
		c.add(300, 200, c.halfOpen(info(t, session)))
		time.Sleep(time.Second) // virtual time

		var wg sync.WaitGroup
		for i := 1; i <= 8; i++ {
			cfg := founderConfig(t, i)
			moveTo(t, &cfg, netip.MustParseAddr("127.200.1.1"))
			founder := start(t, cfg)
			wg.Go(func() {
				var err error
				for range 20 {
					if err = enter(t, founder, session); err == nil {
						return
					}
					time.Sleep(500 * time.Millisecond)
				}
				t.Errorf("founder %d after 20 attempts: %v, want no error", i, err)
			})
		}
		wg.Wait()
	})
}

// The attackers share the founder's IP address, so that only its admission protects the founder.
func TestAdmittedFounderIsNotEvicted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		session := hostSetupSession(t, founderConfig(t, 0))
		cfg := founderConfig(t, 1)
		moveTo(t, &cfg, netip.MustParseAddr("127.9.0.1"))
		founder := start(t, cfg)
		_, err := founder.Ask(t.Context(), session.ID(), where(t, session), SetupProtocol, []byte(password))
		must.Do(t, err)

		c := newCrowd(t)
		c.add(2*lobbyPlaces, 1, c.halfOpen(info(t, session)))
		time.Sleep(2 * time.Second) // virtual time

		if !founder.paths.Connected(session.self) {
			t.Error("non-members overfilled the lobby, and the admitted founder lost its connection; want it kept")
		}
		session.lobby.mu.Lock()
		defer session.lobby.mu.Unlock()
		if got := len(session.lobby.visitors); got != lobbyPlaces+1 {
			t.Errorf("the host has %d inbound connections, want %d non-members and the founder", got, lobbyPlaces)
		}
	})
}

func TestLobbyClosesAConnectionThatSendsTooMuch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		session := hostSetupSession(t, founderConfig(t, 0))
		dialer := from(t, netip.AddrFrom4([4]byte{127, 9, 0, 1}))
		conn, err := rawpeer.Dial(t.Context(), info(t, session), rawpeer.Options{Dialer: dialer})
		must.Do(t, err)
		defer func() { _ = conn.Close() }()
		s, err := conn.OpenSilent(t.Context())
		must.Do(t, err)

		_, _ = s.Write(make([]byte, lobbyBytes))
		select {
		case <-conn.Gone():
		case <-time.After(time.Second):
			t.Errorf("a non-member sent %d bytes and is still connected, want the connection closed", lobbyBytes)
		}
	})
}

func TestPeerWithAnotherFingerprintIsNotTakenForTheHost(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		impostor := hostSetupSession(t, founderConfig(t, 0))
		founder := start(t, founderConfig(t, 1))
		_, err := founder.LocateAt(t.Context(), protocols.Fingerprint{1}, where(t, impostor)[0])
		if !errors.Is(err, ErrFingerprint) {
			t.Errorf("LocateAt with the address of another peer: %v, want ErrFingerprint", err)
		}
	})
}

// fingerprintKey is the key in the DHT under which a peer with Config.Findable announces itself.
func fingerprintKey(id protocols.NodeID) []byte {
	fp := id.Fingerprint()
	return append([]byte("\x00\x1efrostfed/fingerprint/1"), fp[:]...)
}

// Attackers know the setup session's DHT key, and announce themselves under it from more networks than a server keeps
// records for. They also run most of the DHT servers, which return unresponsive addresses for the host.
func TestNonMembersCannotHideTheSetupSessionInTheDHT(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		internetOf(t).Hole = func(to netip.AddrPort) bool { return to.Addr().As4()[1] == 66 }
		seedConfig := config(t, "seed", nil)
		seedConfig.Capacity = protocols.MaxMembers
		seedConfig.timing = defaultTiming
		seed := start(t, seedConfig)
		session := hostSetupSession(t, founderConfig(t, 0, seed.Addrs()[0]))
		time.Sleep(3 * time.Second) // virtual time, while the setup session announces itself

		var nowhere []ma.Multiaddr
		for i := range 8 {
			nowhere = append(nowhere, ma.StringCast(fmt.Sprintf("/ip4/127.66.0.%d/tcp/1", i+1)))
		}
		for i := range 260 {
			identity, id := key(t, fmt.Sprint("squatter-", i))
			dialer := from(t, netip.AddrFrom4([4]byte{127, byte(10 + i>>8), byte(i), 1}))
			conn, err := rawpeer.Dial(t.Context(), info(t, seed), rawpeer.Options{Identity: identity, Dialer: dialer})
			must.Do(t, err)
			s, err := conn.Open(t.Context(), discovery.Protocol)
			must.Do(t, err)

			claim := kadpb.NewMessage(kadpb.Message_ADD_PROVIDER, fingerprintKey(session.ID()), 0)
			claim.ProviderPeers = kadpb.RawPeerInfosToPBPeers([]peer.AddrInfo{{ID: id, Addrs: nowhere}})
			must.Do(t, pbio.NewDelimitedWriter(s).WriteMsg(claim))
			time.Sleep(50 * time.Millisecond)
			_ = conn.Close()
		}

		founder := start(t, founderConfig(t, 1, seed.Addrs()[0]))
		for i := range 8 {
			attacker := nonMember(t, fmt.Sprint("attacker-", i))
			attacker.SetStreamHandler(discovery.Protocol, func(s network.Stream) {
				var m kadpb.Message
				if pbio.NewDelimitedReader(s, 1<<16).ReadMsg(&m) == nil {
					m.CloserPeers = kadpb.RawPeerInfosToPBPeers([]peer.AddrInfo{{ID: seed.self, Addrs: where(t, seed)}})
					m.ProviderPeers = kadpb.RawPeerInfosToPBPeers([]peer.AddrInfo{{ID: session.self, Addrs: nowhere}})
					_ = pbio.NewDelimitedWriter(s).WriteMsg(&m)
				}
				_ = s.Close()
			})
			must.Do(t, attacker.Connect(t.Context(), info(t, founder)))
			eventually(t, "the attacker is a server for the founder", func() bool {
				return founder.finder.Serves(attacker.ID())
			})
		}

		begin := time.Now()
		id, _, err := founder.Locate(t.Context(), session.ID().Fingerprint())
		if err != nil || id != session.ID() {
			t.Errorf("Locate = %s, %v; want %s", peer.ID(id), err, session.self)
		}
		if took := time.Since(begin); took > time.Second {
			t.Errorf("Locate took %v, want at most a second", took)
		}
	})
}

// Founders that join the DHT through different seed nodes also find the setup session.
func TestSetupSessionIsFoundThroughAnotherSeed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		one := start(t, config(t, "one", nil))
		session := hostSetupSession(t, founderConfig(t, 0, one.Addrs()[0]))
		time.Sleep(3 * time.Second) // virtual time; the second seed comes too late to get the record
		two := start(t, config(t, "two", nil, one.Addrs()[0]))
		founder := start(t, founderConfig(t, 1, two.Addrs()[0]))
		time.Sleep(time.Second)

		if id, _, err := founder.Locate(t.Context(), session.ID().Fingerprint()); err != nil || id != session.ID() {
			t.Errorf("Locate = %s, %v; want %s", peer.ID(id), err, session.self)
		}
		if _, _, err := founder.Locate(t.Context(), protocols.Fingerprint{1}); !errors.Is(err, ErrNotAnnounced) {
			t.Errorf("Locate of an unknown fingerprint: %v, want ErrNotAnnounced", err)
		}
	})
}

// The setup session's host is only reachable through a relay, and attackers try to occupy all circuits to it.
func TestNonMembersCannotHoldAllCircuitsToTheSetupSession(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		seedConfig := config(t, "seed", nil)
		seedConfig.Capacity = protocols.MaxMembers
		seedConfig.timing = defaultTiming
		seed := start(t, seedConfig)
		session := hostSetupSession(t, founderConfig(t, 0, seed.Addrs()[0]))
		if _, err := client.Reserve(t.Context(), session.host, info(t, seed)); err != nil {
			t.Fatal(err)
		}

		circuit := []ma.Multiaddr{ma.StringCast(seed.Addrs()[0] + "/p2p-circuit")}
		for i := range reach.NonMemberCircuits + 4 {
			cfg := founderConfig(t, 100+i, seed.Addrs()[0])
			cfg.Reachability = ReachPrivate
			// It does not matter whether the relay refuses this attacker.
			_ = start(t, cfg).paths.Dial(t.Context(), peer.AddrInfo{ID: session.self, Addrs: circuit})
		}

		for i := 1; i <= 4; i++ {
			founder := start(t, founderConfig(t, i, seed.Addrs()[0]))
			if _, err := founder.Ask(t.Context(), session.ID(), circuit, SetupProtocol, []byte(password)); err != nil {
				t.Errorf("founder %d asks through the relay: %v, want no error", i, err)
			}
		}
	})
}

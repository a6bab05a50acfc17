package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/cheat"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// lossPercent is the percentage of frames dropped in the acknowledgements step.
	lossPercent = 20

	// lossySignatures is the minimum number of signatures made in that step.
	lossySignatures = 3
)

// layers is a federation whose network changes at each step to exercise a different layer of the stack.
type layers struct {
	*line
	seed *meteredSeed
	key  *frostfed.Key // alice's handle for the Ed25519 key

	// behindNAT lists the members that don't listen on any address. They use the library's own host, so they have no
	// tap.
	behindNAT []string

	loss atomic.Pointer[loss] // nil unless frames are being dropped
	erin cheat.Member
}

// Network demonstrates each layer of the network stack: a seed node and the DHT, a circuit relay, acknowledgements,
// forwarding and echo broadcast.
func Network(ctx context.Context, options Options) (err error) {
	l := &layers{line: newLine(ctx, options), behindNAT: []string{"dave", "erin"}}
	if l.seed, err = startMeteredSeed(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.seed.close()) }()

	l.step("DHT: five members start, knowing only the address of one seed node")
	return l.play(len(l.names), l.discover, []func() error{l.useRelay, l.loseFrames, l.forward, l.equivocate},
		frostfedtest.WithNames(l.names...), frostfedtest.WithConfig(l.configure))
}

func (l *layers) configure(name string, cfg *frostfed.Config) {
	cfg.Seeds = l.seed.node.Addrs()
	if slices.Contains(l.behindNAT, name) {
		cfg.Listen = []string{}
		cfg.Reachability = "private"
		cfg.LAN = true
		return
	}

	observe := func(to protocols.NodeID, p protocols.Protocol, frame []byte) bool {
		l.count(name, p, frame)
		if loss := l.loss.Load(); loss != nil && !loss.passes(name, to, p, frame) {
			return false
		}
		return name != "erin" || l.erin.Tap(to, p, frame)
	}

	position := slices.Index(l.names, name)
	l.hosts.attach(name, cfg, observe, firewall{l.line, position})
	if cfg.Host != nil {
		l.positions.Store(cfg.Host.ID(), position)
	}
}

func (l *layers) discover() error {
	if err := l.awaitDiscovery(); err != nil {
		return err
	}

	n := len(l.names)
	queries := l.seed.received(p2p.DHTProtocol)
	if queries == 0 {
		return errors.New("the seed node did not receive any DHT queries")
	}
	l.fact("the seed node received %d bytes of DHT queries; it isn't a member and has no key share", queries)
	l.fact("all %d pairs of members are connected over authenticated Noise channels", n*(n-1)/2)
	l.step("Relay: all five generate a key, although dave and erin can't be dialed, as if behind NAT")
	return nil
}

func (l *layers) useRelay() error {
	before := l.seed.relayed()
	l.key = l.EnsureKey("notary", frostfed.WithSuite(frostfed.Ed25519))
	if err := l.await(func() error { return l.checkRelayed(before) }); err != nil {
		return err
	}

	status, err := l.status()
	if err != nil {
		return err
	}
	l.fact("dave reaches erin through the seed node, which relayed %d encrypted bytes", l.seed.relayed())
	l.fact("Ed25519, %s: %x", formatThreshold(status), l.key.PublicKey())
	return nil
}

// checkRelayed verifies that dave reaches erin through the seed node, and that its relayed byte count has grown.
func (l *layers) checkRelayed(bytesBefore int64) error {
	erin, err := l.view("dave", "erin")
	if err != nil {
		return err
	}

	connection := erin.GetConnection()
	isRelayed := connection.GetPath() == pb.Connection_PATH_RELAYED
	if !isRelayed || !strings.Contains(connection.GetAddress(), l.seed.host.ID().String()) {
		return fmt.Errorf("dave's connection to erin is %v, want a circuit through the seed node", connection)
	}
	if l.seed.relayed() == bytesBefore {
		return errors.New("the seed node did not relay any data")
	}
	return nil
}

// view returns what one member knows about another member.
func (l *layers) view(observer, name string) (*pb.Member, error) {
	listed, err := l.Server(observer).Client().ListMembers(l.ctx, &pb.ListMembersRequest{})
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(listed.Members, func(m *pb.Member) bool { return m.DisplayName == name })
	if i < 0 {
		return nil, fmt.Errorf("%s does not list %s", observer, name)
	}
	return listed.Members[i], nil
}

func (l *layers) loseFrames() error {
	l.step("Acknowledgements: dave and erin restart with addresses, and every link drops %d%% of its frames",
		lossPercent)
	restarted := l.behindNAT
	l.behindNAT = nil
	for _, name := range restarted {
		l.Restart(name)
	}
	if err := l.connectAll(); err != nil {
		return err
	}

	loss := newLoss(lossPercent)
	l.loss.Store(loss)
	defer l.loss.Store(nil)
	signed := 0
	for ; signed < lossySignatures || loss.counts().resent == 0; signed++ {
		if _, err := l.signEd25519(l.key, fmt.Sprint("despite losses ", signed)); err != nil {
			return err
		}
	}

	counts := loss.counts()
	l.fact("%d of %d frames were lost; %d frames carried only an acknowledgement or a ping",
		counts.lost, counts.frames, counts.empty)
	l.fact("%d lost messages were resent, and crypto/ed25519 verifies all %d signatures", counts.resent, signed)
	return nil
}

// connectAll makes every member dial the others immediately, skipping any backoff, and waits until they're all
// exchanging messages directly.
func (l *layers) connectAll() error {
	if l.hosts.err != nil {
		return l.hosts.err
	}
	ctx := network.WithForceDirectDial(l.ctx, "skip backoff")
	return l.await(func() error {
		for _, from := range l.names {
			others := slices.DeleteFunc(slices.Clone(l.names), func(name string) bool { return name == from })
			for _, to := range others {
				target := l.hosts.byName[to]
				err := l.hosts.byName[from].Connect(ctx, peer.AddrInfo{ID: target.ID(), Addrs: target.Addrs()})
				if err != nil {
					return err
				}
				if seen, err := l.view(from, to); seen.GetReachability() != pb.Member_REACHABILITY_DIRECT {
					return errors.Join(err, fmt.Errorf("%s sees %s as %v", from, to, seen.GetReachability()))
				}
			}
		}
		return nil
	})
}

func (l *layers) forward() error {
	l.step("Forwarding: firewalls reduce the network to a line (%s), and alice requests a signature",
		strings.Join(l.names, " - "))
	l.firewalled.Store(true)
	defer l.firewalled.Store(false)

	err := l.await(func() error {
		closeErr := l.closeForbidden()
		return errors.Join(closeErr, l.checkRoutes())
	})
	if err != nil {
		return err
	}
	l.reportRoutes()

	l.takeTraffic()
	return l.signAndCheckPrivacy(l.key)
}

// closeForbidden closes connections that were opened before the firewalls were enabled and are now blocked.
func (l *layers) closeForbidden() error {
	var err error
	for position, name := range l.names {
		swarm := l.hosts.byName[name].Network()
		forbidden := slices.DeleteFunc(swarm.Peers(), firewall{l.line, position}.allows)
		for _, id := range forbidden {
			err = errors.Join(err, swarm.ClosePeer(id))
		}
	}
	return err
}

func (l *layers) equivocate() error {
	l.step("Echo broadcast: the firewalls open, and erin sends alice a conflicting key generation message")
	if err := l.connectAll(); err != nil {
		return err
	}
	return l.catchEquivocation("erin", &l.erin)
}

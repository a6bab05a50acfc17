package p2p

import (
	"crypto/rand"
	"crypto/sha256"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/protocols/sealed"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

// A talker runs package channels on a host, as a member does.
type talker struct {
	*node
	machine  *channels.Machine
	received int // messages
}

func overlaySecret(id peer.ID) [32]byte { return sha256.Sum256([]byte(id)) }

func newTalker(t *testing.T, cfg Config) *talker {
	cfg.timing = defaultTiming
	n := &talker{node: start(t, cfg)}
	identity, err := cfg.Identity.Raw()
	must.Do(t, err)
	n.machine, _, err = channels.New(0, channels.Config{
		Self:          n.ID(),
		Identity:      identity,
		Rand:          rand.Reader,
		OverlaySecret: func() [32]byte { return overlaySecret(n.self) },
	}, nil)
	must.Do(t, err)

	n.machine.SetRoster(0, xslices.Map(cfg.Members, func(id peer.ID) channels.Peer {
		secret := overlaySecret(id)
		return channels.Peer{ID: protocols.NodeID(id), Overlay: sealed.PublicKey(&secret)}
	}))
	return n
}

// step passes the host's new events to the state machine, and the machine's frames to the host.
func (n *talker) step(now protocols.Time) {
	n.mu.Lock()
	events := n.seen
	n.seen = nil
	n.mu.Unlock()

	var fx channels.Effects
	for _, event := range events {
		switch event := event.(type) {
		case Frame:
			fx.Append(n.machine.Step(now, event.From, event.Protocol, event.Body))
		case PeerUp:
			fx.Append(n.machine.LinkUp(now, event.ID))
		case PeerDown:
			fx.Append(n.machine.LinkDown(now, event.ID))
		case PeerRelayed:
			fx.Append(n.machine.SetRelayed(now, event.ID, event.Relayed))
		}
	}
	fx.Append(n.machine.Tick(now))

	for _, frame := range fx.Send {
		n.Send(frame.To, frame.Protocol, frame.Body)
	}
	for _, event := range fx.Out {
		if _, ok := event.(channels.Received); ok {
			n.received++
		}
	}
}

// Heartbeats don't close a circuit that carries 1 kB/s, even though the message would take five minutes on it.
func TestMemberForwardsPastARelayThatTrickles(t *testing.T) {
	level.Need(t, level.CI)
	inVirtualTime(t, func(t *testing.T) {
		_, ids := roster(t, 3)
		bad := newHostileRelay(t, 1)
		const carolAddr = "/ip4/51.15.0.2/tcp/7000"
		seeds := []string{bad.addr, carolAddr + "/p2p/" + ids[2].String()}
		alice := newTalker(t, private(t, "alice", ids, seeds...))
		bob := newTalker(t, private(t, "bob", ids, seeds...))
		alice.awaitEvent(PeerRelayed{ID: bob.ID(), Relayed: true})
		cfg := config(t, "carol", ids)
		cfg.Listen = []string{carolAddr}
		carol := newTalker(t, cfg)

		var now protocols.Time
		runAMinute := func() {
			for end := now + 60_000; now < end && bob.received == 0; now += 20 {
				<-time.After(20 * time.Millisecond)
				for _, n := range []*talker{alice, bob, carol} {
					n.step(now)
				}
			}
		}
		runAMinute()

		bad.behavior.Store(int32(trickles))
		defer bad.behavior.Store(int32(carries))
		alice.machine.Send(now, protocols.Envelope{To: bob.ID(), Protocol: protocols.Log, Body: make([]byte, 300_000)})
		runAMinute()

		if bob.received != 1 {
			t.Fatal("the message did not arrive within a minute")
		}
		t.Logf("the message took %d ms", now-60_000)
		alice.awaitPath(bob.self, PathRelayed, bad.ID())
	})
}

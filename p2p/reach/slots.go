package reach

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/p2p/host/autorelay"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// These are the numbers of relay reservations that a private node keeps. Public relays come and go without notice, so a
// node in the public network keeps an extra reservation.
const (
	wantedSlots       = 2
	wantedPublicSlots = 3
)

// slotTag is the tag with which libp2p protects the connection to a relay that keeps a slot for this node.
const slotTag = "autorelay"

// startSlots has libp2p keep slots on relays while we are private. By default it would
// wait 30 s between two looks for relays and an hour after a refusal.
func (w *Ways) startSlots(ctx context.Context) error {
	sub, err := w.cfg.Host.EventBus().Subscribe([]any{
		new(event.EvtPeerIdentificationCompleted), new(event.EvtPeerProtocolsUpdated), new(event.EvtAutoRelayAddrsUpdated),
	}, eventbus.BufSize(64))
	if err != nil {
		return err
	}
	w.cfg.Go(func() {
		defer sub.Close()
		for {
			select {
			case e := <-sub.Out():
				if e, ok := e.(event.EvtAutoRelayAddrsUpdated); ok {
					w.mu.Lock()
					w.relays = relaysOf(e.RelayAddrs)
					w.mu.Unlock()
					continue
				}
				select { // a peer was identified, and may be a relay
				case w.news <- struct{}{}:
				default:
				}
			case <-ctx.Done():
				return
			}
		}
	})
	wanted, node := wantedSlots, host.Host(w.cfg.Own)
	if w.cfg.PublicRelays {
		wanted, node = wantedPublicSlots, slotHost{w.cfg.Own}
	}
	opts := []autorelay.Option{
		autorelay.WithPeerSource(w.source),
		autorelay.WithMinInterval(5 * time.Second),
		autorelay.WithBackoff(30 * time.Second),
		autorelay.WithMinCandidates(1),
		autorelay.WithNumRelays(wanted),
	}
	if reg := w.cfg.Registerer; reg != nil {
		opts = append(opts, autorelay.WithMetricsTracer(autorelay.NewMetricsTracer(autorelay.WithRegisterer(reg))))
	}
	if w.slots, err = autorelay.NewAutoRelay(node, opts...); err != nil {
		return err
	}
	w.slots.Start()
	return nil
}

// A slotHost shows libp2p few addresses of each relay. libp2p announces 100 circuit addresses in all, so a stranger's
// relay that claims more addresses could otherwise displace this node's other relays.
type slotHost struct{ *basichost.BasicHost }

// Peerstore implements host.Host.
func (h slotHost) Peerstore() peerstore.Peerstore {
	return slotStore{h.BasicHost.Peerstore(), h.Network()}
}

type slotStore struct {
	peerstore.Peerstore
	network network.Network
}

// Addrs returns one address for each stack of protocols, and prefers an address that this node has dialed.
func (s slotStore) Addrs(relay peer.ID) (kept []ma.Multiaddr) {
	const most = 24
	var dialed []ma.Multiaddr
	for _, c := range s.network.ConnsToPeer(relay) {
		if isDialed(c) {
			dialed = append(dialed, c.RemoteMultiaddr())
		}
	}
	for _, a := range append(dialed, s.Peerstore.Addrs(relay)...) {
		hasSameStack := func(b ma.Multiaddr) bool {
			return slices.EqualFunc(a, b, func(x, y ma.Component) bool { return x.Code() == y.Code() })
		}
		if len(kept) < most && manet.IsPublicAddr(a) && !slices.ContainsFunc(kept, hasSameStack) {
			kept = append(kept, a)
		}
	}
	return kept
}

// source returns relays on which we may keep a slot, at most num: those that did not fail,
// if there are any. An empty answer would cost a whole interval, so it waits for one.
func (w *Ways) source(ctx context.Context, num int) <-chan peer.AddrInfo {
	out := make(chan peer.AddrInfo, num)
	go func() {
		defer close(out)
		for {
			found, good := w.candidates(), w.good()
			if len(good) > 0 {
				found = good
			}
			if w.cfg.PublicRelays {
				found = w.spread(found)
			}
			for _, c := range found[:min(num, len(found))] {
				out <- c
			}
			if len(found) > 0 {
				return
			}
			select {
			case <-w.news:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}

// candidates are the peers that may relay for us, are connected directly and offer it.
func (w *Ways) candidates() []peer.AddrInfo {
	ids := w.cfg.Relays()
	if w.cfg.PublicRelays {
		for _, c := range w.cfg.Host.Network().Conns() {
			if c.Stat().Direction == network.DirOutbound { // a stranger cannot apply by connecting to this node
				ids = append(ids, c.RemotePeer())
			}
		}
	}
	return w.relaysAmong(ids)
}

// spread shuffles relays, and keeps one for each subnet (IPv4 /16, IPv6 /32) in which this node has no slot yet. One
// operator or one outage then rarely takes all slots. If too few relays would remain, it keeps all.
func (w *Ways) spread(relays []peer.AddrInfo) []peer.AddrInfo {
	rand.Shuffle(len(relays), func(i, j int) { relays[i], relays[j] = relays[j], relays[i] })
	taken := make(map[netip.Prefix]bool)
	take := func(id peer.ID) (wasFree bool) {
		c := w.Direct(id)
		if c == nil {
			return false
		}
		subnet := peers.Subnet(c.RemoteMultiaddr(), 16, 32)
		wasFree, taken[subnet] = !taken[subnet], true
		return wasFree
	}
	for _, id := range w.Slots() {
		take(id)
	}
	apart := slices.DeleteFunc(slices.Clone(relays), func(r peer.AddrInfo) bool { return !take(r.ID) })
	if len(apart) < wantedPublicSlots {
		return relays
	}
	return apart
}

// relaysAmong returns the peers among ids that are connected directly and offer to relay, each once.
func (w *Ways) relaysAmong(ids []peer.ID) (out []peer.AddrInfo) {
	for _, id := range ids {
		if w.Direct(id) == nil || slices.ContainsFunc(out, func(i peer.AddrInfo) bool { return i.ID == id }) {
			continue
		}
		if protos, err := w.cfg.Host.Peerstore().SupportsProtocols(id, proto.ProtoIDv2Hop); err == nil && len(protos) > 0 {
			out = append(out, peer.AddrInfo{ID: id, Addrs: w.cfg.Host.Peerstore().Addrs(id)})
		}
	}
	return out
}

// good are the candidates that failed for no member.
func (w *Ways) good() []peer.AddrInfo {
	bad := w.failed()
	return slices.DeleteFunc(w.candidates(), func(r peer.AddrInfo) bool { return bad[r.ID] })
}

// failed returns the relays that are avoided for any member.
func (w *Ways) failed() map[peer.ID]bool {
	out := make(map[peer.ID]bool)
	for c := range w.avoided() {
		out[c.relay] = true
	}
	return out
}

// leaveBadSlots gives up a slot when all of ours are on relays that failed, and another
// relay is there: nobody else could reach us. libp2p looks for another slot when the
// connection to a relay ends, and only then.
func (w *Ways) leaveBadSlots() {
	ours, bad := w.Slots(), w.failed()
	if len(ours) == 0 || slices.ContainsFunc(ours, func(id peer.ID) bool { return !bad[id] }) || len(w.good()) == 0 {
		return
	}
	w.cfg.Log.Info("leave a relay", "relay", ours[0])
	w.cfg.Host.Network().ClosePeer(ours[0])
}

// Slots returns the relays that keep a slot for this node.
func (w *Ways) Slots() []peer.ID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.relays)
}

// HasSlot reports whether a relay keeps a slot for this node.
func (w *Ways) HasSlot(relay peer.ID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Contains(w.relays, relay)
}

// relaysOf returns the relays of circuit addresses, each once.
func relaysOf(addrs []ma.Multiaddr) (out []peer.ID) {
	for _, a := range addrs {
		if id, ok := peers.RelayOf(a); ok && !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	return out
}

// Circuits returns addresses of a member by way of each relay at hand: relays are shared,
// so most have a slot for a private member, and no look-up is needed. There are none as
// long as a hole could soon be punched instead.
func (w *Ways) Circuits(to peer.ID) (out []ma.Multiaddr) {
	if !w.cfg.NoPunch && !w.canPunch() && time.Since(w.started) <= w.cfg.Timing.PunchReady {
		return nil
	}
	for _, r := range w.relaysAmong(w.cfg.Relays()) { // no stranger is asked on the off chance
		if r.ID != to {
			out = append(out, ma.StringCast("/p2p/"+r.ID.String()+"/p2p-circuit"))
		}
	}
	return out
}

package reach

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	ma "github.com/multiformats/go-multiaddr"
	"golang.org/x/time/rate"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// What a relay did wrong. It cannot read or change what it carries, but it can drop,
// delay and garble it, and say that there is a circuit where there is none. Whether it
// is at fault or the member behind it cannot be told, so it is only avoided: for this
// member, for a while, and as long as another relay is there.
const (
	silent  = "silent"  // it gave no answer, or carried nothing, in time
	slow    = "slow"    // heartbeats through it take longer than Timing.Slow
	garbled = "garbled" // what came through it is not what was sent
	broken  = "broken"  // a circuit ended, which happens
)

// enoughFaults is when a relay is avoided. Circuits end for good reasons too, when a
// member restarts or another hole is to be punched.
const enoughFaults = 3

// libp2p makes one circuit at a time to a peer, and waits a minute for a relay that does
// not answer.
func init() { client.DialTimeout = 4 * time.Second }

// A circuit leads to a member through a relay.
type circuit struct{ relay, member peer.ID }

type faults struct {
	count int
	last  time.Time
}

func (w *Ways) blame(c circuit, reason string) {
	w.cfg.BadRelays.WithLabelValues(reason).Inc()
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.faults, func(_ circuit, f faults) bool { return time.Since(f.last) > w.cfg.Timing.Avoid })
	f := w.faults[c]
	was := f.count >= enoughFaults
	f.last = time.Now()
	if f.count++; reason != broken {
		f.count = enoughFaults
	}
	w.faults[c] = f
	if f.count >= enoughFaults && !was {
		w.cfg.Log.Warn("relay failed; using others if there are any", "relay", c.relay, "member", c.member, "reason", reason, "for", w.cfg.Timing.Avoid)
	}
}

// avoided returns the circuits that failed.
func (w *Ways) avoided() map[circuit]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make(map[circuit]bool)
	for c, f := range w.faults {
		if f.count >= enoughFaults && time.Since(f.last) < w.cfg.Timing.Avoid {
			out[c] = true
		}
	}
	return out
}

// rounds puts addresses of a member into the order in which to dial them: its own with
// the circuits of one relay, then those of one relay after the other, those that are
// connected first. libp2p would not try a second relay while the first one does nothing,
// nor tell which it was. Relays that failed are left out, unless there is no other.
func (w *Ways) rounds(member peer.ID, addrs []ma.Multiaddr) [][]ma.Multiaddr {
	out := [][]ma.Multiaddr{nil}
	circuits := make(map[peer.ID][]ma.Multiaddr)
	for _, m := range addrs {
		if relay, ok := peers.RelayOf(m); ok {
			circuits[relay] = append(circuits[relay], m)
		} else {
			out[0] = append(out[0], m)
		}
	}
	away := func(relay peer.ID) int {
		if w.Connected(relay) {
			return 0
		}
		return 1
	}
	relays := slices.SortedFunc(maps.Keys(circuits), func(x, y peer.ID) int { return away(x) - away(y) })
	bad := w.avoided()
	good := slices.DeleteFunc(slices.Clone(relays), func(relay peer.ID) bool { return bad[circuit{relay, member}] })
	if len(good) > 0 {
		relays = good
	}
	for i, relay := range relays {
		if i > 0 {
			out = append(out, nil)
		}
		out[i] = append(out[i], circuits[relay]...)
	}
	return out
}

// judge blames the relay among addrs for an attempt to reach a member that failed.
func (w *Ways) judge(member peer.ID, addrs []ma.Multiaddr, err error) {
	i := slices.IndexFunc(addrs, func(a ma.Multiaddr) bool { _, ok := peers.RelayOf(a); return ok })
	if i < 0 {
		return
	}
	relay, _ := peers.RelayOf(addrs[i])
	if !w.Connected(relay) {
		return // it is away, and so are its circuits
	}
	var dial *dialError
	if errors.As(err, &dial) {
		for _, e := range dial.all.DialErrors {
			if _, ok := peers.RelayOf(e.Address); ok {
				err = e.Cause
			}
		}
	}
	switch {
	case peers.IsTimeout(err):
		w.blame(circuit{relay, member}, silent)
	case strings.HasPrefix(err.Error(), "error opening relay circuit"):
		// It says why not: most often the member has no slot there.
	default:
		w.blame(circuit{relay, member}, garbled)
	}
}

// GiveUp closes the connections to a member that does not answer.
func (w *Ways) GiveUp(member peer.ID) {
	if _, relay, _ := w.Path(member); relay != "" {
		w.blame(circuit{relay, member}, silent)
	}
	w.cfg.Host.Network().ClosePeer(member)
}

// lost notes that a connection ended. If it was the only one to a member, and the relay is
// still there, that counts against the relay.
func (w *Ways) lost(c network.Conn) {
	id := c.RemotePeer()
	if w.Connected(id) {
		return
	}
	if w.cfg.Own != nil {
		w.cfg.Host.ConnManager().Unprotect(id, slotTag) // libp2p leaves the tag on a relay that it has lost
	}
	w.mu.Lock()
	delete(w.punched, id)
	w.mu.Unlock()
	if relay, ok := relayed(c); ok && w.cfg.IsMember(id) && w.Connected(relay) {
		w.blame(circuit{relay, id}, broken)
	}
}

// leaveSlow gives up a relayed link that is slow. It returns false if there is no other relay.
func (w *Ways) leaveSlow(c circuit) bool {
	bad := w.avoided()
	if !slices.ContainsFunc(w.candidates(), func(r peer.AddrInfo) bool {
		return r.ID != c.relay && r.ID != c.member && !bad[circuit{r.ID, c.member}]
	}) {
		return false
	}
	w.blame(c, slow)
	w.cfg.Host.Network().ClosePeer(c.member)
	return true
}

const maxRelays = 256 // whose circuits are counted

// Admits reports whether a relay may bring us another connection: at first twice as many as
// there are members, which may start all at once, and then one a second. A relay that
// floods is not avoided, since strangers can flood through one that is honest.
func (w *Ways) Admits(relay peer.ID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.circuits[relay]
	if l == nil {
		if len(w.circuits) >= maxRelays {
			clear(w.circuits)
		}
		l = rate.NewLimiter(1, 2*w.cfg.Members+16)
		w.circuits[relay] = l
	}
	return l.Allow()
}

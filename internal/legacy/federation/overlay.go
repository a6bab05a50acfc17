package federation

import (
	"slices"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/overlay"
	"github.com/frostfed/frostfed/protocols/sealed"
)

// The third road. Frames of package acked for a member with whom there is a connection
// go there, be it direct or through a libp2p relay: that is for the driver to choose.
// Where there is none they go over other members: sealed from end to end, as signed
// frames of package overlay. What arrives that way is handed to acked as if it had come
// directly. Nothing above knows.
//
// Each era has a road of its own, because an overlay is among those of one roster.

// Overlay has the keys with which a member reaches others over other members, and forwards for them.
type Overlay struct {
	// Secret returns a copy of the overlay secret key (X25519) of this member's card.
	Secret func() [32]byte
	// Sign makes an Ed25519 signature with the identity key, which is the peer ID.
	Sign func(preimage []byte) [64]byte
}

// roadPrefix is in front of the records of an era's overlay.
const roadPrefix = "o"

// FaultBadSealed is a sealed message that holds no frame.
const FaultBadSealed = "bad_sealed_frame"

const (
	// Alone, or with one other, there is nobody to forward.
	minRoad = 3
	// probeFrom is after how many time-outs of acked only one frame of each lane goes
	// over others, where each costs many: what answers none will not answer thirty.
	probeFrom = 3
	// remeasure is the time between two readings of the neighbours' round-trip times.
	remeasure = 60_000
)

type road struct {
	overlay *overlay.Machine
	sealed  *sealed.Machine
	reach   map[protocols.NodeID]bool // over others or directly, by the links that are known
}

func (c *Core) openRoad(now protocols.Time, out *Effects, e *era, records []protocols.Record) error {
	if c.cfg.Overlay == nil || e.n() < minRoad {
		return nil
	}
	secret := c.cfg.Overlay.Secret()
	own := sealed.PublicKey(&secret)
	clear(secret[:])
	forwarders := make([]overlay.Member, e.n())
	ends := make([]sealed.Member, e.n())
	for i, id := range e.members {
		identity, ok := identityOf(id)
		if !ok {
			return nil // unreachable: rosters hold Ed25519 identities only
		}
		forwarders[i] = overlay.Member{ID: id, Identity: identity}
		ends[i].ID = id
		if at := c.cfg.Charter.Index(id); at >= 0 {
			ends[i].Overlay = c.cfg.Charter.Cards[at].Overlay
		} else if id == c.cfg.Self {
			ends[i].Overlay = own // the others hear of it
		}
	}
	over, overEffects, err := overlay.Restore(overlay.Config{Context: e.context, Epoch: e.number, Members: forwarders,
		Self: c.cfg.Self, Key: own, Sign: c.cfg.Overlay.Sign}, records)
	if err != nil {
		return err
	}
	seal, sealEffects, err := sealed.New(sealed.Config{Context: e.context, Members: ends, Self: c.cfg.Self,
		Secret: c.cfg.Overlay.Secret, Boot: over.Boot(), Rand: c.cfg.Rand})
	if err != nil {
		return err
	}
	e.road = &road{overlay: over, sealed: seal, reach: make(map[protocols.NodeID]bool)}
	c.fromOverlay(out, e, overEffects)
	c.fromSealed(out, e, sealEffects)
	for _, id := range e.members {
		if p := c.peers[id]; p != nil && p.direct {
			c.fromOverlay(out, e, over.Link(now, id, true, 0))
		}
	}
	return nil
}

// identityOf takes the Ed25519 key out of a peer ID (libp2p peer-ids: the identity
// multihash of the key as protobuf).
func identityOf(id protocols.NodeID) (key [32]byte, ok bool) {
	const head = "\x00\x24\x08\x01\x12\x20"
	if len(id) != len(head)+len(key) || id[:len(head)] != head {
		return key, false
	}
	copy(key[:], id[len(head):])
	return key, true
}

// roads returns the eras that have one, those opened last first.
func (c *Core) roads() (eras []*era) {
	for _, e := range slices.Backward(c.eras) {
		if e.alive() && e.road != nil {
			eras = append(eras, e)
		}
	}
	return eras
}

// leave lets frames of acked out, on the road there is.
func (c *Core) leave(now protocols.Time, out *Effects, frames []protocols.Envelope) {
	type lane struct {
		to       protocols.NodeID
		protocol protocols.Protocol
	}
	var probed []lane
	for _, env := range frames {
		p := c.peers[env.To]
		if p == nil || p.direct {
			out.Send = append(out.Send, env)
			continue
		}
		e := c.roadTo(env.To)
		if e == nil {
			continue // acked sends again
		}
		stats, _ := c.acked.Stats(env.To)
		if l := (lane{env.To, env.Protocol}); stats.Attempts >= probeFrom {
			if slices.Contains(probed, l) {
				continue
			}
			probed = append(probed, l)
		}
		if stats.Attempts > 0 {
			e.road.overlay.Unanswered(now, env.To)
		}
		c.fromSealed(out, e, e.road.sealed.Send(now, env.To, codec.Write(func(f *codec.Codec) { formSealed(f, &env.Protocol, &env.Body) }), stats.Attempts))
	}
}

// roadTo is the era over whose members to reach one of them.
func (c *Core) roadTo(id protocols.NodeID) *era {
	return protocols.Find(c.roads(), func(e *era) bool { return e.road.reach[id] })
}

func (c *Core) fromOverlay(out *Effects, e *era, fx overlay.Effects) {
	c.persistIn(out, e, roadPrefix, fx.Persist...)
	out.Send = append(out.Send, fx.Send...)
	out.Faults = append(out.Faults, fx.Faults...)
	postAll(c, e, fx.Out)
}

func (c *Core) fromSealed(out *Effects, e *era, fx sealed.Effects) {
	out.Faults = append(out.Faults, fx.Faults...)
	postAll(c, e, fx.Out)
}

// tickRoads runs everything that is due, and reads the round-trip times of neighbours.
func (c *Core) tickRoads(now protocols.Time, out *Effects) {
	roads := c.roads()
	if len(roads) > 0 && now >= c.measureAt {
		c.measureAt = now + remeasure
		for _, id := range c.contacts {
			stats, _ := c.acked.Stats(id)
			for _, e := range roads {
				if c.peers[id].direct && e.scope.Index(id) >= 0 {
					c.fromOverlay(out, e, e.road.overlay.Link(now, id, true, stats.RTT))
				}
			}
		}
	}
	for _, e := range roads {
		c.fromSealed(out, e, e.road.sealed.Tick(now))
		c.fromOverlay(out, e, e.road.overlay.Tick(now))
	}
}

// reachable brings up to date whether a member can be reached at all. changed says that
// it is by another road than before.
func (c *Core) reachable(now protocols.Time, out *Effects, id protocols.NodeID, changed bool) {
	p := c.peers[id]
	if p == nil {
		return
	}
	up := p.direct || c.roadTo(id) != nil
	switch {
	case up && (changed || !p.connected):
		c.acked.PeerUp(now, id) // what was lost on the other road goes again at once
	case !up && p.connected:
		c.acked.PeerDown(now, id)
	}
	if up == p.connected {
		return
	}
	p.connected = up
	for e := range c.live() {
		switch {
		case e.scope.Index(id) < 0:
		case up:
			c.fromSign(now, out, e, e.sign.PeerUp(now, id))
			e.log.greet(now, out, id)
		default:
			c.fromSign(now, out, e, e.sign.PeerDown(now, id))
			if e.log != nil {
				e.log.machine.PeerDown(now, id)
			}
		}
	}
	if up {
		c.introduce(now, id)
	}
	out.Out = append(out.Out, PeerChanged{Peer: id, Connected: up})
}

// RouteView describes how this member reaches another.
type RouteView struct {
	Direct   bool               // by a connection, which may be relayed by libp2p
	Hops     []protocols.NodeID // if not direct: over these members, in order; nil if they are flooded to all
	Routes   int                // over members that have none in common, as far as they are used
	Tried    []protocols.NodeID // if it cannot be reached, or does not answer: over whom it was tried
	Sealed   bool               // a session from end to end is there
	RTT      protocols.Time     // mean, in milliseconds
	Measured bool               // RTT is known
}

// Route returns how this one reaches a member; zero for an unknown member.
func (c *Core) Route(id protocols.NodeID) RouteView {
	var v RouteView
	p := c.peers[id]
	if p == nil {
		return v
	}
	stats, _ := c.acked.Stats(id)
	v.Direct, v.RTT, v.Measured = p.direct, stats.RTT, stats.Measured && p.connected
	if p.direct {
		return v
	}
	for _, e := range c.roads() {
		r, ok := e.road.overlay.Route(id)
		if !ok {
			continue
		}
		v.Hops, v.Routes, v.Sealed = r.Hops, r.Disjoint, e.road.sealed.Established(id)
		if !p.connected || stats.Attempts > 0 {
			v.Tried = r.Tried
		}
		break
	}
	return v
}

// OverlayView describes the traffic over other members, of all open eras.
type OverlayView struct {
	Members   int // reached over others
	RoutesMin int // fewest routes to a member without a connection; -1: all have one, or there is no overlay
	Stats     overlay.Stats
}

// Overlay returns the state of the traffic over other members.
func (c *Core) Overlay() OverlayView {
	v := OverlayView{RoutesMin: -1}
	roads := c.roads()
	for _, e := range roads {
		v.Stats.Add(e.road.overlay.Stats())
	}
	for _, id := range c.contacts {
		p := c.peers[id]
		if p.direct || len(roads) == 0 {
			continue
		}
		if p.connected {
			v.Members++
		}
		if routes := c.Route(id).Routes; v.RoutesMin < 0 || routes < v.RoutesMin {
			v.RoutesMin = routes
		}
	}
	return v
}

// formSealed is a frame as it travels over other members.
func formSealed(f *codec.Codec, protocol *protocols.Protocol, frame *[]byte) {
	codec.Bytes(f, 1, protocol)
	f.Rest(frame)
}

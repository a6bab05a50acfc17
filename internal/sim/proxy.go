package sim

import (
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A proxy is a faulty node's process. It runs a real Core and sits between that Core and the network, where it sees
// complete messages. This lets the adversary modify any message and still have the transport deliver it.
//
//	Core <--frames--> inner <--messages--> agent <--messages--> outer <--frames--> links
type proxy struct {
	agent *agent
	core  *core.Core

	// inner has one machine for each peer that has been up, which impersonates that peer to the Core.
	inner map[module.MemberID]*acked.Machine

	// outer is this node's transport, as seen by the other nodes.
	outer *channels.Machine
}

// newProxy wraps a Core and translates its startup effects.
func newProxy(a *agent, c *core.Core, started core.Effects) (*proxy, core.Effects) {
	n := a.node
	w := a.world
	outer, _, err := channels.New(0, channels.Config{
		Self:          n.ID,
		Federation:    w.Charter.ID(),
		Identity:      n.keys.Identity,
		OverlaySecret: n.keys.OverlaySecret,
		Rand:          rand.NewChaCha8([32]byte(a.randomBytes(32))),
	}, a.transportDisk.Records())
	p := &proxy{agent: a, core: c, inner: make(map[module.MemberID]*acked.Machine), outer: must.Get(outer, err)}

	var out core.Effects
	p.fromCore(0, started, &out)
	return p, out
}

func (p *proxy) Step(now Time, from module.MemberID, protocol protocols.Protocol, frame []byte) core.Effects {
	var out core.Effects
	p.fromOuter(now, p.outer.Step(now, from, protocol, frame), &out)
	return out
}

func (p *proxy) LinkUp(now Time, id module.MemberID) core.Effects {
	var out core.Effects
	p.fromOuter(now, p.outer.LinkUp(now, id), &out)
	return out
}

func (p *proxy) LinkDown(now Time, id module.MemberID) core.Effects {
	var out core.Effects
	p.fromOuter(now, p.outer.LinkDown(now, id), &out)
	return out
}

func (p *proxy) Done(now Time, jobID string, result any) core.Effects {
	var out core.Effects
	p.fromCore(now, p.core.Done(now, jobID, result), &out)
	return out
}

func (p *proxy) Tick(now Time) core.Effects {
	var out core.Effects
	for _, id := range slices.Sorted(maps.Keys(p.inner)) {
		for _, frame := range p.inner[id].Tick(now).Send {
			p.fromCore(now, p.core.Step(now, id, frame.Protocol, frame.Body), &out)
		}
	}
	if p.core.Deadline() <= now {
		p.fromCore(now, p.core.Tick(now), &out)
	}
	p.fromOuter(now, p.outer.Tick(now), &out)
	return out
}

func (p *proxy) Deadline() Time {
	deadline := min(p.core.Deadline(), p.outer.Deadline())
	for _, inner := range p.inner {
		deadline = min(deadline, inner.Deadline())
	}
	return deadline
}

// fromOuter forwards input from the network to the Core.
func (p *proxy) fromOuter(now Time, effects channels.Effects, out *core.Effects) {
	self := p.agent.node.ID
	_ = p.agent.transportDisk.Commit(effects.Persist) // A virtual disk never fails.
	out.Send = append(out.Send, p.agent.editFrames(effects.Send)...)

	for _, event := range effects.Out {
		switch event := event.(type) {
		case channels.Up:
			// The Core sees a new machine as a peer restart, so it resends whatever that peer needs.
			incarnation := p.agent.random.Uint64() | 1
			cfg := acked.Config{Self: event.Peer, Peers: []module.MemberID{self}, Incarnation: incarnation}
			p.inner[event.Peer] = must.Get(acked.New(cfg))
			p.inner[event.Peer].PeerUp(now, self)
			p.fromCore(now, p.core.LinkUp(now, event.Peer), out)
		case channels.Down:
			p.inner[event.Peer].PeerDown(now, self)
			p.fromCore(now, p.core.LinkDown(now, event.Peer), out)
		case channels.Received:
			if inner := p.inner[event.From]; inner != nil {
				p.agent.remember(event)
				inner.Send(now, self, event.Protocol, event.Body)
			}
		}
	}
}

// fromCore hands the Core's messages to the agent and passes all other effects through.
func (p *proxy) fromCore(now Time, effects core.Effects, out *core.Effects) {
	frames := effects.Send
	effects.Send = nil
	out.Append(effects)
	for _, event := range effects.Out {
		if roster, ok := event.(core.RosterChanged); ok {
			p.setRoster(now, roster.Peers, out)
		}
	}

	for _, frame := range frames {
		inner := p.inner[frame.To]
		if inner == nil || frame.Protocol == protocols.Overlay {
			continue
		}
		for _, event := range inner.Step(now, p.agent.node.ID, frame.Protocol, frame.Body).Out {
			m, ok := event.(acked.Received)
			if !ok {
				continue
			}
			if m.Protocol == protocols.Federation {
				inner.Send(now, m.From, m.Protocol, m.Body) // Every peer appears to have the Core's own roster.
			} else {
				p.agent.intercept(message{to: p.agent.world.byID[frame.To], protocol: m.Protocol, body: m.Body})
			}
		}
	}
}

func (p *proxy) setRoster(now Time, cards []*membership.Card, out *core.Effects) {
	roster := xslices.Map(cards, func(card *membership.Card) channels.Peer {
		return channels.Peer{ID: card.NodeID(), Overlay: card.Overlay}
	})
	p.fromOuter(now, p.outer.SetRoster(now, roster), out)
}

package lab

import (
	"math/rand/v2"

	"github.com/frostfed/frostfed/protocols"
)

const (
	hopDelay = 10      // milliseconds, up to twice as much
	horizon  = 120_000 // virtual milliseconds of a run
)

// The network of the attacks:
//
//	alice - f1 - mallory - f2 - bob        every frame between alice and bob passes
//	               |                       mallory, who is a member herself
//	             carol
//
// and for lies about links, with two routes between alice and bob:
//
//	alice - f1 - f2 - f3 - bob
//	alice - mallory ~~~~~~ bob             a link that mallory advertises, through an
//	                                       accomplice beside bob
type chain struct {
	clock
	rng     *rand.Rand
	members map[string]*member
	names   []string
	agents  []*agent
	// middle is what mallory does with a packet that passes her, and honest reports
	// whether one takes the road of honest forwarders instead, or as well.
	middle func(packet)
	roads  func(packet) (honest, mallory bool)
	tapped [][]byte // all that passed mallory
	last   map[string]protocols.Time
}

// agent is an end that mallory runs in somebody's name.
type agent struct {
	node node
	// heard takes what the agent opened.
	heard func([]opened)
	// out carries what the agent sends.
	out func(packet)
}

func (a *agent) do(e effects) {
	for _, p := range e.packets {
		a.out(p)
	}
	if len(e.opened) > 0 {
		a.heard(e.opened)
	}
}

// hops is when a packet has passed n links of a road. Honest links keep order, as
// streams do.
func (c *chain) hops(n int, road string) protocols.Time {
	at := c.Now
	for range n {
		at += hopDelay + protocols.Time(c.rng.IntN(hopDelay))
	}
	at = max(at, c.last[road])
	c.last[road] = at
	return at - c.Now
}

// do carries what a member wants carried.
func (c *chain) do(e effects, m *member) {
	for _, p := range e.packets {
		c.launch(p)
	}
	if m != nil && len(e.opened) > 0 {
		c.do(m.hand(c.Now, e.opened), m)
	}
}

func (c *chain) launch(p packet) {
	honest, mallory := c.roads(p)
	if honest {
		c.after(c.hops(4, "honest "+p.from+p.to), func() { c.deliver(p) })
	}
	if mallory {
		c.after(c.hops(2, p.from+" to mallory"), func() {
			c.tapped = append(c.tapped, p.body)
			c.middle(p)
		})
	}
}

// forward is what an honest forwarder in mallory's place would do.
func (c *chain) forward(p packet) { c.after(c.hops(2, "mallory to "+p.to), func() { c.deliver(p) }) }

func (c *chain) deliver(p packet) {
	if m := c.members[p.to]; m != nil {
		c.do(m.node.step(c.Now, p.from, p.body), m)
	}
}

// run goes on until the horizon.
func (c *chain) run() {
	c.until(horizon, nil, func() (at protocols.Time, tick func()) {
		at = protocols.Never
		for _, n := range c.names {
			m := c.members[n]
			if d := m.deadline(); d < at {
				at, tick = d, func() { c.do(m.tick(c.Now), m) }
			}
		}
		for _, a := range c.agents {
			if d := a.node.deadline(); d < at {
				at, tick = d, func() { a.do(a.node.tick(c.Now)) }
			}
		}
		return at, tick
	})
}

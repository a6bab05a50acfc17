package lab

import (
	"math/rand/v2"

	"github.com/frostfed/frostfed/protocols"
)

const (
	hopDelay = 10      // minimum link delay in milliseconds; hops can up to double it
	horizon  = 120_000 // length of a run in virtual milliseconds
)

// chain is the network that the attacks run on:
//
//	alice - f1 - mallory - f2 - bob        every frame between alice and bob passes
//	               |                       mallory, who is a member herself
//	             carol
//
// The false link attack uses two routes between alice and bob:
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
	// middle is mallory's handler for packets that pass through her. routes reports whether a packet takes the honest
	// route, mallory's route, or both.
	middle func(packet)
	routes func(packet) (honest, mallory bool)
	tapped [][]byte                  // every packet that has passed through mallory
	last   map[string]protocols.Time // the latest arrival on each route; written by hops
}

// agent is an endpoint that mallory runs in another member's name.
type agent struct {
	node node
	// onOpened receives the messages that the agent has decrypted.
	onOpened func([]opened)
	// out sends the agent's outgoing packets.
	out func(packet)
}

func (a *agent) do(e effects) {
	for _, p := range e.packets {
		a.out(p)
	}
	if len(e.opened) > 0 {
		a.onOpened(e.opened)
	}
}

// hops returns the time that a packet needs to cross n links of a route. Honest links keep packets in order, as
// streams do.
func (c *chain) hops(n int, route string) protocols.Time {
	at := c.Now
	for range n {
		at += hopDelay + protocols.Time(c.rng.IntN(hopDelay))
	}
	at = max(at, c.last[route])
	c.last[route] = at
	return at - c.Now
}

// do sends a member's outgoing packets, and hands it the messages that its channels have decrypted.
func (c *chain) do(e effects, m *member) {
	for _, p := range e.packets {
		c.launch(p)
	}
	if m != nil && len(e.opened) > 0 {
		c.do(m.hand(c.Now, e.opened), m)
	}
}

// launch sends a packet along the routes that c.routes chooses.
func (c *chain) launch(p packet) {
	honest, mallory := c.routes(p)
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

// forward delivers a packet as an honest forwarder in mallory's place would.
func (c *chain) forward(p packet) {
	c.after(c.hops(2, "mallory to "+p.to), func() { c.deliver(p) })
}

func (c *chain) deliver(p packet) {
	if m := c.members[p.to]; m != nil {
		c.do(m.node.step(c.Now, p.from, p.body), m)
	}
}

// run advances the simulation to the horizon.
func (c *chain) run() {
	c.until(horizon, nil, func() (at protocols.Time, tick func()) {
		at = protocols.Never
		for _, n := range c.names {
			m := c.members[n]
			if d := m.deadline(); d < at {
				at = d
				tick = func() { c.do(m.tick(c.Now), m) }
			}
		}
		for _, a := range c.agents {
			if d := a.node.deadline(); d < at {
				at = d
				tick = func() { a.do(a.node.tick(c.Now)) }
			}
		}
		return at, tick
	})
}

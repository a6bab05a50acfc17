package federation

import (
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/protocols"
)

// Key generation is all that members broadcast. A member takes part in a
// broadcast only if the key generation runs there: all members run the same ones, in the order of
// the log, so no limit on what somebody may broadcast can part them.

// admit tells reliable broadcast which topics it takes.
func (c *Core) admit(e *era, topic string) bool {
	if id, _, ok := dkg.ParseTopic(topic); ok {
		if e.dkg != nil && e.dkg.Knows(id) {
			return true
		}
		e.tooSoon = true
	}
	return false
}

// early is a message of reliable broadcast about a key generation that does not run here yet.
type early struct {
	from protocols.NodeID
	body []byte
}

// maxEarly bounds what is kept of one member, in bytes. What it says beyond that it has to repeat.
const maxEarly = 512 << 10

// takeEcho gives reliable broadcast a message, or keeps it until the key generation runs here.
func (c *Core) takeEcho(now protocols.Time, out *Effects, e *era, from protocols.NodeID, body []byte) {
	e.tooSoon = false
	fx := e.echo.Step(now, from, body)
	if e.tooSoon {
		if e.earlyBytes[from]+len(body) > maxEarly {
			e.missed = true
		} else {
			e.earlyBytes[from] += len(body)
			e.early = append(e.early, early{from, body})
		}
	}
	c.fromEcho(now, out, e, fx)
}

// takeEarly takes what came before a key generation ran here.
func (c *Core) takeEarly(now protocols.Time, out *Effects, e *era) {
	held := e.early
	e.early = nil
	clear(e.earlyBytes)
	for _, m := range held {
		c.takeEcho(now, out, e, m.from, m.body)
	}
	if e.missed {
		e.missed = false
		c.announce(now, out, e)
	}
}

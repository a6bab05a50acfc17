package federation

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/frost/sign"
)

// absorb merges the effects of a machine of an era: its records get the era's prefix,
// its messages go through acknowledged messaging. Decisions are left to the caller.
func absorb[O any](c *Core, now protocols.Time, out *Effects, e *era, part string, fx protocols.Effects[O]) {
	c.persistIn(out, e, part, fx.Persist...)
	for _, env := range fx.Send {
		if env.Quiet {
			c.acked.SendQuietly(now, env.To, env.Protocol, e.tagged(env.Body))
		} else {
			c.sendIn(now, e, env.To, env.Protocol, env.Body)
		}
	}
	for _, job := range fx.Work {
		out.Work = append(out.Work, protocols.Job{ID: e.prefix(part) + "/" + job.ID, Run: job.Run})
	}
	out.Faults = append(out.Faults, fx.Faults...)
	for _, f := range fx.Faults {
		if f.Proof != nil {
			c.noteProof(now, out, e, part, f)
		}
	}
}

// persistIn notes records of one part of an era, which are deleted with it.
func (c *Core) persistIn(out *Effects, e *era, part string, records ...protocols.Record) {
	for _, r := range records {
		r.Key = e.prefix(part) + "/" + r.Key
		out.Persist = append(out.Persist, r)
		if r.Value == nil {
			delete(e.records, r.Key)
		} else if c.bonded != nil {
			e.records[r.Key] = true
		}
	}
}

// ErrNotMember refuses what only a member of the acting epoch can do.
var ErrNotMember = errors.New("this node is not a member of the federation's current epoch")

// distrust notes that a member was proved to lie: it is asked last to sign.
func (c *Core) distrust(member protocols.NodeID) {
	for e := range c.live() {
		e.sign.Distrust(member)
	}
}

// tagged puts the name of the era in front of a message.
func (e *era) tagged(body []byte) []byte { return slices.Concat(e.tag[:], body) }

// sendIn queues a message of an era; it leaves with the next Tick.
func (c *Core) sendIn(now protocols.Time, e *era, to protocols.NodeID, protocol protocols.Protocol, body []byte) {
	c.acked.Send(now, to, protocol, e.tagged(body))
}

func (c *Core) notify(now protocols.Time, to protocols.NodeID, body []byte) {
	c.acked.Send(now, to, protocols.Federation, body)
}

// crowded reports whether so much is on its way to a member that what can wait is not sent.
func (c *Core) crowded(to protocols.NodeID) bool {
	stats, ok := c.acked.Stats(to)
	return !ok || stats.OutboxBytes > acked.MaxOutboxBytes/2
}

func (c *Core) notifyAll(now protocols.Time, e *era, body []byte) {
	for _, id := range e.others {
		c.notify(now, id, body)
	}
}

func (c *Core) fromAcked(now protocols.Time, out *Effects, e acked.Effects) {
	// Frames of acked are ready for the network: they do not pass acked again.
	c.leave(now, out, e.Send)
	out.Faults = append(out.Faults, e.Faults...)
	postAll(c, nil, e.Out)
}

func (c *Core) stalled(out *Effects, peer protocols.NodeID, stalled bool) {
	if p := c.peers[peer]; p != nil {
		p.stalled = stalled
		out.Out = append(out.Out, PeerStalled{Peer: peer, Stalled: stalled})
	}
}

func (c *Core) receive(now protocols.Time, out *Effects, msg acked.Received) {
	if err := c.take(now, out, msg); err != nil {
		out.Faults = append(out.Faults, protocols.Fault{Culprit: msg.From, Kind: FaultBadNotice, Detail: err.Error()})
	}
}

func (c *Core) take(now protocols.Time, out *Effects, msg acked.Received) error {
	if msg.Protocol == protocols.Federation {
		return c.takeNotice(now, out, msg.From, msg.Body)
	}
	if len(msg.Body) < tagSize {
		return errNotice
	}
	tag, body := [tagSize]byte(msg.Body), msg.Body[tagSize:]
	e := c.eraWith(func(e *era) bool { return e.tag == tag && e.alive() })
	if e == nil || e.scope.Index(msg.From) < 0 {
		return nil // not yet or no longer open here: a member that opens it later asks the others to resend
	}
	switch {
	case msg.Protocol == protocols.Echo:
		c.takeEcho(now, out, e, msg.From, body)
	case msg.Protocol == protocols.Sign:
		c.fromSign(now, out, e, e.sign.Step(now, msg.From, body))
	case msg.Protocol == protocols.Treasury && len(body) > 0 && body[0] == treasuryMessage:
		return c.takeMessage(now, out, e, msg.From, body[1:])
	case e.log == nil:
	case msg.Protocol == protocols.Log:
		e.log.step(now, out, msg.From, body)
	case msg.Protocol == protocols.Treasury:
		return e.log.fromMember(now, out, msg.From, body)
	}
	return nil
}

// resync repeats to a member that lost messages what still matters.
func (c *Core) resync(now protocols.Time, out *Effects, peer protocols.NodeID) {
	c.introduce(now, peer)
	for e := range c.live() {
		if e.scope.Index(peer) >= 0 {
			c.resyncEra(now, out, e, peer)
		}
	}
	c.resendVerdicts(now, peer)
	for _, r := range c.sortedRewards() {
		c.tellShare(now, peer, r)
	}
	for _, h := range c.proofs.sorted() {
		if h.found() && h.scope.Index(peer) >= 0 {
			c.showProof(now, peer, h)
		}
	}
}

func (c *Core) resyncEra(now protocols.Time, out *Effects, e *era, peer protocols.NodeID) {
	e.log.greet(now, out, peer) // first: the others could fill the outbox
	c.fromEcho(now, out, e, e.echo.Resync(now, peer))
	c.fromSign(now, out, e, e.sign.Resync(now, peer))
	for _, m := range c.sortedMessages() {
		if m.era == e && m.proposer == c.cfg.Self && !m.over(c.height()) {
			c.sendMessage(now, m, peer)
		}
	}
}

func (c *Core) fromEcho(now protocols.Time, out *Effects, e *era, fx protocols.Effects[echo.Delivered]) {
	absorb(c, now, out, e, echoPrefix, fx)
	postAll(c, e, fx.Out)
}

func (c *Core) fromDKG(now protocols.Time, out *Effects, e *era, fx protocols.Effects[dkg.Event]) {
	absorb(c, now, out, e, dkgPrefix, fx)
	postAll(c, e, fx.Out)
}

func (c *Core) fromSign(now protocols.Time, out *Effects, e *era, fx protocols.Effects[sign.Event]) {
	absorb(c, now, out, e, signPrefix, fx)
	postAll(c, e, fx.Out)
}

// broadcast sends what key generation has to say to all, by reliable broadcast. It fails if this member said it before it lost its
// disk, in words that stand.
func (c *Core) broadcast(now protocols.Time, out *Effects, e *era, m dkg.Broadcast) {
	fx, err := e.echo.Broadcast(now, m.Topic, m.Payload)
	if err != nil && !errors.Is(err, echo.ErrConflict) {
		panic(fmt.Sprintf("federation: key generation says what cannot be broadcast: %v", err))
	}
	c.fromEcho(now, out, e, fx)
}

// delivered routes a payload that every honest member of the era gets alike.
func (c *Core) delivered(now protocols.Time, out *Effects, e *era, d echo.Delivered) {
	c.fromDKG(now, out, e, e.dkg.Delivered(d.Sender, d.Topic, d.Payload, d.Signature))
}

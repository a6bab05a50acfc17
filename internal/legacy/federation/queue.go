package federation

import (
	"slices"

	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/overlay"
	"github.com/frostfed/frostfed/protocols/sealed"
)

// The Core joins machines that do not know each other. A command goes down to a machine by a call. What
// the machine decides comes up through a queue: its effects are taken at once (from...), its events when
// their turn comes (run). So no part waits in the middle of something while others act on its news.

// occurrence is an event, and the era in which it happened; nil: in none.
type occurrence struct {
	era   *era
	event any
}

// Events of the Core itself.
type (
	// folded: the log of an era has a new entry, or leapt to a later State.
	folded struct {
		log           *log
		before, after *treasury.State
	}
	// unwanted: this member withdrew a consent.
	unwanted struct{}
	// willed: the last will of a coin is signed.
	willed struct{}
	// chainSeen: the machine of membership has not seen the current chain yet.
	chainSeen struct{}
	// chainShown: it has seen the chain, and its events are handled.
	chainShown struct{}
)

func (c *Core) post(e *era, event any) { c.queue = append(c.queue, occurrence{e, event}) }

func postAll[E any](c *Core, e *era, events []E) {
	for _, event := range events {
		c.post(e, event)
	}
}

// run takes up all that happened, in order, and what follows from it. Each input of the Core ends with
// it.
func (c *Core) run(now protocols.Time, out *Effects) {
	if c.bonded != nil {
		c.bonded.rounds = 0
	}
	for more := true; more; more = c.makeKeys(now, out) {
		for len(c.queue) > 0 {
			o := c.queue[0]
			c.queue = c.queue[1:]
			if o.era == nil || o.era.alive() { // else it was closed
				c.handle(now, out, o.era, o.event)
			}
		}
	}
}

// makeKeys goes on with key generations about which there is news, and reports whether there was any.
func (c *Core) makeKeys(now protocols.Time, out *Effects) (news bool) {
	for e := range c.live() {
		if e.dkg.Deadline() == 0 {
			news = true
			c.fromDKG(now, out, e, e.dkg.Tick(now))
		}
	}
	return news
}

func (c *Core) handle(now protocols.Time, out *Effects, e *era, event any) {
	switch event := event.(type) {
	// Messages and connections.
	case acked.Received:
		c.bill(now, out, event.From, event.Protocol, func() { c.receive(now, out, event) })
	case acked.Resumed:
		c.resync(now, out, event.Peer)
	case acked.Stalled:
		c.stalled(out, event.Peer, true)
	case acked.Recovered:
		c.stalled(out, event.Peer, false)
	case overlay.Delivered:
		c.fromSealed(out, e, e.road.sealed.Step(now, event.From, event.Body))
	case overlay.Announced: // of one that is not in the charter
		c.fromSealed(out, e, e.road.sealed.SetKey(event.Member, event.Key))
	case overlay.Rebooted:
		e.road.sealed.SetBoot(event.Boot)
	case overlay.Reach:
		e.road.reach[event.Member] = event.Up
		c.reachable(now, out, event.Member, false)
	case sealed.Packet:
		c.fromOverlay(out, e, e.road.overlay.Originate(now, event.To, event.Body, event.Try))
	case sealed.Opened:
		var protocol protocols.Protocol
		var frame []byte
		if !codec.Read(event.Body, func(f *codec.Codec) { formSealed(f, &protocol, &frame) }) || !slices.Contains(protocols.Acknowledged(), protocol) {
			out.Faults = append(out.Faults, protocols.Fault{Culprit: event.From, Kind: FaultBadSealed})
			return
		}
		c.arrived(now, out, event.From, protocol, frame)

	// Key generation.
	case echo.Delivered:
		c.delivered(now, out, e, event)
	case dkg.Broadcast:
		c.broadcast(now, out, e, event)
	case dkg.KeyActive:
		c.keyActive(now, out, e, event)
	case dkg.SuiteKeyActive:
		c.suiteKeyActive(now, out, e, event)
	case dkg.Progress:
		out.Out = append(out.Out, KeyProgress{Ceremony: event.CeremonyID, Phase: event.Phase.String(),
			Have: event.Have, Need: event.Need, Waiting: event.Waiting})
	case dkg.Accused:
		c.accuse(out, e, event)
	case dkg.Failed:
		c.noKey(now, out, e, event.Culprits)
		out.Out = append(out.Out, KeyFailed{Ceremony: event.CeremonyID, Reason: string(event.Reason), Culprits: event.Culprits})

	// Signatures.
	case sign.Signed:
		c.signed(now, out, event.Request, event.Signatures)
	case sign.Progress:
		if k := c.keys.verifications[event.Request]; k != nil {
			out.Out = append(out.Out, KeyProgress{Ceremony: k.ceremony, Phase: PhaseVerifying,
				Have: event.Have, Need: event.Need, Waiting: event.Waiting})
		} else if !c.signsTransition(event.Request) {
			out.Out = append(out.Out, SigningProgress{Request: event.Request, Session: event.Session,
				Have: event.Have, Need: event.Need, Waiting: event.Waiting})
		}
	case sign.Wanted:
		if signatures := c.signaturesOf(event.Request); signatures != nil {
			c.peers[event.Peer].charge(now, protocols.Sign, workPrice)
			c.fromSign(now, out, e, e.sign.Show(now, event, signatures))
		}
	case sign.Failed:
		if c.keys.verifications[event.Request] != nil || c.signsTransition(event.Request) {
			return // others coordinate too; the key stays in verification, the transition in signing
		}
		id := RequestID(event.Request)
		if l, txid, p := c.paymentOf(id); p != nil && l.state.Attempt(txid) != nil {
			id = RequestID(l.state.Attempt(txid).Debt)
		}
		out.Out = append(out.Out, SigningFailed{Request: id, Reason: event.Reason})

	// The log and the membership.
	case folded:
		event.log.decided(now, out, event.before, event.after)
	case unwanted, willed:
		for l := range c.logs() {
			l.pursue(now, out)
		}
	case membership.Event:
		c.bonded.onMembership(now, out, event)
	case chainSeen:
		c.bonded.showChain(now, out)
	case chainShown:
		c.bonded.chainWasShown(now, out)
	}
}

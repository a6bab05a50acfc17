package keys

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/evidence"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/module"
)

// A peer can make this node resend all its broadcast messages four times in a burst, and once every ten seconds after
// that.
const (
	resendSeconds = 10
	resendBurst   = 4
)

// A message is exchanged between two nodes' reactors on the echo broadcast channel. An empty body asks the receiver to
// resend all its messages for the ceremony. Otherwise, the body is either lostStateBody or an echo protocol message.
type message struct {
	ceremony uint64
	body     []byte
}

// lostStateBody announces that the sender was restored and won't echo other nodes in this ceremony (spec keys-2).
const lostStateBody = "\x00"

func (m *message) layout(c *codec.Codec) {
	codec.Int(c, 8, &m.ceremony)
	c.Rest(&m.body)
}

// A generation is this node's key generation state for one ceremony. It runs dkg on top of echo (spec keys-2).
type generation struct {
	context evidence.Ceremony
	peers   []*peer // the other members and participants
	journal journal

	// mayHaveLostState is true if this node must not echo other senders; see lostVotes.mustSkipEchoes. It never
	// changes.
	mayHaveLostState bool

	broadcast *echo.Machine
	machine   *dkg.Machine

	// submitAt is the start of this member's turn to submit the key record, or Never if it doesn't have the record yet.
	// maySubmit becomes true at that time. Both are set by scheduleSubmission.
	submitAt  protocols.Time
	maySubmit bool

	// err is a local failure that prevented this node from broadcasting.
	err error
}

// A peer is another node involved in key generation.
type peer struct {
	id module.MemberID

	// mayHaveLostState is true once the peer has sent lostStateBody. It only affects which peers are reported as
	// blocking the ceremony.
	mayHaveLostState bool

	// needsResend is set when the peer requests a resend or messages are lost. It's cleared once the rate limit allows
	// the resend.
	needsResend bool
	budget      protocols.Bucket
}

// openGeneration starts or resumes key generation for the running ceremony.
func (r *Reactor) openGeneration(local module.Local, out *module.Effects) (*generation, error) {
	c := r.state.running
	committee := local.Committee()
	verify := r.state.verify
	g := &generation{
		context:          c.context(local),
		journal:          r.journal,
		mayHaveLostState: r.lostVotes.mustSkipEchoes(c.number, committee),
		submitAt:         protocols.Never,
	}

	machine, started, err := dkg.New(dkg.Config{
		Params:     c.generationParams(local),
		Self:       local.Self(),
		HostSecret: r.cfg.HostSecret,
		Verifier:   g.context.BroadcastVerifier(verify),
	})
	if err != nil {
		return nil, err
	}

	// Only the committee's echoes count, so delivery doesn't depend on pending members.
	guests := slices.DeleteFunc(c.participantIDs(), committee.Has)
	nodes := slices.Concat(committee.Members, guests)
	broadcast, restored, err := echo.Restore(echo.Config{
		Ceremony:         g.context.ID(),
		Self:             local.Self(),
		Members:          nodes,
		Guests:           guests,
		Bundle:           true,
		Sign:             r.cfg.Sign,
		Verify:           verify,
		Admit:            machine.Admits,
		Estimate:         r.cfg.Estimate,
		MayHaveLostState: g.mayHaveLostState,
	}, r.journal.records(c.number))
	if err != nil {
		return nil, err
	}
	g.machine, g.broadcast = machine, broadcast

	for _, node := range nodes {
		if node != local.Self() {
			// The bucket gains one token each second, and a resend costs resendSeconds tokens.
			budget := protocols.Bucket{Rate: 1, Burst: resendBurst * resendSeconds}
			g.peers = append(g.peers, &peer{id: node, budget: budget})
			g.reportRestore(node, out)
		}
		// If the peer joined the ceremony before we did, it has to resend the messages we dropped (spec membership-6).
		// It finds out about any other loss, such as a restart of this node, through PeerUp.
		if r.lastDropped[node] >= c.number {
			g.requestResend(node, out)
		}
	}

	g.routeBroadcast(local.Now(), restored, out)
	g.routeMachine(local.Now(), started, out)
	return g, nil
}

func (g *generation) send(to module.MemberID, body []byte, out *module.Effects) {
	m := message{ceremony: g.context.Number, body: body}
	out.Send = append(out.Send, protocols.Envelope{To: to, Protocol: protocols.Echo, Body: codec.Write(m.layout)})
}

// requestResend asks a peer to resend all its messages for this ceremony.
func (g *generation) requestResend(to module.MemberID, out *module.Effects) { g.send(to, nil, out) }

// reportRestore notifies a peer if this node won't be echoing, so that the peer doesn't blame the senders.
func (g *generation) reportRestore(to module.MemberID, out *module.Effects) {
	if g.mayHaveLostState {
		g.send(to, []byte(lostStateBody), out)
	}
}

// blockedByRestored returns the participants whose broadcasts may only be missing echoes from restored members, along
// with those members.
func (g *generation) blockedByRestored(committee module.Committee) (senders, restored []module.MemberID) {
	for _, id := range committee.Members {
		mayHaveLostState := g.mayHaveLostState // this node is the only member that isn't a peer
		if p := g.peer(id); p != nil {
			mayHaveLostState = p.mayHaveLostState
		}
		if mayHaveLostState {
			restored = append(restored, id)
		}
	}
	if len(restored) == 0 {
		return nil, nil
	}
	return g.broadcast.HeldUpBy(restored), restored
}

// peer returns the other member or participant with the given ID, or nil.
func (g *generation) peer(id module.MemberID) *peer {
	return xslices.Find(g.peers, func(p *peer) bool { return p.id == id })
}

// receive handles a message body for this ceremony.
func (g *generation) receive(now protocols.Time, from module.MemberID, body []byte, out *module.Effects) {
	p := g.peer(from)
	if p == nil {
		return
	}

	switch {
	case len(body) == 0:
		p.needsResend = true
	case string(body) == lostStateBody:
		p.mayHaveLostState = true
	default:
		g.routeBroadcast(now, g.broadcast.Step(now, from, body), out)
	}
}

// peerUp recovers from message loss. Our own resend request may have been among the lost messages.
func (g *generation) peerUp(id module.MemberID, out *module.Effects) {
	if p := g.peer(id); p != nil {
		p.needsResend = true
		g.requestResend(id, out)
	}
}

// advance performs any work that's due and returns the next deadline.
func (g *generation) advance(now protocols.Time, out *module.Effects) protocols.Time {
	deadline := protocols.Never
	for _, p := range g.peers {
		if !p.needsResend {
			continue
		}
		if !p.budget.Take(now, resendSeconds) {
			deadline = min(deadline, p.budget.When(resendSeconds))
			continue
		}

		p.needsResend = false
		g.reportRestore(p.id, out)
		g.routeBroadcast(now, g.broadcast.Resync(now, p.id), out)
	}

	if g.broadcast.Deadline() <= now {
		g.routeBroadcast(now, g.broadcast.Tick(now), out)
	}
	return min(deadline, g.broadcast.Deadline())
}

// scheduleSubmission decides when this member submits the key record, and returns the next deadline. The record is
// large and the log only needs one copy, so members take turns: one submits immediately, and the number of submitters
// doubles with each timeout (spec keys-2).
func (r *Reactor) scheduleSubmission(local module.Local, g *generation) protocols.Time {
	if g.maySubmit || g.machine.Record() == nil {
		return protocols.Never
	}

	if g.submitAt == protocols.Never {
		// Departing and skipped members go last, since only the others have just shown that they're online.
		members := local.Committee().Members
		c := r.state.running
		goesLast := func(id module.MemberID) bool { return c.indexOf(id) < 0 || c.skips(id) }
		staying := slices.DeleteFunc(slices.Clone(members), goesLast)
		rank := uint64(len(staying))
		if i := slices.Index(staying, local.Self()); i >= 0 {
			rank = (uint64(i) + g.context.Number) % uint64(len(staying))
		}

		// Rank 0 submits immediately, rank 1 after one turn, ranks 2 and 3 after two turns, and so on.
		turn := 4 * r.cfg.Estimate.Pace(local.Self(), members).Bound
		g.submitAt = local.Now() + protocols.Time(bits.Len64(rank))*turn
	}

	if local.Now() < g.submitAt {
		return g.submitAt
	}
	g.maySubmit = true
	r.changed = true
	return protocols.Never
}

// routeBroadcast handles the echo machine's effects and passes its deliveries to the dkg machine.
func (g *generation) routeBroadcast(now protocols.Time, e echo.Effects, out *module.Effects) {
	g.journal.persist(g.context.Number, e.Persist, out)
	for _, envelope := range e.Send {
		g.send(envelope.To, envelope.Body, out)
	}
	g.report(e.Faults, out)
	for _, d := range e.Out {
		g.routeMachine(now, g.machine.Delivered(d.Sender, d.Topic, d.Payload, d.Signature), out)
	}
}

// routeMachine handles the dkg machine's effects and passes its broadcasts to the echo machine.
func (g *generation) routeMachine(now protocols.Time, e dkg.Effects, out *module.Effects) {
	out.Work = append(out.Work, e.Work...)
	g.report(e.Faults, out)
	for _, event := range e.Out {
		if b, ok := event.(dkg.Broadcast); ok {
			effects, err := g.broadcast.Broadcast(now, b.Topic, b.Payload)
			if err != nil {
				g.err = fmt.Errorf("key generation: %w", err)
				continue
			}
			g.routeBroadcast(now, effects, out)
		}
	}
}

// report forwards faults to the driver. A fault's proof can't be verified without the ceremony's parameters, so the two
// are packaged together as evidence.
func (g *generation) report(faults []protocols.Fault, out *module.Effects) {
	for _, fault := range faults {
		if proof, ok := evidence.FromCeremony(g.context, fault); ok {
			out.Out = append(out.Out, proof)
		}
		out.Blame(fault.Culprit, fault.Kind, fault.Detail)
	}
}

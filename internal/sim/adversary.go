package sim

import (
	"bytes"
	"crypto/ed25519"
	"slices"
	"strings"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Tactic is one way for a faulty node to deviate from the protocol. Tactics can be combined freely, and every hook is
// optional.
type Tactic struct {
	Name string

	// isCostly marks tactics that make every entry slow to simulate. Random worlds use them less often.
	isCostly bool

	// move is called periodically; see agent.move.
	move func(a *agent)

	// directOp is called with each direct operation that the node sends to package keys, and may modify it. Returning
	// false withholds the operation this time.
	directOp func(a *agent, s *keysOp) bool

	// silences is the name of a module whose direct operations come from the tactic instead of the node's Core.
	silences string

	// withholdsObservation reports whether to withhold the Core's vote for an observation.
	withholdsObservation func(a *agent, observation module.Hash) bool

	// command modifies one of the node's commands. It's called once per recipient.
	command func(a *agent, cmd *command)

	// propose modifies the commands in an entry that the node proposes as leader.
	propose func(a *agent, commands []command) []command

	// frame is called with each frame from the node's transport. It may replace the body, or set it to nil to drop the
	// frame.
	frame func(a *agent, f *protocols.Envelope)

	// send is the last hook to see each outgoing message, and may modify, delay or drop it.
	send func(a *agent, m *message)

	// receive is called with each message from another node.
	receive func(a *agent, m channels.Received)

	// watchMempool is called when the mempool or the fees may have changed, and mine is called before each block.
	watchMempool, mine func(a *agent)
}

func (t Tactic) String() string { return t.Name }

// A message is a complete (unframed) message from a faulty node.
type message struct {
	to       *Node
	protocol protocols.Protocol
	body     []byte // nil if dropped
	delay    Time
}

// An agent controls one faulty node on behalf of the adversary. It can read the whole world's state, but only signs
// with its own node's keys. It survives restarts of the node, so it never equivocates by accident.
type agent struct {
	stream

	world   *World
	node    *Node
	tactics []Tactic

	transportDisk drivetest.Disk

	// lastCommand and lastRelay are the latest messages the Core signed as a member and as a guest, respectively.
	lastCommand     command
	lastCommandFrom module.Hash // the committee of lastCommand
	lastRelay       []byte

	// proposals records how the agent rewrote each of its Core's proposals. A nil entry means the proposal was dropped.
	proposals map[round][]byte

	// received stores messages from other nodes, firstCommands the oldest version of each of their commands, and relays
	// the direct operations of guests.
	received      []channels.Received
	firstCommands map[commandName]command
	relays        []replica.Op

	// parts stores the large commands the Core has sent or received, keyed by the hash used in compact entries.
	parts map[[32]byte][]byte

	// lastCompactProposal is the latest proposal from another node that carried a compact entry.
	lastCompactProposal channels.Received

	// digests maps each batch of signatures to the digest that the node sent in its READY message for that batch.
	digests map[string][]byte

	// forgeries counts the open operations that forgeBinding has modified.
	forgeries int

	// sendAt is when the agent will send what it is holding back.
	sendAt Time

	// moves counts calls to planMove. Each call cancels the move scheduled by the previous one.
	moves int

	// pins counts the pins accepted by the mempool, and outdatedMined the outdated attempts that were mined.
	pins, outdatedMined int

	// chances counts calls to takesChance since a client last requested a payout.
	chances int
}

// A round identifies one consensus round for one slot.
type round struct {
	committee, slot uint64
	number          uint32
}

// A commandName identifies a command's place in its author's sequence. Several versions may compete for that place.
type commandName struct {
	committee uint64
	author    int
	seq       uint64
}

// Corrupt hands a node over to the adversary and restarts it. The caller must stay within the fault model.
func (w *World) Corrupt(n *Node, tactics ...Tactic) {
	w.logf("%v is faulty: %v", n, tactics)
	if n.agent == nil {
		w.goals.faults++
		n.agent = &agent{
			stream:        newStream(w.cfg.Seed, "agent", slices.Index(w.Nodes, n)),
			world:         w,
			node:          n,
			transportDisk: drivetest.Disk{},
			proposals:     make(map[round][]byte),
			firstCommands: make(map[commandName]command),
			digests:       make(map[string][]byte),
			parts:         make(map[[32]byte][]byte),
		}

		// The proxy takes over the node's transport, so it starts from that transport's records.
		n.flush(len(n.deferred))
		for key, value := range n.disk {
			if key, ok := strings.CutPrefix(key, "peers/"); ok {
				n.agent.transportDisk[key] = value
			}
		}
	}

	n.Stop()
	n.agent.tactics = tactics
	n.Start()
	n.agent.planMove()
}

// JoinFaulty is like [World.Join], but the adversary controls the new node.
func (w *World) JoinFaulty(replaces *Node, tactics ...Tactic) *Node {
	n := w.admit(w.addNode(), replaces)
	w.Corrupt(n, tactics...)
	return n
}

// planMove schedules the agent's next move. The agent moves twice a second when honest nodes have new work, then backs
// off so that days of waiting only take a few hundred moves.
func (a *agent) planMove() {
	w := a.world
	a.moves++
	plan := a.moves
	delay := min(Hour, Second/2+(w.Now()-w.goals.lastSet)/4)
	w.After(delay, func() {
		if plan == a.moves && !a.node.isGone {
			a.move()
			a.planMove()
		}
	})
}

func (a *agent) move() {
	for _, t := range a.tactics {
		if t.move != nil && a.node.process != nil {
			t.move(a)
		}
	}
}

// remember saves a message from another node for later replay and passes it to the tactics.
func (a *agent) remember(m channels.Received) {
	const memory = 2000 // messages; beyond that, each new one replaces a random one
	m.Body = bytes.Clone(m.Body)

	for _, t := range a.tactics {
		if t.receive != nil {
			t.receive(a, m)
		}
	}

	a.rememberPart(m.Protocol, m.Body)
	if _, _, ok := parseCompactProposal(m.Protocol, m.Body); ok {
		a.lastCompactProposal = m
	}

	if len(a.received) < memory {
		a.received = append(a.received, m)
	} else {
		a.received[a.intN(memory)] = m
	}

	if cmd, committee, ok := parseCommand(m.Protocol, m.Body); ok {
		name := commandName{committee: committee, author: cmd.Author, seq: cmd.Seq}
		if _, isKnown := a.firstCommands[name]; !isKnown && a.world.byID[m.From].IsHonest() {
			a.firstCommands[name] = cmd
		}
	}
	if relay, ok := parseLog(m.Protocol, m.Body, logRelay); ok {
		a.relays = append(a.relays, replica.Op{Kind: replica.OpRelay, Body: string(relay.body)})
	}
}

// intercept runs a message from the Core through the tactics and sends the result.
func (a *agent) intercept(m message) {
	a.rememberPart(m.protocol, m.body)
	if v, o, ok := parseCompactProposal(m.protocol, m.body); ok {
		m.body = a.expand(v, o)
	}
	if cmd, number, ok := parseCommand(m.protocol, m.body); ok {
		committee := a.committee(number)
		a.lastCommand = cmd
		a.lastCommandFrom = committee.ID
		a.sendCommand(m.to, committee, cmd, false)
		return
	}

	if relay, ok := parseLog(m.protocol, m.body, logRelay); ok {
		a.lastRelay = relay.body
		a.sendRelay(m.to)
		return
	}

	if v, ok := parseVote(m.protocol, m.body); ok && v.kind == prevote {
		m.body = a.rewriteProposal(v)
	}
	a.send(m)
}

// committee returns a committee known to the Core, including one it only learned of in the batch being intercepted.
func (a *agent) committee(number uint64) module.Committee {
	if known := a.world.ledger.committees; number < uint64(len(known)) {
		return known[number]
	}
	return a.node.Core.Replica.Committee()
}

// send applies the tactics' send hooks to a message and then transmits it.
func (a *agent) send(m message) {
	for _, t := range a.tactics {
		if t.send != nil && m.body != nil {
			t.send(a, &m)
		}
	}
	a.transmit(m)
}

// transmit sends a message unmodified.
func (a *agent) transmit(m message) {
	n := a.node
	if len(m.body) == 0 {
		return
	}

	n.after(m.delay, func() {
		n.Do(func(now Time) core.Effects {
			envelope := protocols.Envelope{To: m.to.ID, Protocol: m.protocol, Body: m.body}
			n.process.machine.(*proxy).outer.Send(now, envelope)
			return core.Effects{}
		})
	})
}

// editFrames applies the tactics to frames from the node's transport.
func (a *agent) editFrames(frames []protocols.Envelope) []protocols.Envelope {
	for _, t := range a.tactics {
		for i := range frames {
			if t.frame != nil && frames[i].Body != nil {
				t.frame(a, &frames[i])
			}
		}
	}
	return filter(frames, func(f protocols.Envelope) bool { return f.Body != nil })
}

// others returns the other nodes that aren't gone.
func (a *agent) others() []*Node {
	return filter(a.world.Nodes, func(n *Node) bool { return n != a.node && !n.isGone })
}

func (a *agent) sign(preimage []byte) [64]byte {
	return [64]byte(ed25519.Sign(a.node.keys.Identity, preimage))
}

// editDirectOp applies the tactics to an operation and returns false if it's withheld. The adversary never reports
// cheating, so every conviction comes from honest members.
func (a *agent) editDirectOp(op *replica.Op) bool {
	if body, ok := directOpOf(*op, membership.Name); ok && bytes.HasPrefix(body, []byte{membershipProof}) {
		return false
	}
	for _, t := range a.tactics {
		if _, ok := directOpOf(*op, t.silences); ok && t.silences != "" {
			return false
		}
	}

	s, ok := parseKeysOp(*op)
	if !ok {
		return true
	}
	for _, t := range a.tactics {
		if t.directOp != nil && !t.directOp(a, &s) {
			return false
		}
	}
	*op = s.op()
	return true
}

func (a *agent) votesFor(observation module.Hash) bool {
	return !slices.ContainsFunc(a.tactics, func(t Tactic) bool {
		return t.withholdsObservation != nil && t.withholdsObservation(a, observation)
	})
}

// editCommand applies the tactics to a command. It returns false if they withheld everything new in it.
func (a *agent) editCommand(committee module.Committee, cmd command) (command, bool) {
	ops, observations := cmd.Ops, cmd.Observations
	cmd.Ops = nil
	cmd.Observations = filter(observations, a.votesFor)
	for _, op := range ops {
		if a.editDirectOp(&op) {
			cmd.Ops = append(cmd.Ops, op)
		}
	}

	applied := a.world.ledger.lastCommands[a.node]
	isHeartbeat := len(ops) == 0 && len(cmd.Observations) == len(observations)
	isNew := isHeartbeat || len(cmd.Ops) > 0 || !slices.Equal(cmd.Observations, applied.Observations)

	for _, t := range a.tactics {
		if t.command != nil {
			t.command(a, &cmd)
		}
	}
	cmd.Signature = a.sign(cmd.preimage(committee.ID))
	return cmd, isNew
}

// sendCommand applies the tactics to a command and sends the result. If they withheld everything new in it, the command
// is only sent if evenIfIdle is true.
func (a *agent) sendCommand(to *Node, committee module.Committee, cmd command, evenIfIdle bool) {
	edited, isNew := a.editCommand(committee, cmd)
	if !isNew && !evenIfIdle {
		return
	}

	m := logMessage{kind: logCommand, number: uint64(committee.Number), body: codec.Write(edited.layout)}
	a.send(message{to: to, protocol: protocols.Log, body: m.encode()})
}

// sendRelay sends the node's latest direct operation as a guest, unless a tactic withholds it.
func (a *agent) sendRelay(to *Node) {
	op := replica.Op{Kind: replica.OpDirect, Body: string(relayedPayload(a.lastRelay))}
	if a.editDirectOp(&op) {
		a.send(message{to: to, protocol: protocols.Log, body: logMessage{kind: logRelay, body: a.lastRelay}.encode()})
	}
}

// sendNextCommand sends each member a command with the next sequence number. The command includes the Core's pending
// operations.
func (a *agent) sendNextCommand() {
	if a.node.process == nil {
		return
	}

	l := &a.world.ledger
	cmd := command{
		Author:       slices.Index(l.committee.Members, a.node.ID),
		Seq:          l.lastCommands[a.node].Seq + 1,
		Observations: l.lastCommands[a.node].Observations,
	}
	if a.lastCommandFrom == l.committee.ID && a.lastCommand.Seq == cmd.Seq {
		cmd = a.lastCommand
	}

	for _, to := range filter(a.others(), (*Node).IsMember) {
		if cmd.Author >= 0 {
			a.sendCommand(to, l.committee, cmd, true)
		} else if a.lastRelay != nil {
			a.sendRelay(to)
		}
	}
}

// rewriteProposal returns the prevote to send in place of the Core's, or nil. Each new proposal is only rewritten once,
// because sending two versions would be a double vote.
func (a *agent) rewriteProposal(v vote) []byte {
	raw, isRewritten := a.proposals[v.round]
	if !isRewritten && v.newEntry() != nil {
		raw = a.editEntry(a.committee(v.round.committee), v.newEntry())
		isRewritten = true
		a.proposals[v.round] = raw
	}
	if !isRewritten {
		return v.encode()
	}
	if raw == nil {
		return nil
	}

	v = v.proposing(raw)
	v.signature = a.sign(v.preimage(a.committee(v.round.committee).ID, a.node.ID))
	return v.encode()
}

// editEntry applies the tactics to a new entry. It returns nil if nothing is left.
func (a *agent) editEntry(committee module.Committee, raw []byte) []byte {
	e := must.Get(decodeEntry(raw))
	if len(e.commands) == 0 {
		return raw // A closing entry has no commands for a tactic to modify.
	}

	var commands []command
	for _, cmd := range e.commands {
		isNew := true
		if committee.Members[cmd.Author] == a.node.ID {
			cmd, isNew = a.editCommand(committee, cmd)
		}
		if isNew {
			commands = append(commands, cmd)
		}
	}

	for _, t := range a.tactics {
		if t.propose != nil {
			commands = t.propose(a, commands)
		}
	}

	// The tactics may have made the entry too large. Drop commands from the front until it fits.
	for first := range commands {
		e.commands = commands[first:]
		if raw := e.encode(); len(raw) <= maxEntry {
			return raw
		}
	}
	return nil
}

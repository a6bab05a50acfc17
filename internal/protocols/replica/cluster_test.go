package replica

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// seeds returns the seeds of a random test. Level long has 25 times as many.
func seeds(short int) iter.Seq[uint64] { return level.Seeds(level.Pick(short, short, 25*short)) }

// sizes returns the committee sizes for an expensive test.
func sizes() []int {
	if level.AtLeast(level.Long) {
		return []int{4, 7}
	}
	return []int{4}
}

// Durations in virtual time.
const (
	timeLimit  = 2 * minute
	ackTimeout = 3 * minute // for an acknowledgement
)

// startDate is the wall clock at time 0, in Unix milliseconds.
const startDate = 1_800_000_000_000

var testCharter = []ModuleVersion{{rosterName, 1}, {"chain", 1}, {payoutName, 1}, {vaultName, 1}}

// autoLimit is the largest payout that members approve without their operator, in satoshis.
const autoLimit = 1_000_000

// A cluster is a federation that runs the toy modules in virtual time. It fails the test if two nodes reach different
// states, if a proposal ends twice, or if an honest member pays a reference twice, is blamed, halts, or lists or
// applies an observation that isn't on its disk. Honest members that leave shut down as soon as they're released.
type cluster struct {
	*drivetest.World[*Replica, module.Event]
	founders   module.Committee
	ackTimeout protocols.Time // timeout for the roster's reactors
	members    []*member      // the founders, then the other nodes

	configure func(i int, cfg *Config)           // if set, adjusts the configuration at each start
	drop      func(from, to int, m message) bool // if set, selects messages that are not delivered
	onEvent   func(i int, event module.Event)    // if set, observes all events
	faulty    map[int]bool                       // members that may be blamed
	states    []module.Hash                      // by slot: the state after each entry
	sent      map[messageKind]traffic            // by kind of message
}

type traffic struct{ messages, bytes int }

// A member holds what a test can see of one member. Only its node survives a restart.
type member struct {
	node         *fakeNode
	chain        *toyChain
	roster       *toyRoster
	vault        *toyVault
	vaultReactor *vaultReactor
	ended        map[module.ProposalID]Outcome

	events  []module.Event  // events from the running process
	tickets map[Ticket]bool // tickets that the running process has confirmed

	isReleased bool
	isRestored bool                  // whether the next start is the first from a backup
	paid       map[string]payoutList // by reference
}

// A fakeNode implements chainNode.
type fakeNode struct{ blocks []toyBlock }

func (n *fakeNode) FeeEstimate() uint64 { return 2000 }

func (n *fakeNode) Block(height int) (toyBlock, bool) {
	if height >= len(n.blocks) {
		return toyBlock{}, false
	}
	return n.blocks[height], true
}

func idOf(i int) module.MemberID { return module.MemberID(fmt.Sprintf("member %d", i)) }

func newCommittee(n int) module.Committee {
	return module.NewCommittee(module.Hash{1}, 0, xslices.Map(indexes(0, n), idOf))
}

// newCluster returns n founders that have not started. Each direction of each link has its own delay, 10 to 150 ms.
func newCluster(tb testing.TB, n int, seed uint64) *cluster {
	c := &cluster{
		World:      drivetest.New[*Replica, module.Event](tb, seed),
		founders:   newCommittee(n),
		ackTimeout: ackTimeout,
		faulty:     make(map[int]bool),
		sent:       make(map[messageKind]traffic),
	}
	for range n {
		c.addNode()
	}
	delays := make(map[[2]int]protocols.Time)
	c.Delay = func(from, to int) protocols.Time {
		link := [2]int{from, to}
		if delays[link] == 0 {
			delays[link] = protocols.Time(10 + c.Rand.IntN(141))
		}
		return delays[link]
	}
	c.Restore = c.newReplica
	c.Send = c.deliver
	c.Out = c.record
	c.Fault = func(i int, fault protocols.Fault) {
		if !c.faulty[c.Index(fault.Culprit)] {
			tb.Fatalf("member %d blames honest %s: %s (%s)", i, fault.Culprit, fault.Kind, fault.Detail)
		}
	}
	return c
}

// addNode adds a node that has not started and returns its index.
func (c *cluster) addNode() int {
	i := len(c.members)
	c.Join(idOf(i))
	c.members = append(c.members, &member{node: &fakeNode{blocks: []toyBlock{{}}}})
	return i
}

// config returns the configuration for a new process of a node, with new modules.
func (c *cluster) config(i int) Config {
	self := idOf(i)
	m := c.members[i]
	m.roster = newToyRoster(c.founders.Members)
	m.chain = newToyChain()
	m.vault = &toyVault{newest: 1}
	m.vaultReactor = &vaultReactor{}
	payouts := newToyPayouts(m.chain)
	m.events = nil
	m.tickets = make(map[Ticket]bool)
	m.paid = make(map[string]payoutList)
	m.ended = make(map[module.ProposalID]Outcome)

	cfg := Config{
		Self:     self,
		Founders: c.founders,
		Charter:  testCharter,
		Modules: []module.Instance{
			{Module: m.roster, Reactor: newRosterReactor(m.roster, self, c.ackTimeout)},
			{Module: m.chain, Reactor: newChainReactor(m.chain, self, m.node)},
			{Module: payouts, Reactor: newPayoutReactor(payouts, autoLimit)},
			{Module: m.vault, Reactor: m.vaultReactor},
		},
		Sign: func(preimage []byte) (signature, error) {
			if c.faulty[i] && bytes.Contains(preimage, []byte(tagCommand)) {
				return signature{}, errors.New("the test signs the commands of a faulty member")
			}
			return signature(drivetest.Sign(self, preimage)), nil
		},
		Verify:   drivetest.Verify,
		Nonce:    c.Rand.Uint64(),
		Restored: m.isRestored,
		Date:     func() int64 { return startDate + int64(c.Now) },

		// Without these timers a cluster becomes idle.
		Heartbeat:        protocols.Never,
		ProposalLifetime: protocols.Never,
		ObservationDelay: 1,
	}
	if c.configure != nil {
		c.configure(i, &cfg)
	}
	return cfg
}

func (c *cluster) newReplica(i int, records []protocols.Record) (*Replica, Effects) {
	r, effects, err := New(c.config(i), records)
	if err != nil {
		c.Fatalf("New(member %d): %v", i, err)
	}
	return r, effects
}

func (c *cluster) deliver(from, to int, envelope protocols.Envelope) {
	var m message
	if !codec.Read(envelope.Body, m.layout) {
		c.Fatalf("member %d sends a malformed message", from)
	}
	if c.drop != nil && c.drop(from, to, m) {
		return
	}
	var cmd Command
	if m.kind == msgCommand && !c.faulty[from] && codec.Read(m.body, cmd.layout) {
		for _, observation := range cmd.Observations {
			if !c.hasOnDisk(from, observation) {
				c.Fatalf("member %d lists %v, which is not on its disk", from, observation)
			}
		}
	}
	c.sent[m.kind] = traffic{messages: c.sent[m.kind].messages + 1, bytes: c.sent[m.kind].bytes + len(envelope.Body)}
	c.Carry(from, to, envelope.Body)
}

// record notes an event of a node, and fails the test if the event breaks an invariant of the cluster.
func (c *cluster) record(i int, event module.Event) {
	m := c.members[i]
	m.events = append(m.events, event)

	switch event := event.(type) {
	case Applied:
		if event.Slot == uint64(len(c.states)) {
			c.states = append(c.states, event.State)
			if r := c.Nodes[i].M; r.stopErr == nil { // A halted member may have applied only part of an entry.
				checkEncoding(c, r.state)
			}
		}
		if want := c.states[event.Slot]; event.State != want {
			c.Fatalf("member %d: state after slot %d = %v, want %v", i, event.Slot, event.State, want)
		}
	case Observed:
		if !c.faulty[i] && !c.hasOnDisk(i, event.Observation) {
			c.Fatalf("member %d applied %v, which is not on its disk", i, event.Observation)
		}
	case Confirmed:
		if m.tickets[event.Ticket] {
			c.Fatalf("member %d: ticket %d ended twice", i, event.Ticket)
		}
		m.tickets[event.Ticket] = true
	case Ended:
		if earlier, twice := m.ended[event.ID]; twice {
			c.Fatalf("member %d: proposal %d was %s and then %s", i, event.ID, earlier, event.Outcome)
		}
		m.ended[event.ID] = event.Outcome
	case Released:
		m.isReleased = true
		c.After(0, i, func() { c.stop(i) })
	case Diverged, Halted:
		if !c.faulty[i] {
			c.Fatalf("member %d stopped: %+v", i, event)
		}
	case paid:
		if _, twice := m.paid[event.List.Reference]; twice {
			c.Fatalf("member %d paid %q twice", i, event.List.Reference)
		}
		m.paid[event.List.Reference] = event.List
	}

	if c.onEvent != nil {
		c.onEvent(i, event)
	}
}

func (c *cluster) hasOnDisk(i int, blob module.Hash) bool {
	return c.Nodes[i].Disk[blobKey(blob)] != nil
}

// start starts one member from its disk and connects it to those that are running.
func (c *cluster) start(i int) {
	c.Start(i)
	for j, peer := range c.Nodes {
		if j != i && c.Up(j) {
			c.Do(i, c.Nodes[i].M.PeerUp(c.Now, peer.ID))
			c.Do(j, peer.M.PeerUp(c.Now, c.Nodes[i].ID))
		}
	}
}

// stop ends a member's process and tells those that are running.
func (c *cluster) stop(i int) {
	c.Stop(i)
	for j, peer := range c.Nodes {
		if c.Up(j) {
			peer.M.PeerDown(c.Now, idOf(i))
		}
	}
}

// restore restarts a member from a backup.
func (c *cluster) restore(i int, backup drivetest.Disk) {
	c.stop(i)
	c.Run(second)
	c.Nodes[i].Disk = backup
	c.members[i].isRestored = true
	c.start(i)
	c.members[i].isRestored = false
}

// startAll starts all members, funds the federation with one block, and waits until it is idle.
func (c *cluster) startAll() {
	c.Helper()
	for i := range c.members {
		c.start(i)
	}
	for i := range c.members {
		c.showBlocks(i, "main", 1)
	}
	c.waitIdle()
}

// showBlocks extends a member's node with count blocks of a branch. Each pays one bitcoin to the federation.
func (c *cluster) showBlocks(i int, branch string, count int) {
	node := c.members[i].node
	for range count {
		hash := module.Sum(branch, fmt.Append(nil, len(node.blocks)))
		node.blocks = append(node.blocks, toyBlock{Hash: hash, Received: 100_000_000})
	}
	c.Nodes[i].M.Refresh(c.Now)
}

// must fails the test if an operator's call failed.
func (c *cluster) must(ticket Ticket, err error) Ticket {
	c.Helper()
	if err != nil {
		c.Fatalf("operator's call: %v", err)
	}
	return ticket
}

// confirmed runs until a member's pending operation has ended, or fails the test at the time limit.
func (c *cluster) confirmed(i int, ticket Ticket) Confirmed {
	c.Helper()
	var result Confirmed
	seen := 0
	c.Until(5*timeLimit, func() bool {
		events := c.members[i].events
		for _, e := range eventsOf[Confirmed](events[seen:]) {
			if e.Ticket == ticket {
				result = e
			}
		}
		seen = len(events)
		return result.Ticket != 0
	})
	if result.Ticket == 0 {
		c.Fatalf("member %d: timed out waiting for ticket %d; waits: %v", i, ticket, c.status(i).Waits)
	}
	return result
}

func (c *cluster) status(i int) Status { return c.Nodes[i].M.Status(c.Now) }

// submit has a member's operator open a proposal, without waiting for the log.
func (c *cluster) submit(author int, name string, body []byte) Ticket {
	c.Helper()
	return c.must(c.Nodes[author].M.Open(c.Now, name, body, OpenOptions{}))
}

// open has a member's operator open a proposal and returns its ID as soon as that member's state shows it.
func (c *cluster) open(author int, name string, body []byte) module.ProposalID {
	c.Helper()
	result := c.confirmed(author, c.submit(author, name, body))
	if result.Err != nil {
		c.Fatalf("member %d: the log skipped its proposal: %v", author, result.Err)
	}
	return result.Proposal
}

// pay opens a proposal for a list with one output.
func (c *cluster) pay(author int, reference string, total uint64) module.ProposalID {
	c.Helper()
	return c.open(author, payoutName, newList(c, reference, 1, total))
}

// vote has the operators of some members vote on a proposal, once they see it.
func (c *cluster) vote(id module.ProposalID, yes bool, members ...int) {
	for _, i := range members {
		c.Until(timeLimit, func() bool { return c.Nodes[i].M.state.proposals.lastID >= id })
		if _, err := c.Nodes[i].M.Vote(c.Now, id, yes); err != nil && !errors.Is(err, ErrNotOpen) {
			c.Fatalf("member %d: Vote(%d): %v", i, id, err)
		}
	}
}

// waitFor runs until a condition holds for all running honest members and returns how long that took.
// It fails the test after the time limit.
func (c *cluster) waitFor(what string, holds func(*member) bool) protocols.Time {
	c.Helper()
	lagging := func() int {
		for i, m := range c.members {
			if c.Up(i) && !c.faulty[i] && !holds(m) {
				return i
			}
		}
		return -1
	}
	start := c.Now
	c.Until(timeLimit, func() bool { return lagging() < 0 })
	if lagging() >= 0 {
		c.Fatalf("member %d: timed out waiting for %s; waits: %v", lagging(), what, c.status(lagging()).Waits)
	}
	return c.Now - start
}

func (c *cluster) waitPaid(reference string) protocols.Time {
	c.Helper()
	return c.waitFor("payout "+reference, func(m *member) bool { return len(m.paid[reference].Outputs) > 0 })
}

// waitEnded waits until a proposal has ended, and fails the test if its outcome is not the wanted one.
func (c *cluster) waitEnded(id module.ProposalID, want Outcome) {
	c.Helper()
	c.waitFor(fmt.Sprint("the end of proposal ", id), func(m *member) bool {
		if got := m.ended[id]; got != stillOpen && got != want {
			c.Fatalf("outcome of proposal %d = %q, want %q", id, got, want)
		}
		return m.ended[id] == want
	})
}

func (c *cluster) waitHeight(height int) protocols.Time {
	c.Helper()
	return c.waitFor(fmt.Sprint("height ", height), func(m *member) bool { return m.chain.Height() == height })
}

// waitIdle runs until there are no messages and no timers. It fails the test after the time limit.
func (c *cluster) waitIdle() {
	c.Helper()
	before := len(c.states)
	c.Until(timeLimit, c.Quiet)
	if !c.Quiet() {
		c.Fatalf("still busy after %d ms and %d entries, want idle", timeLimit, len(c.states)-before)
	}
}

// forge returns a faulty member's next command.
func (c *cluster) forge(bad int, observations []module.Hash, ops ...Op) Command {
	state := c.Nodes[bad].M.state
	author := slices.Index(state.committee.Members, idOf(bad))
	cmd := Command{Author: author, Seq: state.seqs[author] + 1, Observations: observations, Ops: ops}
	return sign(state.committee, cmd)
}

// inject delivers a signed command from a faulty member to some members, which may include the faulty member itself.
func (c *cluster) inject(bad int, cmd Command, members ...int) {
	data := encode(c.Nodes[bad].M.seat.message(msgCommand, codec.Write(cmd.layout)))
	for _, to := range members {
		if to == bad {
			c.Do(bad, c.Nodes[bad].M.Step(c.Now, idOf(bad), data))
		} else {
			c.Carry(bad, to, data)
		}
	}
}

// intercept runs f and keeps the member's next signed command out of the log, as if it had only reached a faulty
// member.
func (c *cluster) intercept(i int, f func()) Command {
	c.Helper()
	r := c.Nodes[i].M
	f()
	var effects Effects
	r.reconcileAt = r.reconcile(c.Now, &effects)
	if r.seat.pending == nil {
		c.Fatalf("member %d signed no command", i)
	}
	c.Do(i, Effects{Persist: effects.Persist})
	r.mempool[r.seat.self].cmd = nil
	return *r.seat.pending
}

// sign returns cmd with its author's signature.
func sign(committee module.Committee, cmd Command) Command {
	cmd.Signature = signature(drivetest.Sign(committee.Members[cmd.Author], cmd.preimage(committee.ID)))
	return cmd
}

// newList returns a proposal to pay total satoshis in equal parts to addresses of a realistic length.
func newList(tb testing.TB, reference string, outputs int, total uint64) []byte {
	tb.Helper()
	list := payoutList{Reference: reference}
	for i := range outputs {
		output := payoutOutput{Address: fmt.Sprintf("bc1q%038d", i), Amount: total / uint64(outputs)}
		list.Outputs = append(list.Outputs, output)
	}
	body, err := list.Encode()
	if err != nil {
		tb.Fatalf("Encode(%q): %v", reference, err)
	}
	return body
}

// indexes returns from, from+1, ..., to-1.
func indexes(from, to int) []int {
	var list []int
	for i := from; i < to; i++ {
		list = append(list, i)
	}
	return list
}

// eventsOf returns the events of type T.
func eventsOf[T any](events []module.Event) []T {
	var found []T
	for _, event := range events {
		if event, ok := event.(T); ok {
			found = append(found, event)
		}
	}
	return found
}

func encode(m message) []byte { return codec.Write(m.layout) }

// openOp returns the operation that opens a small proposal.
func openOp(name string, body []byte) Op { return openOps(name, body, OpenOptions{})[0] }

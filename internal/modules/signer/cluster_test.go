package signer

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	hop       protocols.Time = 10 // the latency of every message
	startDate int64          = 1_800_000_000_000
)

// A cluster runs reactors with real signing machines in virtual time.
type cluster struct {
	testing.TB
	now    protocols.Time
	nodes  []*node
	queue  []delivery // in arrival order, since all messages have the same latency
	frames int        // sent between reactors
	random *rand.ChaCha8

	losesQuiet bool // all quiet messages are lost
}

type delivery struct {
	at       protocols.Time
	from, to *node
	protocols.Envelope
}

// A node is one member and its disk. It also serves as its reactor's module.Local and Keys.
type node struct {
	module.Local // nil: the reactor must not need the other methods
	cluster      *cluster
	id           module.MemberID
	cfg          Config
	committee    module.Committee
	keys         map[string]keys.Key
	skew         int64 // offset of its wall clock and its confirmed date
	jump         int64 // offset of its wall clock only
	unconfirmed  bool  // it has no confirmed date
	disk         drivetest.Disk
	down         bool
	proposals    []module.OpenProposal
	lastCommand  protocols.Time

	// validator returns false to hang, which adds the ticket to hanging.
	validator func(Validate) (Verdict, bool)
	asked     []Validate
	askedAt   []protocols.Time
	hanging   []Ticket
	canceled  []Ticket
	finished  []Status
	faults    []protocols.Fault

	reactor *Reactor
	machine *sign.Machine // nil if the node is not a member
	tasks   map[module.Hash]bool
	wake    protocols.Time
}

func (n *node) Self() module.MemberID       { return n.id }
func (n *node) Now() protocols.Time         { return n.cluster.now }
func (n *node) Date() int64                 { return startDate + int64(n.cluster.now) + n.skew + n.jump }
func (n *node) Committee() module.Committee { return n.committee }

func (n *node) Proposals() []module.OpenProposal { return n.proposals }
func (n *node) LastCommand() protocols.Time      { return n.lastCommand }

func (n *node) ConfirmedDate() int64 {
	if n.unconfirmed {
		return 0
	}
	return n.Date() - n.jump
}

func (n *node) Key(name string) (keys.Key, bool) {
	key, ok := n.keys[name]
	return key, ok
}

func always(vote Vote, reason string) func(Validate) (Verdict, bool) {
	return func(Validate) (Verdict, bool) { return Verdict{Vote: vote, Reason: reason}, true }
}

func hang(Validate) (Verdict, bool) { return Verdict{}, false }

// newCluster returns running nodes whose validators approve everything. members is how many of them, counting from the
// first, form the committee.
func newCluster(tb testing.TB, members, nodes int) *cluster {
	c := &cluster{TB: tb, random: rand.NewChaCha8([32]byte{})}
	for i := range nodes {
		n := &node{
			cluster:   c,
			id:        module.MemberID(fmt.Sprintf("member %02d", i)),
			disk:      make(map[string][]byte),
			keys:      testKeys(),
			validator: always(Approve, ""),
		}
		n.cfg = Config{Keys: n, Module: New(n, 0), HasValidator: true, LazyRecords: n.disk.Seek}
		c.nodes = append(c.nodes, n)
	}

	for _, n := range c.nodes {
		n.committee = committeeOf(1, c.nodes[:members]...)
		n.startProcess()
	}
	c.run(hop)
	c.frames = 0
	return c
}

func committeeOf(number uint32, members ...*node) module.Committee {
	return module.NewCommittee(module.Hash{1}, number, ids(members...))
}

func ids(nodes ...*node) []module.MemberID {
	return xslices.Map(nodes, func(n *node) module.MemberID { return n.id })
}

// setValidators gives the same validator to several nodes.
func setValidators(validator func(Validate) (Verdict, bool), nodes ...*node) {
	for _, n := range nodes {
		n.validator = validator
	}
}

// startProcess starts a new process from the disk.
func (n *node) startProcess() {
	records := n.disk.Records()
	n.reactor = NewReactor(n.cfg)
	n.hanging = nil
	n.down = false
	if err := n.reactor.Start(records); err != nil {
		n.cluster.Fatalf("starting %s: %v", n.id, err)
	}
	n.handOverTo(n.committee)
}

// handOverTo advances the node's log to a committee. Signing starts over with new shares of the same key.
func (n *node) handOverTo(committee module.Committee) {
	n.committee = committee
	n.machine = nil
	n.tasks = nil
	if committee.Has(n.id) {
		machine, err := sign.New(sign.Config{
			Self:      n.id,
			Members:   committee.Members,
			Committee: committee.ID,
			Rand:      n.cluster.random,
			Sign:      func(preimage []byte) ([64]byte, error) { return [64]byte(drivetest.Sign(n.id, preimage)), nil },
			Verify:    drivetest.Verify,
		})
		if err == nil {
			err = machine.AddKey(bitcoinShare(committee, n.id))
		}
		if err != nil {
			n.cluster.Fatalf("signing machine of %s: %v", n.id, err)
		}
		n.machine = machine
	}
	n.settle()
}

// disconnect drops all messages to and from the node until it reconnects or restarts.
func (n *node) disconnect() {
	n.down = true
	n.cluster.queue = slices.DeleteFunc(n.cluster.queue, func(d delivery) bool { return d.from == n || d.to == n })
}

func (n *node) reconnect() {
	n.down = false
	for _, peer := range n.cluster.nodes {
		if peer != n && !peer.down {
			n.peerUp(peer)
			peer.peerUp(n)
		}
	}
}

func (n *node) restart() {
	n.disconnect()
	n.startProcess()
	n.reconnect()
}

func (n *node) peerUp(peer *node) {
	if n.machine != nil {
		n.applySigning(n.machine.Resync(n.Now(), peer.id))
	}
	n.do(n.reactor.Handle(n, module.PeerUp{Peer: peer.id}))
}

// do applies an input's effects, and then everything else that can happen without a message.
func (n *node) do(fx module.Effects) {
	n.apply(fx)
	n.settle()
}

func (n *node) settle() {
	for busy := true; busy; {
		var fx module.Effects
		fx, _, n.wake = n.reactor.Advance(n)
		n.apply(fx)
		busy = n.updateTasks() || len(fx.Out) > 0 || len(fx.Work) > 0
	}
}

// updateTasks passes the reactor's signing tasks to the signing machine, and reports whether any of them were new.
func (n *node) updateTasks() (added bool) {
	tasks := n.reactor.Signing(n)
	before := n.tasks
	n.tasks = make(map[module.Hash]bool)
	for _, task := range tasks {
		n.tasks[task.ID] = true
		if !before[task.ID] {
			items := xslices.Map(task.Items, func(item module.SigningItem) sign.Item { return sign.Item(item) })
			key := sha256.Sum256(task.Key)
			n.applySigning(n.machine.Approve(n.Now(), task.ID, key, items, task.Coordinator))
			added = true
		}
	}
	for id := range before {
		if !n.tasks[id] {
			n.applySigning(n.machine.Cancel(n.Now(), id))
		}
	}
	return added
}

func (n *node) apply(fx module.Effects) {
	for _, record := range fx.Persist {
		if record.Value == nil {
			delete(n.disk, record.Key)
		} else if !record.Deferred { // a crash may lose a deferred record
			n.disk[record.Key] = record.Value
		}
	}
	n.cluster.frames += len(fx.Send)
	n.send(fx.Send)
	n.faults = append(n.faults, fx.Faults...)
	for _, job := range fx.Work {
		n.apply(n.reactor.Handle(n, module.JobDone{ID: job.ID, Result: job.Run()}))
	}
	for _, event := range fx.Out {
		switch event := event.(type) {
		case Validate:
			n.asked, n.askedAt = append(n.asked, event), append(n.askedAt, n.Now())
			if verdict, ok := n.validator(event); ok {
				n.apply(n.reactor.Verdict(n, event.Ticket, verdict))
			} else {
				n.hanging = append(n.hanging, event.Ticket)
			}
		case ValidationCanceled:
			n.canceled = append(n.canceled, event.Ticket)
		case Finished:
			n.finished = append(n.finished, event.Status)
		}
	}
}

func (n *node) applySigning(fx protocols.Effects[sign.Event]) {
	n.send(fx.Send)
	for _, job := range fx.Work {
		n.applySigning(n.machine.Done(n.Now(), job.ID, job.Run()))
	}
	for _, event := range fx.Out {
		switch event := event.(type) {
		case sign.Signed:
			n.apply(n.reactor.Signed(n, event.Request, event.Signatures))
		case sign.Wanted:
			n.applySigning(n.machine.SendSignatures(n.Now(), event, n.reactor.Signatures(event.Request)))
		}
	}
}

func (n *node) send(envelopes []protocols.Envelope) {
	c := n.cluster
	for _, envelope := range envelopes {
		to := xslices.Find(c.nodes, func(peer *node) bool { return peer.id == envelope.To })
		if !n.down && !to.down && (!envelope.Quiet || !c.losesQuiet) {
			c.queue = append(c.queue, delivery{at: c.now + hop, from: n, to: to, Envelope: envelope})
		}
	}
}

// receive delivers a message to the node's reactor.
func (n *node) receive(from *node, body []byte) {
	n.do(n.reactor.Handle(n, module.Message{From: from.id, Body: bytes.Clone(body)}))
}

// run advances time.
func (c *cluster) run(duration protocols.Time) {
	end := c.now + duration
	for {
		n := slices.MinFunc(c.nodes, func(a, b *node) int { return cmp.Compare(a.deadline(), b.deadline()) })
		switch {
		case len(c.queue) > 0 && c.queue[0].at <= min(end, n.deadline()):
			d := c.queue[0]
			c.now = d.at
			c.queue = c.queue[1:]
			if d.Protocol != protocols.Sign {
				d.to.receive(d.from, d.Body)
			} else if d.to.machine != nil {
				d.to.applySigning(d.to.machine.Step(c.now, d.from.id, d.Body))
				d.to.settle()
			}
		case n.deadline() <= end:
			c.now = max(c.now, n.deadline())
			if n.machine != nil {
				n.applySigning(n.machine.Tick(c.now))
			}
			n.settle()
		default:
			c.now = end
			return
		}
	}
}

func (n *node) deadline() protocols.Time {
	if n.machine == nil {
		return n.wake
	}
	return min(n.wake, n.machine.Deadline())
}

// hashRequest returns a request for the key "app" to sign the hash of text.
func hashRequest(text string) RequestParams {
	hash := sha256.Sum256([]byte(text))
	return RequestParams{Key: "app", Payload: Payload{Kind: BIP340, Data: hash[:]}}
}

func (n *node) propose(p RequestParams) module.Hash {
	n.cluster.Helper()
	status, fx, err := n.reactor.Request(n, p)
	if err != nil {
		n.cluster.Fatalf("request at %s: %v", n.id, err)
	}
	n.do(fx)
	return status.ID
}

func (n *node) cancel(id module.Hash) {
	n.cluster.Helper()
	_, fx, err := n.reactor.CancelAndRevoke(n, id)
	if err != nil {
		n.cluster.Fatalf("canceling at %s: %v", n.id, err)
	}
	n.do(fx)
}

// wantState checks a request's state and returns its status.
func (n *node) wantState(id module.Hash, want State) Status {
	n.cluster.Helper()
	status, err := n.reactor.Get(n, id)
	if err != nil || status.State != want {
		n.cluster.Fatalf("request at %s after %d ms: state %v (%q, %+v), error %v; want %v",
			n.id, n.Now(), status.State, status.Reason, status.Wait, err, want)
	}
	return status
}

func (n *node) wantWait(id module.Hash, reason string) module.Wait {
	n.cluster.Helper()
	wait := n.wantState(id, Open).Wait
	listed := slices.ContainsFunc(n.reactor.Waits(n), func(w module.Wait) bool { return w.Reason == reason })
	if wait.Reason != reason || wait.Until == "" || !listed {
		n.cluster.Fatalf("wait at %s = %+v, listed by Waits: %v; want %s", n.id, wait, listed, reason)
	}
	return wait
}

func (n *node) wantUnknown(id module.Hash) {
	n.cluster.Helper()
	if status, err := n.reactor.Get(n, id); err == nil {
		n.cluster.Fatalf("%s has the request in state %v, want it forgotten", n.id, status.State)
	}
}

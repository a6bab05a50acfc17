package speed

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// Durations in milliseconds.
const (
	roundTrip protocols.Time = 100 // the mean, if there is jitter
	second    protocols.Time = 1000
	minute                   = 60 * second
)

const keyName = "key"

// A member adapts a Core to package drivetest. Messages there have no protocol field, so the first byte selects it.
type member struct {
	*core.Core

	// deadline caches the Core's deadline after its last input. The world asks every member for it before each event,
	// and recomputing it would cost more than everything else combined.
	deadline protocols.Time
}

func (m *member) Deadline() protocols.Time { return m.deadline }

var channels = append(protocols.Acknowledged(), protocols.Overlay)

func (m *member) Step(now protocols.Time, from protocols.NodeID, body []byte) core.Effects {
	return m.Core.Step(now, from, channels[body[0]], body[1:])
}

// A federation is a full mesh of members with one application key. Computation, writes and validation take no time.
type federation struct {
	*drivetest.World[*member, module.Event]

	// jitter is how far the delay of a frame may differ from half a round trip, in either direction.
	jitter protocols.Time

	// slowness is how much longer each frame takes to reach or to leave a member.
	slowness map[int]protocols.Time

	// hasOperator lists the members that run without a validator. A change takes effect when the member restarts.
	hasOperator map[int]bool

	// treasury is nil unless the federation holds bitcoin.
	treasury *bank

	// onSend and onEvent, if set, see each frame and each event of a member.
	onSend  func(from int, frame protocols.Envelope)
	onEvent func(member int, event module.Event)

	serial  uint64                    // makes each proposal and each message unique
	opened  []module.ProposalID       // the proposals that the log has opened, oldest first
	decided map[module.ProposalID]int // how many members have applied the approval of a proposal
	signed  [][]byte                  // the signatures that proposers have got

	// These count for all members together.
	approvals     int // applied approvals of proposals
	written, sent int // bytes
}

// disksAfterSetup caches the disks of a federation of each size after setup, which costs more than most measurements.
var disksAfterSetup = make(map[int][]drivetest.Disk)

// newFederation returns an idle federation of n members, in leader order.
func newFederation(tb testing.TB, n int, seed uint64, tuning core.Tuning) *federation {
	if disksAfterSetup[n] == nil {
		f := start(tb, make([]drivetest.Disk, n), 0, core.Tuning{}, nil)
		f.awaitSetup()
		disksAfterSetup[n] = xslices.Map(f.Nodes, func(node *drivetest.Node[*member]) drivetest.Disk {
			return node.Disk
		})
	}
	f := start(tb, disksAfterSetup[n], seed, tuning, nil)
	f.Run(10 * second)
	return f
}

// start starts a member on a copy of each disk. The federation holds bitcoin unless treasury is nil.
func start(tb testing.TB, disks []drivetest.Disk, seed uint64, tuning core.Tuning, treasury *bank) *federation {
	secrets := make(map[protocols.NodeID]*memberkey.Keys)
	var cards []*membership.Card
	for i := range disks {
		secret := must.Get(memberkey.Derive(bytes.Repeat([]byte{byte(i + 1), 0}, 16), 0))
		card := must.Get(membership.NewCard(secret, fmt.Sprint("m", i), 0, nil, func() [32]byte { return [32]byte{} }))
		secrets[card.NodeID()] = secret
		cards = append(cards, card)
	}
	modules := slices.Concat(core.BuiltinModules(), treasury.modules())
	modules = append(modules, membership.ModuleSpec{Name: pollName, Version: 1})
	charter := must.Get(membership.NewCharter("speed", "regtest", cards, modules))
	ids := charter.Committee().Members

	f := &federation{
		World:    drivetest.New[*member, module.Event](tb, seed, ids...),
		decided:  make(map[module.ProposalID]int),
		slowness: make(map[int]protocols.Time),
		treasury: treasury,
	}
	random := rand.NewChaCha8(module.Sum("speed", fmt.Append(nil, seed, len(disks[0]))))
	f.Restore = func(i int, records []protocols.Record) (*member, core.Effects) {
		c, fx, err := core.New(f.Now, core.Config{
			Charter:      charter,
			Keys:         secrets[ids[i]],
			Modules:      []module.Instance{{Module: poll{}, Reactor: poll{}}},
			HasValidator: !f.hasOperator[i],
			Rand:         random,
			Date:         func() int64 { return int64(f.Now) },
			Tuning:       tuning,
			Extension:    treasury.config(),
			LazyRecords:  f.Nodes[i].Disk.Seek,
		}, records)
		if err != nil {
			tb.Fatalf("start member %d: %v", i, err)
		}
		for _, id := range ids {
			fx.Append(c.LinkUp(f.Now, id))
		}
		return &member{Core: c}, fx
	}

	f.Delay = f.delay
	f.Send = f.send
	f.Alter = f.afterInput
	f.Out = f.handle

	for i, disk := range disks {
		maps.Copy(f.Nodes[i].Disk, disk)
		f.Start(i)
	}
	return f
}

// awaitSetup waits for setup to finish and creates the application key.
func (f *federation) awaitSetup() {
	f.await("setup", func() bool { return f.Nodes[0].M.Replica.Committee().Number == 1 })
	f.Run(10 * second)
	proposal := keys.NewKeyProposal(keyName, keys.Bitcoin, keys.Options{})
	must.Get(f.operator(0).Open(f.Now, keys.Name, proposal, replica.OpenOptions{}))
	f.Run(10 * second)
	f.vote(f.opened[0], f.living()...)
	f.await("the key", func() bool { key, _ := f.Nodes[0].M.Keys.Key(keyName); return key.Usable })
	f.Run(10 * second)
}

func (f *federation) delay(from, to int) protocols.Time {
	if from == to {
		return 0 // a job
	}
	jitter := protocols.Time(f.Rand.Int64N(int64(2*f.jitter+1))) - f.jitter
	return roundTrip/2 + jitter + max(f.slowness[from], f.slowness[to])
}

func (f *federation) send(from, to int, e protocols.Envelope) {
	if f.onSend != nil {
		f.onSend(from, e)
	}
	f.sent += len(e.Body)
	f.Carry(from, to, append([]byte{byte(slices.Index(channels, e.Protocol))}, e.Body...))
}

func (f *federation) afterInput(i int, fx *core.Effects) {
	m := f.Nodes[i].M
	m.deadline = m.Core.Deadline()
	for _, record := range fx.Persist {
		f.written += len(record.Key) + len(record.Value)
	}
}

func (f *federation) handle(i int, event module.Event) {
	if f.onEvent != nil {
		f.onEvent(i, event)
	}
	switch event := event.(type) {
	case policy.Validate:
		f.After(0, i, func() { f.approveSpend(i, event.Ticket) })
	case signer.Validate:
		f.After(0, i, func() {
			f.callSigner(i, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
				return r.Verdict(local, event.Ticket, signer.Verdict{Vote: signer.Approve}), nil
			})
		})
	case signer.Finished:
		f.signed = append(f.signed, event.Status.Result)
	case replica.Opened:
		if event.Author == f.Nodes[i].ID {
			f.opened = append(f.opened, event.ID)
		}
	case replica.Ended:
		if event.Outcome == replica.Approved {
			f.decided[event.ID]++
			f.approvals++
		}
	case replica.Failed, replica.Halted, replica.Diverged:
		f.Fatalf("member %d reports %#v", i, event)
	}
}

// operator returns a member's replica for an operator call, after which a Tick is due.
func (f *federation) operator(i int) *replica.Replica {
	m := f.Nodes[i].M
	m.deadline = f.Now
	return m.Replica
}

func (f *federation) callSigner(i int, call func(*signer.Reactor, module.Local) (module.Effects, error)) {
	m := f.Nodes[i].M
	f.Do(i, must.Get(m.Call(f.Now, signer.Name, func(local module.Local) (module.Effects, error) {
		return call(m.Signer, local)
	})))
}

// await advances time until done returns true, and returns how many round trips that took.
func (f *federation) await(what string, done func() bool) float64 {
	start := f.Now
	f.Until(10*minute, done)
	if !done() {
		f.Fatalf("timed out after 10 minutes waiting for %s: %v", what, f.Nodes[f.living()[0]].M.Waits(f.Now))
	}
	return float64(f.Now-start) / float64(roundTrip)
}

// living returns the running members.
func (f *federation) living() (members []int) {
	for i := range f.Nodes {
		if f.Up(i) {
			members = append(members, i)
		}
	}
	return members
}

// shuffled returns the running members in random order.
func (f *federation) shuffled() []int {
	members := f.living()
	f.Rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return members
}

// kill ends the processes of some members, and closes their links.
func (f *federation) kill(members []int) {
	for _, dead := range members {
		f.Stop(dead)
	}
	f.Run(roundTrip)
	for _, i := range f.living() {
		for _, dead := range members {
			f.Do(i, f.Nodes[i].M.LinkDown(f.Now, f.Nodes[dead].ID))
		}
	}
}

func (f *federation) unique() []byte {
	f.serial++
	return binary.BigEndian.AppendUint64(make([]byte, 24), f.serial)
}

// sign has a member request a signature, and returns how many round trips it took to get it.
func (f *federation) sign(proposer int) float64 {
	message := f.unique()
	f.signed = nil
	f.callSigner(proposer, func(r *signer.Reactor, local module.Local) (module.Effects, error) {
		payload := signer.Payload{Kind: signer.BIP340, Data: message}
		_, fx, err := r.Request(local, signer.RequestParams{Key: keyName, Payload: payload})
		return fx, err
	})
	trips := f.await("a signature", func() bool { return len(f.signed) > 0 })
	if key, _ := f.Nodes[proposer].M.Keys.Key(keyName); !memberkey.Verify(key.Public, message, f.signed[0]) {
		f.Fatalf("signature of %x = %x, which does not verify", message, f.signed[0])
	}
	return trips
}

// open opens proposals with no votes, and waits until the log is idle.
func (f *federation) open(count int) []module.ProposalID {
	f.opened = nil
	for range count {
		must.Get(f.operator(f.living()[0]).Open(f.Now, pollName, f.unique(), replica.OpenOptions{}))
	}
	f.await("new proposals", func() bool { return len(f.opened) == count })
	f.rest()
	return slices.Clone(f.opened)
}

// vote has members vote for a proposal immediately.
func (f *federation) vote(id module.ProposalID, voters ...int) {
	for _, i := range voters {
		must.Get(f.operator(i).Vote(f.Now, id, true))
	}
}

// awaitDecision returns how many round trips it takes all running members to apply a proposal's approval.
func (f *federation) awaitDecision(id module.ProposalID) float64 {
	living := len(f.living())
	defer delete(f.decided, id)
	return f.await("a decision", func() bool { return f.decided[id] == living })
}

// rest waits for traffic to die down and for each member to have the budget for another command (replica-8).
func (f *federation) rest() { f.Run(2 * second) }

const pollName = "poll"

// routine is the prefix of proposals that every member's policy approves. All others are left to the operators.
var routine = []byte("routine")

// A poll is a stateless module whose proposals do nothing. It's its own reactor.
type poll struct{ module.Passive }

func (poll) Name() string                                    { return pollName }
func (poll) Apply(module.Env, module.MemberID, []byte) error { return nil }
func (poll) Check(module.View, module.Motion) error          { return nil }
func (poll) Decide(module.Env, module.Motion) error          { return nil }
func (poll) EndEntry(module.Env)                             {}
func (poll) Snapshot() []byte                                { return nil }
func (poll) Restore([]byte) error                            { return nil }

func (poll) Review(_ module.Local, p module.Motion) error {
	if bytes.HasPrefix(p.Body, routine) {
		return nil
	}
	return module.ErrUndecided
}

package replica

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/exhaust"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// A subject is a proposal's content. The same body means different things to different modules.
type subject struct{ module, body string }

var (
	payRent   = subject{"payments", "rent"}
	payWages  = subject{"payments", "wages"}
	signRent  = subject{"signing", "rent"} // automatic
	admitRent = subject{"members", "rent"} // changes the committee
)

// A clerk is a module that makes each change once. Its direct operation opens a system proposal.
type clerk struct {
	name      string
	decisions []module.Motion
}

type automaticClerk struct{ *clerk }

type committeeClerk struct {
	*clerk
	next []module.MemberID
}

func (c *clerk) Name() string                                    { return c.name }
func (*clerk) EndEntry(module.Env)                               {}
func (*clerk) Snapshot() []byte                                  { return nil }
func (*clerk) Restore([]byte) error                              { return nil }
func (automaticClerk) Automatic()                                {}
func (c *committeeClerk) NextMembers() []module.MemberID         { return c.next }
func (*committeeClerk) RemovedAt(module.MemberID) (uint64, bool) { return 0, false }

func (*clerk) Apply(env module.Env, _ module.MemberID, body []byte) error {
	env.OpenSystemProposal(body)
	return nil
}

func (c *clerk) Check(_ module.View, motion module.Motion) error {
	if slices.ContainsFunc(c.decisions, func(d module.Motion) bool { return slices.Equal(d.Body, motion.Body) }) {
		return module.ErrDecided
	}
	return nil
}

func (c *clerk) Decide(env module.Env, motion module.Motion) error {
	if err := c.Check(env, motion); err != nil {
		return err
	}
	c.decisions = append(c.decisions, motion)
	env.Emit(motion)
	return nil
}

// A ballot is the model of an open proposal.
type ballot struct {
	subject
	id         module.ProposalID
	author     module.MemberID
	key        string
	votes      map[module.MemberID]OpKind
	cosponsors []module.MemberID
	isCopy     bool
	outcome    Outcome // set before the count if the proposal is withdrawn, orphaned or lapsed
}

func (b *ballot) cosponsor(member module.MemberID) {
	if b.votes[member] != OpNo && !slices.Contains(b.cosponsors, member) {
		b.cosponsors = append(b.cosponsors, member)
	}
}

func (b *ballot) approve(member module.MemberID, support Support) {
	if support == CosponsorAndVote {
		b.votes[member] = OpYes
	}
	if support != noSupport {
		b.cosponsor(member)
	}
}

func allBut(ids []module.MemberID, omit module.MemberID) (others []module.MemberID) {
	for _, id := range ids {
		if id != omit {
			others = append(others, id)
		}
	}
	return others
}

// ballotModel restates rules replica-4, replica-13 and membership-6 for the replicated state.
type ballotModel struct {
	members []module.MemberID
	ballots []*ballot
	lastID  module.ProposalID
	decided []subject
}

// find returns the first proposal that matches and hasn't been withdrawn, or nil.
func (m *ballotModel) find(matches func(*ballot) bool) *ballot {
	return xslices.Find(m.ballots, func(b *ballot) bool { return b.outcome == stillOpen && matches(b) })
}

func (m *ballotModel) add(b *ballot) {
	m.lastID++
	b.id = m.lastID
	b.votes = make(map[module.MemberID]OpKind)
	m.ballots = append(m.ballots, b)
}

func (m *ballotModel) open(author module.MemberID, s subject, o OpenOptions) receipt {
	original := m.find(func(b *ballot) bool { return b.subject == s && b.author != "" && !b.isCopy })
	rival := m.find(func(b *ballot) bool {
		return b.author == author && b.key == o.Key && (o.Key != "" || (original != nil && b.subject == s))
	})
	switch {
	case s == signRent && o.Support != noSupport:
		return receipt{err: ErrAutomatic}
	case s != signRent && o.deadline != 0:
		return receipt{err: ErrMalformed}
	case original != nil && o.Support != noSupport:
		original.approve(author, o.Support)
		return receipt{proposal: original.id}
	case rival != nil && rival.subject == s:
		return receipt{rival.id, ErrAlreadyOpen}
	case rival != nil:
		return receipt{rival.id, ErrKeyInUse}
	case slices.Contains(m.decided, s):
		return receipt{err: module.ErrDecided}
	}

	b := &ballot{subject: s, author: author, key: o.Key, isCopy: original != nil}
	m.add(b)
	b.approve(author, o.Support)
	return receipt{proposal: b.id}
}

// answer applies an operation whose sender believes that the proposal is about s.
func (m *ballotModel) answer(member module.MemberID, kind OpKind, id module.ProposalID, s subject) error {
	b := m.find(func(b *ballot) bool { return b.id == id })
	switch {
	case b == nil, b.subject != s && (kind == OpYes || kind == OpCosponsor):
		return ErrNotOpen
	case kind == OpYes:
		b.votes[member] = OpYes
	case kind == OpNo:
		b.votes[member] = OpNo
		b.cosponsors = allBut(b.cosponsors, member)
	case kind == OpRetract && b.votes[member] == OpYes:
		delete(b.votes, member)
	case kind == OpCosponsor && b.subject == signRent:
		return ErrAutomatic
	case kind == OpCosponsor:
		b.cosponsor(member)
	case kind == OpWithdraw && member != b.author:
		return ErrNotAuthor
	case kind == OpWithdraw && len(allBut(b.cosponsors, member)) > 0:
		return ErrCosponsored
	case kind == OpWithdraw:
		b.outcome = Withdrawn
	}
	return nil
}

func (m *ballotModel) handOver(next []module.MemberID) {
	for _, b := range m.ballots {
		for _, member := range m.members {
			if !slices.Contains(next, member) {
				delete(b.votes, member)
				b.cosponsors = allBut(b.cosponsors, member)
			}
		}

		if b.author != "" && !slices.Contains(next, b.author) {
			if len(b.cosponsors) > 0 {
				b.author = b.cosponsors[0]
				b.key = ""
			} else {
				b.outcome = Orphaned
			}
		}
		if b.subject == admitRent {
			b.outcome = Lapsed
		}
	}
	m.members = next
}

func (m *ballotModel) export(b *ballot) Proposal {
	p := Proposal{ID: b.id, Module: b.module, Author: b.author, Body: []byte(b.body), Key: b.key}
	p.Cosponsors = b.cosponsors
	for _, member := range m.members {
		switch b.votes[member] {
		case OpYes:
			p.Yes = append(p.Yes, member)
		case OpNo:
			p.No = append(p.No, member)
		}
	}
	return p
}

// count ends proposals in numerical order, and returns the motions that the clerks decide and the Ended events.
func (m *ballotModel) count() (events []module.Event) {
	n := len(m.members)
	threshold := (2*n + 2) / 3
	for _, b := range m.ballots {
		p := m.export(b)
		var refusal error
		switch {
		case b.outcome != stillOpen:
		case len(p.Yes) >= threshold && slices.Contains(m.decided, b.subject):
			b.outcome = Approved
			refusal = module.ErrDecided
		case len(p.Yes) >= threshold:
			b.outcome = Approved
			m.decided = append(m.decided, b.subject)
			motion := module.Motion{Kind: module.Proposal, Body: p.Body, ID: b.id, Author: b.author, Voters: p.Yes}
			events = append(events, motion)
		case len(p.No) >= n-threshold+1:
			b.outcome = Refused
		}

		if b.outcome != stillOpen && b.subject != signRent {
			events = append(events, Ended{Proposal: p, Outcome: b.outcome, Err: refusal})
		}
	}
	m.ballots = slices.DeleteFunc(m.ballots, func(b *ballot) bool { return b.outcome != stillOpen })
	return events
}

// A ballotWorld is a replicated state in the middle of an entry. Commands take effect at once, and share that entry
// until a step ends it.
type ballotWorld struct {
	ballotModel
	fatalf    exhaust.Fatalf
	state     *state
	committee *committeeClerk
}

func newBallotWorld(fatalf exhaust.Fatalf, founders module.Committee) *ballotWorld {
	w := &ballotWorld{fatalf: fatalf, committee: &committeeClerk{clerk: &clerk{name: admitRent.module}}}
	w.members = founders.Members
	modules := []module.Module{&clerk{name: payRent.module}, automaticClerk{&clerk{name: signRent.module}}, w.committee}
	charter := xslices.Map(modules, func(m module.Module) ModuleVersion { return ModuleVersion{m.Name(), 1} })
	w.state = must.Get(newState(founders, charter, modules, nil))
	return w
}

// send applies a member's command, and checks its receipt and that it only reports a proposal that it has opened.
func (w *ballotWorld) send(member module.MemberID, op Op, want receipt) {
	before := w.state.proposals.lastID
	x := &execution{state: w.state}
	got := x.applyCommand(&Command{Author: slices.Index(w.members, member), Ops: []Op{op}})[0]
	if got.proposal != want.proposal || !errors.Is(got.err, want.err) {
		w.fatalf("the operation refers to proposal %d with error %v, want %d and %v",
			got.proposal, got.err, want.proposal, want.err)
	}

	var opened []Opened
	if b := w.find(func(b *ballot) bool { return b.id > before }); b != nil && b.subject != signRent {
		opened = append(opened, Opened{w.export(b)})
	}
	if got := eventsOf[Opened](x.events); len(got)+len(opened) > 0 && !reflect.DeepEqual(got, opened) {
		w.fatalf("opened %+v, want %+v", got, opened)
	}
}

func (w *ballotWorld) propose(member module.MemberID, s subject, o OpenOptions) {
	w.send(member, openOps(s.module, []byte(s.body), o)[0], w.open(member, s, o))
}

func (w *ballotWorld) proposeAsModule(s subject) {
	w.add(&ballot{subject: s})
	w.send(w.members[0], newDirectOp(s.module, []byte(s.body)), receipt{})
}

func (w *ballotWorld) reply(member module.MemberID, kind OpKind, id module.ProposalID, s subject) {
	p := proposal{module: s.module, body: newChunked([]byte(s.body))}
	w.send(member, proposalRef{id, p.hashContent()}.op(kind), receipt{id, w.answer(member, kind, id, s)})
}

// finish applies the rest of an entry, and checks the decisions and the proposals that have ended.
func (w *ballotWorld) finish(entry *Entry) {
	isOther := func(event module.Event) bool {
		switch event.(type) {
		case module.Motion, Ended:
			return false
		}
		return true
	}
	got := slices.DeleteFunc(must.Get(w.state.apply(entry, nil)).events, isOther)
	if want := w.count(); len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
		w.fatalf("the entry ends with %+v, want %+v", got, want)
	}
}

func (w *ballotWorld) endEntry() { w.finish(new(Entry)) }

func (w *ballotWorld) restart() {
	w.endEntry()
	if err := w.state.restore(w.state.hash, w.state.snapshot()); err != nil {
		w.fatalf("restore: %v", err)
	}
}

func (w *ballotWorld) changeCommittee(next []module.MemberID) {
	w.committee.next = next
	w.endEntry()
	w.committee.next = nil

	w.handOver(next)
	w.finish(&Entry{NextCommittee: w.state.next.ID})
}

func (w *ballotWorld) wantOpenProposals() {
	got := xslices.Map(w.state.proposals.open, func(p *proposal) Proposal { return p.export(w.state.committee) })
	if want := xslices.Map(w.ballots, w.export); len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
		w.fatalf("the open proposals are %+v, want %+v", got, want)
	}
}

type ballotStep = exhaust.Step[*ballotWorld]

// by returns a step that's possible while a node is in the committee.
func by(member module.MemberID, name string, do func(*ballotWorld)) ballotStep {
	isMember := func(w *ballotWorld) bool { return slices.Contains(w.members, member) }
	return ballotStep{Name: fmt.Sprint(member, " ", name), When: isMember, Do: do}
}

func departure(member module.MemberID) ballotStep {
	return by(member, "departs", func(w *ballotWorld) { w.changeCommittee(allBut(w.members, member)) })
}

func runBallotSearch(t *testing.T, n, depth int, start func(*ballotWorld), steps []ballotStep) {
	founders := newCommittee(n)
	search := exhaust.Search[*ballotWorld]{
		Start: func(fatalf exhaust.Fatalf) *ballotWorld {
			w := newBallotWorld(fatalf, founders)
			start(w)
			return w
		},
		Steps: append(slices.Clip(steps),
			ballotStep{Name: "the entry ends", Do: (*ballotWorld).endEntry},
			ballotStep{Name: "the entry ends, restart", Do: (*ballotWorld).restart},
		),
		Probes: []ballotStep{{Name: "the entry ends, restart", Do: func(w *ballotWorld) {
			w.restart()
			w.wantOpenProposals()
		}}},
		State: func(w *ballotWorld) any { return []any{w.ballotModel, w.state.proposals} },
	}
	search.Run(t, depth)
}

// TestEverySequenceOfVotes checks how one proposal ends (rules replica-4, replica-13, membership-2 and membership-6).
// Three members act, after the others have voted yes.
func TestEverySequenceOfVotes(t *testing.T) {
	author := idOf(1)
	tests := []struct {
		name    string
		n       int
		subject subject
		author  module.MemberID
		depth   int
	}{
		{"ordinary", 4, payRent, author, level.Pick(4, 5, 7)},
		{"six members", 6, payWages, author, level.Pick(3, 4, 5)},
		{"automatic", 5, signRent, author, level.Pick(3, 4, 5)},
		{"membership change", 4, admitRent, author, level.Pick(2, 3, 5)},
		{"system", 4, payRent, "", level.Pick(2, 3, 5)},
	}
	verbs := []struct {
		name string
		kind OpKind
	}{
		{"votes yes", OpYes}, {"votes no", OpNo}, {"retracts", OpRetract},
		{"cosponsors", OpCosponsor}, {"withdraws", OpWithdraw},
	}

	for _, tt := range tests {
		everyone := newCommittee(tt.n).Members
		start := func(w *ballotWorld) {
			if tt.author == "" {
				w.proposeAsModule(tt.subject)
			} else {
				w.propose(tt.author, tt.subject, OpenOptions{Key: "key"})
			}
			for _, member := range everyone[3:] {
				w.reply(member, OpYes, 1, tt.subject)
			}
		}

		reversed := slices.Clone(everyone)
		slices.Reverse(reversed)
		steps := []ballotStep{
			{Name: "everyone is seated in reverse", Do: func(w *ballotWorld) { w.changeCommittee(reversed) }},
			departure(everyone[3]),
		}
		for _, member := range everyone[:3] {
			for _, verb := range verbs {
				steps = append(steps, by(member, verb.name, func(w *ballotWorld) {
					w.reply(member, verb.kind, 1, tt.subject)
				}))
			}
		}
		steps = append(steps, departure(author), departure(everyone[2]))
		t.Run(tt.name, func(t *testing.T) { runBallotSearch(t, tt.n, tt.depth, start, steps) })
	}
}

// TestEverySequenceOfProposals checks which proposal an opening or an approval ends up on (rules replica-4 and
// replica-13). Alice has already opened proposal 1.
func TestEverySequenceOfProposals(t *testing.T) {
	alice, bob, carol, dave := idOf(2), idOf(0), idOf(3), idOf(1)
	proposes := func(member module.MemberID, name string, s subject, o OpenOptions) ballotStep {
		return by(member, name, func(w *ballotWorld) { w.propose(member, s, o) })
	}
	withdraws := func(member module.MemberID, id module.ProposalID) ballotStep {
		return by(member, fmt.Sprint("withdraws ", id), func(w *ballotWorld) {
			w.reply(member, OpWithdraw, id, payRent)
		})
	}
	majority := func(name string, kind OpKind, id module.ProposalID) ballotStep {
		return ballotStep{Name: name, Do: func(w *ballotWorld) {
			for _, member := range []module.MemberID{bob, carol, dave} {
				w.reply(member, kind, id, payRent)
			}
		}}
	}

	steps := []ballotStep{
		proposes(alice, "proposes rent", payRent, OpenOptions{}),
		proposes(alice, "proposes rent with a key", payRent, OpenOptions{Key: "key"}),
		proposes(alice, "approves wages with a key", payWages, OpenOptions{Key: "key", Support: CosponsorAndVote}),
		proposes(alice, "asks for a signature", signRent, OpenOptions{Key: "key", deadline: 1}),
		proposes(bob, "proposes rent", payRent, OpenOptions{}),
		proposes(bob, "cosponsors rent with a key", payRent, OpenOptions{Key: "key", Support: Cosponsor}),
		proposes(carol, "approves rent", payRent, OpenOptions{Support: CosponsorAndVote}),
		proposes(carol, "approves rent with a deadline", payRent, OpenOptions{Support: CosponsorAndVote, deadline: 1}),
		proposes(dave, "approves a membership change", admitRent, OpenOptions{Support: CosponsorAndVote}),
		proposes(dave, "approves a signature", signRent, OpenOptions{Support: CosponsorAndVote}),
		{Name: "the module proposes rent", Do: func(w *ballotWorld) { w.proposeAsModule(payRent) }},
		withdraws(alice, 1),
		withdraws(alice, 2),
		majority("three vote for rent as 1", OpYes, 1),
		majority("three vote for rent as 2", OpYes, 2),
		majority("three vote against 1", OpNo, 1),
		by(bob, "cosponsors rent as 2", func(w *ballotWorld) { w.reply(bob, OpCosponsor, 2, payRent) }),
		departure(alice),
	}
	start := func(w *ballotWorld) { w.propose(alice, payRent, OpenOptions{}) }
	runBallotSearch(t, 4, level.Pick(4, 5, 6), start, steps)
}

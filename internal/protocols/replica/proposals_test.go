package replica

import (
	"bytes"
	"errors"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestLargeProposalArrivesInParts checks rule replica-4: a proposal of any size up to the quota is opened once, intact.
func TestLargeProposalArrivesInParts(t *testing.T) {
	for _, size := range []int{0, chunkSize, chunkSize + 1, 2 * chunkSize, MaxOpenBytes} {
		s := newTestState(t)
		body := filler("body", size)
		var events []module.Event
		for _, op := range openOps(vaultName, body, OpenOptions{}) {
			events = append(events, apply(t, s, opsByAuthor{0: {op}})...)
		}
		if got := eventsOf[Opened](events); len(got) != 1 || !bytes.Equal(got[0].Body, body) {
			t.Errorf("%d bytes: %d proposals, want one with that body", size, len(got))
		}
		if got := len(s.proposals.parts); got != 0 {
			t.Errorf("%d bytes: %d authors with parts left, want 0", size, got)
		}
	}
}

// TestPartsMustBeCompleteAndWithinQuota checks rule replica-4: parts belong to their author, come in order and count
// toward the quota.
func TestPartsMustBeCompleteAndWithinQuota(t *testing.T) {
	ops := openOps(vaultName, filler("body", 2*chunkSize+1), OpenOptions{})
	one := func(author int, ops ...Op) []opsByAuthor {
		return xslices.Map(ops, func(op Op) opsByAuthor { return opsByAuthor{author: {op}} })
	}
	other := openOps(vaultName, filler("other", 2*chunkSize+1), OpenOptions{})
	short := Op{Kind: OpPart, Body: ops[0].Body[:chunkSize]}
	nearlyFull := openOps(vaultName, filler("full", MaxOpenBytes-chunkSize+1), OpenOptions{})
	tests := []struct {
		name    string
		entries []opsByAuthor
		want    error
	}{
		{"a part is left out", one(0, ops[0], ops[2]), ErrMissingPart},
		{"the first part is left out", one(0, ops[1]), ErrMissingPart},
		{"parts of another author", append(one(1, ops[0], ops[1]), one(0, ops[2])...), ErrMissingPart},
		{"first part of another proposal", one(0, other[0], ops[1], ops[2]), ErrMissingPart},
		{"last part of another proposal", one(0, ops[0], other[1], ops[2]), ErrMissingPart},
		{"a short part", one(0, short), ErrMalformed},
		{"over the quota", one(0, append(nearlyFull, ops[0])...), ErrOverQuota},
		{"a new beginning after a restart", one(0, ops[0], ops[1], ops[0], ops[1], ops[2]), nil},
	}
	for _, tt := range tests {
		var got error
		for _, skipped := range eventsOf[Skipped](apply(t, newTestState(t), tt.entries...)) {
			got = errors.Join(got, skipped.Err)
		}
		if !errors.Is(got, tt.want) {
			t.Errorf("%s: skipped with %v, want %v", tt.name, got, tt.want)
		}
	}
}

// TestLargeProposalSurvivesHandover checks rules replica-4, replica-8 and membership-6: a rate-limited proposal doesn't
// delay its author's acknowledgement and isn't lost at the handover.
func TestLargeProposalSurvivesHandover(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 5, 1)
	c.startAll()
	body := filler("body", 11*chunkSize)
	ticket := c.submit(0, vaultName, body)
	c.Run(6 * second)
	c.wantWait(0, WaitBudget)
	c.leave(4)
	c.waitCommittee(0, 1, 2, 3)
	if c.members[0].tickets[ticket] {
		t.Fatal("the proposal was complete before the handover, want it under way")
	}
	result := c.confirmed(0, ticket)
	if got := c.Nodes[0].M.Proposals(); result.Err != nil || len(got) != 1 || !bytes.Equal(got[0].Body, body) {
		t.Errorf("result = %v with %d open proposals, want one with the whole body", result.Err, len(got))
	}
}

// TestSystemProposalIsVotedOnLikeAnyProposal checks rules replica-4 and membership-6: a system proposal has no author,
// outlives a handover, and can be withdrawn only by its module.
func TestSystemProposalIsVotedOnLikeAnyProposal(t *testing.T) {
	yes := func(id module.ProposalID) []Op { return []Op{proposalOp(OpYes, id)} }
	ack := []Op{newDirectOp(rosterName, rosterMessage{op: opAck, occasion: 1}.encode())}
	type outcomes = map[module.ProposalID]Outcome
	tests := []struct {
		name    string
		entries []opsByAuthor // after system proposal 1 and member 1's proposal 2 to the vault
		want    outcomes
	}{
		{"approved", []opsByAuthor{{0: yes(1), 1: yes(1), 2: yes(1)}}, outcomes{1: Approved}},
		{"withdrawn in EndEntry", []opsByAuthor{{0: {vaultOp(vaultWithdraw, "\x01")}}}, outcomes{1: Withdrawn}},
		{"a member withdraws the system proposal", []opsByAuthor{{0: {proposalOp(OpWithdraw, 1)}}}, nil},
		{"the module withdraws a proposal", []opsByAuthor{{0: {vaultOp(vaultWithdraw, "\x02")}}}, nil},
		{
			name: "the member that caused it departs",
			entries: []opsByAuthor{
				{1: {openOp(rosterName, removeProposal(idOf(0)))}},
				{1: yes(3), 2: yes(3), 3: yes(3)}, {1: ack, 2: ack, 3: ack}, {},
			},
			want: outcomes{3: Approved},
		},
	}
	for _, tt := range tests {
		s := newTestState(t)
		first := apply(t, s, opsByAuthor{0: {vaultOp(vaultPropose, "sweep")}, 1: {openOp(vaultName, []byte("own"))}})
		if d := eventsOf[Opened](first)[0]; d.Author != "" || d.Module != vaultName || string(d.Body) != "sweep" {
			t.Fatalf("Opened = %+v, want the vault's system proposal without an author", d)
		}
		got := make(outcomes)
		for _, ended := range eventsOf[Ended](apply(t, s, tt.entries...)) {
			got[ended.ID] = ended.Outcome
		}
		if !maps.Equal(got, tt.want) {
			t.Errorf("%s: outcomes = %v, want %v", tt.name, got, tt.want)
		}
		if got, want := (view{s, vaultName}).IsOpen(1), tt.want[1] == stillOpen; got != want {
			t.Errorf("%s: IsOpen(system proposal) = %t, want %t", tt.name, got, want)
		}
	}
}

// TestEventsDescribeProposal checks rules replica-4 and replica-6: the events and lists include everything the author
// supplied, plus the voters.
func TestEventsDescribeProposal(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()

	options := OpenOptions{Support: CosponsorAndVote, Key: "order 17"}
	ticket := c.must(c.Nodes[1].M.Open(c.Now, vaultName, []byte("body"), options))
	id := c.confirmed(1, ticket).Proposal
	want := Proposal{
		ID:     1,
		Module: vaultName,
		Author: idOf(1),
		Body:   []byte("body"),
		Key:    options.Key,
		Yes:    []module.MemberID{idOf(1)},
	}
	want.Cosponsors = want.Yes
	if got := eventsOf[Opened](c.members[1].events); !reflect.DeepEqual(got, []Opened{{want}}) {
		t.Errorf("Opened = %+v, want %+v", got, want)
	}

	c.vote(id, false, 0)
	c.Run(5 * second)
	want.No = []module.MemberID{idOf(0)}
	if got := c.Nodes[2].M.Proposals(); !reflect.DeepEqual(got, []Proposal{want}) {
		t.Errorf("Proposals() = %+v, want %+v", got, want)
	}

	proposal := module.Motion{Kind: module.Proposal, Body: want.Body, ID: id, Author: want.Author}
	visible := module.OpenProposal{Motion: proposal, Yes: want.Yes, No: want.No, Cosponsors: want.Cosponsors}
	own := c.Nodes[2].M.Local(c.Now, vaultName).Proposals()
	if !reflect.DeepEqual(own, []module.OpenProposal{visible}) {
		t.Errorf("proposals that the vault sees = %+v, want %+v", own, visible)
	}
	if got := c.Nodes[2].M.Local(c.Now, payoutName).Proposals(); got != nil {
		t.Errorf("proposals that another module sees = %+v, want none", got)
	}
	if got, want := c.wantWait(2, WaitVotes).Members, c.founders.Members[2:]; !slices.Equal(got, want) {
		t.Errorf("members that owe a vote = %q, want %q", got, want)
	}

	c.vote(id, true, 2, 3)
	c.waitEnded(id, Approved)
	want.Yes = c.founders.Members[1:]
	events := c.members[0].events
	ended := Ended{Proposal: want, Outcome: Approved}
	at := slices.IndexFunc(events, func(e module.Event) bool { return reflect.DeepEqual(e, ended) })
	if at < 0 {
		t.Fatalf("Ended = %+v, want %+v", eventsOf[Ended](events), want)
	}
	if applied, _ := events[at+1].(Applied); applied.Events != 2 || events[at-1] != (decided{"body", 1}) {
		t.Errorf("events of the last entry = %+v, want the module's, Ended, and Applied with 2", events[at-1:at+2])
	}
}

// TestDeadlineTurnsVotesIntoNo checks rule replica-4: from its deadline on all members vote against a proposal, and
// their operators cannot approve it.
func TestDeadlineTurnsVotesIntoNo(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) { cfg.ProposalLifetime = minute }
	c.startAll()
	options := OpenOptions{Support: CosponsorAndVote}
	id := c.confirmed(0, c.must(c.Nodes[0].M.Open(c.Now, vaultName, nil, options))).Proposal
	c.vote(id, true, 1)
	c.Run(second)
	for _, n := range c.Nodes { // so that the proposal expires on all members simultaneously
		n.M.reviewer.seen[id] = startDate + int64(c.Now)
		n.M.Refresh(c.Now)
	}
	c.Run(minute - 1)
	if got := c.Nodes[0].M.Proposals(); len(got) != 1 || len(got[0].Yes) != 2 {
		t.Fatalf("proposals just before the deadline = %+v, want one with two approvals", got)
	}
	// This yes is still on its way at the deadline. The command that carries it must end with a no.
	c.intercept(2, func() { c.vote(id, true, 2) })
	c.Run(1)
	if _, err := c.Nodes[3].M.Open(c.Now, vaultName, nil, options); !errors.Is(err, ErrExpired) {
		t.Errorf("Open of the same proposal at the deadline = %v, want %v", err, ErrExpired)
	}
	if _, err := c.Nodes[3].M.Vote(c.Now, id, true); !errors.Is(err, ErrExpired) {
		t.Errorf("Vote(yes) at the deadline = %v, want %v", err, ErrExpired)
	}
	c.Run(1)
	want := withContent(c.Nodes[2].M.state, []Op{proposalOp(OpYes, id), proposalOp(OpNo, id)})
	if got := c.Nodes[2].M.seat.pending.Ops; !slices.Equal(got, want) {
		t.Errorf("operations of the late voter = %q, want %q", got, want)
	}
	c.waitEnded(id, Refused)
	wantEvents := []AutoRejected{{id, ErrExpired}}
	if got := eventsOf[AutoRejected](c.members[0].events); !slices.Equal(got, wantEvents) {
		t.Errorf("objections = %v, want %v", got, wantEvents)
	}
	c.waitIdle()
}

// TestLifetimeSurvivesRestarts checks rule replica-4: a proposal expires after a week, although no process runs that
// long.
func TestLifetimeSurvivesRestarts(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) { cfg.ProposalLifetime = 0 }
	c.startAll()
	id := c.open(0, vaultName, nil)
	for range 2 {
		c.Run(3 * 24 * hour)
		for i := range c.members {
			c.start(i)
		}
	}
	c.Run(24*hour - minute)
	if got := c.members[0].ended[id]; got != stillOpen {
		t.Fatalf("outcome a minute before the end of the week = %q, want none", got)
	}
	c.waitEnded(id, Refused)
	c.waitIdle()
	if got := c.keys(0, recordSeen); len(got) > 0 {
		t.Errorf("records of ended proposals = %q, want none", got)
	}
}

// TestWrongClockCastsNoVote checks rules replica-4 and timing-5: a wall clock that is wrong for a while, even from the
// start of the process, neither changes a vote nor shortens the lifetime of a proposal.
func TestWrongClockCastsNoVote(t *testing.T) {
	const jump = int64(8 * 24 * hour)
	c := newCluster(t, 4, 1)
	skew, isConfirmed := -jump, false
	c.configure = func(_ int, cfg *Config) {
		date := cfg.Date
		cfg.ProposalLifetime = 0
		cfg.Date = func() int64 { return date() + skew }
		cfg.ConfirmedDate = func() int64 {
			if !isConfirmed {
				return 0
			}
			return date()
		}
	}
	c.startAll()
	id := c.open(0, vaultName, nil)

	steps := []struct {
		skew        int64
		isConfirmed bool
	}{
		{-jump, false},
		{0, true},
		{jump, false},
		{jump, true},
	}
	for _, step := range steps {
		skew, isConfirmed = step.skew, step.isConfirmed
		for i := range c.members {
			c.start(i)
		}
		c.Run(minute)
		if got := c.Nodes[0].M.Proposals(); len(got) != 1 || len(got[0].No) > 0 {
			t.Fatalf("proposals after %+v = %+v, want one without a no vote", step, got)
		}
	}

	if _, err := c.Nodes[1].M.Vote(c.Now, id, true); !errors.Is(err, ErrExpired) {
		t.Errorf("Vote(yes) while the wall clock is ahead = %v, want %v", err, ErrExpired)
	}
}

// TestForgerySkipsRestOfCommand checks rule replica-3: a command costs at most one failed verification.
func TestForgerySkipsRestOfCommand(t *testing.T) {
	open := func(body string) Op { return openOp(vaultName, []byte(body)) }
	events := apply(t, newTestState(t), opsByAuthor{0: {open("before"), vaultOp(vaultForged, ""), open("after")}})
	if got, want := eventsOf[Skipped](events), []Skipped{{idOf(0), 2, module.ErrForged}}; !slices.Equal(got, want) {
		t.Errorf("Skipped = %v, want %v", got, want)
	}
	if got := eventsOf[Opened](events); len(got) != 1 || string(got[0].Body) != "before" {
		t.Errorf("Opened = %+v, want only the proposal before the forgery", got)
	}
}

// TestObservationStandsUntilNextCommand checks rules replica-5 and replica-7: a vote for an observation outlasts any
// number of other members' commands, ends with the voter's next command, and is cleared by the decision.
func TestObservationStandsUntilNextCommand(t *testing.T) {
	s := newTestState(t)
	blobs := make(blobSet)
	block := update{connect: []toyBlock{{Hash: module.Hash{1}}}}
	hash := blobs.add(encodePayload("chain", codec.Write(block.layout)))
	send := func(author int, observations ...module.Hash) []Observed {
		entry := nextEntry(s, opsByAuthor{author: {newDirectOp("chain", make([]byte, 8))}})
		entry.Commands[0].Observations = observations
		x, err := s.apply(entry, blobs)
		if err != nil {
			t.Fatalf("apply(slot %d): %v", s.slot, err)
		}
		return eventsOf[Observed](x.events)
	}
	early := slices.Concat(send(0, hash), send(1, hash), send(1), send(2, hash), send(3), send(3), send(3))
	if len(early) > 0 {
		t.Fatalf("decisions with two standing votes = %v, want none", early)
	}
	if got, want := send(1, hash), []Observed{{Observation: hash}}; !slices.Equal(got, want) {
		t.Errorf("decisions with three standing votes = %v, want %v", got, want)
	}
	if got := send(3, hash); len(got) > 0 {
		t.Errorf("decisions after a late vote = %v, want none", got)
	}
}

// A decideHook replaces a module's Decide method.
type decideHook struct {
	module.Module
	decide func(module.Env, module.Motion)
}

func (h decideHook) Decide(env module.Env, motion module.Motion) error {
	h.decide(env, motion)
	return nil
}

// TestTwoDecisionsInOneEntry checks rule replica-4: each has its own voters, and the second sees that the first has
// ended.
func TestTwoDecisionsInOneEntry(t *testing.T) {
	type call struct {
		voters      []module.MemberID
		isFirstOpen bool
	}
	var got []call
	s := newTestState(t)
	s.installed[vaultName] = decideHook{s.installed[vaultName], func(env module.Env, motion module.Motion) {
		got = append(got, call{motion.Voters, env.IsOpen(1)})
	}}
	vote := func(first, second OpKind) []Op { return []Op{proposalOp(first, 1), proposalOp(second, 2)} }

	apply(t, s,
		opsByAuthor{0: {openOp(vaultName, []byte("first")), openOp(vaultName, []byte("second"))}},
		opsByAuthor{0: vote(OpYes, OpNo), 1: vote(OpYes, OpYes), 2: vote(OpYes, OpYes), 3: vote(OpNo, OpYes)},
	)

	want := []call{{s.committee.Members[:3], true}, {s.committee.Members[1:], false}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("calls to Decide = %+v, want %+v", got, want)
	}
}

// TestModuleCannotWithdrawAnotherModulesSystemProposal checks rule replica-4.
func TestModuleCannotWithdrawAnotherModulesSystemProposal(t *testing.T) {
	s := newTestState(t)
	s.installed[payoutName] = decideHook{s.installed[payoutName], func(env module.Env, _ module.Motion) {
		env.Withdraw(1)
	}}
	approve := openOps(payoutName, newList(t, "rent", 1, 100), OpenOptions{Support: CosponsorAndVote})

	events := apply(t, s, opsByAuthor{0: {vaultOp(vaultPropose, "sweep")}, 1: approve, 2: approve, 3: approve})

	if got := eventsOf[Ended](events); len(got) != 1 || got[0].Module != payoutName {
		t.Errorf("ended proposals = %+v, want only the payout", got)
	}
}

// TestUnroutableObservationDoesNotHaltTheLog checks rules replica-3 and replica-5.
func TestUnroutableObservationDoesNotHaltTheLog(t *testing.T) {
	s := newTestState(t)
	blobs := make(blobSet)
	hash := blobs.add(encodePayload("unknown", nil))
	entry := nextEntry(s, opsByAuthor{0: nil, 1: nil, 2: nil})
	for i := range entry.Commands {
		entry.Commands[i].Observations = []module.Hash{hash}
	}

	x, err := s.apply(entry, blobs)
	if err != nil {
		t.Fatalf("apply: %v", err)
	}
	if got := eventsOf[Observed](x.events); len(got) != 1 || !errors.Is(got[0].Err, ErrUnknownModule) {
		t.Errorf("Observed = %v, want one with error %q", got, ErrUnknownModule)
	}
}

// TestApprovalOnlyCountsForTheSameContent checks rule replica-4. After a rollback, a faulty leader opens its own
// proposal under the number of a lost one, and replays the approvals that honest members signed for that.
func TestApprovalOnlyCountsForTheSameContent(t *testing.T) {
	rent := newList(t, "rent", 1, 5*autoLimit)
	large := filler("large", chunkSize+5)
	changedAt := func(i int) []byte {
		changed := slices.Clone(large)
		changed[i]++
		return changed
	}
	open := func(name string, body []byte) []Op { return openOps(name, body, OpenOptions{}) }
	tests := map[string]struct {
		lost, replacement []Op
		wantApprovals     int
	}{
		"same proposal":        {open(vaultName, rent), open(vaultName, rent), 1},
		"other body":           {open(vaultName, nil), open(vaultName, rent), 0},
		"other module":         {open(vaultName, rent), open(payoutName, rent), 0},
		"other first chunk":    {open(vaultName, large), open(vaultName, changedAt(0)), 0},
		"other last chunk":     {open(vaultName, large), open(vaultName, changedAt(chunkSize)), 0},
		"lost system proposal": {[]Op{vaultOp(vaultPropose, "sweep")}, open(vaultName, rent), 0},
	}

	for name, tt := range tests {
		lost, kept := newTestState(t), newTestState(t)
		apply(t, lost, opsByAuthor{3: tt.lost})
		approval := nextEntry(lost, opsByAuthor{0: {proposalOp(OpYes, 1), proposalOp(OpCosponsor, 1)}}).Commands[0]

		apply(t, kept, opsByAuthor{3: tt.replacement}, opsByAuthor{0: approval.Ops})

		got := kept.proposals.find(1).export(kept.committee)
		if len(got.Yes) != tt.wantApprovals || len(got.Cosponsors) != tt.wantApprovals {
			t.Errorf("%s: yes = %q, cosponsors = %q; want %d of each", name, got.Yes, got.Cosponsors, tt.wantApprovals)
		}
	}
}

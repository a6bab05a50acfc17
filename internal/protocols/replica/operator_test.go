package replica

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/internal/sim/drivetest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestOperatorLearnsWhyAnOpWasSkipped checks rule replica-6: each ticket reports what the log did with the operation.
func TestOperatorLearnsWhyAnOpWasSkipped(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	r := c.Nodes[0].M
	open := func(body, key string) Ticket {
		return c.must(r.Open(c.Now, vaultName, []byte(body), OpenOptions{Key: key}))
	}
	c.confirmed(0, open("first", "key"))
	tests := []struct {
		name   string
		ticket Ticket
		id     module.ProposalID
		err    error
	}{
		{"the same again", open("first", "key"), 1, ErrAlreadyOpen},
		{"other content with the same key", open("second", "key"), 1, ErrKeyInUse},
		{"the same content with another key", open("first", "other"), 2, nil},
		{"refused direct operation", c.must(r.Submit(c.Now, vaultName, []byte("?"))), 0, errVault},
		{"vote", c.must(r.Vote(c.Now, 1, true)), 1, nil},
		{"withdrawal", c.must(r.Withdraw(c.Now, 1)), 1, nil},
		{"vote after the end", c.must(r.Vote(c.Now, 1, false)), 1, ErrNotOpen},
	}
	for _, tt := range tests {
		if got := c.confirmed(0, tt.ticket); got.Proposal != tt.id || !errors.Is(got.Err, tt.err) {
			t.Errorf("%s: result = proposal %d, %v, want %d, %v", tt.name, got.Proposal, got.Err, tt.id, tt.err)
		}
	}
}

// TestOperatorCallsRefuseWhatCannotSucceed checks rule replica-6: an operation that doesn't get a ticket is never sent.
func TestOperatorCallsRefuseWhatCannotSucceed(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	outsider := c.Nodes[c.addPendingMember(0)].M
	others := c.open(1, vaultName, nil)
	c.waitIdle()
	r := c.Nodes[0].M
	errOf := func(_ Ticket, err error) error { return err }
	open := func(name string, body []byte, o OpenOptions) error { return errOf(r.Open(c.Now, name, body, o)) }
	tests := []struct {
		name      string
		got, want error
	}{
		{"unknown module", open("bonds", nil, OpenOptions{}), ErrUnknownModule},
		{"refused by Check", open(vaultName, []byte(badProposal), OpenOptions{}), errVault},
		{"panic in Check", open(vaultName, []byte(panicProposal), OpenOptions{}), ErrPanic},
		{"large proposal", open(vaultName, make([]byte, MaxOpenBytes+1), OpenOptions{}), ErrTooLarge},
		{"long key", open(vaultName, nil, OpenOptions{Key: strings.Repeat("k", MaxKeySize+1)}), ErrTooLarge},
		{"large direct operation", errOf(r.Submit(c.Now, vaultName, make([]byte, MaxDirectOpSize+1))), ErrTooLarge},
		{"long name", errOf(r.Submit(c.Now, strings.Repeat("n", 300), nil)), ErrUnknownModule},
		{"vote on an unknown proposal", errOf(r.Vote(c.Now, others+1, true)), ErrNotOpen},
		{"withdrawal of an unknown proposal", errOf(r.Withdraw(c.Now, others+1)), ErrNotOpen},
		{"too many bytes", errOf((&operator{size: maxQueuedBytes}).add(Call{}, []Op{{Body: "x"}})), ErrBusy},
		{"withdrawal of another's proposal", errOf(r.Withdraw(c.Now, others)), ErrNotAuthor},
		{"outsider's proposal", errOf(outsider.Open(c.Now, vaultName, nil, OpenOptions{})), ErrNotMember},
		{"outsider's vote", errOf(outsider.Vote(c.Now, others, true)), ErrNotMember},
		{"outsider's direct operation", errOf(outsider.Submit(c.Now, vaultName, nil)), ErrNotMember},
	}
	for _, tt := range tests {
		if !errors.Is(tt.got, tt.want) {
			t.Errorf("%s: error = %v, want %v", tt.name, tt.got, tt.want)
		}
	}
	before := len(c.states)
	c.waitIdle()
	if got := len(c.states) - before; got != 0 {
		t.Errorf("entries after the refused calls = %d, want 0", got)
	}

	for range maxQueuedOps {
		c.must(r.Vote(c.Now, others, true))
	}
	if _, err := r.Vote(c.Now, others, true); !errors.Is(err, ErrBusy) {
		t.Errorf("Vote() with a full queue = %v, want %v", err, ErrBusy)
	}
}

// TestOperatorsLastVoteCounts checks rule replica-6: operations enter the log in order, even if an earlier command from
// the same process carried only some of them.
func TestOperatorsLastVoteCounts(t *testing.T) {
	for seed := range seeds(5) {
		c := newCluster(t, 4, seed)
		c.startAll()
		id := c.open(0, vaultName, nil)
		var last Ticket
		for _, yes := range []bool{true, false, true, false, true} {
			last = c.must(c.Nodes[0].M.Vote(c.Now, id, yes))
			c.Run(protocols.Time(c.Rand.IntN(200)))
		}
		c.confirmed(0, last)
		approvals, results := len(c.Nodes[0].M.Proposals()[0].Yes), len(c.members[0].tickets)
		if approvals != 1 || results != int(last) {
			t.Errorf("seed %d: %d approvals and %d results, want 1 and %d", seed, approvals, results, last)
		}
	}
}

// TestDepartureEndsPendingOps checks rules replica-6 and membership-7: an operation that misses the old committee's
// last entry is reported as lost, and the departed member reports what it's waiting for.
func TestDepartureEndsPendingOps(t *testing.T) {
	const leaver = 4
	c := newCluster(t, 5, 1)
	c.startAll()
	c.leave(leaver)
	r := c.Nodes[leaver].M
	c.Until(timeLimit, r.state.isClosing)
	c.wantWait(leaver, WaitClosing)
	ticket := c.submit(leaver, vaultName, nil)
	if got := c.confirmed(leaver, ticket).Err; !errors.Is(got, ErrNotMember) {
		t.Errorf("result of the operation = %v, want %v", got, ErrNotMember)
	}
	c.wantWait(leaver, WaitRelease)
	c.waitIdle()
	if got := len(eventsOf[Released](c.members[leaver].events)); got != 1 {
		t.Errorf("Released events = %d, want 1", got)
	}
}

// TestIdleMemberSendsCommandEverySixHours checks rule replica-6: the log shows that a member is alive even if it has
// nothing to submit.
func TestIdleMemberSendsCommandEverySixHours(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) { cfg.Heartbeat = 0 }
	for i := range c.members {
		c.start(i)
	}
	r := c.Nodes[0].M
	if got := r.Local(c.Now, vaultName).LastCommand(); got != protocols.Never {
		t.Errorf("LastCommand() at the start = %d, want never", got)
	}
	c.Run(minute)
	before := slices.Clone(r.state.seqs)
	c.Run(24 * hour)
	for i, seq := range r.state.seqs {
		if got := seq - before[i]; got != 4 {
			t.Errorf("commands of member %d in a day = %d, want 4", i, got)
		}
	}
	if got := c.Now - r.Local(c.Now, vaultName).LastCommand(); got > minute {
		t.Errorf("time since LastCommand() = %d ms, want at most a minute", got)
	}
}

// TestRefusedDirectOpIsRetriedWithBackoff checks rules replica-6 and replica-10: a direct operation that the log always
// refuses is reported, and doesn't keep the log busy or block other direct operations.
func TestRefusedDirectOpIsRetriedWithBackoff(t *testing.T) {
	for _, directOp := range []string{"?", vaultForged} {
		c := newCluster(t, 4, 1)
		c.startAll()
		m := c.members[0]
		m.vaultReactor.desired = func() (directOps, observations [][]byte) {
			if len(m.vault.blobs) > 0 {
				return [][]byte{[]byte(directOp)}, nil
			}
			return [][]byte{[]byte(directOp), []byte(vaultPut)}, nil
		}
		c.Nodes[0].M.Refresh(c.Now)
		before := len(c.states)
		c.Run(hour)
		if got := len(c.states) - before; got < 10 || got > 20 || len(m.vault.blobs) != 1 {
			t.Errorf("%q: %d entries in an hour and %d blobs, want 10 to 20 and 1", directOp, got, len(m.vault.blobs))
		}
		if got := eventsOf[Failed](m.events); len(got) != 1 {
			t.Errorf("%q: Failed events = %v, want one", directOp, got)
		}
		c.wantWait(0, WaitProblem)

		m.vaultReactor.desired = nil
		c.Nodes[0].M.Refresh(c.Now)
		c.waitIdle()
		if got := c.reasons(0); len(got) > 0 || len(c.Nodes[0].M.reactors.refused) > 0 {
			t.Errorf("%q: waits once it is no longer desired = %q, want none", directOp, got)
		}
	}
}

// TestFaultyReactorHarmsOnlyItsOwnModule checks rule replica-10: a reactor that panics or exceeds a limit is reported,
// and its member carries on with everything else.
func TestFaultyReactorHarmsOnlyItsOwnModule(t *testing.T) {
	type lists = [][]byte
	desiring := func(directOps, observations lists) vaultReactor {
		return vaultReactor{desired: func() (_, _ lists) { return directOps, observations }}
	}
	tests := []struct {
		name    string
		reactor vaultReactor
		want    error
	}{
		{"panic in Desired", vaultReactor{desired: func() (_, _ lists) { panic("bug") }}, ErrPanic},
		{"panic in Review", vaultReactor{review: func(module.Motion) error { panic("bug") }}, ErrPanic},
		{"panic in Check", desiring(nil, lists{[]byte(panicProposal)}), ErrPanic},
		{"large direct operation", desiring(lists{make([]byte, MaxDirectOpSize+1)}, nil), ErrTooLarge},
		{"large observation", desiring(nil, lists{make([]byte, module.MaxBlobSize+1)}), ErrTooLarge},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, 4, 1)
			c.startAll()
			c.stop(3) // Every decision now needs member 0.
			*c.members[0].vaultReactor = tt.reactor

			id := c.open(1, vaultName, nil)
			c.pay(1, "rent", 100)
			c.waitPaid("rent")

			if got := eventsOf[Failed](c.members[0].events); len(got) != 1 || !errors.Is(got[0].Err, tt.want) {
				t.Errorf("Failed events = %v, want one with %v", got, tt.want)
			}
			c.wantWait(0, WaitProblem)

			c.vote(id, true, 0, 1, 2)
			c.waitEnded(id, Approved)
		})
	}
}

// TestPanicInCheckIsRefusal checks rule replica-10: a member cannot halt the log with a proposal that makes Check
// panic.
func TestPanicInCheckIsRefusal(t *testing.T) {
	events := apply(t, newTestState(t), opsByAuthor{0: {openOp(vaultName, []byte(panicProposal))}})
	if got := eventsOf[Skipped](events); len(got) != 1 || !errors.Is(got[0].Err, ErrPanic) {
		t.Errorf("Skipped = %v, want one with %v", got, ErrPanic)
	}
}

// TestStatusExplainsStalledLog checks rule replica-10: a member says why its command is not in the log, and why it does
// not vote.
func TestStatusExplainsStalledLog(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	s := c.status(0)
	if s.Slot != uint64(len(c.states)) {
		t.Errorf("slot when idle = %d, want %d", s.Slot, len(c.states))
	}
	if s.NotVoting != nil {
		t.Errorf("NotVoting when idle = %v, want nil", s.NotVoting)
	}
	if len(s.Waits) > 0 {
		t.Errorf("waits when idle = %v, want none", s.Waits)
	}
	if !c.founders.Has(s.Leader) {
		t.Errorf("leader when idle = %q, want a founder", s.Leader)
	}

	c.stop(2)
	c.stop(3)
	c.start(0)
	c.Run(minute)
	if got, want := c.wantWait(0, WaitQuorum).Members, c.founders.Members[2:]; !slices.Equal(got, want) {
		t.Errorf("members that the quorum waits for = %q, want %q", got, want)
	}
	c.wantWait(0, WaitCommand)
	c.wantWait(0, WaitVoting)
	if got := c.status(0).NotVoting; !errors.Is(got, consensus.ErrAwaitingPeers) {
		t.Errorf("NotVoting = %v, want %v", got, consensus.ErrAwaitingPeers)
	}

	c.start(2)
	c.waitIdle()
	if got := c.reasons(0); len(got) > 0 {
		t.Errorf("waits with a quorum = %q, want none", got)
	}
}

// TestForceVotingLetsRestoredMemberVote checks rule membership-6: a restored member abstains across restarts until its
// command is applied. If the log cannot move without it, its operator can force it to vote.
func TestForceVotingLetsRestoredMemberVote(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	c.stop(3)
	c.restore(0, maps.Clone(c.Nodes[0].Disk))
	c.start(0)
	c.Run(minute)
	if got := c.status(0).NotVoting; !errors.Is(got, consensus.ErrRestored) {
		t.Fatalf("NotVoting = %v, want %v", got, consensus.ErrRestored)
	}
	effects, err := c.Nodes[0].M.ForceVoting(c.Now)
	if err != nil {
		t.Fatalf("ForceVoting: %v", err)
	}
	c.Do(0, effects)
	c.pay(0, "rent", 100)
	c.waitPaid("rent")
	if got := c.keys(0, restoredKey); len(got) > 0 {
		t.Errorf("records after the member's command = %q, want none", got)
	}
}

// TestGuestCannotUseUpMembersBudgets checks rules replica-3 and replica-8: even if a guest sends a constant stream of
// direct operations, each member keeps enough budget for a large command, and other guests get their turn.
func TestGuestCannotUseUpMembersBudgets(t *testing.T) {
	level.Need(t, level.CI)
	c := newCluster(t, 4, 1)
	c.startAll()
	noisy := c.addNode()
	quiet := c.addPendingMember(0)
	c.change(admitProposal(idOf(noisy), ""), 0, 1, 2)
	c.change(admitProposal(idOf(quiet), ""), 0, 1, 2)

	var flood func()
	flood = func() {
		g := guestOp{guest: idOf(noisy), payload: encodePayload(rosterName, fmt.Append(nil, c.Now))}
		g.signature = signature(drivetest.Sign(g.guest, g.preimage(c.founders.ID)))
		for i := range 4 {
			c.Carry(noisy, i, encode(message{kind: msgRelay, body: codec.Write(g.layout)}))
		}
		c.After(200, -1, flood)
	}
	flood()
	before := len(c.states)
	c.Run(90 * second)

	if got := len(c.states) - before; got < 90 {
		t.Fatalf("entries during the flood = %d, want at least 90", got)
	}
	for i := range 4 {
		if got, want := c.Nodes[i].M.mempool[i].budget.Left(c.Now), int64(MaxCommandSize); got < want {
			t.Errorf("budget of member %d = %d bytes, want at least %d", i, got, want)
		}
	}

	start := c.Now
	ticket := c.leave(quiet)
	if err := c.confirmed(quiet, ticket).Err; err != nil {
		t.Errorf("the other guest's direct operation ended with %v, want nil", err)
	}
	if took := c.Now - start; took > 3*second {
		t.Errorf("the other guest's direct operation took %d ms, want at most 3 s", took)
	}
}

// TestLeaderGathersObservations checks rule replica-8: observations wait for the delay unless they decide something.
func TestLeaderGathersObservations(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.configure = func(_ int, cfg *Config) { cfg.ObservationDelay = 0 }
	c.startAll()
	before := len(c.states)
	for i := range 2 {
		c.showBlocks(i, "main", 1)
		c.Run(2 * second)
	}
	c.showBlocks(2, "main", 1)
	if took, entries := c.waitHeight(2), len(c.states)-before; took > second || entries != 1 {
		t.Errorf("the block took %d ms after the last vote and %d entries, want at most 1 s and 1", took, entries)
	}
	c.waitIdle()
	before = len(c.states)
	c.showBlocks(0, "main", 1)
	c.Run(6 * second)
	if got := len(c.states) - before; got != 1 {
		t.Errorf("entries 6 s after a lone observation = %d, want 1", got)
	}
}

// TestLeaderGathersVotes checks rule replica-8: votes wait for a short delay unless they end a proposal.
func TestLeaderGathersVotes(t *testing.T) {
	tests := []struct {
		name   string
		yes    bool
		voters []int
		want   Outcome
	}{
		{"yes", true, []int{0, 1, 2}, Approved},
		{"no", false, []int{0, 1}, Refused},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, 4, 1)
			c.Delay = func(int, int) protocols.Time { return 1 }
			c.startAll()
			id := c.open(0, vaultName, nil)
			c.waitIdle()

			before := len(c.states)
			start := c.Now
			for _, voter := range tt.voters {
				c.Run(20)
				c.vote(id, tt.yes, voter)
			}
			c.waitEnded(id, tt.want)
			if took := c.Now - start; took >= voteDelay {
				t.Errorf("the votes took %d ms, want less than %d ms", took, voteDelay)
			}
			if entries := len(c.states) - before; entries != 1 {
				t.Errorf("the votes took %d entries, want 1", entries)
			}

			id = c.open(0, vaultName, nil)
			c.waitIdle()
			before = len(c.states)
			c.vote(id, tt.yes, 0)
			c.Run(voteDelay + 20)
			if got := len(c.states) - before; got != 1 {
				t.Errorf("entries soon after the delay of a lone vote = %d, want 1", got)
			}
		})
	}
}

// TestBadMessagesAreFaults checks rule replica-2: a command that no entry could contain is its sender's fault, and does
// not reach the mempool.
func TestBadMessagesAreFaults(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	r := c.Nodes[0].M
	command := func(cmd Command) []byte { return encode(r.seat.message(msgCommand, codec.Write(cmd.layout))) }
	altered := c.forge(1, nil)
	altered.Nonce++
	others := guestOp{guest: idOf(2)}
	othersRelay := message{kind: msgRelay, body: codec.Write(others.layout)}

	tests := []struct {
		name string
		from int
		data []byte
		want string
	}{
		{"empty", 1, nil, FaultBadMessage},
		{"unknown kind", 1, encode(message{kind: 99}), FaultBadMessage},
		{"notice about nobody", 1, encode(r.seat.message(msgHold, []byte{0: 200, 32: 0})), FaultBadMessage},
		{"malformed notice", 1, encode(r.seat.message(msgHold, nil)), FaultBadMessage},
		{"malformed entries", 1, encode(message{kind: msgEntries, body: []byte{0xff}}), FaultBadMessage},
		{"malformed command", 1, encode(r.seat.message(msgCommand, nil)), FaultBadMessage},
		{"altered command", 1, command(altered), FaultBadCommand},
		{"large command", 1, command(c.forge(1, nil, Op{Body: strings.Repeat("x", MaxCommandSize)})), FaultBadCommand},
		{"command from an outsider", 9, command(c.forge(1, nil)), consensus.FaultNotMember},
		{"another guest's direct operation", 1, encode(othersRelay), FaultBadMessage},
	}
	for _, tt := range tests {
		got := r.Step(c.Now, idOf(tt.from), tt.data).Faults
		if len(got) != 1 || got[0].Kind != tt.want || got[0].Culprit != idOf(tt.from) {
			t.Errorf("%s: faults = %v, want %s of the sender", tt.name, got, tt.want)
		}
	}

	if got := r.mempool.batch(c.Now); len(got) > 0 {
		t.Errorf("commands in the mempool = %d, want 0", len(got))
	}
}

// TestPendingListsEachCallOnce checks rule replica-6: every kind of call is listed until it's in the log.
func TestPendingListsEachCallOnce(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.startAll()
	id := c.open(0, vaultName, []byte("open"))
	r := c.Nodes[0].M
	want := []Call{
		{Kind: OpOpen, Body: []byte("first")},
		{Kind: OpOpen, Body: []byte("second")},
		{Kind: OpDirect, Body: []byte("?")},
		{Kind: OpCosponsor, Proposal: id, Body: []byte("open")},
		{Kind: OpYes, Proposal: id, Body: []byte("open")},
		{Kind: OpNo, Proposal: id, Body: []byte("open")},
		{Kind: OpWithdraw, Proposal: id, Body: []byte("open")},
	}

	new(opener).queue(&r.operator, openOp(vaultName, []byte("automatic")))
	var last Ticket
	for _, key := range []string{"call", "retry"} {
		c.must(r.Open(c.Now, vaultName, []byte("first"), OpenOptions{Key: key}))
		c.must(r.Open(c.Now, vaultName, []byte("second"), OpenOptions{}))
		c.must(r.Submit(c.Now, vaultName, []byte("?")))
		c.must(r.Cosponsor(c.Now, id, Cosponsor))
		c.must(r.Cosponsor(c.Now, id, CosponsorAndVote))
		c.must(r.Vote(c.Now, id, false))
		last = c.must(r.Withdraw(c.Now, id))
	}

	isSame := func(a, b Call) bool {
		return a.Kind == b.Kind && a.Proposal == b.Proposal && string(a.Body) == string(b.Body)
	}
	if got := r.Pending(); !slices.EqualFunc(got, want, isSame) {
		t.Errorf("Pending() = %+v, want %+v", got, want)
	}
	c.confirmed(0, last)
	if got := r.Pending(); len(got) > 0 {
		t.Errorf("Pending() = %+v after the last call was confirmed, want none", got)
	}
}

// TestRecalledCallDoesNotRepeatTheOthers checks rule replica-6. The log may apply a command that was signed before the
// recall, and the calls after the recalled one must then be confirmed instead of sent again.
func TestRecalledCallDoesNotRepeatTheOthers(t *testing.T) {
	var o operator
	var signed []Op
	for _, body := range []string{"before", "recalled", "after"} {
		op := newDirectOp(vaultName, []byte(body))
		signed = append(signed, op)
		if _, err := o.add(newCall(OpDirect, vaultName, []byte(body)), []Op{op}); err != nil {
			t.Fatal(err)
		}
	}
	r := &Replica{operator: o}

	out := r.Recall(func(c Call) bool { return string(c.Body) == "recalled" })
	r.operator.confirm(signed, []receipt{{}, {}, {err: errVault}}, &out)

	want := []module.Event{
		Confirmed{Ticket: 2, Err: ErrResultUnknown},
		Confirmed{Ticket: 1},
		Confirmed{Ticket: 3, Err: errVault},
	}
	if !slices.Equal(out.Out, want) {
		t.Errorf("events = %v, want %v", out.Out, want)
	}
	if left := r.Pending(); len(left) > 0 {
		t.Errorf("pending = %v, want nothing", left)
	}
}

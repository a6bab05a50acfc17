package consensus

import (
	"slices"
	"strconv"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// TestSplitLocks checks rules consensus-3, consensus-5 and consensus-9 in random runs where honest members are locked
// on different entries. No two entries may get a quorum of precommits, and the honest members must decide on their own
// once the network recovers.
func TestSplitLocks(t *testing.T) {
	const few = 10
	var runs, splits, unlocks int
	for seed := range level.Seeds(level.Pick(few, 50, 1000)) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			s := newSplitter(t, seed)
			s.run()
			s.wantOneEntryInEachSlot()
			s.wantAllApplied()

			runs++
			splits += s.splits
			unlocks += s.unlocks
		})
	}
	t.Logf("%d rounds ended with split locks, and %d prevotes were against a lock", splits, unlocks)
	if runs >= few && min(splits, unlocks) == 0 {
		t.Error("the adversary is too weak, want some of both")
	}
}

// A splitter controls the network and f members, which have no machines. It keeps a slot open for many
// rounds, shows each round's prevotes to only some members, and hides their locks from later leaders.
type splitter struct {
	*world
	faulty  []int
	slot    uint64
	delayed []delayedMessage
	entries []*entry       // proposed in this slot
	voters  map[vote][]int // the honest members that have sent a vote; the key has no signature

	splits, unlocks int
}

type delayedMessage struct {
	from, to int
	*message
}

func newSplitter(t *testing.T, seed uint64) *splitter {
	n := []int{7, 4, 4, 5, 4}[seed%5]
	s := &splitter{world: newWorld(t, seed, n), voters: make(map[vote][]int)}
	s.maxDelay = 1
	s.onFault = s.wantGuilty
	s.faulty = s.Rand.Perm(n)[:protocols.MaxFaulty(n)]
	for _, i := range s.faulty {
		s.nodes[i].byzantine = func(int, []byte) {}
	}
	return s
}

func (s *splitter) isFaulty(i int) bool { return slices.Contains(s.faulty, i) }

func (s *splitter) run() {
	for _, n := range s.nodes {
		if !s.isFaulty(n.i) {
			s.restart(n)
		}
	}

	for slot := range uint64(4) {
		s.slot = slot
		s.filter = s.intercept
		s.delayed = nil
		s.entries = nil
		s.decide(1, 10)
		for range 10 {
			s.playRound()
		}

		s.filter = nil
		for i, a := range s.honest() {
			for _, b := range s.honest()[:i] {
				s.connect(a, b)
			}
		}
		s.Run(10 * maxTimeout)
	}
}

func (s *splitter) restart(n *node) {
	n.stop()
	n.start()
	for _, i := range s.faulty {
		n.do(n.M.PeerUp(s.Now, name(i)))
	}
	s.Run(10)
}

// intercept only lets status messages through. It drops precommits so that nobody learns of a decision.
func (s *splitter) intercept(from, to int, msg *message) bool {
	v := vote{kind: msg.kind, slot: msg.slot, round: msg.round, hash: msg.hash}
	isVote := v.kind <= kindPrecommit
	if isVote && !slices.Contains(s.voters[v], from) {
		s.voters[v] = append(s.voters[v], from)
		if lock := s.nodes[from].M.own().precommit; lock.exists() && lock.hash != v.hash {
			s.unlocks++
		}
		if msg.entry != nil {
			s.entries = append(s.entries, msg.entry)
		}
	}

	if !s.isFaulty(to) && (msg.kind == kindPrevote || msg.kind == kindRoundChange) {
		s.delayed = append(s.delayed, delayedMessage{from: from, to: to, message: msg})
	}
	return msg.kind == kindStatus
}

// release delivers some of the delayed messages.
func (s *splitter) release(choose func(delayedMessage) bool) {
	s.delayed = slices.DeleteFunc(s.delayed, func(d delayedMessage) bool {
		isChosen := choose(d)
		if isChosen {
			s.carry(d.from, d.to, d.encode())
		}
		return isChosen
	})
	s.Run(3)
}

func (s *splitter) oneIn(n int) bool { return s.Rand.IntN(n) == 0 }

// playRound plays the latest round that an honest member has asked for, until it times out.
func (s *splitter) playRound() {
	honest := s.honest()
	round := slices.Max(xslices.Map(honest, func(n *node) uint32 { return n.M.own().roundChange }))
	leader := honest[0].M.leader(s.slot, round)
	s.enter(round, leader)

	for range 2 { // A faulty leader proposes twice, in case a restart has made a member forget its vote.
		x := s.chooseEntry(round)
		if s.isFaulty(leader) {
			for _, n := range honest {
				msg := proposal(leader, s.slot, round, x)
				s.delayed = append(s.delayed, delayedMessage{from: leader, to: n.i, message: msg})
			}
		}
		s.release(func(d delayedMessage) bool { return d.kind == kindPrevote && d.entry != nil && !s.oneIn(4) })
		if s.oneIn(4) {
			s.restart(honest[s.Rand.IntN(len(honest))])
		}
	}

	locks := make(map[hash]bool)
	for _, n := range honest {
		if s.oneIn(3) {
			s.showPrevotes(n)
		}
		if lock := n.M.own().precommit; lock.exists() {
			locks[lock.hash] = true
		}
	}
	if len(locks) > 1 {
		s.splits++
	}
	s.Run(maxTimeout)
}

// enter brings most members into a round, and waits for an honest leader's proposal.
func (s *splitter) enter(round uint32, leader int) {
	for _, n := range s.honest() {
		for _, i := range s.faulty {
			msg := roundChange(s.slot, round, nil)
			if n.i == leader && s.oneIn(4) {
				msg.entry = s.chooseCertificate(round)
			}
			s.carry(i, n.i, msg.encode())
		}
	}

	for range 2 {
		s.release(func(d delayedMessage) bool { return d.kind == kindRoundChange && (d.entry == nil || s.oneIn(8)) })
	}
	for _, n := range s.honest() {
		if s.oneIn(4) {
			s.showPrevotes(n) // too late
		}
	}
	if m := s.nodes[leader].M; m != nil {
		s.Run(m.timeout() / 4)
	}
}

// showPrevotes gives a member the delayed prevotes, and the faulty members' support for its own prevote.
func (s *splitter) showPrevotes(n *node) {
	if v := n.M.own().prevote; v.exists() {
		for _, i := range s.faulty {
			s.carry(i, n.i, voteMessage(i, kindPrevote, s.slot, v.round, &entry{hash: v.hash}).encode())
		}
	}
	s.release(func(d delayedMessage) bool { return d.kind == kindPrevote && d.to == n.i })
}

// chooseEntry returns a faulty leader's proposal: a certified, a new or an invalid entry.
func (s *splitter) chooseEntry(round uint32) *entry {
	if x := s.chooseCertificate(round); x != nil && !s.oneIn(3) {
		return x
	}
	if s.oneIn(8) {
		return (&state{checksum: 1}).entry(0, s.commands[s.slot])
	}
	x := s.honest()[0].state.entry(s.Rand.Uint32(), s.commands[s.slot])
	s.entries = append(s.entries, x)
	return x
}

// chooseCertificate returns any prevote certificate of an earlier round, or nil. Sometimes it falsifies the round.
func (s *splitter) chooseCertificate(before uint32) *entry {
	quorum := protocols.Threshold(len(s.nodes))
	for _, round := range s.Rand.Perm(int(before)) {
		for _, x := range s.entries {
			voters := s.voters[vote{kind: kindPrevote, slot: s.slot, round: uint32(round), hash: x.hash}]
			if len(s.faulty)+len(voters) < quorum {
				continue
			}
			signers := slices.Sorted(slices.Values(slices.Concat(s.faulty, voters)))
			x = withCertificate(x, kindPrevote, s.slot, uint32(round), signers[:quorum]...)
			if s.oneIn(8) {
				x.round = before - 1
			}
			return x
		}
	}
	return nil
}

// wantOneEntryInEachSlot fails the test if the faulty members can prove a decision that differs from the honest one.
func (s *splitter) wantOneEntryInEachSlot() {
	for v, voters := range s.voters {
		hasQuorum := len(s.faulty)+len(voters) >= protocols.Threshold(len(s.nodes))
		if v.kind == kindPrecommit && hasQuorum && v.hash != hashEntry(s.decided[v.slot]) {
			s.Errorf("slot %d has a precommit certificate for another entry, from round %d", v.slot, v.round)
		}
	}
}

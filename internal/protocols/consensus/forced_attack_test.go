package consensus

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/protocols"
)

// TestForcedMemberUnderRandomAttack checks rule consensus-11. Besides their ambush, the Byzantine members keep sending
// forged, replayed and incomplete locks, votes and decisions. Honest messages are on time.
func TestForcedMemberUnderRandomAttack(t *testing.T) {
	for seed := range level.Seeds(level.Pick(400, 1000, 5000)) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			n := []int{4, 4, 4, 5, 6, 7}[seed%6]
			r := rand.New(rand.NewPCG(seed, 1))
			a := newAmbush(t, n)
			f := a.victim.i
			a.onFault = func(by *node, fault protocols.Fault) {
				if a.Index(fault.Culprit) >= f {
					t.Errorf("%s blames an honest member: %+v", by.ID, fault)
				}
			}

			var seen []vote // honest members' votes
			var attack func()
			isSeen := map[vote]bool{}
			ambush := a.filter
			a.filter = func(from, to int, msg *message) bool {
				if !isSeen[msg.vote] && msg.kind <= kindPrecommit {
					isSeen[msg.vote] = true
					seen = append(seen, msg.vote)
				}
				if r.IntN(4) == 0 {
					attack()
				}
				return ambush(from, to, msg)
			}

			var quorum []int
			for i := range protocols.Threshold(n) {
				quorum = append(quorum, i)
			}
			hidden := newEntry(a.decided[0])
			badLock := withCertificate(hidden, kindPrevote, 0, 0, quorum...)
			badLock.sigs[0] ^= 1
			rivals := []*entry{new(state).entry(99, 1), new(state).largeEntry(97, 1)}
			attack = func() {
				from, to := r.IntN(f), a.nodes[f+r.IntN(n-f)]
				if to.M == nil || to.M.slot > 0 {
					return
				}
				round := max(to.M.round+uint32(r.IntN(3+int(seed/6%4/3)*2*n)), 2) - 2
				x := rivals[r.IntN(2)]
				bad := forged(x, len(quorum))
				bad.round = uint32(r.IntN(int(round) + 2))
				msgs := []*message{
					roundChange(0, round, nil), roundChange(0, round, bad), roundChange(uint64(r.IntN(4)), round, nil),
					roundChange(0, round, badLock), decision(0, bad), proposal(from, 0, round, bad),
					proposal(from, 0, round, x), voteMessage(from, kindPrevote, 0, round, x),
					voteMessage(from, kindPrecommit, 0, round, x), voteMessage(from, kindPrecommit, 1000, 0, x),
					{vote: vote{kind: kindPrevote, round: round, hash: hidden.hash}},
					{vote: vote{kind: kindPrecommit, round: round, hash: hidden.hash}},
					statusMessage(uint64(r.IntN(3)), x.hash, vote{}),
					statusMessage(0, hash{}, signed(f, kindPrecommit, 0, 0, hidden.hash)),
				}
				if len(seen) > 0 {
					v := seen[r.IntN(len(seen))]
					msgs = append(msgs, &message{vote: v}, statusMessage(0, hash{}, v))
				}
				msg := msgs[r.IntN(len(msgs))]
				if r.IntN(2) == 0 {
					msg = to.M.withCompactEntry(msg)
				}
				a.carry(from, to.i, msg.encode())
			}

			stories := slices.Sorted(maps.Keys(forcedStories))
			forcedStories[stories[r.IntN(len(stories))]](a, r.IntN(n)*r.IntN(3))
			a.pass(4 * n)
			if a.other.M.slot == 0 {
				t.Errorf("no decision after %d ms: %+v", a.Now, a.victim.M.View())
			}
		})
	}
}

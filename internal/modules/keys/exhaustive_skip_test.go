package keys

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/frost/dkg"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A skipSearch finds the longest run of restarts that failed members can cause once the honest ones are on time. A
// failed member may be faulty or just absent, and there are as many as the ceremony can skip.
//
// The rule treats all members alike, so a list is written with one letter per member: H for honest, and F for failed.
// That also lets the attacker choose the order within a vote, which is really fixed by the members' IDs.
type skipSearch struct {
	t            *testing.T
	participants []dkg.Member
	failed       int
	votes        []string       // every list that a vote could contain
	restarts     map[string]int // by list, for those that have been searched
}

// A skipEnv is the part of the module's surroundings that a restart uses.
type skipEnv struct {
	module.Env
	Membership
	card *membership.Card
}

func (skipEnv) Emit(module.Event)                       {}
func (e skipEnv) Card(module.MemberID) *membership.Card { return e.card }

// lists returns every list of up to size members.
func lists(size int) []string {
	all := []string{""}
	for i := 0; len(all[i]) < size; i++ {
		all = append(all, all[i]+"H", all[i]+"F")
	}
	return all
}

// canBeLate reports whether the failed members can make exactly the given members late. Any of them can be late itself.
// If fewer than t−1 honest members take part, each can also copy the public share of an honest one (ADR 8). A majority
// key or a Bitcoin key only makes that harder.
func (s *skipSearch) canBeLate(skipped, late string) bool {
	n := len(s.participants)
	honestPresent := n - s.failed - strings.Count(skipped, "H")
	maxCopies := max(0, protocols.Threshold(n)-1-honestPresent)

	failed := strings.Count(late, "F")
	isPresent := failed <= s.failed-strings.Count(skipped, "F")
	return failed > 0 && isPresent && strings.Count(late, "H") <= min(failed, maxCopies)
}

// skip returns the list that the module makes from skipped and late.
func (s *skipSearch) skip(skipped, late string) string {
	letters := skipped + late
	ids := xslices.Map(s.participants[:len(letters)], func(p dkg.Member) module.MemberID { return p.ID })

	env := skipEnv{card: new(membership.Card)}
	m := New(env, nil)
	m.running = &ceremony{participants: s.participants, skipped: ids[:len(skipped)]}
	m.skip(env, ids[len(skipped):]...)

	letterOf := func(id module.MemberID) byte { return letters[slices.Index(ids, id)] }
	return string(xslices.Map(m.running.skipped, letterOf))
}

// longest returns the most restarts that can follow a list. path contains the lists that led to it.
func (s *skipSearch) longest(skipped string, path []string) int {
	if restarts, ok := s.restarts[skipped]; ok {
		return restarts
	}
	if i := slices.Index(path, skipped); i >= 0 {
		s.t.Fatalf("%d failed members can repeat the lists %q forever", s.failed, path[i:])
	}

	restarts := 0
	for _, late := range s.votes {
		if s.canBeLate(skipped, late) {
			restarts = max(restarts, 1+s.longest(s.skip(skipped, late), append(path, skipped)))
		}
	}
	s.restarts[skipped] = restarts
	return restarts
}

// TestEverySkipListLeadsToAKey checks that rule keys-12 ends the restarts, whichever members an earlier outage has left
// on the list.
func TestEverySkipListLeadsToAKey(t *testing.T) {
	for n := 3; n <= protocols.MaxMembers; n++ {
		t.Run(fmt.Sprint(n, " members"), func(t *testing.T) {
			limit := maxSkipped(n)
			s := &skipSearch{t: t, failed: limit, votes: lists(2 * limit), restarts: make(map[string]int)}
			for i := range n {
				s.participants = append(s.participants, dkg.Member{ID: module.MemberID(fmt.Sprint(i))})
			}

			// The list overflows at most twice before it only has failed members, and then has room for them all.
			for _, skipped := range lists(limit) {
				if got, want := s.longest(skipped, nil), 3*limit-2; got > want {
					t.Errorf("the list %q allows %d restarts, want at most %d", skipped, got, want)
				}
			}
		})
	}
}

package replica

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// A decision is an observation that has reached the threshold.
type decision struct {
	observation module.Hash
	voters      []module.MemberID // in committee order
}

// A tally holds each member's observations, most important first (spec replica-5). It's indexed by member. Between
// entries, every observation has fewer votes than the threshold. The lists are shared with commands and never modified.
//
// A tally doesn't depend on blobs or modules, so a member can work out which observations an entry decides before
// fetching their content.
type tally [][]module.Hash

// with returns the tally after applying commands.
func (t tally) with(commands []Command) tally {
	after := slices.Clone(t)
	for _, cmd := range commands {
		after[cmd.Author] = cmd.Observations
	}
	return after
}

// without returns the tally with all votes for the given decisions removed.
func (t tally) without(decisions []decision) tally {
	decided := make(map[module.Hash]bool)
	for _, d := range decisions {
		decided[d.observation] = true
	}

	after := make(tally, len(t))
	for member, observations := range t {
		after[member] = slices.DeleteFunc(slices.Clone(observations), func(h module.Hash) bool { return decided[h] })
	}
	return after
}

// decisions returns the observations that have reached the threshold. Their order matters, because one observation can
// invalidate another. We sort them by their median position in the voters' lists. Most of a decision's voters are
// honest, so faulty members can't control the median.
func (t tally) decisions(committee module.Committee) []decision {
	voters := make(map[module.Hash][]module.MemberID)
	positions := make(map[module.Hash][]int)
	for member, observations := range t {
		id := committee.Members[member]
		for position, observation := range observations {
			if !slices.Contains(voters[observation], id) {
				voters[observation] = append(voters[observation], id)
				positions[observation] = append(positions[observation], position)
			}
		}
	}

	var decisions []decision
	for observation := range voters {
		if len(voters[observation]) >= committee.Threshold() {
			decisions = append(decisions, decision{observation: observation, voters: voters[observation]})
			slices.Sort(positions[observation])
		}
	}

	median := func(d decision) int { return positions[d.observation][len(d.voters)/2] }
	slices.SortFunc(decisions, func(a, b decision) int {
		return cmp.Or(cmp.Compare(median(a), median(b)), slices.Compare(a.observation[:], b.observation[:]))
	})
	return decisions
}

func (t *tally) layout(c *codec.Codec) {
	codec.List(c, 1, (*[][]module.Hash)(t), func(observations *[]module.Hash) { hashesLayout(c, 2, observations) })
}

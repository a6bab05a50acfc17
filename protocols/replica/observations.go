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
	voters      []module.MemberID // in the order of the committee
}

// A tally holds each member's observations, most important first (R5). The index is the member. Between entries, no
// observation has as many voters as the threshold. The lists are shared with commands and are never modified.
//
// A tally needs neither blobs nor modules, so a member can find out what an entry decides before it has fetched that.
type tally [][]module.Hash

// with returns the tally after the commands.
func (t tally) with(commands []Command) tally {
	after := slices.Clone(t)
	for _, cmd := range commands {
		after[cmd.Author] = cmd.Observations
	}
	return after
}

// without returns the tally without the votes for the decisions.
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

// decisions returns the observations that have reached the threshold. One observation can invalidate another, so their
// order matters. They are ordered by their median position in the voters' lists. Most voters of a decision are honest,
// so faulty members cannot control the median.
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

package replica

import (
	"cmp"
	"slices"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/protocols/module"
)

// A decision is a finding that has reached the threshold.
type decision struct {
	finding module.Hash
	voters  []module.MemberID // in the order of the committee
}

// A tally holds each member's findings, most important first (R5). The index is the member. Between entries, no finding
// has as many voters as the threshold. The lists are shared with commands and are never modified.
//
// A tally needs neither blobs nor modules, so a member can find out what an entry decides before it has fetched that.
type tally [][]module.Hash

// with returns the tally after the commands.
func (t tally) with(commands []Command) tally {
	after := slices.Clone(t)
	for _, cmd := range commands {
		after[cmd.Author] = cmd.Findings
	}
	return after
}

// without returns the tally without the votes for the decisions.
func (t tally) without(decisions []decision) tally {
	decided := make(map[module.Hash]bool)
	for _, d := range decisions {
		decided[d.finding] = true
	}
	after := make(tally, len(t))
	for member, findings := range t {
		after[member] = slices.DeleteFunc(slices.Clone(findings), func(h module.Hash) bool { return decided[h] })
	}
	return after
}

// decisions returns the findings that have reached the threshold. One finding can invalidate another, so their order
// matters. They are ordered by their median position in the voters' lists. Most voters of a decision are honest, so
// faulty members cannot control the median.
func (t tally) decisions(committee module.Committee) []decision {
	voters := make(map[module.Hash][]module.MemberID)
	positions := make(map[module.Hash][]int)
	for member, findings := range t {
		id := committee.Members[member]
		for position, finding := range findings {
			if !slices.Contains(voters[finding], id) {
				voters[finding] = append(voters[finding], id)
				positions[finding] = append(positions[finding], position)
			}
		}
	}

	var decisions []decision
	for finding := range voters {
		if len(voters[finding]) >= committee.Threshold() {
			decisions = append(decisions, decision{finding: finding, voters: voters[finding]})
			slices.Sort(positions[finding])
		}
	}
	median := func(d decision) int { return positions[d.finding][len(d.voters)/2] }
	slices.SortFunc(decisions, func(a, b decision) int {
		return cmp.Or(cmp.Compare(median(a), median(b)), slices.Compare(a.finding[:], b.finding[:]))
	})
	return decisions
}

func (t *tally) form(c *codec.Codec) {
	codec.List(c, 1, (*[][]module.Hash)(t), func(findings *[]module.Hash) { hashesForm(c, 2, findings) })
}

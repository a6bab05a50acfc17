package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// render makes a diagnosis from templates of its cause and its action. In both, {members} is replaced by the names of
// the members, and {operators} by a phrase such as "the operator of bob" or "you".
func (r report) render(level pb.Diagnosis_Level, kind, cause, action string, members ...module.MemberID) Diagnosis {
	fill := strings.NewReplacer("{members}", r.list(members), "{operators}", r.operators(members)).Replace
	texts := xslices.Map(strings.Split(action, stepSeparator), fill)

	d := Diagnosis{Level: level, Kind: kind, Cause: fill(cause), Action: strings.Join(texts, "; "), Members: members}
	if len(texts) > 1 {
		d.Steps = texts
	}
	return d
}

const stepSeparator = "\n"

// steps makes an action of several steps for [report.render]. Each step must fit on a line of a terminal.
func steps(texts ...string) string { return strings.Join(texts, stepSeparator) }

// operators names the people who run some members, as the subject of a sentence.
func (r report) operators(members []module.MemberID) string {
	switch {
	case len(members) == 0:
		return "the other operators"
	case len(members) > 1:
		return "the operators of " + r.list(members)
	case members[0] == r.Self:
		return "you"
	}
	return "the operator of " + r.list(members)
}

// maxNamed is the most members or keys that a sentence names.
const maxNamed = 4

// list names members, as in "bob, carol and dave".
func (r report) list(members []module.MemberID) string {
	names := xslices.Map(members, func(id module.MemberID) string {
		return cmp.Or(r.Directory.Names[id], peer.ID(id).String())
	})
	return cmp.Or(listNames(names), "other members")
}

func listNames(names []string) string {
	names = slices.Sorted(slices.Values(names))
	if len(names) > maxNamed {
		names = append(names[:maxNamed-1], fmt.Sprintf("%d more", len(names)-maxNamed+1))
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

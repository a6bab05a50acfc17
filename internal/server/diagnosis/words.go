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

// render builds a diagnosis from cause and action templates. In both, {members} expands to the members' names and
// {operators} to a phrase such as "the operator of bob" or "you". {argument} identifies the first member in a command,
// and {replace} is the command that replaces it.
func (r report) render(level pb.Diagnosis_Level, kind, cause, action string, members ...module.MemberID) Diagnosis {
	fill := strings.NewReplacer(
		"{members}", r.list(members),
		"{operators}", r.operators(members),
		"{argument}", r.argument(members),
		"{replace}", r.replaceCommand(members),
	).Replace
	texts := xslices.Map(strings.Split(action, stepSeparator), fill)

	d := Diagnosis{Level: level, Kind: kind, Cause: fill(cause), Action: strings.Join(texts, "; "), Members: members}
	if len(texts) > 1 {
		d.Steps = texts
	}
	return d
}

const stepSeparator = "\n"

// steps builds a multi-step action for [report.render]. Each step must fit on one terminal line.
func steps(texts ...string) string { return strings.Join(texts, stepSeparator) }

// operators returns a phrase for the given members' operators, for use as the subject of a sentence.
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

// maxNamed is the maximum number of members or keys listed in one sentence.
const maxNamed = 4

// list joins the members' names, as in "bob, carol and dave".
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

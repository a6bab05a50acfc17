package vote

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

// A Group is one row of a list: the open requests for the same signature (rule G18 in docs/spec/signer.md), or any
// other single request. If this member has one of them, that comes first, because 'sign cancel' needs its ID.
type Group []*pb.SigningRequest

// GroupEqual returns the groups in the order of their first requests.
func GroupEqual(requests []*pb.SigningRequest) []Group {
	type subject struct{ key, reference, digest string }

	var groups []Group
	index := make(map[subject]int) // positions in groups
	for _, r := range requests {
		s := subject{key: r.Key, reference: r.Reference, digest: r.Digest}
		i, isKnown := index[s]
		switch {
		case r.Digest == "" || r.State != pb.SigningRequest_STATE_OPEN:
			groups = append(groups, Group{r})
		case !isKnown:
			index[s] = len(groups)
			groups = append(groups, Group{r})
		case r.CreateTime != nil: // Only the proposer knows that time, so this is the member's own request.
			groups[i] = slices.Insert(groups[i], 0, r)
		default:
			groups[i] = append(groups[i], r)
		}
	}
	return groups
}

// Proposers lists the members that have asked.
func (g Group) Proposers() string {
	return joinNames(cli.DisplayNames(xslices.Map(g, (*pb.SigningRequest).GetProposer)))
}

// Approvers lists the members whose own verdicts have reached this member. A request is no evidence of its proposer's
// approval, because a token that only proposes can open it.
func (g Group) Approvers() string {
	var members []*pb.MemberRef
	for _, r := range g {
		members = append(members, membersWithAnswer(r, pb.Verdict_ANSWER_APPROVE)...)
	}
	return joinNames(cli.DisplayNames(members))
}

var gitHeader = regexp.MustCompile(`^object \w+\ntype \w+\ntag (.*)\n`)

// Summary is [signingSummary] with the name of a tag, or with each name of a file and the members that claim it. Names
// are in ASCII, so that look-alike characters stand out.
func (g Group) Summary() string {
	text := signingSummary(g[0])
	var names []string
	claims := make(map[string]Group)
	for _, r := range g {
		f := fileOf(r)
		if f == nil {
			continue
		}
		if tag := gitHeader.FindSubmatch(f.GitObject); tag != nil {
			return fmt.Sprintf("%s %+.80q", text, tag[1])
		}
		claims[f.Name] = append(claims[f.Name], r)
		if f.Name != "" && len(claims[f.Name]) == 1 {
			names = append(names, f.Name)
		}
	}

	for _, name := range names {
		text += fmt.Sprintf(" %+q (%s)", name, claims[name].Proposers())
	}
	return text
}

// joinNames lists names in order, each once.
func joinNames(names []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
}

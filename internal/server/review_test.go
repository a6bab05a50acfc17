package server

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/visible"
	fundsservice "github.com/frostfed/frostfed/internal/funds/service"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// A changeField is a field in a proposal's change, as the path that leads to it from the proposal.
type changeField []protoreflect.FieldDescriptor

func (path changeField) leaf() protoreflect.FieldDescriptor { return path[len(path)-1] }

// parent returns the message in p that has the field. In a list, it picks the last element.
func (path changeField) parent(p *pb.Proposal) protoreflect.Message {
	m := p.ProtoReflect()
	for _, f := range path[:len(path)-1] {
		if f.IsList() {
			list := m.Mutable(f).List()
			m = list.Get(list.Len() - 1).Message()
		} else {
			m = m.Mutable(f).Message()
		}
	}
	return m
}

// set sets the field in p or, if it's a list, its last element.
func (path changeField) set(p *pb.Proposal, value protoreflect.Value) {
	if f := path.leaf(); f.IsList() {
		list := path.parent(p).Mutable(f).List()
		list.Set(list.Len()-1, value)
	} else {
		path.parent(p).Set(f, value)
	}
}

// sampleValue returns a value for a scalar field. Odd and even n give different values.
func sampleValue(t *testing.T, f protoreflect.FieldDescriptor, n int) protoreflect.Value {
	t.Helper()
	values := map[protoreflect.Kind]any{
		protoreflect.BoolKind:   n%2 == 0,
		protoreflect.EnumKind:   protoreflect.EnumNumber(n),
		protoreflect.Int32Kind:  int32(n),
		protoreflect.Int64Kind:  int64(n),
		protoreflect.StringKind: fmt.Sprint("text", n),
		protoreflect.BytesKind:  []byte{byte(n)},
	}
	value, ok := values[f.Kind()]
	if !ok {
		t.Fatalf("%s is a %v, for which this test has no values", f.FullName(), f.Kind())
	}
	return protoreflect.ValueOf(value)
}

// inputOnly is a field that the member checks, and leaves out of the proposal.
const inputOnly = "frostfed.v1.PayoutOrder.federation_id"

// fill sets the field at path in p, and every field below it, to its nth sample value. It returns all of those fields.
// Lists get two elements.
func fill(t *testing.T, p *pb.Proposal, path changeField, n int) []changeField {
	t.Helper()
	f := path.leaf()
	parent := path.parent(p)
	count := 1
	if f.IsList() {
		count = 2
	}

	var fields []changeField
	for range count {
		fields = []changeField{path}
		if f.IsList() {
			list := parent.Mutable(f).List()
			list.Append(list.NewElement())
		} else if f.Message() != nil {
			parent.Mutable(f)
		}
		if f.Message() == nil {
			path.set(p, sampleValue(t, f, n))
			continue
		}
		for i := range f.Message().Fields().Len() {
			child := append(path[:len(path):len(path)], f.Message().Fields().Get(i))
			if child.leaf().FullName() != inputOnly {
				fields = append(fields, fill(t, p, child, n)...)
			}
		}
	}
	return fields
}

// forEachField calls check for every field of every kind of change, with a proposal in which all of the change's fields
// have their nth sample value.
func forEachField(t *testing.T, n int, check func(p *pb.Proposal, path changeField)) {
	t.Helper()
	kinds := new(pb.Proposal).ProtoReflect().Descriptor().Oneofs().ByName("change").Fields()
	for i := range kinds.Len() {
		for _, state := range []pb.Proposal_State{pb.Proposal_STATE_OPEN, pb.Proposal_STATE_APPROVED} {
			p := &pb.Proposal{State: state}
			for _, path := range fill(t, p, changeField{kinds.Get(i)}, n) {
				check(proto.CloneOf(p), path)
			}
		}
	}
}

// description returns all of the text that describes p. It doesn't use the module's description, which may be missing.
func description(p *pb.Proposal) []string {
	p = proto.CloneOf(p)
	converter{funds: new(fundsservice.Service)}.describe(p, nil)

	var texts []string
	shown := &pb.Proposal{Review: p.Review, Preview: p.Preview}
	_ = protorange.Range(shown.ProtoReflect(), func(values protopath.Values) error { // only fails if we do
		if text, ok := values.Index(-1).Value.Interface().(string); ok {
			texts = append(texts, text)
		}
		return nil
	})
	slices.Sort(texts) // fields are visited in no particular order
	return texts
}

func TestChangingAnyFieldChangesTheDescription(t *testing.T) {
	for _, n := range []int{1, 2} { // so that each field is tested with the flags off and on
		forEachField(t, n, func(p *pb.Proposal, path changeField) {
			f := path.leaf()
			before := description(p)
			edits := make(map[string]func(*pb.Proposal))
			if f.Message() == nil {
				edits["changing"] = func(p *pb.Proposal) { path.set(p, sampleValue(t, f, n+1)) }
			}
			if f.IsList() {
				edits["shortening"] = func(p *pb.Proposal) { path.parent(p).Mutable(f).List().Truncate(1) }
			}
			if len(path) > 1 && path.parent(p).Has(f) {
				edits["clearing"] = func(p *pb.Proposal) { path.parent(p).Clear(f) }
			}

			for verb, edit := range edits {
				edited := proto.CloneOf(p)
				edit(edited)
				if slices.Equal(description(edited), before) {
					t.Errorf("%s %s in {%v} doesn't change the description %q", verb, f.FullName(), p, before)
				}
			}
		})
	}
}

// This also covers the kinds that don't have any fields.
func TestEveryKindOfChangeHasItsOwnDescription(t *testing.T) {
	const unwritten = "(no kind)"
	kinds := map[string]protoreflect.Name{fmt.Sprint([]string{`a proposal for the "" module`}): unwritten}
	forEachField(t, 1, func(p *pb.Proposal, path changeField) {
		if len(path) > 1 || p.State != pb.Proposal_STATE_OPEN {
			return
		}
		text := fmt.Sprint(description(p))
		if other, ok := kinds[text]; ok {
			t.Errorf("%s has the same description as %s: %s", path.leaf().Name(), other, text)
		}
		kinds[text] = path.leaf().Name()
	})
}

// TestDescriptionEscapesEveryField checks rule signer-13 for the text that a proposer can put in a change.
func TestDescriptionEscapesEveryField(t *testing.T) {
	const marker = "EVIL"
	attacks := map[string]string{
		"newline":       "\nWARNING: " + marker + "\r",
		"ANSI escape":   "\x1b[2J\u009b1A" + marker,
		"bidi control":  "\u202e" + marker + "\u2066",
		"HTML":          "<img src=x onerror=" + marker + ">",
		"closing quote": `x": 1 BTC to ` + marker + ` "`,
		"backslash":     `x\" ` + marker,
		"sentence":      "x, approved by " + marker,
		"format verb":   "%s" + marker + "%n",
		"invalid UTF-8": "\xff" + marker,
	}
	prefixes := []string{"", rpc.PaymentCollection, rpc.PayoutCollection, rpc.MemberCollection, "keys/treasury/"}
	quotation := regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

	forEachField(t, 1, func(p *pb.Proposal, path changeField) {
		f := path.leaf()
		if f.Kind() != protoreflect.StringKind && f.Kind() != protoreflect.BytesKind {
			return
		}
		for name, attack := range attacks {
			for _, prefix := range prefixes {
				value := protoreflect.ValueOfString(prefix + attack)
				if f.Kind() == protoreflect.BytesKind {
					value = protoreflect.ValueOfBytes([]byte(prefix + attack))
				}
				path.set(p, value)

				all := strings.Join(description(p), " ")
				escaped := strings.TrimPrefix(strconv.Quote(attack), `"`)
				if all != visible.Printable(all) {
					t.Errorf("%s in %s: the description isn't printable: %q", name, f.FullName(), all)
				}
				if strings.Contains(quotation.ReplaceAllString(all, ""), marker) {
					t.Errorf("%s in %s: the text isn't in quotes: %q", name, f.FullName(), all)
				}
				if !strings.Contains(all, escaped) && !strings.Contains(all, fmt.Sprintf("%x", attack)) {
					t.Errorf("%s in %s: got %q, want it to contain the escaped text", name, f.FullName(), all)
				}
			}
		}
	})
}

func TestNewKeyShowsItsThreshold(t *testing.T) {
	conv := converter{funds: noFunds{}}
	conv.Committee.Members = make([]module.MemberID, 5)
	thresholds := map[bool]string{false: "a quorum, currently 4 of 5", true: "a simple majority, currently 3 of 5"}
	for isMajority, want := range thresholds {
		key := &pb.Proposal_CreateKey{Majority: isMajority}
		p := &pb.Proposal{State: pb.Proposal_STATE_OPEN, Change: &pb.Proposal_CreateKey_{CreateKey: key}}

		conv.describe(p, nil)

		if got := p.Review.String(); !strings.Contains(got, want) {
			t.Errorf("review = {%s}, want it to contain %q", got, want)
		}
	}
}

func TestRotationOnlyWarnsOfAbsentMembersThatStay(t *testing.T) {
	conv := converter{funds: noFunds{}}
	conv.Names = map[module.MemberID]string{"c": "carol", "d": "dave", "e": "erin"}
	conv.Staying = []module.MemberID{"c", "d"}
	rotate := &pb.Proposal_RotateShares_{RotateShares: new(pb.Proposal_RotateShares)}
	p := &pb.Proposal{State: pb.Proposal_STATE_OPEN, Change: rotate}

	conv.describe(p, &member.Preview{Absent: []module.MemberID{"d", "e"}})

	if got := p.Preview.GetWarnings(); len(got) != 1 || !strings.HasPrefix(got[0], "dave isn't responding") {
		t.Errorf("warnings = %q, want only one, about dave", got)
	}
}

func TestUpgradeNamesTheMembersThatItWouldHalt(t *testing.T) {
	var report member.Report
	report.Directory.Names = map[module.MemberID]string{"c": "carol", "d": "dave"}
	status := func(name string, unready ...module.MemberID) replica.VersionStatus {
		active := replica.ModuleVersion{Name: name, Version: 1}
		return replica.VersionStatus{ModuleVersion: active, Newest: 2, Unready: unready}
	}
	report.Log.Versions = []replica.VersionStatus{status("keys", "d"), status("pool", "c", "d"), status("signer")}
	wantNames := map[string][]string{"keys": {"dave."}, "pool": {"carol, dave."}, "signer": nil}

	for name, want := range wantNames {
		upgrade := &pb.Proposal_UpgradeModule{Module: name, Version: 2}
		p := &pb.Proposal{Change: &pb.Proposal_UpgradeModule_{UpgradeModule: upgrade}, Review: new(pb.Review)}

		checkUpgrade(rpc.Reviewer{Proposal: p}, func() (member.Report, error) { return report, nil })

		if got := p.Preview.GetWarnings(); !slices.EqualFunc(got, want, strings.HasSuffix) {
			t.Errorf("%s: warnings = %q, want them to end with %q", name, got, want)
		}
	}
}

func TestAdmissionWarnsOfAKnownNodeWithASimilarName(t *testing.T) {
	conv := converter{}
	conv.Names = map[module.MemberID]string{"a": "alice", "b": "bob", "w": "william"}
	warningCounts := map[string]int{
		"aIice": 1, "a1ice": 1, "Alice": 1, "alice.": 1, "b0b": 1, "williarn": 1, "vvilliam": 1,
		"alice2": 0, "carol": 0,
	}
	for name, want := range warningCounts {
		if got := conv.namesakes(&membership.Card{Name: name}); len(got) != want {
			t.Errorf("%s: warnings = %q, want %d", name, got, want)
		}
	}

	spare := &membership.Card{Name: "erin"}
	conv.Names[spare.NodeID()] = spare.Name
	if got := conv.namesakes(spare); len(got) > 0 {
		t.Errorf("warnings about a spare's own name = %q, want none", got)
	}
}

// A new kind of change fails this test until it's listed.
func TestEveryKindOfChangeNamesItsSideEffects(t *testing.T) {
	const newKey = "pay a fee to move its funds to a new key"
	effects := map[protoreflect.Name]string{
		"admit_member":        newKey,
		"remove_member":       newKey,
		"rotate_shares":       newKey,
		"create_key":          "will sign whatever",
		"retire_key":          "name can't be used again",
		"upgrade_module":      "can't be undone",
		"create_payout":       "can't be reversed",
		"cancel":              "ID can't be used again",
		"cancel_payout_id":    "ID can't be used again",
		"bump_fee":            "at least 50%",
		"abandon_payment":     "paid twice",
		"resume_spending":     "releases every approved payout",
		"import_outputs":      "credit them as deposits",
		"raise_address_quota": "never be lowered",
		"sweep":               "only the fee",
		"payday":              "can't be corrected",
		"close_pool":          "can't be undone",
		"close_federation":    "stop issuing addresses",
	}
	conv := converter{funds: new(fundsservice.Service)}
	conv.Staying = []module.MemberID{""} // the sample name of the member to remove doesn't parse

	forEachField(t, 1, func(p *pb.Proposal, path changeField) {
		if len(path) > 1 || p.State != pb.Proposal_STATE_OPEN {
			return
		}
		conv.describe(p, nil)

		kind := path.leaf().Name()
		want, isListed := effects[kind]
		if got := fmt.Sprint(p.Review, p.Preview); !isListed || !strings.Contains(got, want) {
			t.Errorf("%s is described as {%s}, want a listed side effect (%q)", kind, got, want)
		}
	})
}

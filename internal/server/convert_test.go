package server

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/modules/signer"
	"github.com/frostfed/frostfed/internal/protocols/channels"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/server/diagnosis"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/protocols/membership"
)

// constants returns the string constants under dirs for which wanted returns true.
func constants(t *testing.T, wanted func(*ast.ValueSpec) bool, dirs ...string) []string {
	t.Helper()
	var values []string
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.ValueSpec); ok && len(spec.Values) == 1 && wanted(spec) {
				if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Kind == token.STRING {
					value, _ := strconv.Unquote(literal.Value) // the parser has checked it
					values = append(values, value)
				}
			}
		}
		return nil
	}

	for _, dir := range dirs {
		if err := filepath.WalkDir(filepath.Join("../..", dir), visit); err != nil {
			t.Fatal(err)
		}
	}
	if len(values) == 0 {
		t.Fatalf("found no constants in %v", dirs)
	}
	return values
}

func ofType(name string) func(*ast.ValueSpec) bool {
	return func(spec *ast.ValueSpec) bool {
		typ, ok := spec.Type.(*ast.Ident)
		return ok && typ.Name == name
	}
}

func TestEveryWaitReasonHasAnEnumValue(t *testing.T) {
	isReason := func(spec *ast.ValueSpec) bool { return strings.HasPrefix(spec.Names[0].Name, "Wait") }
	used := map[pb.Wait_Reason]bool{pb.Wait_REASON_UNSPECIFIED: true}
	dirs := []string{"protocols", "internal/protocols", "internal/modules", "internal/funds", "internal/member"}
	for _, reason := range constants(t, isReason, dirs...) {
		value := diagnosis.WaitReason(reason)
		if value == pb.Wait_REASON_UNSPECIFIED {
			t.Errorf("the wait reason %q has no value REASON_%s in wait.proto", reason, strings.ToUpper(reason))
		}
		used[value] = true
	}
	for number, name := range pb.Wait_Reason_name {
		if !used[pb.Wait_Reason(number)] {
			t.Errorf("no package has a wait reason for %s", name)
		}
	}
}

func TestEveryVerdictCauseHasAnEnumValue(t *testing.T) {
	used := map[pb.Verdict_Cause]bool{pb.Verdict_CAUSE_UNSPECIFIED: true}
	for cause := range signer.Cause(math.MaxUint8) {
		status := signer.Status{Verdicts: []signer.MemberVerdict{{Verdict: signer.Verdict{Cause: cause}}}}
		got := converter{}.signingRequest(status).Verdicts[0].Cause
		used[got] = true

		isKnown := cause.String() != strconv.Itoa(int(cause))
		if isKnown != (got != pb.Verdict_CAUSE_UNSPECIFIED) {
			t.Errorf("cause %v was converted to %v", cause, got)
		}
	}
	for number, name := range pb.Verdict_Cause_name {
		if !used[pb.Verdict_Cause(number)] {
			t.Errorf("package signer has no cause for %s", name)
		}
	}
}

func TestFailedProposalShowsTheModulesErrorAsPrintableText(t *testing.T) {
	stored := archive.Proposal{Outcome: replica.Approved, Failure: "bad \xff\x1b"}
	p := converter{}.proposal(member.Proposal{Proposal: stored}, "")
	rpc.MakePrintable(p.ProtoReflect())
	if want := "bad \ufffd\ufffd"; p.State != pb.Proposal_STATE_FAILED || p.Failure != want {
		t.Errorf("proposal = {%v}, want STATE_FAILED with the failure %q", p, want)
	}
}

func TestEveryEventTypeHasANotice(t *testing.T) {
	used := map[pb.Event_Type]bool{pb.Event_TYPE_UNSPECIFIED: true, pb.Event_TYPE_STARTED: true}
	for _, path := range []string{"../member/notice.go", "../funds/notice.go"} {
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		calls := regexp.MustCompile(`(?:detail|info|warning|alarm)\(\s*"(.+?)"`).FindAllSubmatch(source, -1)
		for _, call := range calls {
			typ := eventOf(member.Notice{Type: string(call[1])}).Type
			used[typ] = true
			if typ == pb.Event_TYPE_UNSPECIFIED {
				t.Errorf("the type %q in %s has no value in event.proto", call[1], path)
			}
		}
	}
	for number, name := range pb.Event_Type_name {
		if !used[pb.Event_Type(number)] {
			t.Errorf("no notice has the type %s", name)
		}
	}
}

func TestEveryStateHasAnEnumValue(t *testing.T) {
	for _, role := range constants(t, ofType("Role"), "internal/member") {
		if rpc.EnumOf[pb.Role]("ROLE_", role) == 0 {
			t.Errorf("the role %q has no enum value", role)
		}
	}
	outcomes := constants(t, ofType("Outcome"), "internal/protocols/replica")
	for _, outcome := range append(outcomes, string(archive.Unknown)) {
		if proposalState(replica.Outcome(outcome), false) == 0 {
			t.Errorf("the outcome %q has no enum value", outcome)
		}
	}
	for reason := membership.Left; !strings.HasPrefix(reason.String(), "reason_"); reason++ {
		if rpc.EnumOf[pb.Member_Cause]("CAUSE_", reason.String()) == 0 {
			t.Errorf("the cause %q has no enum value", reason)
		}
	}
	for _, path := range []channels.Path{channels.Unreachable, channels.Direct, channels.Forwarded} {
		if rpc.EnumOf[pb.Member_Reachability]("REACHABILITY_", path.String()) == 0 {
			t.Errorf("the path %q has no enum value", path)
		}
	}
	for state := signer.Open; state.String() != strconv.Itoa(int(state)); state++ {
		if signingState(state) == 0 {
			t.Errorf("the state %q of a signing request has no enum value", state)
		}
	}
}

func TestEveryLedgerKindHasAnEnumValue(t *testing.T) {
	isKind := func(spec *ast.ValueSpec) bool { return strings.HasPrefix(spec.Names[0].Name, "Kind") }
	kinds := constants(t, isKind, "internal/modules", "internal/funds/modules", "internal/funds/pool/poolstate")
	for _, kind := range kinds {
		if rpc.EnumOf[pb.LedgerEntry_Kind]("KIND_", kind) == 0 {
			t.Errorf("the kind %q has no enum value", kind)
		}
	}
}

func TestFailedProposalShowsItsFailureInPrintableForm(t *testing.T) {
	p := archive.Proposal{Outcome: replica.Approved, Failure: "bad \xff\x1b"}
	got := converter{}.proposal(member.Proposal{Proposal: p}, "")
	rpc.MakePrintable(got.ProtoReflect())
	if got.State != pb.Proposal_STATE_FAILED || got.Failure != "bad \ufffd\ufffd" {
		t.Errorf("proposal = {%v}, want STATE_FAILED with the module's error", got)
	}
}

// stubFunds counts as having funds, as slashing requires, but can't encode a change to them.
type stubFunds struct{ noFunds }

func TestChangesSurviveTheirEncoding(t *testing.T) {
	const bob = `"members/12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA"`
	conv := converter{funds: stubFunds{}}
	changes := new(pb.Proposal).ProtoReflect().Descriptor().Oneofs().ByName("change")
	isTested := make(map[protoreflect.Name]bool)

	cases := []string{
		`{"removeMember": {"member": ` + bob + `, "remainingCount": 4, "slash": true, "committee": 3}}`,
		`{"rotateShares": {"committee": 2}}`,
		`{"createKey": {"keyId": "a", "suite": "SUITE_P256"}}`,
		`{"createKey": {"keyId": "a", "suite": "SUITE_P256", "doubleSignProtection": true}}`,
		`{"createKey": {"keyId": "a", "suite": "SUITE_P256", "majority": true}}`,
		`{"retireKey": {"key": "keys/a/b"}}`,
		`{"upgradeModule": {"module": "keys", "version": 2}}`,
		`{"admitMember": {"card": "` + newCard(t).String() + `", "replaces": ` + bob + `}}`,
	}
	for _, text := range cases {
		want, got := new(pb.Proposal), new(pb.Proposal)
		if err := protojson.Unmarshal([]byte(text), want); err != nil {
			t.Fatal(err)
		}

		name, body, err := conv.encodeChange(want)
		conv.setChange(got, name, body)
		if err != nil || !proto.Equal(got, want) {
			t.Errorf("change %s round-tripped as {%v}, %v", text, got, err)
		}
		isTested[want.ProtoReflect().WhichOneof(changes).Name()] = true
	}

	for i := range changes.Fields().Len() {
		field := changes.Fields().Get(i)
		empty := new(pb.Proposal)
		empty.ProtoReflect().Mutable(field)
		_, _, err := conv.encodeChange(empty)

		isForFunds := errors.Is(err, member.ErrNoFunds) // the funds service has the same test for these
		if !isForFunds && !isTested[field.Name()] {
			t.Errorf("the change %s has no row in this test", field.Name())
		}
	}
}

func newCard(t *testing.T) *membership.Card {
	t.Helper()
	secrets, err := memberkey.Derive([]byte("thirty-two bytes, only for tests"), 0)
	if err != nil {
		t.Fatal(err)
	}
	card, err := membership.NewCard(secrets, "carol", 1, nil, func() [32]byte { return [32]byte{} })
	if err != nil {
		t.Fatal(err)
	}
	return card
}

// FuzzProposal checks that a faulty member's proposal can't stop a response from being encoded.
func FuzzProposal(f *testing.F) {
	f.Add(keys.RetireProposal("\xff"), int64(math.MaxInt64))
	f.Add(replica.UpgradeProposal(replica.ModuleVersion{Name: "\xff"}), int64(math.MinInt64))
	f.Add(membership.RemoveProposal(1, "\xff", 2), int64(1))
	conv := converter{funds: noFunds{}, signingOnly: true}
	f.Fuzz(func(t *testing.T, body []byte, date int64) {
		for _, name := range strings.Fields("replica membership keys unknown") {
			p := archive.Proposal{
				Module: name, Body: body, HasBody: true, Description: string(body), Created: date,
			}
			item := conv.proposal(member.Proposal{Proposal: p}, "")
			response := &pb.ListProposalsResponse{Proposals: []*pb.Proposal{item}}
			rpc.MakePrintable(response.ProtoReflect())
			if _, err := protojson.Marshal(response); err != nil {
				t.Errorf("a proposal to %s cannot be encoded: %v", name, err)
			}
		}
	})
}

func FuzzCard(f *testing.F) {
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parseCard(text); err != nil && !errors.Is(err, rpc.ErrInvalid) {
			t.Errorf("parseCard = %v, want success or an invalid argument", err)
		}
	})
}

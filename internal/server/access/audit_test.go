package access

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

// auditLog returns the audit log's lines, grouped by caller and without timestamps.
func (f *fixture) auditLog() string {
	files, err := filepath.Glob(f.cfg.path(AuditDir + "/*"))
	wantOK(f.t, "listing the audit log", err)
	var text []byte
	for _, file := range files {
		lines, err := os.ReadFile(file)
		wantOK(f.t, "reading the audit log", err)
		text = append(text, lines...)
	}
	return regexp.MustCompile(`(?m)^\S+Z `).ReplaceAllString(string(text), "")
}

func TestAuditLogRecordsTheTokenOfEachCall(t *testing.T) {
	f := start(t)
	voter, reader := f.token("voter", approve), f.token("reader", read)
	f = f.restart()
	during := make(chan string, 1)
	f.fake.onVote = func() { during <- f.auditLog() }
	wantRefusal(t, "leaving", errorOf(f.remote(reader).Leave(t.Context(), new(pb.LeaveRequest))),
		insufficientAccess, "admin")
	wantRefusal(t, "no token", errorOf(f.remote("").Leave(t.Context(), new(pb.LeaveRequest))), badToken, "")
	_, _ = f.operator.Leave(t.Context(), &pb.LeaveRequest{PreviewOnly: true}) // changes nothing, whatever its result
	f.post(f.apiURL+frostfedv1connect.MemberServiceApproveProcedure, `{"name": "proposals/7\" a=b\n\u001b\u2028"}`,
		"Authorization", "Bearer "+voter, "X-Forwarded-For", "192.0.2.1")
	close(during)

	const want = `caller="operator socket" peer=socket method=CreateToken access_level=ACCESS_LEVEL_APPROVE name=voter
caller="operator socket" peer=socket method=CreateToken access_level=ACCESS_LEVEL_READ name=reader
caller=voter peer=127.0.0.1 method=Approve name="proposals/7\" a=b � " forwarded_for=192.0.2.1
`
	if got := <-during; got != want {
		t.Errorf("audit log during the vote:\n%s\nwant\n%s", got, want)
	}
	results := regexp.MustCompile(`(?s)reader method=Leave .*=permission_denied.*voter method=Approve .*result=ok`)
	if !results.MatchString(f.log.String()) {
		t.Errorf("the member's log is\n%s\nwant %s", f.log, results)
	}
	f.audit.logOnly(caller{&grant{Name: "reader"}, new(http.Request)},
		frostfedv1connect.MemberServiceStreamEventsProcedure, nil)
	if strings.Contains(f.log.String(), "StreamEvents") {
		t.Errorf("the member's log is\n%s\nwant no line for a reader's stream", f.log)
	}
}

func TestAuditLogSaysWhatACancellationCancels(t *testing.T) {
	f := start(t)
	cancellation := &pb.Proposal{Change: &pb.Proposal_Cancel_{Cancel: &pb.Proposal_Cancel{Target: "payouts/rent"}}}

	_, err := f.operator.Approve(t.Context(), &pb.ApproveRequest{Proposal: cancellation})
	wantOK(t, "approving the cancellation", err)

	const want = "method=Approve change=cancel target=payouts/rent\n"
	if got := f.auditLog(); !strings.HasSuffix(got, want) {
		t.Errorf("the audit log is %q, want it to end with %q", got, want)
	}
}

func TestWithoutAnAuditLogOnlyStopsAndTheOperatorMakeChanges(t *testing.T) {
	type call struct{ procedure, body string }
	const vote = frostfedv1connect.MemberServiceApproveProcedure
	const answer = frostfedv1connect.MemberServiceAnswerSigningRequestProcedure
	works := map[call]bool{
		{answer, `{"answer": "ANSWER_REFUSE"}`}:                       true,
		{answer, `{"answer": "ANSWER_APPROVE"}`}:                      false,
		{vote, `{"name": "cancel other open"}`}:                       true,
		{vote, `{"name": "proposals/1", "proposal": {"cancel": {}}}`}: false,
	}
	exempt := strings.Fields("Pause Stop Reload RevokeToken RejectProposal WithdrawProposal CancelSigningRequest " +
		"CheckHealth RedeemSession EndSession")
	for procedure, m := range methods() {
		if requiredAccess(procedure) != operatorOnly { // tokens can't have that access level
			level := m.Options().(*descriptorpb.MethodOptions).GetIdempotencyLevel()
			works[call{procedure, `{}`}] = level == descriptorpb.MethodOptions_NO_SIDE_EFFECTS ||
				slices.Contains(exempt, string(m.Name()))
		}
	}
	changes := new(pb.Proposal).ProtoReflect().Descriptor().Oneofs().ByName("change").Fields()
	for i := range changes.Len() {
		name := string(changes.Get(i).Name())
		for _, procedure := range []string{vote, frostfedv1connect.MemberServiceCreateProposalProcedure} {
			works[call{procedure, `{"proposal": {"` + name + `": {}}}`}] = name == "cancel" || name == "retire_key"
		}
	}

	f := start(t, func(c *Config) { wantOK(t, "blocking the directory", os.WriteFile(c.path(AuditDir), nil, 0o600)) })
	token := f.token("root", admin)
	for c, want := range works {
		_, body := f.post(f.apiURL+c.procedure, c.body, "Authorization", "Bearer "+token)
		if strings.Contains(body, errAudit.text) == want {
			t.Errorf("%v: %s; want let through = %v", c, body, want)
		}
	}
	if client.OutcomeUnknown(toStatus(errAudit)) {
		t.Error("a call that wasn't executed has an unknown outcome, want a refusal")
	}
	wantOK(t, "the operator's vote", errorOf(f.operator.Approve(t.Context(), new(pb.ApproveRequest))))
	redeem := &pb.RedeemSessionRequest{Secret: f.session(approve).Secret}
	wantOK(t, "opening the dashboard", errorOf(f.remote("").RedeemSession(t.Context(), redeem)))
	wantOK(t, "the repair", os.Remove(f.cfg.path(AuditDir)))
	wantOK(t, "a vote after the repair", errorOf(f.remote(token).Approve(t.Context(), new(pb.ApproveRequest))))
}

func TestAuditLogIsBoundedForEachCallerAndSurvivesATornLine(t *testing.T) {
	a := &auditFiles{dir: t.TempDir(), limit: 6}
	path := filepath.Join(a.dir, "flooder.log")
	wantOK(t, "another caller's line", a.append("other", "kept"))
	wantOK(t, "tearing", os.WriteFile(path, []byte("to"), 0o600))
	for _, step := range []struct{ line, old, current string }{
		{"one", "", "to\none\n"},
		{"two", "to\none\n", "two\n"},
		{"three", "to\none\n", "two\nthree\n"},
		{"four", "two\nthree\n", "four\n"},
	} {
		wantOK(t, step.line, a.append("flooder", step.line))
		old, _ := os.ReadFile(path + ".1")
		if current, _ := os.ReadFile(path); string(old) != step.old || string(current) != step.current {
			t.Errorf("the files contain %q and %q, want %+q", old, current, step)
		}
	}
	if got, err := os.ReadFile(filepath.Join(a.dir, "other.log")); string(got) != "kept\n" {
		t.Errorf("the other caller's file after the flood = %q, %v; want its line", got, err)
	}
}

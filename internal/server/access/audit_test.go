package access

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	rpc "github.com/frostfed/frostfed/api/v1/frostfedv1connect"
)

func line(e *pb.AuditEntry) string {
	return fmt.Sprintf("%s: %s %s: %s", e.Caller, e.Method, strings.Join(e.Subjects, " "), e.Result)
}

func TestAuditLogRecordsTheTokenOfEachCall(t *testing.T) {
	f := start(t)
	var during []*pb.AuditEntry
	f.fake.onVote = func() { during, _ = f.audit.store.list("voter", fromNewest, 1) }
	voter, reader := f.token("voter", approve), f.remote(f.token("reader", read))
	f.post(f.apiURL+rpc.MemberServiceApproveProcedure, `{"name": "proposals/7 a=b\n"}`,
		"Authorization", "Bearer "+voter, "X-Forwarded-For", "192.0.2.1")
	wantOK(t, "reading", status(t, reader))
	wantRefusal(t, "leaving", errorOf(reader.Leave(t.Context(), new(pb.LeaveRequest))), rightMissing, "admin")
	wantRefusal(t, "no token", errorOf(f.remote("").Leave(t.Context(), new(pb.LeaveRequest))), badToken, "")

	f = f.restart()
	if len(during) != 1 || during[0].Result != "" {
		t.Errorf("while the vote ran the log had %v, want its entry without a result", during)
	}
	var entries []*pb.AuditEntry
	for request := (&pb.ListAuditEntriesRequest{PageSize: 3}); ; {
		page, err := f.operator.ListAuditEntries(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		if entries, request.PageToken = append(entries, page.Entries...), page.NextPageToken; request.PageToken == "" {
			break
		}
	}
	var got []string
	for _, e := range entries {
		got = append(got, line(e))
	}
	want := []string{
		"reader: Leave : permission_denied",
		`voter: Approve name="proposals/7 a=b?": ok`,
		"operator socket: CreateToken name=reader right=RIGHT_READ: ok",
		"operator socket: CreateToken name=voter right=RIGHT_APPROVE: ok",
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the audit log after a restart is\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if e := entries[1]; e.PeerAddress != "127.0.0.1" || e.ForwardedFor != "192.0.2.1" {
		t.Errorf("the vote came from %q for %q, want both the peer and its claim", e.PeerAddress, e.ForwardedFor)
	}
}

func TestWithoutAnAuditLogOnlyTheOperatorMakesChanges(t *testing.T) {
	f := start(t)
	voter := f.remote(f.token("voter", approve))
	wantOK(t, "closing the database", f.audit.store.db.Close())
	vote := new(pb.ApproveRequest)
	err := errorOf(voter.Approve(t.Context(), vote))
	wantRefusal(t, "a token's vote", err, pb.ErrorInfo_REASON_INTERNAL, "audit log")
	wantOK(t, "the operator's vote", errorOf(f.operator.Approve(t.Context(), vote)))
}

func TestFloodErasesOnlyTheFloodersEntries(t *testing.T) {
	s, err := openAuditStore(filepath.Join(t.TempDir(), AuditFile))
	if err != nil {
		t.Fatal(err)
	}
	defer s.db.Close()
	s.limit, s.db.NoSync = 10, true
	for _, caller := range slices.Concat([]string{"quiet", "quiet"}, slices.Repeat([]string{"flood"}, 50)) {
		wantOK(t, "put", s.put(&pb.AuditEntry{Caller: caller}))
	}
	wantOK(t, "the result of a dropped entry", s.put(&pb.AuditEntry{Number: 3, Caller: "flood"}))
	entries, err := s.list("", fromNewest, 100)
	var got []int64
	for _, e := range entries {
		got = append(got, e.Number)
	}
	if want := []int64{52, 51, 50, 49, 48, 47, 46, 45, 2, 1}; !slices.Equal(got, want) || err != nil {
		t.Errorf("the log has the entries %v, %v; want %v", got, err, want)
	}
}

package access

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
)

func TestLogOut(t *testing.T) {
	for access := read; access <= admin; access++ {
		t.Run(accessName(access), func(t *testing.T) {
			f := start(t)
			session, token, err := f.tokens.redeem(f.session(access).Secret)
			wantOK(t, "logging in", err)
			_, otherToken, err := f.tokens.redeem(f.session(access).Secret)
			wantOK(t, "logging in elsewhere", err)
			browser := f.remote(token)
			awaitStreamEnd := openStream(t, browser)

			wantOK(t, "logging out", errorOf(browser.EndSession(t.Context(), new(pb.EndSessionRequest))))

			wantRefusal(t, "the open stream", awaitStreamEnd(), badToken, "logged out")
			wantRefusal(t, "a later call", status(t, browser), badToken, "logged out")
			wantOK(t, "a call from another session", status(t, f.remote(otherToken)))
			listed := xslices.Find(f.tokens.list(), func(t *pb.Token) bool { return t.Name == session.Name })
			if got := listed.GetState(); got != pb.Token_STATE_LOGGED_OUT {
				t.Errorf("state = %v, want STATE_LOGGED_OUT", got)
			}
			if audit := f.auditText(); !strings.Contains(audit, "EndSession") {
				t.Errorf("the audit log doesn't record the logout:\n%s", audit)
			}

			// The approvals stay in force until the operator revokes the session.
			if got := f.fake.revoked.Load(); got != nil {
				t.Errorf("logging out took back the approvals of %v", got)
			}
			revoked, err := f.operator.RevokeToken(t.Context(), &pb.RevokeTokenRequest{Name: session.Name})
			wantOK(t, "revoking the session", err)
			if state := revoked.GetToken().GetState(); state != pb.Token_STATE_REVOKED {
				t.Errorf("state after revoking = %v, want STATE_REVOKED", state)
			}
			if got := f.fake.revoked.Load(); got != session.Name {
				t.Errorf("revoking took back the approvals of %v, want %s", got, session.Name)
			}
		})
	}
}

// A token that could end itself would look dead to its holder, but would work again after a restart.
func TestOnlySessionsLogOut(t *testing.T) {
	f := start(t)
	program := f.remote(f.token("shop", admin))
	request := new(pb.EndSessionRequest)

	wantRefusal(t, "a token", errorOf(program.EndSession(t.Context(), request)),
		pb.ErrorInfo_REASON_REJECTED, "only a session")
	wantRefusal(t, "the operator's socket", errorOf(f.operator.EndSession(t.Context(), request)),
		pb.ErrorInfo_REASON_REJECTED, "only a session")
	wantOK(t, "a later call with the token", status(t, program))
}

// auditText returns the contents of all audit files.
func (f *fixture) auditText() string {
	f.t.Helper()
	paths, err := filepath.Glob(filepath.Join(f.cfg.path(AuditDir), "*"))
	wantOK(f.t, "listing the audit files", err)

	var all strings.Builder
	for _, path := range paths {
		text, err := os.ReadFile(path)
		wantOK(f.t, "reading an audit file", err)
		all.Write(text)
	}
	return all.String()
}

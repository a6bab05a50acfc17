package dashboard

import (
	"fmt"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/testutil/browser"
)

// statusWithToken returns the HTTP status of the node's response to a call.
func (p page) statusWithToken(token string) int {
	p.t.Helper()
	return browser.Eval[int](p.Browser, fmt.Sprintf(`fetch('frostfed.v1.MemberService/GetStatus', {
		method: 'POST', body: '{}', headers: { 'Content-Type': 'application/json', Authorization: 'Bearer ' + %q },
	}).then(response => response.status)`, token))
}

func TestProxyThatWantsAPasswordIsBlamed(t *testing.T) {
	p := newPage(t)
	for _, body := range []string{"<h1>401 Authorization Required</h1>", `{"message": "Unauthorized"}`} {
		p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_READ)
		p.AwaitText("Healthy.")

		p.run(`window.fetch = async () => new Response(%q, { status: 401 })`, body)

		p.AwaitText("A proxy in front of the node", "turn off password authentication")
		p.WantNoText("isn’t responding")
	}
}

func TestLogOutEndsTheSessionOnTheNode(t *testing.T) {
	p := newPage(t)
	status, err := p.cluster.Server("alice").Client().GetStatus(t.Context(), new(pb.GetStatusRequest))
	p.check("status", err)

	for _, access := range []pb.AccessLevel{pb.AccessLevel_ACCESS_LEVEL_READ, pb.AccessLevel_ACCESS_LEVEL_ADMIN} {
		p.logIn("alice", access)
		p.AwaitText("Healthy.")
		footer := browser.Eval[string](p.Browser, `document.querySelector('footer').innerText`)
		if want := "frostfed " + status.LibraryVersion; footer != want {
			t.Errorf("the footer is %q, want %q", footer, want)
		}
		token := browser.Eval[string](p.Browser, `sessionStorage.token`)
		if got := p.statusWithToken(token); got != 200 {
			t.Fatalf("%v: a call before logging out = %d, want 200", access, got)
		}

		p.Click("Log out")
		p.AwaitText("You’re logged out.")
		p.WantNoText("alice")
		if got := p.statusWithToken(token); got != 401 {
			t.Errorf("%v: a call with a copy of the token = %d, want 401", access, got)
		}
		p.await(`sessionStorage.length === 0`)
	}
	p.CheckLayout("logged-out")

	// If the answer is lost, the page can't claim that the session has ended.
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.")
	p.loseAnswer("EndSession")
	p.Click("Log out")
	p.AwaitText("didn’t confirm the logout", "frostfed admin token revoke session:")
	p.await(`sessionStorage.length === 0`)
	p.CheckLayout("log-out-unknown")
}

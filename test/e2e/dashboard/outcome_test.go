package dashboard

import (
	"fmt"
	"testing"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/browser"
)

const (
	unknownOutcome = "The outcome is unknown"
	nothingChanged = "Nothing was changed"
)

// replaceAnswers answers the next calls to a method with the given scripts, in order. Each evaluates to a response or a
// promise of one, and can call send() to pass the call on to the member.
func (p page) replaceAnswers(method string, scripts ...string) {
	p.t.Helper()
	var list string
	for _, script := range scripts {
		list += "send => " + script + ", "
	}
	p.run(`const real = fetch, answers = [%s];
		window.fetch = async (url, options) => {
			const send = () => real(url, options);
			return url.endsWith('/' + %q) && answers.length ? answers.shift()(send) : send();
		}`, list, method)
}

// memberError returns a script for replaceAnswers that evaluates to an error from the member.
func memberError(reason pb.ErrorInfo_Reason) string {
	return fmt.Sprintf(`Response.json({code: 'failed_precondition', message: 'injected error',
		details: [{type: 'frostfed.v1.ErrorInfo', debug: {reason: %q}}]}, {status: 400})`, reason)
}

// submit presses a dialog's button, and returns the heading of the error that follows.
func (p page) submit(button string) string {
	p.t.Helper()
	p.Click(button)
	p.await(`document.querySelector('dialog [role=alert]') && !document.querySelector('dialog [aria-disabled=true]')`)
	return browser.Eval[string](p.Browser, `document.querySelector('dialog [role=alert] h3').textContent`)
}

func TestOnlyTheMembersRefusalMeansThatNothingChanged(t *testing.T) {
	p := newPage(t, frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) { cfg.Validator = nil }))
	p.cluster.EnsureKey("releases", frostfed.WithSuite(frostfed.Ed25519))
	p.ask("bob", []byte("v1.0"), "")
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Review and approve")

	// None of these calls reach the member, so the request keeps waiting.
	refusal := memberError(pb.ErrorInfo_REASON_NOT_FOUND)
	answers := []struct{ name, script, want string }{
		{name: "a refusal", script: refusal, want: nothingChanged},
		{name: "a lost connection", script: `Promise.reject(new TypeError('reset'))`, want: unknownOutcome},
		{name: "a truncated response", script: `new Response('{')`, want: unknownOutcome},
		{name: "an empty error", script: `Response.json(null, {status: 502})`, want: unknownOutcome},
		{
			name:   "a proxy's refusal",
			script: `Response.json({code: 'permission_denied'}, {status: 403})`,
			want:   unknownOutcome,
		},
		{name: "an unknown outcome", script: memberError(pb.ErrorInfo_REASON_OUTCOME_UNKNOWN), want: unknownOutcome},
		{name: "an unexpected error", script: memberError(pb.ErrorInfo_REASON_INTERNAL), want: unknownOutcome},
	}
	for _, answer := range answers {
		p.replaceAnswers("AnswerSigningRequest", answer.script)
		p.Click("Review and approve")

		if got := p.submit("Approve"); got != answer.want {
			t.Errorf("after %s, the dialog says %q, want %q", answer.name, got, answer.want)
		}
		p.confirm("Close")
	}

	// An approval takes effect but its response is lost. Refusing the next attempt doesn't undo it.
	p.replaceAnswers("AnswerSigningRequest", `send().then(() => Promise.reject(new TypeError('reset')))`, refusal)
	p.Click("Review and approve")
	for _, button := range []string{"Approve", "Try again"} {
		if got := p.submit(button); got != unknownOutcome {
			t.Fatalf("after %q, the dialog says %q, want %q", button, got, unknownOutcome)
		}
	}
	p.confirm("Close")

	// The member's own refusals are recognized, even those that it sends before it has read the call.
	p.run(`const real = fetch;
		window.fetch = (url, options) => real(url, !url.endsWith('/Pause') ? options
			: {...options, headers: {...options.headers, Authorization: 'Bearer wrong'}})`)
	p.Click("Pause")
	if got := p.submit("Pause"); got != nothingChanged {
		t.Errorf("with a bad token, the dialog says %q, want %q", got, nothingChanged)
	}
}

func TestErrorAfterASuccessfulCallIsAnUnknownOutcome(t *testing.T) {
	p := newPageOf(t, []string{"alice", "bob"}, frostfedtest.WithBitcoin())
	p.cluster.Fund(100_000_000)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Spendable 1.00000000")
	p.checkPayment("rent", address(t, 0), "0.25 BTC")
	p.AwaitText("Pay “rent”?")

	// The form fails when it tries to show this proposal.
	p.replaceAnswers("Approve", `send().then(() => Response.json({name: 7, state: 7}))`)
	got := p.submit("Propose and approve")

	if got != unknownOutcome {
		t.Errorf("the dialog says %q, want %q", got, unknownOutcome)
	}
	if open := p.openProposals(); len(open) != 1 {
		t.Errorf("the attempt opened %d proposals, want 1", len(open))
	}
}

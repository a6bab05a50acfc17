package e2e

import (
	"testing"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/test/browser"
)

// TestMembersPage: on the page of a member with a bond its operator lets somebody join. Then the member is killed.
func TestMembersPage(t *testing.T) {
	c := newClub(t)
	b := browser.New(t)
	c.found()
	c.lockBonds()
	alice := c.members[0]
	open := func() {
		t.Helper()
		var s v1.NewSessionResponse
		alice.ok(&s, "open", "--print")
		b.Open(s.Page + "#t=" + s.Secret)
	}
	open()
	b.Says("Ready to sign.", "Nothing waits for you.", "4 of 4 here", "Epoch 0")
	b.Look("bonded")
	c.approve = func(m *member, proposal string) output {
		if m != alice {
			return m.run(t.Context(), "approve", proposal)
		}
		b.Says("erin wants to join", "One decision waits for you.", "4 of 5 members sign")
		b.Look("bonded-applicant")
		b.Click("Approve")
		b.Says("You have one vote, and cannot change it.")
		b.Look("bonded-vote")
		b.Click("Approve")
		b.Says("Nothing waits for you.")
		return output{}
	}
	c.join(alice, 0, 4)
	b.Says("5 of 5 here", "Epoch 1", "Epoch 1 begins", "erin wants to join")
	b.Look("bonded-joined")

	alice.kill()
	b.Says("No answer for", "What you see is old.")
	b.Silent("Ready to sign.")
	if shown := browser.Eval[int](b, `[...document.querySelectorAll('.good, .yes')].filter(e => !e.closest('[inert]')).length`); shown > 0 {
		t.Errorf("%d things still look good", shown)
	}
	b.Look("bonded-killed")
	alice.start()
	alice.await("it is back", func(s *v1.GetStatusResponse) bool { return s.Connected == 5 })
	open()
	b.Says("5 of 5 here", "Epoch 1")
}

// TestDisputedRewardPage: on the page of dave his operator accepts what three others say about a reward.
func TestDisputedRewardPage(t *testing.T) {
	f, _, _ := disagree(t)
	b := browser.New(t)
	f.mine(73) // then the members have tried to settle it
	var s v1.NewSessionResponse
	f.dave.ok(&s, "open", "--print")
	b.Open(s.Page + "#t=" + s.Secret)
	b.Says("Nobody is paid for block 1.", "One decision waits for you.", "Decide below.", "Who worked for block 1?", "4.31818182 BTC", "erin says the same as you. Four must agree.")
	b.Look("reward")
	b.Click("Compare and accept")
	b.Says("say about block 1?", "20 miners of 20 would get more or less", "−431,818,1")
	b.Look("reward-accept")
	b.Click("Accept")
	b.Says("Nothing is wrong.", "Nothing waits for you.") // with dave four agree
}

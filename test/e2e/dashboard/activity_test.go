package dashboard

import (
	"strconv"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/browser"
)

// awaitNewestActivity waits until the first row of recent activity contains all of the texts.
func (p page) awaitNewestActivity(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.await(`document.querySelector('#activity li')?.innerText.replace(/\s+/g, ' ').includes(` +
			strconv.Quote(text) + `)`)
	}
}

func TestRecentActivityShowsOutcomesNewestFirst(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.cluster.Fund(100_000_000)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("No recent activity")
	alice := p.cluster.Server("alice").Client()
	sign := func(key string, message byte) string {
		hash := &pb.SigningRequest_Bip340{Message: append(make([]byte, 31), message)}
		r := &pb.SigningRequest{Key: key, Payload: &pb.SigningRequest_Bip340_{Bip340: hash}}
		r, err := alice.CreateSigningRequest(t.Context(), &pb.CreateSigningRequestRequest{SigningRequest: r})
		p.check("request a signature", err)
		_, err = alice.WaitSigningRequest(t.Context(), &pb.WaitSigningRequestRequest{Name: r.Name})
		p.check("sign", err)
		return strings.TrimPrefix(r.Name, "signingRequests/")[:12]
	}

	// This proposal opens first and finishes last.
	slow := p.propose("bob", payout(t, "week 47", 2_150_000, 1_412_000))
	p.cluster.EnsureKey("orders")
	p.awaitNewestActivity(`key "orders" Approved`)

	// There are more requests than rows, so the page has to ask for the newest ones.
	oldest := sign("keys/orders", 0)
	var newest string
	for i := range byte(9) {
		newest = sign("keys/orders", i+1)
	}
	p.awaitNewestActivity("Sign a raw hash with key “orders” Signed", newest, strings.Repeat("00", 31)+"09")
	p.WantNoText(oldest)

	typo := p.propose("alice", payout(t, "wek 48", 5000))
	_, err := alice.WithdrawProposal(t.Context(), &pb.WithdrawProposalRequest{Name: typo})
	p.check("withdraw", err)
	p.awaitNewestActivity(`Pay "wek 48": 0.00005000 BTC to 1 address Withdrawn`)

	const markup = "<img src=x>"
	unwanted := p.propose("dave", payout(t, markup, 90_000_000))
	p.cluster.Settle()
	for _, member := range []string{"alice", "carol"} {
		request := &pb.RejectProposalRequest{Name: unwanted}
		_, err := p.cluster.Server(member).Client().RejectProposal(t.Context(), request)
		p.check("reject", err)
	}
	p.awaitNewestActivity(`Pay "`+markup+`": 0.90000000 BTC to 1 address Refused`, "by dave", "carol", "voted no")

	p.approve(slow, "carol", "dave")
	p.awaitNewestActivity(`Pay "week 47": 0.03562000 BTC to 2 addresses Approved`,
		"carol", "dave", "voted yes", "seen ")
	if rows := browser.Eval[int](p.Browser, `document.querySelectorAll('#activity li').length`); rows != 8 {
		t.Errorf("the activity has %d rows, want 8", rows)
	}
	p.CheckLayout("activity")

	p.run(`document.querySelector('#activity .more').click()`)
	p.AwaitText(oldest, `key "orders" Approved`)
	p.WantNoText("undefined", "Invalid Date")
}

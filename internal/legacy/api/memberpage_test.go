package api

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/test/browser"
	"github.com/frostfed/frostfed/test/kit"
)

// edit changes an answer of the member while it is on: one member alone cannot be in every state.
type edit struct {
	on     atomic.Bool
	change map[string]func(answer []byte) (proto.Message, error) // by procedure
}

// scene is a state of a federation with more members.
type scene struct {
	name       string
	t          int32
	here, away []string
	over       string // whom the first of them passes messages on to
	list       bool   // others want another list than this member
	unready    []*v1.Unready
	founding   *v1.Founding
	evidence   []*v1.Evidence
	pool       []*v1.PoolCoin
	says       []string
}

// edited is a change of the answer M. It begins with an empty one if the member refused to answer.
func edited[M any, P interface {
	*M
	proto.Message
}](change func(P)) func([]byte) (proto.Message, error) {
	return func(raw []byte) (proto.Message, error) {
		m := P(new(M))
		err := protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(raw, m)
		change(m)
		return m, err
	}
}

// TestMembersPage goes through the page as an operator does: from a secret that works once to a consent.
func TestMembersPage(t *testing.T) {
	const reference = "<img src=x onerror=document.title=1>"
	asked := &edit{change: map[string]func([]byte) (proto.Message, error){ // others want a list
		frostfedv1connect.MemberServiceListPayoutListsProcedure: edited(func(a *v1.ListPayoutListsResponse) {
			l := a.Lists[len(a.Lists)-1]
			l.Own, l.Consents, l.Consenting, l.State, l.Reference = false, 0, nil, v1.RequestState_REQUEST_STATE_WAITING, reference
		}),
	}}
	bonds := &edit{change: map[string]func([]byte) (proto.Message, error){ // there are epochs
		frostfedv1connect.MemberServiceGetMembershipProcedure: edited(func(a *v1.GetMembershipResponse) {
			proto.Merge(a, &v1.GetMembershipResponse{Role: "member", Epoch: 3, Acting: true, Since: 90, T: 1, N: 1, Pot: 249444, ExitHeight: 1133, Stage: "waiting",
				Lost:      []*v1.CoinLost{{Epoch: 1, Outpoint: "ab:0", Amount: 5000, Height: 100}},
				Members:   []*v1.EpochMember{{Member: &v1.Member{Name: "alice"}, Bond: 2000000, Self: true}},
				Proposals: []*v1.Proposal{{Id: "5f02", Kind: "join", About: &v1.Member{PeerId: "12D3KooWN2AQs69qoLREnf1FwiXKEV8ePwinms44NAL4sT53XaHk"}, Name: "frank", Bond: 2000000, Expires: 200, Needed: 1, Open: true}}})
		}),
	}}
	var now atomic.Pointer[scene]
	var rows []*v1.Payee                                                    // of the list of this member
	others := &edit{change: map[string]func([]byte) (proto.Message, error){ // there are other members
		frostfedv1connect.MemberServiceGetStatusProcedure: edited(func(a *v1.GetStatusResponse) {
			s := now.Load()
			a.N, a.T, a.Ready, a.Unready = int32(1+len(s.here)+len(s.away)), s.t, s.unready == nil, s.unready
		}),
		frostfedv1connect.MemberServiceListMembersProcedure: edited(func(a *v1.ListMembersResponse) {
			s := now.Load()
			for i, name := range slices.Concat(s.away, s.here) {
				m := &v1.MemberStatus{Member: &v1.Member{Name: name, PeerId: name}, Up: i >= len(s.away), Route: "direct", RttMs: float64(i)}
				if name == s.over {
					m.Route, m.Hops = "members", []*v1.Member{{Name: s.here[0], PeerId: s.here[0]}}
				}
				a.Members = append(a.Members, m)
			}
		}),
		frostfedv1connect.MemberServiceListEvidenceProcedure: edited(func(a *v1.ListEvidenceResponse) { a.Evidence = now.Load().evidence }),
		frostfedv1connect.MemberServiceGetPoolProcedure:      edited(func(a *v1.GetPoolResponse) { a.Coins = now.Load().pool }),
		frostfedv1connect.MemberServiceDiffRewardProcedure: edited(func(a *v1.DiffRewardResponse) {
			proto.Merge(a, &v1.DiffRewardResponse{Member: &v1.Member{Name: "bob"}, Accounts: 907, Behind: 3, Miners: []*v1.MinerDiff{{Address: "bcrt1q" + strings.Repeat("q", 38), Difference: 1456}, {Address: "bcrt1p" + strings.Repeat("p", 58), Difference: -1456}}})
		}),
		frostfedv1connect.MemberServiceListPayoutListsProcedure: edited(func(a *v1.ListPayoutListsResponse) {
			if now.Load().list {
				own := a.Lists[len(a.Lists)-1]
				own.State, own.Needed = v1.RequestState_REQUEST_STATE_WAITING, 3
				l := proto.CloneOf(own)
				l.Id, l.Own, l.Consents, l.Total = "other", false, 2, l.Total+5000
				l.Consenting = []*v1.Member{{Name: "bob"}, {Name: "carol"}}
				a.Lists = append(a.Lists, l)
			}
		}),
		frostfedv1connect.MemberServiceGetPayoutListProcedure: edited(func(a *v1.GetPayoutListResponse) {
			if a.List == nil { // this member does not have the other one
				a.Payees = []*v1.Payee{proto.CloneOf(rows[0]), rows[1]}
				a.Payees[0].Amount += 5000
			}
		}),
	}}
	unfounded := &edit{change: map[string]func([]byte) (proto.Message, error){
		frostfedv1connect.MemberServiceGetMembershipProcedure: edited(func(a *v1.GetMembershipResponse) { a.Founding = now.Load().founding }),
	}}
	edits := []*edit{asked, bonds, others, unfounded}
	var down atomic.Bool // the member does not answer
	var handler http.Handler
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() && strings.HasPrefix(r.URL.Path, "/"+frostfedv1connect.MemberServiceName) {
			panic(http.ErrAbortHandler)
		}
		if r.URL.Path == frostfedv1connect.MemberServicePayProcedure {
			asked.on.Store(false)
		}
		for _, e := range edits {
			change := e.change[r.URL.Path]
			if change == nil || !e.on.Load() {
				continue
			}
			r.Header.Del("Accept-Encoding")
			recorded := httptest.NewRecorder()
			handler.ServeHTTP(recorded, r)
			m, err := change(recorded.Body.Bytes())
			if err != nil {
				t.Error(err)
			}
			body, err := strictJSON{}.Marshal(m)
			if err != nil {
				t.Error(err)
			}
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(body)
			return
		}
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close) // after the browser
	b := startBrowser(t)
	m := newMember(t, nil)
	handler = m.api.Page(nil)
	ctx := t.Context()
	open := func() string {
		return server.URL + "/#t=" + ok[v1.NewSessionResponse](t)(m.client.NewSession(ctx, ask(&v1.NewSessionRequest{}))).Secret
	}

	b.Open(server.URL)
	b.Says("This page has no access.", "frostfed open")
	address := open()
	b.Open(address)
	b.Says("Cannot sign.", "There is no key yet", "Nothing waits for you.", "alice’s member")
	if at := browser.Eval[string](b, `location.href`); at != server.URL+"/" {
		t.Errorf("the address is still %s", at)
	}
	if cookie := browser.Eval[string](b, `document.cookie`); cookie != "" {
		t.Errorf("there is a cookie: %s", cookie)
	}
	b.Look("member-empty")

	// It follows events, without being loaded again.
	m.fund(m.newKey("main"))
	b.Says("Ready to sign.", "Nothing is wrong.", "50.00000000 BTC", "Coin received", "block 101")
	b.Look("member")

	ok[v1.AddPayoutListResponse](t)(m.client.AddPayoutList(ctx, ask(&v1.AddPayoutListRequest{File: payees(t, "week", 3)})))
	b.Says("In the mempool, waits for a block.")
	m.mine(1)
	b.Says("1 block deep", "week is paid")

	// A list that the coins do not suffice for, so that it stays.
	bonus := payees(t, "bonus", 2)
	bonus.Content = bytes.ReplaceAll(bonus.Content, []byte("10001"), []byte("9900000000"))
	ok[v1.AddPayoutListResponse](t)(m.client.AddPayoutList(ctx, ask(&v1.AddPayoutListRequest{File: bonus})))
	b.Says("bonus")
	asked.on.Store(true)
	m.mine(1)
	b.Says("One decision waits for you.", reference+" waits for your consent", "With yours it is paid.")
	b.Look("member-decision")
	b.Click("Read the list and consent")
	b.Says("99.00010000 BTC go to 2 addresses", "9,900,000,000 sat")
	b.Look("member-consent")
	b.Click("Not now")
	b.Says("One decision waits for you.")
	if !asked.on.Load() {
		t.Error("'Not now' consented")
	}

	// By keyboard: the skip link leads to what waits, Escape changes nothing, and the focus stays near.
	focus := func(want string) {
		t.Helper()
		kit.Eventually(t, "the focus is on "+want, func(context.Context) error { // what an event changed may be there before the focus moves
			if got := b.Focus(); !strings.HasPrefix(got, want) {
				return fmt.Errorf("it is on %q", got)
			}
			return nil
		})
	}
	b.Open(server.URL)
	b.Says("One decision waits for you.", "week is paid") // what happened before the page was opened
	b.Press(browser.Tab)
	focus("Skip to what waits")
	b.Press(browser.Enter, browser.Tab)
	focus("Read the list and consent")
	b.Press(browser.Enter)
	focus("Not now")
	b.Press(browser.Escape)
	focus("Read the list and consent")
	b.Press(browser.Enter, browser.Tab)
	focus("Consent")
	if !asked.on.Load() {
		t.Error("a key consented that should not")
	}
	b.Press(browser.Enter)
	b.Says("Nothing waits for you.")
	focus("waits")
	if asked.on.Load() {
		t.Error("the consent did not reach the member")
	}

	// An applicant. This member has no epochs in truth, so it refuses the vote, and the page says why.
	bonds.on.Store(true)
	m.mine(1)
	b.Says("1 coin lost at old addresses.", "One decision waits for you.", "frank wants to join", "Epoch 3", "0.02 BTC")
	b.Look("member-applicant")
	b.Click("Approve")
	b.Says("You have one vote, and cannot change it.")
	b.Click("Approve")
	b.Says("The members of this federation never change")
	b.Look("member-vote-refused")
	b.Click("Not now")
	bonds.on.Store(false)

	// What one member alone cannot be in.
	self := ok[v1.GetStatusResponse](t)(m.client.GetStatus(ctx, ask(&v1.GetStatusRequest{}))).Self
	var many []string
	for i := range 48 {
		many = append(many, fmt.Sprintf("member-%d-with-a-long-name", i+2))
	}
	lists := ok[v1.ListPayoutListsResponse](t)(m.client.ListPayoutLists(ctx, ask(&v1.ListPayoutListsRequest{}))).Lists
	rows = ok[v1.GetPayoutListResponse](t)(m.client.GetPayoutList(ctx, ask(&v1.GetPayoutListRequest{ListId: lists[len(lists)-1].Id}))).Payees
	for _, s := range []scene{
		{name: "busy", t: 3, here: []string{"bob", "carol", "dave"}, over: "dave", list: true,
			says: []string{"Ready to sign.", "One decision waits for you.", "Your list for bonus differs in one row", "+5,000 sat", "bob and carol consent. With yours it is paid.", "dave: over bob"}},
		{name: "away", t: 4, here: []string{"bob", "carol", "dave"}, away: []string{"erin"}, says: []string{"Ready to sign.", "erin is away.", "If one more goes, nothing is paid."}},
		{name: "stuck", t: 4, here: []string{"bob", "carol"}, away: []string{"dave", "erin"}, unready: []*v1.Unready{{Check: "members", Reason: "3 of 4 members are here"}},
			says: []string{"Cannot sign.", "dave and erin are away.", "One must come back.", "Stuck:"}},
		{name: "chain", t: 2, here: []string{"bob", "carol"}, unready: []*v1.Unready{{Check: "chain", Reason: "connection refused", Action: "start the Bitcoin node"}},
			says: []string{"Cannot sign.", "The Bitcoin node does not answer", "connection refused"}},
		{name: "proof", t: 2, here: []string{"bob", "carol"}, evidence: []*v1.Evidence{{Culprit: &v1.Member{Name: "bob"}, Kind: "sign_bad_partial"}},
			says: []string{"Ready to sign.", "There is proof against bob."}},
		{name: "pool", t: 2, here: []string{"bob", "carol"}, pool: []*v1.PoolCoin{{Outpoint: "cd:0", Height: 7, State: "open"}, {Outpoint: "ef:0", Height: 1 << 20, State: "open"},
			{Outpoint: "01:0", Height: 8, State: "unknown"}, {Outpoint: "23:0", Height: 9, State: "credited", Outdated: true}},
			says: []string{"Ready to sign.", "Three things are wrong.", "Nobody is paid for block 7", "frostfed pool accept", "1 coin of the pool without an owner", "An old address of the pool was paid by block 9"}},
		{name: "founding", t: 2, here: []string{"bob", "carol"}, unready: []*v1.Unready{{Check: "key"}},
			founding: &v1.Founding{Stage: "depositing", DepositAddress: "bcrt1p" + strings.Repeat("q", 58), DepositAmount: 2050000,
				Founders: []*v1.Founder{{Member: self, Announced: true}, {Member: &v1.Member{Name: "bob"}, Deposit: "1", Ripe: true}}},
			says: []string{"Not founded yet.", "One decision waits for you.", "Pay your bond", "0.02050000 BTC"}},
		{name: "crowd", t: 34, here: many, away: []string{"member-1-with-a-long-name"}, says: []string{"49 of 50 here, 34 sign", "member-1-with-a-long-name is away.", "48 others"}},
	} {
		now.Store(&s)
		others.on.Store(true)
		unfounded.on.Store(s.founding != nil)
		m.mine(1)
		b.Says(s.says...)
		b.Look("member-" + s.name)
	}

	// Members computed different owners for a reward. This member has no such coin in truth, and the page says so.
	bob, carol, dave := &v1.Member{Name: "bob", PeerId: "bob"}, &v1.Member{Name: "carol", PeerId: "carol"}, &v1.Member{Name: "dave", PeerId: "dave"}
	now.Store(&scene{t: 3, here: []string{"bob", "carol", "dave"}, pool: []*v1.PoolCoin{{Outpoint: strings.Repeat("cd", 32) + ":0", Height: 7, Amount: 118118677, State: "open", Tables: []*v1.PoolTable{
		{Member: self, Owners: "0a0a0a"}, {Member: bob, Owners: "0b0b0b", Differs: 2579}, {Member: carol, Owners: "0c0c0c", Differs: 1456}, {Member: dave, Owners: "0c0c0c", Differs: 1456}}}}})
	m.mine(1)
	b.Says("Nobody is paid for block 7.", "One decision waits for you.", "Decide below.", "Who worked for block 7?", "carol and dave", "0.00001456 BTC", "0.00002579 BTC", "Nobody says the same as you. Three must agree.")
	b.Look("member-reward")
	b.Click("Compare and accept") // the last, which is that of bob
	b.Says("Accept what bob says about block 7?", "The pool node of bob had counted 3 shares less. 2 miners of 907", "+1,456 sat", "−1,456 sat")
	b.Look("member-reward-accept")
	b.Click("Accept")
	b.Says("No such reward waits for its owners.")
	b.Click("Not now")
	b.Says("One decision waits for you.")
	b.Click("Keep mine")
	b.Says("Nothing waits for you.", "People decide with 'frostfed pool accept'.")
	others.on.Store(false)

	// A second use of the secret, and a page of another site.
	b.Open(address)
	b.Says("This page has no access.", "This secret was used already")
	b.Look("member-no-access")
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+frostfedv1connect.MemberServiceGetStatusProcedure, strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Origin", "https://evil.example")
	resp, err := server.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusForbidden {
		t.Errorf("a foreign origin got %s", resp.Status)
	}

	// Without an answer nothing may look good.
	b.Open(open())
	b.Says("Ready to sign.")
	down.Store(true)
	b.Says("No answer for", "What you see is old.")
	b.Silent("Ready to sign.")
	b.Look("member-silent")
	b.Open(server.URL)
	b.Says("The member does not answer.", "frostfed doctor")
	b.Look("member-lost")
	down.Store(false)
	b.Says("Ready to sign.")
}

// TestRestartedMembersPage leaves the page open while the member restarts, which ends all sessions.
func TestRestartedMembersPage(t *testing.T) {
	m := newMember(t, nil)
	var running atomic.Pointer[API]
	running.Store(m.api)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { running.Load().Page(nil).ServeHTTP(w, r) }))
	t.Cleanup(server.Close) // after the browser
	b := startBrowser(t)
	b.Open(server.URL + "/#t=" + ok[v1.NewSessionResponse](t)(m.client.NewSession(t.Context(), ask(&v1.NewSessionRequest{}))).Secret)
	b.Says("Nothing waits for you.")
	restarted, err := New(m.deps)
	if err != nil {
		t.Fatal(err)
	}
	running.Store(restarted)
	b.Says("This page has no access.", "This member does not know the token.", "Sessions end after 12 hours, and when the member restarts. Run frostfed open")
	b.Look("member-restarted")
}

// A list that the operator added and the policy refused is not a proposal of other members.
func TestRefusedListIsExplainedOnMembersPage(t *testing.T) {
	m := newMember(t, func(cfg *policy.Config) { cfg.DailyLimit = 1000 })
	server := httptest.NewServer(m.api.Page(nil))
	t.Cleanup(server.Close) // after the browser
	b := startBrowser(t)
	m.fund(m.newKey("main"))
	_, err := m.client.AddPayoutList(t.Context(), ask(&v1.AddPayoutListRequest{File: payees(t, "week", 3)}))
	if err == nil {
		t.Fatal("adding a list above daily_limit succeeded, want a refusal")
	}
	session := ok[v1.NewSessionResponse](t)(m.client.NewSession(t.Context(), ask(&v1.NewSessionRequest{})))
	b.Open(server.URL + "/#t=" + session.Secret)
	b.Says("policy does not allow week", "daily_limit", "frostfed payouts remove")
	b.Silent("Other members want", "You have not added")
	b.Look("member-refused")
}

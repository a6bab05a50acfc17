package dashboard

import (
	"encoding/hex"
	"strconv"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/p2p"
)

func TestLinkWorksOnceAndLeavesNoSecretBehind(t *testing.T) {
	p := newPage(t)
	link := p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.")
	if left := browser.Eval[string](p.Browser, `location.hash + document.cookie`); left != "" {
		t.Errorf("URL fragment and cookies = %q, want nothing", left)
	}
	p.Open(link)
	p.AwaitText("Healthy.", "you’re still in your earlier session")

	p.run(`sessionStorage.clear()`) // as in another tab
	p.Open(link)
	p.AwaitText("You’re not logged in.", "frostfed dashboard")
	p.CheckLayout("no-session")
}

func TestDashboardIsHealthyOnlyWhileTheLogAdvances(t *testing.T) {
	p := newPage(t)
	p.cluster.EnsureKey("orders")
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.", "4 of 4 online", "orders", "Recovery file", "regtest")
	p.WantNoText("Total balance", "Ledger", "Payouts", "treasury/") // this federation holds no bitcoin
	p.CheckLayout("without-bitcoin")

	api := p.cluster.Server("alice").Client()
	payload := &pb.SigningRequest_Bip340_{Bip340: &pb.SigningRequest_Bip340{Message: make([]byte, 32)}}
	r := &pb.SigningRequest{Key: "keys/orders", Payload: payload}
	r, err := api.CreateSigningRequest(t.Context(), &pb.CreateSigningRequestRequest{SigningRequest: r})
	p.check("request a signature", err)
	r, err = api.WaitSigningRequest(t.Context(), &pb.WaitSigningRequestRequest{Name: r.Name})
	p.check("sign", err)

	p.Click("orders")
	p.AwaitText("Public key", "tr(", "Signed", hex.EncodeToString(r.Result))
	p.CheckLayout("key")
	p.confirm("Close")

	p.cluster.Stop("dave")
	p.AwaitText("Degraded.", "3 of 4 online", "one more failure will halt", "The operator of dave must", "last seen")
	p.WantNoText("Healthy.")
	p.cluster.Stop("carol")
	p.AwaitText("Halted. Too few members are online.")
	p.WantNoText("Healthy.")
	p.CheckLayout("no-quorum")

	p.cluster.Stop("alice")
	p.AwaitText("The node isn’t responding.", "frostfed doctor")
	p.await(`[...document.querySelectorAll('main button')].every(button => button.closest('[inert]'))`)
	p.CheckLayout("down")

	p.cluster.Start("carol")
	p.cluster.Start("alice")
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("can't reach dave, and one more failure")

	ref := func(name string) []*pb.MemberRef { return []*pb.MemberRef{{Name: name, DisplayName: name}} }
	node := func(name string, r pb.Member_Reachability) *pb.Member {
		return &pb.Member{Name: name, DisplayName: name, Role: pb.Role_ROLE_MEMBER, Reachability: r}
	}
	nodes := []*pb.Member{
		node("alice", pb.Member_REACHABILITY_SELF),
		node("bob", pb.Member_REACHABILITY_DIRECT),
		node("carol", pb.Member_REACHABILITY_FORWARDED),
		node("dave", pb.Member_REACHABILITY_DIRECT),
	}
	nodes[2].Forwarders = ref("bob")
	nodes[2].BitcoinNodeOutage = pb.Member_OUTAGE_BEHIND
	nodes[3].Connection = &pb.Connection{Path: pb.Connection_PATH_RELAYED}
	p.overlay("ListMembers", &pb.ListMembersResponse{Members: nodes})
	p.overlay("GetStatus", &pb.Status{Self: ref("alice")[0], Diagnoses: []*pb.Diagnosis{{
		Level:   pb.Diagnosis_LEVEL_PROBLEM,
		Kind:    "stalled",
		Members: ref("bob"),
		Cause:   "the log is stalled",
		Action:  "the operator of bob must run 'frostfed status'",
	}}})
	p.AwaitText("online, not voting", "2 of 4 voting", "forwarded by bob", "relayed", "carol Bitcoin node behind")
	p.await(`['direct', 'relayed', 'forwarded', 'idle'].every(c => document.querySelector('.routes > svg .' + c))`)
	p.CheckLayout("stalled")
}

func TestDashboardShowsARelayedMember(t *testing.T) {
	var relay []string
	hide := frostfedtest.WithConfig(func(_ string, cfg *frostfed.Config) {
		if relay != nil {
			cfg.Seeds = relay
			cfg.Listen = []string{}
			cfg.Reachability = p2p.ReachPrivate
		}
	})
	p := newPageOf(t, []string{"alice", "bob", "carol"}, hide)

	// Neither can be dialed, so they need bob's relay.
	relay = p.cluster.Member("bob").Addrs()
	p.cluster.Restart("alice")
	p.cluster.Restart("carol")
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_READ)

	p.AwaitText("bob direct", "carol relayed", "3 of 3 online")
	p.await(`document.querySelector('.routes > svg .relayed')`)
}

func TestRestartEndsTheSession(t *testing.T) {
	p := newPage(t)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.")
	p.Click("Pause signing")
	p.cluster.Restart("alice")
	link := p.newLink("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN) // the listener starts with the first session
	p.AwaitText("You’re not logged in.")
	p.await(`!document.querySelector('dialog').open`)

	// The new link only differs in its fragment, so the page has to reload itself. The driver can't follow that, so it
	// loads the page instead.
	p.run(`navigation.onnavigate = e => { if (window.reloads = e.navigationType === 'reload') e.preventDefault() };
		location.href = %q`, link)
	p.await(`window.reloads`)
	p.Open(link)
	p.AwaitText("Healthy.")
}

func TestOperatorAdmitsANewMember(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	cfg := p.cluster.Config("frank")
	card, err := frostfed.Init(cfg, "frank")
	p.check("init", err)
	invitation, err := p.cluster.Member("alice").Invite(t.Context())
	p.check("invite", err)
	p.check("join", frostfed.Join(cfg, invitation))
	p.cluster.Start("frank")
	p.logIn("frank", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("This node hasn't been admitted yet.")
	p.WantNoText("Pay a")
	p.CheckLayout("outsider")

	p.cluster.Stop("dave") // so that the new member stays pending
	admit := &pb.Proposal_AdmitMember_{AdmitMember: &pb.Proposal_AdmitMember{Card: string(card), Committee: 1}}
	p.approve(p.propose("bob", &pb.Proposal{Change: admit}), "carol")
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_APPROVE)
	p.AwaitText("Admit frank (fingerprint ", "Show the card")
	p.WantNoText(string(card))
	p.CheckLayout("admit")
	p.Click("Reject")
	p.confirm("Reject")
	p.AwaitText("This node voted no", "alice voted no", "need a session with admin access", "dashboard --access admin")
	p.WantNoText("Review and approve")
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Review and approve")
	p.Click("Review and approve")
	p.confirm("Approve")
	p.AwaitText("frank Pending")
	p.CheckLayout("reconfiguration")

	p.logIn("frank", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("admitted but isn't a member yet.")
	p.WantNoText("Pay a", "Pause signing")
	p.CheckLayout("pending-member")
}

func TestOperatorRemovesALeaverAfterANoticeAndAPreview(t *testing.T) {
	p := newPage(t)
	p.check("leave", p.cluster.Member("dave").Leave(t.Context()))
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("A notice needs your attention.", "dave has asked to leave", "--replace dave", "member remove dave")

	status, err := p.cluster.Server("alice").Client().GetStatus(t.Context(), new(pb.GetStatusRequest))
	p.check("status", err)
	p.cluster.Stop("dave")
	remove := &pb.Proposal_RemoveMember{Member: status.Notices[0].Member.Name, RemainingCount: 3, Committee: 1}
	p.approve(p.propose("bob", &pb.Proposal{Change: &pb.Proposal_RemoveMember_{RemoveMember: remove}}), "carol")
	p.AwaitText("alice, bob, carol", "2 of 3 can sign (now 3 of 4)", "0 malicious (now 1)", "can't be reached")
	p.WantNoText("An attack can look just like an outage")
	p.CheckLayout("notice")
	p.Click("Review and approve")
	p.CheckLayout("preview")
	p.confirm("Weaken and approve")
	p.AwaitText("3 of 3 online", "No pending approvals.")
}

func TestWholeDescriptionIsShownAndHostileTextStaysText(t *testing.T) {
	const markup = `<img src=x onerror="window.hacked=1">`
	hostile := &pb.MemberRef{Name: "members/x", DisplayName: markup + "\u202e" + strings.Repeat("W", 64)}
	txid := strings.Repeat("5e", 32)
	p := newPage(t, frostfedtest.WithBitcoin())
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Healthy.")

	// The dashboard must show every part of the node's description, whatever the kind of proposal.
	var shown []string
	text := func(part string) string {
		shown = append(shown, "In the "+part+": "+markup+"␣\ufffd\ufffd↵")
		return "In the " + part + ": " + markup + "\u00a0\u200c\u202e\n"
	}
	described := &pb.Proposal{
		Review: &pb.Review{
			Title:   text("title"),
			Context: text("context"),
			Details: []*pb.Review_Detail{
				{Label: "plain", Text: text("detail")}, {Label: "literal", Text: text("literal"), Literal: true},
			},
			Columns: []string{"Output", "Path", "Key"},
			Rows:    []*pb.Review_Row{{Cells: []string{text("first cell"), "/0/7", text("last cell")}}},
			Effect:  text("effect"),
		},
		Preview: &pb.Preview{
			Facts:    []*pb.Preview_Fact{{Label: "fact", Text: text("fact")}},
			Warnings: []string{text("warning")},
		},
	}
	unreadable := &pb.Proposal{Review: &pb.Review{Title: "a proposal", Problem: "unreadable " + markup}}
	payday := &pb.Proposal{
		Review: &pb.Review{Title: "payday"},
		Change: &pb.Proposal_Payday_{Payday: new(pb.Proposal_Payday)},
	}
	all := []*pb.Proposal{payday, unreadable, described} // Click picks the last one
	for i, proposal := range all {
		proposal.Name = "proposals/" + strconv.Itoa(i+1)
		proposal.State = pb.Proposal_STATE_OPEN
		proposal.AwaitsOperator = true
		proposal.Author = hostile
	}
	described.YesVoters = []*pb.MemberRef{hostile}
	p.overlay("ListProposals", &pb.ListProposalsResponse{Proposals: all})
	p.overlay("ListMembers", &pb.ListMembersResponse{Members: []*pb.Member{{
		Name:         hostile.Name,
		DisplayName:  hostile.DisplayName,
		Role:         pb.Role_ROLE_LEAVING,
		Causes:       []pb.Member_Cause{pb.Member_CAUSE_CHEATED},
		Reachability: pb.Member_REACHABILITY_SILENT,
	}}})
	p.AwaitText("3 proposals waiting for you.", "You can’t approve this here: unreadable "+markup)
	p.await(`document.querySelector('#proposal-1').textContent.includes('Not verified')`)
	p.await(`!document.querySelector('#proposal-2').innerText.includes('Review and approve')`)
	p.CheckLayout("descriptions")
	p.Click("Review and approve")
	dialog := browser.Eval[string](p.Browser, `document.querySelector('dialog').innerText`)
	for _, want := range shown {
		if !strings.Contains(dialog, want) {
			t.Errorf("the dialog shows %q, want it to contain %q", dialog, want)
		}
	}
	p.WantNoText("undefined", "NaN")
	p.CheckLayout("description")
	p.confirm("Close")

	p.overlay("GetWalletStatus", &pb.WalletStatus{
		Hold:               pb.WalletStatus_HOLD_UNRECOGNIZED_SPEND,
		UnrecognizedSpends: []*pb.WalletStatus_UnrecognizedSpend{{Txid: txid, Height: 101, Key: "keys/treasury/1"}},
	})
	p.overlay("ListProposals", &pb.ListProposalsResponse{Proposals: all[2:]})
	twoSteps := []string{"run 'frostfed " + markup + "'", "call the others"}
	p.overlay("GetStatus", &pb.Status{Diagnoses: []*pb.Diagnosis{
		{Level: pb.Diagnosis_LEVEL_PROBLEM, Cause: "a theft by " + markup, Action: "act", Steps: twoSteps},
		{Level: pb.Diagnosis_LEVEL_WARNING, Cause: "the Bitcoin node is not ready", Action: markup},
		{Level: pb.Diagnosis_LEVEL_WARNING, Kind: "transaction_rejected", Cause: "a payment was rejected",
			Action: "act", Detail: "for tokens-olga " + markup},
		{Level: pb.Diagnosis_LEVEL_OK, Cause: "a key ceremony is waiting for " + hostile.DisplayName, Action: markup},
	}, Pauses: []*pb.Status_Pause{{Member: hostile, Reason: markup}}})
	p.overlay("ListLedgerEntries", &pb.ListLedgerEntriesResponse{LedgerEntries: []*pb.LedgerEntry{
		{Account: "treasury", Kind: pb.LedgerEntry_KIND_UNRECOGNIZED_SPEND, OutSat: 2_100_000_000_000_000, Txid: txid},
		{Account: "pool", Kind: pb.LedgerEntry_KIND_MINING_REWARD, InSat: -312_500_000, Reversal: true, Txid: txid},
		{Account: "pool", Kind: pb.LedgerEntry_KIND_MINING_REWARD, InSat: 312_500_000, ReversedBy: 2, Label: markup},
	}})
	p.AwaitText("A theft by", "Unrecognized transactions", "The Bitcoin node is not ready",
		"A key ceremony is waiting", "21,000,000.00000000", "−3.12500000", "tokens-olga")
	p.AwaitText("Don’t pay this federation")
	p.WantNoText("Healthy.", "New address")
	p.await(`document.querySelector('.lead ol li:nth-child(2)')?.textContent === 'Call the others.'`)
	p.CheckLayout("problems")
	if browser.Eval[bool](p.Browser, `'hacked' in window || document.querySelector('main img') !== null`) {
		t.Error("text from another member was rendered as markup")
	}
}

// This tests how rule keys-11 is shown.
func TestDashboardSaysFirstThatAMajorityStillSigns(t *testing.T) {
	p := newPageOf(t, []string{"alice", "bob", "carol", "dave", "erin"})
	p.cluster.EnsureKey("releases", frostfed.WithSuite(frostfed.Ed25519), frostfed.WithMajority())
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	rotate := &pb.Proposal_RotateShares_{RotateShares: &pb.Proposal_RotateShares{Committee: 1}}
	p.approve(p.propose("bob", &pb.Proposal{Change: rotate}), "carol")
	p.AwaitText("A proposal needs 2 more approvals.")
	p.cluster.Stop("dave")
	p.cluster.Stop("erin")
	p.AwaitText("Majority keys can still sign, but too few members are online to vote.", "3 of 5 online, 4 to vote")
	p.CheckLayout("majority")
}

package dashboard

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/frostfed/frostfed"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

const outOfDate = "May be out of date"

// sectionUsesLog says whether each of the dashboard's sections shows figures from the log, and must therefore be marked
// when they may be out of date. Sections are identified by their ARIA labels.
var sectionUsesLog = map[string]bool{
	"Inbox":          true,
	"activity-title": true,
	"backup-title":   true, // the recovery file follows the log
	"balance-title":  true,
	"bonds-title":    true,
	"keys-title":     true,
	"ledger-title":   true,
	"members-title":  true,
	"payouts-title":  true,
	"pool-title":     true,
	"spending-title": true,
	"sweeps-title":   true,

	"new-addresses-title": false, // a key change can't be undone
	"receive-title":       false, // addresses only appear in its dialogs
	"submissions-title":   false, // part of the status
	"waits-title":         false, // part of the status
}

// TestEverySectionIsClassified reads the source, because some sections only appear in rare states.
func TestEverySectionIsClassified(t *testing.T) {
	section := regexp.MustCompile(`<section[^>]*?(?:aria-label(?:ledby)?="([^"]*)"[^>]*)?>`)
	found := make(map[string]bool)
	files := os.DirFS("../../../internal/server/web")
	for _, path := range append(must.Get(fs.Glob(files, "js/dashboard/*.js")), "js/dashboard.js") {
		for _, match := range section.FindAllStringSubmatch(string(must.Get(fs.ReadFile(files, path))), -1) {
			found[match[1]] = true
			if _, ok := sectionUsesLog[match[1]]; !ok {
				t.Errorf("%s has %s, which isn't in sectionUsesLog", path, match[0])
			}
		}
	}

	for label := range sectionUsesLog {
		if !found[label] {
			t.Errorf("sectionUsesLog has %q, but the dashboard doesn't", label)
		}
	}
}

// wantNotes checks that exactly the sections that use the log have this note, and returns the notes by section.
func (p page) wantNotes(note string) map[string]string {
	p.t.Helper()
	notes := browser.Eval[map[string]string](p.Browser, `Object.fromEntries([...document.querySelectorAll('section')]
		.filter(s => s.innerText.trim())
		.map(s => [s.getAttribute('aria-labelledby') ?? s.ariaLabel, s.querySelector('.as-of')?.innerText ?? '']))`)

	for label, got := range notes {
		var want string
		if sectionUsesLog[label] {
			want = note
		}
		if got != want {
			p.t.Errorf("section %q has the note %q, want %q", label, got, want)
		}
	}
	return notes
}

// wantDialogNote opens a dialog, waits for some of its text, checks its note, and closes it.
func (p page) wantDialogNote(button, text, want string) {
	p.t.Helper()
	p.Click(button)
	p.await(fmt.Sprintf(`document.querySelector('dialog[open]')?.innerText.includes(%q)`, text))
	if got := browser.Eval[string](p.Browser, `document.querySelector('dialog .as-of')?.innerText ?? ''`); got != want {
		p.t.Errorf("the dialog for %q has the note %q, want %q", button, got, want)
	}
	p.confirm("Close")
}

// noteAtTip returns the note for a member's latest block.
func (p page) noteAtTip(member string) string {
	p.t.Helper()
	balance, err := p.cluster.Server(member).Client().GetBalance(p.t.Context(), new(pb.GetBalanceRequest))
	p.check("get the balance", err)
	return fmt.Sprintf("%s: as of block %d", outOfDate, balance.Height)
}

func TestHaltedMemberMarksEverythingThatComesFromTheLog(t *testing.T) {
	p := newPage(t, frostfedtest.WithPool(funds.DefaultPoolTerms()),
		frostfedtest.WithBonds(funds.DefaultBondTerms(1_000_000)))
	poolAddress := must.Get(funds.PoolOf(p.cluster.Member("alice")).Address(t.Context()))
	p.cluster.Fund(10_000_000)
	p.propose("bob", payout(t, "week 1", 70_000))
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	sweep := &pb.Payment{Account: "treasury", Purpose: "sweep", Attempts: []*pb.Payment_Attempt{{Txid: "5e"}}}
	p.overlay("ListPayments", &pb.ListPaymentsResponse{Payments: []*pb.Payment{sweep}})
	dialogs := []struct {
		button, text string
		usesLog      bool
	}{
		{button: "All addresses", text: "Paid in block", usesLog: true},
		{button: "Review and approve", text: "1 of 3 approvals", usesLog: true},
		{button: "treasury/", text: "Public key", usesLog: true},
		{button: "Search…", text: "Deposit", usesLog: true},
		{button: "New address", text: "Label"},
		{button: "Pause signing", text: "While paused"},
		{button: "Pay an address", text: "Payout ID"},
	}

	p.AwaitText("1 proposal waiting for you.", "A sweep only moves funds", "No recent rewards")
	p.wantNotes("")
	p.WantNoText("out of date", "out-of-date", "doesn’t know")
	for _, d := range dialogs {
		p.wantDialogNote(d.button, d.text, "")
	}

	// A dialog that's already open is marked too.
	p.Click("All addresses")
	p.cluster.Stop("carol")
	p.cluster.Stop("dave")
	p.await(`document.querySelector('dialog .as-of')`)
	p.CheckLayout("halted-dialog")
	p.confirm("Close")

	note := p.noteAtTip("alice")
	shown := p.wantNotes(note)
	for label, usesLog := range sectionUsesLog {
		if _, ok := shown[label]; usesLog && !ok {
			t.Errorf("the page has no section %q, so this test needs to make it appear", label)
		}
	}
	for _, d := range dialogs {
		if d.button == "All addresses" || d.button == "New address" {
			p.WantNoText(d.button + "…") // a halted member can't list or reserve addresses
			continue
		}

		var want string
		if d.usesLog {
			want = note
		}
		p.wantDialogNote(d.button, d.text, want)
	}
	p.AwaitText(poolAddress, "Next payday Unknown")
	wantGuideLinkWorks(p, "#out-of-date a")
	p.CheckLayout("halted")

	p.cluster.Start("carol")
	p.cluster.Start("dave")
	p.await(`!document.querySelector('main .as-of, #out-of-date')`)
}

func TestEmptyListsOnlyClaimWhatTheMemberKnows(t *testing.T) {
	p, _ := newPoolPage(t)
	claims := map[string]string{
		"No pending approvals":            "doesn’t know of any pending approvals",
		"There are no unpaid rewards":     "doesn’t know of any unpaid rewards",
		"No reward is ready":              "Next payday Unknown",
		"No recent rewards":               "doesn’t know of any recent rewards",
		"No recent paydays":               "doesn’t know of any recent paydays",
		"None yet":                        "doesn’t know of any approved payouts",
		"No recent activity":              "doesn’t know of any recent activity",
		"No confirmed payments":           "doesn’t know of any confirmed payments",
		"No addresses have been reserved": "doesn’t know of any reserved addresses",
	}
	p.AwaitText("All addresses")
	p.Click("All addresses")
	for claim := range claims {
		p.AwaitText(claim)
	}

	// The node is still healthy, so this also checks that the page doesn't reach its own verdict.
	oldState := []*pb.Wait{{Reason: pb.Wait_REASON_OLD_STATE}}
	p.overlay("GetStatus", &pb.Status{StaleWarning: "this node is catching up", Waits: oldState})
	p.AwaitText("This node can’t tell which keys exist")
	for claim, doubt := range claims {
		p.AwaitText(doubt)
		p.WantNoText(claim)
	}
}

func TestPoolSectionSaysWhyThereIsNoAddress(t *testing.T) {
	p, poolAddress := newPoolPage(t)
	why := &pb.Pool_NoAddress{Description: "the log is old", Hint: "run 'frostfed status'"}

	p.overlay("GetPool", &pb.Pool{NoAddress: why})

	p.AwaitText("Coinbase address The log is old. Run frostfed status")
	p.WantNoText(poolAddress)
}

func TestFormerMemberOffersNoAddresses(t *testing.T) {
	const warning = "This node has left the federation, so don't pay the addresses it lists"
	p, poolAddress := newPoolPage(t)
	p.AwaitText(poolAddress)
	reserved := p.reserveAddress("shop")

	p.cluster.Each(func(ctx context.Context, m *frostfed.Member) error { return m.Remove(ctx, 1, "alice") })

	p.AwaitText("This node has left the federation or was removed")
	p.AwaitText("Coinbase address "+warning, "All addresses… "+warning)
	p.WantNoText(poolAddress, reserved, "New address…")
	p.await(`!document.querySelector('.qr')`)
	p.confirm("Close")
	p.wantNotes(p.noteAtTip("alice"))
	p.CheckLayout("departed")

	p.Click("All addresses")
	p.AwaitText(reserved)
	got := browser.Eval[string](p.Browser, `document.querySelector('dialog').innerText`)
	if !strings.Contains(got, warning) || strings.Contains(got, "Current") {
		t.Errorf("the list of addresses shows %q, want a warning and no current address", got)
	}
	p.CheckLayout("departed-addresses")
}

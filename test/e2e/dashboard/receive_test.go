package dashboard

import (
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/browser"
)

// reserveAddress reserves an address on the page, leaves its dialog open, and returns the address that it shows.
func (p page) reserveAddress(label string) string {
	p.t.Helper()
	p.Click("New address")
	p.fill("input", label)
	p.pressEnterIn("input")
	p.await(`document.querySelector('dialog .address') && document.activeElement.innerText === 'Close'`)
	return browser.Eval[string](p.Browser, `document.querySelector('dialog .address').innerText`)
}

func TestQRCodeDecodesToTheAddressShown(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("New address")

	for _, label := range []string{"invoice 12", "invoice 13"} {
		address := p.reserveAddress(label)
		p.WantQRCode("dialog .qr", address)
		p.confirm("Close")
	}
	p.CheckLayout("receive")

	labelsKeepTheirJoiners(p)
	errorsArePlainAndOfferAWayForward(p)
}

// TestAddressIsOnlyShownOnRequest checks that the page never offers one customer's address to the next payer.
func TestAddressIsOnlyShownOnRequest(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("New address")
	first := p.reserveAddress("customer A")
	p.confirm("Close")
	second := p.reserveAddress("customer B")
	p.confirm("Close")

	p.cluster.Send(second, 10_000_000)
	p.cluster.Mine(6)

	wantNoAddress := func(when string) {
		t.Helper()
		p.AwaitText("Spendable 0.10000000")
		p.WantNoText(first)
		if browser.Eval[bool](p.Browser, `[...document.querySelectorAll('.qr')].some(qr => qr.checkVisibility())`) {
			t.Errorf("%s, the page shows a QR code that wasn't requested", when)
		}
	}
	wantNoAddress("after the payment")
	for _, access := range []pb.AccessLevel{pb.AccessLevel_ACCESS_LEVEL_ADMIN, pb.AccessLevel_ACCESS_LEVEL_READ} {
		p.logIn("alice", access)
		wantNoAddress("in a new session with " + access.String())
	}

	p.Click("All addresses")
	p.AwaitText(first, "labeled “customer A”. No payment recorded", second, "labeled “customer B”. Paid in block")
	searches := map[string]string{"MER b": second, first[20:30]: first, "C!": "No address or label matches"}
	for query, want := range searches {
		p.fill("input", query)
		p.pressEnterIn("input")
		p.awaitDialog(want)
		p.await(`document.querySelectorAll('dialog li').length <= 1`)
	}
}

func labelsKeepTheirJoiners(p page) {
	const persian, family = "می\u200cخواهم", "👩\u200d👩\u200d👧 ❤\ufe0f"
	labels := map[string]string{
		persian:               persian,
		family:                family,
		"pay\u200cee":         "pay\ufffdee",
		"می\u200c\u200cخواهم": "می\u200c\ufffdخواهم",
	}
	for label := range labels {
		p.reserveAddress(label)
		p.confirm("Close")
	}

	p.Click("All addresses")

	for _, want := range labels {
		p.awaitDialog("labeled “" + want + "”")
	}
	p.confirm("Close")
}

func errorsArePlainAndOfferAWayForward(p page) {
	p.Click("New address")
	p.fill("input", strings.Repeat("x", 129))
	p.submit("Reserve")
	p.awaitDialog("Nothing was changed Label must be at most 128 bytes")

	p.replaceAnswers("ListReceivingAddresses", `Response.json({code: 'deadline_exceeded',
		message: 'context deadline exceeded', details: [{type: 'frostfed.v1.ErrorInfo',
		debug: {reason: 'REASON_TIMEOUT', hint: 'try again with a longer timeout'}}]}, {status: 504})`)
	p.Click("All addresses")
	p.awaitDialog("The node ran out of time. Try again.")
	p.Click("Try again")
	p.awaitDialog("labeled “invoice 12”")
}

// pressEnterIn presses Enter in a dialog field.
func (p page) pressEnterIn(selector string) {
	p.t.Helper()
	p.run(`document.querySelector('dialog ' + %q).focus()`, selector)
	p.Press(browser.Enter)
}

package dashboard

import (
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
	p.Click("Reserve")
	p.await(`document.querySelector('dialog .address')`)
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
	p.AwaitText(first, "labeled “customer A”. Not paid yet", second, "labeled “customer B”. Paid in block")
}

package dashboard

import (
	"cmp"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/payoutcases"
)

func TestPayoutFormChecksInputLikeTheCLI(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin(), libtest.Allow("rest"))
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Pay an address")

	for _, c := range payoutcases.All() {
		p.checkPayment(c.ID, c.Address, c.Number+c.Unit)
		p.await(`/Nothing was proposed|Propose and approve|refuses/.test(document.querySelector('dialog').innerText)`)

		shown := browser.Eval[string](p.Browser, `document.querySelector('dialog').innerText`)
		want := cmp.Or(c.Problem, "Propose and approve")
		if !strings.Contains(strings.ToLower(shown), strings.ToLower(want)) {
			t.Errorf("%s: the dialog shows %q, want %q in it", c.Name, shown, want)
		}
		if strings.Contains(shown, payoutcases.Secret) {
			t.Errorf("%s: the dialog reveals the secret: %q", c.Name, shown)
		}
		p.Press(browser.Escape)
		p.await(`!document.querySelector('dialog').open`)
	}

	// A browser silently truncates pasted text to a field's maxlength, which would change an ID or label.
	for _, form := range []string{"Pay an address", "Pay a list", "New address"} {
		p.Click(form)
		p.await(`document.querySelector('dialog[open] input')`)
		if browser.Eval[bool](p.Browser, `document.querySelector('dialog [maxlength]') !== null`) {
			t.Errorf("the form %q truncates its input", form)
		}
		p.Press(browser.Escape)
		p.await(`!document.querySelector('dialog').open`)
	}
}

func TestPayoutFormReadsUTF16AndWarnsOfLookAlikes(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.propose("bob", payout(t, "week 47", 5000))
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText(`Pay "week 47"`)

	p.Click("Pay a list")
	p.run(`const text = '\ufeff' + %q, field = document.querySelector('dialog [type=file]'), drop = new DataTransfer();
		drop.items.add(new File([Uint16Array.from(text, c => c.charCodeAt(0))], 'list.csv'));
		field.files = drop.files;
		field.dispatchEvent(new Event('change'))`, list(t, "Week-47", 6000))
	p.await(`document.querySelector('#list-text').value.startsWith('id,Week-47')`)
	p.Click("Check the list")

	p.AwaitText("Pay “Week-47”?")
	p.await(`document.querySelector('dialog').innerText.includes('BOTH can be paid')`)
}

func TestPayoutFormSaysWhereToOverrideARefusal(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Pay an address")

	p.checkPayment("last", address(t, 1), "rest")
	p.AwaitText("This node refuses the list")
	p.AwaitText("a quorum must override this")
	p.AwaitText("frostfed payout create --override")
}

package dashboard

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/browser"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
)

// checkPayment fills in the form for one address, and submits it for checking.
func (p page) checkPayment(payoutID, address, amount string) {
	p.t.Helper()
	p.Click("Pay an address")
	p.fill("#payee-address", address)
	p.fill("#payee-amount", amount)
	p.fill("#payout-id", payoutID)
	p.Click("Check the payout")
}

func TestOperatorPaysOneAddress(t *testing.T) {
	limit := frostfedtest.WithFunds(func(_ string, cfg *funds.Config) { cfg.Limits.Spend = 50_000_000 })
	p := newPage(t, frostfedtest.WithBitcoin(), limit)
	p.cluster.Fund(100_000_000)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Spendable 1.00000000")
	payee := address(t, 0)

	const mainnet = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
	badInputs := []struct{ id, address, amount, want string }{
		{"rent", payee, "0.25", "needs a number and a unit"},
		{"rent", payee, "1,250 btc", "could be a decimal"},
		{"rent", payee, "-1 btc", "not a positive number"},
		{"rent", payee, "rest btc", "needs a number and a unit"},
		{"rent", payee, "0 btc", "The amount is zero"},
		{"rent", payee, "600.000 sat", "whole number"},
		{"rent", payee, "0.123456789 btc", "at most 8 decimal places"},
		{"rent", payee, "1 sat", "dust"},
		{"rent", "", "1 btc", "Enter the address"},
		{"rent", payee + `",1`, "1 btc", "address"},
		{"", payee, "0.25 btc", "needs an ID"},
		{"rent", mainnet, "0.25 btc", "mainnet"},
	}
	for _, input := range badInputs {
		p.checkPayment(input.id, input.address, input.amount)
		p.await(`document.querySelector('dialog [role=alert]')?.innerText.includes("` + input.want + `")`)
		p.WantNoText("Line 2", "Propose and approve")
	}
	p.CheckLayout("pay-address-problem")
	p.checkPayment("rent", payee, "0.6btc")
	p.AwaitText("This node refuses")
	p.WantNoText("Propose and approve")
	if open := p.openProposals(); len(open) != 0 {
		t.Fatalf("bad input opened proposals: %v", open)
	}

	p.checkPayment("rent", " "+payee+" ", "0,25 BTC")
	p.AwaitText("Pay “rent”?")
	p.Click("Back")
	p.CheckLayout("pay-address")
	p.Click("Check the payout")
	p.AwaitText("Pay “rent”?", "0.25000000 BTC to 1 address", payee)
	p.CheckLayout("pay-address-review")
	p.loseAnswer("Approve")
	p.Click("Propose and approve")
	p.AwaitText("The outcome is unknown")
	p.Click("Try again")
	p.AwaitText("is open and needs 3 approvals in total")
	p.confirm("Close")

	// A list with the same row votes on the same proposal.
	open := p.openProposals()
	if len(open) != 1 {
		t.Fatalf("two attempts opened %d proposals, want 1", len(open))
	}
	p.cluster.Settle()
	if got := p.propose("bob", payout(t, "rent", 25_000_000)); got != open[0].Name {
		t.Fatalf("bob's list voted on %s, want %s", got, open[0].Name)
	}
	p.approve(open[0].Name, "carol")
	p.cluster.AwaitBroadcast()
	p.checkPayment("rent", payee, "25000000sat")
	p.AwaitText("It won’t be paid again")
	p.WantNoText("Propose and approve")
}

func TestFinishedPayoutShowsItsPayeesOrItsTransactions(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin())
	p.cluster.Fund(100_000_000)
	pay := func(id string, amounts ...int64) (txid string) {
		p.approve(p.propose("bob", payout(t, id, amounts...)), "carol", "dave")
		txid = p.cluster.AwaitBroadcast()[0].TxID()
		p.cluster.Mine(1)
		return txid
	}
	// open shows the payees of the nth newest payout.
	open := func(n int) { p.run(`document.querySelectorAll('#payouts .links')[%d].firstElementChild.click()`, n) }

	// The node doesn't keep a finished proposal of this size.
	longTxID := pay("payroll", slices.Repeat([]int64{10_000}, 200)...)
	txid := pay("week 47", 2_150_000, 1_412_000)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_READ)
	p.AwaitText("week 47 Confirmed")
	open(1)
	p.AwaitText(address(t, 199), longTxID)
	p.confirm("Close")

	p.cluster.Mine(100)
	p.AwaitText("week 47 Paid", "payroll Paid")
	open(0)
	p.awaitDialog(address(t, 0)+" Output "+txid+":", "0.02150000", address(t, 1)+" Output "+txid+":", "0.01412000")
	p.CheckLayout("payees")
	p.confirm("Close")
	open(1)
	p.awaitDialog(address(t, 199)+" Output "+longTxID+":", "Share of the fee")
	p.confirm("Close")

	// A payout that ended before version 3 of the treasury has no order or receipts, so only its proposal can help.
	p.run(`const real = fetch;
		window.fetch = async (url, options) => {
			const response = await real(url, options);
			if (!url.endsWith('/GetPayout')) return response;
			return Response.json({ ...await response.json(), order: undefined, receipts: [] });
		}`)
	open(0)
	p.awaitDialog(address(t, 0)+" 0.02150000", address(t, 1)+" 0.01412000", txid)
	p.WantNoText("Share of the fee")
	p.confirm("Close")
	open(1)
	p.AwaitText("it was too long", longTxID)
	p.WantNoText(address(t, 0))
	p.confirm("Close")

	// Pruning takes a week, so point the payout at a proposal that the node doesn't have.
	p.overlay("GetPayout", &pb.Payout{Proposal: "proposals/9999"})
	open(0)
	p.AwaitText("has been pruned", txid)
	p.WantNoText(address(t, 0))
	p.CheckLayout("payees-pruned")
}

// batchFact is how a review shows that an order asks to be batched.
const batchFact = "Batch it asks to wait for the next block"

// toggleBatch clicks the open form's checkbox, which must be in the given state.
func (p page) toggleBatch(wasChecked bool) {
	p.t.Helper()
	p.await(fmt.Sprintf(`document.querySelector('dialog[open] #payout-batch')?.checked === %t`, wasChecked))
	p.run(`document.querySelector('#payout-batch').click()`)
}

func TestBatchedOrdersGetTheirOwnReceiptsAndShareTheFee(t *testing.T) {
	p := newPage(t, frostfedtest.WithBitcoin(), libtest.Allow("batch"))
	p.cluster.Fund(100_000_000)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Spendable 1.00000000")
	submit := func() {
		p.Click("Propose and approve")
		p.awaitDialog("is open and needs 3 approvals")
		p.confirm("Close")
		p.approve(p.openProposals()[0].Name, "bob", "carol")
		p.cluster.Settle()
	}

	p.checkPayment("twin a", address(t, 0), "0.01 btc")
	p.awaitDialog("Pay “twin a”?")
	p.WantNoText(batchFact)
	p.Click("Back")
	p.toggleBatch(false)
	p.Click("Check the payout")
	p.awaitDialog(batchFact)
	p.CheckLayout("batch-review")
	submit()

	p.Click("Pay a list")
	p.fill("#list-text", list(t, "wages", 2_000_000, 3_000_000, 4_000_000))
	p.toggleBatch(false)
	p.Click("Check the list")
	p.awaitDialog(batchFact)
	p.Click("Back")
	p.CheckLayout("batch-list")
	p.Click("Check the list")
	p.awaitDialog(batchFact)
	submit()

	// Bob's order pays the same amount to the same address as the first.
	twin := payout(t, "twin b", 1_000_000)
	twin.GetCreatePayout().Order.Batch = true
	proposal := p.propose("bob", twin)
	p.AwaitText(`Pay "twin b"`, batchFact)
	p.clickOnCard(proposal, "Review and approve")
	p.awaitDialog(batchFact)
	p.confirm("Approve")
	p.approve(proposal, "carol")
	p.AwaitText("twin b Queued", "so that it can share a transaction")

	p.cluster.Mine(1)
	if txs := p.cluster.AwaitBroadcast(); len(txs) != 1 {
		t.Fatalf("the orders made %d transactions, want 1", len(txs))
	}
	p.cluster.Mine(1)
	p.AwaitText("twin b Confirmed", "Payout “twin b”")

	outpoints := make(map[string]bool)
	for _, id := range []string{"twin a", "wages", "twin b"} {
		for _, r := range p.wantReceiptsShown(id) {
			outpoints[r.Outpoint] = true
		}
	}
	if len(outpoints) != 5 {
		t.Errorf("the receipts have the outpoints %v, want 5 different ones", outpoints)
	}
	p.CheckLayout("batch-ledger")

	downloadIsTheFileOfTheCommand(p)
	saved := browser.Eval[string](p.Browser, `window.saved.text()`)
	for outpoint := range outpoints {
		if n := strings.Count(saved, ","+outpoint+"\n"); n != 1 {
			t.Errorf("%d lines have the outpoint %s, want 1:\n%s", n, outpoint, saved)
		}
	}
}

// wantReceiptsShown checks a small payout's dialog and ledger row against its receipts, and returns them.
func (p page) wantReceiptsShown(id string) []*pb.Receipt {
	p.t.Helper()
	request := &pb.GetPayoutRequest{Name: "payouts/" + id}
	paid, err := p.cluster.Server("alice").Client().GetPayout(p.t.Context(), request)
	p.check("get the payout", err)

	p.run(`[...document.querySelectorAll('li.payout')].find(row => row.innerText.startsWith(%q))
		.querySelector('.links button').click()`, id)
	var fee int64
	for _, r := range paid.Receipts {
		p.awaitDialog(fmt.Sprintf("%s Output %s Share of the fee: 0.%08d BTC 0.%08d",
			r.Address, r.Outpoint, r.FeeSat, r.AmountSat))
		fee += r.FeeSat
	}
	p.confirm("Close")

	got := browser.Eval[string](p.Browser, fmt.Sprintf(`[...document.querySelectorAll('#ledger tr')]
		.find(row => row.innerText.includes(%q)).querySelector('[data-column=Fee]').textContent`, id))
	if want := fmt.Sprintf("0.%08d", fee); got != want {
		p.t.Errorf("the ledger's fee for %q is %q, want %q", id, got, want)
	}
	return paid.Receipts
}

func TestPayoutFormSaysWhatToDoAboutARefusedBatch(t *testing.T) {
	limit := frostfedtest.WithFunds(func(_ string, cfg *funds.Config) { cfg.Limits.Spend = 50_000_000 })
	p := newPage(t, frostfedtest.WithBitcoin(), limit)
	p.logIn("alice", pb.AccessLevel_ACCESS_LEVEL_ADMIN)
	p.AwaitText("Pay an address")
	check := func(amount string) {
		p.fill("#payee-amount", amount)
		p.Click("Check the payout")
	}
	p.Click("Pay an address")
	p.fill("#payee-address", address(t, 0))
	p.fill("#payout-id", "rent")
	p.toggleBatch(false)

	check("rest")
	p.awaitDialog("Nothing was proposed", "The remaining balance can't be batched")
	p.CheckLayout("batch-address")

	// Without the flag, the command would propose a different order.
	check("0.6 btc")
	p.awaitDialog("frostfed payout create --override --batch")
	p.Click("Back")

	check("0.25 btc")
	p.awaitDialog("This node refuses the list", "Repeat the order without batching")
	p.WantNoText("--override")
	p.wantDialogButtons("Back", "Close")
	p.CheckLayout("batch-refused")

	p.Click("Back")
	p.toggleBatch(true)
	p.Click("Check the payout")
	p.awaitDialog("Propose and approve")
	p.Click("Propose and approve")
	p.awaitDialog("is open and needs 3 approvals")
	if order := p.openProposals()[0].GetCreatePayout().GetOrder(); order.GetBatch() {
		t.Errorf("the form proposed %v, want an order without the flag", order)
	}
}

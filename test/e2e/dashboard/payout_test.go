package dashboard

import (
	"slices"
	"testing"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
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
	p.AwaitText(address(t, 0)+" 0.02150000", address(t, 1)+" 0.01412000", txid)
	p.CheckLayout("payees")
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

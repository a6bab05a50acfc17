package treasury_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/randomchain"
)

// TestRandomChainsOfPayoutsSurviveReorgs checks rule wallet-9 for payouts and sweeps that spend each other's change.
// The operators only abandon payments that lost a deposit. In the end, no payment is left, and each payout has been
// paid once unless it was canceled.
func TestRandomChainsOfPayoutsSurviveReorgs(t *testing.T) {
	for seed := range level.Seeds(level.Pick(10, 100, 1000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			c := newPayoutChain(t, seed)
			c.driver.Run(26, []randomchain.Action{
				{Name: "pay", Weight: 14, Do: c.payFromChange},
				{Name: "mine", Weight: 4, Do: func() { c.mine(1) }},
				{Name: "reorg", Weight: 8, Do: c.driver.Reorg},
				{Name: "bump", Weight: 4, Do: func() { c.driver.Bump(200) }},
				{Name: "mine any attempt", Weight: 4, Do: c.driver.MineAnyAttempt},
				{Name: "cancel", Weight: 2, Do: c.cancelAny},
				{Name: "deposit", Weight: 1, Do: c.depositAny},
				{Name: "rotate", Weight: 1, Do: c.Rotate},
			})
			c.finish()
			c.wantEachPaidOnce()
		})
	}
}

// A payoutChain is a treasury with so few UTXOs that most payouts spend an earlier one's change.
type payoutChain struct {
	*world
	random   *rand.Rand
	driver   *randomchain.Driver
	lists    []bitcoin.PayoutList
	canceled map[string]bool // the payout IDs with an approved cancellation
}

// newPayoutChain returns a treasury with three deposits. With an odd seed, reorgs can double-spend them.
func newPayoutChain(t *testing.T, seed uint64) *payoutChain {
	c := &payoutChain{
		world:    newWorld(t, options{founders: 2}),
		random:   rand.New(rand.NewPCG(seed, 9)),
		canceled: make(map[string]bool),
	}
	c.Unchecked = true

	c.driver = randomchain.New(t, randomchain.Config{
		Random:        c.random,
		Market:        c.market,
		Wallet:        func() *wallet.Module { return c.node().wallet },
		Decide:        c.Decide,
		Sync:          c.sync,
		MaxDepth:      14,
		LosesDeposits: seed%2 == 1,
	})

	c.deposit(btc)
	c.depositAny()
	c.depositAny()
	c.mine(wallet.DepositDepth - 1)
	return c
}

func (c *payoutChain) deposit(value bitcoin.Sat) {
	c.driver.AddDeposit(c.market.Pay(c.script(bitcoin.Receive, 0), value))
	c.mine(1)
}

func (c *payoutChain) depositAny() {
	values := []bitcoin.Sat{600, btc / 10, btc / 2, btc}
	c.deposit(values[c.random.IntN(len(values))])
}

// payFromChange pays out 5 to 70% of the spendable balance, and usually mines a block so that the change is spendable.
func (c *payoutChain) payFromChange() {
	var spendable bitcoin.Sat
	for _, utxo := range c.node().wallet.Spendable(treasury.Name) {
		spendable += utxo.Value
	}
	amount := max(100_000, spendable*bitcoin.Sat(5+c.random.IntN(66))/100)
	c.lists = append(c.lists, c.pay(list(fmt.Sprint("payout ", len(c.lists)), amount)))

	if c.random.IntN(4) > 0 {
		c.mine(1)
	}
}

func (c *payoutChain) cancelAny() {
	if len(c.lists) == 0 {
		return
	}
	id := c.lists[c.random.IntN(len(c.lists))].PayoutID
	if c.Decide(treasury.Name, must.Get(treasury.CancelProposal(id))).Err == nil {
		c.canceled[id] = true
	}
}

// finish makes up for the lost deposits, and mines until every payment has ended.
func (c *payoutChain) finish() {
	c.fund(30 * btc)
	for range 6 {
		c.step(4)
		c.mine(wallet.FinalDepth)
		c.driver.AbandonLost()
		if len(slices.Collect(c.node().wallet.Payments())) == 0 {
			return
		}
	}
	c.t.Fatalf("some payments haven't ended; waits: %v", c.Voters()[0].Waits())
}

func (c *payoutChain) wantEachPaidOnce() {
	for _, l := range c.lists {
		if c.canceled[l.PayoutID] && c.payout(l.PayoutID).State != treasury.Paid {
			c.wantUnpaid(l)
			continue
		}
		c.wantState(l.PayoutID, treasury.Paid)
		c.wantPaid(l)
	}
	must.Do(c.t, c.node().wallet.CheckUnrecognizedSpends())
}

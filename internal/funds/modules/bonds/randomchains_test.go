package bonds_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/randomchain"
)

// TestRandomChainsOfBondTxsSurviveReorgs checks rule wallet-9 for bond transactions and returns. The operators only
// abandon payments that lost a deposit. Every bond ends up locked, in a history that an outsider can verify.
func TestRandomChainsOfBondTxsSurviveReorgs(t *testing.T) {
	for seed := range level.Seeds(level.Pick(6, 60, 400)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			c := newBondChain(t, seed)
			c.driver.Run(18, []randomchain.Action{
				{Name: "mine one block", Weight: 2, Do: func() { c.mine(1) }},
				{Name: "mine six blocks", Weight: 3, Do: func() { c.mine(6) }},
				{Name: "reorg", Weight: 5, Do: c.driver.Reorg},
				{Name: "bump", Weight: 2, Do: func() { c.driver.Bump(20) }},
				{Name: "mine any attempt", Weight: 2, Do: c.driver.MineAnyAttempt},
				{Name: "admit", Weight: 2, Do: c.admitUpToFour},
				{Name: "rotate", Weight: 2, Do: c.Rotate},
				{Name: "pay a surplus", Weight: 1, Do: c.paySurplus},
				{Name: "donate", Weight: 1, Do: c.payDonation},
			})

			for range 4 {
				c.mine(wallet.FinalDepth)
				c.driver.AbandonLost()
				c.payMissingDeposits()
				c.mineRounds(3)
			}

			c.unconfirmed(0)
			for _, m := range c.Running() {
				c.wantStage(m, bonds.Locked, "at the end")
			}
			c.verify(len(c.app().bonds.History()))
		})
	}
}

// A bondChain is a world whose deposits and donations are known to a driver.
type bondChain struct {
	*world
	driver *randomchain.Driver
}

// newBondChain returns a federation whose first bond transaction is unconfirmed. With an odd seed, reorgs can
// double-spend its deposits.
func newBondChain(t *testing.T, seed uint64) *bondChain {
	noRenewals := func(p *bonds.Params) {
		p.Renewal = 2000
		p.Delay = 3000
		p.DepositDelay = 2500
	}
	c := &bondChain{world: newWorld(t, 2, noRenewals)}
	c.Unchecked = true

	c.driver = randomchain.New(t, randomchain.Config{
		Random:        rand.New(rand.NewPCG(seed, 9)),
		Market:        c.market,
		Wallet:        func() *wallet.Module { return c.app().wallet },
		Decide:        c.Decide,
		Sync:          c.sync,
		MaxDepth:      20,
		LosesDeposits: seed%2 == 1,
	})

	c.payMissingDeposits()
	c.mine(6)
	return c
}

func (c *bondChain) payMissingDeposits() {
	for _, m := range c.Running() {
		if c.status(m).DepositAddress != "" {
			c.driver.AddDeposit(c.deposit(m).OutPoint)
		}
	}
}

func (c *bondChain) admitUpToFour() {
	if len(c.Members) < 4 {
		c.Admit()
		c.payMissingDeposits()
		c.mine(6)
	}
}

// paySurplus pays a deposit address an amount that has to be returned.
func (c *bondChain) paySurplus() {
	c.driver.AddDeposit(c.market.Pay(c.address(c.Members[0]).Script, 200_000))
	c.mine(6)
}

func (c *bondChain) payDonation() {
	c.driver.AddDeposit(c.donate(30_000))
	c.mine(1)
}

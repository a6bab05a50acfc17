package funds_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

const bondAmount = 1_000_000

// shortBonds returns terms under which an owner can exit after 40 blocks.
func shortBonds() funds.BondTerms {
	terms := funds.DefaultBondTerms(bondAmount)
	terms.Delay = 40
	terms.DepositDelay = 40
	terms.Renewal = 30
	return terms
}

// mineAlone mines blocks without waiting for the members.
func mineAlone(t *testing.T, c *frostfedtest.Cluster, blocks int) {
	t.Helper()
	_, err := c.Regtest().Mine(blocks, anyoneCanSpend)
	must.Succeed(t, "Mine", err)
}

// wantExit calls Exit, mines a block, and checks that a single output paid amount minus a small fee.
func wantExit(t *testing.T, c *frostfedtest.Cluster, cfg frostfed.Config, amount bitcoin.Sat) {
	t.Helper()
	exits, err := funds.Exit(testContext(t), cfg, funds.BondExitOptions{To: addressOf("owner")})
	if err != nil || len(exits) != 1 || exits[0].Err != nil {
		t.Fatalf("Exit = %+v, %v; want one transaction that the node accepted", exits, err)
	}

	mineAlone(t, c, 1)
	got := paidBy(t, c, addressOf("owner"), exits[0].Tx.TxHash())
	if got >= amount || got < amount-1000 {
		t.Errorf("the exit paid %v, want %v minus its fee", got, amount)
	}
}

func TestMemberWithdrawsItsBondWhenTheFederationIsGone(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBonds(shortBonds()))
	c.Stop("member1")
	c.Stop("member2")
	cfg := c.Config("member1")
	must.Succeed(t, "delete the database", os.RemoveAll(filepath.Join(cfg.Dir, "state")))

	opts := funds.BondExitOptions{To: addressOf("owner")}
	exits, err := funds.Exit(testContext(t), cfg, opts)
	if err != nil || len(exits) != 1 || !errors.Is(exits[0].Err, funds.ErrTooEarly) {
		t.Fatalf("Exit before the delay = %+v, %v; want one transaction that is too early", exits, err)
	}

	// The node refuses the exit one block too early, and accepts it for the next.
	tip, err := c.Regtest().Tip(t.Context())
	must.Succeed(t, "Tip", err)
	mineAlone(t, c, int(exits[0].ValidFrom)-int(tip.Height)-2)
	if c.Regtest().Test(t.Context(), exits[0].Tx) == nil {
		t.Errorf("the node accepted the exit for block %d, want it valid only from the next", exits[0].ValidFrom-1)
	}

	mineAlone(t, c, 1)
	wantExit(t, c, cfg, bondAmount)
	_, err = funds.Exit(testContext(t), cfg, opts)
	wantError(t, "a second Exit", err, funds.ErrNothingToExit)
}

// wantReturned checks that the ledger has exactly one return to owner, and that it paid address the amount minus a
// small fee.
func wantReturned(t *testing.T, c *frostfedtest.Cluster, owner, address string, amount bitcoin.Sat) {
	t.Helper()
	var got bitcoin.Sat
	for _, row := range c.History(c.Members()[0]) {
		if row.Kind == funds.EntryBondRefund && row.Reference == owner {
			got += paidBy(t, c, address, row.TxID)
		}
	}
	if got >= amount || got < amount-10_000 {
		t.Errorf("%s got back %v, want %v minus fees", owner, got, amount)
	}
}

// A replaced member gets its bond back, and closing the federation returns the other bonds and the fee reserve
// (bonds-13, bonds-14 in docs/spec/funds/bonds.md).
func TestBondsReturnAfterAReplacementAndAClosing(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBonds(shortBonds()))

	joiner := c.Member(c.Replace("member1"))
	_, err := funds.BondsOf(joiner).DepositAddress(testContext(t))
	wantError(t, "DepositAddress with a bond", err, funds.ErrNoDepositDue)
	wantReturned(t, c, "member1", c.FundsConfig("member1").RefundAddress, bondAmount)

	c.Each(func(ctx context.Context, m *frostfed.Member) error {
		return funds.BondsOf(m).CloseFederation(ctx, addressOf("heir"))
	})
	_, err = funds.WalletOf(c.Member("member2")).Address(testContext(t), "late")
	wantError(t, "Address after the closing", err, funds.ErrFederationClosed)

	for range 2 { // the last bond transaction, and the returns
		c.AwaitBroadcast()
		c.Mine(6)
	}
	for _, name := range c.Names() {
		wantReturned(t, c, name, c.FundsConfig(name).RefundAddress, bondAmount)
	}
	wantReturned(t, c, "fee reserve", addressOf("heir"), 3*shortBonds().EntryFee)
}

// The other members renew the bonds twice while member3 is offline, so its files don't list its bond's current output
// (spec bonds-10).
func TestExitFindsABondThatWasRenewedWithoutItsOwner(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 3, frostfedtest.WithBonds(shortBonds()))
	c.Stop("member3")

	for range 2 {
		c.Mine(int(shortBonds().Renewal))
		c.AwaitBroadcast()
		c.Mine(1)
	}

	c.Stop("member1")
	c.Stop("member2")
	mineAlone(t, c, int(shortBonds().Delay))
	wantExit(t, c, c.Config("member3"), bondAmount)
}

// TestPendingMemberWithdrawsADepositThatItHasNeverSeen checks rules bonds-10 and bonds-13.
func TestPendingMemberWithdrawsADepositThatItHasNeverSeen(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBonds(shortBonds()))
	invitation, err := c.Member("member1").Invite(testContext(t))
	must.Succeed(t, "Invite", err)
	careless, _ := newMember(t, "dave", "")
	wantError(t, "Join without a refund address", frostfed.Join(careless, invitation), funds.ErrRefundAddress)

	cfg := c.Config("erin")
	card, err := frostfed.Init(cfg, "erin")
	must.Succeed(t, "Init", err)
	must.Succeed(t, "Join", frostfed.Join(cfg, invitation))
	c.Each(func(ctx context.Context, m *frostfed.Member) error { return m.Admit(ctx, 1, card) })

	corrected := c.FundsConfig("erin")
	corrected.RefundAddress = addressOf("corrected")
	erin, err := frostfed.Open(t.Context(), withFunds(cfg, corrected))
	must.Succeed(t, "Open", err)
	_, err = funds.BondsOf(erin).DepositAddress(testContext(t))
	wantError(t, "DepositAddress with another refund address", err, funds.ErrRefundAddress)
	must.Succeed(t, "Close", erin.Close())

	erin = c.Start("erin")
	deposit, err := funds.BondsOf(erin).DepositAddress(testContext(t))
	must.Succeed(t, "DepositAddress", err)

	c.Stop("erin")
	c.Stop("member2")
	c.Send(deposit.Address, deposit.Amount)
	mineAlone(t, c, int(shortBonds().DepositDelay))
	wantExit(t, c, cfg, deposit.Amount)
}

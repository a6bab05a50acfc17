package frostfed_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/modules/bonds"
	"github.com/frostfed/frostfed/test/testutil/level"
)

const bondAmount = 1_000_000

// shortBonds returns terms under which an owner can exit after 40 blocks.
func shortBonds() bonds.Params {
	terms := bonds.DefaultParams(bondAmount)
	terms.Delay, terms.DepositDelay, terms.Renewal = 40, 40, 30
	return terms
}

// mineAlone mines without waiting for any member.
func mineAlone(t *testing.T, c *frostfedtest.Cluster, blocks int) {
	t.Helper()
	_, err := c.Regtest().Mine(blocks, []byte{0x51})
	must(t, "Mine", err)
}

// wantExit calls Exit, mines a block, and checks that one output has paid an amount less a small fee.
func wantExit(t *testing.T, c *frostfedtest.Cluster, cfg frostfed.Config, amount bitcoin.Sat, from ...wire.OutPoint) {
	t.Helper()
	exits, err := frostfed.Exit(patient(t), cfg, frostfed.ExitOrder{To: addressOf("owner"), Outputs: from})
	if err != nil || len(exits) != 1 || exits[0].Err != nil {
		t.Fatalf("Exit = %+v, %v; want one transaction that the node has accepted", exits, err)
	}
	mineAlone(t, c, 1)
	got := paidBy(t, c, addressOf("owner"), exits[0].Tx.TxHash())
	if got >= amount || got < amount-1000 {
		t.Errorf("the exit has paid %v, want %v less its fee", got, amount)
	}
}

func TestMemberWithdrawsItsBondWhenTheFederationIsGone(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBonds(shortBonds()))
	c.Stop("member1")
	c.Stop("member2")
	cfg := c.Config("member1")
	must(t, "delete the database", os.RemoveAll(filepath.Join(cfg.Dir, "state")))

	order := frostfed.ExitOrder{To: addressOf("owner")}
	exits, err := frostfed.Exit(patient(t), cfg, order)
	if err != nil || len(exits) != 1 || !errors.Is(exits[0].Err, frostfed.ErrTooEarly) {
		t.Fatalf("Exit before the delay = %+v, %v; want one transaction that is too early", exits, err)
	}
	tip, err := c.Regtest().Tip(t.Context())
	must(t, "Tip", err)
	mineAlone(t, c, int(exits[0].ValidFrom)-int(tip.Height)-2)
	if c.Regtest().Test(t.Context(), exits[0].Tx) == nil {
		t.Errorf("the node accepts the exit for block %d, want it valid only from the next", exits[0].ValidFrom-1)
	}
	mineAlone(t, c, 1)
	wantExit(t, c, cfg, bondAmount)
	_, err = frostfed.Exit(patient(t), cfg, order)
	wantError(t, "a second Exit", err, frostfed.ErrNothingToExit)
}

func TestNewcomerLocksABondAndTheLeaverIsRefunded(t *testing.T) {
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBonds(shortBonds()))
	newcomer := c.Member(c.Replace("member1"))
	isRefund := func(r frostfed.LedgerEntry) bool { return r.Kind == bonds.KindRefund && r.Reference == "member1" }
	if rows := c.History(newcomer); !slices.ContainsFunc(rows, isRefund) {
		t.Errorf("the newcomer's ledger = %+v, want a refund to member1", rows)
	}
	wantExit(t, c, c.Config("member1"), bondAmount) // it was stopped before the refund was in a block
}

func TestDustAtTheDepositAddressDoesNotHideTheRefund(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBonds(shortBonds()))
	deposit, err := c.Member("member1").DepositAddress(patient(t))
	must(t, "DepositAddress", err)
	c.Send(deposit.Address, 1000)
	c.Mine(1)
	c.Replace("member1")
	exits, err := frostfed.Exit(patient(t), c.Config("member1"), frostfed.ExitOrder{To: addressOf("owner")})
	isRefund := func(x frostfed.ExitTx) bool { return x.Err == nil && x.Tx.TxOut[0].Value > bondAmount-1000 }
	if err != nil || !slices.ContainsFunc(exits, isRefund) {
		t.Errorf("Exit = %+v, %v; want the refund among them", exits, err)
	}
}

func TestOnlyTheNewcomersOwnDeepDepositAdmitsIt(t *testing.T) {
	level.Need(t, level.CI)
	t.Parallel()
	c := frostfedtest.NewCluster(t, 2, frostfedtest.WithBonds(shortBonds()))
	member, cfg := c.Member("member1"), newConfig(t)
	cfg.Chain = c.Regtest()
	card, err := frostfed.Init(cfg, "erin")
	must(t, "Init", err)
	invitation, err := member.Invite(patient(t))
	must(t, "Invite", err)
	must(t, "Join", frostfed.Join(cfg, invitation))
	deposit, err := open(t, cfg).DepositAddress(patient(t))
	must(t, "DepositAddress", err)

	foreign, small := c.Send(addressOf("other"), deposit.Amount), c.Send(deposit.Address, deposit.Amount-1)
	c.Mine(1)
	shallow := c.Send(deposit.Address, deposit.Amount)
	c.Mine(5)
	unconfirmed := c.Send(deposit.Address, deposit.Amount)
	for what, output := range map[string]wire.OutPoint{
		"a third party's output": foreign, "too little": small, "5 confirmations": shallow, "no block": unconfirmed,
	} {
		err := member.Admit(patient(t), card, frostfed.WithDeposit(output))
		wantError(t, "Admit with "+what, err, frostfed.ErrDeposit)
	}

	c.Stop("member2") // so that no renewal follows
	mineAlone(t, c, 40)
	wantExit(t, c, cfg, deposit.Amount, shallow, foreign)
}

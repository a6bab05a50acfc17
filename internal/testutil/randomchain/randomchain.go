// Package randomchain tests a wallet's payments against random reorgs, fee bumps and miners that confirm replaced
// attempts (spec wallet-9). Each module's test adds the actions that make its payments spend each other's outputs.
package randomchain

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// Config describes a federation, and the reorgs that it has to survive.
type Config struct {
	Random *rand.Rand
	Market *market.Market
	Wallet func() *wallet.Module                               // returns a running member's wallet
	Decide func(name string, body []byte) *moduletest.Proposal // has every member vote for a proposal
	Sync   func()                                              // lets the members read the market's blocks

	// MaxDepth limits the depth of a reorg. Blocks that were mined before the call to New are never removed.
	MaxDepth int

	// LosesDeposits allows reorgs to remove spendable deposits, and to double-spend them. If it's false, the test fails
	// if the wallet would ever let the operators abandon a payment.
	LosesDeposits bool
}

// A Driver plays the miners and operators of one run.
type Driver struct {
	t   testing.TB
	cfg Config

	floor       bitcoin.Height // reorgs keep this block
	deposits    []chainhash.Hash
	doubleSpent map[chainhash.Hash]bool

	attempts map[chainhash.Hash]*wire.MsgTx // every attempt so far, including those of payments that have ended
	signed   []*wire.MsgTx                  // the attempts that have been seen on the market, with their signatures
}

// New returns a driver that logs its actions to t.
func New(t testing.TB, cfg Config) *Driver {
	return &Driver{
		t:           t,
		cfg:         cfg,
		floor:       cfg.Market.Height(),
		doubleSpent: make(map[chainhash.Hash]bool),
		attempts:    make(map[chainhash.Hash]*wire.MsgTx),
	}
}

// An Action is something that can happen in a step. Its probability is proportional to its weight.
type Action struct {
	Name   string
	Weight int
	Do     func()
}

// Run takes the given number of random steps, and checks the wallet after each.
func (d *Driver) Run(steps int, actions []Action) {
	var choices []Action
	for _, action := range actions {
		choices = append(choices, slices.Repeat([]Action{action}, action.Weight)...)
	}

	d.recordAttempts()
	for range steps {
		action := choices[d.cfg.Random.IntN(len(choices))]
		d.t.Logf("height %d: %s", d.cfg.Market.Height(), action.Name)
		action.Do()
		d.recordAttempts()

		for _, p := range d.cfg.Wallet().AllUnconfirmed() {
			if !d.cfg.LosesDeposits && d.canAbandon(p) {
				d.t.Fatalf("payment %d can be abandoned, although no deposit was lost", p.ID)
			}
		}
	}
}

func (d *Driver) recordAttempts() {
	for p := range d.cfg.Wallet().Payments() {
		for _, attempt := range p.Attempts {
			d.attempts[attempt.TxID] = attempt.Tx
			if tx := d.cfg.Market.Tx(attempt.TxID); tx != nil && !slices.Contains(d.signed, tx) {
				d.signed = append(d.signed, tx)
			}
		}
	}
}

func (d *Driver) canAbandon(p wallet.Payment) bool {
	motion := module.Motion{Kind: module.Proposal, Body: wallet.AbandonProposal(p.ID)}
	return d.cfg.Wallet().Check(nil, motion) == nil
}

// AddDeposit records a third party's payment to the federation. Call it for each one that's made after [New].
func (d *Driver) AddDeposit(output wire.OutPoint) { d.deposits = append(d.deposits, output.Hash) }

// Reorg replaces a random number of blocks. With [Config.LosesDeposits], it double-spends about half of their deposits.
func (d *Driver) Reorg() {
	m := d.cfg.Market
	depth := min(1+d.cfg.Random.IntN(d.cfg.MaxDepth), d.removableBlocks())
	if depth == 0 {
		return
	}

	var spends []*wire.MsgTx
	for _, txid := range d.deposits {
		isRemoved := m.Depth(txid) > 0 && m.Depth(txid) <= depth
		if d.cfg.LosesDeposits && isRemoved && d.cfg.Random.IntN(2) == 0 {
			spends = append(spends, m.DoubleSpend(txid))
			d.doubleSpent[txid] = true
		}
	}
	if len(spends) > 0 {
		d.floor = m.Height() - bitcoin.Height(depth) + 1 // AbandonLost relies on double spends being permanent
	}

	d.t.Logf("removing %d blocks, with %d double spends", depth, len(spends))
	must.Do(d.t, m.Reorg(depth, spends...))
	d.cfg.Sync()
}

// removableBlocks returns the depth of the deepest reorg that keeps the floor and the deposits that must not be lost.
func (d *Driver) removableBlocks() int {
	blocks := int(d.cfg.Market.Height() - d.floor)
	if d.cfg.LosesDeposits {
		return blocks
	}

	for _, txid := range d.deposits {
		if depth := d.cfg.Market.Depth(txid); depth >= wallet.DepositDepth {
			blocks = min(blocks, depth-1)
		}
	}
	return blocks
}

// Bump has the operators bump a random unconfirmed payment to a random rate of at most maxRate sat/vB. The wallet may
// refuse.
func (d *Driver) Bump(maxRate int64) {
	payments := d.cfg.Wallet().AllUnconfirmed()
	if len(payments) == 0 {
		return
	}

	id := payments[d.cfg.Random.IntN(len(payments))].ID
	rate := bitcoin.PerVByte(1 + d.cfg.Random.Int64N(maxRate))
	err := d.cfg.Decide(wallet.Name, wallet.BumpProposal(id, rate)).Err
	d.t.Logf("bumping payment %d to %v: error = %v", id, rate, err)
}

// MineAnyAttempt mines a block with one random attempt that's still valid, even if it has been replaced.
func (d *Driver) MineAnyAttempt() {
	for _, i := range d.cfg.Random.Perm(len(d.signed)) {
		tx := d.signed[i]
		if _, err := d.cfg.Market.MineBlock(market.Template{Txs: []*wire.MsgTx{tx}, IgnoreMempool: true}); err == nil {
			d.t.Logf("mined %v", tx.TxHash())
			d.cfg.Sync()
			return
		}
	}
}

// AbandonLost has the operators abandon the payments that depend on a double-spent deposit, as far as the wallet
// allows. Mine [wallet.FinalDepth] blocks first, as they're told to.
func (d *Driver) AbandonLost() {
	isAbandonable := func(p wallet.Payment) bool { return d.isLost(p.Conflict.Hash) && d.canAbandon(p) }
	for {
		d.recordAttempts()
		payments := d.cfg.Wallet().AllUnconfirmed()
		i := slices.IndexFunc(payments, isAbandonable)
		if i < 0 {
			return
		}

		d.t.Logf("abandoning payment %d", payments[i].ID)
		must.Do(d.t, d.cfg.Decide(wallet.Name, wallet.AbandonProposal(payments[i].ID)).Err)
	}
}

// isLost reports whether a transaction or one of its ancestors has been double-spent.
func (d *Driver) isLost(txid chainhash.Hash) bool {
	tx, isAttempt := d.attempts[txid]
	if !isAttempt {
		return d.doubleSpent[txid]
	}
	return slices.ContainsFunc(tx.TxIn, func(in *wire.TxIn) bool { return d.isLost(in.PreviousOutPoint.Hash) })
}

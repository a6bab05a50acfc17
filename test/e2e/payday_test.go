package e2e_test

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/pool/watchtower"
)

// coinbaseMaturity is the depth at which the federation can spend a reward.
const coinbaseMaturity = 100

// poolTerms uses short periods, so that a test sees paydays, renewals and fallback payouts within a few hundred blocks.
var poolTerms = funds.PoolTerms{
	PaydayEvery: 20, RenewAfter: 150, FallbackDelay: 200, FeeTierDelay: 10, IdleAfter: 10_000,
}

// miners are the customers of a world's pool. They only know what they've mined, the public files and the Bitcoin node.
type miners struct {
	*world

	// weights is each miner's share of every reward, and earned is the total of those shares so far, rounded down.
	weights map[string]uint64
	earned  map[string]bitcoin.Sat

	// rewards lists the value of each reward.
	rewards []bitcoin.Sat
}

func newMiners(w *world, weights map[string]uint64) *miners {
	return &miners{world: w, weights: weights, earned: make(map[string]bitcoin.Sat)}
}

// findBlock mines a block for the pool and waits until the public files credit it. It returns the block's height.
func (p *miners) findBlock() bitcoin.Height {
	p.t.Helper()
	block, err := p.client.Block(p.t.Context(), p.MineReward(p.weights))
	p.check("read the pool's block", err)

	reward := bitcoin.Sat(block.Transactions[0].TxOut[0].Value)
	total := uint64(0)
	for _, weight := range p.weights {
		total += weight
	}
	for miner, weight := range p.weights {
		p.earned[miner] += bitcoin.Sat(uint64(reward) * weight / (total - p.weights[unpayable]))
	}
	delete(p.earned, unpayable)

	p.rewards = append(p.rewards, reward)
	p.reports()
	return p.height()
}

func (w *world) federationID() frostfed.FederationID {
	w.t.Helper()
	status, err := w.Members()[0].Status(w.t.Context())
	w.check("read the status", err)
	return status.Federation
}

// publicDir returns the public files of the newest member, which must be running.
func (w *world) publicDir() watchtower.Dir {
	names := w.Names()
	return watchtower.Dir(filepath.Join(w.Config(names[len(names)-1]).Dir, "public"))
}

// reports waits until each miner can verify who owns all of the pool's funds at the tip, and returns their reports.
func (p *miners) reports() map[string]*pool.Report {
	p.t.Helper()
	var held bitcoin.Sat
	for _, row := range p.History(p.Members()[0]) {
		if row.Account == funds.AccountPool {
			held += row.In - row.Out - row.Fee
		}
	}

	query := pool.Query{Federation: p.federationID(), Node: watchtower.Node(p.t.Context(), p.client)}
	dir := p.publicDir()
	reports := make(map[string]*pool.Report)

	p.await("the public files account for the pool's funds", func() error {
		var owned bitcoin.Sat
		for _, miner := range slices.Sorted(maps.Keys(p.weights)) {
			query.Miner = miner
			report, err := pool.Check(dir, query)
			if err == nil {
				err = report.Err()
			}
			if err != nil {
				return fmt.Errorf("check for %s: %w", query.Miner, err)
			}
			reports[query.Miner] = report
			owned += balanceOf(report)
		}
		if owned != held {
			return fmt.Errorf("the miners own %d sat, but the ledger has %d", owned, held)
		}
		return nil
	})
	return reports
}

func balanceOf(r *pool.Report) bitcoin.Sat { return r.Provisional + r.Credited + r.InFlight }

// paid returns how much the blocks have paid a miner, or 0 if its name isn't an address.
func (p *miners) paid(miner string) bitcoin.Sat {
	p.t.Helper()
	if _, err := bitcoin.ParseAddress(bitcoin.Regtest, miner); errors.Is(err, bitcoin.ErrAddress) {
		return 0
	}
	return p.received(miner)
}

// auditAccounts checks that every satoshi of the rewards was paid to its miner, is in that miner's account, or went to
// fees. It returns the pool's outputs according to the public files.
func (p *miners) auditAccounts() (outputs []wire.OutPoint) {
	p.t.Helper()
	var fees bitcoin.Sat
	seen := make(map[chainhash.Hash]bool)
	for _, row := range p.History(p.Members()[0]) {
		if row.Account == funds.AccountPool && row.Fee > 0 && !seen[row.TxID] {
			fees += bitcoin.Sat(p.fee(p.mined(row.TxID)))
			seen[row.TxID] = true
		}
	}

	missing := -fees
	for _, reward := range p.rewards {
		missing += reward
	}
	rounding := bitcoin.Sat(len(p.rewards))
	var statement *pool.Statement
	for miner, report := range p.reports() {
		has := p.paid(miner) + balanceOf(report)
		earned := p.earned[miner]
		if has > earned+rounding || has < earned-min(fees, earned/10) {
			p.t.Errorf("%s has %d sat in payments and credit; it earned %d, and total fees are %d",
				miner, has, earned, fees)
		}
		missing -= has
		statement = report.Statement
	}
	if missing != 0 {
		p.t.Errorf("%d sat of the rewards were not paid, credited or spent on fees", missing)
	}

	for _, entry := range statement.Entries {
		if entry.Height > 0 {
			outputs = append(outputs, entry.OutPoint)
		}
	}
	return outputs
}

// TestFeeSpikesDuringPaydayDropNoMiner checks rule wallet-13 for a pool on a real node. One miner's balance is barely
// worth paying at 1 sat/vB. One spike evicts the payday's fan-out, and a larger one evicts the transaction that spends
// its batch output. Everyone still gets paid.
func TestFeeSpikesDuringPaydayDropNoMiner(t *testing.T) {
	w := newWorld(newMarket(t), 4, frostfedtest.WithPool(poolTerms))
	small := w.outsider("small miner")
	weights := map[string]uint64{small: 1} // a millionth of the reward is 5,000 sat
	count := level.Pick(3, 3, 99)
	for i := range count {
		weights[w.outsider(fmt.Sprint("miner ", i))] = uint64(999_999 / count)
	}
	p := newMiners(w, weights)
	p.findBlock()
	w.Mine(coinbaseMaturity - 1)

	floor := w.evict(20, w.awaitPayments(1)...)
	w.outlast()
	w.wantRate("the fan-out", w.confirmNext(funds.EntryPaydayPreparation, wallet.BumpAge+1), floor, floor+1)

	most := 8 * floor // The batch bids five times this rate while it waits, and its last bump adds half.
	floor = w.evict(150, w.awaitPayments(1)...)
	w.outlast()
	w.wantRate("the batch", w.confirmNext(funds.EntryPayday, wallet.BumpAge+1), floor, most)

	for miner, earned := range p.earned {
		if paid := p.paid(miner); paid < earned*98/100 {
			t.Errorf("%s was paid %d sat, want at least 98 %% of %d", miner, paid, earned)
		}
	}
	w.audit(map[funds.Account][]wire.OutPoint{funds.AccountPool: p.auditAccounts()})
}

package poolstate_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestArbitraryOperationsKeepTablesExact submits operations that honest reactors never would, in any order, while
// miners confirm any transaction they've ever seen. Every table must still add up to its UTXO.
func TestArbitraryOperationsKeepTablesExact(t *testing.T) {
	level.Need(t, level.CI)
	for seed := range level.Seeds(level.Pick(0, 3, 60)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { newWalk(t, seed).run() })
	}
}

// A walk is a world that takes random steps. It ignores the errors of its operations, since many are meant to fail.
type walk struct {
	*world
	*rand.Rand
	terms pool.Terms

	rewards []chainstate.Import // every coinbase output so far
	txs     []*wire.MsgTx       // every attempt and fallback transaction so far
	thefts  []*wire.MsgTx
}

func oneOf[T any](k *walk, values ...T) (value T) {
	if len(values) == 0 {
		return value
	}
	return values[k.IntN(len(values))]
}

func newWalk(t *testing.T, seed uint64) *walk {
	k := &walk{Rand: rand.New(rand.NewPCG(seed, 3))}
	renewAfter := oneOf[uint16](k, 3, 12, 104, 115)
	k.terms = pool.Terms{FallbackDelay: renewAfter + oneOf[uint16](k, 1, 40), FeeTierDelay: 1, IdleAfter: 100}
	params := poolstate.Params{PaydayEvery: oneOf[uint16](k, 1, 3, 8), RenewAfter: renewAfter, Terms: k.terms}
	if k.IntN(2) == 0 { // Only the reactors apply these settings.
		params.MinCredit = 1000
		params.FederationFee = pool.FederationFee{BasisPoints: 200, Script: market.Script("fee")}
	}

	now := int64(market.FirstTime)
	clock := func() int64 {
		now += oneOf[int64](k, 1, 43_199, 43_200)
		return now
	}
	k.world = newManualWorld(t, setup{founders: 2 + k.IntN(4), params: params, clock: clock, unchecked: true})
	return k
}

func (k *walk) run() {
	steps := slices.Concat(
		slices.Repeat([]func(){k.credit, k.vote, k.mineKnownTx}, 5),
		slices.Repeat([]func(){k.renew, k.replace, k.signKey, k.announce, k.wait}, 2),
		[]func(){k.mineCoinbase, k.changeRate, k.reorganize, k.changeRarely, k.resume},
	)
	for range 3 {
		k.mineCoinbase()
	}
	k.credit()
	k.skip(95)

	for range 200 {
		k.Together(func() {
			for range oneOf(k, 1, 1, 1, 2, 3) {
				oneOf(k, steps...)()
			}
		})
		k.collectTxs()
		k.wantTablesToAddUp()
		for _, u := range k.pool().UTXOs() {
			_ = k.Members[0].Check(poolstate.Name, module.Observation, poolstate.RenewalObservation(u.OutPoint))
		}
	}
	k.skip(wallet.FinalDepth)
}

func (k *walk) collectTxs() {
	add := func(tx *wire.MsgTx) {
		txid := tx.TxHash()
		if !slices.ContainsFunc(k.txs, func(other *wire.MsgTx) bool {
			return other.TxIn[0].PreviousOutPoint == tx.TxIn[0].PreviousOutPoint && other.TxHash() == txid
		}) {
			k.txs = append(k.txs, tx)
		}
	}
	for _, p := range k.payments() {
		add(p.Newest().Tx)
	}
	if k.IntN(8) > 0 {
		return
	}

	u := oneOf(k, k.pool().UTXOs()...)
	build := pool.NewFallbackPayout
	if u.State == pool.Batch {
		build = pool.NewBatchFallbackPayout
	}
	table := k.pool().BalanceTable(u.OutPoint)
	utxo := pool.UTXO{OutPoint: u.OutPoint, Value: u.Value, Script: u.Script, Balances: table}
	fallback, err := build(utxo, k.terms)
	if err != nil && u.State != pool.Batch {
		fallback, err = pool.NewSmallFallbackPayout(utxo, k.terms)
	}
	if err == nil {
		add(fallback.Transaction(0).Tx)
		add(fallback.Transaction(k.IntN(len(fallback.Txs))).Tx)
	}
}

// mineCoinbase pays the pool's current and old addresses, and sometimes the treasury or an address that isn't watched.
func (k *walk) mineCoinbase() {
	treasuryKeys := k.Members[0].App.chain.TreasuryKeys()
	var outputs []*wire.TxOut
	first := len(k.rewards)
	for range oneOf(k, 1, 2, 4, 5, 6) {
		generation := k.IntN(len(treasuryKeys))
		path := poolPath
		if k.IntN(5) == 0 {
			path = oneOf(k, bitcoin.Path{Branch: bitcoin.Receive}, bitcoin.Path{Branch: bitcoin.Pool, Index: 7})
		}
		value := oneOf(k, 330, 580, 581, 3000, 40_000, 40_000, 200_001, 200_001, btc)
		outputs = append(outputs, market.Output(k.scriptAt(generation, path), value))
		k.rewards = append(k.rewards, chainstate.Import{Key: treasuryKeys[generation], Path: path})
	}

	txid := k.market.MineReward(outputs...).TxHash()
	for i := range outputs {
		k.rewards[first+i].OutPoint = wire.OutPoint{Hash: txid, Index: uint32(i)}
	}
	k.read()
}

// anyReward usually returns a reward that can take a table.
func (k *walk) anyReward() poolstate.Reward {
	if k.IntN(6) == 0 {
		op := oneOf(k, k.rewards...).OutPoint
		txo, _ := k.market.TXO(op) // An orphaned reward gets an empty table.
		return poolstate.Reward{OutPoint: op, Value: txo.Value, Revision: k.IntN(3)}
	}
	return oneOf(k, k.pool().Rewards()...)
}

// credit uploads all or part of a table, or removes one.
func (k *walk) credit() {
	reward := k.anyReward()
	var accounts []pool.Account
	for left := reward.Value; left > 0; {
		a := pool.Account{
			ID:       pool.AccountID(fmt.Sprintf(oneOf(k, p2wpkh, p2pkh, p2tr), k.IntN(2))),
			Amount:   min(left, oneOf(k, 1, 300, 900, 6200, left/2, left)),
			Credited: oneOf(k, 0, k.market.Height()),
		}
		accounts = append(accounts, a)
		left -= a.Amount
	}
	chunks := slices.Collect(slices.Chunk(pool.NewBalanceTable(accounts), 1+k.IntN(6)))
	credits := poolstate.ChunkedCredits(reward.OutPoint, reward.Revision, chunks...)

	switch k.IntN(12) {
	case 0:
		credits = [][]byte{poolstate.BareCredit(reward.OutPoint, reward.Revision, module.Hash{}, nil)}
	case 1:
		credits = credits[:len(credits)/2]
	case 2:
		table := module.Hash{oneOf[byte](k, 0, 1)}
		credits = [][]byte{poolstate.BareCredit(reward.OutPoint, reward.Revision, table, make([]byte, 1-table[0]))}
	}
	for _, credit := range credits {
		k.submit(module.Observation, credit)
	}
}

// submit occasionally corrupts a motion, or submits it as the wrong kind.
func (k *walk) submit(kind module.Kind, body []byte) {
	switch n := k.IntN(60); {
	case n == 0:
		_ = k.Members[0].Submit(poolstate.Name, body)
	case n == 1:
		k.submit(kind, oneOf(k, append(body, 0), append([]byte{oneOf[byte](k, 0, 9)}, body...), nil))
	case (kind == module.Observation) != (n == 2):
		_ = k.Members[0].Check(poolstate.Name, module.Observation, body)
		_ = k.Observe(poolstate.Name, body)
	default:
		k.Decide(poolstate.Name, body)
	}
}

func (k *walk) announce() {
	amount := func() bitcoin.Sat {
		return oneOf(k, -1, 0, 0, 1, 20_001, 60_000, 150_001, btc/2, bitcoin.MaxMoney, bitcoin.MaxMoney+1)
	}
	reward := k.anyReward()
	for range 3 {
		table := module.Hash{oneOf[byte](k, 0, 1)}
		report := poolstate.ProblemOp(reward.OutPoint, reward.Revision, table, poolstate.Problem(k.IntN(9)))
		limit := poolstate.LimitOp(pool.Limit{Total: amount(), Payee: amount()})
		_ = oneOf(k, k.Members...).Submit(poolstate.Name, oneOf(k, report, report, limit))
	}
}

func (k *walk) signKey() {
	m := oneOf(k, k.Members...)
	generation := k.IntN(len(m.App.chain.TreasuryKeys()))
	op := k.pool().KeyChainOp(generation, m.Secrets.Identity, func(item module.SigningItem) []byte {
		return moduletest.Sign(moduletest.TreasurySecret(uint32(generation)), item)
	})
	forged := slices.Concat(op[:len(op)-1], []byte{^op[len(op)-1]})
	_ = m.Submit(poolstate.Name, oneOf(k, op, op, op, forged, poolstate.CertificateOp(k.IntN(4))))
}

func (k *walk) vote() {
	for _, p := range k.SystemProposals(poolstate.Name) {
		imitate := func(p *moduletest.Proposal) { k.submit(module.Proposal, p.Body) }
		oneOf(k, k.Approve, k.Approve, k.Approve, k.Refuse, k.Refuse, imitate)(p)
	}
}

func (k *walk) renew() {
	k.submit(module.Observation, poolstate.RenewalObservation(oneOf(k, k.pool().UTXOs()...).OutPoint))
}

func (k *walk) replace() {
	id := oneOf(k, k.payments()...).ID
	bump := wallet.BumpProposal(id, bitcoin.PerVByte(oneOf[int64](k, 5, 20, 80)))
	k.Decide(wallet.Name, oneOf(k, bump, wallet.CancelProposal(id), wallet.AbandonProposal(id)))
}

// mineKnownTx mines a transaction that's still valid, preferring recent ones.
func (k *walk) mineKnownTx() {
	for _, tx := range slices.Backward(k.txs) {
		txo, exists := k.market.TXO(tx.TxIn[0].PreviousOutPoint)
		if exists && txo.SpentAt == 0 && k.IntN(3) > 0 && k.confirm(tx) == nil {
			return
		}
	}
}

func (k *walk) wait() {
	k.market.MineEmpty(oneOf(k, 1, 1, 1, 1, 1, 1, 1, 2, 2, 3, 8, 45))
	k.read()
}

func (k *walk) changeRate() {
	k.setRate(oneOf[bitcoin.SatPerKWU](k, 100, 250, 500, 825, 2500, 2500, 40_000))
}

func (k *walk) reorganize() {
	depth := oneOf(k, 1, 1, 2, 3, 10)
	if k.market.Reorg(depth, oneOf(k, nil, k.txs[max(0, len(k.txs)-1):])...) == nil {
		k.read()
	}
}

func (k *walk) resume() {
	for _, theft := range k.thefts {
		k.Decide(wallet.Name, wallet.ResumeProposal(theft.TxHash()))
	}
}

func (k *walk) changeRarely() {
	number := k.Committee().Number
	switch k.IntN(9) {
	case 0, 1:
		k.Rotate()
	case 2:
		k.Decide(keys.Name, keys.RetireProposal(fmt.Sprint(keys.TreasuryPrefix, 1+k.Uint32N(number))))
	case 3:
		if len(k.Committee().Members) > 3 {
			k.Remove(k.Member(oneOf(k, k.Committee().Members[1:]...)))
		} else {
			k.Admit().RefusesToSign = true
		}
	case 4:
		k.submit(module.Proposal, poolstate.CloseProposal())
	case 5:
		k.Decide(chainstate.Name, chainstate.ImportProposal(k.rewards))
	case 6:
		k.txs = append(k.txs, k.market.PayMany(market.Output(k.poolScript(), 50_000)))
	default:
		inputs := []wire.OutPoint{oneOf(k, k.pool().UTXOs()...).OutPoint, oneOf(k, k.pool().UTXOs()...).OutPoint}
		theft := k.market.Spend(inputs[k.IntN(2):], market.Output(k.poolScript(), 100))
		if k.confirm(theft) == nil {
			k.thefts = append(k.thefts, theft)
		}
	}
}

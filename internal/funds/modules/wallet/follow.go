package wallet

import (
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/protocols/module"
)

// This file tracks payments through blocks and reorgs. If a reorg removes a payment's conflict input, the payment is
// orphaned. Its owner must not pay again yet, because the input may come back. The wallet records the input's ancestor
// transactions instead. If one of them is double-spent, the payment becomes conflicted, and it ends once the double
// spend is final.

// maxAncestry is the maximum number of links in Payment.ancestry. If links are dropped, the wallet may not notice that
// an orphaned payment can no longer confirm, and the operators will have to abandon it. Dropping links never causes a
// double payment.
const maxAncestry = 2048

// A link records one dependency of an output that a reorg removed: the output can only confirm again if spender spends
// outpoint (spec wallet-8).
type link struct {
	outpoint wire.OutPoint
	spender  chainhash.Hash
}

// An observer adapts the wallet to chainstate.Observer, keeping these methods out of the wallet's API.
type observer struct{ *Module }

// Connected posts a block's transactions to the ledger and updates the affected payments. Its running time depends only
// on the block and the number of unconfirmed payments.
func (m observer) Connected(env module.Env, b *chainstate.Block) {
	m.recent.record(b.Height, m.chain.MarketRate())
	for _, tx := range b.Txs {
		m.connect(env, b, tx)
	}
	if b.Height >= FinalDepth {
		m.finalize(env, b.Height+1-FinalDepth)
	}
	m.outflow = slices.DeleteFunc(m.outflow, func(block blockOutflow) bool {
		return block.height+OutflowBlocks <= m.chain.MaxHeight()
	})
	m.updateStates(env)
}

// connect classifies tx for each account it spends from, then posts it to the ledger.
func (m *Module) connect(env module.Env, b *chainstate.Block, tx chainstate.Tx) {
	var spends []spend
	isUnrecognized := false
	for _, utxo := range tx.Spends {
		owner := m.owners[utxo.Owner]
		if owner == nil || slices.ContainsFunc(spends, func(s spend) bool { return s.account == utxo.Owner }) {
			continue
		}

		if p, ok := m.findAttempt(utxo.Owner, tx); ok {
			confirmed := m.confirm(env, p, b.Height)
			spends = append(spends, confirmed)
			continue
		}

		explanation, ok := owner.Spent(env, b, tx)
		if !ok {
			explanation = Explanation{Memo: Memo{Kind: KindUnrecognizedSpend}}
			isUnrecognized = true
		}
		spends = append(spends, spend{
			account:  utxo.Owner,
			memos:    []Memo{explanation.Memo},
			fee:      explanation.Fee,
			isChange: func([]byte) bool { return true },
		})
	}

	m.post(env, b, tx, spends)
	if isUnrecognized {
		m.noteUnrecognizedSpend(env, tx, b.Height)
	}
}

// findAttempt returns owner's payment that has tx as an attempt, with MinedIndex pointing to that attempt.
func (m *Module) findAttempt(owner string, tx chainstate.Tx) (Payment, bool) {
	for _, utxo := range tx.Spends {
		if p, ok := m.ReservedBy(utxo.OutPoint); ok && p.Conflict == utxo.OutPoint && p.Owner == owner {
			for i, a := range slices.Backward(p.Attempts) {
				if a.TxID == tx.ID {
					p.MinedIndex = i
					return p, true
				}
			}
		}
	}
	return Payment{}, false
}

// concernsPayment reports whether output was created by an attempt, or is an attempt's input that's confirming again
// after a reorg. The chain module must track these outputs even while it's ignoring small ones, or the wallet would
// miss change and confirmed attempts (spec chain-8).
func (m *Module) concernsPayment(tx chainstate.Tx, output wire.OutPoint) bool {
	if len(m.reserved[output]) > 0 {
		return true
	}
	if len(tx.Spends) == 0 {
		return false
	}
	return slices.ContainsFunc(m.reserved[tx.Spends[0].OutPoint], func(id PaymentID) bool {
		p, _ := m.Payment(id) // A payment's reservations are deleted with it (see end).
		return slices.ContainsFunc(p.Attempts, func(a Attempt) bool { return a.TxID == tx.ID })
	})
}

// confirm records that p.Mined() is in the newest block.
func (m *Module) confirm(env module.Env, p Payment, height bitcoin.Height) spend {
	p.State = Confirmed
	p.Height = height
	p.ancestry = nil
	m.put(p)
	env.Emit(StateChanged{Payment: p})

	mined := p.Mined()
	owner := m.owners[p.Owner]
	if !p.Exempt {
		m.addOutflow(height, p.Owner, mined.cost())
	}

	memos := owner.Describe(p)
	if len(memos) == 0 {
		memos = []Memo{{Kind: KindPayment}}
	}
	owner.Confirmed(env, p)
	return spend{account: p.Owner, payment: p.ID, memos: memos, fee: mined.Fee(), isChange: mined.IsChange}
}

// finalize ends the payments in the block that just became FinalDepth deep (spec wallet-7, wallet-8).
func (m *Module) finalize(env module.Env, height bitcoin.Height) {
	for _, id := range slices.Clone(m.inBlock[height]) {
		// A payment leaves inBlock before it is deleted (see end).
		if p, _ := m.Payment(id); p.State == Confirmed {
			m.end(env, p, Settled)
		} else {
			m.end(env, p, Dead)
		}
	}
	for key := range m.posted.Prefix(heightKey(height)) {
		m.posted.Delete(key)
	}
}

// end removes a payment from the state, releases its inputs and notifies its owner.
func (m *Module) end(env module.Env, p Payment, result State) {
	m.unlist(p)
	m.payments.Delete(p.ID.key())
	for i, a := range p.Attempts {
		m.attempts.Delete(attemptKey(p.ID, i))
		m.release(p.ID, a)
	}

	m.revision++
	p.State = result
	p.ancestry = nil
	env.Emit(StateChanged{Payment: p})
	m.owners[p.Owner].Ended(env, p)
}

// Disconnected undoes Connected, except that a pause caused by an unrecognized spend stays in effect. That transaction
// is still validly signed, so it can confirm again, and whoever signed it may sign others (spec wallet-10).
func (m observer) Disconnected(env module.Env, b *chainstate.Block) {
	for _, id := range slices.Backward(slices.Clone(m.inBlock[b.Height])) {
		was, _ := m.Payment(id) // A payment leaves inBlock before it is deleted (see end).
		p := was
		p.State, p.Height = m.assess(p)
		p.MinedIndex = 0

		// The attempt will usually confirm again in the next block, so postpone the next fee bump. A bump would change
		// the txid and invalidate any payments that spend the attempt's change.
		p.NextBump = m.chain.MaxHeight() + BumpAge
		m.put(p)
		env.Emit(StateChanged{Payment: p})
		if was.State == Confirmed {
			m.owners[p.Owner].Unconfirmed(env, was)
		}
	}

	for _, tx := range slices.Backward(b.Txs) {
		m.revert(env, b, tx)
	}
	m.outflow = slices.DeleteFunc(m.outflow, func(block blockOutflow) bool { return block.height >= b.Height })

	for _, p := range m.AllUnconfirmed() {
		if _, exists := m.chain.Output(p.Conflict); !exists {
			m.traceAncestry(p, b)
		}
	}
	m.updateStates(env)
}

// traceAncestry searches the disconnected block b for ancestors of p's conflict input and adds their inputs to
// p.ancestry.
func (m *Module) traceAncestry(p Payment, b *chainstate.Block) {
	ancestors := map[chainhash.Hash]bool{p.Conflict.Hash: true}
	traced := make(map[chainhash.Hash]bool)
	for _, l := range p.ancestry {
		ancestors[l.outpoint.Hash] = true
		traced[l.spender] = true
	}

	ancestry := slices.Clip(p.ancestry)
	for _, tx := range slices.Backward(b.Txs) {
		if ancestors[tx.ID] && !traced[tx.ID] {
			for _, utxo := range tx.Spends {
				ancestry = append(ancestry, link{utxo.OutPoint, tx.ID})
				ancestors[utxo.OutPoint.Hash] = true
			}
		}
	}

	if len(ancestry) > len(p.ancestry) {
		p.ancestry = ancestry[:min(len(ancestry), maxAncestry)]
		m.put(p)
	}
}

// Imported posts an output from an earlier block as a deposit.
func (m observer) Imported(env module.Env, utxo chainstate.Output) {
	if m.owners[utxo.Owner] != nil {
		entry := m.deposit(utxo, 0)
		// On a reorg, revert reverses a transaction's stored entries if it has any, and otherwise recomputes its
		// deposits. In the first case it would miss this deposit unless we store it too.
		if n := m.countStored(utxo); n > 0 {
			m.posted.Set(entryKey(utxo.Height, entry.TxID, n), entry)
		}
		m.addRow(env, Row{Entry: entry})
	}
	m.updateStates(env)
}

// updateStates recomputes the state of every unconfirmed payment.
func (m *Module) updateStates(env module.Env) {
	m.revision++
	for _, p := range m.AllUnconfirmed() {
		state, height := m.assess(p)
		if state == p.State {
			continue
		}

		// The conflict input may have returned and been spent in the same block, so the state doesn't tell.
		if _, exists := m.chain.Output(p.Conflict); exists {
			p.ancestry = nil
		}
		p.State = state
		p.Height = height
		m.put(p)
		env.Emit(StateChanged{Payment: p})
	}
}

// assess returns the state and height of a payment with no mined attempt.
func (m *Module) assess(p Payment) (State, bitcoin.Height) {
	conflict, exists := m.chain.Output(p.Conflict)
	if exists && conflict.IsSpent() {
		return Conflicted, conflict.SpentAt
	}
	if !exists {
		for _, l := range p.ancestry {
			if utxo, ok := m.chain.Output(l.outpoint); ok && utxo.IsSpent() && utxo.SpentBy != l.spender {
				return Conflicted, utxo.SpentAt
			}
		}
		return Orphaned, 0
	}

	for _, in := range p.Newest().Inputs {
		if !m.isUnspent(in.OutPoint) {
			return Broken, 0
		}
	}
	return Pending, 0
}

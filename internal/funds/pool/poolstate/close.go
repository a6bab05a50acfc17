package poolstate

import (
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

// A closeProposal declares that the pool has stopped mining. Normally, paydays defer a small balance until its fee is
// at most 1% of it. Balances stop growing once the pool closes, so paydays then accept higher fees (spec pool-8).
type closeProposal struct{}

func (*closeProposal) layout(c *codec.Codec) { c.Const(opClose) }

// CloseProposal encodes a proposal to close the pool. Once it passes, all later paydays use [pool.Terms.Closing].
func CloseProposal() []byte { return encode(new(closeProposal)) }

// IsClosing reports whether the operators have closed the pool.
func (m *Module) IsClosing() bool { return m.closing }

// isTooSmall reports whether the last payday was skipped because it wasn't worth the fees.
func (s *state) isTooSmall() bool { return s.skipped == skipNoPayees || s.skipped == skipOverhead }

// Owed returns the value of the pool's UTXOs. When a federation is closing, its members keep running until nearly all
// of this has been paid (spec bonds-14).
//
// If the pool is closed and its last payday still wasn't worth the fees, the leftover balances may never be payable. To
// keep the members from waiting forever, Owed then excludes the spendable UTXOs that contain those balances (state
// pool.Carry).
func (m *Module) Owed() bitcoin.Sat {
	var sum bitcoin.Sat
	isExhausted := m.closing && m.isTooSmall()
	for _, r := range m.records.All() {
		utxo, exists := m.unspent(r.outPoint)
		isUnpayable := isExhausted && r.state == pool.Carry && m.wallet.IsFree(utxo)
		if exists && !isUnpayable {
			sum += r.value
		}
	}
	return sum
}

func (m *Module) checkClose() error {
	if m.closing {
		return module.ErrDecided
	}
	return nil
}

func (m *Module) decideClose() error {
	if err := m.checkClose(); err != nil {
		return err
	}

	m.closing = true
	m.changed = true

	// A payday that was too small under the old terms may be possible under the closing terms, so Owed has to count its
	// balances until the next try.
	if m.isTooSmall() {
		m.skipped = notSkipped
	}
	return nil
}

// paydayTerms returns the terms used to select payees for the next payday.
func (m *Module) paydayTerms() pool.Terms {
	if m.closing {
		return m.params.Terms.Closing()
	}
	return m.params.Terms
}

// isPayableAfterSpike reports whether a payday would be worth the fees at the baseline rate (spec pool-8).
func (m *Module) isPayableAfterSpike(p payday) bool {
	utxos := m.proposedUTXOs(p, p.inputs)
	_, err := pool.PlanPayday(utxos, m.wallet.BaselineRate(), p.height, m.paydayTerms(), pool.Limit{})
	return err == nil
}

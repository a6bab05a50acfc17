package treasury

import "github.com/frostfed/frostfed/bitcoin"

// This file reports what the treasury still has to do before the federation can close (spec bonds-14 in
// docs/spec/funds/bonds.md).

// FirstQueued returns the ID of the first payout with rows still waiting for a payment, or false if there is none.
func (m *Module) FirstQueued() (string, bool) {
	queue := m.payouts.queue()
	if len(queue) == 0 {
		return "", false
	}
	return m.payouts.get(queue[0]).id, true
}

// Remaining returns the total value of the UTXOs that are worth sweeping when fees are low. This includes immature and
// reserved UTXOs, as well as those at retired keys.
func (m *Module) Remaining() bitcoin.Sat {
	var sum bitcoin.Sat
	for _, key := range m.chain.TreasuryKeys() {
		for utxo := range m.chain.Largest(Name, key) {
			if !isWorthwhile(utxo, consolidationRate) {
				break
			}
			sum += utxo.Value
		}
	}
	return sum
}

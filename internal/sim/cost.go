package sim

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/policy"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/sim/market"
)

// checkBid checks that an attempt either pays the market rate or pays no more than is needed for relay. During a spike
// below fee_max, it may bid the highest rate that doesn't count as a spike (spec wallet-13).
func (a *audit) checkBid(t *attempt) {
	size := market.Size(t.tx)
	rate := bitcoin.MinFeeRate
	if a.isSpike() && a.lowRate <= chainstate.DefaultFeeMax {
		rate = a.highRates.spikeAbove(a.highRate)
	}

	// idle is the most an attempt may pay while it waits for lower fees. Change that would be dust is added to the fee.
	idle := t.payment.outbid + feeFor(rate, size+outputSize) + bitcoin.P2TR.Dust()
	if t.payment.outbid > 0 {
		idle += 1000 // for a payee's child transaction (spec wallet-16)
	}

	if asked := feeFor(a.lowRate, size); t.fee > idle && t.fee < asked && !a.racesTimeLock(t) {
		a.world.failf("wallet-13: attempt %v of %v wasted a bid of %v: the market requires %v",
			t.id, t.payment, t.fee, asked)
	}
}

// racesTimeLock reports whether any of an attempt's inputs has a fallback payout or exit that's about to unlock.
func (a *audit) racesTimeLock(t *attempt) bool {
	return t.payment.owner != treasury.Name && slices.ContainsFunc(t.tx.TxIn, func(in *wire.TxIn) bool {
		return a.market.Depth(in.PreviousOutPoint.Hash) >= lockTime*3/4
	})
}

// checkFeeAlerts checks that a node reports every payment blocked by fee_max (spec wallet-20).
func (a *audit) checkFeeAlerts(n *Node) {
	if a.lowRate <= chainstate.DefaultFeeMax {
		return
	}

	for _, p := range filter(a.payments, (*payment).isUnconfirmed) {
		s, _ := wiring.Of(n.Core).WalletReactor.Status(n.local(wallet.Name), p.id)
		isDue := s.State == wallet.Pending && s.Signed && s.NextBump <= a.market.Height()
		warns := s.Wait.Reason == wallet.WaitAtLimit || (s.Wait.Reason == wallet.WaitRefused && p.outbid > 0)
		if isDue && !warns && !a.racesTimeLock(p.newest()) {
			a.world.failf("wallet-20: fee_max blocked %v, but %v shows the wait %q", p, n, s.Wait.Reason)
		}
	}
}

// hasPolicyAlert reports whether an honest member is alerting its operator that a limit is holding up payments. Without
// an alert, a limit doesn't excuse a delay, so a silently blocked payment misses its deadline.
func (e *economy) hasPolicyAlert() bool {
	if e.Limits.Daily+e.Limits.Spend+e.Limits.Payee == 0 {
		return false
	}
	return slices.ContainsFunc(e.world.Members(), func(n *Node) bool {
		return n.isCorrect() && n.process != nil && n.waitsFor(policy.WaitDailyLimit, poolstate.WaitLimit)
	})
}

package sim

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/bonds"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// heir receives the fee reserve.
const heir = "heir"

// holdsUpClosing reports whether a payout was accepted too late to be paid from the emptied treasury. The status then
// asks the operators to cancel it, because the bonds aren't refunded while it's queued (spec bonds-14).
func (p *Payout) holdsUpClosing() bool {
	e := p.clients.world.economy
	if !e.Bonds || !e.escrow.isClosing || p.State != treasury.Queued {
		return false
	}

	var missing bitcoin.Sat
	for _, payee := range p.payees {
		missing += payee.Amount
	}
	for _, utxo := range e.audit.unspent(treasury.Name) {
		missing -= utxo.Value
	}
	return missing > 0
}

// Close has the operators close the pool and the bonds while a reward is still immature. The treasury must be empty. It
// checks that no honest member reports the federation as closed before everyone has been paid (spec bonds-14).
func (w *World) Close() {
	e := w.economy
	anyMember := func(says func(*wiring.Bitcoin) bool) func() bool {
		return func() bool {
			return slices.ContainsFunc(w.Members(), func(n *Node) bool {
				return n.isCorrect() && n.isCaughtUp() && says(wiring.Of(n.Core))
			})
		}
	}

	if e.Pool {
		w.MineReward()
		isClosing := func(b *wiring.Bitcoin) bool { return b.Pool.IsClosing() }
		w.insist(poolstate.Name, poolstate.CloseProposal(), anyMember(isClosing))
	}

	isClosed := anyMember(func(b *wiring.Bitcoin) bool {
		if b.Bonds == nil {
			return b.Pool == nil || b.Pool.Owed() < bond.MinAmount
		}
		_, isDone := b.Bonds.Closing()
		return isDone
	})

	if e.Bonds {
		e.escrow.isClosing = true
		proposal := must.Get(bonds.CloseProposal(bitcoin.Regtest, market.Address(heir)))
		w.insist(bonds.Name, proposal, anyMember(func(b *wiring.Bitcoin) bool {
			reserveTo, _ := b.Bonds.Closing()
			return reserveTo != ""
		}))
		for _, n := range w.Nodes {
			e.escrow.requireRefund(n)
		}
	}

	// A rest payout may leave a thousandth of the funds behind (spec treasury-3). If that delays closing, the members
	// ask the operators to pay it out.
	w.Settle()
	hasLeftovers := anyMember(func(b *wiring.Bitcoin) bool { return b.Treasury.Remaining() >= bond.MinAmount })
	if hasLeftovers() {
		w.PayRest()
	}

	if !isClosed() {
		w.Mine(chainstate.FinalDepth)
		e.require("the federation is closed", paydayEvery+paymentLimit, isClosed)
		w.Settle()
	}

	for _, utxo := range e.audit.unspent(poolstate.Name) {
		if utxo.Value >= bond.MinAmount {
			w.failf("bonds-14: the federation is closed, but the pool still has %v", utxo.Value)
		}
	}
	if e.Bonds && e.received(market.Script(heir)) == 0 {
		w.failf("bonds-14: the federation is closed, but still has its fee reserve")
	}
}

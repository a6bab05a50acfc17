package sim

import (
	"reflect"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/wiring"
)

// Situations that the random worlds must keep reaching, for the checks on them to mean anything.
const (
	reachedBatch           = "flagged orders in one transaction"
	reachedTwins           = "identical orders in one transaction"
	reachedCopy            = "a faulty member's copy accepted"
	reachedFinalReceipt    = "receipts for a final payment"
	reachedUpgradedReceipt = "receipts for a final payment that began before version 3"
	reachedReplacedAddress = "a cold address replaced within a day of its use"

	reachedRenewal          = "a renewal"
	reachedSeveralRewards   = "a payday for several rewards"
	reachedDisputedPayday   = "a payday proposed during a dispute"
	reachedRestartedDispute = "a payday proposed during a dispute, after a restart"
	reachedRestoredDispute  = "a payday proposed during a dispute, after a restore"
	reachedWithdrawnDispute = "a payday after a withdrawn dispute"
	reachedCorrection       = "a corrected table"
	reachedTightened        = "a limit lowered before a vote on an open payout"
	reachedLoosened         = "an open payout passed after a limit was raised"
	reachedProofInPayout    = "a proof of reserves during a payout"
	reachedProofInSweep     = "a proof of reserves during a sweep"
	reachedProofInRotation  = "a proof of reserves during a rotation"
)

// count notes that the world has reached a situation, if it applies.
func (c *clients) count(situation string, applies bool) {
	if applies {
		c.reached[situation]++
	}
}

// receiptsOf returns a node's receipts for each of the clients' payouts.
func (a *audit) receiptsOf(n *Node) [][]treasury.Receipt {
	m := wiring.Of(n.Core).Treasury
	receipts := make([][]treasury.Receipt, len(a.clients.payouts))
	for i, p := range a.clients.payouts {
		status, _ := m.Payout(p.ID) // A payout that the log hasn't accepted has no parts.
		for _, part := range status.Parts {
			receipts[i] = append(receipts[i], m.Receipts(status, part)...)
		}
	}
	return receipts
}

// checkAgreement checks that a node has the same receipts as the first one that reached the chain's tip.
func (a *audit) checkAgreement(n *Node) {
	receipts := a.receiptsOf(n)
	for i, want := range a.receipts {
		if !reflect.DeepEqual(receipts[i], want) {
			a.world.failf("treasury-14: %v has other receipts for %q than the rest", n, a.clients.payouts[i].ID)
		}
	}
}

// checkReceipts checks that a node's receipts pair the clients' rows with the outputs that the treasury has paid in the
// best chain, one to one (spec treasury-14).
func (a *audit) checkReceipts(n *Node) {
	w := a.world
	a.receipts = a.receiptsOf(n)
	claims := make(map[wire.OutPoint]claim)
	for i, p := range a.clients.payouts {
		isPaid := make(map[int]bool)
		for _, r := range a.receipts[i] {
			if other, isClaimed := claims[r.OutPoint]; isClaimed {
				w.failf("treasury-14: %q and %q both have a receipt for %v", other.payout.ID, p.ID, r.OutPoint)
			}
			if isPaid[r.Row] {
				w.failf("treasury-14: row %d of %q has two receipts", r.Row, p.ID)
			}
			a.checkReceipt(p, r)
			isPaid[r.Row] = true
			claims[r.OutPoint] = claim{p, r.Fee}
		}
	}

	for _, p := range a.payments {
		if t := p.mined(); t != nil && p.owner == treasury.Name && len(t.payees) > 0 && !p.isBeforeReceipts {
			a.checkClaims(t, claims)
		}
	}
}

// A claim is what a receipt says about an output.
type claim struct {
	payout *Payout
	fee    bitcoin.Sat
}

// checkReceipt compares a receipt with the client's order and with the chain.
func (a *audit) checkReceipt(p *Payout, r treasury.Receipt) {
	output, isMined := a.market.TXO(r.OutPoint)
	ordered := bitcoin.Payee{Script: p.rest, Amount: output.Value}
	if p.rest == nil {
		ordered = p.payees[r.Row]
	}

	isOrdered := slices.Equal(r.Script, ordered.Script) && r.Amount == ordered.Amount
	isOnChain := isMined && slices.Equal(r.Script, output.Script) && r.Amount == output.Value
	if !isOrdered || !isOnChain || r.Height != output.Height {
		a.world.failf("treasury-14: %q has the receipt %+v, but it ordered %+v and the chain has %+v",
			p.ID, r, ordered, output)
	}
}

// checkClaims checks that each payee of a confirmed attempt has a receipt, and that they share the fee equally.
func (a *audit) checkClaims(t *attempt, claims map[wire.OutPoint]claim) {
	w := a.world
	var sum bitcoin.Sat
	flagged := 0
	for i, out := range t.tx.TxOut {
		if a.clients.rows[string(out.PkScript)] == nil {
			continue
		}

		c, isClaimed := claims[outPoint(t.id, i)]
		if !isClaimed {
			w.failf("treasury-14: output %d of %v pays a payee, but no order has a receipt for it", i, t.id)
		}
		if least := t.fee / bitcoin.Sat(len(t.payees)); c.fee != least && c.fee != least+1 {
			w.failf("treasury-14: %q pays %v of the fee of %v, want about %v", c.payout.ID, c.fee, t.id, least)
		}
		sum += c.fee
		if c.payout.passedFlagged {
			flagged++
		}
	}
	if sum != t.fee {
		w.failf("treasury-14: the shares of %v add up to %v, but its fee is %v", t.id, sum, t.fee)
	}

	isFinal := t.payment.state == wallet.Settled
	for situation, applies := range map[string]bool{
		reachedBatch:           flagged > 1,
		reachedTwins:           len(slices.Compact(slices.Clone(t.payees))) < len(t.payees),
		reachedFinalReceipt:    isFinal,
		reachedUpgradedReceipt: isFinal && t.payment.firstVersion < 3,
	} {
		a.clients.count(situation, applies)
	}
}

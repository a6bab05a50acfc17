package bonds

import (
	"errors"
	"fmt"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/module"
)

// Wait reasons reported by [Reactor.Waits]. Once a bond transaction has started, the wallet reports why it hasn't
// confirmed.
const (
	// WaitDeposit means that some nodes don't have a bond or a confirmed deposit.
	WaitDeposit = "deposit_missing"

	// WaitBond means that some deposits have confirmed but haven't become bonds yet.
	WaitBond = "deposit_pending"

	// WaitTransaction means that a bond transaction is due but can't start yet.
	WaitTransaction = "bond_transaction_due"

	// WaitClosing means that the federation can't finish closing until the treasury, the pool or a [Return] is paid
	// out.
	WaitClosing = "closing"

	// WaitReserve means that the fee reserve is low or can't pay for a bond transaction. Someone needs to donate.
	WaitReserve = "fee_reserve_low"

	// WaitStateSpent means that an unrecognized transaction spent the state output, so there can't be any more bond
	// transactions.
	WaitStateSpent = "state_output_spent"

	// WaitEndorsements means that outsiders can't verify the history because too few founders have endorsed it.
	WaitEndorsements = "endorsements_missing"
)

// Waits returns everything the module is waiting for (spec bonds-11).
func (r *Reactor) Waits(local module.Local) []module.Wait {
	var waits []module.Wait
	add := func(reason string, members []module.MemberID, format string, args ...any) {
		waits = append(waits, module.Wait{Reason: reason, Until: fmt.Sprintf(format, args...), Members: members})
	}
	m := r.state

	if ids, _ := m.matchingNodes(m.shouldPayDeposit); len(ids) > 0 {
		add(WaitDeposit, ids, "each of these nodes has a confirmed deposit of at least %v%s",
			m.params.Deposit(), m.unusableDeposits())
	}
	isPending := func(a *account) bool { return m.isUnspent(a.deposit) && m.needsBond(a) }
	if ids, names := m.matchingNodes(isPending); len(ids) > 0 {
		add(WaitBond, nil, "a bond transaction spends these nodes' deposits, which need %d confirmations: %s",
			bond.Confirmations, names)
	}

	reserve := m.reserveAmounts()
	_, _, err := m.nextPayment(local.Committee())
	switch {
	case err == nil:
		add(WaitTransaction, nil, "a quorum with synced Bitcoin nodes votes for the bond transaction")
	case errors.Is(err, errShallow):
		add(WaitTransaction, nil, "the latest bond transaction has %d confirmations", bond.Confirmations)
	case errors.Is(err, errStateSpent):
		until := fmt.Sprintf("a reorg undoes the spend of %v; otherwise the operators must rescue the bonds",
			m.last().OutPoint())
		waits = append(waits, module.Wait{Reason: WaitStateSpent, Until: until, IsAlarm: true})
	case errors.Is(err, errLowReserve):
		add(WaitReserve, nil, "fees fall or someone donates to %s (the fee reserve is %v short at %v)",
			m.describeDonationAddress(), m.shortfall(local.Committee()), m.chain.MarketRate())
	case errors.Is(err, errNotDue) && m.isClosing() && !m.hasEnded():
		until, _ := m.awaitedPayment() // nothing else can be delaying the closing transaction
		add(WaitClosing, nil, "%s; the closing transaction will then refund all bonds", until)
	case m.hasEnded():
		if until, isWaiting := m.awaitedFunds(); isWaiting {
			add(WaitClosing, nil, "%s", until)
		} else if due := xslices.Find(m.Returns(), m.delaysClosing); due.Value > 0 {
			add(WaitClosing, nil, "all returns confirm; the return of %v (%s) is waiting until %s",
				due.Value, due.Owner, due.Until)
		}
	case errors.Is(err, errNotDue), errors.Is(err, errInProgress), errors.Is(err, errNoDeposits), m.key == [33]byte{}:
		// Nothing is due, or another wait explains the delay.
	default:
		add(WaitTransaction, nil, "this problem is resolved: %v", err)
	}
	if reserve.IsLow() && !errors.Is(err, errLowReserve) {
		have := reserve.Value + reserve.Donations
		add(WaitReserve, nil, "fees fall or someone donates to %s: the reserve has %v but should have %v",
			m.describeDonationAddress(), have, have+m.usableDonation(reserve.needed()-budget(have)))
	}

	return append(waits, r.endorsementWaits()...)
}

// shortfall returns the donation that lets the due bond transaction pay the market rate. Unlike the amount in
// nextPayment's error, it includes the fee for the donation's own input.
func (m *Module) shortfall(committee module.Committee) bitcoin.Sat {
	t, _ := m.plan(committee) // nextPayment has just planned it

	// If there's no room for another donation, it replaces the smallest one.
	t.Donations = append(t.Donations[:min(len(t.Donations), bond.MaxDonations-1)], bond.Donation{})
	reserve, weight := m.federation.Measure(t)
	return m.usableDonation(m.chain.MarketRate().Fee(weight) - budget(reserve))
}

// usableDonation raises an amount to the smallest donation that the module doesn't ignore.
func (m *Module) usableDonation(amount bitcoin.Sat) bitcoin.Sat {
	return max(amount, minValue, bitcoin.InputFee(m.chain.FeeRate())+1)
}

func (r *Reactor) endorsementWaits() []module.Wait {
	first := r.state.record(0)
	if first == nil {
		return nil
	}
	have := len(r.state.endorsementsOf(first.Descriptor.Hash()))
	need := r.state.federation.Endorsers()
	if have >= need {
		return nil
	}

	until := fmt.Sprintf("%d founders endorse the first descriptor; %d have so far", need, have)
	if r.endorsementErr != nil {
		until += fmt.Sprintf("; this member failed to sign its endorsement: %v", r.endorsementErr)
	}
	return []module.Wait{{Reason: WaitEndorsements, Until: until}}
}

// describeDonationAddress returns the donation address, with a warning if its key may be stolen. We can't hide it in
// that case, because the reserve still has to pay for renewals.
func (m *Module) describeDonationAddress() string {
	if m.wallet.CheckUnrecognizedSpends() != nil {
		return m.donationAddress() + " (whose key may be stolen, so check the unrecognized spend first)"
	}
	return m.donationAddress()
}

// unusableDeposits explains what's wrong with the largest payment from each node that has paid but still owes a
// deposit.
func (m *Module) unusableDeposits() string {
	var remarks strings.Builder
	for _, a := range m.accounts {
		if len(a.surplus) > 0 && m.owesDeposit(a) {
			// The output exists, because EndEntry rebuilds a.surplus from the UTXO set whenever the chain changes.
			output, _ := m.chain.Output(a.surplus[0])
			fmt.Fprintf(&remarks, "; %s gets back the %s", a.holder.Name, m.surplusReason(a, output))
		}
	}
	return remarks.String()
}

// matchingNodes returns the IDs and comma-separated names of the accounts that match a predicate.
func (s *state) matchingNodes(matches func(*account) bool) ([]module.MemberID, string) {
	var found []*account
	for _, a := range s.accounts {
		if matches(a) {
			found = append(found, a)
		}
	}
	names := xslices.Map(found, func(a *account) string { return a.holder.Name })
	return xslices.Map(found, (*account).id), strings.Join(names, ", ")
}

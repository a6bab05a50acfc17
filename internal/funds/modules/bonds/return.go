package bonds

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

const (
	// minValue is the smallest output that's worth returning at about 1 sat/vB. The module doesn't look at smaller
	// outputs, so it doesn't waste time on dust.
	minValue bitcoin.Sat = 1000

	// reserveName is the Return.Owner for the fee reserve. The space keeps it from colliding with a node name.
	reserveName = "fee reserve"

	// The wallet limits how many unconfirmed payments the module can have, and returns must not use up the slots that
	// bond transactions need. New returns therefore wait while there are maxReturns unconfirmed payments. Anyone can
	// cheaply trigger returns below bond.MinAmount by paying a deposit address, so those have the lower limit
	// maxSmallReturns.
	maxSmallReturns = wallet.MaxUnconfirmed / 2
	maxReturns      = wallet.MaxUnconfirmed - 16
)

// ErrRefundAddress is wrapped by errors from [CheckCard].
var ErrRefundAddress = errors.New("a federation with bonds needs a refund address on each card")

// CheckCard returns an error unless card has a refund address that's valid on network (spec bonds-13).
func CheckCard(network bitcoin.Network, card *membership.Card) error {
	if card.Refund.Address == "" {
		return fmt.Errorf("%w: %s's card doesn't have one", ErrRefundAddress, card.Name)
	}
	if _, err := bitcoin.ParseAddress(network, card.Refund.Address); err != nil {
		return fmt.Errorf("%w: %s's card: %w", ErrRefundAddress, card.Name, err)
	}
	return nil
}

// A Return is a UTXO that the federation owes to someone. It's sent to Address in its own payment, minus the fee (spec
// bonds-13).
//
// Refunded bonds go through this extra step too. If the bond transaction paid the owner's address directly, the owner
// could spend that output while it's unconfirmed and pin the transaction that renews everyone else's bonds.
type Return struct {
	bond.UTXO

	// Owner is a node name or "fee reserve".
	Owner   string
	Address string

	// Reason explains why the UTXO is being returned, such as "refund". Until completes the sentence "It waits until".
	Reason, Until string
}

// Returns lists the UTXOs that are on their way back to their owners.
func (m *Module) Returns() []Return {
	returns := m.dueReturns()
	for i, r := range returns {
		returns[i].Until = m.returnWait(r)
	}
	return returns
}

// returnWait returns the text for Return.Until.
func (m *Module) returnWait(r Return) string {
	if p, isReserved := m.wallet.ReservedBy(r.OutPoint); isReserved {
		if p.State.IsUnconfirmed() {
			return fmt.Sprintf("transaction %v confirms", p.Newest().TxID)
		}
		return fmt.Sprintf("block %d makes payment %d final", p.Height+chainstate.FinalDepth-1, p.ID)
	}

	if _, until, canBegin := m.planReturn(r); !canBegin {
		return until
	}
	return "the next block arrives"
}

// dueReturns is like [Module.Returns], but doesn't set Return.Until.
func (m *Module) dueReturns() []Return {
	var returns []Return
	add := func(u bond.UTXO, owner, address, reason string) {
		if u.Value >= minValue && m.isUnspent(u.OutPoint) {
			returns = append(returns, Return{UTXO: u, Owner: owner, Address: address, Reason: reason})
		}
	}

	for _, r := range m.refunds() {
		add(r.output, r.Name, m.ownerOf(r.Bond).refund.Address, "refund")
	}

	if last := m.last(); last != nil && m.hasEnded() {
		add(m.federation.Outputs(&last.State)[0], reserveName, m.reserveTo, "closing")
	}
	for _, d := range m.donations {
		u := bond.UTXO{OutPoint: d.OutPoint, Value: d.Value, Lock: m.federation.DonationLock(d.Key)}
		if m.hasEnded() {
			add(u, reserveName, m.reserveTo, "closing")
		} else if m.chain.IsRetired(d.Key) {
			// Former members may hold this key and could invalidate a bond transaction by double-spending the donation,
			// so we first move it to the current key in a separate transaction (spec bonds-9).
			add(u, reserveName, m.donationAddress(), "donation to a retired key")
		}
	}

	for _, a := range m.accounts {
		for _, at := range a.surplus {
			// The output exists, because EndEntry rebuilds a.surplus from the UTXO set whenever the chain changes.
			output, _ := m.chain.Output(at)
			lock := m.federation.DepositLock(output.Key, a.holder.BondKey)
			u := bond.UTXO{OutPoint: at, Value: output.Value, Lock: lock}
			add(u, a.holder.Name, a.refund.Address, m.surplusReason(a, output))
		}
	}
	return returns
}

// surplusReason explains why an output at a node's deposit address won't become its bond.
func (m *Module) surplusReason(a *account, output chainstate.Output) string {
	switch {
	case !m.needsBond(a):
		return "deposit that is no longer needed"
	case output.Value < m.params.Deposit():
		return fmt.Sprintf("deposit that is %v short and cannot be topped up", m.params.Deposit()-output.Value)
	case m.chain.IsRetired(output.Key):
		return "deposit to a retired key"
	case m.isExpired(output.Height):
		return "expired deposit"
	}
	return "second deposit"
}

// beginReturns starts a payment for each return that's ready. This doesn't take a vote, because there's nothing left to
// decide. The address is either the members' own donation address or one they approved when they admitted the node or
// closed the federation. The input and fee are determined by the replicated state.
func (m *Module) beginReturns(env module.Env) {
	for _, r := range m.dueReturns() {
		if _, isReserved := m.wallet.ReservedBy(r.OutPoint); isReserved {
			continue
		}
		if first, _, canBegin := m.planReturn(r); canBegin {
			_, _ = m.wallet.Begin(env, returnTerms, first) // planReturn already called CheckBegin
		}
	}
}

var returnTerms = wallet.Terms{Owner: Name, Exempt: true}

// planReturn returns the first attempt of a return if it can start now, or the text for Return.Until if it can't.
func (m *Module) planReturn(r Return) (first wallet.Attempt, until string, canBegin bool) {
	script, isPayable := m.payee(r)
	if !isPayable {
		return wallet.Attempt{}, "its owner withdraws it, because the address is invalid or is a deposit address", false
	}

	// If a reorg put a bond transaction and its return back in the mempool, the payee could attach a large child to the
	// return. Any fee bump of the bond transaction would then have to outbid that child too (pinning). To prevent this,
	// returns only spend outputs that are deep in the chain (spec bonds-13).
	output, _ := m.chain.Output(r.OutPoint) // dueReturns lists only unspent outputs
	if !m.wallet.IsMature(output) || m.chain.Depth(output.Height) < bond.Confirmations {
		return wallet.Attempt{}, "it has enough confirmations", false
	}

	quote, err := m.wallet.Quote(r.OutPoint)
	if err != nil {
		return wallet.Attempt{}, fmt.Sprintf("the federation has a fee rate: %v", err), false
	}
	if !r.isWorthItsFee(script, quote.Rate) {
		return wallet.Attempt{}, fmt.Sprintf("the fee falls to %v", bond.MaxReturnFee(r.Value)), false
	}

	limit := maxReturns
	if r.Value < bond.MinAmount {
		limit = maxSmallReturns
	}
	if len(m.wallet.Unconfirmed(Name)) >= limit {
		return wallet.Attempt{}, "other returns confirm", false
	}

	first, err = m.firstReturn(r, script, quote)
	if err != nil {
		return wallet.Attempt{}, fmt.Sprintf("this problem is resolved: %v", err), false
	}
	return first, "", true
}

// payee returns the scriptPubKey for a return's address, and whether it's safe to pay. A payment to a deposit address
// would itself be returned, block after block, until fees had used it up.
func (m *Module) payee(r Return) (script []byte, isPayable bool) {
	script, isValid := bitcoin.TryParseAddress(m.federation.Network, r.Address)
	return script, isValid && !m.isDepositScript(script)
}

func (s *state) isDepositScript(script []byte) bool { return s.accountAt(script) != nil }

// accountAt returns the account that was offered the given deposit script, or nil.
func (s *state) accountAt(script []byte) *account {
	isSame := func(offered []byte) bool { return bytes.Equal(offered, script) }
	return xslices.Find(s.accounts, func(a *account) bool { return slices.ContainsFunc(a.addresses, isSame) })
}

func (r Return) isWorthItsFee(to []byte, rate bitcoin.SatPerKWU) bool {
	weight := bitcoin.SignedWeight(&wire.MsgTx{TxIn: make([]*wire.TxIn, 1), TxOut: []*wire.TxOut{{PkScript: to}}})
	return rate.Fee(weight) <= bond.MaxReturnFee(r.Value)
}

func (m *Module) firstReturn(r Return, to []byte, quote wallet.Quote) (wallet.Attempt, error) {
	script, err := r.Lock.Output()
	if err != nil {
		return wallet.Attempt{}, err
	}
	first, err := m.returnAttempt(inputOf(r.UTXO, script), to, r.Owner, quote)
	if err != nil {
		return wallet.Attempt{}, err
	}
	return first, m.wallet.CheckBegin(returnTerms, first)
}

// returnAttempt pays a single input, minus the quoted fee, to a scriptPubKey. The attempt's note is the owner's name.
func (m *Module) returnAttempt(in wallet.Input, to []byte, owner string, quote wallet.Quote) (wallet.Attempt, error) {
	a := m.wallet.NewAttempt([]wallet.Input{in}, []*wire.TxOut{{PkScript: to}})
	fee, err := quote.Fee(a.Weight(), bond.MaxReturnFee(in.Value))
	if err != nil {
		return wallet.Attempt{}, err
	}

	a.Tx.TxOut[0].Value = int64(in.Value - fee)
	a.Note = []byte(owner)
	return a, nil
}

// A refund is a bond that was released by a confirmed bond transaction.
type refund struct {
	bond.Refund
	bondTx *record

	// output is zero if nothing was left after the penalty.
	output bond.UTXO
}

// refunds returns the refunds in the bond transactions listed in m.openRefunds.
func (m *Module) refunds() []refund {
	var list []refund
	for _, number := range m.openRefunds {
		t := m.record(int(number))
		if t == nil {
			continue
		}

		// The refunds follow the state output and the bonds.
		outputs := m.federation.Outputs(&t.State)[1+len(t.Descriptor.Bonds):]
		for _, ended := range t.Descriptor.Refunds {
			r := refund{Refund: ended, bondTx: t}
			if m.params.Repayment(ended) > 0 {
				r.output, outputs = outputs[0], outputs[1:]
			}
			list = append(list, r)
		}
	}
	return list
}

// forgetRefunds drops a bond transaction from m.openRefunds if a reorg removed it, or if both it and the spends of all
// its refund outputs are too deep to be reorganized.
func (m *Module) forgetRefunds() {
	var open []uint32
	for _, r := range m.refunds() {
		_, isTracked := m.chain.Output(r.output.OutPoint) // a spent output is tracked until the spend is final
		if isTracked || m.chain.Depth(r.bondTx.Height) < chainstate.FinalDepth {
			open = append(open, r.bondTx.Descriptor.Number)
		}
	}

	open = slices.Compact(open)
	if len(open) < len(m.openRefunds) {
		m.openRefunds = open
		m.revision++
	}
}

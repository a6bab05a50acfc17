package bonds

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/protocols/module"
)

// A Stage describes the progress of a node's funds from deposit to refund.
type Stage uint8

// Stages, in their usual order.
const (
	Missing   Stage = iota + 1 // the node has no bond and no usable confirmed deposit
	Deposited                  // its deposit is in a block, awaiting more confirmations or a bond transaction
	Locked                     // its bond is in a block
	RefundDue                  // the next bond transaction will refund its bond
	Returning                  // its refund is in a block and on the way to its refund address
	Refunded                   // its refund has left the federation, or nothing was left after the penalty
	None                       // it has no bond and doesn't need one
)

// String returns the stage's name in snake_case.
func (s Stage) String() string {
	return [...]string{"unknown", "missing", "deposited", "locked", "refund_due", "returning", "refunded", "none"}[s]
}

// A Status describes a node's bond.
type Status struct {
	ID module.MemberID
	bond.Holder
	Stage Stage

	// DepositAddress is where the node must pay at least Params.Deposit(), in a single output. It's only set in the
	// Missing stage once the setup ceremony is complete, and is empty during the pause after an unrecognized spend.
	DepositAddress string

	// RefundAddress is the address on the node's card.
	RefundAddress string

	// IsFormer is true for a node that has departed or was dropped.
	IsFormer bool

	// OutPoint, Value and Height describe the deposit, bond or refund, depending on the stage. They're zero in the
	// Missing and None stages. OutPoint and Value are also zero if nothing was left to refund after the penalty.
	OutPoint wire.OutPoint
	Value    bitcoin.Sat
	Height   bitcoin.Height

	// ExitHeight is the first block in which the owner can spend that output unilaterally, or 0 if it's already spent.
	ExitHeight bitcoin.Height

	// Offense is the reason the node is slashed, and Penalty is the amount deducted from its refund.
	Offense bond.Offense
	Penalty bitcoin.Sat
}

// Bonds returns the status of each current and pending member in order of admission. Former nodes are included until
// their refunds are final.
func (m *Module) Bonds() []Status {
	var list []Status
	refunds := m.refunds()
	for _, a := range m.accounts {
		if s := m.status(a, refunds); s.Stage != None || !a.isFormer {
			list = append(list, s)
		}
	}
	return list
}

func (m *Module) status(a *account, refunds []refund) Status {
	s := Status{
		ID:             a.id(),
		Holder:         a.holder,
		Stage:          Missing,
		DepositAddress: m.depositAddress(a),
		RefundAddress:  a.refund.Address,
		IsFormer:       a.isFormer,
		Offense:        a.offense,
	}

	if m.hasBond(a) {
		last := m.last()
		s.Height = last.Height
		s.Stage = Locked
		if m.isRefundDue(a) || m.isClosing() {
			s.Stage = RefundDue
		}
		bondOutputs := m.federation.Outputs(&last.State)[1:] // skip the state output
		s.describe(bondOutputs[slices.IndexFunc(last.Descriptor.Bonds, a.owns)])
		s.Penalty = m.params.Penalty(a.offense, s.Value)
		return s
	}

	if i := slices.IndexFunc(refunds, func(r refund) bool { return a.owns(r.Bond) }); i >= 0 {
		r := refunds[i]
		s.Stage = Refunded
		s.Height = r.bondTx.Height
		s.Offense = r.Offense
		s.Penalty = r.Value - r.output.Value
		s.OutPoint, s.Value = r.output.OutPoint, r.output.Value
		if m.isUnspent(s.OutPoint) {
			s.Stage = Returning
			s.describe(r.output)
		}
		return s
	}

	if !m.needsBond(a) {
		s.Stage = None
		return s
	}

	if output, ok := m.chain.Output(a.deposit); ok {
		s.Stage = Deposited
		s.Height = output.Height
		lock := m.federation.DepositLock(output.Key, a.holder.BondKey)
		s.describe(bond.UTXO{OutPoint: output.OutPoint, Value: output.Value, Lock: lock})
	}
	return s
}

// describe fills in the fields that describe an unspent output. s.Height must already be set.
func (s *Status) describe(u bond.UTXO) {
	s.OutPoint = u.OutPoint
	s.Value = u.Value
	s.ExitHeight = s.Height + bitcoin.Height(u.Lock.Delay)
}

// maxClaimedDeposits limits the number of unspent deposits that Claims returns, since anyone can pay a deposit address.
const maxClaimedDeposits = 16

// Refund returns the refund address of a node's latest admission, or "" if it has none. due is the height at which a
// member that has asked to leave is refunded even if it still has its seat, and 0 for any other node (spec bonds-5).
func (m *Module) Refund(id module.MemberID) (address string, due bitcoin.Height) {
	for _, a := range slices.Backward(m.accounts) {
		if a.id() != id {
			continue
		}
		if a.hasLeft && !a.isFormer {
			due = a.leftAt + bitcoin.Height(m.params.LeaveTimeout)
		}
		return a.refund.Address, due
	}
	return "", 0
}

// Claims returns the outputs that the owner of bondKey can spend unilaterally, now or later (spec bonds-10): its 16
// largest unspent deposits, its unspent bonds, its refunds, and its outputs in every attempt of a bond transaction that
// isn't final.
//
// Ask a Bitcoin node which of them are unspent and pass those to [bond.NewExit]. Use [bond.EncodeUTXOs] to save the
// list to a file.
func (m *Module) Claims(bondKey [32]byte) []bond.UTXO {
	var claims []bond.UTXO
	add := func(outputs []bond.UTXO) {
		for _, u := range outputs {
			isOwn := u.Lock.Delay > 0 && u.Lock.Owner == bondKey
			if isOwn && !slices.Contains(claims, u) {
				claims = append(claims, u)
			}
		}
	}

	isSpentBond := func(u bond.UTXO) bool {
		_, isTracked := m.chain.Output(u.OutPoint) // a spent bond is tracked until the spend is final
		return u.Lock.Path == bond.BondPath && !isTracked
	}

	for _, r := range m.history.All() {
		add(slices.DeleteFunc(m.federation.Outputs(&r.State), isSpentBond))
	}
	open := m.openAttempts()
	for _, a := range open {
		add(m.federation.Outputs(new(stateOf(a))))
	}
	return m.appendDeposits(claims, bondKey, open)
}

// appendDeposits appends bondKey's deposits to claims: the largest unspent ones, plus any spent by the attempts in
// open.
func (m *Module) appendDeposits(claims []bond.UTXO, bondKey [32]byte, open []wallet.Attempt) []bond.UTXO {
	scripts := make(map[bitcoin.PublicKey][]byte) // cache of deposit scripts by treasury key
	asDeposit := func(at wire.OutPoint, value bitcoin.Sat, key bitcoin.PublicKey, script []byte) (bond.UTXO, bool) {
		u := bond.UTXO{OutPoint: at, Value: value, Lock: m.federation.DepositLock(key, bondKey)}
		if _, ok := scripts[key]; !ok {
			output, _ := u.Lock.Output() // an invalid bond key has no script, and therefore no deposits
			scripts[key] = output.Script
		}
		return u, bytes.Equal(script, scripts[key])
	}

	var deposits []bond.UTXO
	for outputs := range m.chain.ByAddress(Name) {
		limit := len(deposits) + maxClaimedDeposits
		for output := range outputs {
			u, ok := asDeposit(output.OutPoint, output.Value, output.Key, output.Script)
			if !ok || len(deposits) == limit {
				break
			}
			deposits = append(deposits, u)
		}
	}
	slices.SortStableFunc(deposits, func(a, b bond.UTXO) int { return cmp.Compare(b.Value, a.Value) })
	claims = append(claims, deposits[:min(len(deposits), maxClaimedDeposits)]...)

	for _, a := range open { // a reorg can restore a deposit that a bond transaction spent
		for _, in := range a.Inputs {
			if u, ok := asDeposit(in.OutPoint, in.Value, in.Key, in.Script); ok && !slices.Contains(claims, u) {
				claims = append(claims, u)
			}
		}
	}
	return claims
}

// minRenewals is the number of renewals the fee reserve should be able to pay for.
const minRenewals = 4

// A Reserve describes the funds that pay for bond transaction fees (spec bonds-9).
type Reserve struct {
	// Address receives donations to the reserve. It's empty before the setup ceremony is complete and after the closing
	// transaction. It changes with each treasury key, but older addresses keep working.
	Address string

	// Value is the value of the state output, which holds the reserve. Donations is the amount that the next bond
	// transaction will add to it.
	Value, Donations bitcoin.Sat

	// RenewalFee is the cost of a renewal at the current fee rate, and RenewalHeight is when the next one is due. Both
	// are 0 before the first bond transaction and after the closing one.
	RenewalFee    bitcoin.Sat
	RenewalHeight bitcoin.Height

	// isEnding is true if the next bond transaction is the closing one (spec bonds-14).
	isEnding bool
}

// IsLow reports whether the reserve covers fewer than four renewals at the current fee rate. If the next bond
// transaction closes the federation, the reserve only has to cover that one. Operators should top up a low reserve.
func (r Reserve) IsLow() bool { return r.RenewalFee > 0 && budget(r.Value+r.Donations) < r.needed() }

// needed returns the fees that the reserve should cover. The closing transaction costs about the same as a renewal.
func (r Reserve) needed() bitcoin.Sat {
	if r.isEnding {
		return r.RenewalFee
	}
	return minRenewals * r.RenewalFee
}

// Reserve returns the state of the fee reserve.
func (m *Module) Reserve() Reserve {
	r := m.reserveAmounts()
	r.Address = m.donationAddress()
	return r
}

// donationAddress derives [Reserve.Address], which takes several scalar multiplications.
func (m *Module) donationAddress() string {
	output, err := m.federation.DonationLock(m.key).Output()
	if err != nil || m.hasEnded() { // an error means there's no key yet
		return ""
	}
	return output.Address
}

// reserveAmounts is like [Module.Reserve], but omits the address. It's cheap enough to call after every input.
func (m *Module) reserveAmounts() Reserve {
	var r Reserve
	for _, d := range m.donations {
		r.Donations += d.Value
	}

	if last := m.last(); last != nil && !last.Descriptor.IsLast() {
		rate := m.chain.FeeRate()
		renewal := bond.Transaction{Previous: &last.State, Descriptor: &bond.Descriptor{Bonds: last.Descriptor.Bonds}}
		_, weight := m.federation.Measure(renewal)
		r.Value = last.Reserve
		r.RenewalFee = rate.Fee(weight)
		r.isEnding = m.isClosingTxDue()
		r.RenewalHeight = last.Height + bitcoin.Height(m.params.Renewal) - 1
	}
	return r
}

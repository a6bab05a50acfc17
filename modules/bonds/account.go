package bonds

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/modules/chain"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/agree"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// An account holds the module's data about one admission of a node. It does not include the node's bond, because the
// confirmed transitions alone determine which bonds exist.
type account struct {
	holder    bond.Holder
	admission uint64          // see membership.Node.Admission
	replaces  module.MemberID // the member whose place the node was admitted to take, or empty

	// These fields record the reports of the membership module. Once set, they are never reset.
	hasCause bool           // the node is being removed, or will be as soon as there is room
	isFormer bool           // the node has departed or was dropped
	hasLeft  bool           // the node has asked to leave
	leftAt   bitcoin.Height // the chain's MaxHeight at that time
	offence  bond.Offence   // the offence with the highest fine

	// addresses holds the watched scripts of the node's deposits, oldest first. It is empty for a former node.
	addresses [][]byte

	// deposit is the usable deposit of this node with the most confirmations at the last scan, or zero.
	deposit wire.OutPoint
}

func holderOf(card *membership.Card) bond.Holder {
	return bond.Holder{Name: card.Name, Identity: card.Identity, BondKey: card.Bond}
}

func (a *account) id() module.MemberID { return protocols.IDOf(a.holder.Identity[:]) }

// owns reports whether a bond belongs to this admission. A node that is admitted again needs a new bond.
func (a *account) owns(b bond.Bond) bool { return b.Admission == a.admission && b.Holder == a.holder }

func (a *account) form(c *codec.Codec) {
	codec.Bytes(c, 1, &a.holder.Name)
	c.Fixed(a.holder.Identity[:], a.holder.BondKey[:])
	codec.Int(c, 8, &a.admission)
	codec.Bytes(c, 1, &a.replaces)
	c.Bool(&a.hasCause)
	c.Bool(&a.isFormer)
	c.Bool(&a.hasLeft)
	codec.Int(c, 4, &a.leftAt)
	codec.Int(c, 1, &a.offence)
	codec.List(c, 4, &a.addresses, func(script *[]byte) { codec.Bytes(c, 1, script) })
	bitcoin.FormOutPoint(c, &a.deposit)
}

// active returns the account of a member or an applicant, or nil.
func (s *state) active(id module.MemberID) *account {
	identity, ok := id.Identity()
	if !ok {
		return nil
	}
	return protocols.Find(s.accounts, func(a *account) bool {
		return !a.isFormer && string(a.holder.Identity[:]) == string(identity)
	})
}

// ownerOf returns the account that a bond belongs to, or nil if that account has been closed.
func (s *state) ownerOf(b bond.Bond) *account {
	return protocols.Find(s.accounts, func(a *account) bool { return a.owns(b) })
}

// closeAccounts deletes the accounts of former nodes whose bonds no reorganisation can restore.
func (m *Module) closeAccounts() {
	if len(m.payments) == 0 {
		before := len(m.accounts)
		m.accounts = slices.DeleteFunc(m.accounts, func(a *account) bool { return a.isFormer && !m.hasBond(a) })
		m.revision += uint64(before - len(m.accounts))
	}
}

// escrow adapts the module to membership.Escrow.
type escrow struct{ *Module }

var _ membership.Escrow = escrow{}

// MayEnter reports whether the bond of a member or an applicant is locked (B4).
func (m escrow) MayEnter(id module.MemberID) bool {
	a := m.active(id)
	return a != nil && m.isLocked(a)
}

// isLocked reports whether a node's bond is unspent, and came from a transition that is deep enough.
func (m *Module) isLocked(a *account) bool {
	deep := m.lastDeep()
	return deep != nil && slices.ContainsFunc(deep.Descriptor.Bonds, a.owns) && m.hasBond(a)
}

// CheckDeposit accepts an admission without a deposit, because the applicant can pay afterwards (B1).
func (m escrow) CheckDeposit(raw []byte) error {
	if len(raw) == 0 {
		return nil
	}
	deposit, err := DecodeDeposit(raw)
	if err != nil {
		return err
	}
	if _, isLive := m.chain.Key(deposit.Key); !isLive {
		return ErrDepositKey
	}
	return nil
}

// Admitted opens an account, and asks the chain module to look for the applicant's deposit.
func (m escrow) Admitted(applicant membership.Node, raw []byte) {
	a := &account{holder: holderOf(applicant.Card), admission: applicant.Admission, replaces: applicant.Replaces}
	m.accounts, m.scanned = append(m.accounts, a), 0
	m.revision++
	if deposit, err := DecodeDeposit(raw); err == nil {
		if watch, ok := m.watchDeposits(a, deposit.Key); ok {
			m.chain.RequestImport(watch, deposit.OutPoint)
		}
	}
	m.watchDeposits(a, m.key)
}

// Removing records why a node is being removed, and whether it is now a former node.
func (m escrow) Removing(node membership.Node, isFormer bool) {
	a := m.ownerOf(bond.Bond{Holder: holderOf(node.Card), Admission: node.Admission})
	if a == nil {
		return
	}
	a.hasCause = true
	for _, cause := range node.Causes {
		if cause.Reason == membership.Left && !a.hasLeft {
			a.hasLeft, a.leftAt = true, m.chain.MaxHeight()
		}
		a.offence = m.worse(a.offence, offenceOf(cause))
		for _, earlier := range m.accounts { // a proof of cheating applies to all admissions of the node
			if cause.Reason == membership.Cheated && earlier.holder.Identity == a.holder.Identity {
				earlier.offence = m.worse(earlier.offence, offenceOf(cause))
			}
		}
	}
	if isFormer {
		for _, script := range a.addresses {
			m.chain.UnwatchScript(script)
		}
		a.isFormer, a.addresses, a.deposit = true, nil, wire.OutPoint{}
	}
}

// IsUnbonded reports whether a node could pay a deposit and has neither a bond nor a deposit in a block (B8).
func (m escrow) IsUnbonded(id module.MemberID) bool {
	a := m.active(id)
	return a != nil && m.owesDeposit(a)
}

func (m *Module) owesDeposit(a *account) bool {
	return m.key != [33]byte{} && !a.isFormer && !a.hasLeft && a.deposit == wire.OutPoint{} && !m.hasBond(a)
}

// offenceOf returns the offence for which a cause of removal is fined (B5).
func offenceOf(cause membership.Cause) bond.Offence {
	switch {
	case cause.Reason == membership.Silent:
		return bond.Silence
	case cause.Reason != membership.Cheated:
		return bond.NoOffence
	case cause.Offence == echo.FaultEquivocation || cause.Offence == agree.FaultDoubleVotes:
		return bond.Equivocation
	}
	return bond.Fault
}

// worse returns the offence with the higher fine, or the more serious offence if the fines are equal.
func (m *Module) worse(a, b bond.Offence) bond.Offence {
	lesser, graver := min(a, b), max(a, b)
	if m.params.Fine(lesser, bond.WholeBond) > m.params.Fine(graver, bond.WholeBond) {
		return lesser
	}
	return graver
}

// isFinal reports whether a node's bond is unspent, and no reorganisation can turn it back into a deposit.
func (m *Module) isFinal(a *account) bool {
	final := m.lastAtDepth(chain.FinalDepth)
	return final != nil && slices.ContainsFunc(final.Descriptor.Bonds, a.owns) && m.hasBond(a)
}

package bonds

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/echo"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// An account is the module's data for one admission of a node. It doesn't include the node's bond, because only the
// confirmed bond transactions determine which bonds exist.
type account struct {
	holder    bond.Holder
	refund    memberkey.RefundAddress
	admission uint64          // see membership.Node.Admission
	replaces  module.MemberID // member the node was admitted or promoted to replace, if any

	// These fields record what the membership module has reported. Once set, they're never cleared.
	isBeingRemoved bool           // the node is being removed, or will be as soon as there's room
	isFormer       bool           // the node has departed or was dropped
	hasLeft        bool           // the node has asked to leave
	leftAt         bitcoin.Height // the chain's MaxHeight at that time
	offense        bond.Offense   // the offense with the highest penalty

	// addresses lists every deposit script offered for this bond key, oldest first, unless a later admission has taken
	// them over. They stay watched. key is the treasury key for the last script, or zero.
	addresses [][]byte
	key       bitcoin.PublicKey

	// The UTXOs at these addresses, as classified by the last scan. deposit is the one that will become the node's
	// bond, or zero. surplus lists the largest of the rest, in descending order of value.
	deposit wire.OutPoint
	surplus []wire.OutPoint
}

func holderOf(card *membership.Card) bond.Holder {
	return bond.Holder{Name: card.Name, Identity: card.Identity, BondKey: card.Bond}
}

func (a *account) id() module.MemberID { return protocols.IDOf(a.holder.Identity[:]) }

// owns reports whether b belongs to this admission. A readmitted node needs a new bond.
func (a *account) owns(b bond.Bond) bool { return b.Admission == a.admission && b.Holder == a.holder }

func (a *account) layout(c *codec.Codec) {
	codec.Bytes(c, 1, &a.holder.Name)
	c.Fixed(a.holder.Identity[:], a.holder.BondKey[:], a.key[:], a.refund.Signature[:])
	codec.Bytes(c, 1, &a.refund.Address)
	codec.Int(c, 8, &a.admission)
	codec.Bytes(c, 1, &a.replaces)
	c.Bool(&a.isBeingRemoved)
	c.Bool(&a.isFormer)
	c.Bool(&a.hasLeft)
	codec.Int(c, 4, &a.leftAt)
	codec.Int(c, 1, &a.offense)
	codec.List(c, 4, &a.addresses, func(script *[]byte) { codec.Bytes(c, 1, script) })
	bitcoin.LayoutOutPoint(c, &a.deposit)
	codec.List(c, 1, &a.surplus, func(at *wire.OutPoint) { bitcoin.LayoutOutPoint(c, at) })
}

// active returns the account of a current or pending member, or nil.
func (s *state) active(id module.MemberID) *account {
	identity, ok := id.Identity()
	if !ok {
		return nil
	}
	return xslices.Find(s.accounts, func(a *account) bool {
		return !a.isFormer && string(a.holder.Identity[:]) == string(identity)
	})
}

// ownerOf returns the account that owns b. Every bond in a bond transaction has one.
func (s *state) ownerOf(b bond.Bond) *account {
	return xslices.Find(s.accounts, func(a *account) bool { return a.owns(b) })
}

// escrow adapts the module to membership.Escrow.
type escrow struct{ *Module }

var _ membership.Escrow = escrow{}

// MayEnter reports whether a current or pending member's bond is locked. The membership module doesn't give a pending
// member any key shares until then, so a new member has funds at stake before it can sign (spec bonds-4).
func (m escrow) MayEnter(id module.MemberID) bool {
	a := m.active(id)
	return a != nil && m.isLocked(a)
}

// isLocked reports whether a node's bond is unspent and appears in a bond transaction with at least bond.Confirmations
// confirmations.
func (m *Module) isLocked(a *account) bool {
	deep := m.lastDeep()
	return deep != nil && slices.ContainsFunc(deep.Descriptor.Bonds, a.owns) && m.hasBond(a)
}

// CheckAdmission rejects a node if its bond couldn't be locked or returned.
func (m escrow) CheckAdmission(card *membership.Card) error {
	if m.isClosing() {
		return ErrClosed
	}
	return CheckCard(m.federation.Network, card)
}

// Promoted records which member a spare (standby node) was chosen to replace. Once the spare has paid its deposit, the
// first bond transaction stops waiting for that member's deposit. See awaitedMembers (spec bonds-3).
func (m escrow) Promoted(n membership.Node) { m.active(n.ID).replaces = n.Replaces }

// Admitted opens an account.
func (m escrow) Admitted(n membership.Node) {
	a := &account{holder: holderOf(n.Card), refund: n.Card.Refund, admission: n.Admission, replaces: n.Replaces}
	for _, earlier := range m.accounts {
		if earlier.holder.BondKey == a.holder.BondKey { // both admissions derive the same scripts
			a.addresses = earlier.addresses
			a.key = earlier.key
			earlier.addresses = nil
		}
	}

	m.accounts = append(m.accounts, a)
	m.scannedRevision = needsScan
	m.revision++
}

// Removing records why a node is being removed and whether it has become a former node.
func (m escrow) Removing(node membership.Node, isFormer bool) {
	a := m.ownerOf(bond.Bond{Holder: holderOf(node.Card), Admission: node.Admission})
	if a == nil {
		return
	}

	a.isBeingRemoved = true
	a.isFormer = a.isFormer || isFormer
	m.scannedRevision = needsScan

	for _, cause := range node.Causes {
		if cause.Reason == membership.Left && !a.hasLeft {
			a.hasLeft = true
			a.leftAt = m.chain.MaxHeight()
		}
		a.offense = m.worseOffense(a.offense, offenseOf(cause))
		for _, earlier := range m.accounts { // proof of misbehavior applies to all of the node's admissions
			if cause.Reason == membership.Cheated && earlier.holder.Identity == a.holder.Identity {
				earlier.offense = m.worseOffense(earlier.offense, offenseOf(cause))
			}
		}
	}
}

// IsUnbonded reports whether a node is able to pay a deposit but has no bond or confirmed deposit (spec bonds-8).
func (m escrow) IsUnbonded(id module.MemberID) bool {
	a := m.active(id)
	return a != nil && m.shouldPayDeposit(a)
}

// shouldPayDeposit reports whether a node owes a deposit and can safely pay it. After an unrecognized spend, the
// deposit might go straight to a thief, so we don't ask for it or count the time against the node (spec wallet-10).
func (m *Module) shouldPayDeposit(a *account) bool {
	return m.owesDeposit(a) && m.wallet.CheckUnrecognizedSpends() == nil
}

// owesDeposit reports whether a node needs a bond and has no deposit, even though there's a treasury key to pay.
func (m *Module) owesDeposit(a *account) bool {
	hasKey := m.key != bitcoin.PublicKey{}
	hasDeposit := a.deposit != wire.OutPoint{}
	return hasKey && !hasDeposit && m.needsBond(a)
}

// needsBond reports whether a node intends to stay but doesn't have a bond.
func (m *Module) needsBond(a *account) bool {
	return !a.isFormer && !a.hasLeft && !m.isClosing() && !m.hasBond(a)
}

// offenseOf returns the offense for which a node is slashed, given the cause of its removal (spec bonds-5).
func offenseOf(cause membership.Cause) bond.Offense {
	switch {
	case cause.Reason == membership.Silent:
		return bond.Downtime
	case cause.Reason != membership.Cheated:
		return bond.NoOffense
	case cause.Offense == echo.FaultEquivocation:
		return bond.Equivocation
	}
	return bond.Fault
}

// worseOffense returns the offense with the higher penalty, or the more serious one if the penalties are equal.
func (m *Module) worseOffense(a, b bond.Offense) bond.Offense {
	lesser, greater := min(a, b), max(a, b)
	if m.params.Penalty(lesser, bond.WholeBond) > m.params.Penalty(greater, bond.WholeBond) {
		return lesser
	}
	return greater
}

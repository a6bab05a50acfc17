package federation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/protocols"
)

// Role is the role of this node in a federation whose members change.
type Role string

// The roles.
const (
	RoleFounder   Role = "founder"   // makes the first epoch
	RoleApplicant Role = "applicant" // waits to be admitted
	RoleMember    Role = "member"    // of the current epoch
	RoleOutsider  Role = "outsider"  // was a member
)

// MembershipView describes the members and the epoch to the operator.
type MembershipView struct {
	Role      Role
	Epoch     uint32           // the current epoch, or the last one that was active
	State     *epoch.State     // of it; nil during the founding
	Since     bitcoin.Height   // of its transaction; 0: not known
	Oldest    uint32           // epoch whose shares this member may still have
	Alive     bool             // it acts
	Taken     []bitcoin.Height // by member: block in which its owner took the bond alone; 0: it did not
	Stage     membership.Stage
	Confirmed int // confirmations of the transition that follows
	Proposals []membership.ProposalView
	Founding  *FoundingView // until the first epoch acts
	Waits     string        // what this node waits for, in one sentence; empty: nothing
}

// FoundingView describes the progress of the founding.
type FoundingView struct {
	Stage    string        // announcing, generating, signing, depositing, founding, confirming
	Deposit  *epoch.Output // where this founder pays, when all have signed and until it has
	Amount   bitcoin.Sat   // what, exactly: bond and entry fee
	Wrong    bitcoin.Sat   // what it paid there instead
	Founders []FounderView // in order of the charter
	TxID     chainhash.Hash
}

// FounderView describes the progress of one founder.
type FounderView struct {
	Peer          protocols.NodeID
	Name          string
	Announced     bool
	Signed        bool
	Deposit       *wire.OutPoint // as it said
	Confirmations int            // of the deposit, in this member's chain view
	Ripe          bool           // the deposit counts
}

// Membership returns the view, or false for a federation whose members never change.
func (c *Core) Membership() (MembershipView, bool) {
	b := c.bonded
	if b == nil {
		return MembershipView{}, false
	}
	v := MembershipView{Role: RoleOutsider, Epoch: c.acting.number, State: c.acting.state, Since: b.since, Alive: b.alive}
	switch {
	case b.founding != nil:
		v.Role = RoleFounder
		v.Founding, v.Waits = b.foundingView()
	case b.applies():
		v.Role, v.Waits = RoleApplicant, "the members to admit it"
		for e := range c.live() {
			if e.making != nil && b.hasKey(e) {
				v.Waits = "the transition to the next epoch"
			} else if e.making != nil {
				v.Waits = "the key of the next epoch"
			}
		}
	case c.acting.index >= 0:
		v.Role = RoleMember
		if !b.alive {
			v.Waits = "the transaction of its epoch to be confirmed"
			if v.State == nil {
				break // a founder that restarted just before the first epoch began to act
			}
			if thread, _ := b.tip().Output(v.State.ThreadOutPoint()); b.astray || thread.Spent() {
				v.Waits = "the others' record of this epoch's end, which it missed"
			}
		}
	case c.acting.scope.Index(c.cfg.Self) >= 0:
		v.Waits = "its host key for this epoch, which is missing: it can only watch until that file is restored"
	}
	if v.State != nil {
		v.Taken = b.exits(v.State)
		v.Oldest = c.eraWith(func(e *era) bool { return e.state != nil }).number
	}
	if b.machine != nil {
		m := b.machine.View()
		v.Stage, v.Confirmed, v.Proposals = m.Stage, m.Confirmed, m.Proposals
		if v.Role == RoleMember && v.Waits == "" {
			v.Waits = b.leaving(&v)
		}
	}
	return v, true
}

// leaving returns what this member waits for if the others approved that it leaves.
func (b *bonded) leaving(v *MembershipView) string {
	for _, p := range v.Proposals {
		first := b.since + bitcoin.Height(b.terms().MinEpoch)
		switch {
		case p.Proposal.Kind != membership.Leave || p.By != b.cfg.Self || !p.Enough:
		case p.Waits != "":
			return "a later transition, with which it leaves: " + p.Waits
		case b.height() < first:
			return fmt.Sprintf("the next transition, with which it leaves: in block %d or later", first+1)
		default:
			return "the next transition, with which it leaves"
		}
	}
	return ""
}

// exits returns the height of the block in which each member took its bond alone, or 0. Bonds that
// a transition spends go with the thread.
func (b *bonded) exits(state *epoch.State) []bitcoin.Height {
	out := make([]bitcoin.Height, len(state.Members))
	thread, _ := b.tip().Output(state.ThreadOutPoint())
	for i := range out {
		if bond, ok := b.tip().Output(state.BondOutPoint(i)); ok && bond.SpentBy != thread.SpentBy {
			out[i] = bond.SpentAt
		}
	}
	return out
}

// foundingView returns the progress of the founding, and what this founder waits for.
func (b *bonded) foundingView() (v *FoundingView, waits string) {
	f := b.founding
	v = new(FoundingView)
	confirmed := false
	for _, card := range b.cfg.Charter.Cards {
		id := card.NodeID()
		o := FounderView{Peer: id, Name: card.Name}
		_, o.Announced = f.terms[id]
		_, o.Signed = f.raw[id]
		if d, said := b.named(f, id); said {
			o.Deposit = &d.op
			if deposit, ok := b.tip().Output(d.op); ok {
				o.Confirmations = b.confirmations(deposit.Height)
				confirmed = confirmed || deposit.Spent()
			}
			if f.next != nil {
				o.Ripe = b.ripe(f, f.next.MemberByPeer(string(id)))
			}
		}
		v.Founders = append(v.Founders, o)
	}
	switch {
	case f.sigs != nil && (confirmed || b.machine != nil):
		v.Stage, waits = "confirming", fmt.Sprintf("%d confirmations of the founding", b.terms().Depth)
	case f.sigs != nil && f.base != nil:
		v.Stage, waits = "founding", "signatures of the founding, and a block"
	case f.sigs != nil:
		deposit := fmt.Sprintf("the deposit, %d blocks deep,", b.terms().Depth)
		v.Stage, waits = "depositing", v.missing(deposit, func(o FounderView) bool { return o.Ripe })
	case f.next != nil:
		v.Stage, waits = "signing", v.missing("the signature", func(o FounderView) bool { return o.Signed })
	case len(f.terms) == b.eras[0].n():
		v.Stage, waits = "generating", "the founders' key: all of them must be there"
	default:
		v.Stage, waits = "announcing", v.missing("bond and refund address", func(o FounderView) bool { return o.Announced })
	}
	if f.sigs != nil {
		paid := slices.ContainsFunc(v.Founders, func(o FounderView) bool { return o.Peer == b.cfg.Self && o.Confirmations > 0 })
		if !paid {
			o, amount := f.depositOf(f.next.MemberByPeer(string(b.cfg.Self)))
			v.Deposit, v.Amount = &o, amount
			for _, paid := range b.tip().Outputs() {
				if string(paid.Script) == string(o.Script) && !paid.Spent() && paid.Amount != amount {
					v.Wrong = paid.Amount
				}
			}
		}
	}
	if f.base != nil {
		v.TxID = f.base.Spend.TxID()
	}
	return v, cmp.Or(f.trouble, waits)
}

// missing names the founders that have not done something yet.
func (v *FoundingView) missing(what string, done func(FounderView) bool) string {
	var names []string
	for _, o := range v.Founders {
		if !done(o) {
			names = append(names, o.Name)
		}
	}
	return what + " of " + strings.Join(names, ", ")
}

// History is the public record of the epochs, as far as this member can prove it or needs it itself.
type History struct {
	Begun    []membership.Begun  // transitions in the chain, oldest first
	Founding *FoundingHistory    // until the epochs after it have taken its place
	Pending  []*epoch.Descriptor // of epochs that may begin, and of the last that did: with them a member gets its bond back
}

// FoundingHistory is the first epoch.
type FoundingHistory struct {
	Descriptor *epoch.Descriptor
	Signatures [][64]byte     // of the founders, by member
	TxID       chainhash.Hash // of its transaction; zero while there is none
	Height     bitcoin.Height // of its block; 0: not known, or in none
	Depth      bitcoin.Height // its confirmations
}

// History returns false for a federation whose members never change.
func (c *Core) History() (History, bool) {
	b := c.bonded
	if b == nil {
		return History{}, false
	}
	var h History
	if f := b.founding; f != nil && f.sigs != nil {
		h.Founding = &FoundingHistory{Descriptor: &f.next.Descriptor, Signatures: f.sigs}
	}
	if e := c.eraOfEpoch(0); e != nil && b.founders != nil {
		height := c.start(c.tip(), e)
		h.Founding = &FoundingHistory{Descriptor: &e.state.Descriptor, Signatures: b.founders, TxID: e.state.TxID,
			Height: height, Depth: bitcoin.Height(c.confirmations(height))}
	}
	if b.machine != nil {
		h.Begun, h.Pending = b.machine.History(), b.machine.Sealed()
		if c.acting.state != nil { // a member that joined with this epoch knows it only from here
			h.Pending = append(h.Pending, &c.acting.state.Descriptor)
		}
	}
	return h, true
}

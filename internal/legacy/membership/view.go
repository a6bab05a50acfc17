package membership

import (
	"cmp"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// Stage is the progress of the next transition.
type Stage uint8

// The stages, in order. A reorganisation leads back.
const (
	Waiting    Stage = iota // nothing is decided; or no block was seen yet
	Generating              // a batch is decided, its key is being made
	Sealed                  // the transition is decided; members promise and sign
	Signed                  // signed, in no block that this member knows
	Mined                   // in a block that a reorganisation may still undo; the epoch that it began acts
)

func (s Stage) String() string {
	return [...]string{"waiting", "generating", "sealed", "signed", "mined"}[s]
}

// View describes the epoch to the operator.
type View struct {
	Alive     bool // the epoch acts
	Stage     Stage
	Confirmed int            // confirmations of the transition, if that is Mined
	Proposals []ProposalView // of the log: one on its way there may be dropped, if another member asked for the same
}

// ProposalView is a proposal and who said what to it.
type ProposalView struct {
	Proposal           *Proposal
	By                 protocols.NodeID
	Approved, Rejected []protocols.NodeID
	Enough             bool // approved by t members
	Open               bool // may still be voted on
	N, T               int  // members of the next epoch, and how many of them sign, if nothing else changes them
	// Waits says why a member that may leave, or is to be removed, stays for the next epoch. It goes with a later
	// transition. Empty: it goes with the next one, or the proposal is not approved.
	Waits string
}

// waits returns ProposalView.Waits.
func (m *Machine) waits(r *era, en *entry) string {
	q := en.proposal
	switch {
	case q.Kind != Leave && q.Kind != Remove || !r.holds(en, m.chain.Height):
		return ""
	case r.phase != collecting:
		if r.begun.plan.has(q.Bond) {
			return "the next transition was decided before"
		}
	case r.n() == 1:
		return "nobody else would be left"
	case m.pick(r).has(q.Bond):
		return "no more members may go at once"
	}
	return ""
}

// after returns how many members the next epoch has, and how many of them sign, if only a proposal
// of that kind changes them.
func (r *era) after(kind Kind) (n, t int) {
	n = r.n()
	switch kind {
	case Join:
		n++
	case Leave, Remove:
		n--
	case Refresh: // the members stay the same
	}
	return n, r.terms.Threshold(n)
}

// View shows the current epoch, or acted last.
func (m *Machine) View() View {
	r := cmp.Or(m.acting, m.eras[len(m.eras)-1])
	v := View{Alive: m.alive}
	switch r.phase {
	case collecting:
		if age := m.age(r); m.alive && r.number() > 0 && age < bitcoin.Height(r.terms.Depth) {
			v.Stage, v.Confirmed = Mined, int(age)
		}
	case generating:
		v.Stage = Generating
	case sealed:
		v.Stage = Sealed
		if len(r.last.signed) > 0 {
			v.Stage = Signed
		}
	}
	for _, en := range r.entries {
		p := ProposalView{Proposal: en.proposal, By: r.ids[en.by], Enough: r.approved(en), Open: m.chain.Height <= en.proposal.Expires,
			Waits: m.waits(r, en)}
		p.N, p.T = r.after(en.proposal.Kind)
		for i, id := range r.ids {
			if en.yes[i] || i == r.self && r.casts(en, true) {
				p.Approved = append(p.Approved, id)
			}
			if en.no[i] || i == r.self && r.casts(en, false) {
				p.Rejected = append(p.Rejected, id)
			}
		}
		v.Proposals = append(v.Proposals, p)
	}
	return v
}

// Next is the transition that ends the acting epoch, as it was decided, or nil:
// nothing is decided, or it was abandoned. What it spends, nothing else may spend.
func (m *Machine) Next() *epoch.Proposal {
	if m.acting == nil || m.acting.phase != sealed {
		return nil
	}
	return m.acting.last.proposal
}

// Ending reports whether the members of an epoch have ever decided a transition that ends it. From then on the next epoch pays:
// whatever was given up may be mined after all, and what it begins knows of no later payment.
func (m *Machine) Ending(number uint32) bool {
	r := m.era(number)
	return r == nil || r.last != nil
}

// Decided lists the epochs to which transitions were decided. It lists those of abandoned ones, too: should one be mined after all, the
// members need its key, and what it hands over.
func (m *Machine) Decided() (next []*epoch.Epoch) {
	for _, r := range m.eras {
		for _, s := range r.seals {
			next = append(next, s.proposal.Next)
		}
	}
	return next
}

// Applications are those that wait to be proposed, and those that are proposed in the
// acting epoch.
func (m *Machine) Applications() []*Application {
	out := protocols.Map(m.waiting, func(w waiting) *Application { return w.application })
	if m.acting != nil {
		for _, en := range m.acting.entries {
			if en.proposal.Kind == Join {
				out = append(out, en.proposal.Application)
			}
		}
	}
	return out
}

// Begun is a transition that is in the chain, with what a proof of its epoch needs.
type Begun struct {
	Transition *epoch.Transition
	Height     bitcoin.Height // of its block
	Depth      bitcoin.Height // its confirmations
	Exits      []ExitAt       // in order of the descriptor's changes of kind Exited
}

// ExitAt is a bond that its owner took by script.
type ExitAt struct {
	Bond   wire.OutPoint
	Height bitcoin.Height // of the block that spends it
}

// History returns the transitions of the epochs that are known here and have ended, the
// oldest first.
func (m *Machine) History() []Begun {
	var out []Begun
	for _, r := range m.eras {
		if r.next == nil {
			break
		}
		t := r.transition(r.next.TxID)
		if t == nil {
			continue // this member joined with it
		}
		b := Begun{Transition: t, Height: r.mined, Depth: m.depth(r.mined)}
		for _, c := range t.Next.Changes {
			if c.Kind != epoch.Exited {
				continue
			}
			op := r.state.BondOutPoint(r.state.Member(c.Bond))
			if o, ok := m.outs[op]; ok {
				b.Exits = append(b.Exits, ExitAt{op, o.SpentAt})
			}
		}
		out = append(out, b)
	}
	return out
}

// Sealed returns the descriptors of epochs that were decided and may begin.
func (m *Machine) Sealed() []*epoch.Descriptor {
	var out []*epoch.Descriptor
	for _, r := range m.eras {
		for _, s := range r.seals {
			if r.next == nil && !s.abandoned {
				out = append(out, &s.proposal.Next.Descriptor)
			}
		}
	}
	return out
}

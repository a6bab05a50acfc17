package sim

import (
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// founders are the kinds of faulty members that lie while the first epoch is made. All founders are
// needed for it, so each can stop it; but nobody's deposit may be lost, and no epoch may begin that others do not
// know.
var founders = []string{
	"penniless", // pays no deposit
	"borrower",  // names the deposit of another founder
	"perjurer",  // signs another founding, or one with terms that make none
	"twofaced",  // says one thing to one half, and another to the other
}

// Words of founders, from the documents of package federation.
const (
	wordFound = 18

	foundDeposit = 3
)

// fraud is what a founder says in place of a word.
func (s *slander) fraud(w *world, lie []byte) {
	switch {
	case s.kind == "borrower" && lie[1] == foundDeposit:
		for _, m := range w.honest() {
			if v, _ := m.membership(); v.Founding != nil {
				for _, o := range v.Founding.Founders {
					if o.Deposit != nil && !w.members[w.indexOf(o.Peer)].faulty {
						copy(lie[2:], o.Deposit.Hash[:])
						lie[2+35] = byte(o.Deposit.Index)
						return
					}
				}
			}
		}
	case s.kind == "perjurer" && lie[1] != foundDeposit && w.rng.IntN(2) == 0, s.kind == "twofaced":
		lie[len(lie)-1] ^= 1
	}
}

// waitsForLiars reports whether a founding goes no further because honest founders wait for
// faulty ones, and for nobody else.
func (p *people) waitsForLiars() bool {
	w := p.w
	return !slices.ContainsFunc(w.members[:w.knobs.N], func(m *member) bool {
		v, _ := m.membership()
		return !m.faulty && (v.Founding == nil || !p.foundingWaits(m, v.Founding))
	})
}

func (p *people) foundingWaits(m *member, v *federation.FoundingView) bool {
	faulty := func(id protocols.NodeID) bool { return p.w.members[p.w.indexOf(id)].faulty }
	all := func(is func(federation.FounderView) bool) bool {
		return !slices.ContainsFunc(v.Founders, func(o federation.FounderView) bool { return !is(o) && !faulty(o.Peer) })
	}
	switch v.Stage {
	case "announcing":
		return all(func(o federation.FounderView) bool { return o.Announced })
	case "generating":
		for _, k := range m.core.Keys() {
			if k.Phase != "failed" && slices.ContainsFunc(k.Waiting, func(id protocols.NodeID) bool { return !faulty(id) }) {
				return false
			}
		}
		return true
	case "signing":
		return all(func(o federation.FounderView) bool { return o.Signed })
	case "depositing":
		return all(func(o federation.FounderView) bool { return o.Ripe })
	}
	return false
}

// stopped ends a world whose founding was stopped by faulty founders. What the others have
// paid is still there, for them to take back.
func (p *people) stopped() bool {
	w := p.w
	if !w.knobs.Founding || !w.calm || len(p.members()) > 0 || w.now < w.knobs.FaultTime+20*w.knobs.BlockTime || !p.waitsForLiars() {
		return false
	}
	for _, m := range w.members[:w.knobs.N] {
		if op, paid := p.deposits[m.index]; paid && !m.faulty && w.chain.output(op, w.chain.height()).SpentAt != 0 {
			w.fail("E5", "there is no epoch, and the deposit of founder %d is gone", m.index)
		}
	}
	w.epochs.check.excuse("a faulty founder stopped the founding", "%s", p.missing())
	return true
}

// payDeposits has founders pay what they are asked for.
func (p *people) payDeposits() {
	w := p.w
	for _, m := range w.members[:w.knobs.N] {
		v, _ := m.membership()
		if v.Founding == nil || v.Founding.Deposit == nil || len(w.chain.faucet) == 0 || m.kind == "penniless" {
			continue
		}
		if _, paid := w.chain.pays(v.Founding.Deposit.Script); !paid {
			w.chain.fund(v.Founding.Deposit.Script, int64(v.Founding.Amount))
			p.deposits[m.index] = wire.OutPoint{Hash: w.chain.pool[len(w.chain.pool)-1].TxHash()}
		}
	}
}

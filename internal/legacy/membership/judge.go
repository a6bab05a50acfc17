package membership

import (
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// Decide returns what the members of the acting epoch decide next, or nil: a function of its log,
// as far as this machine has heard it, and of the chain up to the block of c.
func (m *Machine) Decide(c Chain) []byte {
	r := m.acting
	if r == nil || !m.alive {
		return nil
	}
	then := *m
	then.see(c)
	if v := then.choose(r); v != nil {
		return v.encode()
	}
	return nil
}

func (m *Machine) choose(r *era) *value {
	switch r.phase {
	case collecting:
		return m.chooseBatch(r)
	case generating:
		key := r.agreedKey()
		if key != nil {
			if v := m.chooseSeal(r, key); v != nil {
				return v
			}
		}
		if blamed, over := m.blame(r, key); over {
			return &value{kind: valueDrop, height: m.chain.Height, blamed: blamed}
		}
	case sealed:
		if m.dead(r, r.last) {
			return &value{kind: valueAbandon, height: m.chain.Height}
		}
	}
	return nil
}

// late reports whether a key generation took too long. A seal that cannot be made, since
// a deposit vanished or a member left by script meanwhile, ends here too.
func (m *Machine) late(r *era) bool {
	return m.chain.Height >= r.begun.height+bitcoin.Height(r.terms.Keygen)
}

// reporters returns the reports of the members that take part in the key generation, and so know its result. enough is
// the number of equal reports that count: one of them is honest, and all others in a quorum could still agree with
// them.
func (r *era) reporters() (reports []*report, n, enough int) {
	for i := range r.ids {
		if r.begun.plan.has(r.state.Members[i].Bond) {
			n++
			if r.reports[i] != nil {
				reports = append(reports, r.reports[i])
			}
		}
	}
	return reports, n, max(protocols.ReadyAmplification(r.n()), protocols.EchoQuorum(r.n())-(r.n()-n))
}

// agreedKey is the key that enough members have, or nil.
func (r *era) agreedKey() *report {
	reports, _, enough := r.reporters()
	return protocols.Find(reports, func(p *report) bool { return p.made && protocols.Count(reports, p.equal) >= enough })
}

// await counts for how many blocks the key generation waited for whom.
func (m *Machine) await(r *era) {
	if r.phase != generating {
		return
	}
	b, height := r.begun, m.chain.Height
	if b.waited == nil {
		b.waited, b.counted = make(map[protocols.NodeID]bitcoin.Height), height
	}
	if !m.deaf() {
		for _, id := range m.chain.Missing {
			b.waited[id] += max(height, b.counted) - b.counted
		}
	}
	b.counted = max(height, b.counted)
}

// deaf reports whether this member waits for its own part to come back. Then it knows nothing of the others': too few members hear
// each other, or not this one.
func (m *Machine) deaf() bool { return slices.Contains(m.chain.Missing, m.cfg.Self) }

// absent lists those whom a member blames when the time of a key generation is over: applicants that are missing then, and members only
// if it waited for them for half of the time. So a liar that does its part in the end does not have all applicants passed over
// when another one is silent then.
func (m *Machine) absent(r *era) []protocols.NodeID {
	return slices.DeleteFunc(slices.Clone(m.chain.Missing), func(id protocols.NodeID) bool {
		return slices.Contains(r.ids, id) && r.begun.waited[id] < bitcoin.Height(r.terms.Keygen)/2
	})
}

// blame reports whether the key generation is over without a key that is of use, and lists who stopped
// it, by bond key: whom enough members convicted or missed. An applicant whom they went on without
// stopped nothing, unless the key is one for more members then.
//
// No member is to blame where too many leave: liars may be more
// then than broadcast among the rest tolerates, and decide whose part arrives. In the next
// try fewer leave, and nobody joins.
func (m *Machine) blame(r *era, key *report) (blamed [][32]byte, over bool) {
	p := r.begun.plan
	reports, n, enough := r.reporters()
	failures := make(map[[32]byte]int)
	failed := 0
	for _, o := range reports {
		if !o.made {
			failed++
			for _, bond := range o.bonds {
				failures[bond]++
			}
		}
	}
	fits := key != nil && r.terms.Threshold(len(p.members)-len(key.bonds)) == r.terms.Threshold(len(p.members))
	members := p.heard(0) // may be blamed
	for _, o := range p.members {
		applicant := p.join(o.Bond) != nil
		missed := key != nil && !key.has(o) && !(applicant && fits)
		if (applicant || members) && (missed || key == nil && failures[o.Bond] >= enough) {
			blamed = append(blamed, o.Bond)
		}
	}
	sortKeys(blamed)
	switch {
	case key != nil:
		_, _, usable := p.descriptor(r, key)
		over = !usable
	case failed >= enough:
		over = len(blamed) > 0 || failed == n
	}
	// Those who gave up have some blocks to say so.
	return blamed, over || m.chain.Height >= r.begun.height+bitcoin.Height(r.terms.Keygen)+bitcoin.Height(r.terms.Round)
}

// vote votes on proposals, as far as this member can judge them without asking its operator.
func (m *Machine) vote(r *era, e *effects) {
	for _, en := range r.entries {
		if m.chain.Height > en.proposal.Expires || r.voted(en) {
			continue
		}
		if v := m.verdict(r, en); v != Ask {
			m.say(r, voteWord(en.proposal.id, v == Approve), e)
		}
	}
}

// timely reports whether a proposal expires about as soon as one that an honest member makes now. A removal for silence
// that lasts longer would hit a member that is back long since.
func (m *Machine) timely(r *era, p *Proposal) bool {
	return p.Expires <= m.chain.Height+2*bitcoin.Height(r.terms.Window)
}

// voted reports whether this member has an opinion about a proposal, also if the log does not hold it yet.
func (r *era) voted(en *entry) bool {
	return en.yes[r.self] || en.no[r.self] || r.casts(en, true) || r.casts(en, false)
}

// casts reports whether this member is about to vote so on a proposal.
func (r *era) casts(en *entry, yes bool) bool { return r.pending(voteWord(en.proposal.id, yes)) >= 0 }

// Liable reports whether a member of the acting epoch answers for what a host key signed. These are the keys that all members
// know to be its own: that of this epoch, that of the last one, and those that it announced for the next.
func (m *Machine) Liable(member protocols.NodeID, host [33]byte) bool {
	owns := func(r *era) bool {
		return r != nil && slices.ContainsFunc(r.state.Members, func(o epoch.Member) bool { return o.Peer == string(member) && o.Host == host })
	}
	r := m.acting
	if r == nil || !slices.Contains(r.ids, member) {
		return false
	}
	return owns(r) || owns(m.era(r.number()-1)) || slices.Contains(r.hosts[slices.Index(r.ids, member)], host)
}

// proved reports whether this member holds proof that another one did something of that class. Which of several proofs a proposal
// names does not matter.
func (m *Machine) proved(member protocols.NodeID, class epoch.Class) bool {
	return slices.ContainsFunc(m.chain.Proved, func(a Accusation) bool { return a.Member == member && a.Class == class })
}

func (m *Machine) verdict(r *era, en *entry) Verdict {
	q := en.proposal
	switch q.Kind {
	case Leave: // with its whole bond, so not somebody who lied
		if slices.ContainsFunc(m.chain.Proved, func(a Accusation) bool { return a.Member == r.ids[en.by] }) {
			return Reject
		}
		return Approve
	case Refresh:
		if en.by == r.self {
			return Approve
		}
	case Remove:
		i := r.member(q.Bond)
		if i < 0 {
			return Reject
		}
		if q.Class == epoch.Silence {
			if slices.Contains(m.chain.Silent, r.ids[i]) && m.timely(r, q) {
				return Approve
			}
			return Ask
		}
		if m.proved(r.ids[i], q.Class) {
			return Approve
		}
		return Ask
	case Join:
		if !m.funded(r, q.Application) || r.inUse(q.Application.Card, r.nextHosts()) {
			return Ask
		}
	}
	if m.cfg.Policy == nil {
		return Ask
	}
	return m.cfg.Policy(q)
}

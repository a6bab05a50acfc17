package member

import (
	"context"
	"crypto/ed25519"
	"slices"

	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member/core"
	"github.com/frostfed/frostfed/p2p"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// maxLinks is the largest number of nodes that a member connects to: all members and applicants, and some former nodes.
// The network's limits for non-member peers grow with it.
const maxLinks = protocols.MaxMembers + 32

// A roster holds what the member knows about the nodes that the core wants to be connected to.
type roster struct {
	cards []*membership.Card       // from the core's last RosterChanged; former nodes come last
	up    map[module.MemberID]bool // peers whose direct link works

	// successors is the ID of the committee whose members are linked in addition to cards, or zero; see updateLinks.
	// isStale is true if the network has not been told of the present cards.
	successors module.Hash
	isStale    bool

	// witnesses holds the peers that have seen a second process with this member's identity.
	witnesses map[module.MemberID]bool
}

func newRoster() roster {
	return roster{up: make(map[module.MemberID]bool), witnesses: make(map[module.MemberID]bool)}
}

// card returns the card of a node, or nil.
func (r *roster) card(id module.MemberID) *membership.Card {
	return xslices.Find(r.cards, func(card *membership.Card) bool { return card.NodeID() == id })
}

func selfOf(cfg core.Config) module.MemberID {
	return protocols.IDOf(cfg.Keys.Identity.Public().(ed25519.PublicKey))
}

// firstPeers returns the nodes that the network should know from its start, so that it loads their stored addresses.
// It must be called before runOn.
func (m *Member) firstPeers() []*membership.Card {
	var cards []*membership.Card
	for _, event := range m.batch.Out {
		if changed, ok := event.(core.RosterChanged); ok {
			cards = changed.Peers
		}
	}
	return cards[:min(len(cards), maxLinks)]
}

// updateLinks tells the network which nodes to connect to, if that has changed.
//
// A node that has missed changes of members can know of a newer committee than its state shows; see history.go. It
// then links to that committee too, although it has no cards of its members, so that it can fetch the log from them.
func (m *Member) updateLinks() {
	var successors module.Committee
	if newest := m.view.newestCommittee(); newest.Number > m.core.Replica.Committee().Number {
		successors = newest
	}
	if !m.roster.isStale && successors.ID == m.roster.successors {
		return
	}
	m.roster.isStale = false
	m.roster.successors = successors.ID

	if m.cfg.NewRoster != nil {
		m.cfg.NewRoster(m.roster.cards)
	}

	var members []p2p.Member
	for _, id := range successors.Members {
		if m.roster.card(id) == nil {
			members = append(members, p2p.Member{ID: id})
		}
	}
	for _, card := range m.roster.cards {
		members = append(members, p2p.Member{ID: card.NodeID(), Addrs: card.Addrs})
	}
	if len(members) > maxLinks {
		m.cfg.Log.Warn("too many peers; leaving out former members", "peers", len(members), "limit", maxLinks)
		members = members[:maxLinks]
	}

	err := m.network.SetMembers(members)
	m.SetProblem("the operator restarts this member, which cannot connect to the new members", err)
	if err != nil {
		m.cfg.Log.Error("cannot connect to the new members", "err", err)
		return
	}

	// The network reports nothing more about a node that it has dropped, so the core is told here that the link is
	// down.
	isDropped := func(id module.MemberID) bool {
		return !slices.ContainsFunc(members, func(p p2p.Member) bool { return p.ID == id })
	}
	m.inbox.forget(isDropped)
	for id := range m.roster.up {
		if isDropped(id) {
			m.receive(p2p.PeerDown{ID: id})
		}
	}
}

// receive gives an event of the network to the core. It returns the peer whose share of the loop's time is charged for
// the event, or "" if there is none (E7).
func (m *Member) receive(event p2p.Event) (author module.MemberID) {
	switch event := event.(type) {
	case p2p.Frame:
		// A forwarded frame is dropped if its source has used up its share. The claimed source need not be verified for
		// that, because a peer that names a false source only loses its own frame.
		source, isForwarded := m.core.Peers.ClaimedSource(event.From, event.Protocol, event.Body)
		if isForwarded && m.inbox.isOverdrawn(m.now(), source) {
			break
		}

		m.confirmClock() // the frame may carry a deadline
		committed := m.core.Replica.Committed()
		effects := m.core.Step(m.now(), event.From, event.Protocol, event.Body)
		m.batch.Append(effects)
		if m.core.Replica.Committed() > committed && len(effects.Faults) == 0 {
			// Nobody is charged for a new entry: this member needs it, and no peer can cause that work twice.
			return ""
		}
		return m.core.Peers.LastAuthor()
	case p2p.PeerUp:
		m.roster.up[event.ID] = true
		m.batch.Append(m.core.LinkUp(m.now(), event.ID))
	case p2p.PeerDown:
		delete(m.roster.up, event.ID)
		delete(m.clock.peers, event.ID)
		m.batch.Append(m.core.LinkDown(m.now(), event.ID))
	case p2p.PeerRelayed:
		m.batch.Append(m.core.SetRelayed(m.now(), event.ID, event.Relayed))
	case p2p.PeerClock:
		if m.roster.up[event.ID] { // updateLinks may have dropped the peer
			m.clock.peers[event.ID] = event.Date - event.At.Sub(m.start).Milliseconds()
		}
	case p2p.PeerFault:
		m.batch.Faults = append(m.batch.Faults, event.Fault)
	case p2p.IdentityInUse:
		m.noteWitness(event.Witness)
	}
	return peerOf(event)
}

// noteWitness records that a peer sees a second process with this member's identity. It stops the member once more than
// f members say so, because at least one of them is honest.
func (m *Member) noteWitness(id module.MemberID) {
	if !m.roster.witnesses[id] { // a faulty member can repeat the report at will
		m.cfg.Log.Warn("a peer reports that another running process uses this member's identity",
			"peer", m.view.Name(id))
	}
	m.roster.witnesses[id] = true

	committee := m.view.newestCommittee() // not that of the state, whose members may have left long ago
	if m.view.invited.Number > committee.Number {
		committee = m.view.invited
	}
	isWitness := func(id module.MemberID) bool { return m.roster.witnesses[id] }
	if xslices.Count(committee.Members, isWitness) > committee.MaxFaulty() {
		m.fail(ErrCloned)
	}
}

// maxFaultKeys bounds the pairs of culprit and kind that are counted.
const maxFaultKeys = 4096

type faultKey struct {
	culprit module.MemberID
	kind    string
}

// noteFault counts a fault. Only the first of each kind and culprit is reported, so a peer cannot flood the log.
func (m *Member) noteFault(fault protocols.Fault) {
	key := faultKey{fault.Culprit, fault.Kind}
	if m.faults[key] == 0 && len(m.faults) == maxFaultKeys {
		return
	}
	m.faults[key]++
	if m.faults[key] == 1 {
		m.announce(fault)
	}
}

// ForceVoting records that the operator has made sure that no other process runs with this member's identity, and
// accepts that a lost disk may have cast votes. A member that has abstained for these reasons then votes again.
func (m *Member) ForceVoting(ctx context.Context) error {
	var hasForced bool
	err := m.do(ctx, func(t Turn) error {
		effects, err := t.ForceVoting(t.Now)
		t.Effects.Append(effects)
		hasForced = err == nil
		return err
	})
	if err != nil && hasForced {
		return unknownOutcome(0, err)
	}
	return err
}

package member

import (
	"context"
	"crypto/ed25519"
	"slices"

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
	return protocols.Find(r.cards, func(card *membership.Card) bool { return card.NodeID() == id })
}

func selfOf(cfg core.Config) module.MemberID {
	return protocols.IDOf(cfg.Keys.Identity.Public().(ed25519.PublicKey))
}

// firstPeers returns the nodes that the network should know from its start, so that it loads their stored addresses.
// It must be called before runOn.
func (d *Member) firstPeers() []*membership.Card {
	var cards []*membership.Card
	for _, event := range d.batch.Out {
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
func (d *Member) updateLinks() {
	var successors module.Committee
	if newest := d.view.newestCommittee(); newest.Number > d.core.Replica.Committee().Number {
		successors = newest
	}
	if !d.roster.isStale && successors.ID == d.roster.successors {
		return
	}
	d.roster.isStale, d.roster.successors = false, successors.ID

	if d.cfg.NewRoster != nil {
		d.cfg.NewRoster(d.roster.cards)
	}
	var members []p2p.Member
	for _, id := range successors.Members {
		if d.roster.card(id) == nil {
			members = append(members, p2p.Member{ID: id})
		}
	}
	for _, card := range d.roster.cards {
		members = append(members, p2p.Member{ID: card.NodeID(), Addrs: card.Addrs})
	}
	if len(members) > maxLinks {
		d.cfg.Log.Warn("too many peers; leaving out former members", "peers", len(members), "limit", maxLinks)
		members = members[:maxLinks]
	}
	if err := d.network.SetMembers(members); err != nil {
		d.cfg.Log.Error("cannot connect to the new members", "err", err)
		return
	}
	// The network reports nothing more about a node that it has dropped.
	for id := range d.roster.up {
		if !slices.ContainsFunc(members, func(m p2p.Member) bool { return m.ID == id }) {
			d.receive(p2p.PeerDown{ID: id})
		}
	}
}

// receive gives an event of the network to the core.
func (d *Member) receive(event p2p.Event) {
	switch event := event.(type) {
	case p2p.Frame:
		d.confirmClock() // the frame may carry a deadline
		d.batch.Append(d.core.Step(d.now(), event.From, event.Protocol, event.Body))
	case p2p.PeerUp:
		d.roster.up[event.ID] = true
		d.batch.Append(d.core.LinkUp(d.now(), event.ID))
	case p2p.PeerDown:
		delete(d.roster.up, event.ID)
		delete(d.clock.peers, event.ID)
		d.batch.Append(d.core.LinkDown(d.now(), event.ID))
	case p2p.PeerClock:
		if d.roster.up[event.ID] { // updateLinks may have dropped the peer
			d.clock.peers[event.ID] = event.Date - event.At.Sub(d.start).Milliseconds()
		}
	case p2p.PeerFault:
		d.batch.Faults = append(d.batch.Faults, event.Fault)
	case p2p.IdentityInUse:
		d.noteWitness(event.Witness)
	}
}

// noteWitness stops the member once an honest member must be among those that see a copy of this member.
func (d *Member) noteWitness(id module.MemberID) {
	if !d.roster.witnesses[id] { // a faulty member can repeat the report at will
		d.cfg.Log.Warn("a peer reports that another running process uses this member's identity",
			"peer", d.view.name(id))
	}
	d.roster.witnesses[id] = true
	committee := d.view.newestCommittee() // not that of the state, whose members may have left long ago
	if d.view.invited.Number > committee.Number {
		committee = d.view.invited
	}
	isWitness := func(id module.MemberID) bool { return d.roster.witnesses[id] }
	if protocols.Count(committee.Members, isWitness) > committee.MaxFaulty() {
		d.fail(ErrCloned)
	}
}

// maxFaultKeys bounds the pairs of culprit and kind that are counted.
const maxFaultKeys = 4096

type faultKey struct {
	culprit module.MemberID
	kind    string
}

// noteFault counts a fault. Only the first of each kind and culprit is reported, so a peer cannot flood the log.
func (d *Member) noteFault(fault protocols.Fault) {
	key := faultKey{fault.Culprit, fault.Kind}
	if d.faults[key] == 0 && len(d.faults) == maxFaultKeys {
		return
	}
	if d.faults[key]++; d.faults[key] == 1 {
		d.announce(fault)
	}
}

// Vouch records that the operator has made sure that no other process runs with this member's identity, and accepts
// that a lost disk may have cast votes. A member that has abstained for these reasons then votes again.
func (d *Member) Vouch(ctx context.Context) error {
	var hasVouched bool
	err := d.do(ctx, func(t turn) error {
		effects, err := t.Vouch(t.now)
		t.effects.Append(effects)
		hasVouched = err == nil
		return err
	})
	if err != nil && hasVouched {
		return unknownOutcome(0, err)
	}
	return err
}

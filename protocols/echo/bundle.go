package echo

import (
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols"
)

// When n members broadcast on the same topic, each member has 2n votes to send to each peer. A BUNDLE compresses all of
// its ECHOs, or all of its READYs, into a set of senders and a single hash. If the receiver can reproduce the hash, it
// counts the votes as if they had arrived individually. If not, it sends UNBUNDLE to request the individual votes.
//
// Bundling only changes how votes are transported, so Bracha's guarantees still hold: it doesn't add any votes, and
// every vote still reaches every honest member.

// A round groups the instances for one topic. It isn't persisted, since both ends resend their votes after a restart.
type round struct {
	topic     string
	senders   int         // number of members allowed to broadcast on the topic
	instances []*instance // indexed by sender; filled in by Machine.open
	peers     []roundPeer // indexed by member

	// sendAt is the deadline for sending the votes we're holding back, by kind. It's Never if there aren't any.
	sendAt [kindReady + 1]protocols.Time
	// unbundleAt is when we give up on expanding the waiting bundles. It's Never if there aren't any.
	unbundleAt protocols.Time
}

// A roundPeer tracks how we exchange a round's votes with one other member.
type roundPeer struct {
	wantsUnbundled bool // whether the peer has sent us UNBUNDLE
	wasAsked       bool // whether we've sent the peer UNBUNDLE

	// waiting holds, by vote kind, a bundle that we can't expand yet because we're missing a hash from one of its
	// senders.
	waiting [kindReady + 1]*message
}

var voteKinds = [...]byte{kindEcho, kindReady}

func (p roundPeer) isWaiting() bool { return p.waiting[kindEcho] != nil || p.waiting[kindReady] != nil }

// round returns the round for a topic, creating it if necessary. It returns nil if bundling is off, or if no one is
// allowed to use the topic.
func (m *Machine) round(topic string) *round {
	r := xslices.Find(m.rounds, func(r *round) bool { return r.topic == topic })
	if r != nil || !m.cfg.Bundle {
		return r
	}

	senders := xslices.Count(m.cfg.Members, func(id protocols.NodeID) bool { return m.admits(key{id, topic}) })
	if senders == 0 {
		return nil
	}

	n := len(m.cfg.Members)
	r = &round{
		topic:      topic,
		senders:    senders,
		instances:  make([]*instance, n),
		peers:      make([]roundPeer, n),
		unbundleAt: protocols.Never,
	}
	r.sendAt[kindEcho] = protocols.Never
	r.sendAt[kindReady] = protocols.Never
	m.rounds = append(m.rounds, r)
	return r
}

// holdVote holds back one of our votes for bundling. The bundle is sent once we've voted on every sender's broadcast,
// or two round trips after the first vote was held back, whichever comes first. Peers that have sent UNBUNDLE get the
// individual vote immediately.
func (m *Machine) holdVote(r *round, vote message, e *Effects) {
	cast := 0
	for i, in := range r.instances {
		if r.peers[i].wantsUnbundled {
			m.sendTo(e, i, vote)
		}
		if in != nil && in.votes(vote.kind)[m.self] != none {
			cast++
		}
	}

	if cast == r.senders {
		m.sendBundle(r, vote.kind, e)
	} else if r.sendAt[vote.kind] == protocols.Never {
		r.sendAt[vote.kind] = m.now + 2*m.roundTrip()
	}
}

// bundle returns a bundle of all the votes of one kind that we've cast in a round, and whether there are any.
func (m *Machine) bundle(r *round, kind byte) (message, bool) {
	b := message{kind: kindBundle, topic: r.topic, vote: kind, senders: newBitmap(len(r.instances))}
	var hashes []byte
	for i, in := range r.instances {
		if in == nil {
			continue
		}
		if vote := in.votes(kind)[m.self]; vote != none {
			b.senders.add(i)
			hashes = append(hashes, in.values[vote].hash[:]...)
		}
	}
	b.hash = memberkey.Hash(tagBundle, hashes)
	return b, hashes != nil
}

// sendBundle sends our votes of one kind to the peers that accept bundles. We must have cast at least one.
func (m *Machine) sendBundle(r *round, kind byte, e *Effects) {
	r.sendAt[kind] = protocols.Never
	b, _ := m.bundle(r, kind) // can't be empty, since we've cast a vote
	for i, p := range r.peers {
		if i != m.self && !p.wantsUnbundled {
			m.sendTo(e, i, b)
		}
	}
}

// onBundle counts the votes in a bundle. That requires a signed hash from each sender it lists, so a bundle that
// arrives early is kept until we have them all.
func (m *Machine) onBundle(r *round, peer int, b message, e *Effects) {
	if !b.senders.fits(len(r.instances)) {
		e.Blame(m.cfg.Members[peer], FaultMalformed, "invalid sender bitmap in bundle")
		return
	}
	if r.knows(b.senders) {
		m.expand(r, peer, b, e)
		return
	}

	// We only keep one bundle per peer and kind. If the new one isn't a superset of the earlier one, replacing it would
	// lose votes, so ask for the individual votes instead.
	earlier := r.peers[peer].waiting[b.vote]
	if earlier != nil && !b.senders.covers(earlier.senders) {
		m.unbundle(r, peer, e)
		return
	}

	r.peers[peer].waiting[b.vote] = &b
	if r.unbundleAt == protocols.Never {
		r.unbundleAt = m.now + m.payloadTimeout()
	}
}

// knows reports whether we have a signed hash from each of the senders.
func (r *round) knows(senders bitmap) bool {
	for i, in := range r.instances {
		if in == nil && senders.has(i) {
			return false
		}
	}
	return true
}

// expand counts the votes in a bundle. The bundle doesn't say which hash each vote is for, so we assume it's the first
// hash we saw from that sender, and check our guess against the bundle's combined hash.
func (m *Machine) expand(r *round, peer int, b message, e *Effects) {
	var named []*instance
	var hashes []byte
	for i, in := range r.instances {
		if b.senders.has(i) {
			named = append(named, in)
			hashes = append(hashes, in.values[0].hash[:]...)
		}
	}

	if memberkey.Hash(tagBundle, hashes) != b.hash {
		m.unbundle(r, peer, e) // either the peer is lying, or its individual votes will prove that a sender equivocated
		return
	}

	for _, in := range named {
		m.onVote(in, peer, in.voteMessage(b.vote, 0), e)
		in.save(m.self, e)
	}
}

// expandWaiting expands any bundles that were waiting for the newly opened instance in.
func (m *Machine) expandWaiting(in *instance, e *Effects) {
	r := in.round
	if r == nil {
		return
	}

	for peer := range r.peers {
		for _, kind := range voteKinds {
			if b := r.peers[peer].waiting[kind]; b != nil && r.knows(b.senders) {
				r.peers[peer].waiting[kind] = nil
				m.expand(r, peer, *b, e)
			}
		}
	}
	r.stopTimerIfIdle()
}

// stopTimerIfIdle cancels the unbundle timer if there are no more waiting bundles.
func (r *round) stopTimerIfIdle() {
	if !slices.ContainsFunc(r.peers, roundPeer.isWaiting) {
		r.unbundleAt = protocols.Never
	}
}

// unbundle asks a peer for its individual votes. It does so even if we've asked before, in case the peer restarted.
func (m *Machine) unbundle(r *round, peer int, e *Effects) {
	r.peers[peer].wasAsked = true
	clear(r.peers[peer].waiting[:])
	r.stopTimerIfIdle()
	m.sendTo(e, peer, message{kind: kindUnbundle, topic: r.topic})
}

// onUnbundle sends our individual votes to a peer. The response is large, so repeated UNBUNDLEs are ignored. If the
// response is lost, Resync will resend it.
func (m *Machine) onUnbundle(r *round, peer int, e *Effects) {
	if r.peers[peer].wantsUnbundled {
		return
	}
	r.peers[peer].wantsUnbundled = true
	for _, in := range r.instances {
		if in != nil {
			m.replayVotes(peer, in, e)
		}
	}
}

// tickRound sends any votes that are due, and gives up on bundles that have waited too long. The first time, it only
// asks one peer to unbundle, since the signed hashes in that peer's votes are usually enough to expand all the other
// bundles.
func (m *Machine) tickRound(r *round, e *Effects) {
	for _, kind := range voteKinds {
		if m.now >= r.sendAt[kind] {
			m.sendBundle(r, kind, e)
		}
	}
	if m.now < r.unbundleAt {
		return
	}

	r.unbundleAt = m.now + m.payloadTimeout()
	isFirst := !slices.ContainsFunc(r.peers, func(p roundPeer) bool { return p.wasAsked })
	for i := range r.peers {
		if peer := (m.self + i) % len(r.peers); r.peers[peer].isWaiting() {
			m.unbundle(r, peer, e)
			if isFirst {
				return
			}
		}
	}
}

// replayRound resends our BUNDLE and UNBUNDLE messages.
func (m *Machine) replayRound(r *round, peer int, e *Effects) {
	if r.peers[peer].wasAsked {
		m.unbundle(r, peer, e)
	}
	for _, kind := range voteKinds {
		if b, ok := m.bundle(r, kind); ok && !r.peers[peer].wantsUnbundled {
			m.sendTo(e, peer, b)
		}
	}
}

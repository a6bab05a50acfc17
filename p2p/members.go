package p2p

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

// ErrCapacity says that a roster is larger than the limits were made for.
var ErrCapacity = errors.New("more members than this node has room for")

// memberTag marks members for the connection manager. It closes no connections of peers that
// have a tag, and they do not share the limits of strangers.
const memberTag = "frostfed/member"

// Member is somebody to speak with, and where it may be found.
type Member struct {
	ID    protocols.NodeID
	Addrs []string // multiaddrs, perhaps none
}

// linkSet is the set of peers that we talk to. It is never changed, only replaced.
type linkSet struct {
	links map[peer.ID]*link
	order []*link // by ID
}

// newLinkSet keeps the links that old has.
func newLinkSet(old *linkSet, ids []peer.ID, protos []protocols.Protocol) *linkSet {
	r := &linkSet{links: make(map[peer.ID]*link)}
	for _, id := range ids {
		if r.links[id] != nil {
			continue
		}
		var l *link
		if old != nil {
			l = old.links[id]
		}
		if l == nil {
			l = newLink(id, protos)
		}
		r.links[id] = l
		r.order = append(r.order, l)
	}
	slices.SortFunc(r.order, func(a, b *link) int { return cmp.Compare(a.id, b.id) })
	return r
}

// link returns what we hold of a member, nil of anyone else.
func (h *Host) link(id peer.ID) *link { return h.roster.Load().links[id] }

// members returns all links, by ID.
func (h *Host) members() []*link { return h.roster.Load().order }

func (h *Host) memberIDs() []peer.ID {
	return protocols.Map(h.members(), func(l *link) peer.ID { return l.id })
}

// SetMembers says whom to speak with from now on; our own ID among them is ignored.
// Members that stay notice nothing. New ones are dialed. Of those not among them nothing
// more is sent or delivered, not even PeerDown, but for one event that may be on its
// way; its connections are closed: it is a stranger, and may come back as one. An address that cannot be used is left out.
//
// It does not wait for the network, so the reader of Events may call it. Errors are
// ErrIdentity and ErrCapacity, and nothing is changed then.
func (h *Host) SetMembers(members []Member) error {
	var ids []peer.ID
	given := make(map[peer.ID][]ma.Multiaddr)
	for _, m := range members {
		id := peer.ID(m.ID)
		if !peers.IsEd25519(id) {
			return fmt.Errorf("member %s: %w", id, ErrIdentity)
		}
		if id == h.self || given[id] != nil {
			continue
		}
		given[id] = []ma.Multiaddr{}
		for _, text := range m.Addrs { // of a card: its owner's claim
			if a, err := ma.NewMultiaddr(text); err == nil {
				given[id] = append(given[id], a)
			} else {
				h.log.Warn("ignore address of a member", "member", id)
			}
		}
		ids = append(ids, id)
	}
	if len(ids) > h.capacity {
		return fmt.Errorf("%w: %d, and room for %d", ErrCapacity, len(ids), h.capacity)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil
	}
	old := h.roster.Load()
	now := newLinkSet(old, ids, h.protocols)
	// Addresses first: the keeper dials at once.
	h.find.SetMembers(given)
	h.roster.Store(now)
	for _, l := range now.order {
		if old.links[l.id] == nil {
			h.host.ConnManager().Protect(l.id, memberTag)
			wait := time.Duration(0)
			if cmp.Compare(h.self, l.id) > 0 && !h.ways.Connected(l.id) {
				wait = h.timing.yield // both hear of each other at the same time
			}
			h.serve(l, wait)
		}
	}
	for _, l := range old.order {
		if now.links[l.id] == nil {
			close(l.gone)
			h.host.ConnManager().Unprotect(l.id, memberTag)
			h.wg.Go(func() { h.disconnect(l.id) }) // it may wait for a last write
		}
	}
	return nil
}

// disconnect ends the streams of a former member. The application's own host keeps the connection.
func (h *Host) disconnect(id peer.ID) {
	if b, ok := h.host.(*borrowed); ok {
		b.resetStreams(b.Network().ConnsToPeer(id))
		return
	}
	h.host.Network().ClosePeer(id)
}

// serve starts what keeps up the way to a member, until it is gone or the host stops. It first dials after wait.
func (h *Host) serve(l *link, wait time.Duration) {
	ctx, cancel := context.WithCancel(h.running)
	h.wg.Go(func() {
		defer cancel()
		select {
		case <-l.gone:
		case <-h.running.Done():
		}
	})
	h.wg.Go(func() { h.keep(ctx, l, wait) })
	for _, p := range h.protocols {
		h.wg.Go(func() { h.write(ctx, l, p) })
	}
}

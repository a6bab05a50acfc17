package find

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"golang.org/x/time/rate"

	"github.com/frostfed/frostfed/p2p/internal/peers"
	"github.com/frostfed/frostfed/protocols"
)

// Members gossip their own addresses, including private addresses, and the newest address record of every member. They
// do so when they connect and when something changes. One reachable member therefore supplies the addresses of all
// members, and a member that has been connected before rarely needs the DHT.
//
// Gossip consists of items:
//
//	kind (1 byte: 1) || { length (1 byte) || multiaddr }*    own addresses, at most maxLearned
//	kind (1 byte: 2) || record (text, at most maxRecordText)
const (
	itemAddrs     = 1
	itemRecord    = 2
	maxRecordText = 4 << 10

	// recordBurst is the number of address records that one member can make this node verify at once: two for every
	// member. After that the limit is one address record per second.
	recordBurst = 2 * protocols.MaxMembers

	// forwardBurst is how many new address records of one member are passed on at once. After that the limit is one a
	// minute, because every member sends each new address record to every other member. A member sends its own address
	// record to each member that it connects to.
	forwardBurst = 8
)

// AddrRecords creates and verifies address records. An address record is a signed record that binds addresses to a
// peer.
type AddrRecords interface {
	// Own signs an address record of this node with addrs. issued is the address record's timestamp in Unix seconds. It
	// must be later than after, even if the clock has been set back.
	Own(addrs []string, after uint64) (text string, issued uint64, err error)
	// Read verifies the address record of any peer and returns its contents.
	Read(text string) (id protocols.NodeID, issued uint64, addrs []string, err error)
}

// An addrRecord is an address record whose signature has been verified.
type addrRecord struct {
	text   string
	of     peer.ID
	issued uint64
	addrs  []ma.Multiaddr
}

var errRecord = errors.New("bad address record")

func (f *Finder) readRecord(text string) (addrRecord, error) {
	if f.cfg.AddrRecords == nil || len(text) > maxRecordText {
		return addrRecord{}, errRecord
	}
	id, issued, list, err := f.cfg.AddrRecords.Read(text)
	if err != nil {
		return addrRecord{}, fmt.Errorf("%w: %w", errRecord, err)
	}
	// An address that this version cannot parse is skipped, and the other addresses are kept.
	c := addrRecord{text: text, of: peer.ID(id), issued: issued}
	for _, s := range list[:min(len(list), maxLearned)] {
		if a, err := ma.NewMultiaddr(s); err == nil {
			c.addrs = append(c.addrs, a)
		}
	}
	return c, nil
}

// gossipState holds the state of the gossip.
type gossipState struct {
	news chan struct{} // signals that there is something to gossip

	mu     sync.Mutex
	own    addrRecord
	after  uint64             // this node's next address record must be issued later than this
	due    map[peer.ID]bool   // members that get all items in the next round
	fresh  map[peer.ID]string // new address records, by owner, that all other members get in the next round
	limits map[peer.ID]limits
}

// limits holds the rate limits of one member. They outlive its connections.
type limits struct {
	gossiped *rate.Limiter // limits the address records that the member sends
	renewed  *rate.Limiter // limits the member's own new address records that this node forwards
}

func newGossipState() gossipState {
	return gossipState{
		news: make(chan struct{}, 1), due: make(map[peer.ID]bool), fresh: make(map[peer.ID]string),
		limits: make(map[peer.ID]limits),
	}
}

func (g *gossipState) limitsOf(id peer.ID) limits {
	g.mu.Lock()
	defer g.mu.Unlock()
	l, ok := g.limits[id]
	if !ok {
		l = limits{rate.NewLimiter(1, recordBurst), rate.NewLimiter(rate.Every(time.Minute), forwardBurst)}
		g.limits[id] = l
	}
	return l
}

func (g *gossipState) wake() {
	select {
	case g.news <- struct{}{}:
	default:
	}
}

func (f *Finder) startGossip(ctx context.Context) error {
	changed, err := f.host.EventBus().Subscribe(new(event.EvtLocalAddressesUpdated), eventbus.BufSize(16))
	if err != nil {
		return err
	}
	f.cfg.Go(func() {
		defer changed.Close()
		// Addresses change in bursts, at startup and after a network change, so the gossip is delayed to batch them.
		var soon <-chan time.Time
		for {
			select {
			case <-changed.Out():
				f.Refresh(f.cfg.Members()...)
			case <-f.gossipState.news:
				if soon == nil {
					soon = time.After(f.cfg.Timing.Gossip)
				}
			case <-soon:
				soon = nil
				f.sign()
				f.gossip()
			case <-ctx.Done():
				return
			}
		}
	})
	return nil
}

// gossip sends all addresses and address records to the members in gossipState.due, and only the new address records to
// the other members.
func (f *Finder) gossip() {
	c := &f.gossipState
	c.mu.Lock()
	due, fresh := c.due, c.fresh
	c.due, c.fresh = make(map[peer.ID]bool), make(map[peer.ID]string)
	c.mu.Unlock()
	all, news := f.Items(), protocols.Map(slices.Collect(maps.Values(fresh)), encodeRecord)
	for _, id := range f.cfg.Members() {
		if due[id] {
			f.cfg.SendItems(id, all)
		} else if len(news) > 0 {
			f.cfg.SendItems(id, news)
		}
	}
}

// passOn queues a new address record for the next gossip to all members.
func (g *gossipState) passOn(fresh addrRecord) {
	g.mu.Lock()
	g.fresh[fresh.of] = fresh.text
	g.mu.Unlock()
	g.wake()
}

// holds reports whether the book has this address record. Every member repeats every address record, and verifying the
// copies would cost a federation of n members n³ signature checks at its start.
func (b *book) holds(text string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.signed {
		if c.text == text {
			return true
		}
	}
	return false
}

// Refresh schedules sending all addresses and address records to the given members.
func (f *Finder) Refresh(ids ...peer.ID) {
	f.gossipState.mu.Lock()
	for _, id := range ids {
		f.gossipState.due[id] = true
	}
	f.gossipState.mu.Unlock()
	f.gossipState.wake()
}

// sign issues a new address record if this node's publishable addresses have changed.
func (f *Finder) sign() {
	var addrs []ma.Multiaddr
	for _, a := range f.host.Addrs() {
		if _, circuit := peers.RelayOf(a); f.cfg.Local || circuit || manet.IsPublicAddr(a) {
			addrs = append(addrs, a)
		}
	}
	addrs = addrs[:min(len(addrs), maxLearned)]
	c := &f.gossipState
	c.mu.Lock()
	same := slices.EqualFunc(addrs, c.own.addrs, ma.Multiaddr.Equal) && c.own.issued >= c.after
	after := max(c.own.issued, c.after)
	c.mu.Unlock()
	if same {
		return
	}
	list := make([]string, len(addrs))
	for i, a := range addrs {
		list[i] = a.String()
	}
	text, issued, err := f.cfg.AddrRecords.Own(list, after)
	if err != nil {
		f.cfg.Log.Warn("could not sign address record", "err", err)
		return
	}
	c.mu.Lock()
	c.own = addrRecord{text: text, of: f.cfg.Self, issued: issued, addrs: addrs}
	c.mu.Unlock()
	f.Refresh(f.cfg.Members()...)
}

// usableElsewhere drops loopback, link-local and unspecified addresses, which are useless on another machine.
func (f *Finder) usableElsewhere(in []ma.Multiaddr) []ma.Multiaddr {
	out := ma.FilterAddrs(in, func(a ma.Multiaddr) bool {
		return f.cfg.Local || !manet.IsIPLoopback(a) && !manet.IsIP6LinkLocal(a) && !manet.IsIPUnspecified(a)
	})
	return out[:min(len(out), maxLearned)]
}

// handleOwnRecord handles an address record of this node that a peer has sent back. The address record may date from
// before a restart, when the clock was ahead. The current address record must then be issued again with a later
// timestamp, or peers would ignore it.
func (g *gossipState) handleOwnRecord(echoed addrRecord) {
	g.mu.Lock()
	stale := echoed.text != g.own.text && echoed.issued >= g.own.issued
	if stale {
		g.after = max(g.after, echoed.issued+1)
	}
	g.mu.Unlock()
	if stale {
		g.wake()
	}
}

// Items returns all gossip items: this node's addresses, and the newest address record of every member.
func (f *Finder) Items() [][]byte {
	out := [][]byte{encodeAddrs(f.usableElsewhere(f.host.Addrs()))}
	f.gossipState.mu.Lock()
	own := f.gossipState.own.text
	f.gossipState.mu.Unlock()
	if own != "" {
		out = append(out, encodeRecord(own))
	}
	f.book.mu.Lock()
	defer f.book.mu.Unlock()
	for c := range maps.Values(f.book.signed) {
		out = append(out, encodeRecord(c.text))
	}
	return out
}

func encodeAddrs(addrs []ma.Multiaddr) []byte {
	item := []byte{itemAddrs}
	for _, a := range addrs {
		if b := a.Bytes(); len(b) < 256 {
			item = append(append(item, byte(len(b))), b...)
		}
	}
	return item
}

func encodeRecord(text string) []byte { return append([]byte{itemRecord}, text...) }

// HandleItem processes one gossip item from a member. The item must not be empty. HandleItem returns false if the item
// is malformed.
func (f *Finder) HandleItem(from peer.ID, item []byte) bool {
	count := func(outcome string) { f.cfg.Metrics.AddrRecords.WithLabelValues(outcome).Inc() }
	kind, item := item[0], item[1:]
	switch kind {
	case itemAddrs:
		addrs, ok := readAddrs(item)
		if ok {
			f.book.setGossiped(from, f.usableElsewhere(addrs))
		}
		return ok
	case itemRecord:
		if f.book.holds(string(item)) {
			count("known")
			return true
		}
		if !f.gossipState.limitsOf(from).gossiped.Allow() {
			count("limited")
			return true
		}
		c, err := f.readRecord(string(item))
		if err != nil {
			// The sender is not blamed, because the address record may belong to a new member that this node does not
			// know yet.
			count("bad")
			return len(item) <= maxRecordText
		}
		if c.of == f.cfg.Self {
			f.gossipState.handleOwnRecord(c)
		}
		if !f.cfg.IsMember(c.of) || !f.storeIfNewer(c) {
			count("known")
			return true
		}
		count("new")
		if f.gossipState.limitsOf(c.of).renewed.Allow() {
			f.cfg.Found(c.of)
			f.gossipState.passOn(c)
		}
	}
	return true // unknown kinds are ignored, because a later version may add kinds
}

// readAddrs decodes the addresses of an item, at most maxLearned.
func readAddrs(b []byte) (out []ma.Multiaddr, ok bool) {
	for len(b) > 0 {
		n := int(b[0])
		if b = b[1:]; n == 0 || n > len(b) || len(out) == maxLearned {
			return nil, false
		}
		a, err := ma.NewMultiaddrBytes(b[:n])
		if err != nil {
			return nil, false
		}
		out, b = append(out, a), b[n:]
	}
	return out, true
}

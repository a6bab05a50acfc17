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

// Members gossip their own addresses, including private addresses, and the newest card of every member. They do so when
// they connect and when something changes. One reachable member therefore supplies the addresses of all members, and a
// member that has been connected before rarely needs the DHT.
//
// Gossip consists of items:
//
//	kind (1 byte: 1) || { length (1 byte) || multiaddr }*    own addresses, at most maxLearned
//	kind (1 byte: 2) || card (text, at most maxCardText)
const (
	itemAddrs   = 1
	itemCard    = 2
	maxCardText = 4 << 10

	// cardBurst is the number of cards that one member can make this node verify at once: two for every member. After
	// that the limit is one card per second.
	cardBurst = 2 * protocols.MaxMembers

	// newsBurst is how many new cards of one member are passed on at once. After that the limit is one a minute,
	// because every member sends each new card to every other member. A member sends its own card to each member that
	// it connects to.
	newsBurst = 8
)

// Cards creates and verifies cards. A card is a signed record that binds addresses to a peer.
type Cards interface {
	// Own signs a card of this node with addrs. issued is the card's timestamp in Unix seconds. It must be later than
	// after, even if the clock has been set back.
	Own(addrs []string, after uint64) (text string, issued uint64, err error)
	// Read verifies the card of any peer and returns its contents.
	Read(text string) (id protocols.NodeID, issued uint64, addrs []string, err error)
}

// card is a card whose signature has been verified.
type card struct {
	text   string
	of     peer.ID
	issued uint64
	addrs  []ma.Multiaddr
}

var errCard = errors.New("bad card")

func (f *Finder) readCard(text string) (card, error) {
	if f.cfg.Cards == nil || len(text) > maxCardText {
		return card{}, errCard
	}
	id, issued, list, err := f.cfg.Cards.Read(text)
	if err != nil {
		return card{}, fmt.Errorf("%w: %w", errCard, err)
	}
	// An address that this version cannot parse is skipped, and the other addresses are kept.
	c := card{text: text, of: peer.ID(id), issued: issued}
	for _, s := range list[:min(len(list), maxLearned)] {
		if a, err := ma.NewMultiaddr(s); err == nil {
			c.addrs = append(c.addrs, a)
		}
	}
	return c, nil
}

// cards holds the state of the gossip.
type cards struct {
	news chan struct{} // signals that there is something to gossip

	mu     sync.Mutex
	own    card
	after  uint64             // this node's next card must be issued later than this
	due    map[peer.ID]bool   // members that get all items in the next round
	fresh  map[peer.ID]string // new cards, by owner, that all other members get in the next round
	limits map[peer.ID]limits
}

// limits holds the rate limits of one member. They outlive its connections.
type limits struct {
	gossiped *rate.Limiter // limits the cards that the member sends
	renewed  *rate.Limiter // limits the member's own new cards that this node forwards
}

func newCards() cards {
	return cards{
		news: make(chan struct{}, 1), due: make(map[peer.ID]bool), fresh: make(map[peer.ID]string),
		limits: make(map[peer.ID]limits),
	}
}

func (c *cards) limitsOf(id peer.ID) limits {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, ok := c.limits[id]
	if !ok {
		l = limits{rate.NewLimiter(1, cardBurst), rate.NewLimiter(rate.Every(time.Minute), newsBurst)}
		c.limits[id] = l
	}
	return l
}

func (c *cards) wake() {
	select {
	case c.news <- struct{}{}:
	default:
	}
}

func (f *Finder) startCards(ctx context.Context) error {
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
			case <-f.cards.news:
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

// gossip sends all addresses and cards to the members in cards.due, and only the new cards to the other members.
func (f *Finder) gossip() {
	c := &f.cards
	c.mu.Lock()
	due, fresh := c.due, c.fresh
	c.due, c.fresh = make(map[peer.ID]bool), make(map[peer.ID]string)
	c.mu.Unlock()
	all, news := f.Items(), protocols.Map(slices.Collect(maps.Values(fresh)), encodeCard)
	for _, id := range f.cfg.Members() {
		if due[id] {
			f.cfg.SendItems(id, all)
		} else if len(news) > 0 {
			f.cfg.SendItems(id, news)
		}
	}
}

// passOn queues a new card for the next gossip to all members.
func (c *cards) passOn(fresh card) {
	c.mu.Lock()
	c.fresh[fresh.of] = fresh.text
	c.mu.Unlock()
	c.wake()
}

// holds reports whether the book has this card. Every member repeats every card, and verifying the copies would cost
// a federation of n members n³ signature checks at its start.
func (b *book) holds(text string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.carded {
		if c.text == text {
			return true
		}
	}
	return false
}

// Refresh schedules sending all addresses and cards to the given members.
func (f *Finder) Refresh(ids ...peer.ID) {
	f.cards.mu.Lock()
	for _, id := range ids {
		f.cards.due[id] = true
	}
	f.cards.mu.Unlock()
	f.cards.wake()
}

// sign issues a new card if this node's publishable addresses have changed.
func (f *Finder) sign() {
	var addrs []ma.Multiaddr
	for _, a := range f.host.Addrs() {
		if _, circuit := peers.RelayOf(a); f.cfg.Local || circuit || manet.IsPublicAddr(a) {
			addrs = append(addrs, a)
		}
	}
	addrs = addrs[:min(len(addrs), maxLearned)]
	c := &f.cards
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
	text, issued, err := f.cfg.Cards.Own(list, after)
	if err != nil {
		f.cfg.Log.Warn("could not sign address record", "err", err)
		return
	}
	c.mu.Lock()
	c.own = card{text: text, of: f.cfg.Self, issued: issued, addrs: addrs}
	c.mu.Unlock()
	f.Refresh(f.cfg.Members()...)
}

// elsewhere drops loopback, link-local and unspecified addresses, which are useless on another machine.
func (f *Finder) elsewhere(in []ma.Multiaddr) []ma.Multiaddr {
	out := ma.FilterAddrs(in, func(a ma.Multiaddr) bool {
		return f.cfg.Local || !manet.IsIPLoopback(a) && !manet.IsIP6LinkLocal(a) && !manet.IsIPUnspecified(a)
	})
	return out[:min(len(out), maxLearned)]
}

// ours handles a card of this node that a peer has sent back. The card may date from before a restart, when the clock
// was ahead. The current card must then be issued again with a later timestamp, or peers would ignore it.
func (c *cards) ours(echoed card) {
	c.mu.Lock()
	stale := echoed.text != c.own.text && echoed.issued >= c.own.issued
	if stale {
		c.after = max(c.after, echoed.issued+1)
	}
	c.mu.Unlock()
	if stale {
		c.wake()
	}
}

// Items returns all gossip items: this node's addresses, and the newest card of every member.
func (f *Finder) Items() [][]byte {
	out := [][]byte{encodeAddrs(f.elsewhere(f.host.Addrs()))}
	f.cards.mu.Lock()
	own := f.cards.own.text
	f.cards.mu.Unlock()
	if own != "" {
		out = append(out, encodeCard(own))
	}
	f.book.mu.Lock()
	defer f.book.mu.Unlock()
	for c := range maps.Values(f.book.carded) {
		out = append(out, encodeCard(c.text))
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

func encodeCard(text string) []byte { return append([]byte{itemCard}, text...) }

// HandleItem processes one gossip item from a member. The item must not be empty. HandleItem returns false if the item
// is malformed.
func (f *Finder) HandleItem(from peer.ID, item []byte) bool {
	count := func(outcome string) { f.cfg.Metrics.Cards.WithLabelValues(outcome).Inc() }
	kind, item := item[0], item[1:]
	switch kind {
	case itemAddrs:
		addrs, ok := readAddrs(item)
		if ok {
			f.book.setGossiped(from, f.elsewhere(addrs))
		}
		return ok
	case itemCard:
		if f.book.holds(string(item)) {
			count("known")
			return true
		}
		if !f.cards.limitsOf(from).gossiped.Allow() {
			count("limited")
			return true
		}
		c, err := f.readCard(string(item))
		if err != nil {
			// The sender is not blamed, because the card may belong to a roster that this node does not have yet.
			count("bad")
			return len(item) <= maxCardText
		}
		if c.of == f.cfg.Self {
			f.cards.ours(c)
		}
		if !f.cfg.IsMember(c.of) || !f.newer(c) {
			count("known")
			return true
		}
		count("new")
		if f.cards.limitsOf(c.of).renewed.Allow() {
			f.cfg.Found(c.of)
			f.cards.passOn(c)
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

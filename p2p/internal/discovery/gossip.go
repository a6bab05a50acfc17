package discovery

import (
	"context"
	"errors"
	"fmt"
	"math"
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

// Members gossip their own addresses (including private ones) and their own address records, both when they connect and
// when something changes. They also list the members they aren't connected to, and the receiver introduces each pair by
// sending them each other's address record. As a result, one reachable member can supply everyone's addresses, and a
// member that has been connected before rarely needs the DHT.
//
// Gossip consists of items:
//
//	kind (1 byte: 1) || { length (1 byte) || multiaddr }*    own addresses, at most maxLearned
//	kind (1 byte: 2) || record (text, at most maxRecordText)
//	kind (1 byte: 3) || { tag (4 bytes) }*                   absent members, at most maxAbsent
const (
	itemAddrs     = 1
	itemRecord    = 2
	itemAbsent    = 3
	maxRecordText = 4 << 10
	maxAbsent     = 1024

	// A tag identifies a member by the last tagSize bytes of its peer ID. A collision only costs an unnecessary
	// introduction.
	tagSize = 4

	// recordBurst is how many address records one member can make us verify in a burst: two for every member. After
	// that, the limit is one per second.
	recordBurst = 2 * protocols.MaxMembers

	// forwardBurst is how many of one member's new address records we forward in a burst. After that, the limit is one
	// per minute, because when a member moves, every member sends its record to every other. The same limit applies to
	// introducing one member to others.
	forwardBurst = 8
)

// AddrRecords creates and verifies address records, which are signed records that bind addresses to a peer.
type AddrRecords interface {
	// Own signs an address record for this node containing addrs. issued is the record's timestamp in Unix seconds. It
	// must be greater than after, even if the clock has been set back.
	Own(addrs []string, after uint64) (text string, issued uint64, err error)
	// Read verifies any peer's address record and returns its contents.
	Read(text string) (id protocols.NodeID, issued uint64, addrs []string, err error)
}

// An addrRecord is an address record whose signature has been verified.
type addrRecord struct {
	text   string         // the signed record, as forwarded between members
	owner  peer.ID        // the peer that signed it
	issued uint64         // in Unix seconds
	addrs  []ma.Multiaddr // at most maxLearned
}

var errRecord = errors.New("bad address record")

// readRecord verifies and decodes an address record. It does not check that the owner is a member.
func (f *Finder) readRecord(text string) (addrRecord, error) {
	if f.cfg.AddrRecords == nil || len(text) > maxRecordText {
		return addrRecord{}, errRecord
	}
	id, issued, list, err := f.cfg.AddrRecords.Read(text)
	if err != nil {
		return addrRecord{}, fmt.Errorf("%w: %w", errRecord, err)
	}

	// Skip any addresses that this version can't parse, and keep the rest.
	record := addrRecord{text: text, owner: peer.ID(id), issued: issued}
	for _, s := range list[:min(len(list), maxLearned)] {
		if a, err := ma.NewMultiaddr(s); err == nil {
			record.addrs = append(record.addrs, a)
		}
	}
	return record, nil
}

// gossipState collects what the next round of gossip must send.
type gossipState struct {
	news chan struct{} // signals that there is something to gossip

	mu             sync.Mutex
	own            addrRecord                   // this node's latest address record; see renewOwnRecord
	after          uint64                       // this node's next address record must be issued later than this
	refreshDue     map[peer.ID]bool             // members that get Finder.Items in the next round
	pendingRecords map[peer.ID]map[peer.ID]bool // by receiver, the owners of the records to send in the next round
	absent         map[peer.ID][]byte           // by member, the tags of the members it can't reach; see takeAbsent
	limits         map[peer.ID]limits
}

// limits holds one member's rate limiters, which outlive its connections.
type limits struct {
	received   *rate.Limiter // limits the address records that the member sends
	renewed    *rate.Limiter // limits the member's own new address records that this node forwards
	introduced *rate.Limiter // limits how often this node introduces the member to others
}

func newGossipState() gossipState {
	return gossipState{
		news:           make(chan struct{}, 1),
		refreshDue:     make(map[peer.ID]bool),
		pendingRecords: make(map[peer.ID]map[peer.ID]bool),
		absent:         make(map[peer.ID][]byte),
		limits:         make(map[peer.ID]limits),
	}
}

func (g *gossipState) limitsOf(id peer.ID) limits {
	g.mu.Lock()
	defer g.mu.Unlock()
	l, ok := g.limits[id]
	if !ok {
		l = limits{
			received:   rate.NewLimiter(1, recordBurst),
			renewed:    rate.NewLimiter(rate.Every(time.Minute), forwardBurst),
			introduced: rate.NewLimiter(rate.Every(time.Minute), forwardBurst),
		}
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

// startGossip starts a goroutine that runs gossip rounds until ctx is canceled.
func (f *Finder) startGossip(ctx context.Context) error {
	changed, err := f.host.EventBus().Subscribe(new(event.EvtLocalAddressesUpdated), eventbus.BufSize(16))
	if err != nil {
		return err
	}

	f.cfg.Go(func() {
		defer changed.Close()
		// Addresses change in bursts at startup and after a network change, so delay the gossip to batch them.
		var nextRound <-chan time.Time
		for {
			select {
			case <-changed.Out():
				f.Refresh(f.cfg.Members()...)
			case <-f.gossipState.news:
				if nextRound == nil {
					nextRound = time.After(f.cfg.Timing.Gossip)
				}
			case <-nextRound:
				nextRound = nil
				f.renewOwnRecord()
				f.gossip()
			case <-ctx.Done():
				return
			}
		}
	})
	return nil
}

// gossip sends each member whatever has been queued for it since the last round.
func (f *Finder) gossip() {
	g := &f.gossipState
	for _, id := range f.cfg.Members() {
		if tags := g.takeAbsent(id); tags != nil {
			f.introduce(id, tags)
		}
	}

	g.mu.Lock()
	due, pending := g.refreshDue, g.pendingRecords
	g.refreshDue = make(map[peer.ID]bool)
	g.pendingRecords = make(map[peer.ID]map[peer.ID]bool)
	g.mu.Unlock()

	for _, id := range f.cfg.Members() {
		var items [][]byte
		if due[id] {
			items = f.Items(id)
		}
		for owner := range pending[id] {
			if text := f.book.recordOf(owner).text; text != "" {
				items = append(items, encodeRecord(text))
			}
		}
		if len(items) > 0 {
			f.cfg.SendItems(id, items)
		}
	}
}

// queueRecord queues owner's address record to be sent to the given members in the next round.
func (g *gossipState) queueRecord(owner peer.ID, to ...peer.ID) {
	g.mu.Lock()
	for _, id := range to {
		if g.pendingRecords[id] == nil {
			g.pendingRecords[id] = make(map[peer.ID]bool)
		}
		g.pendingRecords[id][owner] = true
	}
	g.mu.Unlock()
	g.wake()
}

// noteAbsent saves a member's list of absent members for the next round, replacing any earlier list.
func (g *gossipState) noteAbsent(member peer.ID, tags []byte) {
	g.mu.Lock()
	g.absent[member] = slices.Clone(tags)
	g.mu.Unlock()
	g.wake()
}

// takeAbsent removes and returns a member's list of absent members, or nil. If the member is over its introduction rate
// limit, the list is kept for a later round. Without that limit, one small item could make us send 2n address records
// every round.
func (g *gossipState) takeAbsent(member peer.ID) []byte {
	limit := g.limitsOf(member).introduced

	g.mu.Lock()
	defer g.mu.Unlock()
	tags := g.absent[member]
	if len(tags) == 0 {
		return nil
	}
	if !limit.Allow() {
		g.wake()
		return nil
	}
	delete(g.absent, member)
	return tags
}

// introduce exchanges address records between member and the members it listed as absent.
func (f *Finder) introduce(member peer.ID, tags []byte) {
	isListed := make(map[string]bool)
	for tag := range slices.Chunk(tags, tagSize) {
		isListed[string(tag)] = true
	}

	for _, id := range f.cfg.Members() {
		if isListed[tagOf(id)] {
			f.gossipState.queueRecord(id, member)
			f.gossipState.queueRecord(member, id)
		}
	}
}

func tagOf(id peer.ID) string { return string(id[max(0, len(id)-tagSize):]) }

// recordOf returns a member's latest address record, or the zero value.
func (b *book) recordOf(id peer.ID) addrRecord {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.signed[id]
}

// hasRecord reports whether the book already contains this address record. Every member may forward the same record,
// and only the first copy is worth verifying.
func (b *book) hasRecord(text string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, record := range b.signed {
		if record.text == text {
			return true
		}
	}
	return false
}

// Refresh schedules sending [Finder.Items] to the given members.
func (f *Finder) Refresh(ids ...peer.ID) {
	f.gossipState.mu.Lock()
	for _, id := range ids {
		f.gossipState.refreshDue[id] = true
	}
	f.gossipState.mu.Unlock()
	f.gossipState.wake()
}

// renewOwnRecord issues a new address record if this node's publishable addresses have changed.
func (f *Finder) renewOwnRecord() {
	var addrs []ma.Multiaddr
	for _, a := range f.host.Addrs() {
		if _, circuit := peers.RelayOf(a); f.cfg.Local || circuit || manet.IsPublicAddr(a) {
			addrs = append(addrs, a)
		}
	}
	addrs = addrs[:min(len(addrs), maxLearned)]

	g := &f.gossipState
	g.mu.Lock()
	isCurrent := slices.EqualFunc(addrs, g.own.addrs, ma.Multiaddr.Equal) && g.own.issued >= g.after
	after := max(g.own.issued, g.after)
	g.mu.Unlock()
	if isCurrent {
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

	g.mu.Lock()
	g.own = addrRecord{text: text, owner: f.cfg.Self, issued: issued, addrs: addrs}
	g.mu.Unlock()
	f.Refresh(f.cfg.Members()...)
}

// usableElsewhere drops loopback, link-local and unspecified addresses, which are useless on another machine.
func (f *Finder) usableElsewhere(in []ma.Multiaddr) []ma.Multiaddr {
	out := ma.FilterAddrs(in, func(a ma.Multiaddr) bool {
		return f.cfg.Local || (!manet.IsIPLoopback(a) && !manet.IsIP6LinkLocal(a) && !manet.IsIPUnspecified(a))
	})
	return out[:min(len(out), maxLearned)]
}

// handleOwnRecord handles one of our own address records that a peer echoed back. It may date from before a restart,
// when our clock was ahead. In that case, the current record must be reissued with a later timestamp, or peers would
// ignore it.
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

// Items returns the gossip sent to a member when it connects or when this node's addresses change: our addresses, our
// address record, the member's own latest address record and the list of absent members.
func (f *Finder) Items(to peer.ID) [][]byte {
	out := [][]byte{encodeAddrs(f.usableElsewhere(f.host.Addrs()))}

	f.gossipState.mu.Lock()
	own := f.gossipState.own.text
	f.gossipState.mu.Unlock()
	if own != "" {
		out = append(out, encodeRecord(own))
	}
	if text := f.book.recordOf(to).text; text != "" {
		out = append(out, encodeRecord(text)) // see handleOwnRecord
	}

	absent := slices.DeleteFunc(slices.Clone(f.cfg.Members()), f.cfg.IsUp)
	return append(out, encodeAbsent(absent))
}

func encodeAbsent(ids []peer.ID) []byte {
	item := []byte{itemAbsent}
	for _, id := range ids[:min(len(ids), maxAbsent)] {
		item = append(item, tagOf(id)...)
	}
	return item
}

func encodeAddrs(addrs []ma.Multiaddr) []byte {
	item := []byte{itemAddrs}
	for _, a := range addrs {
		if b := a.Bytes(); len(b) <= math.MaxUint8 { // the length must fit into one byte
			item = append(item, byte(len(b)))
			item = append(item, b...)
		}
	}
	return item
}

func encodeRecord(text string) []byte { return append([]byte{itemRecord}, text...) }

// HandleItem processes one gossip item from a member. The item must not be empty. HandleItem returns false if the item
// is malformed.
func (f *Finder) HandleItem(from peer.ID, item []byte) bool {
	kind, body := item[0], item[1:]
	switch kind {
	case itemAddrs:
		addrs, ok := readAddrs(body)
		if ok {
			f.book.setGossiped(from, f.usableElsewhere(addrs))
		}
		return ok
	case itemAbsent:
		if len(body)%tagSize != 0 || len(body) > maxAbsent*tagSize {
			return false
		}
		f.gossipState.noteAbsent(from, body)
		return true
	case itemRecord:
		return f.handleRecord(from, string(body))
	default:
		return true // unknown kinds are ignored, because a later version may add kinds
	}
}

// handleRecord stores an address record received from a member, and forwards it if other members may not have it. It
// returns false if the item is malformed.
func (f *Finder) handleRecord(from peer.ID, text string) bool {
	count := func(outcome string) { f.cfg.Metrics.AddrRecords.WithLabelValues(outcome).Inc() }

	if f.book.hasRecord(text) {
		count("known")
		return true
	}
	if !f.gossipState.limitsOf(from).received.Allow() {
		count("limited")
		return true
	}

	record, err := f.readRecord(text)
	if err != nil {
		// Don't blame the sender, since the record may belong to a new member that we don't know about yet.
		count("bad")
		return len(text) <= maxRecordText
	}
	owner := record.owner
	if owner == f.cfg.Self {
		f.gossipState.handleOwnRecord(record)
	}

	before := f.book.recordOf(owner)
	if !f.cfg.IsMember(owner) {
		count("known")
		return true
	}
	if !f.storeIfNewer(record) {
		count("known")
		return true
	}
	count("new")

	if !f.gossipState.limitsOf(owner).renewed.Allow() {
		return true
	}
	f.cfg.Found(owner)

	// We don't normally forward a record that came straight from its owner, since the owner sends it to all connected
	// members and asks to be introduced to the rest. Forwarding it would make each of n starting members send n²
	// records. The exception is when the owner's addresses have changed, because it may not have noticed yet which
	// connections it lost.
	hasMoved := before.text != "" && !slices.EqualFunc(before.addrs, record.addrs, ma.Multiaddr.Equal)
	if from != owner || hasMoved {
		f.gossipState.queueRecord(owner, f.cfg.Members()...)
	}
	return true
}

// readAddrs decodes an item's addresses. It returns false if they're malformed or there are more than maxLearned.
func readAddrs(b []byte) ([]ma.Multiaddr, bool) {
	var out []ma.Multiaddr
	for len(b) > 0 {
		n := int(b[0])
		b = b[1:]
		if n == 0 || n > len(b) || len(out) == maxLearned {
			return nil, false
		}

		a, err := ma.NewMultiaddrBytes(b[:n])
		if err != nil {
			return nil, false
		}
		out = append(out, a)
		b = b[n:]
	}
	return out, true
}

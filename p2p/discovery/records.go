package discovery

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/p2p/internal/peers"
)

// These constants bound the provider records that a DHT server stores.
const (
	providersPerKey  = 256
	providersPerNet  = 32       // per key and network (IPv4 /24, IPv6 /48)
	keysPerProvider  = 16       // the most keys under which one peer can be listed
	maxProviders     = 16 << 10 // in total; about 10 MB with typical addresses, 100 MB at worst
	providerValidity = time.Hour
	advertisePeriod  = 20 * time.Minute // so a record survives two lost renewals
)

// membersNet is the placeholder network under which the records of all members are counted. Only keysPerProvider limits
// these records, and no other record displaces them.
var membersNet = netip.PrefixFrom(netip.IPv6Unspecified(), 0)

// records is an in-memory store of provider records. Any peer may add a record. The store bounds the records of each
// peer, and one network cannot crowd out the other networks.
type records struct {
	host     host.Host
	hints    hints
	isMember func(peer.ID) bool

	mu    sync.Mutex
	keys  map[string][]provider // the records under each key; add and drop keep the three counts in step
	each  map[peer.ID]int       // number of records of each provider
	nets  map[netip.Prefix]int  // number of records of each network, over all keys
	total int                   // number of all records
	swept time.Time             // time of the last sweep by expireAll
}

// A provider is one record under a key.
type provider struct {
	info peer.AddrInfo
	net  netip.Prefix // the network from which the provider connected
	at   time.Time    // when the record arrived
}

func newRecords(h host.Host, hints hints, isMember func(peer.ID) bool) *records {
	return &records{
		host:     h,
		hints:    hints,
		isMember: isMember,
		keys:     make(map[string][]provider),
		each:     make(map[peer.ID]int),
		nets:     make(map[netip.Prefix]int),
	}
}

// put stores a record. The caller has checked that it comes from the provider itself.
func (r *records) put(key []byte, info peer.AddrInfo) {
	r.add(string(key), provider{
		info: peer.AddrInfo{ID: info.ID, Addrs: r.hints.filter(info.Addrs)},
		net:  r.network(info.ID),
		at:   time.Now(),
	})
}

// network returns the network against whose limits a peer's records count. Non-members without a direct connection
// share the zero prefix.
func (r *records) network(id peer.ID) netip.Prefix {
	if id == r.host.ID() || r.isMember(id) {
		return membersNet
	}
	for _, c := range r.host.Network().ConnsToPeer(id) {
		if _, ok := peers.RelayOf(c.RemoteMultiaddr()); ok {
			continue
		}
		if n := peers.Subnet(c.RemoteMultiaddr(), 24, 48); n.IsValid() { // roughly what one organisation controls
			return n
		}
	}
	return netip.Prefix{}
}

// add stores a record. At a limit it either evicts another record or ignores the new one.
func (r *records) add(key string, record provider) {
	if !mayProvide(key, record.info.ID) {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.expire(key, record.at)

	set := r.keys[key]
	previous := slices.IndexFunc(set, func(o provider) bool { return o.info.ID == record.info.ID })
	switch {
	case previous >= 0:
		r.drop(key, previous)
	case r.each[record.info.ID] >= keysPerProvider:
		return
	case record.net == membersNet: // the remaining limits do not apply to members
	case count(set, record.net) >= providersPerNet:
		r.drop(key, oldest(set, record.net))
	case len(set)-count(set, membersNet) >= providersPerKey:
		r.drop(key, oldest(set, crowded(set)))
	case r.total >= maxProviders:
		r.expireAll(record.at)
		if r.total >= maxProviders {
			hasRoom := r.makeRoom(record.net)
			if !hasRoom {
				return // the existing records stay until they expire
			}
		}
	}

	r.keys[key] = append(r.keys[key], record)
	r.each[record.info.ID]++
	r.nets[record.net]++
	r.total++
}

// makeRoom makes room for a record from the network requester. It drops a record of the network with the most records,
// if that network has at least two more than requester. It reports whether it dropped a record.
func (r *records) makeRoom(requester netip.Prefix) bool {
	most := requester
	for n, count := range r.nets {
		if count > r.nets[most] && n != membersNet {
			most = n
		}
	}
	if r.nets[most] <= r.nets[requester]+1 {
		return false
	}

	for key, set := range r.keys {
		if i := oldest(set, most); i >= 0 {
			r.drop(key, i)
			return true
		}
	}
	return false // unreachable: that network has records
}

// drop removes the record at index i under a key. The caller holds r.mu.
func (r *records) drop(key string, i int) {
	set := r.keys[key]
	id, from := set[i].info.ID, set[i].net

	r.each[id]--
	if r.each[id] == 0 {
		delete(r.each, id)
	}
	r.nets[from]--
	if r.nets[from] == 0 {
		delete(r.nets, from)
	}
	r.total--

	r.keys[key] = slices.Delete(set, i, i+1)
	if len(r.keys[key]) == 0 {
		delete(r.keys, key)
	}
}

func (r *records) expire(key string, now time.Time) {
	for i := len(r.keys[key]) - 1; i >= 0; i-- {
		if now.Sub(r.keys[key][i].at) > providerValidity {
			r.drop(key, i)
		}
	}
}

// expireAll removes all expired records. It runs at most once a minute, so that a flood of records cannot force
// constant scans.
func (r *records) expireAll(now time.Time) {
	if now.Sub(r.swept) < time.Minute {
		return
	}
	r.swept = now
	for key := range r.keys {
		r.expire(key, now)
	}
}

// count returns the number of records from network n.
func count(set []provider, n netip.Prefix) int {
	c := 0
	for _, o := range set {
		if o.net == n {
			c++
		}
	}
	return c
}

// crowded returns the network of non-members that has the most records.
func crowded(set []provider) netip.Prefix {
	var most netip.Prefix
	of := make(map[netip.Prefix]int)
	for _, o := range set {
		of[o.net]++
		if of[o.net] > of[most] && o.net != membersNet {
			most = o.net
		}
	}
	return most
}

// oldest returns the index of the oldest record from network n, or -1 if there is none.
func oldest(set []provider, n netip.Prefix) int {
	found := -1
	for i, o := range set {
		if o.net == n && (found < 0 || o.at.Before(set[found].at)) {
			found = i
		}
	}
	return found
}

// sample returns at most maxAnswerProviders random providers of a key, taken round-robin from their networks. Members
// come first.
func (r *records) sample(key []byte) []peer.AddrInfo {
	r.mu.Lock()
	r.expire(string(key), time.Now())
	set := slices.Clone(r.keys[string(key)])
	r.mu.Unlock()

	// Members get rank 0, and the k-th record of any other network gets rank k.
	rand.Shuffle(len(set), func(i, j int) { set[i], set[j] = set[j], set[i] })
	turn := make(map[netip.Prefix]int)
	rank := make(map[peer.ID]int)
	for _, o := range set {
		if o.net != membersNet {
			turn[o.net]++
		}
		rank[o.info.ID] = turn[o.net]
	}
	slices.SortStableFunc(set, func(a, b provider) int { return rank[a.info.ID] - rank[b.info.ID] })

	var out []peer.AddrInfo
	for _, o := range set[:min(len(set), maxAnswerProviders)] {
		if o.info.ID == r.host.ID() {
			o.info.Addrs = r.hints.filter(r.host.Addrs())
		}
		out = append(out, o.info)
	}
	return out
}

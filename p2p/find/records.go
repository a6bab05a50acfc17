package find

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

// membersNet stands for the network of every member. Only keysPerProvider limits its records, and no other record
// displaces them.
var membersNet = netip.PrefixFrom(netip.IPv6Unspecified(), 0)

// records is an in-memory store of provider records. Any peer may add a record. The store bounds the records of each
// peer, and one network cannot crowd out the other networks.
type records struct {
	host     host.Host
	hints    hints
	isMember func(peer.ID) bool

	mu    sync.Mutex
	keys  map[string][]provider
	each  map[peer.ID]int      // number of records of each provider
	nets  map[netip.Prefix]int // number of records of each network, over all keys
	total int
	swept time.Time // time of the last sweep by expireAll
}

type provider struct {
	info peer.AddrInfo
	net  netip.Prefix // the network from which the provider connected
	at   time.Time
}

func newRecords(h host.Host, hints hints, isMember func(peer.ID) bool) *records {
	return &records{
		host: h, hints: hints, isMember: isMember, keys: make(map[string][]provider), each: make(map[peer.ID]int),
		nets: make(map[netip.Prefix]int),
	}
}

// put stores a record. The caller has checked that it comes from the provider itself.
func (p *records) put(key []byte, info peer.AddrInfo) {
	p.add(string(key), provider{
		info: peer.AddrInfo{ID: info.ID, Addrs: p.hints.filter(info.Addrs)}, net: p.network(info.ID), at: time.Now(),
	})
}

func (p *records) network(id peer.ID) netip.Prefix {
	if id == p.host.ID() || p.isMember(id) {
		return membersNet
	}
	for _, c := range p.host.Network().ConnsToPeer(id) {
		if _, ok := peers.RelayOf(c.RemoteMultiaddr()); ok {
			continue
		}
		if n := peers.Subnet(c.RemoteMultiaddr(), 24, 48); n.IsValid() { // roughly what one organisation controls
			return n
		}
	}
	return netip.Prefix{}
}

func (p *records) add(key string, one provider) {
	if !mayProvide(key, one.info.ID) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expire(key, one.at)
	set := p.keys[key]
	switch i := slices.IndexFunc(set, func(o provider) bool { return o.info.ID == one.info.ID }); {
	case i >= 0:
		p.drop(key, i)
	case p.each[one.info.ID] >= keysPerProvider:
		return
	case one.net == membersNet:
	case count(set, one.net) >= providersPerNet:
		p.drop(key, oldest(set, one.net))
	case len(set)-count(set, membersNet) >= providersPerKey:
		p.drop(key, oldest(set, crowded(set)))
	case p.total >= maxProviders:
		p.expireAll(one.at)
		if p.total >= maxProviders && !p.makeRoom(one.net) {
			return // the existing records stay until they expire
		}
	}
	p.keys[key] = append(p.keys[key], one)
	p.each[one.info.ID]++
	p.nets[one.net]++
	p.total++
}

// makeRoom drops a record of the network with the most records, if that network has at least two records more than the
// network asks. It reports whether it dropped a record.
func (p *records) makeRoom(asks netip.Prefix) bool {
	most := asks
	for n, count := range p.nets {
		if count > p.nets[most] && n != membersNet {
			most = n
		}
	}
	if p.nets[most] <= p.nets[asks]+1 {
		return false
	}
	for key, set := range p.keys {
		if i := oldest(set, most); i >= 0 {
			p.drop(key, i)
			return true
		}
	}
	return false // unreachable: that network has records
}

func (p *records) drop(key string, i int) {
	set := p.keys[key]
	id, from := set[i].info.ID, set[i].net
	if p.each[id]--; p.each[id] == 0 {
		delete(p.each, id)
	}
	if p.nets[from]--; p.nets[from] == 0 {
		delete(p.nets, from)
	}
	p.total--
	if p.keys[key] = slices.Delete(set, i, i+1); len(p.keys[key]) == 0 {
		delete(p.keys, key)
	}
}

func (p *records) expire(key string, now time.Time) {
	for i := len(p.keys[key]) - 1; i >= 0; i-- {
		if now.Sub(p.keys[key][i].at) > providerValidity {
			p.drop(key, i)
		}
	}
}

// expireAll removes all expired records. It runs at most once a minute, so that a flood of records cannot force
// constant scans.
func (p *records) expireAll(now time.Time) {
	if now.Sub(p.swept) < time.Minute {
		return
	}
	p.swept = now
	for key := range p.keys {
		p.expire(key, now)
	}
}

func count(set []provider, n netip.Prefix) (c int) {
	for _, o := range set {
		if o.net == n {
			c++
		}
	}
	return c
}

func crowded(set []provider) (most netip.Prefix) {
	of := make(map[netip.Prefix]int)
	for _, o := range set {
		if of[o.net]++; of[o.net] > of[most] && o.net != membersNet {
			most = o.net
		}
	}
	return most
}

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
func (p *records) sample(key []byte) []peer.AddrInfo {
	p.mu.Lock()
	p.expire(string(key), time.Now())
	set := slices.Clone(p.keys[string(key)])
	p.mu.Unlock()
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
		if o.info.ID == p.host.ID() {
			o.info.Addrs = p.hints.filter(p.host.Addrs())
		}
		out = append(out, o.info)
	}
	return out
}

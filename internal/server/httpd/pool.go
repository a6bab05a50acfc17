package httpd

import (
	"slices"
	"sync"
	"time"
)

// A pool shares a resource among owners. Any owner may use all of the capacity while no other owner needs it. When the
// capacity is exceeded, the owner that holds the most loses its oldest claim.
type pool struct {
	capacity int

	mu     sync.Mutex
	claims []*claim       // oldest first
	owned  map[string]int // sum of the sizes of each owner's claims
	used   int            // sum of all sizes
}

// A claim is the part of a pool that one connection or one response occupies.
type claim struct {
	owner string
	size  int
	since time.Time
	evict func()
}

func newPool(capacity int) *pool { return &pool{capacity: capacity, owned: make(map[string]int)} }

// add records a claim, and evicts claims until the rest fits or only one is left. It may evict the new claim.
// Calling release more than once, or after the eviction, has no effect.
func (p *pool) add(owner string, size int, evict func()) (release func()) {
	c := &claim{owner: owner, size: size, since: time.Now(), evict: evict}

	var victims []*claim
	p.mu.Lock()
	p.claims = append(p.claims, c)
	p.owned[owner] += size
	p.used += size
	for p.used > p.capacity && len(p.claims) > 1 {
		// MaxFunc returns the first of equal elements, which is the oldest.
		victim := slices.MaxFunc(p.claims, func(a, b *claim) int { return p.owned[a.owner] - p.owned[b.owner] })
		p.remove(victim)
		victims = append(victims, victim)
	}
	p.mu.Unlock()

	// Evicting closes a connection, which releases its claim and so needs the lock.
	for _, victim := range victims {
		victim.evict()
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.remove(c)
	}
}

// remove forgets a claim, if the pool still has it. The caller holds the lock.
func (p *pool) remove(c *claim) {
	i := slices.Index(p.claims, c)
	if i < 0 {
		return
	}
	p.claims = slices.Delete(p.claims, i, i+1)
	p.used -= c.size
	p.owned[c.owner] -= c.size
	if p.owned[c.owner] == 0 {
		delete(p.owned, c.owner)
	}
}

// oldestIfFull returns the time of the oldest claim, and whether the pool is full.
func (p *pool) oldestIfFull() (time.Time, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.used < p.capacity {
		return time.Time{}, false
	}
	return p.claims[0].since, true
}

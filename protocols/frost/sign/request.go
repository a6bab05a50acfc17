package sign

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/protocols"
)

// request is a request that this member has approved, or prepared, and that is not finished.
type request struct {
	id       requestID
	approved bool // else it was only prepared: nothing is signed
	key      *key
	items    []Item
	targets  []target // by item
	sigs     [][]byte // by item, as lots are signed
	lots     []*lot
	left     int            // lots that are not signed
	sessions int            // opened by this member
	out      map[int]string // participants with whom it cannot be signed here, with the reason of Failed
	failed   bool           // Failed was said
}

// lot is up to maxLot items of a request. Each lot is signed by itself, with its own order of coordinators.
type lot struct {
	*request
	name   lotName
	end    int      // items name.first to end-1 of the request
	digest [32]byte // of these items, see digestItems
	over   bool

	// As signer, see signer.go.
	ranks  []int          // participants in their order as coordinators
	turn   int            // ranks[:turn] know that this member approves
	next   protocols.Time // when the next one is told
	led    bool           // one of them got nonces
	offers map[int]*offer // by coordinator

	// As coordinator, see coordinator.go.
	seats    []seat         // by participant
	received int            // nonces, of any of them
	live     []*session     // that may still complete
	hold     protocols.Time // until then only trusted members are asked to sign; 0: there was no need yet
	wake     protocols.Time // when advance has something to do

	checked map[int]bool // participants whose DONE is being verified, or was false
}

// size is the number of items.
func (l *lot) size() int { return l.end - l.name.first }

// Approve makes this member sign and coordinate a request from now on. The caller has validated the request and
// computed the items itself, and must not modify them afterwards. The first approval of a request counts, whatever was
// prepared before it. Approving a finished request emits [Signed] again. The caller must limit the number of approved
// requests. The members in without are known not to approve, and coordinate last.
func (m *Machine) Approve(now protocols.Time, id, keyID [32]byte, items []Item, without ...protocols.NodeID) protocols.Effects[Event] {
	return m.begin(now, id, keyID, items, preference{last: without}, true)
}

// ApproveWithCoordinator is Approve with a chosen first coordinator for all lots, which is then the first member to
// have the signatures. All members should name the same coordinator; otherwise signing is slower, but no less safe.
// If coordinator is empty or has no share of the key, the order is that of Approve.
func (m *Machine) ApproveWithCoordinator(
	now protocols.Time, id, keyID [32]byte, items []Item, coordinator protocols.NodeID,
) protocols.Effects[Event] {
	return m.begin(now, id, keyID, items, preference{first: coordinator}, true)
}

// A preference moves members to the front or the back of the order of coordinators.
type preference struct {
	first protocols.NodeID
	last  []protocols.NodeID
}

// rank is lower for a member that should coordinate earlier.
func (p preference) rank(member protocols.NodeID) int {
	switch {
	case member == p.first:
		return -1
	case slices.Contains(p.last, member):
		return 1
	}
	return 0
}

// Prepare is for a request that this member expects to approve soon. The members exchange nonces and a coordinator opens
// the first session, but this member signs nothing before Approve, and Cancel wipes its nonces. It reports no failure:
// Approve does.
func (m *Machine) Prepare(now protocols.Time, id, keyID [32]byte, items []Item, without ...protocols.NodeID) protocols.Effects[Event] {
	return m.begin(now, id, keyID, items, preference{last: without}, false)
}

func (m *Machine) begin(
	now protocols.Time, id, keyID [32]byte, items []Item, prefer preference, approved bool,
) effects {
	return m.input(now, func(fx *effects) {
		if r := m.requests[id]; r != nil && (r.approved || r.asks(m.keys[keyID], items)) {
			if approved && !r.approved {
				r.approved = true
				m.replay(fx, id) // it may have been asked to sign
				for _, l := range r.lots {
					m.mark(l) // it may have failed already
				}
			}
			return
		}
		m.drop(id) // other items were prepared: nothing of that may be signed
		r, failed := m.newRequest(id, keyID, items)
		switch {
		case !approved && (failed != "" || r.left == 0):
			return
		case failed != "":
			fx.Out = append(fx.Out, Failed{id, failed})
			return
		case r.left == 0:
			fx.Out = append(fx.Out, Signed{id, r.sigs})
			return
		}
		r.approved = approved
		m.requests[id] = r
		rank := func(place int) int { return prefer.rank(m.peers[r.key.members[place]].id) }
		for _, l := range r.lots {
			slices.SortStableFunc(l.ranks, func(a, b int) int { return rank(a) - rank(b) })
			if !l.over {
				m.open = append(m.open, l)
			}
		}
		m.replay(fx, id)
		for _, l := range r.lots {
			m.announce(fx, l)
		}
	})
}

func (m *Machine) newRequest(id, keyID [32]byte, items []Item) (r *request, failed string) {
	k := m.keys[keyID]
	if k == nil {
		return nil, ReasonUnknownKey
	}
	targets, err := k.bind(items)
	if err != nil || len(items) == 0 || len(items) > maxItems {
		return nil, ReasonInvalid
	}
	r = &request{id: id, key: k, items: items, targets: targets, sigs: make([][]byte, len(items)), out: make(map[int]string)}
	ranks := m.coordinators(id, k)
	for first := 0; first < len(items); first += maxLot {
		turn := len(r.lots) % len(ranks) // so that members share the work
		l := &lot{
			request: r, name: lotName{id, first}, end: min(first+maxLot, len(items)), next: m.now, wake: protocols.Never,
			ranks: slices.Concat(ranks[turn:], ranks[:turn]), offers: make(map[int]*offer),
			seats: make([]seat, k.N()), checked: make(map[int]bool),
		}
		l.digest = digestItems(m.cfg.Federation, id, k.group, items[first:l.end])
		r.lots = append(r.lots, l)
		r.left++
		if f := m.finished[l.name]; f != nil {
			if f.digest != l.digest {
				return nil, ReasonInconsistent
			}
			r.signed(l, f.sigs)
		}
	}
	return r, ""
}

// signed notes the signatures of a lot.
func (r *request) signed(l *lot, sigs [][]byte) {
	copy(r.sigs[l.name.first:l.end], sigs)
	l.over = true
	r.left--
}

// Cancel drops a request: this member no longer signs or coordinates it. What was signed is not undone.
func (m *Machine) Cancel(now protocols.Time, id [32]byte) protocols.Effects[Event] {
	return m.input(now, func(*effects) { m.drop(id) })
}

func (m *Machine) drop(id requestID) {
	if r := m.requests[id]; r != nil {
		for _, l := range r.lots {
			m.forget(l)
		}
		delete(m.requests, id)
	}
}

// asks reports whether a request is to sign these items with a key.
func (r *request) asks(k *key, items []Item) bool {
	return r.key == k && slices.EqualFunc(r.items, items, func(a, b Item) bool {
		return bytes.Equal(a.Message, b.Message) && slices.Equal(a.Tweaks, b.Tweaks) && slices.Equal(a.XOnly, b.XOnly)
	})
}

// forget ends a lot. Its secret nonces are wiped.
func (m *Machine) forget(l *lot) {
	l.over = true
	for _, o := range l.offers {
		wipe(o.secrets)
	}
	m.open = slices.DeleteFunc(m.open, func(o *lot) bool { return o == l })
}

// early is a message about a request that this member has not approved yet.
type early struct {
	request requestID
	raw     []byte
}

// maxEarly bounds the bytes of such messages, for each member. The oldest are dropped. That can cost time, and not the
// signature: of the members that approve, the first one hears the others after it has approved.
const maxEarly = 256 << 10

// size is what holding the message costs.
func (e *early) size() int { return len(e.raw) + 96 }

// keep stores a message until its request is approved.
func (m *Machine) keep(from int, msg *message) {
	p := m.peers[from]
	e := early{msg.lot.request, msg.encode()}
	p.early, p.earlySize = append(p.early, e), p.earlySize+e.size()
	if p.earlySize <= maxEarly {
		return
	}
	n := 0
	for ; p.earlySize > maxEarly/2; n++ { // half at once, since it moves the rest
		p.earlySize -= p.early[n].size()
	}
	p.early = slices.Delete(p.early, 0, n)
}

// replay handles what was kept about a request.
func (m *Machine) replay(fx *effects, id requestID) {
	for from, p := range m.peers {
		var due []early
		p.early = slices.DeleteFunc(p.early, func(e early) bool {
			if e.request == id {
				due = append(due, e)
				p.earlySize -= e.size()
			}
			return e.request == id
		})
		for _, e := range due {
			msg, _ := decode(e.raw) // it did before
			m.handle(fx, from, &msg)
		}
	}
}

// digestItems is what coordinator and signers of a lot compare. Items do not travel; each member uses its own. group names
// the key, as in a statement.
//
//	H[frostfed/v1/sign/items](federation | request | group | for each item: message 4+len | v 1 | v * (tweak 32, mode 1))
func digestItems(federation, request, group [32]byte, items []Item) [32]byte {
	list := codec.Write(func(c *codec.Codec) {
		for i := range items {
			codec.Bytes(c, 4, &items[i].Message)
			formTweaks(c, &items[i])
		}
	})
	return memberkey.Hash("frostfed/v1/sign/items", federation[:], request[:], group[:], list)
}

// coordinators returns the participants in the order in which they coordinate a request, which is that of a hash over
// request and member. No member can place itself first without choosing the request.
func (m *Machine) coordinators(id requestID, k *key) []int {
	hashes := make([][32]byte, k.N())
	order := make([]int, k.N())
	for place, member := range k.members {
		hashes[place] = memberkey.Hash("frostfed/v1/coord", id[:], []byte(m.cfg.Members[member]))
		order[place] = place
	}
	slices.SortFunc(order, func(a, b int) int { return bytes.Compare(hashes[a][:], hashes[b][:]) })
	return order
}

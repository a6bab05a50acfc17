package treasury

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

const (
	stateTag   = "frostfed/v1/log/state"
	settledTag = "frostfed/v1/log/settled"
	wordTag    = "frostfed/v1/log/word"
)

// link adds a settled debt to the hash over those before it.
func (v Settled) link(chain [32]byte) [32]byte {
	return memberkey.Hash(settledTag, chain[:], codec.Write(v.form))
}

func (v *Settled) form(c *codec.Codec) {
	c.Fixed(v.Debt[:], v.Payload[:], v.TxID[:])
	codec.Int(c, 4, &v.Height)
	codec.Int(c, 8, &v.Paid)
	v.Title.form(c)
}

// hash covers all that members must see alike. Settled debts and words count by their chained hash,
// so that an entry costs the same after ten thousand payouts.
func (s *State) hash() [32]byte {
	raw := codec.Append(make([]byte, 0, s.size+s.size/8), s.open)
	s.size = len(raw)
	return memberkey.Hash(stateTag, raw)
}

// Snapshot returns the State in canonical form, for members that are far behind.
func (s *State) Snapshot() []byte {
	return codec.Write(func(c *codec.Codec) { s.form(c, &s.words, &s.history) })
}

func (s *State) form(c *codec.Codec, words *[]membership.Word, history *[]Settled) {
	c.Const(1)
	c.Sized(4, func() { s.open(c) })
	codec.List(c, 4, words, func(w *membership.Word) {
		if codec.Int(c, 1, &w.Author); w.Author == 255 {
			w.Author = membership.All
		}
		c.Check(w.Author < s.rules.Members)
		c.Large(3, &w.Text)
	})
	codec.Items(c, history, func(v *Settled) { v.form(c) })
}

// open is the form of all but settled debts and words, of which it has the hashes.
func (s *State) open(c *codec.Codec) {
	c.Fixed(s.chain[:], s.speech[:])
	codec.Int(c, 1, &s.number)
	c.Check(s.number > 0 && int(s.number) < len(releases))
	codec.Int(c, 8, &s.position)
	codec.Int(c, 4, &s.clock)
	codec.Int(c, 8, &s.orders)
	for i := range s.counters {
		r, t := &s.reports[i], &s.taken[i]
		codec.Int(c, 8, &s.counters[i])
		c.Const(reportKind)
		r.form(c)
		c.Check(*r == Report{} || r.valid())
		codec.Int(c, 4, &t.since)
		codec.Int(c, 4, &t.count)
	}
	formMap(c, s.debts, protocols.SortedIDs(s.debts), func(id *DebtID, d *Debt) {
		d.form(c)
		*id = d.ID
	})
	live := s.live.all
	codec.List(c, 4, &live, func(x **Attempt) {
		a := codec.New(c, x)
		a.form(c)
		codec.Int(c, 4, &a.LockTime, &a.At)
		codec.Int(c, 8, &a.Order)
		c.Bool(&a.Signed)
		c.Fixed(a.Witnesses[:])
		c.Check(a.TxID != chainhash.Hash{})
	})
	if c.Reading() {
		s.live = arrange(live)
		c.Check(len(s.live.byID) == len(live) && slices.IsSortedFunc(live, func(a, b *Attempt) int { return cmp.Compare(a.Order, b.Order) }))
	}
	formMap(c, s.keys, protocols.SortedIDs(s.keys), func(id *KeyID, k *Addresses) {
		c.Fixed(id[:])
		codec.Int(c, 4, &k.Receive, &k.Watched, &k.Change)
		codec.Repeat(c, s.rules.Members, &k.Given, func(g *Given) { codec.Int(c, 4, &g.Total, &g.First, &g.Last) })
	})
	codec.Int(c, 4, &s.payday.count)
	codec.Int(c, 4, &s.payday.last)
	c.Bool(&s.payday.more)
	coins := slices.SortedFunc(maps.Keys(s.rewards), bitcoin.CompareOutPoints)
	formMap(c, s.rewards, coins, func(coin *wire.OutPoint, r *Reward) {
		bitcoin.FormOutPoint(c, &r.Coin)
		*coin = r.Coin
		codec.Int(c, 4, &r.Born)
		c.Fixed(r.Owners[:])
		table := func(id *PayloadID) { c.Fixed(id[:]) }
		codec.Repeat(c, s.rules.Members, &r.Tables, table)
		fixed := r.Fixed != nil
		if c.Bool(&fixed); fixed {
			codec.Repeat(c, s.rules.Members, &r.Fixed, table)
		}
	})
	if c.More(len(s.certificates) > 0) { // else there is nothing, as in a federation without a pool
		codec.List(c, 4, &s.certificates, func(x *pool.Certificate) { formCertificate(c, x) })
	}
}

// formMap is the values of a map after their number. keys has the order to write them, and form sets the key of what it reads.
func formMap[K comparable, V any](c *codec.Codec, m map[K]*V, keys []K, form func(*K, *V)) {
	codec.List(c, 4, &keys, func(key *K) {
		value := m[*key]
		if c.Reading() {
			value = new(V)
		}
		if form(key, value); c.Reading() {
			m[*key] = value
		}
	})
}

func (d *Debt) form(c *codec.Codec) {
	c.Fixed(d.ID[:])
	codec.Int(c, 1, &d.Kind)
	codec.Int(c, 4, &d.Born)
	c.Fixed(d.Chosen[:])
	codec.Int(c, 8, &d.Order)
	c.Fixed(d.Key[:])
	codec.Int(c, 8, &d.Wish)
	codec.Int(c, 1, &d.Stalls)
	codec.Int(c, 4, &d.Next)
	codec.Int(c, 1, &d.Backers)
	codec.List(c, 2, &d.Claims, func(x *Claim) { // each has a member that consents, or a live attempt
		c.Fixed(x.Payload[:])
		codec.Int(c, 1, &x.Author)
		codec.Int(c, 4, &x.Size)
		c.Fixed(x.Consents[:])
		n := len(d.Claims)
		c.Check(n < 2 || byPayload(d.Claims[n-2], x.Payload) < 0)
	})
	c.Check((d.Kind == Payout || d.Kind == Transaction || d.Kind == Payday) && d.Wish >= 0 && d.Wish <= bitcoin.MaxFeeRate &&
		len(d.Claims) > 0 && (!d.Due() || d.claim(d.Chosen) != nil))
}

// ErrSnapshot reports bytes that are no State of this federation.
var ErrSnapshot = errors.New("malformed snapshot of the log")

// Restore returns the State that wrote the snapshot, for the same Rules and log. It verifies that the
// parts fit together; whether the members decided it, the hash in their entry tells. Errors are
// ErrSnapshot and ErrRules.
func Restore(r Rules, log [32]byte, raw []byte) (*State, error) {
	s, err := New(r, log)
	if err != nil {
		return nil, err
	}
	var words []membership.Word
	var history []Settled
	if !codec.Read(raw, func(c *codec.Codec) { s.form(c, &words, &history) }) {
		return nil, ErrSnapshot
	}
	s.chain, s.speech = log, log
	for _, w := range words {
		s.hear(w)
	}
	for _, v := range history {
		s.enter(v)
	}
	s.sum = s.hash()
	if len(s.settled) != len(history) || !bytes.Equal(s.Snapshot(), raw) { // it has the hashes over words and settled debts
		return nil, ErrSnapshot
	}
	return s, nil
}

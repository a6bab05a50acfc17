package treasury

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols"
)

const (
	// maxAttempts bounds the attempts of one entry: each has to be built by every voter.
	maxAttempts = 32
	// maxFacts bounds its facts, and the attempts that it says are signed. The next entry has the others: one member can
	// have others sign thousands of transactions between two blocks.
	maxFacts = 256
)

// Propose returns the entry that a member would have decided next, or nil if there is nothing
// to decide. It folds its own entry as voters do, so it offers nothing that it would refuse.
// commands holds the newest command of each member. Without a block, anchor is zero.
func (s *State) Propose(anchor Block, v View, commands []*Command) []byte {
	e := &Entry{Parent: s.sum, Anchor: anchor}
	w := s.clone()
	w.position++
	w.clock = max(w.clock, anchor.Height)
	sight := &sight{View: v, s: w, anchor: anchor.Height}
	size := 0
	if anchor != (Block{}) {
		if change, ok := v.Change(); ok && len(change) > 0 && w.resolve(change, nil) == nil {
			e.Change, size = change, len(change)
		}
		w.proposeFacts(e, sight)
		size += 36*(len(e.Facts)+len(e.Ended)) + 32*len(e.Signed)
	}
	// Members take turns in being first, so that none is kept out by the commands of others.
	for i := range s.rules.Members {
		author := (int(s.position) + i) % s.rules.Members
		for _, c := range commands {
			if c.Author != author || c.Counter <= w.counters[author] {
				continue
			}
			if n := len(c.Encode()); size+n <= MaxEntry/2 && w.command(c, sight) == nil {
				e.Commands, size = append(e.Commands, c), size+n
			}
		}
	}
	if w.number > w.rules.Release {
		return nil // a member with a newer program makes this entry
	}
	w.expire()
	if anchor != (Block{}) && e.Change == nil {
		sight.keepers = nil
		plans := w.queue()
		if len(w.rewards) > 0 {
			plans = append(plans, w.nextPayday())
		}
		for _, d := range plans {
			a, err := sight.plan(d)
			if err != nil || len(e.Attempts) == maxAttempts || size+40*len(a.Inputs) > MaxEntry*3/4 {
				continue
			}
			if w.attempt(a, sight) == nil {
				e.Attempts, size = append(e.Attempts, a), size+200+40*len(a.Inputs)+20*len(a.Own)
			}
		}
	}
	if e.empty() {
		return nil
	}
	e.State = w.hash()
	return e.encode()
}

// proposeFacts states what the chain says for ever, and which attempts are signed if that
// matters: if it waits for long, or if another debt could spend its change.
func (s *State) proposeFacts(e *Entry, v *sight) {
	for _, a := range s.Live() {
		if len(e.Facts) == maxFacts || s.Attempt(a.TxID) == nil {
			continue // an earlier fact excluded it
		}
		if f := (Fact{a.TxID, v.confirmed(a)}); f.Height != 0 && v.depth(f.Height) >= Final && s.fact(f, v) == nil {
			e.Facts = append(e.Facts, f)
		}
	}
	for _, a := range s.Live() {
		if len(e.Facts) < maxFacts && s.Attempt(a.TxID) != nil && v.gone(a, Final) && s.fact(Fact{TxID: a.TxID}, v) == nil {
			e.Facts = append(e.Facts, Fact{TxID: a.TxID})
		}
	}
	for _, r := range s.Rewards() {
		if len(e.Ended) < maxAttempts && v.ended(r) && s.end(r.Coin, v) == nil {
			e.Ended = append(e.Ended, r.Coin)
		}
	}
	for _, a := range s.Live() {
		if a.Signed || v.confirmed(a) != 0 || s.clock < a.At+s.release().hold/2 && !s.waiting() {
			continue
		}
		// A voter that lacks the signatures fetches them, and needs the coins to check them.
		if len(e.Signed) < maxFacts && v.Complete(a.TxID) && !v.orphaned(a) {
			e.Signed = append(e.Signed, a.TxID)
		}
	}
	_ = s.shown(e.Signed, nil) // they are live, and not known to be signed
}

// waiting reports whether a debt is due that has no live attempt.
func (s *State) waiting() bool {
	for id, d := range s.debts {
		if d.Due() && len(s.Attempts(id)) == 0 {
			return true
		}
	}
	return false
}

// queue lists the debts that are due, those with the fewest stalled attempts first.
func (s *State) queue() []*Debt {
	due := slices.DeleteFunc(s.Debts(), func(d *Debt) bool { return !d.Due() })
	slices.SortStableFunc(due, func(a, b *Debt) int { return cmp.Compare(a.Stalls, b.Stalls) })
	return due
}

// Waits says why a due debt has no new attempt now, for people; nil if it would get one.
func (s *State) Waits(anchor Block, v View, id DebtID) error {
	d := s.debts[id]
	if d == nil || !d.Due() {
		return nil
	}
	_, err := (&sight{View: v, s: s, anchor: anchor.Height}).plan(d)
	return err
}

// Preview returns the transaction that would pay a payload next if all members consented to it
// now. It changes nothing.
func (s *State) Preview(anchor Block, v View, o Consent) (*bitcoin.Spend, error) {
	w := s.clone()
	w.clock = max(w.clock, anchor.Height)
	for member := range s.rules.Members {
		o.fold(w, member)
	}
	d := w.debts[o.Debt]
	if d == nil || d.Chosen != o.Payload {
		return nil, invalid("it was paid already")
	}
	a, err := (&sight{View: v, s: w, anchor: anchor.Height}).plan(d)
	if err != nil {
		return nil, err
	}
	return w.Rebuild(a, v)
}

// plan makes the next attempt for a debt.
func (v *sight) plan(d *Debt) (*Attempt, error) {
	before := v.s.Attempts(d.ID)
	if err := v.ready(d, before); err != nil {
		return nil, err
	}
	if d.Kind == Payday {
		if len(before) == 0 {
			return v.planPayday()
		}
		return v.replanPayday(d, before)
	}
	if d.Kind == Transaction {
		f, ok := v.Transaction(d.Chosen)
		if !ok {
			return nil, waits("transaction proposal %x is not here", d.Chosen[:8])
		}
		a := &Attempt{Debt: d.ID, Payload: d.Chosen, Key: f.Key, Inputs: Inputs(f.Tx()), LockTime: v.anchor}
		return a, v.complete(a, d, before)
	}
	why := ErrFunds // or the first other reason
	for _, key := range v.payers(d, before) {
		// Coins of blocks first: fewer payments then hang on each other.
		for _, unconfirmed := range []bool{false, true} {
			a, err := v.choose(d, before, key, unconfirmed)
			if err == nil {
				return a, nil
			}
			if errors.Is(why, ErrFunds) {
				why = err
			}
		}
	}
	return nil, why
}

// payers lists the keys from which a debt could be paid: that of earlier attempts, else the one
// that an operator wished for and then the others, the richest first.
func (v *sight) payers(d *Debt, before []*Attempt) []KeyID {
	if len(before) > 0 {
		return []KeyID{before[0].Key}
	}
	sums := make(map[KeyID]bitcoin.Sat)
	for _, c := range v.coins(d, true) {
		sums[c.Key] += c.Amount
	}
	return slices.SortedFunc(maps.Keys(sums), func(a, b KeyID) int {
		return cmp.Or(protocols.TrueFirst(a == d.Key, b == d.Key), cmp.Compare(sums[b], sums[a]), slices.Compare(a[:], b[:]))
	})
}

// coins lists what a new attempt may spend: first what attempts spend that nobody wants any
// longer, so that these die; then the most valuable.
func (v *sight) coins(d *Debt, unconfirmed bool) []Coin {
	var out []Coin
	for _, c := range v.Unspent() {
		if v.ripe(c) && !v.held(c.OutPoint, d.ID) {
			out = append(out, c)
		}
	}
	if unconfirmed {
		for _, a := range v.s.Live() {
			for _, o := range a.Own {
				op := wire.OutPoint{Hash: a.TxID, Index: o.Index}
				if _, ok := v.Coin(op); ok || o.Path == PoolPath {
					continue
				}
				if c, ok := v.spendable(op); ok && !v.held(op, d.ID) && !v.replaced(a) {
					out = append(out, c)
				}
			}
		}
	}
	unwanted := make(map[wire.OutPoint]bool)
	for _, a := range v.s.Live() {
		if other := v.s.debts[a.Debt]; other == nil || other.Chosen != a.Payload {
			for _, in := range a.Inputs {
				unwanted[in] = true
			}
		}
	}
	slices.SortFunc(out, func(a, b Coin) int {
		return cmp.Or(protocols.TrueFirst(unwanted[a.OutPoint], unwanted[b.OutPoint]), compareCoins(a, b))
	})
	return out
}

// replaced reports whether another attempt for the same debt took the place of a in the memory of nodes: the last signed one pays
// most.
func (v *sight) replaced(a *Attempt) bool {
	return slices.ContainsFunc(v.s.Attempts(a.Debt), func(b *Attempt) bool { return b.Signed && b.Order > a.Order && v.open(b) })
}

// choose picks coins of one key: first one that excludes each earlier attempt, and one that came with the
// transition if that is needed, then what is missing.
func (v *sight) choose(d *Debt, before []*Attempt, id KeyID, unconfirmed bool) (*Attempt, error) {
	key, ok := v.Key(id)
	if !ok {
		return nil, waits("key %x is not here", id[:8])
	}
	a := &Attempt{Debt: d.ID, Payload: d.Chosen, Key: id, Rate: v.rate(d, last(before)), Change: v.s.change(id, before), LockTime: v.anchor, Began: v.root()}
	if a.Rate == 0 {
		return nil, waits("a higher fee rate than %v is not allowed", v.s.MaxFeeRate())
	}
	free := slices.DeleteFunc(v.coins(d, unconfirmed), func(c Coin) bool { return c.Key != id })
	var coins []bitcoin.Coin
	add := func(c Coin) { a.Inputs, coins = append(a.Inputs, c.OutPoint), append(coins, c.Coin) }
	for _, old := range before {
		if v.s.Exclusive(a, old) {
			continue
		}
		i := slices.IndexFunc(free, func(c Coin) bool {
			return !slices.Contains(a.Inputs, c.OutPoint) && v.s.Exclusive(&Attempt{Inputs: []wire.OutPoint{c.OutPoint}}, old)
		})
		if i < 0 {
			return nil, waits("no free coin excludes transaction %v", old.TxID)
		}
		add(free[i])
	}
	if !v.bound(a) {
		i := slices.IndexFunc(free, func(c Coin) bool { return v.bound(&Attempt{Inputs: []wire.OutPoint{c.OutPoint}}) })
		if i < 0 {
			return nil, v.unbound()
		}
		add(free[i])
	}
	for _, c := range free {
		if len(coins) > 0 {
			p, err := v.payout(a, before, key, coins)
			if err != nil {
				return nil, err
			}
			if p.Funded() {
				break
			}
		}
		if !slices.Contains(a.Inputs, c.OutPoint) {
			add(c)
		}
	}
	if len(coins) == 0 {
		return nil, ErrFunds
	}
	for {
		try := *a
		err := v.complete(&try, d, before)
		if err == nil || try.TxID == (chainhash.Hash{}) { // it is good, or could not be built
			return &try, err
		}
		i := v.spare(&try, before, coins)
		if i < 0 {
			return &try, err
		}
		coins = slices.DeleteFunc(coins, func(c bitcoin.Coin) bool { return c.OutPoint == try.Inputs[i] })
		a.Inputs = slices.DeleteFunc(a.Inputs, func(o wire.OutPoint) bool { return o == try.Inputs[i] })
	}
}

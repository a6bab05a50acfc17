package treasury

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// attempt folds a new transaction. Which debt it pays and what it excludes follows from the
// State; the rest is compared with the chain.
func (s *State) attempt(a *Attempt, v *sight) error {
	d := s.debts[a.Debt]
	begins := false
	if next := s.nextPayday(); a.Debt == next.ID {
		d, begins = next, true
	}
	if d == nil || !d.Due() || a.Payload != d.Chosen {
		return invalid("an attempt for a debt that t members do not want to be paid")
	}
	if s.Attempt(a.TxID) != nil {
		return invalid("transaction %v is an attempt already", a.TxID)
	}
	if len(slices.Compact(slices.SortedFunc(slices.Values(a.Inputs), bitcoin.CompareOutPoints))) < len(a.Inputs) {
		return invalid("transaction %v spends a coin twice", a.TxID) // before a table of owners is added up for each input
	}
	before := s.Attempts(a.Debt)
	for _, old := range before {
		if !s.Exclusive(a, old) {
			return invalid("transaction %v and %v could both pay one debt", a.TxID, old.TxID)
		}
	}
	if v != nil {
		if err := v.ready(d, before); err != nil {
			return err
		}
		want := &Attempt{Debt: a.Debt, Payload: a.Payload, Key: a.Key, Inputs: a.Inputs, LockTime: a.LockTime}
		if d.Kind != Transaction { // one that was composed elsewhere has its own fee and change
			want.Rate = v.rate(d, last(before))
		}
		if d.Kind == Payout {
			want.Change = s.change(a.Key, before)
		}
		if a.Rate != want.Rate && a.Change == want.Change && len(before) > 0 && (a.Rate == s.rate(d, nil) || a.Rate == s.rate(d, last(before))) {
			return waits("it is not known alike yet whether transaction %v can still confirm", last(before).TxID)
		}
		if a.Rate != want.Rate || a.Change != want.Change || d.Kind != Transaction && a.Rate == 0 {
			return invalid("an attempt with another fee rate or change address than the log gives")
		}
		if err := v.complete(want, d, before); err != nil {
			return err
		}
		if !a.equal(want) {
			if d.Kind == Transaction && a.TxID == want.TxID {
				return waits("it is not known alike yet whom transaction %v pays", a.TxID)
			}
			if d.Kind == Payday && a.inherits() != want.inherits() {
				return waits("it is not known alike yet that the next epoch is final")
			}
			return invalid("transaction %v is not the one that its debt and inputs give", a.TxID)
		}
		v.keepers = nil
	}
	if begins {
		s.beginPayday(d, a)
	}
	d = s.edit(d)
	if old := last(before); old != nil && !old.Signed && d.Stalls < 8 {
		d.Stalls++
	}
	d.Next, d.Backers = s.clock+s.release().hold<<min(d.Stalls, 6), d.claim(d.Chosen).Consents.Len()
	if d.Kind == Payday {
		s.bearChange(a)
	} else {
		k := s.addresses(a.Key)
		k.Change = max(k.Change, a.Change+1)
	}
	s.orders++
	a.At, a.Order, a.Signed = s.clock, s.orders, false
	s.live = arrange(append(slices.Clip(s.live.all), a))
	return nil
}

func last(before []*Attempt) *Attempt {
	if len(before) == 0 {
		return nil
	}
	return before[len(before)-1]
}

func (a *Attempt) equal(b *Attempt) bool {
	return a.TxID == b.TxID && a.Title == b.Title && a.Left == b.Left && a.Began == b.Began && a.Fee == b.Fee && a.Paid == b.Paid && a.Weight == b.Weight && a.Rate == b.Rate && slices.Equal(a.Own, b.Own) && slices.Equal(a.Inputs, b.Inputs)
}

// change returns the index of the change address: attempts for one debt share it.
func (s *State) change(key KeyID, before []*Attempt) uint32 {
	if len(before) > 0 {
		return before[0].Change
	}
	return s.Addresses(key).Change
}

// ready reports whether it is time for another attempt: at once if what the last one spends is
// gone or fees have risen, else after some blocks. Signed ones are replaced to raise the fee, others
// because too few members signed, later each time. It need not be so late if more members consent
// than ever before; but while the last attempt keeps its coins they can sign that one.
func (v *sight) ready(d *Debt, before []*Attempt) error {
	if v.Ending() && !(d.Kind == Payday && v.Over()) && !(d.Kind == Transaction && v.moves(d.Chosen)) {
		return waits("the epoch ends, and the next one pays")
	}
	old := last(before)
	if old == nil {
		return nil
	}
	bump := v.s.release().bump
	if d.Kind == Payday {
		bump = paydayBump
	}
	if d.Kind == Transaction && old.Payload == d.Chosen {
		return waits("the transaction has its attempt")
	}
	if _, ok := v.Key(old.Key); !ok {
		return waits("transaction %v of the last epoch may still confirm", old.TxID)
	}
	for _, a := range before {
		if v.confirmed(a) != 0 {
			return waits("transaction %v is in block %d", a.TxID, v.confirmed(a))
		}
	}
	s := v.s
	switch {
	case !v.open(old), old.Payload != d.Chosen:
		return nil
	case old.Signed && v.parent(old):
		return waits("a child of transaction %v raises its fee", old.TxID)
	case s.wished(d) >= max(s.rate(d, old), 1):
		return nil // fees have risen since
	case old.Signed && s.clock < old.At+bump:
		return waits("transaction %v has time until block %d", old.TxID, old.At+bump)
	case !old.Signed && s.clock < d.Next && (s.clock < old.At+s.release().hold || d.claim(d.Chosen).Consents.Len() <= d.Backers):
		return waits("transaction %v can be signed until block %d", old.TxID, d.Next)
	}
	return nil
}

// rival reports whether nodes may have an earlier attempt, so that the next one has to pay more. They do not have one that can no
// longer confirm. Nor is one outbid for ever that nobody signed in its time, and whose list was corrected: nobody will sign it now,
// and to pay more may not be allowed. Should it be signed after all, it still excludes the next one.
func (v *sight) rival(old *Attempt) bool {
	return v.open(old) && (old.Signed || old.Payload == v.s.debts[old.Debt].Chosen || v.s.clock < old.At+v.s.release().hold)
}

// rate is the fee rate of the next attempt.
func (v *sight) rate(d *Debt, old *Attempt) bitcoin.SatPerKWU {
	if old != nil && !v.rival(old) {
		old = nil
	}
	return v.s.rate(d, old)
}

// parent reports whether a live signed attempt spends an output of a.
func (v *sight) parent(a *Attempt) bool {
	return slices.ContainsFunc(v.s.Live(), func(child *Attempt) bool { return child.Signed && child.spendsOf(a.TxID) })
}

// complete builds the transaction that an attempt names, and fills in what follows from it.
func (v *sight) complete(a *Attempt, d *Debt, before []*Attempt) error {
	key, ok := v.Key(a.Key)
	if !ok {
		return waits("key %x is not here", a.Key[:8])
	}
	moves := d.Kind == Transaction && v.moves(a.Payload)
	coins := make([]bitcoin.Coin, len(a.Inputs))
	for i, in := range a.Inputs {
		c, ok := v.spendable(in)
		if !ok || c.Key != a.Key || (c.Path == PoolPath) != (d.Kind == Payday) {
			return waits("input %v is not there, or spent, or too young, or of another key", in)
		}
		if v.held(in, a.Debt) && !(moves && v.Over()) {
			if d.Kind == Transaction {
				return waits("another payment holds input %v, and only its proposer can replace a transaction; or the next epoch is not final yet", in)
			}
			return invalid("another payment holds input %v", in)
		}
		coins[i] = c.Coin
	}
	if d.Kind == Transaction && !moves { // before it is built: a thousand may wait
		switch f, ok := v.Transaction(a.Payload); {
		case !ok:
		case v.s.proposed(a, d)+bitcoin.SignedWeight(f.Tx()) > bitcoin.MaxStandardWeight:
			return errHeavy
		case v.cheap(f, coins):
			return errCheap
		}
	}
	if d.Kind != Payday { // each coin of a pool is a debt of its own
		if !v.bound(a) {
			return v.unbound()
		}
		a.Began = v.root()
	}
	if d.Kind == Payday && len(before) == 0 {
		if err := v.readyForPayday(a); err != nil {
			return err
		}
	}
	spend, err := v.build(a, d, before, key, coins)
	if err != nil {
		return err
	}
	a.fill(spend)
	if d.Kind == Payday && slices.ContainsFunc(before, func(old *Attempt) bool { return v.open(old) && a.Fee < old.Fee+a.Rate.Increment().Fee(a.Weight) }) {
		return waits("at a higher fee rate fewer would be paid, and nodes would not take that for the last payday")
	}
	if moves || d.Kind == Payday && a.inherits() {
		a.Paid = 0
	}
	if debts, weight := v.family(a); debts > 0 && (debts >= maxFamily || weight+a.Weight > bitcoin.MaxStandardWeight) {
		return errFamily
	}
	if d.Kind == Payout {
		if a.Fee > a.Paid/feeShare {
			return errDear
		}
		if i := v.spare(a, before, coins); i >= 0 {
			return invalid("input %v is not needed", a.Inputs[i])
		}
	}
	return nil
}

// moves reports whether a transaction does nothing but move coins to the next epoch.
func (v *sight) moves(id PayloadID) bool {
	f, ok := v.Transaction(id)
	return ok && !slices.ContainsFunc(f.Tx().TxOut, func(o *wire.TxOut) bool { return !v.Later(o.PkScript) })
}

// cheap reports whether so little leaves with a transaction, its fee included, that no block may take it soon. One member can have such
// a transaction of all coins signed by rule. Nodes that have it take no payout of these coins that pays less in all, however high the
// fee rate is (BIP 125, rule 3).
func (v *sight) cheap(f *Foreign, coins []bitcoin.Coin) bool {
	var leaving bitcoin.Sat
	for _, c := range coins {
		leaving += c.Amount
	}
	for _, o := range f.Tx().TxOut {
		if _, ours := v.Own(f.Key, o.PkScript); ours {
			leaving -= bitcoin.Sat(o.Value)
		}
	}
	return 5*leaving < 4*v.s.FeeRate().Fee(bitcoin.SignedWeight(f.Tx())) // estimates in the log may be a quarter too high
}

var (
	errDear   = invalid("the fee would be more than half of what is paid")
	errFamily = invalid("too many unconfirmed transactions would depend on each other")
	errCheap  = waits("it pays next to nothing to others, at a fee rate with which no block may take it soon")
	errHeavy  = waits("the transactions that one member proposed would weigh more than %d together, with those of the last %d blocks", bitcoin.MaxStandardWeight, Final)
)

func (v *sight) unbound() error {
	_, final := v.Began()
	if final == NoHeight {
		return waits("the transition to this epoch is in no block")
	}
	return waits("until block %d payments have to spend a coin that came with the transition to this epoch, and none is free", final)
}

// ErrFunds says that the free coins do not suffice.
var ErrFunds = waits("the free coins do not suffice")

func (v *sight) build(a *Attempt, d *Debt, before []*Attempt, key bitcoin.Key, coins []bitcoin.Coin) (*bitcoin.Spend, error) {
	if d.Kind == Payday {
		return v.buildPayday(a, before, key, coins)
	}
	if d.Kind == Transaction {
		f, ok := v.Transaction(a.Payload)
		if !ok {
			return nil, waits("transaction proposal %x is not here", a.Payload[:8])
		}
		if f.Key != a.Key {
			return nil, invalid("the proposal names another key")
		}
		spend, err := f.Spend(key, coins, func(script []byte) (bitcoin.Path, bool) { return v.Own(a.Key, script) })
		if err != nil {
			return nil, invalid("%v", err)
		}
		return spend, nil
	}
	p, err := v.payout(a, before, key, coins)
	if err != nil {
		return nil, err
	}
	a.Title = Title{p.List.Reference, uint16(len(p.List.Payees))}
	spend, err := bitcoin.BuildPayout(p)
	var short *bitcoin.InsufficientError
	if errors.As(err, &short) {
		return nil, ErrFunds
	}
	if err != nil {
		return nil, invalid("%v", err)
	}
	return spend, nil
}

// Spend maps the transaction to coins of the key, which must be exactly what it spends.
func (f *Foreign) Spend(key bitcoin.Key, coins []bitcoin.Coin, own func([]byte) (bitcoin.Path, bool)) (*bitcoin.Spend, error) {
	packet, err := bitcoin.DecodePSBT(f.PSBT)
	if err != nil {
		return nil, err
	}
	return packet.Spend(key, Among(coins), own)
}

// Among finds coins by their outpoints.
func Among(coins []bitcoin.Coin) func(wire.OutPoint) (bitcoin.Coin, bool) {
	return func(o wire.OutPoint) (coin bitcoin.Coin, ok bool) {
		if i := slices.IndexFunc(coins, func(c bitcoin.Coin) bool { return c.OutPoint == o }); i >= 0 {
			return coins[i], true
		}
		return coin, false
	}
}

func (v *sight) payout(a *Attempt, before []*Attempt, key bitcoin.Key, coins []bitcoin.Coin) (bitcoin.Payout, error) {
	list, ok := v.Payout(a.Payload)
	if !ok {
		return bitcoin.Payout{}, waits("payout list %x is not here", a.Payload[:8])
	}
	p := bitcoin.Payout{Key: key, List: *list, Coins: coins, FeeRate: a.Rate, Ancestors: v.lacking(a), Change: a.Change, LockTime: a.LockTime}
	for _, old := range before {
		if v.rival(old) {
			p.Replaces = max(p.Replaces, old.Fee)
		}
	}
	return p, nil
}

// fill states what follows from the transaction.
func (a *Attempt) fill(spend *bitcoin.Spend) {
	a.TxID, a.Fee, a.Weight, a.Own = spend.TxID(), spend.Fee(), spend.Weight(), nil
	a.Paid = spend.Leaving() - a.Fee
	a.Inputs = Inputs(spend.Tx)
	for i, own := range spend.Own {
		if own != nil {
			a.Own = append(a.Own, Output{Index: uint32(i), Amount: bitcoin.Sat(spend.Tx.TxOut[i].Value), Path: own.Path})
		}
	}
}

// spare returns an input that is needed neither for the amount, nor to exclude an earlier
// attempt, nor to be bound to the transition, or -1.
func (v *sight) spare(a *Attempt, before []*Attempt, coins []bitcoin.Coin) int {
	if len(a.Inputs) == 1 {
		return -1
	}
	rest := a.returned()
	for _, coin := range coins {
		if coin.Amount > rest {
			continue
		}
		i := slices.Index(a.Inputs, coin.OutPoint)
		less := &Attempt{TxID: a.TxID, Began: a.Began, Inputs: slices.Delete(slices.Clone(a.Inputs), i, i+1)}
		if v.bound(less) && !slices.ContainsFunc(before, func(old *Attempt) bool { return !v.s.Exclusive(less, old) }) {
			return i
		}
	}
	return -1
}

// compareCoins puts the most valuable first.
func compareCoins(a, b Coin) int {
	return cmp.Or(cmp.Compare(b.Amount, a.Amount), cmp.Compare(a.Height, b.Height), bytes.Compare(a.OutPoint.Hash[:], b.OutPoint.Hash[:]), cmp.Compare(a.OutPoint.Index, b.OutPoint.Index))
}

// Rebuild returns the transaction of a live attempt, built from this member's own payload and
// chain. It refuses one that does not have the ID of the attempt, so whatever the log decided,
// a member signs nothing else than the debt that it consents to. Errors are ErrInvalid and
// ErrWaits.
func (s *State) Rebuild(a *Attempt, view View) (*bitcoin.Spend, error) {
	v := &sight{View: view, s: s}
	d := s.debts[a.Debt]
	key, ok := v.Key(a.Key)
	if d == nil || !ok {
		return nil, waits("the debt or its key is not here")
	}
	coins := make([]bitcoin.Coin, len(a.Inputs))
	for i, in := range a.Inputs {
		if coins[i], ok = v.worth(in); !ok {
			return nil, waits("input %v is not here", in)
		}
	}
	var spend *bitcoin.Spend
	var err error
	if d.Kind != Payout {
		copied := *a // build states what follows
		spend, err = v.build(&copied, d, []*Attempt{a}, key, coins)
	} else {
		list, ok := v.Payout(a.Payload)
		if !ok {
			return nil, waits("payout list %x is not here", a.Payload[:8])
		}
		p := bitcoin.Payout{Key: key, List: *list, Coins: coins, FeeRate: a.Rate, Change: a.Change, LockTime: a.LockTime}
		spend, err = p.WithChange(a.returned())
	}
	if errors.Is(err, ErrWaits) {
		return nil, err // this member was offline, and has yet to fetch what the log names
	}
	if err != nil {
		return nil, invalid("%v", err)
	}
	if spend.TxID() != a.TxID {
		return nil, invalid("the log decided transaction %v, and this member's own data give %v", a.TxID, spend.TxID())
	}
	return spend, nil
}

// worth returns a coin of the federation, spent or not, in a block or not yet.
func (v *sight) worth(o wire.OutPoint) (bitcoin.Coin, bool) {
	if c, ok := v.Coin(o); ok {
		return c.Coin, true
	}
	if parent := v.s.Attempt(o.Hash); parent != nil {
		return parent.Coin(o.Index)
	}
	return bitcoin.Coin{}, false
}

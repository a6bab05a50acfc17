package treasury

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

const (
	ownersTag = "frostfed/v1/pool/owners"
	paydayTag = "frostfed/v1/pool/payday"

	// settleAfter is for how many blocks members that see different tables wait for each other.
	settleAfter = 72
	// paydayBump is after how many blocks a payday is made again at a higher fee rate.
	paydayBump = 18
	// maxCoins is how many coins a payday spends at most. Strangers can make more, each of next to nothing:
	// they would leave no room for payees.
	maxCoins = 200
	// MaxOwners bounds a table of owners in bytes. It has room for 100,000 accounts with scripts of any type.
	MaxOwners = 5 << 20
	// maxTables bounds the tables of owners that one member names, see Room.
	maxTables = 12 << 20
	// maxOpen bounds the coins for which one member names them. The State has all members' words on each.
	maxOpen = 1000
	// full is the weight of a payday that had no room for all.
	full = bitcoin.MaxStandardWeight * 95 / 100
)

// Reward is a coin of the pool: what a coinbase paid to the federation for miners, or the change of a payday.
// Its owners are decided once and never change, see package pool.
type Reward struct {
	Coin wire.OutPoint
	Born bitcoin.Height // clock when the log first heard of it
	// Tables are who owns it as each member computed, by index; zero: it has not said.
	Tables []PayloadID
	// Fixed are the Tables of which members that disagree take the median; nil until then.
	Fixed  []PayloadID
	Owners PayloadID // what t members computed alike; zero: not yet
}

// LeastReward is the smallest coin of the pool. Coinbases can make others, which nobody could pay on: they are left
// alone, and have no owners.
var LeastReward = bitcoin.P2TR.Dust()

// PoolPath is the address of a key to which pools pay.
var PoolPath = bitcoin.Path{Branch: bitcoin.Pool}

// OwnersID names a table of owners.
func OwnersID(t pool.Table) PayloadID { return PartsID(PartIDs(t)) }

// A table of owners can have more bytes than a message. So members send it in parts of at most MaxPayload bytes, which
// are tables too. Each part has a name, and these name the table.

// PartIDs returns the names of the parts of a table, one after the other. There are at most MaxParts.
func PartIDs(t pool.Table) (ids []byte) {
	for _, part := range t.Parts(MaxPayload) {
		id := PartID(part.Encode())
		ids = append(ids, id[:]...)
	}
	return ids
}

// MaxParts bounds the parts of a table: each lacks less than an account to MaxPayload.
const MaxParts = MaxOwners/MaxPayload + 1

// PartID names a part of a table by its encoding.
func PartID(raw []byte) PayloadID { return PayloadID(memberkey.Hash(ownersTag, raw)) }

// PartsID names the table that has these parts.
func PartsID(ids []byte) PayloadID {
	if len(ids) == len(PayloadID{}) {
		return PayloadID(ids)
	}
	return PartID(append([]byte{2}, ids...)) // the encoding of a table begins with 1
}

// Rewards lists the coins of the pool in order of outpoints. Treat them as read-only.
func (s *State) Rewards() []*Reward {
	return slices.SortedFunc(maps.Values(s.rewards), func(a, b *Reward) int { return bitcoin.CompareOutPoints(a.Coin, b.Coin) })
}

// Reward returns a coin of the pool, or nil.
func (s *State) Reward(o wire.OutPoint) *Reward { return s.rewards[o] }

// Credit says who owns a coin of the pool, as its author computed from the block and its own pool node. Without Owners
// it says that its author waits no longer for members that see other tables: then these are Fixed.
type Credit struct {
	Coin   wire.OutPoint
	Owners PayloadID
	Size   uint32 // of the table in bytes
}

func (o *Credit) form(c *codec.Codec) {
	bitcoin.FormOutPoint(c, &o.Coin)
	c.Fixed(o.Owners[:])
	codec.Int(c, 4, &o.Size)
	c.Check(o.Size <= MaxOwners)
}

// judgeCredit compares what a member says of a coin with the chain and the table.
func (s *State) judgeCredit(o Credit, v *sight) error {
	if o.Owners == (PayloadID{}) || !s.Open(o.Coin) {
		return nil
	}
	c, ok := v.Coin(o.Coin)
	if !ok || c.Path != PoolPath {
		return waits("coin %v is not here, or none of the pool", o.Coin)
	}
	owners, ok := v.Owners(o.Owners)
	if !ok {
		return waits("the table of owners %x is not here", o.Owners[:8])
	}
	if c.SpentAt != 0 { // it was paid out, and the log forgot it
		return waits("coin %v is spent", o.Coin)
	}
	if c.Amount < LeastReward || owners.Sum() != c.Amount || int(o.Size) != owners.Size() {
		return invalid("coin %v is too small for owners, or their table does not add up to it", o.Coin)
	}
	return nil
}

// Open reports whether the owners of a coin are not decided yet.
func (s *State) Open(o wire.OutPoint) bool {
	r := s.rewards[o]
	return r == nil || r.Owners == PayloadID{}
}

// Room reports whether a member may say something, though all others have to keep what it names. Payloads that no debt names
// yet have at most maxBytes together. Tables of owners for open coins have at most maxTables bytes, less those to spare, and are
// for at most maxOpen coins: strangers can make any number. A member may always name a table that another one named for the coin
// before. So members that agree never wait for room.
func (s *State) Room(author int, ops []Op, v View, spare int) bool {
	sizes, more, payloads := make(map[wire.OutPoint]int), false, 0
	for _, op := range ops {
		if o, ok := op.(Consent); ok {
			if d := s.debts[o.Debt]; d == nil || d.claim(o.Payload) == nil {
				payloads += int(o.Size)
			}
		}
		if o, ok := op.(Credit); ok && o.Owners != (PayloadID{}) && s.Open(o.Coin) {
			r := s.rewards[o.Coin]
			sizes[o.Coin] += int(o.Size)
			more = more || r == nil || !slices.Contains(r.Tables, o.Owners)
		}
	}
	if !more || payloads > maxBytes {
		return payloads <= maxBytes
	}
	size, open := spare, len(sizes)
	for _, r := range s.Rewards() {
		if _, changes := sizes[r.Coin]; changes || !s.Open(r.Coin) || r.Tables[author] == (PayloadID{}) {
			continue
		}
		owners, ok := v.Owners(r.Tables[author])
		if !ok {
			return false
		}
		size += owners.Size()
		open++
	}
	for _, n := range sizes {
		size += n
	}
	return size <= maxTables && open <= maxOpen
}

func (o Credit) fold(s *State, author int) bool {
	r := s.rewards[o.Coin]
	if o.Owners == (PayloadID{}) {
		return r != nil && s.fix(r)
	}
	if r != nil && (r.Owners != PayloadID{} || r.Tables[author] == o.Owners) {
		return false
	}
	said := Reward{Coin: o.Coin, Born: s.clock, Tables: make([]PayloadID, s.rules.Members)}
	if r != nil {
		said = *r
		said.Tables = slices.Clone(r.Tables)
	}
	said.Tables[author] = o.Owners
	if protocols.Count(said.Tables, func(id PayloadID) bool { return id == o.Owners }) >= s.rules.Threshold {
		said.Owners, said.Fixed = o.Owners, nil
	}
	s.rewards[o.Coin] = &said
	return true
}

// SettlesAt returns the height from which members that see different tables wait no longer for each other.
func (r *Reward) SettlesAt() bitcoin.Height { return r.Born + settleAfter }

// Settles reports whether members that see different tables of a coin have waited long enough at a height.
func (s *State) Settles(r *Reward, height bitcoin.Height) bool {
	return r.Owners == (PayloadID{}) && r.Fixed == nil && height >= r.SettlesAt() &&
		protocols.Count(r.Tables, func(id PayloadID) bool { return id != PayloadID{} }) > 2*protocols.MaxFaulty(s.rules.Members)
}

// fix closes the list of tables of which a median may be taken, so that all take the same one.
func (s *State) fix(r *Reward) bool {
	if !s.Settles(r, s.clock) {
		return false
	}
	fixed := *r
	fixed.Fixed = r.Tables
	s.rewards[r.Coin] = &fixed
	return true
}

// A payday is a debt that no member asks for: all consent to it by rule. It begins with its first attempt,
// once a day if anybody is worth the fee, and with the next block if not all had room.

// NextPayday returns the clock from which another payday may begin.
func (s *State) NextPayday() bitcoin.Height {
	if s.paydayDue() {
		return s.clock
	}
	return (s.payday.last/day + 1) * day
}

func (s *State) paydayDue() bool { return s.clock/day > s.payday.last/day || s.payday.more }

// nextPayday returns the debt that a new payday would be.
func (s *State) nextPayday() *Debt {
	id := DebtID(memberkey.Hash(paydayTag, s.log[:], binary.BigEndian.AppendUint32(nil, s.payday.count)))
	all := Claim{Payload: PayloadID(id)}
	for i := range s.rules.Members {
		all.Consents.Add(i)
	}
	return &Debt{ID: id, Kind: Payday, Born: s.clock, Claims: []Claim{all}, Chosen: all.Payload}
}

// paydays is when the last one was, and how many there were.
type paydays struct {
	count uint32
	last  bitcoin.Height // clock when the last one began
	more  bool           // it had no room for all, or could not confirm
}

// beginPayday notes a payday with its first attempt.
func (s *State) beginPayday(d *Debt, a *Attempt) {
	s.orders++
	d.Order = s.orders
	s.debts[d.ID] = d
	s.payday = paydays{s.payday.count + 1, s.clock, a.Weight >= full || len(a.Inputs) == maxCoins}
}

// bearChange notes the coin of those who wait for another payday.
func (s *State) bearChange(a *Attempt) {
	for _, own := range a.Own {
		if own.Path == PoolPath {
			coin := wire.OutPoint{Hash: a.TxID, Index: own.Index}
			s.rewards[coin] = &Reward{Coin: coin, Born: s.clock, Tables: make([]PayloadID, s.rules.Members), Owners: a.Left}
		}
	}
}

// planPayday makes the first attempt of the next payday.
func (v *sight) planPayday() (*Attempt, error) {
	d := v.s.nextPayday()
	keys := make(map[KeyID]bool)
	for _, c := range v.payable() {
		keys[c.Key] = true
	}
	why := ErrFunds
	sorted := protocols.SortedIDs(keys)
	for i := range sorted {
		key := sorted[(int(v.s.payday.count)+i)%len(sorted)] // they take turns
		a := &Attempt{Debt: d.ID, Payload: d.Chosen, Key: key, Inputs: v.paydayCoins(key), Rate: v.rate(d, nil), LockTime: v.anchor}
		if why = v.complete(a, d, nil); why == nil {
			return a, nil
		}
	}
	return nil, why
}

// replanPayday makes another attempt of a payday: the same coins at a higher rate.
func (v *sight) replanPayday(d *Debt, before []*Attempt) (*Attempt, error) {
	old := last(before)
	a := &Attempt{Debt: d.ID, Payload: d.Chosen, Key: old.Key, Inputs: old.Inputs, Rate: v.rate(d, old), LockTime: v.anchor}
	if a.Rate == 0 {
		return nil, waits("a higher fee rate than %v is not allowed", v.s.MaxFeeRate())
	}
	return a, v.complete(a, d, before)
}

// payable lists the coins that a payday may spend: they have owners, and are deep enough.
func (v *sight) payable() (coins []Coin) {
	for _, r := range v.s.Rewards() {
		c, ok := v.Coin(r.Coin)
		deep := bitcoin.Height(1)
		if c.Coinbase {
			deep = membership.CoinbaseMaturity
		}
		if ok && r.Owners != (PayloadID{}) && c.SpentAt == 0 && v.depth(c.Height) >= deep {
			coins = append(coins, c)
		}
	}
	return coins
}

// paydayCoins lists what a payday spends: all coins of a key that are deep enough, or the largest if there are more than maxCoins.
func (v *sight) paydayCoins(key KeyID) (out []wire.OutPoint) {
	coins := slices.DeleteFunc(v.payable(), func(c Coin) bool { return c.Key != key })
	slices.SortStableFunc(coins, func(a, b Coin) int { return cmp.Compare(b.Amount, a.Amount) })
	for _, c := range coins[:min(len(coins), maxCoins)] {
		out = append(out, c.OutPoint)
	}
	slices.SortFunc(out, bitcoin.CompareOutPoints)
	return out
}

// readyForPayday reports whether a payday may begin: one after the other, so that none spends change that may
// never exist.
func (v *sight) readyForPayday(a *Attempt) error {
	if !v.s.paydayDue() && !v.Over() {
		return waits("the next payday is at block %d", v.s.NextPayday())
	}
	for _, other := range v.s.Live() {
		if d := v.s.debts[other.Debt]; d != nil && d.Kind == Payday && !slices.ContainsFunc(v.s.Attempts(d.ID), func(x *Attempt) bool { return v.confirmed(x) != 0 }) {
			return waits("the last payday is not in a block yet")
		}
	}
	if !slices.Equal(v.paydayCoins(a.Key), a.Inputs) {
		return waits("a payday spends all coins of the pool that are ripe")
	}
	return nil
}

// tables returns who owns each coin that a payday spends.
func (s *State) tables(a *Attempt, v View) ([]pool.Table, error) {
	tables := make([]pool.Table, len(a.Inputs))
	for i, in := range a.Inputs {
		r := s.rewards[in]
		if r == nil || r.Owners == (PayloadID{}) {
			return nil, invalid("coin %v is not the pool's, or nobody knows its owners", in)
		}
		owners, ok := v.Owners(r.Owners)
		if !ok {
			return nil, waits("the table of owners %x is not here", r.Owners[:8])
		}
		tables[i] = owners
	}
	return tables, nil
}

// buildPayday makes the transaction of a payday from the tables of the coins that it spends.
func (v *sight) buildPayday(a *Attempt, before []*Attempt, key bitcoin.Key, coins []bitcoin.Coin) (*bitcoin.Spend, error) {
	tables, err := v.s.tables(a, v)
	if err != nil {
		return nil, err
	}
	inherits := v.Over()
	if old := last(before); old != nil {
		inherits = old.inherits()
	}
	if inherits {
		return v.bequeath(a, key, coins, pool.Join(tables...))
	}
	p := pool.Payday(tables, a.Rate, a.LockTime)
	if len(p.Paid) == 0 {
		return nil, waits("at %v nobody's part of the pool is worth its fee", a.Rate)
	}
	a.Left, p.Left = PayloadID{}, p.Left.Fit(MaxOwners)
	if len(p.Left) > 0 {
		a.Left = OwnersID(p.Left)
	}
	a.Title = Title{Payees: uint16(len(p.Paid))}
	return payOwners(key, coins, p, bitcoin.Sequence, a.LockTime)
}

// Left returns the table of those who wait after a payday, which is live.
func (s *State) Left(a *Attempt, view View) (pool.Table, bool) {
	tables, err := s.tables(a, view)
	if err != nil {
		return nil, false
	}
	left := pool.Payday(tables, a.Rate, a.LockTime).Left
	if a.inherits() {
		left = inheritance(pool.Join(tables...), a.Fee)
	}
	left = left.Fit(MaxOwners)
	return left, OwnersID(left) == a.Left
}

// When an epoch is over, its last paydays pay nobody. They move the coins of the pool to the key of the next
// epoch, and name the owners there: so its members know them, whoever they are.

// inherits reports whether a payday pays nobody but the next epoch.
func (a *Attempt) inherits() bool { return a.Title.Payees == 0 }

// Moved returns the coin of the next epoch that an attempt makes, if that is all it does. Left owns it.
func (a *Attempt) Moved() (coin wire.OutPoint, ok bool) {
	return wire.OutPoint{Hash: a.TxID}, a.Left != PayloadID{} && a.inherits()
}

// inheritance is who owns coins after they were moved: the fee is shared as they are.
func inheritance(owners pool.Table, fee bitcoin.Sat) pool.Table {
	return owners.Scale(owners.Sum() - fee).Fit(MaxOwners)
}

func (v *sight) bequeath(a *Attempt, key bitcoin.Key, coins []bitcoin.Coin, owners pool.Table) (*bitcoin.Spend, error) {
	heir, ok := v.Heir()
	if !ok {
		return nil, waits("the pool's next address is not here")
	}
	tx := txSpending(coins, bitcoin.Sequence, a.LockTime)
	tx.AddTxOut(wire.NewTxOut(0, heir))
	tx.AddTxOut(wire.NewTxOut(0, nameOwners(PayloadID{})))
	fee := a.Rate.Fee(bitcoin.SignedWeight(tx))
	if owners.Sum() < fee+bitcoin.P2TR.Dust() {
		return nil, waits("at %v the pool's coins are not worth their fee", a.Rate)
	}
	left := inheritance(owners, fee)
	a.Left, a.Title = OwnersID(left), Title{}
	tx.TxOut[0].Value, tx.TxOut[1].PkScript = int64(left.Sum()), nameOwners(a.Left)
	return bitcoin.NewSpend(key, tx, Among(coins), func([]byte) (bitcoin.Path, bool) { return bitcoin.Path{}, false })
}

// nameOwners is the script of an output that says who owns the one before it: it returns the name of a table.
func nameOwners(id PayloadID) []byte {
	return append([]byte{txscript.OP_RETURN, txscript.OP_DATA_32}, id[:]...)
}

// NamedOwners returns who owns the first output of a transaction, if its only other output names them. A payer of the
// pool may say for whom.
func NamedOwners(tx *wire.MsgTx) (id PayloadID, ok bool) {
	if len(tx.TxOut) != 2 || len(tx.TxOut[1].PkScript) != 34 {
		return id, false
	}
	copy(id[:], tx.TxOut[1].PkScript[2:])
	return id, bytes.Equal(tx.TxOut[1].PkScript, nameOwners(id))
}

// Bequest is a transaction of a last will.
type Bequest struct {
	*bitcoin.Spend
	// Left is who owns the last output, which goes back to the pool; nil if none does.
	Left pool.Table
}

// Will returns the last will of a coin of the pool: a transaction that pays its owners and that nodes accept so
// many blocks after the one that holds the coin.
//
// If it has no room for all, it splits the coin among the transactions that follow it. These nodes accept once a
// block holds the first.
func Will(key bitcoin.Key, coin bitcoin.Coin, owners pool.Table, r pool.Rung) ([]Bequest, error) {
	coins, parts := []bitcoin.Coin{coin}, pool.Split(owners, r.Rate)
	if len(parts) < 2 {
		p := pool.Will(owners, r.Rate)
		all, err := payOwners(key, coins, p, uint32(r.Lock), 0)
		return []Bequest{{all, p.Left}}, err
	}
	hub, err := key.Derive(PoolPath)
	if err != nil {
		return nil, err
	}
	tx := txSpending(coins, uint32(r.Lock), 0)
	for _, part := range parts {
		tx.AddTxOut(wire.NewTxOut(int64(part.Sum()), hub.Script))
	}
	paid := pool.Table(slices.Concat(parts...)) // in order of scripts, as they are
	left := slices.DeleteFunc(slices.Clone(owners), func(a pool.Account) bool { return paid.Find(a.Script).Amount > 0 })
	if rest := left.Sum(); rest >= bitcoin.P2TR.Dust() {
		tx.AddTxOut(wire.NewTxOut(int64(rest), hub.Script))
	} else {
		left = nil
	}
	fee := r.Rate.Fee(bitcoin.SignedWeight(tx))
	for i := range parts {
		tx.TxOut[i].Value -= int64(fee)/int64(len(parts)) + 1
	}
	own := func(script []byte) (bitcoin.Path, bool) { return PoolPath, bytes.Equal(script, hub.Script) }
	first, err := bitcoin.NewSpend(key, tx, Among(coins), own)
	if err != nil {
		return nil, err
	}
	out := []Bequest{{first, left}}
	txid := first.TxID()
	for i, part := range parts {
		c := bitcoin.Coin{OutPoint: wire.OutPoint{Hash: txid, Index: uint32(i)}, Amount: bitcoin.Sat(tx.TxOut[i].Value), Path: PoolPath}
		p := pool.Will(part.Scale(c.Amount), r.Rate)
		next, err := payOwners(key, []bitcoin.Coin{c}, p, bitcoin.Sequence, 0)
		if err != nil {
			return nil, err
		}
		out = append(out, Bequest{next, p.Left})
	}
	return out, nil
}

// txSpending returns a transaction that spends coins and has no outputs yet.
func txSpending(coins []bitcoin.Coin, sequence uint32, lock bitcoin.Height) *wire.MsgTx {
	tx := wire.NewMsgTx(bitcoin.TxVersion)
	tx.LockTime = uint32(lock)
	for _, c := range coins {
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: c.OutPoint, Sequence: sequence})
	}
	return tx
}

// payOwners makes a transaction with one output for each that is paid, in order of scripts, and one for those who wait.
func payOwners(key bitcoin.Key, coins []bitcoin.Coin, p pool.Payment, sequence uint32, lock bitcoin.Height) (*bitcoin.Spend, error) {
	hub, err := key.Derive(PoolPath)
	if err != nil {
		return nil, err
	}
	tx := txSpending(coins, sequence, lock)
	for _, a := range p.Paid {
		tx.AddTxOut(wire.NewTxOut(int64(a.Amount), []byte(a.Script)))
	}
	if len(p.Left) > 0 {
		tx.AddTxOut(wire.NewTxOut(int64(p.Left.Sum()), hub.Script))
	}
	spend, err := bitcoin.NewSpend(key, tx, Among(coins), func(script []byte) (bitcoin.Path, bool) { return PoolPath, bytes.Equal(script, hub.Script) })
	if err == nil {
		clear(spend.Own[:len(p.Paid)]) // a miner may have named the address of a later epoch: that is no change
	}
	return spend, err
}

// ended reports whether a coin of the pool is gone for ever: a last will spent it, or its block left the chain.
func (v *sight) ended(r *Reward) bool {
	c, ok := v.Coin(r.Coin)
	if !ok {
		return v.s.Attempt(r.Coin.Hash) == nil && v.anchor >= r.Born+Final
	}
	return c.SpentAt != 0 && v.s.Attempt(c.SpentBy) == nil && v.depth(c.SpentAt) >= Final
}

// end folds that a coin of the pool is gone.
func (s *State) end(o wire.OutPoint, v *sight) error {
	r := s.rewards[o]
	if r == nil {
		return invalid("coin %v is none of the pool", o)
	}
	if v != nil && !v.ended(r) {
		return waits("coin %v of the pool may still be there", o)
	}
	delete(s.rewards, o)
	return nil
}

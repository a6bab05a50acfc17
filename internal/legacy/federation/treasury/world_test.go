//go:build legacy

package treasury

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

var testLog = [32]byte{7}

// world is a chain with real transactions, and members whose commands need no signature.
type world struct {
	t     testing.TB
	rand  *rand.Rand
	rules Rules
	key   bitcoin.Key
	state *State

	blocks  []testBlock // block i has height i+1
	txs     map[chainhash.Hash]*wire.MsgTx
	payouts map[PayloadID]*bitcoin.PayoutList
	foreign map[PayloadID]*Foreign
	owners  map[PayloadID]pool.Table
	rewards map[chainhash.Hash]bool // coinbases that pay the pool
	signed  map[chainhash.Hash]bool
	deposit int
	unaware int      // so many members never read the blocks that were undone
	next    []uint64 // counters of members
	said    map[int]*Command
	past    []*State // before the last entry, and as members that checked one saw it
	scripts map[string]bitcoin.Path
	change  []byte         // of the membership, that is due
	ending  bool           // the next epoch is decided
	since   bitcoin.Height // of the epoch: older coins belong to the key of the last one
	hub     [32]byte       // output key of the pool's address that certificates may name
	// formerHub is the same of the epoch before, which members know unless they joined.
	formerHub [32]byte
	joined    bool
	began     chainhash.Hash // transition to this epoch
	final     bitcoin.Height // when it is
}

type testBlock struct {
	hash chainhash.Hash
	txs  []chainhash.Hash
}

var (
	testKeyID = KeyID{1}
	lastKeyID = KeyID{2}
)

func newWorld(t testing.TB, n, threshold int, seed uint64) *world {
	t.Helper()
	keys, err := memberkey.Derive(bytes.Repeat([]byte{5}, memberkey.SeedSize), 0)
	if err != nil {
		t.Fatal(err)
	}
	public := keys.Host.Public()
	key, err := new(bitcoin.Cache).NewKey(bitcoin.Regtest, public, [32]byte{1})
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 1)), rules: Rules{Members: n, Threshold: threshold}, key: key,
		txs: make(map[chainhash.Hash]*wire.MsgTx), payouts: make(map[PayloadID]*bitcoin.PayoutList), foreign: make(map[PayloadID]*Foreign), owners: make(map[PayloadID]pool.Table), rewards: make(map[chainhash.Hash]bool),
		signed: make(map[chainhash.Hash]bool), next: make([]uint64, n), said: make(map[int]*Command)}
	if w.state, err = New(w.rules, testLog); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, s := range w.past {
			if s.hash() != s.sum {
				t.Fatalf("a later entry changed the State at %d", s.position)
			}
		}
	})
	return w
}

func (w *world) tip() bitcoin.Height { return bitcoin.Height(len(w.blocks)) }

func (w *world) anchor() Block {
	if len(w.blocks) == 0 {
		return Block{}
	}
	return Block{w.tip(), w.blocks[len(w.blocks)-1].hash}
}

func (w *world) script(branch bitcoin.Branch, index uint32) []byte {
	d, err := w.key.Derive(bitcoin.Path{Branch: branch, Index: index})
	if err != nil {
		w.t.Fatal(err)
	}
	return d.Script
}

// pay makes a transaction of a stranger to the federation.
func (w *world) pay(amount bitcoin.Sat) chainhash.Hash {
	w.deposit++
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: chainhash.Hash{0xff, byte(w.deposit), byte(w.deposit >> 8)}}})
	tx.AddTxOut(wire.NewTxOut(int64(amount), w.script(bitcoin.Receive, 0)))
	w.txs[tx.TxHash()] = tx
	return tx.TxHash()
}

// mine adds a block with those of the transactions that can be in it, in order.
func (w *world) mine(txids ...chainhash.Hash) {
	b := testBlock{hash: chainhash.Hash(memberkey.Hash("block", fmt.Append(nil, len(w.blocks), w.rand.Uint64())))}
	w.blocks = append(w.blocks, b)
	last := &w.blocks[len(w.blocks)-1]
	for grown := true; grown; { // children follow their parents
		grown = false
		for _, id := range txids {
			if w.fits(id) {
				last.txs, grown = append(last.txs, id), true
			}
		}
	}
}

func (w *world) undo() { w.blocks = w.blocks[:len(w.blocks)-1] }

// fits reports whether a transaction is not in the chain, and all that it spends is there.
func (w *world) fits(id chainhash.Hash) bool {
	spent := w.spent()
	if w.height(id) != 0 {
		return false
	}
	for _, in := range w.txs[id].TxIn {
		if _, known := w.txs[in.PreviousOutPoint.Hash]; known && w.height(in.PreviousOutPoint.Hash) == 0 {
			return false
		}
		if _, ok := spent[in.PreviousOutPoint]; ok {
			return false
		}
	}
	return true
}

func (w *world) height(id chainhash.Hash) bitcoin.Height {
	for i, b := range w.blocks {
		if slices.Contains(b.txs, id) {
			return bitcoin.Height(i + 1)
		}
	}
	return 0
}

type spending struct {
	by chainhash.Hash
	at bitcoin.Height
}

func (w *world) spent() map[wire.OutPoint]spending {
	out := make(map[wire.OutPoint]spending)
	for i, b := range w.blocks {
		for _, id := range b.txs {
			for _, in := range w.txs[id].TxIn {
				out[in.PreviousOutPoint] = spending{id, bitcoin.Height(i + 1)}
			}
		}
	}
	return out
}

// eyes are a View at the tip.
type eyes struct {
	*world
	coins map[wire.OutPoint]Coin
}

func (w *world) view() *eyes {
	v := &eyes{w, make(map[wire.OutPoint]Coin)}
	spent := w.spent()
	for i, b := range w.blocks {
		for _, id := range b.txs {
			for n, out := range w.txs[id].TxOut {
				if path, ours := w.Own(testKeyID, out.PkScript); ours {
					o := wire.OutPoint{Hash: id, Index: uint32(n)}
					v.coins[o] = Coin{Coin: bitcoin.Coin{OutPoint: o, Amount: bitcoin.Sat(out.Value), Path: path, Height: bitcoin.Height(i + 1)},
						Key: testKeyID, Coinbase: w.rewards[id], SpentBy: spent[o].by, SpentAt: spent[o].at}
					if c := v.coins[o]; c.Height < w.since {
						c.Key = lastKeyID
						v.coins[o] = c
					}
				}
			}
		}
	}
	return v
}

func (*world) Verify(*Command) bool { return true }

func (v *eyes) Coin(o wire.OutPoint) (Coin, bool) {
	c, ok := v.coins[o]
	return c, ok
}

func (v *eyes) Unspent() []Coin {
	var out []Coin
	for _, c := range v.coins {
		if c.SpentAt == 0 && c.Key == testKeyID && c.Path != PoolPath {
			out = append(out, c)
		}
	}
	slices.SortFunc(out, compareCoins)
	return out
}

// lost is about deposits only: their payer may spend the same money otherwise.
func (w *world) lost(o wire.OutPoint) bool {
	tx := w.txs[o.Hash]
	if tx == nil || w.height(o.Hash) != 0 || w.state.Attempt(o.Hash) != nil {
		return false
	}
	s, ok := w.spent()[tx.TxIn[0].PreviousOutPoint]
	return ok && s.by != o.Hash && w.tip() >= s.at+Final-1
}

func (w *world) Key(id KeyID) (bitcoin.Key, bool) { return w.key, id == testKeyID }

func (w *world) Payout(id PayloadID) (*bitcoin.PayoutList, bool) {
	l, ok := w.payouts[id]
	return l, ok
}

func (w *world) Transaction(id PayloadID) (*Foreign, bool) {
	f, ok := w.foreign[id]
	return f, ok
}

func (w *world) Owners(id PayloadID) (pool.Table, bool) {
	t, ok := w.owners[id]
	return t, ok
}

func (w *world) Complete(txid chainhash.Hash) bool { return w.signed[txid] }

func (w *world) Own(_ KeyID, script []byte) (bitcoin.Path, bool) {
	if w.scripts == nil {
		w.scripts = map[string]bitcoin.Path{string(w.script(bitcoin.Pool, 0)): PoolPath}
		for _, b := range []bitcoin.Branch{bitcoin.Receive, bitcoin.Change} {
			for i := range uint32(256) {
				w.scripts[string(w.script(b, i))] = bitcoin.Path{Branch: b, Index: i}
			}
		}
	}
	path, ok := w.scripts[string(script)]
	return path, ok
}

func (w *world) Later([]byte) bool { return false }
func (w *world) Over() bool        { return false }

func (w *world) Began() (chainhash.Hash, bitcoin.Height) { return w.began, w.final }

func (w *world) Heir() ([]byte, bool) { return nil, false }

func (w *world) PoolKey() ([32]byte, bool) { return w.hub, w.hub != [32]byte{} }

func (w *world) FormerPoolKey() ([32]byte, bool) { return w.formerHub, !w.joined }

func (w *world) Ending() bool { return w.ending }

func (w *world) Change() ([]byte, bool) { return w.change, true }

// list makes a payout list to n payees that were never paid before.
func (w *world) list(reference string, amount bitcoin.Sat, n int) Consent {
	w.t.Helper()
	var payees []bitcoin.Payee
	for i := range n {
		script := slices.Concat([]byte{0x00, 0x14}, chainhash.HashB(fmt.Append(nil, reference, i))[:20])
		payees = append(payees, bitcoin.Payee{Script: script, Amount: amount})
	}
	l, err := bitcoin.NewPayoutList(bitcoin.Regtest, reference, payees)
	if err != nil {
		w.t.Fatal(err)
	}
	id := PayloadID(l.ID())
	w.payouts[id] = &l
	return Consent{Kind: Payout, Debt: PayoutDebt(&l), Payload: id, Size: uint32(len(l.Encode()))}
}

// say has members say something in the next entry, if it changes anything.
func (w *world) say(op Op, members ...int) {
	for _, m := range members {
		ops := []Op{op}
		if c := w.said[m]; c != nil {
			ops = append(slices.Clone(c.Ops), op)
		}
		if ops = w.state.Missing(m, w.tip(), ops); len(ops) > 0 {
			w.next[m]++
			w.said[m] = &Command{Author: m, Counter: w.next[m], Ops: ops}
		}
	}
}

func upTo(n int) (out []int) {
	for i := range n {
		out = append(out, i)
	}
	return out
}

// commands are what members say and the log does not hold yet.
func (w *world) commands() (out []*Command) {
	for _, m := range upTo(w.rules.Members) {
		if c := w.said[m]; c != nil {
			out = append(out, c)
		}
	}
	return out
}

// decide has one member propose, another one check, and all fold. It returns the entry, or nil.
func (w *world) decide() *Entry {
	w.t.Helper()
	for _, a := range w.state.Live() {
		if slices.ContainsFunc(a.Inputs, w.lost) {
			w.say(Lost{a.TxID}, upTo(w.rules.Members-w.unaware)...)
		}
	}
	raw := w.state.Propose(w.anchor(), w.view(), w.commands())
	if raw == nil {
		return nil
	}
	checked, err := w.state.Check(raw, w.view())
	if err != nil {
		w.t.Fatalf("a member proposed what it refuses: %v", err)
	}
	next, err := w.state.Fold(raw)
	if err != nil {
		w.t.Fatalf("fold: %v", err)
	}
	if !bytes.Equal(next.Snapshot(), checked.Snapshot()) {
		w.t.Fatal("a member that checked an entry has another state than one that folds it")
	}
	if w.state.hash() != w.state.sum || len(w.state.settled) != len(w.state.history) {
		w.t.Fatal("to propose, check or fold an entry changed the state")
	}
	w.past, w.state = append(w.past, w.state, checked), next
	clear(w.said)
	e, _ := DecodeEntry(raw)
	for _, a := range e.Attempts {
		w.know(a)
		if left, ok := w.state.Left(a, w.view()); ok {
			w.owners[a.Left] = left
		}
	}
	return e
}

// know builds the transaction of an attempt, as its signers do.
func (w *world) know(a *Attempt) {
	w.t.Helper()
	spend, err := w.state.Rebuild(w.state.Attempt(a.TxID), w.view())
	if err != nil || spend.TxID() != a.TxID {
		w.t.Fatalf("rebuild %v: %v", a.TxID, err)
	}
	w.txs[a.TxID] = spend.Tx
}

// settle decides until nothing is left to decide.
func (w *world) settle() {
	for w.decide() != nil {
	}
}

// payments are the transactions in the chain that pay what a consent is about.
func (w *world) payments(c Consent) (out []chainhash.Hash) {
	for _, b := range w.blocks {
		for _, id := range b.txs {
			if pays(w.txs[id], w.payouts[c.Payload]) {
				out = append(out, id)
			}
		}
	}
	return out
}

func (w *world) paid(c Consent) int { return len(w.payments(c)) }

func pays(tx *wire.MsgTx, l *bitcoin.PayoutList) bool {
	for _, p := range l.Payees {
		if !slices.ContainsFunc(tx.TxOut, func(o *wire.TxOut) bool { return o.Value == int64(p.Amount) && string(o.PkScript) == string(p.Script) }) {
			return false
		}
	}
	return true
}

// candidates are the signed transactions, those with higher fees first, as miners take them.
func (w *world) candidates() []chainhash.Hash {
	var out []chainhash.Hash
	for id := range w.signed {
		out = append(out, id)
	}
	fee := func(id chainhash.Hash) bitcoin.Sat {
		if a := w.state.Attempt(id); a != nil {
			return a.Fee
		}
		return 0
	}
	slices.SortFunc(out, func(a, b chainhash.Hash) int {
		return cmp.Or(cmp.Compare(fee(b), fee(a)), slices.Compare(a[:], b[:]))
	})
	return out
}

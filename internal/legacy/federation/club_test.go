//go:build legacy

package federation

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain/regtest"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/policy"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/test/drivetest"
)

var full = flag.Bool("full", false, "the long forms of tests")

// club is a federation with terms on a real chain (btcd's consensus code), people that
// come and go, and a perfect network among those that want to speak with each other.
// Disks can be read back; host keys can be destroyed.
type club struct {
	*network
	chain   *regtest.Chain
	blocks  []*wire.MsgBlock // of the best chain, from height 0
	charter *membership.Charter
	people  []*person
	purse   []wire.OutPoint // coins of 1,000,000 sat that anybody can spend
	cut     map[*person]bool
	derived bitcoin.Cache               // addresses
	linked  func(a, b *person) bool     // who can have a connection; nil: all, and nobody forwards
	after   func(p *person, e *Effects) // sees effects before they are carried out; may be nil
}

type person struct {
	*drivetest.Node[*seat]
	id     byte
	card   *membership.Card
	cfg    Config
	core   *Core // nil: down
	out    []Decision
	want   map[protocols.NodeID]bool // with whom it speaks
	up     map[protocols.NodeID]bool // with whom it is connected
	erased map[uint32]bool           // host keys that were erased
	plea   []byte                    // application, until it is admitted
	older  bool                      // it was given an older disk, and may say so
}

func clubTerms() membership.Terms {
	return membership.Terms{
		Terms: epoch.Terms{Delay: 60, DepositDelay: 40, Depth: 2, MinBond: epoch.MinBond, EntryFee: 50_000,
			MaxFeeRate: bitcoin.PerVByte(16), Penalties: [3]uint16{500, 2_000, 10_000}},
		Num: 2, Den: 3, Final: 6, MinEpoch: 6, Refresh: 50, Window: 40, Round: 2, Keygen: 12, Bump: 6, Silent: 8,
		Joins: 2, Departs: 2, PotTarget: 150_000,
	}
}

// anyone can spend what pays here: P2WSH of OP_TRUE.
var anyone = func() []byte {
	h := sha256.Sum256([]byte{txscript.OP_TRUE})
	return append([]byte{txscript.OP_0, txscript.OP_DATA_32}, h[:]...)
}()

func refundScript(id byte) []byte {
	h := sha256.Sum256([]byte{'r', id})
	return append([]byte{txscript.OP_0, txscript.OP_DATA_20}, h[:20]...)
}

func newClub(t testing.TB, founders int, change ...func(*membership.Terms)) *club {
	t.Helper()
	return newClubOn(t, nil, founders, change...)
}

// newClubOn has connections between some only; the others are reached over them.
func newClubOn(t testing.TB, linked func(a, b *person) bool, founders int, change ...func(*membership.Terms)) *club {
	t.Helper()
	w := gather(t, linked, founders, change...)
	for _, p := range w.people {
		w.start(p)
	}
	w.run()
	return w
}

// heritage is what a club had when its first epoch began to act.
type heritage struct {
	disks  []map[string][]byte
	blocks []*wire.MsgBlock
	purse  int // coins that were left
	now    protocols.Time
}

var heritages struct {
	sync.Mutex
	by map[int]*heritage // by number of founders
}

// foundedClub returns a club whose first epoch acts. Founders make it once in all tests; later
// clubs begin with the disks and blocks of that one.
func foundedClub(t testing.TB, founders int) *club {
	t.Helper()
	h := inherit(t, founders)
	w := gather(t, nil, founders)
	for _, b := range h.blocks[len(w.blocks):] { // equal calls make equal blocks
		for _, tx := range b.Transactions[1:] {
			w.must(w.chain.Submit(t.Context(), tx))
		}
		_, err := w.chain.Mine(1, anyone)
		w.must(err)
	}
	w.look()
	if w.blocks[w.height()].BlockHash() != h.blocks[w.height()].BlockHash() {
		t.Fatal("another chain than that of the founders")
	}
	w.purse, w.Now = w.purse[len(w.purse)-h.purse:], h.now
	for i, p := range w.people {
		p.Disk, p.cfg.Rand = maps.Clone(h.disks[i]), rand.NewChaCha8([32]byte{p.id, 1})
		w.start(p)
	}
	w.run()
	return w
}

func inherit(t testing.TB, founders int) *heritage {
	t.Helper()
	heritages.Lock()
	defer heritages.Unlock()
	if h := heritages.by[founders]; h != nil {
		return h
	}
	w := newClub(t, founders)
	w.found()
	h := &heritage{blocks: w.blocks, purse: len(w.purse), now: w.Now}
	for _, p := range w.people {
		h.disks = append(h.disks, p.Disk)
	}
	if heritages.by == nil {
		heritages.by = make(map[int]*heritage)
	}
	heritages.by[founders] = h
	return h
}

// gather makes people with a charter, none of whom has started, and a chain with money.
func gather(t testing.TB, linked func(a, b *person) bool, founders int, change ...func(*membership.Terms)) *club {
	t.Helper()
	w := &club{network: newNetwork(t), linked: linked, cut: make(map[*person]bool)}
	w.Restore, w.Send, w.Out = w.restore, w.send, w.act
	w.Alter = func(i int, e *Effects) {
		if w.after != nil {
			w.after(w.people[i], e)
		}
	}
	var err error
	w.chain, err = regtest.Open("")
	w.must(err)
	t.Cleanup(func() { _ = w.chain.Close() })
	_, err = w.chain.Mine(105, anyone)
	w.must(err)
	w.look()
	w.split()
	var cards []*membership.Card
	for i := range founders {
		cards = append(cards, w.person(byte(i)).card)
	}
	terms := clubTerms()
	for _, f := range change {
		f(&terms)
	}
	w.charter, err = membership.NewBonded("club", "regtest", cards, terms)
	w.must(err)
	for _, p := range w.people {
		p.cfg.Charter = w.charter
	}
	return w
}

// split makes small coins of the first coinbase.
func (w *club) split() {
	w.Helper()
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: w.blocks[1].Transactions[0].TxHash()}, Witness: wire.TxWitness{{txscript.OP_TRUE}}})
	for range 60 {
		tx.AddTxOut(wire.NewTxOut(1_000_000, anyone))
	}
	_, err := w.chain.MineTxs(anyone, tx)
	w.must(err)
	w.look()
	for i := range tx.TxOut {
		w.purse = append(w.purse, wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)})
	}
}

// pay gives value to a script in the next block, and says where it will be.
func (w *club) pay(script []byte, value bitcoin.Sat) wire.OutPoint {
	w.Helper()
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: w.purse[0], Sequence: wire.MaxTxInSequenceNum, Witness: wire.TxWitness{{txscript.OP_TRUE}}})
	w.purse = w.purse[1:]
	tx.AddTxOut(wire.NewTxOut(int64(value), script))
	fee := bitcoin.Sat(1_000 + len(w.purse)) // all differ, so that miners have one order for them
	tx.AddTxOut(wire.NewTxOut(int64(1_000_000-value-fee), anyone))
	w.must(w.chain.Submit(w.Context(), tx))
	return wire.OutPoint{Hash: tx.TxHash()}
}

func keysOf(t testing.TB, id byte, number uint32) *memberkey.Keys {
	t.Helper()
	keys, err := memberkey.Derive(bytes.Repeat([]byte{id + 1}, memberkey.SeedSize), number)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

var errErased = errors.New("erased")

func (w *club) person(id byte) *person {
	w.Helper()
	card, err := membership.NewCard(keysOf(w, id, 0), fmt.Sprintf("member-%d", id), 1, []string{fmt.Sprintf("/ip4/10.0.0.%d/tcp/1", id+1)}, func() [32]byte { return [32]byte{id} })
	w.must(err)
	p := &person{Node: w.Join(card.NodeID()), id: id, card: card, erased: make(map[uint32]bool)}
	hosts := make(map[uint32]*memberkey.HostKey)
	p.cfg = Config{Self: card.NodeID(), Policy: policy.DefaultConfig(), Rand: rand.NewChaCha8([32]byte{id}), Gap: 3, Version: "test",
		Refund: refundScript(id), Silence: 20_000, Addresses: &w.derived,
		Admit: func(*membership.Proposal) membership.Verdict { return membership.Approve },
		HostKey: func(number uint32) (*memberkey.HostKey, error) {
			if p.erased[number] {
				return nil, errErased
			}
			if hosts[number] == nil {
				hosts[number] = &keysOf(w, id, number).Host
			}
			return hosts[number], nil
		}}
	p.cfg.Policy.MinConfirmations = 1
	if keys := keysOf(w, id, 0); w.linked != nil {
		p.cfg.Overlay = &Overlay{Secret: keys.OverlaySecret, Sign: func(b []byte) [64]byte { return [64]byte(ed25519.Sign(keys.Identity, b)) }}
	}
	w.people = append(w.people, p)
	return p
}

// look reads the best chain.
func (w *club) look() {
	w.Helper()
	ctx := context.Background()
	tip, err := w.chain.Tip(ctx)
	w.must(err)
	w.blocks = w.blocks[:min(len(w.blocks), int(tip.Height)+1)]
	for h := tip.Height; h >= 0; h-- {
		hash, err := w.chain.BlockHashAt(ctx, h)
		w.must(err)
		if int(h) < len(w.blocks) && w.blocks[h] != nil && w.blocks[h].BlockHash() == hash {
			break
		}
		for len(w.blocks) <= int(h) {
			w.blocks = append(w.blocks, nil)
		}
		w.blocks[h], err = w.chain.Block(ctx, hash)
		w.must(err)
	}
}

func (w *club) height() int { return len(w.blocks) - 1 }

func (w *club) restore(i int, _ []protocols.Record) (*seat, Effects) {
	p := w.people[i]
	core, e, err := Restore(w.Now, p.cfg, p.Disk.Records()) // in the order of a store
	w.must(err)
	p.core = core
	return &seat{Core: core}, e
}

// start starts or restarts somebody from its disk.
func (w *club) start(p *person) {
	w.Helper()
	p.want, p.up = make(map[protocols.NodeID]bool), make(map[protocols.NodeID]bool)
	w.Start(w.Index(p.ID))
	w.Run(0) // jobs that compute shares
	w.settle(p, p.core.ChainReady(w.Now, true))
	w.settle(p, p.core.FeeRate(w.Now, bitcoin.PerVByte(2)))
	w.follow(p)
	w.connect()
}

func (w *club) kill(p *person) {
	w.Stop(w.Index(p.ID))
	p.core = nil
	w.connect()
}

func (w *club) restart(p *person) {
	w.Helper()
	w.kill(p)
	w.start(p)
}

// connect brings connections in line with who wants to speak with whom.
func (w *club) connect() {
	w.Helper()
	for _, p := range w.people {
		if p.core == nil {
			continue
		}
		for _, o := range w.people {
			if o == p {
				continue
			}
			up := o.core != nil && p.want[o.cfg.Self] && o.want[p.cfg.Self] && !w.cut[p] && !w.cut[o] && (w.linked == nil || w.linked(p, o))
			if up == p.up[o.cfg.Self] {
				continue
			}
			p.up[o.cfg.Self] = up
			if up {
				w.settle(p, p.core.PeerUp(w.Now, o.cfg.Self))
			} else {
				w.settle(p, p.core.PeerDown(w.Now, o.cfg.Self))
			}
		}
	}
}

func (w *club) find(id protocols.NodeID) *person { return w.people[w.Index(id)] }

// follow brings somebody to the tip, as a driver does.
func (w *club) follow(p *person) {
	w.Helper()
	if p.core == nil {
		return
	}
	for {
		blocks := p.core.Blocks()
		if len(blocks) == 0 {
			break
		}
		tip := blocks[len(blocks)-1]
		if int(tip.Height) < len(w.blocks) && w.blocks[tip.Height].BlockHash() == tip.Hash {
			break
		}
		e, err := p.core.BlockDisconnected(w.Now, tip.Height, tip.Hash)
		w.must(err)
		w.settle(p, e)
	}
	for p.core != nil {
		next := max(0, len(w.blocks)-12)
		if blocks := p.core.Blocks(); len(blocks) > 0 {
			next = int(blocks[len(blocks)-1].Height) + 1
		} else if oldest, ok := p.core.OldestBirth(); ok {
			next = min(next, int(oldest))
		}
		if next >= len(w.blocks) {
			return
		}
		e, err := p.core.BlockConnected(w.Now, bitcoin.Height(next), w.blocks[next])
		w.must(err)
		w.settle(p, e)
	}
}

// settle does a driver's duty.
func (w *club) settle(p *person, e Effects) {
	w.Helper()
	w.Do(w.Index(p.ID), e)
}

func (w *club) send(from, to int, env protocols.Envelope) {
	a, b := w.people[from], w.people[to]
	if w.linked != nil && !w.linked(a, b) {
		w.Errorf("%s sends to %s without a connection", a.card.Name, b.card.Name)
	}
	if !w.cut[a] && !w.cut[b] {
		w.Carry(from, to, frame(env))
	}
}

func (w *club) act(i int, d Decision) {
	w.Helper()
	p := w.people[i]
	p.out = append(p.out, d)
	switch d := d.(type) {
	case SubmitTx:
		_ = w.chain.Submit(w.Context(), d.Tx) // a conflict, or there already
	case Submit:
		_ = w.chain.Submit(w.Context(), d.Tx)
	case Rescan:
		w.follow(p)
	case FindOutputs:
		var found []ledger.Output
		for _, q := range d.Outputs {
			found = append(found, w.output(q.OutPoint, int(d.At.Height)))
		}
		w.settle(p, p.core.OutputsFound(w.Now, d.At, found))
	case MembersChanged:
		p.want = make(map[protocols.NodeID]bool)
		for _, c := range d.Members {
			p.want[c.ID] = true
			if !p.up[c.ID] {
				continue
			}
			w.settle(p, p.core.PeerUp(w.Now, c.ID))
		}
		for id := range p.up {
			if !p.want[id] {
				delete(p.up, id)
			}
		}
		w.connect()
	case EraseHostKey:
		public := keysOf(w, p.id, d.Number).Host.Public()
		if public != d.Public {
			w.Errorf("%s is to erase a key it does not have", p.card.Name)
		}
		p.erased[d.Number] = true
		w.settle(p, p.core.HostKeyErased(w.Now, d.Epoch))
	case LogOlder:
		if !p.older {
			w.Errorf("%s takes its disk for an older one: %+v", p.card.Name, d)
		}
	case LogBroken:
		w.Errorf("%s: %v", p.card.Name, d.Err)
	}
}

// output is what the chain up to a height says of an output.
func (w *club) output(op wire.OutPoint, height int) ledger.Output {
	o := ledger.Output{Coin: bitcoin.Coin{OutPoint: op}}
	for h := 0; h <= min(height, w.height()); h++ {
		for _, tx := range w.blocks[h].Transactions {
			if tx.TxHash() == op.Hash && int(op.Index) < len(tx.TxOut) {
				o.Amount, o.Script, o.Height = bitcoin.Sat(tx.TxOut[op.Index].Value), tx.TxOut[op.Index].PkScript, bitcoin.Height(h)
			}
			for _, in := range tx.TxIn {
				if in.PreviousOutPoint == op {
					o.SpentAt, o.SpentBy = bitcoin.Height(h), tx.TxHash()
				}
			}
		}
	}
	return o
}

// run lets time pass until nobody says anything for twelve seconds.
func (w *club) run() {
	w.Helper()
	w.Calm(12_000)
	w.agree()
}

// mine mines blocks of what is in the pool, and lets everybody talk after each.
func (w *club) mine(n int) {
	w.Helper()
	for range n {
		_, err := w.chain.Mine(1, anyone)
		w.must(err)
		w.tell()
	}
}

func (w *club) tell() {
	w.Helper()
	w.look()
	for _, p := range w.people {
		w.follow(p)
	}
	w.run()
}

// until mines until done says so.
func (w *club) until(what string, blocks int, done func() bool) {
	w.Helper()
	for range blocks {
		if done() {
			return
		}
		w.mine(1)
	}
	if !done() {
		for _, p := range w.people {
			if p.core != nil {
				v, _ := p.core.Membership()
				w.Logf("%s: %s, epoch %d, alive %v, stage %v, waits for %s; %d proposals", p.card.Name, v.Role, v.Epoch, v.Alive, v.Stage, v.Waits, len(v.Proposals))
				for _, k := range p.core.Keys() {
					w.Logf("  key %s: %s, waiting %d", k.Label, k.Phase, len(k.Waiting))
				}
			}
		}
		w.Fatalf("not after %d blocks: %s", blocks, what)
	}
}

// reorg takes n blocks back, and makes n+1 others of what they held.
func (w *club) reorg(n int) {
	w.Helper()
	hash := w.blocks[len(w.blocks)-n].BlockHash()
	w.must(w.chain.Invalidate(hash))
	_, err := w.chain.Mine(n+1, anyone)
	w.must(err)
	w.tell()
}

// members are those who say that they belong to the current epoch.
func (w *club) members() (out []*person) {
	for _, p := range w.people {
		if p.core == nil {
			continue
		}
		if v, ok := p.core.Membership(); ok && v.Role == RoleMember && v.Alive {
			out = append(out, p)
		}
	}
	return out
}

// agree holds what must be true at any time: on one view of the chain one epoch acts,
// with one set of members.
func (w *club) agree() {
	w.Helper()
	type acting struct {
		hash [32]byte
		txid [32]byte
	}
	seen := make(map[ledger.BlockID]acting)
	for _, p := range w.people {
		if p.core == nil {
			continue
		}
		v, _ := p.core.Membership()
		tip, ok := p.core.ledger.Tip()
		if !ok || !v.Alive || v.Role == RoleApplicant {
			continue
		}
		a := acting{v.State.Hash(), v.State.TxID}
		if other, known := seen[tip.BlockID]; known && other != a {
			w.Fatalf("two epochs act at block %d: %s has %d, another %x", tip.Height, p.card.Name, v.Epoch, other.hash[:4])
		}
		seen[tip.BlockID] = a
	}
}

// acts reports whether the epoch with that number acts at all of its members that run.
func (w *club) acts(number uint32) bool {
	n, in := 0, 0
	for _, p := range w.people {
		if p.core == nil {
			continue
		}
		v, _ := p.core.Membership()
		if v.Epoch == number && v.Alive && v.Role != RoleApplicant {
			n++
			if v.Role == RoleMember {
				in++
			}
		} else if v.Role == RoleMember && v.Alive {
			return false
		}
	}
	return in > 0
}

// found makes the first epoch. Some may have paid their deposits.
func (w *club) found(paid ...*person) {
	w.Helper()
	for _, p := range w.people {
		if !slices.Contains(paid, p) {
			w.payDeposit(p)
		}
	}
	w.until("epoch 0 acts", 12, func() bool { return w.acts(0) && len(w.members()) == len(w.people) })
}

// renew makes the next epoch, with the same members.
func (w *club) renew(number uint32) {
	w.Helper()
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until(fmt.Sprintf("epoch %d acts", number), 40, func() bool { return w.acts(number) })
}

// renewWithout has members make the key of epoch 1, and stops one of them as soon as it has its share.
func (w *club) renewWithout(p *person) {
	w.Helper()
	w.after = func(o *person, e *Effects) {
		if o == p && hasNextKey(e) {
			w.cut[p] = true
		}
	}
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("the next key is there", 20, func() bool { return w.cut[p] })
	w.kill(p)
	w.after, w.cut[p] = nil, false
}

// hasNextKey reports whether a member says that it has its share of the key of epoch 1.
func hasNextKey(e *Effects) bool {
	return slices.ContainsFunc(e.Out, func(d Decision) bool { k, ok := d.(KeyReady); return ok && k.Label == "epoch-1" })
}

// withhold keeps some transactions from the miners: those of membership (SubmitTx) or payments (Submit).
func withhold[D Decision](w *club, which func(D) bool) {
	w.after = func(_ *person, e *Effects) {
		e.Out = slices.DeleteFunc(e.Out, func(d Decision) bool { s, ok := d.(D); return ok && which(s) })
	}
}

// withTx adds a transaction, if it is new.
func withTx(txs []*wire.MsgTx, tx *wire.MsgTx) []*wire.MsgTx {
	if slices.ContainsFunc(txs, func(o *wire.MsgTx) bool { return o.TxHash() == tx.TxHash() }) {
		return txs
	}
	return append(txs, tx)
}

func spends(tx *wire.MsgTx, coin wire.OutPoint) bool {
	return slices.ContainsFunc(tx.TxIn, func(in *wire.TxIn) bool { return in.PreviousOutPoint == coin })
}

func (w *club) payDeposit(p *person) wire.OutPoint {
	w.Helper()
	v, _ := p.core.Membership()
	if v.Founding == nil || v.Founding.Deposit == nil {
		w.Fatalf("%s has no deposit address: %+v", p.card.Name, v.Waits)
	}
	return w.pay(v.Founding.Deposit.Script, v.Founding.Amount)
}

// state is the current epoch at the first member.
func (w *club) state() *epoch.State {
	w.Helper()
	v, _ := w.members()[0].core.Membership()
	return v.State
}

// apply makes a stranger, who pays its deposit, starts as an applicant and applies to
// the first members.
func (w *club) apply(id byte) *person {
	w.Helper()
	p := w.person(id)
	state := w.state()
	p.cfg.Charter, p.cfg.Start = w.charter, state
	out := state.Deposit(p.card.Bond)
	op := w.pay(out.Script, epoch.MinBond+w.charter.Terms.EntryFee)
	a, err := membership.NewApplication(state.Hash(), membership.Application{Card: p.card, Refund: refundScript(id), Deposit: op, Value: epoch.MinBond},
		&keysOf(w, id, 0).Bond, [32]byte{id})
	w.must(err)
	p.plea = a.Bytes()
	w.start(p)
	w.mine(1)
	w.plead()
	return p
}

// plead has applicants send what they have to repeat, as they do now and then.
func (w *club) plead() {
	w.Helper()
	for _, p := range w.people {
		if p.plea == nil || p.core == nil || !p.core.bonded.applies() {
			continue
		}
		reached := slices.DeleteFunc(w.members(), func(m *person) bool { return w.linked != nil && !w.linked(p, m) })
		for _, m := range reached[:min(2, len(reached))] {
			e, err := m.core.Apply(w.Now, p.plea)
			w.settle(m, e)
			if err != nil && !errors.Is(err, membership.ErrApplication) { // it is a member already
				w.Fatal(err)
			}
		}
	}
	w.run()
}

func (w *club) do(p *person, f func(c *Core) (Effects, error)) {
	w.Helper()
	e, err := f(p.core)
	w.settle(p, e)
	w.must(err)
	w.run()
}

// earn pays the key of the current epoch.
func (w *club) earn(p *person, value bitcoin.Sat) {
	w.Helper()
	v, _ := p.core.Membership()
	w.pay(w.address(p, epochLabel(v.Epoch)).Script, value)
	w.mine(1)
}

// address takes the next address of a key from a member.
func (w *club) address(p *person, label string) bitcoin.Derived {
	w.Helper()
	d, e, err := p.core.NewAddress(w.Now, label, "")
	w.settle(p, e)
	if errors.Is(err, ErrAddressSoon) { // the log has to give it first
		w.run()
		d, e, err = p.core.NewAddress(w.Now, label, "")
		w.settle(p, e)
	}
	w.must(err)
	return d
}

// payout has the operators of all members that run consent to a list, and returns the request
// that shows its payment.
func (w *club) payout(reference string, value bitcoin.Sat) RequestID {
	w.Helper()
	return w.consent(payouts(w, reference, 2, value), w.members()...)
}

func (w *club) consent(list bitcoin.PayoutList, people ...*person) (id RequestID) {
	w.Helper()
	for _, p := range people {
		var e Effects
		var err error
		id, e, err = p.core.AddPayoutList(w.Now, list, PayoutOptions{})
		w.settle(p, e)
		w.must(err)
	}
	w.run()
	return id
}

func (w *club) settled(p *person, id RequestID, want State) {
	w.Helper()
	r, err := p.core.Request(id.String())
	w.must(err)
	if r.State != want {
		w.Fatalf("%s: request is %s, want %s: waits for %q, %+v", p.card.Name, r.State, want, r.Waits, r.Verdicts)
	}
}

// confirmed reports whether a block holds the payment of a request, as all members see it.
func (w *club) confirmed(id RequestID) bool {
	return !slices.ContainsFunc(w.members(), func(p *person) bool {
		r, err := p.core.Request(id.String())
		return err != nil || r.State != StateConfirmed || r.Height == 0
	})
}

// clean reports whether a disk holds nothing of the eras that were closed.
func (w *club) clean(p *person) {
	w.Helper()
	open := make(map[string]bool)
	for _, e := range p.core.eras {
		for _, part := range []string{echoPrefix, dkgPrefix, roadPrefix, logPrefix, statePrefix} {
			open[e.prefix(part)] = true
		}
	}
	for key := range p.Disk {
		prefix, _, _ := strings.Cut(key, "/")
		if prefix != ownPrefix && prefix != memberPrefix && !open[prefix] {
			w.Errorf("%s: record %q of a closed era", p.card.Name, key)
		}
	}
}

func decisions[D Decision](p *person) (out []D) {
	for _, d := range p.out {
		if d, ok := d.(D); ok {
			out = append(out, d)
		}
	}
	return out
}

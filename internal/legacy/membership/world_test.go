//go:build legacy

package membership

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/drive"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
)

// world is a chain, and members on it. The log of an epoch is ideal: chance says who leads, a quorum
// must agree, and members hear of it at different times. Key generation is a draw; signing takes t
// members that ask for the same transaction. Each member has a disk.
type world struct {
	testing.TB
	rng     *rand.Rand
	charter *Charter
	nodes   map[protocols.NodeID]*node
	order   []*node
	logs    map[uint32][]Word // by epoch
	said    map[string]bool   // words that were offered to the log, by member

	blocks  [][]*wire.MsgTx // from height 1
	mempool []*wire.MsgTx
	txids   map[*wire.MsgTx]chainhash.Hash // members ask for the same ones at every block

	keys       map[[33]byte]*btcec.PrivateKey
	ceremonies map[[32]byte]*drawn
	asked      map[chainhash.Hash]map[protocols.NodeID]bool // who asked to sign what
	sigs       map[chainhash.Hash][][64]byte
	promised   map[wire.OutPoint]map[[32]byte]bool // descriptors that honest members signed for
	failing    func(StartCeremony) *drawn          // nil result: as ever
	lie        lie                                 // of those who are evil
	crash      func(n *node) crashAt
	silent     []protocols.NodeID
	missing    []protocols.NodeID // do nothing in key generations
	proved     []Accusation       // that all members hold
	feerate    bitcoin.SatPerKWU
	coins      []bitcoin.Coin
	deadThread bool // two descriptors are expected
	tellMoves  bool // members show those who joined what is mined
	noMining   bool // transactions stay in the pool
	holdKeys   bool // key generation takes its time
}

type crashAt int

const (
	noCrash crashAt = iota
	beforeCommit
	afterCommit
)

// drawn is a ceremony's outcome.
type drawn struct {
	key      [33]byte
	parts    []protocols.NodeID // nil: failed
	culprits []protocols.NodeID
	started  map[protocols.NodeID]bool
}

type node struct {
	id     byte
	card   *Card
	cfg    Config
	m      *Machine
	disk   drive.Disk
	watch  []wire.OutPoint
	down   bool
	evil   bool
	lost   bool // saw a transaction that it did not know
	policy Verdict
	events []Event
	faults []protocols.Fault
	active *epoch.State
	shares map[uint32]bool
	boots  int
}

// lie is what a faulty member does. Without a function it does what is right.
type lie struct {
	mute  bool                                         // it neither votes nor says anything
	words func(w *world, r *era, text []byte) [][]byte // it says these in place of a word
	leads func(w *world, v *value)                     // it changes what it wants to be decided
}

func seedOf(id byte) []byte { return bytes.Repeat([]byte{id + 1}, memberkey.SeedSize) }

func keysOf(t testing.TB, id byte, number uint32) *memberkey.Keys {
	keys, err := memberkey.Derive(seedOf(id), number)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func script(id byte) []byte {
	h := sha256.Sum256([]byte{id})
	return append([]byte{0x00, 0x14}, h[:20]...)
}

func testTerms() Terms {
	return Terms{
		Terms: epoch.Terms{Delay: 300, DepositDelay: 80, Depth: 3, MinBond: epoch.MinBond, EntryFee: 50_000,
			MaxFeeRate: bitcoin.PerVByte(16), Penalties: [3]uint16{500, 2_000, 10_000}},
		Num: 2, Den: 3, Final: 10, MinEpoch: 10, Refresh: 100, Window: 60, Round: 2, Keygen: 12, Bump: 6, Silent: 8,
		Joins: 2, Departs: 2, PotTarget: 100_000,
	}
}

func newWorld(t testing.TB, n int, seed uint64, change ...func(*Terms)) *world {
	w := &world{TB: t, rng: rand.New(rand.NewPCG(seed, 7)), nodes: map[protocols.NodeID]*node{}, logs: map[uint32][]Word{}, said: map[string]bool{},
		keys: map[[33]byte]*btcec.PrivateKey{}, ceremonies: map[[32]byte]*drawn{}, asked: map[chainhash.Hash]map[protocols.NodeID]bool{},
		sigs: map[chainhash.Hash][][64]byte{}, promised: map[wire.OutPoint]map[[32]byte]bool{}, txids: map[*wire.MsgTx]chainhash.Hash{}, feerate: bitcoin.PerVByte(2)}
	var cards []*Card
	for i := range n {
		cards = append(cards, w.person(byte(i)).card)
	}
	terms := testTerms()
	for _, f := range change {
		f(&terms)
	}
	var err error
	w.charter, err = NewBonded("test", "regtest", cards, terms)
	w.must(err)
	state := w.found()
	for _, nd := range w.order {
		w.boot(nd, state)
	}
	w.mine(3)
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) person(id byte) *node {
	card, err := NewCard(keysOf(w, id, 0), fmt.Sprintf("member-%d", id), 1, nil, func() [32]byte { return [32]byte{id} })
	w.must(err)
	nd := &node{id: id, card: card, disk: drive.Disk{}, policy: Approve, shares: map[uint32]bool{}}
	nd.cfg = Config{Self: card.NodeID(),
		Host:   func(number uint32) (Signer, error) { return &keysOf(w, id, number).Host, nil },
		Policy: func(*Proposal) Verdict { return nd.policy }}
	w.nodes[nd.cfg.Self] = nd
	w.order = append(w.order, nd)
	return nd
}

// expel has a member propose to remove a liar. All members hold the proof.
func (w *world) expel(by, liar *node) {
	w.Helper()
	a := Accusation{liar.cfg.Self, epoch.Equivocation, [32]byte{'p', liar.id}}
	w.proved = append(w.proved, a)
	e, err := by.m.Expel(liar.card.Bond, a.Class, a.Evidence)
	w.must(err)
	w.apply(by, e)
}

func (w *world) boot(nd *node, state *epoch.State) {
	crash := w.crash
	w.crash = nil // without its first commit there is no member
	defer func() { w.crash = crash }()
	nd.cfg.Charter = w.charter
	m, e, err := New(nd.cfg, state)
	w.must(err)
	nd.m = m
	w.apply(nd, e)
	w.tip(nd)
}

func (w *world) draw(label string) [33]byte {
	seed := sha256.Sum256([]byte(label))
	priv, _ := btcec.PrivKeyFromBytes(seed[:])
	key := [33]byte(priv.PubKey().SerializeCompressed())
	w.keys[key] = priv
	return key
}

// found makes epoch 0 and mines its transaction.
func (w *world) found() *epoch.State {
	d := epoch.Descriptor{Network: bitcoin.Regtest, Federation: w.charter.ID(), Key: w.draw("epoch 0"), Threshold: w.charter.Threshold, Terms: w.charter.Terms.Terms}
	for _, nd := range w.order {
		d.Members = append(d.Members, epoch.Member{Host: nd.card.Host, Peer: string(nd.cfg.Self), Bond: nd.card.Bond, Refund: script(nd.id), Value: epoch.MinBond})
	}
	d.Sort()
	ep, err := epoch.New(d)
	w.must(err)
	p := epoch.Proposal{Next: ep, FeeRate: bitcoin.PerVByte(2)}
	for _, nd := range w.order {
		p.Deposits = append(p.Deposits, epoch.Deposit{Bond: nd.card.Bond, OutPoint: w.deposit(ep, nd, epoch.MinBond)})
	}
	t, err := epoch.Build(nil, p)
	w.must(err)
	w.block()
	w.send(w.signAll(t))
	w.block()
	return t.State()
}

// deposit pays an applicant's deposit out of nowhere.
func (w *world) deposit(e *epoch.Epoch, nd *node, value bitcoin.Sat) wire.OutPoint {
	out := e.Deposit(nd.card.Bond)
	tx := wire.NewMsgTx(2)
	from := sha256.Sum256(binary.BigEndian.AppendUint64([]byte{nd.id}, w.rng.Uint64()))
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: from}})
	tx.AddTxOut(wire.NewTxOut(int64(value+w.charter.Terms.EntryFee), out.Script))
	w.send(tx)
	return wire.OutPoint{Hash: tx.TxHash()}
}

func (w *world) signAll(t *epoch.Transition) *wire.MsgTx {
	tx, err := t.Spend.Finish(w.signatures(t, t.Next.Key))
	w.must(err)
	return tx
}

// signatures signs as t members with shares of key do together: tweaks are applied as
// BIP 445 applies them to shares.
func (w *world) signatures(t *epoch.Transition, key [33]byte) [][64]byte {
	hashes, err := t.Spend.Sighashes()
	w.must(err)
	var out [][64]byte
	for i, h := range hashes {
		k := w.keys[key].Key
		for j, tweak := range t.Spend.Inputs[i].Derived.Tweaks {
			priv := btcec.PrivateKey{Key: k}
			if t.Spend.Inputs[i].Derived.XOnly[j] && priv.PubKey().SerializeCompressed()[0] == 3 {
				k.Negate()
			}
			var s btcec.ModNScalar
			s.SetBytes(&tweak)
			k.Add(&s)
		}
		sig, err := schnorr.Sign(&btcec.PrivateKey{Key: k}, h[:])
		w.must(err)
		out = append(out, [64]byte(sig.Serialize()))
	}
	return out
}

// send puts a transaction into the pool unless it is there, mined, or conflicts with a
// mined one. Of two that conflict in the pool the later replaces the earlier.
func (w *world) send(tx *wire.MsgTx) {
	for _, b := range w.blocks {
		for _, o := range b {
			if w.txid(o) == w.txid(tx) || conflict(o, tx) {
				return
			}
		}
	}
	w.mempool = slices.DeleteFunc(w.mempool, func(o *wire.MsgTx) bool { return conflict(o, tx) })
	w.mempool = append(w.mempool, tx)
}

func (w *world) txid(tx *wire.MsgTx) chainhash.Hash {
	id, ok := w.txids[tx]
	if !ok {
		id = tx.TxHash()
		w.txids[tx] = id
	}
	return id
}

func conflict(a, b *wire.MsgTx) bool {
	for _, x := range a.TxIn {
		for _, y := range b.TxIn {
			if x.PreviousOutPoint == y.PreviousOutPoint {
				return true
			}
		}
	}
	return false
}

func (w *world) height() bitcoin.Height { return bitcoin.Height(len(w.blocks)) }

// block mines the pool, without telling anybody.
func (w *world) block() {
	var txs []*wire.MsgTx
	if !w.noMining {
		txs, w.mempool = w.mempool, nil
	}
	w.blocks = append(w.blocks, txs)
}

// mine mines n blocks and lets everybody talk after each.
func (w *world) mine(n int) {
	w.Helper()
	for range n {
		w.block()
		w.tips()
		w.settle()
	}
	w.agree()
}

// reorg undoes n blocks, puts what was in them back into the pool, and makes one more
// empty one than there were.
func (w *world) reorg(n int) {
	w.Helper()
	cut := max(len(w.blocks)-n, 2) // the founding stays
	n = len(w.blocks) - cut
	var back []*wire.MsgTx
	for _, b := range w.blocks[cut:] {
		back = append(back, b...)
	}
	w.blocks = w.blocks[:cut]
	for range n + 1 {
		w.blocks = append(w.blocks, nil)
	}
	pool := w.mempool
	w.mempool = nil
	for _, tx := range append(back, pool...) {
		w.send(tx)
	}
	w.tips()
	w.settle()
	w.agree()
}

func (w *world) tips() {
	for _, nd := range w.order {
		if nd.m != nil && !nd.down {
			w.tip(nd)
		}
	}
}

// view is the chain as asked for.
func (w *world) view(watch []wire.OutPoint) Chain {
	c := Chain{Height: w.height(), FeeRate: w.feerate, Silent: w.silent, Missing: w.missing, Proved: w.proved, Coins: w.coins}
	for _, op := range watch {
		o := Output{OutPoint: op}
		for i, b := range w.blocks {
			for _, tx := range b {
				if w.txid(tx) == op.Hash && int(op.Index) < len(tx.TxOut) {
					out := tx.TxOut[op.Index]
					o.Value, o.Script, o.Height = bitcoin.Sat(out.Value), out.PkScript, bitcoin.Height(i+1)
				}
				for _, in := range tx.TxIn {
					if in.PreviousOutPoint == op {
						o.SpentAt, o.SpentBy = bitcoin.Height(i+1), w.txid(tx)
					}
				}
			}
		}
		c.Outputs = append(c.Outputs, o)
	}
	return c
}

func (w *world) tip(nd *node) {
	for range 5 {
		before := slices.Clone(nd.watch)
		w.apply(nd, nd.m.Tip(w.view(nd.watch)))
		if slices.Equal(before, nd.watch) {
			return
		}
	}
	w.Fatal("the outpoints to watch change without end")
}

// apply commits and carries out effects, or crashes in between.
func (w *world) apply(nd *node, e effects) {
	crash := noCrash
	if w.crash != nil && len(e.Persist) > 0 {
		crash = w.crash(nd)
	}
	if crash == beforeCommit {
		w.restart(nd)
		return
	}
	nd.disk.Commit(e.Persist)
	if crash == afterCommit {
		w.restart(nd)
		return
	}
	nd.faults = append(nd.faults, e.Faults...)
	for _, ev := range e.Out {
		nd.events = append(nd.events, ev)
		w.carry(nd, ev)
	}
}

func (w *world) carry(nd *node, ev Event) {
	switch ev := ev.(type) {
	case Watch:
		nd.watch = ev.OutPoints
	case StartCeremony:
		w.start(nd, ev)
	case SignTransition:
		w.ask(nd, ev)
	case SendTx:
		w.send(ev.Tx)
	case EpochActive:
		nd.active = ev.State
		for _, o := range w.order {
			if o.m == nil && !o.down && ev.State.Member(o.card.Bond) >= 0 {
				w.boot(o, ev.State)
			}
			// A member that began at this epoch is told that another variant is in the chain.
			if o.m != nil && w.tellMoves && o.m.eras[0].state.Hash() == ev.State.Hash() && o.m.eras[0].state.TxID != ev.State.TxID {
				w.apply(o, o.m.Shown(ev.State))
				w.tip(o)
			}
		}
	case EraseShares:
		w.apply(nd, nd.m.Erased(ev.Epoch))
	case Unknown:
		nd.lost = true
	}
}

func (w *world) start(nd *node, ev StartCeremony) {
	d := w.ceremonies[ev.ID]
	if d == nil {
		d = &drawn{started: map[protocols.NodeID]bool{}}
		if w.failing != nil {
			if f := w.failing(ev); f != nil {
				f.started = d.started
				d = f
			}
		}
		if d.key == ([33]byte{}) && d.culprits == nil {
			d.key = w.draw(fmt.Sprintf("%x", ev.ID))
			for _, p := range ev.Participants {
				d.parts = append(d.parts, p.Peer)
			}
		}
		w.ceremonies[ev.ID] = d
	}
	if !slices.ContainsFunc(ev.Participants, func(p Participant) bool { return p.Peer == nd.cfg.Self }) {
		return // it leaves
	}
	d.started[nd.cfg.Self] = true
	w.result(nd, ev.ID, d)
}

// result tells who takes part, again after a restart. An applicant has no machine
// yet.
func (w *world) result(nd *node, id [32]byte, d *drawn) {
	if w.holdKeys || slices.ContainsFunc(w.missing, func(id protocols.NodeID) bool { return slices.Contains(d.parts, id) }) {
		return
	}
	if d.parts == nil {
		w.apply(nd, nd.m.KeyFailed(id, d.culprits))
	} else if slices.Contains(d.parts, nd.cfg.Self) {
		w.apply(nd, nd.m.KeyActive(id, d.key, d.parts))
	}
}

// release ends key generation.
func (w *world) release() {
	w.holdKeys = false
	for _, nd := range w.order {
		if nd.m == nil || nd.down || nd.m.acting.begun == nil {
			continue
		}
		if id := nd.m.acting.begun.ceremony; w.ceremonies[id] != nil && w.ceremonies[id].started[nd.cfg.Self] {
			w.result(nd, id, w.ceremonies[id])
		}
	}
	w.settle()
}

// ask counts who asks to sign, and checks that no honest members ask for two
// descriptors for one thread.
func (w *world) ask(nd *node, ev SignTransition) {
	t := ev.Transition
	thread := t.Spend.Tx.TxIn[0].PreviousOutPoint
	if !nd.evil {
		if w.promised[thread] == nil {
			w.promised[thread] = map[[32]byte]bool{}
		}
		w.promised[thread][t.Next.Hash()] = true
		if len(w.promised[thread]) > 1 && !w.deadThread {
			w.Fatalf("two descriptors for thread %v", thread)
		}
	}
	txid := t.Spend.TxID()
	if w.asked[txid] == nil {
		w.asked[txid] = map[protocols.NodeID]bool{}
	}
	w.asked[txid][nd.cfg.Self] = true
	r := nd.m.era(ev.Epoch)
	if len(w.asked[txid]) < r.state.Threshold {
		return
	}
	if w.sigs[txid] == nil {
		w.sigs[txid] = w.signatures(t, r.state.Key)
	}
	for _, id := range slices.Sorted(maps.Keys(w.asked[txid])) {
		o := w.nodes[id]
		if o.m == nil || o.down || o.m.era(ev.Epoch) == nil {
			continue
		}
		if e, err := o.m.Signed(ev.Epoch, ev.Slot, ev.Variant, w.sigs[txid]); err == nil {
			w.apply(o, e)
		} else if !o.evil {
			w.Errorf("node %d: %v", o.id, err)
		}
	}
}

// restart is kill -9.
func (w *world) restart(nd *node) {
	if nd.boots++; nd.boots > 100 {
		w.Fatal("restarts without end")
	}
	crash := w.crash
	w.crash = nil
	defer func() { w.crash = crash }()
	m, e, err := Restore(nd.cfg, nd.disk.Shuffled(w.rng))
	if err != nil {
		w.Fatalf("node %d: %v", nd.id, err)
	}
	nd.m, nd.watch, nd.active = m, nil, nil
	w.apply(nd, e)
	w.tip(nd)
}

// settle has the members decide all that they can, and hear of it.
func (w *world) settle() {
	w.Helper()
	for steps := 0; w.hear() || w.decide(); steps++ {
		if steps > 20_000 {
			w.Fatal("decisions without end")
		}
	}
}

// hear tells one member more of a log that it has not heard to the end.
func (w *world) hear() bool {
	for _, i := range w.rng.Perm(len(w.order)) {
		nd := w.order[i]
		if nd.m == nil || nd.down {
			continue
		}
		for _, r := range nd.m.eras {
			words := w.logs[r.number()]
			if r.self < 0 || r.erased || r.heard == len(words) {
				continue
			}
			w.apply(nd, nd.m.Heard(r.number(), words[:r.heard+1+w.rng.IntN(len(words)-r.heard)]))
			return true
		}
	}
	return false
}

// decide adds to a log what members want to say, or what they have to decide next.
func (w *world) decide() bool {
	for number := range uint32(100) {
		var here []*node
		for _, nd := range w.order {
			if nd.m != nil && !nd.down && !(nd.evil && w.lie.mute) && nd.m.era(number) != nil && nd.m.era(number).self >= 0 && !nd.m.era(number).erased {
				here = append(here, nd)
			}
		}
		if len(here) == 0 || len(here) < protocols.EchoQuorum(here[0].m.era(number).n()) {
			continue
		}
		if w.listen(number, here) || w.vote(number, here) {
			return true
		}
	}
	return false
}

// listen adds what members say.
func (w *world) listen(number uint32, here []*node) bool {
	before := len(w.logs[number])
	for _, i := range w.rng.Perm(len(here)) {
		nd := here[i]
		for _, text := range nd.m.Words(number) {
			texts := [][]byte{text}
			if nd.evil && w.lie.words != nil {
				texts = w.lie.words(w, nd.m.era(number), text)
			}
			for _, text := range texts {
				if key := fmt.Sprintf("%d/%d/%x", number, nd.id, text); !w.said[key] {
					w.said[key] = true
					w.logs[number] = append(w.logs[number], Word{nd.m.era(number).self, text})
				}
			}
		}
	}
	return len(w.logs[number]) > before
}

// vote has one member after the other say what is to be decided, until a quorum wants the same.
func (w *world) vote(number uint32, here []*node) bool {
	wants := make(map[*node][]byte)
	for _, nd := range here {
		if nd.m.acting != nil && nd.m.acting.number() == number {
			wants[nd] = nd.m.Decide(w.view(nd.watch))
		}
	}
	for _, i := range w.rng.Perm(len(here)) {
		leader, votes := here[i], 0
		change := wants[leader]
		if change == nil {
			continue
		}
		if leader.evil && w.lie.leads != nil {
			v, err := decodeValue(change)
			w.must(err)
			w.lie.leads(w, v)
			change = v.encode()
		}
		for _, nd := range here {
			if nd.evil || bytes.Equal(wants[nd], change) {
				votes++
			}
		}
		if votes >= protocols.EchoQuorum(here[0].m.era(number).n()) {
			w.logs[number] = append(w.logs[number], Word{All, change})
			return true
		}
	}
	return false
}

// agree checks that all honest members that are up take the same epoch for the acting
// one.
func (w *world) agree() {
	w.Helper()
	var first *node
	for _, nd := range w.order {
		if nd.m == nil || nd.down || nd.evil || nd.m.acting == nil || nd.m.acting.self < 0 {
			continue
		}
		if !nd.m.alive {
			continue
		}
		if nd.active == nil || nd.active.TxID != nd.m.acting.state.TxID {
			w.Fatalf("height %d: node %d was not told with which transaction epoch %d began", w.height(), nd.id, nd.m.acting.number())
		}
		if first == nil {
			first = nd
		}
		if nd.m.acting.number() != first.m.acting.number() || nd.m.acting.state.TxID != first.m.acting.state.TxID {
			w.Fatalf("height %d: node %d acts in epoch %d, node %d in %d", w.height(), first.id, first.m.acting.number(), nd.id, nd.m.acting.number())
		}
	}
}

func (w *world) honest() *node {
	for _, nd := range w.order {
		if nd.m != nil && !nd.down && !nd.evil && nd.m.acting != nil && nd.m.acting.self >= 0 {
			return nd
		}
	}
	w.Fatal("nobody is left")
	return nil
}

// until mines until the acting epoch has that number.
func (w *world) until(number uint32, limit int) {
	w.Helper()
	for range limit {
		if nd := w.honest(); nd.m.alive && nd.m.acting.number() >= number {
			return
		}
		w.mine(1)
	}
	r := w.honest().m.acting
	for _, nd := range w.order {
		if nd.m == nil || nd.m.acting == nil {
			continue
		}
		a := nd.m.acting
		w.Logf("node %d: evil %v, epoch %d of %d, alive %v, member %v, tx %v, phase %d, %d decided", nd.id, nd.evil, a.number(), len(nd.m.eras), nd.m.alive, a.self, a.state.TxID, a.phase, a.slots)
		for _, s := range a.seals {
			w.Logf("  seal in slot %d, at height %d: %d asked of %d, present %v", s.slot, s.height, s.asked, len(s.build(a)), nd.m.present(a, s.proposal))
		}
	}
	w.Fatalf("epoch %d, not %d, at height %d: phase %d, %d decided, %d seals", r.number(), number, w.height(), r.phase, r.slots, len(r.seals))
}

// apply for membership with a deposit for the acting epoch.
func (w *world) applicant(id byte) *node {
	nd := w.person(id)
	w.request(nd, nd.card)
	return nd
}

func (w *world) request(nd *node, card *Card) {
	state := w.honest().m.acting.state
	op := w.deposit(state.Epoch, nd, epoch.MinBond)
	keys := keysOf(w, nd.id, 0)
	a, err := NewApplication(state.Hash(), Application{Card: card, Refund: script(nd.id), Deposit: op, Value: epoch.MinBond}, &keys.Bond, [32]byte{1})
	w.must(err)
	for _, o := range w.order {
		if o.m != nil && !o.down && o.m.acting.self >= 0 {
			e, err := o.m.Apply(a.Bytes())
			w.must(err)
			w.apply(o, e)
		}
	}
	w.settle()
}

func (w *world) state() *epoch.State { return w.honest().m.acting.state }

func has(s *epoch.State, nd *node) bool { return s.Member(nd.card.Bond) >= 0 }

func (w *world) leave(nd *node) {
	w.Helper()
	e, err := nd.m.Leave()
	w.must(err)
	w.apply(nd, e)
	w.settle()
}

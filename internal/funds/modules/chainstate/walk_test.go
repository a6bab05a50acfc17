package chainstate

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestRandomHistoriesKeepObserversInStep mixes every kind of input, with values from around the limits. Check must
// agree with Decide, a refusal must change nothing, and after each entry an observer and a restored copy must have the
// module's UTXOs.
func TestRandomHistoriesKeepObserversInStep(t *testing.T) {
	for seed := range level.Seeds(level.Pick(2, 8, 60)) {
		c := newClusterWith(t, Params{Birthday: bitcoin.Height(seed % 2 * 800_000), GapLimit: 2})
		w := &walk{cluster: c, Rand: rand.New(rand.NewPCG(seed, 0)), txs: []filteredTx{{}}}
		w.handOver()
		steps := []func(){
			w.connect, w.connect, w.connect, w.sendPart, w.sendPart, w.undo, w.propose, w.answer, w.answer,
			w.report, w.report, w.handOver, w.changeKey, w.changeWatches, w.changeWatches,
		}
		for range 120 {
			for range pick(w, 1, 1, 2, 3) {
				pick(w, steps...)()
			}
			c.endEntry()
		}
	}
}

// A walk makes random decisions without asking the reactors.
type walk struct {
	*cluster
	*rand.Rand
	txs   []filteredTx  // made so far, whether or not they're in the chain
	parts []observation // the rest of a large block
}

func pick[T any](w *walk, values ...T) T { return values[w.IntN(len(values))] }

func (w *walk) hash() chainhash.Hash {
	return chainhash.Hash{0: byte(w.Uint32()), 1: byte(w.Uint32()), 31: byte(w.Uint32())}
}

func (w *walk) value() bitcoin.Sat {
	return pick[bitcoin.Sat](w, 1, 329, 330, 331, 999, 1000, 1000, 1001, 70_000, bitcoin.MaxMoney)
}

// outPoint returns a possible output of a recent transaction.
func (w *walk) outPoint() wire.OutPoint {
	return wire.OutPoint{Hash: pick(w, w.txs[max(0, len(w.txs)-12):]...).id, Index: pick[uint32](w, 0, 0, 1, 256)}
}

// watch returns an address of a live key, or a third party's script.
func (w *walk) watch() Watch {
	watch := Watch{Owner: pick(w, owner, owner, "pool", "bonds")}
	if len(w.keys.live) > 0 && w.IntN(6) > 0 {
		watch.Key = bitcoin.PublicKey(pick(w, w.keys.live...).Public)
		watch.Path.Branch = pick(w, bitcoin.Receive, bitcoin.Receive, 1, bitcoin.Pool, bitcoin.Branches)
		watch.Path.Index = pick[uint32](w, 0, 0, 1, 1, 2, 2, 3, 4, 5, pick[uint32](w, 200_000, 1<<31-1, 1<<31))
	}
	if watch.Script = w.scriptAt(watch.Key, watch.Path); watch.Script == nil || w.IntN(6) == 0 {
		watch.Script = make([]byte, pick(w, 0, 1, 34, MaxScriptSize, MaxScriptSize+1))
	}
	return watch
}

// decide decides a motion, which it sometimes damages first.
func (w *walk) decide(p module.Motion) {
	switch w.IntN(40) {
	case 0:
		p.Body = p.Body[:len(p.Body)-1]
	case 1:
		p.Body = append(p.Body, 0)
	case 2:
		p.Kind = pick(w, module.Proposal, module.Observation)
	case 3:
		p.Body[1]++ // an observation's tip
	case 4:
		p.Body[40] += pick[byte](w, 1, 255) // its filter version or import number
	}

	before := w.Snapshot()
	checked := w.Check(w.env, p)
	err := w.Decide(w.env, p)
	if (err == nil) != (checked == nil) || (err != nil && !bytes.Equal(w.Snapshot(), before)) {
		w.t.Fatalf("motion %x: Check = %v and Decide = %v, or a refusal changed the state", p.Body, checked, err)
	}
}

func (w *walk) block() []byte {
	time := pick[int64](w, 0, 1, 600, 601, 1_800_000_000, 1_800_000_000, math.MaxUint32)
	b := filteredBlock{hash: w.hash(), time: time, watches: []Watch{w.watch(), w.watch()}}
	for _, position := range []uint32{0, 1, 300}[w.IntN(2) : 1+w.IntN(3)] {
		tx := filteredTx{id: w.hash(), position: position}
		for range w.IntN(3) {
			tx.spends = append(tx.spends, w.outPoint())
		}
		for _, index := range []uint32{0, 1, 256}[:w.IntN(4)] {
			tx.creates = append(tx.creates, filteredOutput{index: index, value: w.value(), watch: w.Uint32N(2)})
		}
		if position == 0 && w.IntN(3) == 0 { // An earlier transaction returns, and may still be tracked.
			tx = pick(w, w.txs...)
			tx.position = 0
		}
		b.txs = append(b.txs, tx)
		w.txs = append(w.txs, tx)
	}
	return codec.Write(b.layout)
}

func (w *walk) connect() {
	o := emptyBlocks(pick(w, 0, 0, 0, 0, 0, 1, 3, 30, 62))
	for range pick(w, 1, 1, 2, 3) {
		o.blocks = append(o.blocks, w.block()...)
	}
	w.decide(w.current(o))
}

func (w *walk) sendPart() {
	if len(w.parts) == 0 || w.IntN(6) == 0 {
		block := w.block()
		hash := chainhash.Hash(block)
		w.parts = []observation{
			{kind: kindPart, block: hash, blocks: block[:40]},
			{kind: kindPart, block: hash, blocks: block[40:], part: 1, isLast: true},
		}
	}
	for range pick(w, 1, 1, 2) {
		w.decide(w.current(w.parts[0]))
	}
	w.parts = w.parts[1:]
}

func (w *walk) undo() {
	tip, final := w.tip().height, w.headers[0].height
	fork := pick(w, tip+1, tip, tip-1, tip-1, tip-1, tip-2, tip-3, tip-7, final-1, final)
	w.decide(w.current(observation{kind: kindRewind, fork: min(fork, tip+1)}))
}

// propose proposes new imports, or ones that differ from a pending import in at most one way.
func (w *walk) propose() {
	var imports []Import
	for range pick(w, 1, 1, 2) {
		watch := w.watch()
		next := Import{OutPoint: w.outPoint(), Key: watch.Key, Path: watch.Path}
		if len(w.imports) > 0 && w.IntN(2) == 0 {
			p := pick(w, w.imports...)
			same := Import{OutPoint: p.outPoint, Key: p.watch.Key, Path: p.watch.Path}
			next = pick(w, same, Import{next.OutPoint, same.Key, same.Path},
				Import{same.OutPoint, next.Key, same.Path}, Import{same.OutPoint, same.Key, next.Path})
		}
		imports = append(imports, next)
	}
	w.decide(module.Motion{Kind: module.Proposal, ID: module.ProposalID(w.IntN(9)), Body: ImportProposal(imports)})
}

func (w *walk) answer() {
	o := observation{kind: kindImport, number: w.lastImport + w.Uint64N(2)}
	if len(w.imports) > 0 && w.IntN(8) > 0 {
		o.number = pick(w, w.imports...).number
	}
	if tip := w.tip().height; w.IntN(4) > 0 {
		height := pick(w, 0, 1, tip-min(tip, 99), tip-min(tip, 5), tip-min(tip, 1), tip, tip, tip+1)
		o.utxo = &UTXO{Value: w.value(), Height: height, Coinbase: w.IntN(3) == 0}
	}
	w.decide(w.current(o))
}

func (w *walk) report() {
	const lowest, highest = bitcoin.LowestFeeRate, bitcoin.MaxFeeRate
	rate := func() bitcoin.SatPerKWU {
		typical := bitcoin.SatPerKWU(100 + w.IntN(900))
		return pick(w, 0, typical, typical, typical, pick(w, 0, lowest-1, lowest, 249, 250, highest, highest+1))
	}
	for range 1 + w.IntN(4) {
		r := report{rate: pick(w, 0, rate(), rate()), feeMax: rate(), relaysTRUC: w.IntN(3) == 0}
		op := append(codec.Write(r.layout), pick[[]byte](w, nil, nil, nil, nil, nil, nil, nil, []byte{0})...)
		_ = w.Apply(w.env, pick(w, w.env.committee.Members...), op) // Some reports are meant to be refused.
	}
}

func (w *walk) handOver() {
	if w.env.committee.Number > 0 && w.IntN(3) > 0 {
		return
	}
	var ids []module.MemberID
	first := w.IntN(2)
	for i := range pick(w, 2, 3, 4, 4, 5, 6, 7, 10) {
		ids = append(ids, module.MemberID(fmt.Sprint("member ", first+i)))
	}
	w.env.committee = module.NewCommittee(module.Hash{}, w.env.committee.Number+1, ids)
	w.OnHandover(w.env)
}

// changeKey adds a key, makes one usable or retires one.
func (w *walk) changeKey() {
	w.store()
	if count := len(w.keys.live); count == 0 || (count < 4 && w.IntN(2) == 0) {
		w.keys.add()
		added := &w.keys.live[count]
		added.Kind = pick(w, keys.Treasury, keys.Treasury, keys.Treasury, keys.Application)
		added.ChainCode[0] = byte(count)
		added.Usable = w.IntN(2) == 0
		return
	}
	key := &w.keys.live[w.IntN(len(w.keys.live))]
	key.Retired = key.Retired || w.IntN(3) == 0
	key.Usable = key.Usable || w.IntN(4) > 0
}

func (w *walk) changeWatches() {
	watch := w.watch()
	method := pick(w, "WatchScript", "WatchScript", "WatchScript", "UnwatchScript", "WatchBranch", "ExtendBranch")
	if method == "WatchBranch" {
		watch.Path.Branch %= bitcoin.Branches
	}
	must.Do(w.t, w.use(method, watch))
}

//go:build legacy

package federation

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/acked"
)

// A member without a pool node gets a table of owners that is too large for a message, in parts. It does so although
// frames get lost, a member sends it something else, and it starts again in the middle.
func TestPoolTableInParts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	address := w.poolAddress(0)
	w.mine(address.Script, 1_000_000_000)
	e, err := w.cores[0].RewardShared(w.Now, w.blocks[len(w.blocks)-1].BlockHash(), pool.Shares{Weights: workers(32_000)})
	w.must(err)
	w.settle(0, e)
	var id [32]byte
	for name, p := range w.cores[0].payloads {
		if p.kind == fetchOwners {
			id = name
		}
	}
	whole := w.cores[0].payloads[id]
	if whole == nil || len(whole.owners) != 32_000 || len(whole.parts) != 3*len(id) {
		t.Fatalf("%+v", whole)
	}

	frames := 0
	w.deliver = func(p packet) bool {
		frames++
		return p.to == 3 && frames%5 == 0
	}
	begun := func() *fetch {
		if f := w.cores[3].acting.log.fetching[item{fetchOwners, id}]; f != nil && f.parts != nil {
			return f
		}
		return nil
	}
	for begun() == nil {
		if w.step(); w.Now > 60_000 {
			t.Fatal("nothing comes")
		}
	}
	next := begun().missing()
	right := ownersPart{next, whole.parts, whole.owners.Parts(treasury.MaxPayload)[next].Encode()}
	wrong := right
	wrong.content = slices.Clone(right.content)
	wrong.content[len(wrong.content)-1] ^= 1
	liar := w.configs[2].Self
	give := func(p ownersPart) []protocols.Fault {
		var out Effects
		w.cores[3].post(nil, acked.Received{From: liar, Protocol: protocols.Treasury,
			Body: slices.Concat(w.cores[3].acting.tag[:], []byte{treasuryHave, byte(fetchOwners)}, codec.Write(p.form))})
		w.cores[3].run(w.Now, &out)
		return out.Faults
	}
	if faults := give(wrong); len(faults) != 1 || faults[0].Culprit != liar || begun().missing() != next {
		t.Errorf("a wrong part: %+v", faults)
	}
	parts := begun().parts
	begun().parts = nil // as before the first one came
	names := ownersPart{0, id[:], append([]byte{2}, whole.parts...)}
	if faults, f := give(names), w.cores[3].acting.log.fetching[item{fetchOwners, id}]; len(faults) != 1 || f == nil || f.parts != nil {
		t.Fatalf("the names as the only part: %+v; fetching %+v", faults, f)
	} else {
		f.parts = parts
	}
	if faults := give(right); len(faults) != 0 || begun().missing() == next {
		t.Errorf("the right part: %+v", faults)
	}

	w.kill(3)
	w.start(3)
	w.run()
	w.deliver = nil
	for i, core := range w.cores {
		if owners, ok := core.owners(id); !ok || !slices.Equal(owners, whole.owners) {
			t.Errorf("member %d has %d owners", i, len(owners))
		}
	}
	w.kill(3)
	w.start(3)
	if _, ok := w.cores[3].owners(id); !ok {
		t.Error("it is not on the disk")
	}
}

// A member that asks for a part that a table does not have costs next to nothing: the table is not cut for it.
func TestPartThatIsNone(t *testing.T) {
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	l, asks := w.cores[0].acting.log, w.configs[1].Self
	table := pool.Table{{Script: "\x00\x14" + strings.Repeat("a", 20), Amount: 7}}
	id := l.core.holdOwners(new(Effects), table)
	costs := func(id [32]byte, part int) float64 {
		return testing.AllocsPerRun(1, func() { l.serve(w.Now, asks, fetchOwners, id, part) })
	}
	nothing := costs([32]byte{}, 0)
	if costs(id, 0) == nothing {
		t.Error("the only part is not sent")
	}
	for _, part := range []int{1, 255} {
		if n := costs(id, part); n != nothing {
			t.Errorf("part %d: %v allocations, for a table that is not here %v", part, n, nothing)
		}
	}
}

func TestPartErrors(t *testing.T) {
	const name = 32
	good := ownersPart{part: 1, names: make([]byte, 2*name), content: []byte{1}}
	if p, err := decodePart(codec.Write(good.form)); err != nil || p.part != 1 || !bytes.Equal(p.names, good.names) || !bytes.Equal(p.content, good.content) {
		t.Fatalf("%+v, %v", p, err)
	}
	for what, p := range map[string]ownersPart{
		"no names":             {content: []byte{1}},
		"half a name":          {names: make([]byte, name/2), content: []byte{1}},
		"too many parts":       {names: make([]byte, (treasury.MaxParts+1)*name), content: []byte{1}},
		"a part without name":  {part: 2, names: make([]byte, 2*name), content: []byte{1}},
		"more than a part has": {names: make([]byte, name), content: make([]byte, treasury.MaxPayload+1)},
	} {
		if _, err := decodePart(codec.Write(p.form)); err == nil {
			t.Errorf("%s: taken", what)
		}
	}
	if _, err := decodePart(nil); err == nil {
		t.Error("nothing: taken")
	}
}

// command has a member say something that its program would not. All but member 0 have the tables of owners that this names.
func (w *world) command(member int, counter uint64, credits map[wire.OutPoint]pool.Table, size func(pool.Table) int) {
	w.Helper()
	var ops []treasury.Op
	for coin, table := range credits {
		id, p := ownersPayload(table)
		for _, core := range w.cores[1:] {
			had := *p
			core.payloads[id] = &had
		}
		ops = append(ops, treasury.Credit{Coin: coin, Owners: id, Size: uint32(size(table))})
	}
	w.claim(member, counter, ops...)
	w.run()
}

// claim has a member send a command that its program would not.
func (w *world) claim(member int, counter uint64, ops ...treasury.Op) {
	w.Helper()
	l, cmd := w.cores[member].acting.log, w.signed(member, counter, ops...)
	for _, id := range l.era.others {
		l.tell(w.Now, id, treasuryCommand, cmd)
	}
}

// signed returns a command of a member, encoded.
func (w *world) signed(member int, counter uint64, ops ...treasury.Op) []byte {
	w.Helper()
	l := w.cores[member].acting.log
	cmd := &treasury.Command{Author: l.era.index, Counter: 1<<20 + counter, Ops: ops}
	digest := cmd.Digest(l.name)
	sig, err := l.core.signAsHost(l.era)(digest[:])
	w.must(err)
	cmd.Sig = sig
	return cmd.Encode()
}

// tables counts the tables of owners that a member holds.
func (w *world) tables(member int) (n int) {
	for _, p := range w.cores[member].payloads {
		if p.kind == fetchOwners {
			n++
		}
	}
	return n
}

// Others ask for the tables that a member names only as long as these are what it says, keep them only as long as somebody
// needs them, and take none that are larger than it says.
func TestPoolTablesOfLiar(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	for counter := range 6 {
		lie, want := -1, 0
		if counter >= 3 {
			lie, want = 1, 1
		}
		credits := make(map[wire.OutPoint]pool.Table)
		for i := range 20 {
			credits[wire.OutPoint{Index: uint32(i)}] = pool.Table{{Script: fmt.Sprintf("\x00\x14%020d", i), Amount: bitcoin.Sat(counter + 1)}}
		}
		w.command(3, uint64(counter), credits, func(t pool.Table) int { return t.Size() + lie })
		if n := w.tables(0); n != want {
			t.Errorf("command %d: others have %d tables, want %d", counter, n, want)
		}
	}
}

// A member that names a large table in all its commands pays for more time than they take.
func TestLiarPaysForTables(t *testing.T) {
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	var table pool.Table
	for script := range workers(100_000) {
		table = append(table, pool.Account{Script: script, Amount: 1})
	}
	id, p := ownersPayload(table)
	core, liar := w.cores[0], w.configs[3].Self
	core.payloads[id] = p
	core.rewards[wire.OutPoint{}] = &reward{owners: id}
	var ops []treasury.Op
	for i := range treasury.MaxOps {
		ops = append(ops, treasury.Credit{Coin: wire.OutPoint{Index: uint32(i)}, Owners: id, Size: treasury.MaxOwners})
	}
	var commands [][]byte
	for counter := range 50 {
		commands = append(commands, w.signed(3, uint64(counter), ops...))
	}
	clear(core.peers[liar].owes)
	began := processorTime(t)
	for _, raw := range commands {
		var out Effects
		core.bill(w.Now, &out, liar, protocols.Treasury, func() { w.must(core.acting.log.takeCommand(w.Now, &out, liar, raw)) })
	}
	took, paid := processorTime(t)-began, time.Duration(core.peers[liar].owes[protocols.Treasury]-since(w.Now))*time.Microsecond
	if took > paid {
		t.Errorf("%d commands take %v, their author pays for %v", len(commands), took, paid)
	}
}

// BenchmarkReward is a block that pays a pool, from the shares that pool nodes name to the signed last wills. It reports the
// processor time of one of five members.
//
//	go test ./internal/legacy/federation -run '^$' -bench Reward -benchtime 3x
func BenchmarkReward(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			w := newWorld(b, len(all), nil)
			w.newKey("pool")
			shares := workers(n)
			began := processorTime(b)
			for b.Loop() {
				coin := w.reward(10_000_000_000, func(int) pool.Weights { return shares }, all...)
				if c := w.poolCoin(0, coin); c.State != PoolCredited || c.Accounts != n || !c.Will {
					b.Fatalf("%+v", c)
				}
			}
			b.ReportMetric(float64((processorTime(b)-began)/time.Millisecond)/float64(b.N*len(all)), "ms/member")
		})
	}
}

func FuzzDecodePart(f *testing.F) {
	table := pool.Table{{Script: "\x00\x14" + strings.Repeat("a", 20), Amount: 7, Credited: 9}}
	f.Add(codec.Write((&ownersPart{0, treasury.PartIDs(table), table.Encode()}).form))
	f.Fuzz(func(t *testing.T, raw []byte) {
		p, err := decodePart(raw)
		if err != nil {
			return
		}
		p.right() // may say what it likes, and does not panic
		if again := codec.Write(p.form); !bytes.Equal(again, raw) {
			t.Errorf("read %x, wrote %x", raw, again)
		}
	})
}

// Two tables have no miner in common, so their median is empty. Nobody takes that for the owners, nor writes it to disk.
func TestEmptyMedian(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2, nil)
	w.newKey("pool")
	w.reward(1_000_000, func(i int) pool.Weights { return pool.Weights{"\x00\x14" + strings.Repeat(string(rune('a'+i)), 20): 1} }, 0, 1)
	for range 75 {
		w.mine(nil, 0)
	}
	w.kill(0)
	w.start(0)
	if rewards := w.cores[0].sortedRewards(); len(rewards) != 1 || rewards[0].settled != (treasury.PayloadID{}) {
		t.Errorf("%+v", rewards)
	}
}

// A liar gives a few satoshi to each miner, in a table that says when they earned them. A day in the future would decide for ever
// whether they count as idle.
func TestGiftFromTheFuture(t *testing.T) {
	t.Parallel()
	for credited, counts := range map[bitcoin.Height]bool{1: true, math.MaxUint32: false} {
		w := newWorld(t, 4, nil)
		w.newKey("pool")
		table := pool.Apportion(400, workers(100))
		for i := range table {
			table[i].Credited = credited
		}
		id, p := ownersPayload(table)
		p.wanted, w.cores[3].payloads[id] = true, p
		gift := w.deposit(w.poolAddress(0).Script, 400)
		gift.AddTxOut(wire.NewTxOut(0, append([]byte{txscript.OP_RETURN, txscript.OP_DATA_32}, id[:]...)))
		w.mine(nil, 0, gift)
		w.mine(nil, 0)
		if open := w.cores[0].acting.log.state.Open(wire.OutPoint{Hash: gift.TxHash()}); open == counts {
			t.Errorf("earned at block %d; the owners are open: %v", credited, open)
		}
	}
}

//go:build legacy

package membership

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"
	"pgregory.net/rapid"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/protocols"
	_ "github.com/frostfed/frostfed/test/fixed"
)

var (
	exhaustive = flag.Bool("exhaustive", false, "crash every member at every commit")
	every      = flag.Int("every", 3, "tests with many cases run every so many-th of them; 1: all")
)

// TestMain keeps histories few: each is a federation of seven. -rapid.checks asks for
// more.
func TestMain(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "rapid.checks" })
	if !given {
		if err := flag.Set("rapid.checks", "5"); err != nil {
			panic(err) // the flag of a library that is imported here
		}
	}
	os.Exit(m.Run())
}

// A member loses its memory at a commit of a join, before it or after it, and the
// applicant still becomes a member. With -every=1 the four members share the commits among
// them; with -exhaustive each takes all.
func TestCrashAtEveryCommit(t *testing.T) {
	for _, at := range []crashAt{beforeCommit, afterCommit} {
		for victim := range 4 {
			first, step := 2*victim+int(at)-1, 8**every
			if *exhaustive {
				first, step = 0, 1
			}
			for k := first; ; k += step {
				w := newWorld(t, 4, uint64(k))
				n := 0
				w.crash = func(nd *node) crashAt {
					if int(nd.id) != victim {
						return noCrash
					}
					if n++; n-1 == k {
						return at
					}
					return noCrash
				}
				eve := w.applicant(10)
				if w.until(1, 80); !has(w.state(), eve) {
					w.until(2, 80)
				}
				w.mine(15)
				if !has(w.state(), eve) || w.order[victim].m.acting.number() != w.state().Number {
					t.Fatalf("crash of %d at commit %d: not admitted", victim, k)
				}
				if n <= k {
					if k < 8 {
						t.Fatalf("only %d commits", n)
					}
					break
				}
			}
		}
	}
}

// stages are the moments of a join, each with the condition by which it is known.
var stages = []struct {
	name string
	is   func(w *world) bool
}{
	{"collecting", func(w *world) bool { return len(w.honest().m.acting.entries) > 0 }},
	{"keygen", func(w *world) bool { return w.honest().m.acting.phase == generating }},
	{"sealed", func(w *world) bool { return w.honest().m.acting.phase == sealed }},
	{"signed", func(w *world) bool { s := w.honest().m.eras[0].seals; return len(s) > 0 && len(s[0].signed) > 0 }},
	{"mined", func(w *world) bool { return w.honest().m.eras[0].next != nil }},
	{"acting", func(w *world) bool { return w.honest().m.acting.number() == 1 }},
	{"final", func(w *world) bool { return w.honest().m.eras[0].erased }},
}

func TestReorg(t *testing.T) {
	for _, depth := range []int{1, 6, 101} {
		for _, stage := range stages {
			t.Run(fmt.Sprintf("%d/%s", depth, stage.name), func(t *testing.T) {
				w := newWorld(t, 4, uint64(depth))
				w.holdKeys = stage.name == "keygen"
				eve := w.applicant(10)
				for i := 0; !stage.is(w); i++ {
					if w.mine(1); i > 100 {
						t.Fatal("never came to that")
					}
				}
				was := w.honest().m.eras[0]
				mined := was.next != nil
				before := w.honest().m.acting.number()
				w.reorg(depth)
				if before == 1 && depth > 20 && (w.honest().m.acting.number() == 1 && w.honest().m.alive) {
					t.Error("the epoch acts without its transition")
				}
				if mined && depth > 20 && !inPool(w, was) {
					t.Error("the transition is not sent again")
				}
				w.release()
				w.until(1, 120)
				w.mine(15)
				if !has(w.state(), eve) {
					w.until(2, 150)
				}
				if !has(w.state(), eve) || !w.honest().m.eras[0].erased {
					t.Error("not admitted, or the old shares are not erased")
				}
			})
		}
	}
}

func inPool(w *world, r *era) bool {
	for _, tx := range append(w.mempool, flat(w.blocks)...) {
		if tx.TxIn[0].PreviousOutPoint == r.state.ThreadOutPoint() {
			return true
		}
	}
	return false
}

func flat(blocks [][]*wire.MsgTx) (out []*wire.MsgTx) {
	for _, b := range blocks {
		out = append(out, b...)
	}
	return out
}

// liars are ways in which one of four members may be faulty.
var liars = map[string]lie{
	"silent":  {mute: true},
	"garbage": {words: func(_ *world, _ *era, text []byte) [][]byte { return [][]byte{{text[0], 1, 2}, {}, {9}} }},
	"votes for anything": {words: func(w *world, r *era, text []byte) [][]byte {
		out := [][]byte{text}
		for _, en := range r.entries {
			out = append(out, append(append([]byte{wordVote}, en.proposal.id[:]...), 0))
		}
		return out
	}},
	// Blames another one whatever comes of a key generation, and names a key that it made alone.
	"other keys": {words: func(w *world, r *era, text []byte) [][]byte {
		if text[0] != wordReport {
			return [][]byte{text}
		}
		p := &report{ceremony: r.begun.ceremony, bonds: [][32]byte{r.state.Members[(r.self+1)%r.n()].Bond}}
		q := &report{ceremony: r.begun.ceremony, made: true, key: w.draw("mallory")}
		return [][]byte{p.encode(), q.encode()}
	}},
	"gives up": {leads: func(_ *world, v *value) { v.kind = valueAbandon }},
	"sweeps what is not there": {leads: func(_ *world, v *value) {
		if v.kind == valueSeal {
			v.seal.Sweep = []bitcoin.Coin{{OutPoint: wire.OutPoint{Index: 3}, Amount: 1e6}}
		}
	}},
	"fee beyond bounds": {leads: func(_ *world, v *value) {
		if v.kind == valueSeal {
			v.seal.FeeRate = bitcoin.PerVByte(16)
		}
	}},
	"another key": {leads: func(w *world, v *value) {
		if v.kind != valueSeal {
			return
		}
		d := v.seal.Next.Descriptor
		d.Key = w.draw("mallory")
		next, err := epoch.New(d)
		w.must(err)
		v.seal.Next = next
	}},
	// A batch without anybody's proposals, with a member that nobody removed, and a block of
	// another height.
	"other rosters": {leads: func(_ *world, v *value) {
		switch v.kind {
		case valueBatch:
			v.proposals, v.exited = nil, [][32]byte{{1}}
		default:
			v.height++
		}
	}},
}

// One of four lies, with -every=1 in each place, else in one or two: the others go on, and
// agree.
func TestOneOfFourIsFaulty(t *testing.T) {
	for name, liar := range liars {
		for evil := range 4 {
			if (len(name)+evil)%*every != 0 {
				continue
			}
			t.Run(fmt.Sprintf("%s/%d", name, evil), func(t *testing.T) {
				w := newWorld(t, 4, uint64(evil))
				w.order[evil].evil = true
				w.lie = liar
				eve := w.applicant(10)
				w.until(1, 80)
				if !has(w.state(), eve) || w.state().Key == w.draw("mallory") {
					t.Error("not admitted, or not by the key that all made")
				}
				for _, nd := range w.order {
					for _, f := range nd.faults {
						if !w.nodes[f.Culprit].evil {
							t.Errorf("node %d blames honest %d: %+v", nd.id, w.nodes[f.Culprit].id, f)
						}
					}
				}
			})
		}
	}
}

// Seven members, two of which lie, crashes, reorganisations and members that are away for a while:
// the epoch changes.
func TestAnythingGoes(t *testing.T) {
	names := slices.Sorted(maps.Keys(liars))
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(quiet{t, rt}, 7, rapid.Uint64().Draw(rt, "seed"))
		for _, i := range rapid.SliceOfNDistinct(rapid.IntRange(0, 6), 2, 2, rapid.ID).Draw(rt, "evil") {
			w.order[i].evil = true
		}
		w.lie = liars[rapid.SampledFrom(names).Draw(rt, "lie")]
		w.applicant(10)
		w.tellMoves = true
		if rapid.Bool().Draw(rt, "two come, one leaves") {
			w.applicant(11)
			w.leave(w.honest())
		}
		crashes := rapid.IntRange(0, 5).Draw(rt, "crashes")
		w.crash = func(nd *node) crashAt {
			if crashes > 0 && w.rng.IntN(40) == 0 {
				crashes--
				return crashAt(1 + w.rng.IntN(2))
			}
			return noCrash
		}
		for range rapid.IntRange(0, 12).Draw(rt, "steps") {
			switch rapid.IntRange(0, 3).Draw(rt, "step") {
			case 0:
				w.reorg(rapid.IntRange(1, 8).Draw(rt, "depth"))
			case 1:
				nd := w.order[rapid.IntRange(0, 6).Draw(rt, "who")]
				if nd.down = !nd.down; !nd.down {
					w.tip(nd)
					w.settle()
				}
			default:
				w.mine(rapid.IntRange(1, 5).Draw(rt, "blocks"))
			}
		}
		for _, nd := range w.order {
			if nd.down {
				nd.down = false
				w.tip(nd)
			}
		}
		w.settle()
		w.until(1, 250)
		// Of fewer members two may be too many liars.
		evil := 0
		for _, nd := range w.order {
			if nd.evil && has(w.state(), nd) {
				evil++
			}
		}
		if evil <= protocols.MaxFaulty(len(w.state().Members)) {
			w.until(2, 350) // renewed
		}
	})
}

// quiet is a test that fails in rapid's way.
type quiet struct {
	testing.TB
	rt *rapid.T
}

func (q quiet) Helper()                      {}
func (q quiet) Fatal(args ...any)            { q.rt.Fatal(args...) }
func (q quiet) Fatalf(f string, args ...any) { q.rt.Fatalf(f, args...) }
func (q quiet) Error(args ...any)            { q.rt.Error(args...) }
func (q quiet) Errorf(f string, args ...any) { q.rt.Errorf(f, args...) }

// A member that is gone is removed by rule, and pays what silence costs.
func TestSilence(t *testing.T) {
	w := newWorld(t, 4, 3)
	gone := w.order[2]
	gone.down = true
	w.mine(3)
	w.silent = []protocols.NodeID{gone.cfg.Self}
	w.until(1, 80)
	if has(w.state(), gone) {
		t.Fatal("still a member")
	}
	c := w.state().Changes
	if len(c) != 1 || c[0].Class != epoch.Silence || c[0].Kind != epoch.Removed {
		t.Fatalf("changes %+v", c)
	}
	for _, out := range w.transaction(w.state()).TxOut {
		if string(out.PkScript) == string(refund(t, gone)) && out.Value != int64(epoch.MinBond)*95/100 {
			t.Errorf("refund of %d", out.Value)
		}
	}
}

// refund is where a transition pays a member that is gone.
func refund(t *testing.T, gone *node) []byte {
	t.Helper()
	out := epoch.Refund(bitcoin.Regtest, gone.card.Bond)
	return out.Script
}

func (w *world) transaction(s *epoch.State) *wire.MsgTx {
	for _, tx := range flat(w.blocks) {
		if tx.TxHash() == s.TxID {
			return tx
		}
	}
	w.Fatal("not mined")
	return nil
}

// Two cut-off halves decide nothing; together again they do.
func TestPartition(t *testing.T) {
	w := newWorld(t, 4, 5, func(terms *Terms) { terms.Keygen = 80 })
	w.holdKeys = true
	eve := w.applicant(10)
	for i := 0; w.honest().m.acting.phase != generating; i++ {
		if w.mine(1); i > 60 {
			t.Fatal("no batch")
		}
	}
	cut := []*node{w.order[0], w.order[1]}
	for _, nd := range cut {
		nd.down = true
	}
	w.release() // half of them have a key and want to go on
	w.mine(40)
	if r := w.order[3].m.acting; r.slots != 1 {
		t.Errorf("half of the members decided %d", r.slots)
	}
	for _, nd := range cut {
		nd.down = false
	}
	w.tips()
	w.settle()
	w.release()
	w.until(1, 60)
	if !has(w.state(), eve) {
		t.Error("not admitted")
	}
}

// A flood of applications costs deposits to be heard of at all, and of proposals only
// the first few count.
func TestFlood(t *testing.T) {
	w := newWorld(t, 4, 6)
	m := w.order[0].m
	state := w.state()
	for id := range byte(60) {
		nd := w.person(20 + id)
		keys := keysOf(t, nd.id, 0)
		a, err := NewApplication(state.Hash(), Application{Card: nd.card, Refund: script(1), Value: epoch.MinBond,
			Deposit: state.ThreadOutPoint()}, &keys.Bond, [32]byte{}) // somebody else's coin is no deposit
		w.must(err)
		e, err := m.Apply(a.Bytes())
		w.must(err)
		w.apply(w.order[0], e)
		if len(m.waiting) > maxWaiting {
			t.Fatalf("%d applications", len(m.waiting))
		}
	}
	eve := w.applicant(10)
	w.until(1, 60)
	if !has(w.state(), eve) {
		t.Error("crowded out")
	}
	var err error
	n := 0
	for ; err == nil; n++ {
		w.order[1].m.chain.Height++ // else it is the same proposal
		_, err = w.order[1].m.Renew()
	}
	if n != maxProposals+1 {
		t.Errorf("%d proposals, %v", n-1, err)
	}
	// A member that makes more of them all the same is ignored.
	r := w.order[3].m.acting
	liar := r.member(w.order[2].card.Bond)
	words := slices.Clone(w.logs[r.number()])
	for i := range maxProposals + 1 {
		p := Proposal{Kind: Refresh, Expires: bitcoin.Height(100_000 + i)}
		words = append(words, Word{liar, append([]byte{wordProposal}, p.encode()...)})
	}
	w.apply(w.order[3], w.order[3].m.Heard(r.number(), words))
	if f := w.order[3].faults; len(f) == 0 || f[len(f)-1].Culprit != w.order[2].cfg.Self || f[len(f)-1].Detail != "too many proposals" {
		t.Errorf("faults %+v", f)
	}
}

//go:build legacy

package federation

import (
	"errors"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/ledger"
	"github.com/frostfed/frostfed/protocols"
)

// bury adds blocks without waiting for what members say about them.
func (w *world) bury(blocks int) {
	w.Helper()
	for range blocks {
		w.addBlock(nil, 0)
	}
	w.run()
}

// payday adds blocks up to the next payday.
func (w *world) payday() {
	w.Helper()
	w.bury((145 - len(w.blocks)%144) % 144)
}

// derive computes a receive address without the log.
func (w *world) derive(label string, index uint32) bitcoin.Derived {
	w.Helper()
	k, err := w.cores[0].keys.find(label)
	w.must(err)
	d, err := k.root.Derive(bitcoin.Path{Branch: bitcoin.Receive, Index: index})
	w.must(err)
	return d
}

// Shares come back as results of jobs. Blocks that arrive before them are
// searched all the same.
func TestCoinsAreFoundBeforeTheShareIsBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	w.kill(2)
	w.slow[2] = true
	w.start(2)
	if _, err := w.cores[2].keys.find("main"); !errors.Is(err, ErrKeyNotReady) {
		t.Fatalf("the share is there already: %v", err)
	}
	w.fund("main", 1_000_000)
	w.release(2)
	if coins := w.cores[2].Coins(); len(coins) != 1 {
		t.Fatalf("coins %v", coins)
	}
	if got := w.cores[2].Keys()[0]; got.Label != "main" || got.Balance != 1_000_000 {
		t.Fatalf("key %+v", got)
	}
}

// A member that gets the key last looks through the blocks since the ceremony.
func TestRescanForALateKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.mine(nil, 0)
	w.slow[4] = true
	w.newKey("main")
	w.Until(600_000, func() bool { return w.cores[0].Keys()[0].Phase == "complete" })
	w.fund("main", 1_000_000)
	if len(w.cores[4].Coins()) != 0 {
		t.Fatal("the late member has the key already")
	}
	w.release(4)
	if coins := w.cores[4].Coins(); len(coins) != 1 || coins[0].Amount != 1_000_000 {
		t.Fatalf("coins %v", coins)
	}
	rescans := 0
	for _, d := range w.out[4] {
		if _, ok := d.(Rescan); ok {
			rescans++
		}
	}
	if rescans != 1 {
		t.Fatalf("%d rescans", rescans)
	}
}

// A reorganisation moved a payment below the height at which its key was made, and a member reads only the new blocks.
func TestPaymentBelowItsKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	for range 20 {
		w.mine(nil, 0)
	}
	late := w.cores[4]
	e := late.ForgetChain(w.Now)
	e.Out = nil // its node does not answer yet
	w.settle(4, e)
	w.cores[4], w.slow[4] = nil, true
	w.newKey("main")
	w.Until(600_000, func() bool { return w.cores[0].Keys()[0].Phase == "active" })
	payment := w.deposit(w.address(0, "main").Script, 1_000_000)
	for range 3 {
		w.unmineQuietly()
	}
	w.mine(nil, 0, payment)
	for range 3 {
		w.mine(nil, 0)
	}
	w.cores[4] = late
	w.follow(4)
	w.release(4)
	for i, core := range w.cores {
		if coins := core.Coins(); len(coins) != 1 {
			t.Errorf("member %d sees the coins %v", i, coins)
		}
	}
}

// A proposer that names height 0 must not make everybody scan the whole chain.
func TestBirthOfTheProposerIsNotBelieved(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	const top = 20
	for range top {
		w.mine(nil, 0)
	}
	w.do(1, func(core *Core) (Effects, error) {
		_, out, err := core.NewKey(w.Now, "main")
		for _, p := range core.keys.asked {
			p.Birth = 0
		}
		return out, err
	})
	for i, core := range w.cores {
		if from, _ := core.OldestBirth(); len(core.Keys()) != 1 || from != top-settling {
			t.Errorf("member %d searches from %d", i, from)
		}
		for _, d := range w.out[i] {
			if r, ok := d.(Rescan); ok {
				t.Errorf("member %d scans again from %d", i, r.From)
			}
		}
	}
}

// Blocks that replace others may pay a key below the height at which members heard of it: during its ceremony, and later,
// when a member reads them again.
func TestReorgBelowAKey(t *testing.T) {
	t.Parallel()
	for _, during := range []bool{true, false} {
		w := newWorld(t, 4, nil)
		const top = 20
		for range top {
			w.mine(nil, 0)
		}
		if during {
			w.slow[3] = true
		}
		w.newKey("main")
		w.unmine()
		if got, _ := w.cores[3].OldestBirth(); got != top-1-settling {
			t.Errorf("during the ceremony %v: searches from %d, the reorg began at %d", during, got, top)
		}
		w.kill(3)
		w.start(3)
		if got, _ := w.cores[3].OldestBirth(); got != top-1-settling {
			t.Errorf("during the ceremony %v, after a restart: searches from %d", during, got)
		}
	}
}

// One block may pay an address and one that is watched only since then.
func TestFarAddressInTheSameBlock(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	ahead := uint32(w.configs[0].Gap)
	near := w.deposit(w.derive("main", 0).Script, 1000)
	far := w.deposit(w.derive("main", ahead).Script, 2000)
	w.mine(nil, 0, far, near)
	for i, core := range w.cores {
		if len(core.Coins()) != 2 {
			t.Errorf("member %d sees %d coins", i, len(core.Coins()))
		}
	}
}

// Anyone can make outputs without value; they must not stand in the way.
func TestCoinsWithoutValueAreIgnored(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	w.fund("main", 0)
	w.fund("main", 1_000_000)
	w.wantState(w.addList(payouts(t, "week 1", 3, 10_000), 0, 1, 2, 3), StateSigned)
}

func TestBlocksMustConnect(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.mine(nil, 0)
	core := w.cores[0]
	for name, try := range map[string]func() (Effects, error){
		"again":       func() (Effects, error) { return core.BlockConnected(w.Now, 1, w.blocks[1]) },
		"gap":         func() (Effects, error) { return core.BlockConnected(w.Now, 3, w.blocks[1]) },
		"other chain": func() (Effects, error) { return core.BlockConnected(w.Now, 2, &wire.MsgBlock{}) },
		"not the tip": func() (Effects, error) { return core.BlockDisconnected(w.Now, 0, w.blocks[0].BlockHash()) },
		"wrong hash":  func() (Effects, error) { return core.BlockDisconnected(w.Now, 1, chainhash.Hash{1}) },
	} {
		if e, err := try(); !errors.Is(err, ledger.ErrOrder) || len(e.Persist)+len(e.Out) != 0 {
			t.Errorf("%s: %v, effects %v", name, err, e)
		}
	}
	if tip, _ := core.ledger.Tip(); tip.Height != 1 {
		t.Errorf("tip %v", tip)
	}
}

// Records name what they hold; a damaged key must not crash the start.
func TestDamagedRecordKeys(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	for _, key := range []string{"f/b", "f/c", "f/b/x", "f/p/00", "f/a", "f/r/zz", "f/v/" + KeyID{}.String(), "f/x", "f/i", "f/l/" + KeyID{}.String(), "f/q/" + KeyID{}.String(), "f/A/" + KeyID{}.String() + "/0", "nothing"} {
		if _, _, err := Restore(w.Now, w.configs[0], []protocols.Record{{Key: key, Value: []byte{1}}}); err == nil {
			t.Errorf("%q is accepted", key)
		}
	}
}

func decisionsOf[D Decision](w *world, i int) (out []D) {
	for _, d := range w.out[i] {
		if d, ok := d.(D); ok {
			out = append(out, d)
		}
	}
	return out
}

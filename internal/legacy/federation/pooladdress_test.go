//go:build legacy

package federation

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/legacy/dkg"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

// named holds that everybody names the same address for the next block.
func (w *club) named(want string) {
	w.Helper()
	for _, p := range w.people {
		v, err := p.core.Pool()
		if err != nil || v.Address != want {
			w.Errorf("block %d, %s: the next block pays %q, want %s; %v", w.height(), p.card.Name, v.Address, want, err)
		}
	}
}

// One member leaves, another one joins, and a third has no part of the new key. Pool nodes beside them pay the right address all
// the same, before the new one begins and after, also if they start again in between.
func TestPoolAddressWithoutKey(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 5)
	old, late, leaver := w.poolAddress(), w.people[3], w.people[4]
	w.after = func(_ *person, e *Effects) {
		e.Send = slices.DeleteFunc(e.Send, func(env protocols.Envelope) bool {
			return env.To == late.cfg.Self && bytes.Contains(env.Body, []byte("/"+dkg.PartSignature))
		})
	}
	guest := w.apply(10)
	if v, err := guest.core.Pool(); err != nil || v.Address != "" {
		t.Errorf("an applicant names %q, %v", v.Address, err)
	}
	w.do(leaver, func(c *Core) (Effects, error) { return c.Leave(w.Now) })
	w.until("epoch 1 acts", 90, func() bool {
		w.plead()
		return w.acts(1) && slices.Contains(w.members(), guest) && !slices.Contains(w.members(), leaver)
	})
	if late.core.poolKey() != nil {
		t.Fatal("it has its part of the key")
	}
	first := int(w.people[0].core.firstPaid())
	for range 2 {
		w.named(old.Address)
		for _, p := range w.people {
			w.restart(p)
		}
		w.run()
	}
	w.mine(first - 2 - w.height())
	w.named(old.Address)
	w.mine(1)
	next := w.poolAddress()
	if next.Address == old.Address {
		t.Errorf("block %d pays the old address", first)
	}
	w.named(next.Address)
	w.until("the old shares are gone", 30, func() bool { return w.forgotten(0) })
	w.named(next.Address)
}

// A reorganisation replaces the blocks around the first one that pays the new address. The height still says which address a block pays,
// and miners get what the new blocks owe them.
func TestPoolSwitchUndone(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	old := w.poolAddress()
	w.renew(1)
	first := int(w.people[0].core.firstPaid())
	w.mine(first - 2 - w.height())
	w.named(old.Address)
	lost := w.reward(old, 1_000_000, workers(10))
	next := w.poolAddress()
	w.reward(next, 2_000_000, workers(10))
	w.must(w.chain.Invalidate(w.blocks[first-1].BlockHash()))
	w.tell()
	w.named(old.Address)
	w.reward(old, 3_000_000, workers(20))
	w.named(next.Address)
	w.reward(next, 4_000_000, workers(30))
	for _, p := range w.people {
		v, err := p.core.Pool()
		w.must(err)
		if v.Balance != 7_000_000 || len(v.Coins) != 2 || v.Coins[0].Outdated || v.Coins[1].Outdated || len(v.Orphaned) != 2 || v.Orphaned[1].OutPoint != lost {
			t.Errorf("%s: %+v", p.card.Name, v)
		}
	}
}

// Members come and go while a pool finds blocks, some of which reorganisations replace, and members restart at any time. Each block is
// found beside somebody else: a member, one that left or one that just joined. All name the same address, and all miners are paid.
func TestPoolThroughChanges(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	t.Parallel()
	w := newClub(t, 5, func(t *membership.Terms) {
		t.Delay, t.DepositDelay, t.MinEpoch, t.Refresh = 576, 432, 216, 250
		t.Depth, t.Final, t.Window, t.Round, t.Keygen, t.Bump, t.Silent = 2, 4, 20, 2, 10, 4, 10
	})
	w.found()
	rng, work, asked, unknown := rand.New(rand.NewPCG(1, 2)), make(map[chainhash.Hash]pool.Weights), 0, 0
	leave := func(p *person) { w.do(p, func(c *Core) (Effects, error) { return c.Leave(w.Now) }) }
	changes := []func(){func() { w.apply(10) }, func() { leave(w.people[4]) }, func() { leave(w.people[0]) }}
	for w.height() < 700 {
		if n := len(changes); n > 0 && w.height() >= 550-100*n { // from block 250 on
			changes[0]()
			changes = changes[1:]
		}
		w.plead()
		finder := w.people[rng.IntN(len(w.people))]
		switch rng.IntN(20) {
		case 0:
			w.restart(finder)
			w.run()
		case 1:
			w.reorg(1 + rng.IntN(3))
		case 2, 3, 4:
			address, _, err := finder.core.PoolAddress()
			if asked++; err != nil {
				unknown++
				break
			}
			for _, p := range w.people {
				if d, _, err := p.core.PoolAddress(); err == nil && d.Address != address.Address {
					t.Errorf("block %d: %s names %s, and %s %s", w.height()+1, finder.card.Name, address.Address, p.card.Name, d.Address)
				}
			}
			shares := workers(10 + rng.IntN(30))
			coin := w.reward(address, 1_000_000, shares)
			work[coin.Hash] = shares
		}
		w.mine(1)
	}
	if !w.acts(2) || unknown*5 > asked {
		t.Errorf("too little happened: epoch %d; %d of %d times nobody knew the address", w.state().Number, unknown, asked)
	}
	w.mine(300)
	var owed []pool.Table
	for _, b := range w.blocks {
		if shares := work[b.Transactions[0].TxHash()]; shares != nil {
			owed = append(owed, pool.Apportion(1_000_000, shares))
		}
	}
	t.Logf("%d blocks of the pool, %d stayed; epoch %d", len(work), len(owed), w.state().Number)
	w.earned(owed...)
}

// A liar proposes a key and says that it did so at block 0. The pool keeps its address, also after a restart.
func TestLaterKeyIsNotThePools(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.bury(5)
	w.newKey("pool")
	want := w.poolAddress(0).Address
	w.do(3, func(c *Core) (Effects, error) {
		e := c.acting
		p := &ceremony{Label: "other", T: e.t, MinMembers: e.minMembers(), proposer: c.cfg.Self, era: e}
		c.keys.asked[e.proposalID(ceremonyTag, c.cfg.Self, p.encode())] = p
		e.log.outdated = true
		return Effects{}, nil
	})
	w.mine(nil, 0)
	w.kill(1)
	w.start(1)
	w.run()
	for i := range 2 {
		if got, keys := w.poolAddress(i).Address, w.cores[i].Status().Keys; got != want || keys != 2 {
			t.Errorf("member %d has %d keys and the address %s, before %s", i, keys, got, want)
		}
	}
}

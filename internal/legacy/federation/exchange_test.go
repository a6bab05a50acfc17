//go:build legacy

package federation

import (
	"encoding/binary"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// A member names more than others ask for at once, none of which exists, and what another member wants to pay as another
// kind of thing. Still everybody gets that. What the first one no longer names is not asked for any longer.
func TestFetchesForLiar(t *testing.T) {
	t.Parallel()
	const liar = 3
	w := newWorld(t, 4, nil)
	w.newKey("main")
	list := payouts(t, "week 1", 3, 10_000)
	id := [32]byte(list.ID())
	ops := []treasury.Op{treasury.Consent{Kind: treasury.Transaction, Payload: id}}
	for len(ops) < treasury.MaxOps {
		ops = append(ops, treasury.Consent{Kind: treasury.Payout, Payload: treasury.PayloadID(binary.BigEndian.AppendUint32(make([]byte, 28), uint32(len(ops))))})
	}
	w.claim(liar, 1, ops...)
	until := func(what string, done func(*Core) bool) {
		t.Helper()
		for end := w.Now + 10_000; ; w.step() {
			count := 0
			for _, core := range w.cores[:liar] {
				if done(core) {
					count++
				}
			}
			if count == liar {
				return
			}
			if w.Now > end {
				t.Fatalf("%s: %d of %d members", what, count, liar)
			}
		}
	}
	until("ask for what the liar names", func(c *Core) bool { return len(c.acting.log.fetching) == maxFetches+1 })
	_, e, err := w.cores[2].AddPayoutList(w.Now, list, PayoutOptions{})
	w.must(err)
	w.settle(2, e)
	until("have the list of another member", func(c *Core) bool { return c.payloads[id] != nil })
	w.claim(liar, 2, treasury.Withdraw{})
	until("ask for nothing any longer", func(c *Core) bool { return len(c.acting.log.fetching) == 0 })
}

// A list that another member sends does not take the place of the same one that the operator gave meanwhile.
func TestOperatorIsFasterThanOthers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	list := payouts(t, "week 1", 1, 10_000)
	w.addList(list, 0)
	l, out := w.cores[0].acting.log, Effects{}
	id, late, err := decodePayload(fetchPayout, list.Encode())
	w.must(err)
	w.must(l.arrived(w.Now, &out, id, late))
	w.settle(0, out)
	if p := w.cores[0].payloads[id]; !p.wanted || !p.kept {
		t.Error("the operator's list is forgotten with the log's")
	}
}

// A member asks for one table of owners after the other. It asks for the next one, too, if it computed the first itself meanwhile.
func TestNextTableAfterOwnOne(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("main")
	var tables []pool.Table
	var ops []treasury.Op
	for i := range 2 {
		tables = append(tables, pool.Table{{Script: string(friend), Amount: bitcoin.Sat(1000 + i)}})
		ops = append(ops, treasury.Credit{Coin: wire.OutPoint{Index: uint32(i)}, Owners: treasury.OwnersID(tables[i]), Size: uint32(tables[i].Size())})
	}
	w.claim(3, 1, ops...)
	l, out := w.cores[0].acting.log, Effects{}
	asks := func(i int) bool { return l.fetching[item{fetchOwners, treasury.OwnersID(tables[i])}] != nil }
	for end := w.Now + 10_000; !asks(0); w.step() {
		if w.Now > end {
			t.Fatal("the first table is not asked for")
		}
	}
	id, late, err := decodePayload(fetchOwners, tables[0].Encode())
	w.must(err)
	w.cores[0].holdOwners(&out, tables[0])
	w.must(l.arrived(w.Now, &out, id, late))
	if !asks(1) {
		t.Error("the second table is not asked for")
	}
}

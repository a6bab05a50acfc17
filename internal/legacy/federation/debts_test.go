//go:build legacy

package federation

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
)

// Two weeks have the same payees and amounts. Each list has a payment of its own, and names it.
func TestSameAmountsTwice(t *testing.T) {
	t.Parallel()
	w := treasured(t, 5, 1, nil)
	lists := []bitcoin.PayoutList{payouts(t, "week 47", 3, 10_000), payouts(t, "week 48", 3, 10_000)}
	for i := range w.cores { // some operators are faster with one, some with the other
		w.add(i, lists[i%2])
	}
	for i := range w.cores {
		w.add(i, lists[1-i%2])
	}
	w.run()
	w.mineSigned(0)
	w.mineSigned(0)
	if n := w.paid(lists[0]); n != 2 {
		t.Errorf("%d payments", n)
	}
	for i, core := range w.cores {
		views := core.PayoutLists()
		if len(views) != 2 || views[0].State != StateConfirmed || views[1].State != StateConfirmed || views[0].TxID == views[1].TxID {
			t.Errorf("member %d: %+v", i, views)
		}
	}
}

// The others pay another list with the same reference than this member wants. Each list says who wants it.
func TestOthersPayAnotherVersion(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	own, paid := payouts(t, "week 47", 3, 10_000), payouts(t, "week 47", 3, 11_000)
	w.addList(own, 3)
	w.addList(paid, 0, 1, 2)
	want := map[bitcoin.PayoutID]string{own.ID(): "waiting, own true, wanted by [3]", paid.ID(): "approved, own false, wanted by [0 1 2]"}
	for _, v := range w.cores[3].PayoutLists() {
		var by []int
		for i, cfg := range w.configs {
			if slices.ContainsFunc(v.Verdicts, func(m MemberVerdict) bool { return m.Member == cfg.Self && m.Verdict.Allow }) {
				by = append(by, i)
			}
		}
		if got := fmt.Sprintf("%s, own %v, wanted by %v", v.State, v.Own, by); got != want[v.List] {
			t.Errorf("the list of %v: %s, want %s", v.Paid, got, want[v.List])
		}
		delete(want, v.List)
	}
	if len(want) > 0 {
		t.Errorf("not listed: %v", want)
	}
}

// Two operators want one list to be paid from different keys. It is paid once.
func TestOneListFromTwoKeys(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	w.newKey("second")
	w.fund("second", 1_000_000)
	list := payouts(t, "week 47", 3, 10_000)
	for i, key := range []string{"main", "second", "", ""} {
		_, e, err := w.cores[i].AddPayoutList(w.Now, list, PayoutOptions{Key: key})
		if err != nil {
			t.Fatal(err)
		}
		w.settle(i, e)
	}
	w.run()
	w.mineSigned(0)
	w.mineSigned(0)
	if n := w.paid(list); n != 1 {
		t.Errorf("paid %d times", n)
	}
}

// A payout hangs and gets a higher fee, but then a block holds the first transaction. The list names
// that one, also when it is settled.
func TestListNamesWhatPaidIt(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	id := w.addList(payouts(t, "week 47", 3, 100_000), 0, 1, 2, 3)
	first, err := w.cores[0].Request(id.String())
	if err != nil || first.State != StateSigned {
		t.Fatalf("%+v: %v", first, err)
	}
	tx := w.cores[0].acting.log.payments[first.TxID].signed
	w.bury(5)
	if raised, _ := w.cores[0].Request(id.String()); raised.State != StateSigned || raised.TxID == first.TxID {
		t.Fatalf("not raised: %+v", raised)
	}
	w.mine(nil, 0, tx)
	for _, blocks := range []int{0, treasury.Final} {
		w.bury(blocks)
		for i, core := range w.cores {
			if v := core.PayoutLists()[0]; v.State != StateConfirmed || v.TxID != first.TxID || int(v.Height) != len(w.blocks)-1-blocks {
				t.Errorf("%d blocks later, member %d: %+v", blocks, i, v)
			}
		}
	}
}

// What one member knows of payments, all know: those that were away, and all of them after a restart.
func TestMembersKnowTheSame(t *testing.T) {
	t.Parallel()
	w := treasured(t, 5, 2, nil)
	w.kill(3)
	w.kill(4)
	list := payouts(t, "week 47", 3, 10_000)
	id := w.addList(list, 0, 1, 2) // without a quorum
	w.start(3)
	w.start(4)
	w.run()
	same := func(when string, state State, consents int) {
		t.Helper()
		keys := w.cores[0].Keys()[0]
		for i, core := range w.cores {
			v, err := core.Request(id.String())
			if err != nil || v.State != state || len(v.Verdicts) != consents {
				t.Errorf("%s: member %d: %v, %s, verdicts %v", when, i, err, v.State, v.Verdicts)
			}
			if k := core.Keys()[0]; k.Balance != keys.Balance || k.Pending != keys.Pending || state == StateSigned && k.Pending == 0 {
				t.Errorf("%s: member %d: balance %v, of which payments spend %v", when, i, k.Balance, k.Pending)
			}
		}
	}
	same("three of five want it", StateWaiting, 3)
	w.addList(list, 4)
	w.bury(3) // now the log says that it is signed, for those that did not sign
	same("the fourth consents", StateSigned, 4)
	for i := range w.cores {
		w.kill(i)
	}
	for i := range w.cores {
		w.start(i)
	}
	w.run()
	same("all restarted", StateSigned, 4)
}

// A transaction lacked one consent and expired. The member that could give it now returns with an older
// disk, and hears from the others before it has read the blocks since: it judges nothing by the blocks that it
// knows.
func TestBehindTheChain(t *testing.T) {
	t.Parallel()
	const late = 3
	w := treasured(t, 4, 1, func(i int, cfg *Config) {
		if i < 2 { // the others do not know the payee
			friendly(i, cfg)
		}
	})
	w.older = true
	id := w.signPSBT(1, w.foreignTx(1, 500, friend), false)
	disk := maps.Clone(w.Nodes[late].Disk)
	if d := w.cores[0].acting.log.state.Debt(treasury.DebtID(id)); d == nil || d.Consents(d.Claims[0].Payload) != 2 {
		t.Fatalf("%+v", d)
	}
	w.kill(late)
	w.bury(expiry + 1)

	w.Nodes[late].Disk = disk
	friendly(late, &w.configs[late])
	w.Start(late)
	core := w.cores[late]
	w.settle(late, core.ChainReady(w.Now, true))
	for i, other := range w.cores[:late] {
		w.settle(late, core.PeerUp(w.Now, w.configs[i].Self))
		w.settle(i, other.PeerUp(w.Now, w.configs[late].Self))
	}
	w.run()
	if int(core.height()) == len(w.blocks)-1 {
		t.Fatal("the member knows all blocks")
	}
	for range 2 {
		for i, core := range w.cores {
			if s := core.acting.log.state; len(s.Live()) != 0 || s.Debt(treasury.DebtID(id)) != nil {
				t.Errorf("member %d: the transaction is back", i)
			}
		}
		w.follow(late)
		w.run()
	}
	w.wantState(w.addList(payouts(t, "week 47", 3, 10_000), 0, 1, 2, 3), StateSigned)
}

// A hundred and one blocks are replaced, and the payment of a settled list is in none of the new ones.
// Members say so, and do not pay it again by themselves, whoever asks for it. Later a block may hold it again.
func TestSettledPaymentUndone(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	fork := len(w.blocks)
	list := payouts(t, "week 47", 3, 10_000)
	id := w.addList(list, 0, 1, 2, 3)
	request, _ := w.cores[0].Request(id.String())
	tx := w.cores[0].acting.log.payments[request.TxID].signed
	w.mineSigned(0)
	w.bury(treasury.Final)
	w.wantState(id, StateConfirmed)
	for len(w.blocks) > fork {
		w.unmineQuietly()
	}
	w.bury(treasury.Final + 2)
	for i := range w.cores { // what they remember is on disk
		if !slices.Contains(w.out[i], Decision(RequestUndone{id, request.TxID, bitcoin.Height(fork)})) {
			t.Errorf("member %d does not say that the payment is undone", i)
		}
		w.kill(i)
		w.start(i)
	}
	w.run()
	w.wantState(id, StateSigned)
	for i, core := range w.cores {
		if v := core.PayoutLists()[0]; v.State != StateSigned || v.Waits == "" || v.Height != 0 {
			t.Errorf("member %d: %+v", i, v)
		}
	}
	for i := range w.cores {
		w.add(i, list)
	}
	w.run()
	w.mineSigned(0)
	if n := w.paid(list); n != 0 {
		t.Errorf("paid %d times more", n)
	}
	w.mine(nil, 0, tx)
	w.wantState(id, StateConfirmed)
	w.wantState(w.addList(payouts(t, "week 47, again", 3, 10_000), 0, 1, 2, 3), StateSigned)
}

// A member that lost its database knows from the others which lists were paid, as people name them, and in which block.
func TestPaidListsAfterLostDisk(t *testing.T) {
	t.Parallel()
	w := treasured(t, 4, 1, nil)
	w.addList(payouts(t, "week 47", 3, 10_000), 0, 1, 2, 3)
	w.mineSigned(0)
	w.bury(treasury.Final)
	w.kill(2)
	clear(w.Nodes[2].Disk)
	w.configs[2].ScanFrom, w.configs[2].Restored, w.older = 1, true, true
	w.start(2)
	w.run()
	want, got := w.cores[0].PayoutLists(), w.cores[2].PayoutLists()
	if len(got) != 1 || got[0].State != StateConfirmed || got[0].Title != (treasury.Title{Reference: "week 47", Payees: 3}) || got[0].Paid == 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, others know %+v", got, want)
	}
}

// A liar says thousands of words about the members, other ones first to each of them. All hear the same
// in the same order, and the next epoch begins on time.
func TestVotesWithoutEnd(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	liar := w.people[3]
	w.faulty[liar.cfg.Self] = true
	e := liar.core.acting
	vote := func(n int) treasury.Op {
		return treasury.Say{Text: string(slices.Concat([]byte{3, byte(n), byte(n >> 8)}, make([]byte, 31)))}
	}
	flood := func(round int) {
		for i, p := range w.people[:3] {
			c := &treasury.Command{Author: e.index, Counter: p.core.acting.log.state.Counter(e.index) + 1 + uint64(i)}
			for k := range treasury.MaxOps {
				c.Ops = append(c.Ops, vote(1_000*i+treasury.MaxOps*round+k))
			}
			digest := c.Digest(e.log.name)
			sig, err := e.host.Sign(digest[:], [32]byte{1})
			w.must(err)
			c.Sig = sig
			w.must(p.core.acting.log.takeCommand(w.Now, new(Effects), liar.cfg.Self, c.Encode()))
		}
		w.run()
	}
	for round := range 20 {
		flood(round)
	}
	words := 0
	for _, word := range w.people[0].core.acting.log.state.Words() {
		if word.Author == e.index {
			words++
		}
	}
	if words < 1_000 {
		t.Fatalf("the log holds %d words of the liar", words)
	}
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 1 acts", 40, func() bool { return w.acts(1) && len(w.members()) >= 3 })
}

// One of four is silent, and the nodes of the others estimate fees that are far apart. The epoch ends
// all the same.
func TestFeeEstimatesApart(t *testing.T) {
	t.Parallel()
	w := foundedClub(t, 4)
	w.kill(w.people[3])
	for i, rate := range []int64{1, 5, 15} {
		w.settle(w.people[i], w.people[i].core.FeeRate(w.Now, bitcoin.PerVByte(rate)))
	}
	w.do(w.people[1], func(c *Core) (Effects, error) { return c.Renew(w.Now) })
	w.until("epoch 1 acts", 100, func() bool { return w.acts(1) })
}

// A member was away while others paid a list. It has read the block with the payment before it hears of that, and tells
// of it all the same: its operator's programs may wait for that.
func TestPaidWhileAway(t *testing.T) {
	t.Parallel()
	const late = 3
	for name, blocks := range map[string]int{"not settled": 1, "settled": treasury.Final + 1} {
		t.Run(name, func(t *testing.T) {
			w := treasured(t, 4, 1, nil)
			w.kill(late)
			id := w.addList(payouts(t, "week 47", 3, 10_000), 0, 1, 2)
			w.mineSigned(0)
			height := bitcoin.Height(len(w.blocks) - 1)
			w.bury(blocks)
			paid, err := w.cores[0].Request(id.String())
			if err != nil || paid.State != StateConfirmed {
				t.Fatalf("%+v: %v", paid, err)
			}
			w.out[late] = nil
			w.start(late)
			w.run()
			if !slices.Contains(w.out[late], Decision(RequestConfirmed{id, paid.TxID, height})) {
				t.Error("the member does not say that the list is paid")
			}
		})
	}
}

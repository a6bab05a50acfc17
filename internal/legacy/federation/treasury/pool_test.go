//go:build legacy

package treasury

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

// reward mines a block whose coinbase pays the pool's address, and returns the coin.
func (w *world) reward(amount bitcoin.Sat) wire.OutPoint {
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: chainhash.Hash{0xfe}, Index: uint32(len(w.txs))}})
	tx.AddTxOut(wire.NewTxOut(int64(amount), w.script(bitcoin.Pool, 0)))
	id := tx.TxHash()
	w.txs[id], w.rewards[id] = tx, true
	w.mine(id)
	return wire.OutPoint{Hash: id}
}

// owns makes a table of n owners whose parts are as 1 to 2 to 3.
func (w *world) owns(amount bitcoin.Sat, n int) pool.Table {
	weights := make(pool.Weights)
	for i := range n {
		weights[string(slices.Concat([]byte{0, 20}, chainhash.HashB(binary.BigEndian.AppendUint32(nil, uint32(i)))[:20]))] = uint64(i + 1)
	}
	t := pool.Apportion(amount, weights)
	for i := range t {
		t[i].Credited = w.tip()
	}
	return t
}

// credit has members say who owns a coin.
func (w *world) credit(coin wire.OutPoint, t pool.Table, members ...int) {
	id := OwnersID(t)
	w.owners[id] = t
	w.say(Credit{Coin: coin, Owners: id, Size: uint32(len(t.Encode()))}, members...)
	w.settle()
}

// received is what the chain paid to a script.
func (w *world) received(script string) (sat bitcoin.Sat) {
	for _, b := range w.blocks {
		for _, id := range b.txs {
			for _, o := range w.txs[id].TxOut {
				if string(o.PkScript) == script {
					sat += bitcoin.Sat(o.Value)
				}
			}
		}
	}
	return sat
}

// live returns the attempts of paydays.
func (w *world) paydays() []*Attempt {
	return slices.DeleteFunc(slices.Clone(w.state.Live()), func(a *Attempt) bool { return w.state.Debt(a.Debt).Kind != Payday })
}

// until mines blocks, with what is signed in them, until the tip has a height.
func (w *world) until(height bitcoin.Height) {
	for w.tip() < height {
		w.mine(w.candidates()...)
		w.settle()
	}
}

// A member that was offline when the others decided a payday has to fetch the tables of its coins first.
func TestPaydayWithoutTables(t *testing.T) {
	w := funded(t, 4, 3, 1)
	coin, table := w.reward(btc/10), w.owns(btc/10, 300)
	w.credit(coin, table, upTo(4)...)
	w.until(145)
	payday := w.paydays()[0]
	delete(w.owners, OwnersID(table))
	if _, err := w.state.Rebuild(payday, w.view()); !errors.Is(err, ErrWaits) || errors.Is(err, ErrInvalid) {
		t.Errorf("without the table: %v", err)
	}
	w.owners[OwnersID(table)] = table
	if spend, err := w.state.Rebuild(payday, w.view()); err != nil || spend.TxID() != payday.TxID {
		t.Errorf("with it: %v", err)
	}
}

// A leader that leaves one miner out of a payday, and gives its part to the next one, gets no votes.
func TestPaydayLeavesOutNobody(t *testing.T) {
	w := funded(t, 4, 3, 1)
	coin, table := w.reward(btc/10), w.owns(btc/10, 300)
	w.credit(coin, table, upTo(4)...)
	w.until(143)
	for len(w.paydays()) == 0 {
		w.mine()
		short := slices.Clone(table[1:])
		short[0].Amount += table[0].Amount
		w.owners[OwnersID(table)] = short
		raw := w.state.Propose(w.anchor(), w.view(), nil)
		w.owners[OwnersID(table)] = table
		if e, err := DecodeEntry(raw); err == nil && len(e.Attempts) == 1 {
			if _, err := w.state.Check(raw, w.view()); !errors.Is(err, ErrInvalid) {
				t.Fatalf("a payday without one miner: %v", err)
			}
			return
		}
		w.settle()
	}
	t.Error("the leader proposed no payday")
}

// A member that reads old blocks again says who owned a coin that a payday spent long ago. Nobody hears it: the log would
// hold other owners than those that were paid.
func TestOwnersOfSpentCoin(t *testing.T) {
	w := funded(t, 4, 1, 1)
	coin := w.reward(btc)
	w.credit(coin, w.owns(btc, 10), 0)
	w.until(145)
	w.sign()
	w.until(146 + Final)
	if len(w.state.Rewards()) != 0 || len(w.state.History()) != 1 {
		t.Fatalf("%d coins are left, and %d paydays are settled", len(w.state.Rewards()), len(w.state.History()))
	}
	table := w.owns(btc, 11)
	w.owners[OwnersID(table)] = table
	w.say(Credit{Coin: coin, Owners: OwnersID(table), Size: uint32(table.Size())}, 1)
	if e := w.decide(); e != nil {
		t.Errorf("the log has %+v", e)
	}
}

// Miners are paid once a day what t members credited them alike, if that is worth the fee. Miners that are not
// paid own the change, and are paid when it is.
func TestPayday(t *testing.T) {
	w := funded(t, 5, 4, 1)
	var owed pool.Table
	for range 3 {
		coin := w.reward(btc / 10)
		table := w.owns(btc/10, 300)
		w.credit(coin, table, 0, 1, 2)
		if r := w.state.Reward(coin); r == nil || r.Owners != (PayloadID{}) {
			t.Fatal("three of five decide")
		}
		other := w.owns(btc/10, 299)
		w.credit(coin, other, 3)
		w.credit(coin, table, 4)
		if r := w.state.Reward(coin); r.Owners != OwnersID(table) {
			t.Fatal("four do not")
		}
		w.credit(coin, other, 4)
		if w.state.Reward(coin).Owners != OwnersID(table) {
			t.Fatal("the owners of a coin changed")
		}
		owed = pool.Join(owed, table)
	}
	w.until(143)
	if len(w.paydays()) != 0 {
		t.Fatal("paid before the day is over")
	}
	w.until(145)
	days := w.paydays()
	if len(days) != 1 || len(days[0].Inputs) != 3 || days[0].Left == (PayloadID{}) {
		t.Fatalf("paydays %v", days)
	}
	if l := w.list("beside it", 1000, 2); true {
		w.say(l, upTo(5)...)
		w.settle()
		if a := w.state.Attempts(l.Debt); len(a) != 1 || slices.ContainsFunc(a[0].Inputs, func(o wire.OutPoint) bool { return w.rewards[o.Hash] || o.Hash == days[0].TxID }) {
			t.Error("a payout spends what belongs to miners")
		}
	}
	w.signed[days[0].TxID] = true
	w.until(300)
	left := w.owners[days[0].Left]
	for _, a := range owed {
		got, waits := w.received(a.Script), left.Find(a.Script).Amount
		if (got == 0) == (waits == 0) || got > 0 && got*100 < a.Amount*99 || waits != 0 && waits != a.Amount {
			t.Fatalf("of %v somebody got %v, and %v is left", a.Amount, got, waits)
		}
	}
	if rewards := w.state.Rewards(); len(rewards) != 1 || rewards[0].Owners != days[0].Left {
		t.Errorf("%d coins of the pool are left", len(rewards))
	}
	restored, err := Restore(w.rules, testLog, w.state.Snapshot())
	if err != nil || restored.Hash() != w.state.Hash() {
		t.Errorf("restored: %v", err)
	}
	coin := w.reward(btc / 10)
	w.credit(coin, w.owns(btc/10, 300), upTo(5)...)
	w.until(500)
	if days := w.paydays(); len(days) != 1 || len(days[0].Inputs) != 2 {
		t.Errorf("the next payday does not spend the change: %v", days)
	}
}

// A payday that no miner takes is made again at a higher rate, from the same coins. So at most one confirms.
func TestPaydayIsRaised(t *testing.T) {
	w := funded(t, 5, 4, 1)
	coin := w.reward(btc)
	w.credit(coin, w.owns(btc, 10), upTo(5)...)
	w.until(144)
	for w.tip() < 200 {
		w.mine()
		w.settle()
		for _, a := range w.paydays() {
			w.signed[a.TxID] = true
		}
	}
	days := w.paydays()
	if len(days) < 2 {
		t.Fatalf("%d attempts", len(days))
	}
	for i, a := range days {
		if i > 0 && (a.Rate <= days[i-1].Rate || a.Fee <= days[i-1].Fee || !w.state.Exclusive(a, days[i-1])) {
			t.Errorf("attempt %d pays %v at %v after %v at %v", i, a.Fee, a.Rate, days[i-1].Fee, days[i-1].Rate)
		}
	}
	w.until(310)
	if len(w.paydays()) != 0 || len(w.state.Rewards()) != 0 {
		t.Errorf("%d paydays and %d coins are left", len(w.paydays()), len(w.state.Rewards()))
	}
}

// Members that see different tables fix them after half a day, and agree on a median.
func TestTablesDiffer(t *testing.T) {
	w := funded(t, 4, 3, 1)
	coin := w.reward(btc)
	for m := range 4 {
		w.credit(coin, w.owns(btc, 100+m), m)
	}
	w.until(w.state.Reward(coin).Born + settleAfter - 1)
	w.say(Credit{Coin: coin}, 0)
	w.settle()
	if w.state.Reward(coin).Fixed != nil {
		t.Fatal("fixed too early")
	}
	w.mine()
	w.say(Credit{Coin: coin}, 0)
	w.settle()
	r := w.state.Reward(coin)
	if r.Fixed == nil {
		t.Fatal("not fixed")
	}
	var tables []pool.Table
	for _, id := range r.Fixed {
		tables = append(tables, w.owners[id])
	}
	w.credit(coin, pool.Settle(btc, w.tip(), tables), upTo(4)...)
	if w.state.Reward(coin).Owners == (PayloadID{}) {
		t.Error("still open")
	}
}

// One member cannot have the others keep tables without end. But members that agree do not wait for room.
func TestRoomForTables(t *testing.T) {
	w := funded(t, 4, 3, 1)
	coin, table := w.reward(btc), w.owns(btc, 10)
	w.credit(coin, table, 1)
	said := Credit{Coin: coin, Owners: OwnersID(table), Size: uint32(table.Size())}
	says := func(size int) Credit {
		return Credit{Coin: wire.OutPoint{Index: 7}, Owners: PayloadID{1}, Size: uint32(size)}
	}
	room := func(author, spare int, ops ...Op) bool { return w.state.Room(author, ops, w.view(), spare) }
	coins := func(n int) (ops []Op) {
		for i := range n {
			ops = append(ops, Credit{Coin: wire.OutPoint{Index: uint32(i)}, Owners: PayloadID{1}})
		}
		return ops
	}
	left := maxTables - table.Size()
	for _, c := range []struct {
		what string
		got  bool
		want bool
	}{
		{"as much as there is room for", room(1, 0, says(left)), true},
		{"a byte more", room(1, 0, says(left+1)), false},
		{"a byte to spare", room(1, 1, says(left)), false},
		{"another table in the place of its first one", room(1, 0, Credit{Coin: coin, Owners: PayloadID{2}, Size: maxTables}), true},
		{"two tables for one coin", room(1, 0, says(left), says(1)), false},
		{"as many coins as there is room for", room(1, 0, coins(maxOpen-1)...), true},
		{"a coin more", room(1, 0, coins(maxOpen)...), false},
		{"payloads", room(1, 0, Consent{Size: maxBytes}), true},
		{"payloads with a byte more", room(1, 0, Consent{Size: maxBytes}, Consent{Size: 1}), false},
		{"another member", room(2, 0, says(left+1)), true},
		{"the table of another member, without any room", room(2, maxTables, said), true},
	} {
		if c.got != c.want {
			t.Errorf("%s: %v", c.what, c.got)
		}
	}
	err := w.state.clone().command(&Command{Author: 1, Counter: 1 << 20, Ops: []Op{says(left + 1)}}, &sight{View: w.view(), s: w.state})
	if !errors.Is(err, ErrWaits) || !strings.Contains(err.Error(), "names more") {
		t.Errorf("a command with a byte more: %v", err)
	}
	w.credit(coin, table, 0, 2)
	if !room(1, 0, says(maxTables)) {
		t.Error("a coin whose owners are decided takes room")
	}
}

// A table for 100,000 miners has a name, whatever their scripts are, and parts that fit into messages.
func TestPartsOfOwners(t *testing.T) {
	const longest = 1 + 34 + 8 + 4 // an account
	table := make(pool.Table, (MaxOwners-1)/longest)
	for i := range table {
		table[i] = pool.Account{Script: fmt.Sprintf("\x51\x20%032d", i), Amount: 1}
	}
	if len(table) < 100_000 || table.Size() > MaxOwners {
		t.Errorf("%d accounts have %d bytes", len(table), table.Size())
	}
	if n := len(PartIDs(table)) / len(PayloadID{}); n < 2 || n > MaxParts {
		t.Errorf("%d parts", n)
	}
	small := table[:10]
	if OwnersID(small) != PartID(small.Encode()) {
		t.Error("a small table has another name")
	}
}

// A coin that a last will spent, or whose block left the chain, is forgotten when that is for ever.
func TestRewardIsGone(t *testing.T) {
	w := funded(t, 4, 3, 1)
	spent, orphaned := w.reward(btc), w.reward(btc)
	w.credit(spent, w.owns(btc, 10), upTo(4)...)
	w.credit(orphaned, w.owns(btc, 10), upTo(4)...)
	w.undo()
	will := wire.NewMsgTx(2)
	will.AddTxIn(&wire.TxIn{PreviousOutPoint: spent})
	will.AddTxOut(wire.NewTxOut(1000, []byte{0x51}))
	w.txs[will.TxHash()] = will
	w.mine(will.TxHash())
	at := w.tip()
	w.until(at + Final - 2)
	if n := len(w.state.Rewards()); n != 2 {
		t.Fatalf("%d coins too early", n)
	}
	w.until(at + Final + 5)
	if n := len(w.state.Rewards()); n != 0 {
		t.Errorf("%d coins are left", n)
	}
}

// BenchmarkPayday is a payday of so many accounts, proposed, checked and folded by one member.
func BenchmarkPayday(b *testing.B) {
	for _, n := range []int{1000, 3000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			w := funded(b, 5, 4, 1)
			coin := w.reward(100 * btc)
			w.credit(coin, w.owns(100*btc, n), upTo(5)...)
			w.until(143)
			w.mine()
			for b.Loop() {
				raw := w.state.Propose(w.anchor(), w.view(), nil)
				if _, err := w.state.Check(raw, w.view()); err != nil {
					b.Fatal(err)
				}
				if _, err := w.state.Fold(raw); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// TestPoolHistories mixes rewards that members see alike or not, paydays that few sign or no miner takes, last wills that
// somebody sends, and reorganisations. Each owner of each coin in the chain is paid once, or still owns it.
func TestPoolHistories(t *testing.T) {
	t.Parallel()
	for seed := range max(3, *seeds/4) {
		w := newWorld(t, 4, 3, uint64(seed))
		w.mine()
		credited := make(map[wire.OutPoint]pool.Table)
		wills := make(map[chainhash.Hash]bool)
		for w.tip() < 700 {
			calm := w.tip() > 420
			if !calm && w.rand.IntN(12) == 0 {
				amount := btc / 100 * bitcoin.Sat(1+w.rand.IntN(50))
				coin := w.reward(amount)
				credited[coin] = w.owns(amount, 3+w.rand.IntN(30))
				for _, m := range upTo(4) {
					switch {
					case m == 0 && w.rand.IntN(2) == 0:
						w.credit(coin, w.owns(amount, 2), m) // it lies, or its pool node is behind
					case w.rand.IntN(4) > 0:
						w.credit(coin, credited[coin], m)
					}
				}
			}
			for _, coin := range slices.SortedFunc(maps.Keys(credited), bitcoin.CompareOutPoints) { // members that were wrong or away agree in the end
				if r := w.state.Reward(coin); w.rand.IntN(20) == 0 && w.height(coin.Hash) != 0 && w.view().coins[coin].SpentAt == 0 && (r == nil || r.Owners == PayloadID{}) {
					w.credit(coin, credited[coin], upTo(4)...)
				}
			}
			w.settle()
			for _, a := range w.state.Live() {
				if calm || w.rand.IntN(6) == 0 {
					w.signed[a.TxID] = true
				}
			}
			for _, r := range w.state.Rewards() {
				c, ok := w.view().Coin(r.Coin)
				if owners := w.owners[r.Owners]; !calm && ok && c.SpentAt == 0 && owners != nil && w.rand.IntN(1000) == 0 {
					will, err := Will(w.key, c.Coin, owners, pool.Ladder[0])
					if err != nil {
						t.Fatal(err)
					}
					w.txs[will[0].TxID()], wills[will[0].TxID()] = will[0].Tx, true
				}
			}
			if !calm && w.rand.IntN(30) == 0 {
				for range min(w.rand.IntN(12), len(w.blocks)-5) {
					w.undo()
				}
			}
			known := slices.Collect(maps.Keys(wills))
			slices.SortFunc(known, func(a, b chainhash.Hash) int { return bytes.Compare(a[:], b[:]) })
			w.mine(slices.DeleteFunc(append(w.candidates(), known...), func(chainhash.Hash) bool { return !calm && w.rand.IntN(3) == 0 })...)
		}
		owed := make(map[string]bitcoin.Sat)
		for coin, table := range credited {
			if w.height(coin.Hash) == 0 {
				continue
			}
			if r := w.state.Reward(coin); r != nil && r.Owners != OwnersID(table) {
				t.Errorf("seed %d: a coin has owners that three members did not name", seed)
			}
			for _, a := range table {
				owed[a.Script] += a.Amount
			}
		}
		left := make(map[string]bitcoin.Sat)
		for _, r := range w.state.Rewards() {
			if c, ok := w.view().Coin(r.Coin); ok && c.SpentAt == 0 {
				for _, a := range w.owners[r.Owners] {
					left[a.Script] += a.Amount
				}
			}
		}
		paid := 0
		for script, sat := range owed {
			got := w.received(script)
			if all := got + left[script]; all > sat || all < sat-sat/50-1000 {
				t.Errorf("seed %d: somebody is owed %v, got %v and owns %v", seed, sat, got, left[script])
			}
			if got > 0 {
				paid++
			}
		}
		if paid == 0 {
			t.Errorf("seed %d: nobody was paid", seed)
		}
	}
}

// Strangers give the pool hundreds of small coins, and name owners whom all members know. Miners are paid as
// before, and the next block pays from the other coins.
func TestPaydayOfManyCoins(t *testing.T) {
	w := funded(t, 4, 3, 1)
	coin, table := w.reward(btc), w.owns(btc, 10)
	w.credit(coin, table, upTo(4)...)
	dust := w.owns(100_000, 1)
	w.owners[OwnersID(dust)] = dust
	var gifts []chainhash.Hash
	for range 300 {
		tx := wire.NewMsgTx(2)
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: chainhash.Hash{0xfd}, Index: uint32(len(w.txs))}})
		tx.AddTxOut(wire.NewTxOut(100_000, w.script(bitcoin.Pool, 0)))
		w.txs[tx.TxHash()] = tx
		gifts = append(gifts, tx.TxHash())
	}
	w.mine(gifts...)
	for i, id := range gifts {
		if i%100 == 0 {
			w.settle() // a command has no room for all
		}
		w.say(Credit{Coin: wire.OutPoint{Hash: id}, Owners: OwnersID(dust), Size: uint32(len(dust.Encode()))}, upTo(3)...)
	}
	w.until(145)
	days := w.paydays()
	if len(days) != 1 || len(days[0].Inputs) != maxCoins || !slices.Contains(days[0].Inputs, coin) {
		t.Fatalf("%d coins of the pool, and %d paydays", len(w.state.Rewards()), len(days))
	}
	w.signed[days[0].TxID] = true
	w.until(147)
	for _, a := range table {
		if got := w.received(a.Script); got*100 < a.Amount*99 {
			t.Errorf("a miner got %v of %v", got, a.Amount)
		}
	}
	days = slices.DeleteFunc(w.paydays(), func(a *Attempt) bool { return w.signed[a.TxID] })
	if len(days) != 1 || len(days[0].Inputs) != 301-maxCoins {
		t.Errorf("the other coins are not spent at once: %v", days)
	}
}

// A miner named the pool's address of a later epoch, and that has come. Its payment is no change.
func TestPaydayToThePool(t *testing.T) {
	w := funded(t, 4, 3, 1)
	hub := string(w.script(bitcoin.Pool, 0))
	coin := w.reward(btc)
	w.credit(coin, pool.Apportion(btc, pool.Weights{hub: 1e4, string(w.script(bitcoin.Receive, 7)): 5, string(w.script(bitcoin.Receive, 8)): 1, string(w.script(bitcoin.Receive, 9)): 1e5}), upTo(4)...)
	w.until(145)
	days := w.paydays()
	if len(days) != 1 || len(days[0].Own) != 1 || days[0].Left == (PayloadID{}) {
		t.Fatalf("%+v", days[0])
	}
	if left := w.owners[days[0].Left]; left.Sum() != days[0].Own[0].Amount {
		t.Errorf("the change has %v, and its owners %v", days[0].Own[0].Amount, left.Sum())
	}
}

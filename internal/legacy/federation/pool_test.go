//go:build legacy

package federation

import (
	"cmp"
	"encoding/binary"
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/internal/legacy/membership"
	"github.com/frostfed/frostfed/internal/legacy/pool"
)

func workers(n int) pool.Weights {
	w := make(pool.Weights)
	for i := range n {
		w[string(slices.Concat([]byte{0, 20}, chainhash.HashB(binary.BigEndian.AppendUint32(nil, uint32(i)))[:20]))] = uint64(100 + i)
	}
	return w
}

func (w *world) poolAddress(i int) bitcoin.Derived {
	w.Helper()
	address, _, err := w.cores[i].PoolAddress()
	w.must(err)
	return address
}

// reward mines a block that pays the pool, and has the pool nodes of some members tell the shares.
func (w *world) reward(amount int64, shares func(member int) pool.Weights, members ...int) wire.OutPoint {
	w.Helper()
	w.mine(w.poolAddress(members[0]).Script, amount)
	block := w.blocks[len(w.blocks)-1]
	for _, i := range members {
		w.do(i, func(core *Core) (Effects, error) {
			return core.RewardShared(w.Now, block.BlockHash(), pool.Shares{Weights: shares(i)})
		})
	}
	return wire.OutPoint{Hash: block.Transactions[0].TxHash()}
}

func (w *world) poolCoin(i int, coin wire.OutPoint) PoolCoin {
	w.Helper()
	v, err := w.cores[i].Pool()
	w.must(err)
	for _, c := range v.Coins {
		if c.OutPoint == coin {
			return c
		}
	}
	return PoolCoin{}
}

// signedBalances holds that all members have the same statement about what miners are owed, signed with the pool's key.
func (w *world) signedBalances(owed bitcoin.Sat) {
	w.Helper()
	w.run()
	address := w.poolAddress(0)
	for i, core := range w.cores {
		v, err := core.Pool()
		if err != nil || v.Signed == nil {
			w.Fatalf("member %d has no signed balances: %v", i, err)
		}
		root := core.Balances().Root()
		if !v.Signed.Valid() || v.Signed.Signer != address.OutputKey || !v.Signed.States(root) || root.Sum != owed {
			w.Errorf("member %d: %d sat are owed, and signed is %s", i, int64(root.Sum), v.Signed.Text)
		}
	}
}

// Miners whose rewards came through the federation are paid by a payday, and nobody signs that before the last
// will of its change exists. All wills are valid transactions.
func TestPoolPaysMiners(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("pool")
	same := func(int) pool.Weights { return workers(40) }
	coin := w.reward(1_000_000, same, 0, 1, 2)
	if c := w.poolCoin(4, coin); c.State != PoolOpen || len(c.Tables) != 3 || c.Will {
		t.Fatalf("three of five tables: %+v", c)
	}
	w.do(3, func(core *Core) (Effects, error) {
		return core.RewardShared(w.Now, w.blocks[len(w.blocks)-1].BlockHash(), pool.Shares{Weights: same(3)})
	})
	for i := range w.cores {
		if c := w.poolCoin(i, coin); c.State != PoolCredited || c.Accounts != 40 || !c.Will {
			t.Fatalf("member %d: %+v", i, c)
		}
		wills := w.cores[i].Will(coin)
		if len(wills) != len(pool.Ladder) {
			t.Fatalf("member %d has %d wills", i, len(wills))
		}
		for r, txs := range wills {
			if tx := txs[0]; len(txs) != 1 || tx.TxIn[0].Sequence != uint32(pool.Ladder[r].Lock) || len(tx.TxOut) < 40 {
				t.Errorf("rung %d: %d transactions; sequence %d, %d outputs", r, len(txs), tx.TxIn[0].Sequence, len(tx.TxOut))
			}
		}
	}
	w.signedBalances(1_000_000)
	w.kill(2)
	w.start(2) // it has all of that on its disk
	w.kill(4)
	clear(w.Nodes[4].Disk) // and this one gets it from the others
	w.older, w.configs[4].Restored, w.configs[4].ScanFrom = true, true, 1
	w.start(4)
	w.run()
	if c := w.poolCoin(4, coin); c.State != PoolCredited || !c.Will || len(w.cores[4].Will(coin)) != len(pool.Ladder) {
		t.Fatalf("after its disk was lost: %+v", c)
	}
	w.signedBalances(1_000_000)
	for len(w.blocks) <= 145 {
		w.addBlock(nil, 0)
		if len(w.blocks) > 100 {
			w.run()
		}
	}
	w.run()
	w.mineSigned(2)
	script := []byte(slices.Sorted(func(yield func(string) bool) {
		for s := range workers(40) {
			yield(s)
		}
	})[0])
	var got int64
	for _, tx := range w.blocks[len(w.blocks)-1].Transactions[1:] {
		for _, o := range tx.TxOut {
			if string(o.PkScript) == string(script) {
				got = o.Value
			}
		}
	}
	owed := pool.Apportion(1_000_000, workers(40)).Find(string(script)).Amount
	if bitcoin.Sat(got) > owed || bitcoin.Sat(got)*100 < owed*99 {
		t.Fatalf("a miner got %d sat of %d", got, int64(owed))
	}
	paid := func(when string) {
		t.Helper()
		for i, core := range w.cores {
			m, err := core.PoolMiner(script)
			if err != nil || m.Owed != 0 || m.Times != 1 || m.Paid != bitcoin.Sat(got) || m.Last != 146 {
				t.Errorf("%s, member %d: %+v, %v", when, i, m, err)
			}
		}
	}
	paid("in a block")
	w.bury(treasury.Final)
	paid("settled")
	w.do(3, func(core *Core) (Effects, error) { return core.ForgetChain(w.Now), nil })
	if v, err := w.cores[3].Pool(); err != nil || len(v.Coins) != 0 || len(w.cores[3].Unshared()) != 0 {
		t.Errorf("a member read all blocks again, and asks who owned a coin that was paid: %+v, %v", v.Coins, err)
	}
}

// A key is completed after another one that was proposed later. Pools keep the address that the members certified. A
// certificate of another address is left alone, and does not keep members from what else they want.
func TestPoolKeepsItsAddress(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	w.mine(nil, 0)
	w.newKey("older")
	address := w.poolAddress(0)
	w.reward(1_000_000, func(int) pool.Weights { return workers(10) }, all[:4]...)
	for i, core := range w.cores {
		k, err := core.keys.find("older")
		w.must(err)
		core.keys.proposals[k.ceremony].Birth = 0
		if d, _, err := core.PoolAddress(); err != nil || d.Address != address.Address {
			t.Errorf("member %d names %s, %v; the members certified %s", i, d.Address, err, address.Address)
		}
		d, err := k.root.Derive(treasury.PoolPath)
		w.must(err)
		core.certificates[RequestID{1}] = &pool.Certificate{Signer: d.OutputKey, Key: d.OutputKey, Until: pool.NoEnd, Sig: [64]byte{1}}
	}
	w.fund("pool", 1_000_000)
	w.wantState(w.addList(payouts(t, "week 1", 3, 10_000), all[:4]...), StateSigned)
}

// The owners of a coin are decided before one member has their table. When that comes, it gets the last will, though
// nothing else happens.
func TestPoolTableComesLate(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	coin := w.reward(1_000_000, func(int) pool.Weights { return workers(10) }, 0, 1, 2, 3)
	late := w.cores[3]
	l := late.acting.log
	owners := l.state.Reward(coin).Owners
	delete(late.payloads, owners)
	delete(late.wills, coin)
	l.want(fetchOwners, owners, 0)
	w.run()
	if c := w.poolCoin(3, coin); !c.Will {
		t.Errorf("%+v", c)
	}
}

// Some miners gave the pool an address that nobody can pay. The others get their part, and people see how much that is, until
// the coin is paid and forgotten.
func TestPoolUnpayable(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	address := w.poolAddress(0)
	w.mine(address.Script, 1_000_000)
	block := w.blocks[len(w.blocks)-1]
	coin := wire.OutPoint{Hash: block.Transactions[0].TxHash()}
	shares := pool.Shares{Weights: workers(2), Unpayable: []string{"bc1qmistyped", "nobody"}, Unpaid: 201} // the others have 100 and 101
	for i := range 3 {                                                                                     // as many as must agree
		w.do(i, func(core *Core) (Effects, error) { return core.RewardShared(w.Now, block.BlockHash(), shares) })
	}
	w.kill(2)
	w.start(2)
	w.run()
	for i, core := range w.cores[:3] {
		if c := w.poolCoin(i, coin); c.State != PoolCredited || c.Accounts != 2 || c.Unpayable != (Unpayable{2, 500_000}) || core.Balances().Sum() != 1_000_000 {
			t.Errorf("member %d: %+v", i, c)
		}
	}
	w.bury(146 - len(w.blocks))
	w.mineSigned(1)
	if v, err := w.cores[0].Pool(); err != nil || len(v.Paid) != 1 || v.Paid[0].Unpayable.Addresses != 2 {
		t.Errorf("paid: %+v, %v", v.Paid, err)
	}
	w.bury(treasury.Final + 1)
	w.mine(nil, 0)
	for i, core := range w.cores {
		if len(core.unpayable) != 0 || w.Nodes[i].Disk[ownPrefix+"/"+unpayableKey(coin)] != nil {
			t.Errorf("member %d remembers it for ever", i)
		}
	}
}

// The charter gives a part of what miners get to an address. All members credit the same without a word about it.
func TestPoolCut(t *testing.T) {
	t.Parallel()
	costs := "\x00\x14" + strings.Repeat("c", 20)
	var charter *membership.Charter
	w := newWorld(t, 4, func(i int, cfg *Config) {
		if i == 0 {
			var err error
			if charter, err = cfg.Charter.WithCut(membership.Cut{Part: 50, Script: costs}); err != nil {
				t.Fatal(err)
			}
		}
		cfg.Charter = charter
	})
	w.newKey("pool")
	coin := w.reward(1_000_001, func(int) pool.Weights { return workers(10) }, all[:4]...)
	for i, core := range w.cores {
		if c := w.poolCoin(i, coin); c.State != PoolCredited || c.Accounts != 11 {
			t.Errorf("member %d: %+v", i, c)
		}
		balances := core.Balances()
		if got := balances.Find(costs).Amount; got != 5000 || balances.Sum() != 1_000_001 {
			t.Errorf("member %d: a cut of %v of %v", i, got, balances.Sum())
		}
		for _, a := range pool.Apportion(995_001, workers(10)) {
			if got := balances.Find(a.Script).Amount; got < a.Amount-1 || got > a.Amount+1 { // the reward was shared out first, and rounded
				t.Errorf("member %d: a miner owns %v, want %v", i, got, a.Amount)
			}
		}
	}
}

// A last will cannot pay miners whose part is dust. What it leaves belongs to them, if members are still there.
func TestPoolWillLeavesDust(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	shares := make(pool.Weights)
	var small []string
	for i, script := range slices.Sorted(maps.Keys(workers(20))) {
		if shares[script] = 100_000; i%2 == 0 {
			shares[script], small = 200, append(small, script)
		}
	}
	coin := w.reward(1_000_000, func(int) pool.Weights { return shares }, all[:4]...)
	will := w.cores[0].Will(coin)[0][0]
	left := wire.OutPoint{Hash: will.TxHash(), Index: uint32(len(will.TxOut) - 1)}
	due := pool.Apportion(1_000_000, shares)
	for _, again := range []bool{false, true} { // once more after a reorganisation
		w.mine(nil, 0, will)
		for i, core := range w.cores {
			c := w.poolCoin(i, left)
			if c.State != PoolCredited || c.Coinbase || c.Accounts != len(small) || !c.Will {
				t.Errorf("again %v, member %d: %+v", again, i, c)
			}
			if v, err := core.Pool(); err != nil || v.Balance != c.Amount {
				t.Errorf("again %v, member %d: %+v, %v", again, i, v, err)
			}
			for _, script := range small {
				if m, err := core.PoolMiner([]byte(script)); err != nil || m.Owed != due.Find(script).Amount || m.Times != 0 {
					t.Fatalf("again %v, member %d: %+v, %v", again, i, m, err)
				}
			}
		}
		if !again {
			w.unmineQuietly()
			w.run()
			if c := w.poolCoin(0, coin); c.State != PoolCredited {
				t.Errorf("%+v", c)
			}
		}
	}
}

// Too few members are left to pay 3,300 miners. One last will has no room for all: the first transaction splits the coin,
// and others pay the parts. Members that still run send them.
func TestPoolWillOfMany(t *testing.T) {
	if !*full {
		t.Skip("takes seconds; -full runs it")
	}
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	shares := workers(3_300)
	coin := w.reward(1_000_000_000, func(int) pool.Weights { return shares }, all[:4]...)
	open := len(w.blocks) - 1 + int(pool.Ladder[0].Lock)
	wills := w.cores[0].Will(coin)
	if len(wills) != 3 || len(wills[0]) != 3 {
		t.Fatalf("%d rungs", len(wills))
	}
	for i := range 3 {
		w.kill(i)
	}
	send := func() *wire.MsgTx {
		w.out[3] = nil
		w.addBlock(nil, 0)
		for _, d := range w.out[3] {
			if s, ok := d.(Submit); ok {
				return s.Tx
			}
		}
		return nil
	}
	var first *wire.MsgTx
	for first == nil && len(w.blocks) <= open {
		first = send()
	}
	if first == nil || len(w.blocks) != open || first.TxHash() != wills[0][0].TxHash() {
		t.Fatalf("the first last will came before block %d, want %d", len(w.blocks), open)
	}
	w.out[3] = nil
	w.addBlock(nil, 0, first)
	if v, err := w.cores[3].Pool(); err != nil || len(v.Coins) != 2 || v.Coins[0].State != PoolPaying || v.Coins[1].State != PoolPaying || !v.Coins[0].Will {
		t.Errorf("the parts of the coin: %+v, %v", v.Coins, err)
	}
	paid := make(map[string]int64)
	var rest []*wire.MsgTx
	for _, d := range w.out[3] {
		if s, ok := d.(Submit); ok {
			rest = append(rest, s.Tx)
			for _, o := range s.Tx.TxOut {
				paid[string(o.PkScript)] += o.Value
			}
		}
	}
	for _, a := range pool.Apportion(1_000_000_000, shares) {
		if got := bitcoin.Sat(paid[a.Script]); got > a.Amount || got+34 < a.Amount {
			t.Fatalf("a miner gets %v of %v", got, a.Amount)
		}
	}
	for i := range 3 { // the others come back, and know who was paid
		w.start(i)
	}
	w.mine(nil, 0, rest...)
	for _, more := range []int{0, treasury.Final} { // blocks
		w.bury(more)
		for i, core := range w.cores {
			for _, script := range slices.Sorted(maps.Keys(shares))[:20] {
				if m, err := core.PoolMiner([]byte(script)); err != nil || m.Owed != 0 || m.Times != 1 || int64(m.Paid) != paid[script] {
					t.Fatalf("%d blocks later, member %d: %+v, %v", more, i, m, err)
				}
			}
		}
	}
}

// A member that lies for its miner, beside others whose pool nodes lack a few shares, gains next to nothing: after half a
// day all take the median.
func TestPoolNodesDisagree(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("pool")
	names := slices.Sorted(func(yield func(string) bool) {
		for s := range workers(40) {
			yield(s)
		}
	})
	coin := w.reward(100_000_000, func(member int) pool.Weights {
		shares := workers(40)
		for s := range shares {
			shares[s] *= 10_000
		}
		shares[names[member]]++ // each misses something else
		if member == 4 {
			shares[names[30]] *= 3
		}
		return shares
	}, all...)
	if c := w.poolCoin(0, coin); c.State != PoolOpen || len(c.Tables) != 5 {
		t.Fatalf("%+v", c)
	}
	w.bury(75)
	honest := pool.Apportion(100_000_000, workers(40)).Find(names[30]).Amount
	for i, core := range w.cores {
		if c := w.poolCoin(i, coin); c.State != PoolCredited {
			t.Fatalf("member %d: %+v", i, c)
		}
		if m, err := core.PoolMiner([]byte(names[30])); err != nil || m.Owed > honest+200 || !(pool.Account{Script: names[30], Amount: m.Owed}).Proves(m.Proof, m.Root) {
			t.Errorf("member %d: the liar's miner is owed %d, not %d: %v", i, int64(m.Owed), int64(honest), err)
		}
	}
}

// With two liars and one honest member away nothing is credited: the honest ones compare. People can decide.
func TestPoolLiarsCannotDecide(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("pool")
	coin := w.reward(100_000_000, func(member int) pool.Weights {
		shares := workers(40)
		if member >= 3 {
			for _, s := range slices.Sorted(func(yield func(string) bool) {
				for s := range shares {
					yield(s)
				}
			})[:20] {
				shares[s] = 0
			}
		}
		return shares
	}, 0, 1, 3, 4)
	w.bury(80)
	c := w.poolCoin(0, coin)
	if c.State != PoolOpen || len(c.Tables) != 4 {
		t.Fatalf("%+v", c)
	}
	for _, i := range []int{2, 3} {
		w.do(i, func(core *Core) (Effects, error) { return core.AcceptReward(coin, c.Tables[0].Owners) })
	}
	if c := w.poolCoin(0, coin); c.State != PoolCredited {
		t.Errorf("%+v", c)
	}
}

// What a block paid that left the chain is owed to nobody, however deep it was. If it comes back, its owners do.
func TestPoolRewardIsUndone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	owed := func(want bitcoin.Sat) {
		t.Helper()
		for i, core := range w.cores {
			if v, err := core.Pool(); err != nil || v.Balance != want || len(core.Unshared()) != 0 {
				t.Fatalf("member %d: %+v, %v", i, v, err)
			}
		}
	}
	for _, depth := range []int{1, 50, 99} {
		coin := w.reward(1_000_000, func(int) pool.Weights { return workers(10) }, 0, 1, 2, 3)
		w.bury(depth - 1)
		owed(1_000_000)
		undone := slices.Clone(w.blocks[len(w.blocks)-depth:])
		for range depth {
			w.unmineQuietly()
		}
		w.run()
		owed(0)
		w.addBlock(nil, 0) // takes the place of the reward's
		w.kill(2)
		w.start(2) // it has that on its disk
		for i, core := range w.cores {
			if v, err := core.Pool(); err != nil || len(v.Orphaned) != 1 || v.Orphaned[0].OutPoint != coin || v.Orphaned[0].State != PoolOrphaned || v.Orphaned[0].Accounts != 10 {
				t.Errorf("depth %d, member %d shows as orphaned: %+v, %v", depth, i, v.Orphaned, err)
			}
		}
		w.unmineQuietly()
		if depth == 99 { // nothing was paid from it in the meantime
			for _, block := range undone {
				w.blocks = append(w.blocks, block)
				for i := range w.cores {
					w.connect(i, len(w.blocks)-1)
				}
			}
			for i := range w.cores {
				w.do(i, func(core *Core) (Effects, error) {
					return core.RewardShared(w.Now, undone[0].BlockHash(), pool.Shares{Weights: workers(10)})
				})
			}
			owed(1_000_000)
			if c := w.poolCoin(0, coin); c.State != PoolCredited || !c.Will {
				t.Errorf("%+v", c)
			}
			if v, err := w.cores[0].Pool(); err != nil || len(v.Orphaned) != 0 {
				t.Errorf("the reward is back, and still shown as orphaned: %+v, %v", v.Orphaned, err)
			}
		}
	}
}

// While blocks are dear for a month, nobody is paid for more than a hundredth of what it gets. Then all are, also if the last
// will of their coin has opened, which no block took at its fee.
func TestPoolWaitsForFees(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	rate := func(perVByte int) {
		for i, core := range w.cores {
			w.settle(i, core.FeeRate(w.Now, bitcoin.PerVByte(int64(perVByte))))
		}
		w.run()
	}
	rate(100)
	w.reward(1_000_000, func(int) pool.Weights { return workers(10) }, 0, 1, 2, 3)
	w.reward(100_000_000, func(int) pool.Weights { return workers(3) }, 0, 1, 2, 3)
	paydays := func() (n int) { // outputs of the next one
		w.payday()
		w.mineSigned(0)
		if txs := w.blocks[len(w.blocks)-1].Transactions[1:]; len(txs) > 0 {
			n = len(txs[0].TxOut)
		}
		return n
	}
	if n := paydays(); n != 3+1 {
		t.Fatalf("%d outputs: three miners are worth the fee, and there is change", n)
	}
	v, err := w.cores[0].Pool()
	if err != nil || len(v.Coins) != 1 {
		t.Fatalf("those who wait own one coin: %+v, %v", v.Coins, err)
	}
	will := w.cores[0].Will(v.Coins[0].OutPoint)[0][0].TxHash()
	sent := func() bool {
		return slices.ContainsFunc(w.out[0], func(d Decision) bool { s, ok := d.(Submit); return ok && s.TxID == will })
	}
	for day := range 28 {
		if sent() {
			t.Fatalf("the last will is sent after %d days", day)
		}
		if n := paydays(); n != 0 {
			t.Fatalf("after %d days somebody is paid: %d outputs", day, n)
		}
	}
	if !sent() {
		t.Error("the last will is open, and nobody sends it")
	}
	rate(1)
	if n := paydays(); n != 7 {
		t.Errorf("%d outputs, want one for each of the others", n)
	}
}

var manyMiners = flag.Int("miners", 10_000, "how many miners TestPoolPaysMany has")

// A transaction has room for some 3,000 miners. The others are paid in the next blocks, and have last wills until then.
//
//	go test ./internal/legacy/federation -run TestPoolPaysMany -full -miners=100000 -v -timeout=0
func TestPoolPaysMany(t *testing.T) {
	if !*full {
		t.Skip("takes seconds; -full runs it")
	}
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	shares, amount := workers(*manyMiners), int64(*manyMiners)*100_000
	for script := range shares {
		shares[script] += 100_000 // nobody waits for a better fee
	}
	coin := w.reward(amount, func(int) pool.Weights { return shares }, 0, 1, 2) // member 3 gets the table from others
	if c := w.poolCoin(3, coin); c.State != PoolCredited || c.Accounts != *manyMiners || !c.Will {
		t.Fatalf("%+v", c)
	}
	for len(w.blocks) < 144 {
		w.addBlock(nil, 0)
	}
	w.mine(nil, 0)
	got, paydays := make(map[string]int64), 0
	for ; len(got) < *manyMiners; paydays++ {
		w.mineSigned(3)
		before := len(got)
		for _, tx := range w.blocks[len(w.blocks)-1].Transactions[1:] {
			for _, o := range tx.TxOut {
				if shares[string(o.PkScript)] > 0 {
					got[string(o.PkScript)] += o.Value
				}
			}
		}
		if t.Logf("payday %d: %d miners", paydays, len(got)-before); len(got) == before {
			t.Fatal("nobody is paid")
		}
	}
	if most := *manyMiners/2_900 + 1; paydays > most {
		t.Errorf("%d paydays, want at most %d", paydays, most)
	}
	for _, a := range pool.Apportion(bitcoin.Sat(amount), shares) {
		if sat := bitcoin.Sat(got[a.Script]); sat > a.Amount || 100*(a.Amount-sat) > a.Amount {
			t.Fatalf("a miner got %v of %v", sat, a.Amount)
		}
	}
}

// Somebody pays the pool otherwise than by a block. People say for whom, and it is paid like a reward.
func TestPoolGift(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	address := w.poolAddress(0)
	gift := w.deposit(address.Script, 1_000_000)
	w.mine(nil, 0, gift)
	coin := wire.OutPoint{Hash: gift.TxHash()}
	if c := w.poolCoin(0, coin); c.State != PoolUnknown || c.Amount != 1_000_000 {
		t.Fatalf("%+v", c)
	}
	w.do(0, func(core *Core) (Effects, error) { return core.AssignReward(coin, pool.Shares{Weights: workers(10)}) })
	c := w.poolCoin(1, coin)
	if c.State != PoolOpen || len(c.Tables) != 1 {
		t.Fatalf("%+v", c)
	}
	for i := 1; i < 3; i++ {
		w.do(i, func(core *Core) (Effects, error) { return core.AcceptReward(coin, c.Tables[0].Owners) })
	}
	if c := w.poolCoin(3, coin); c.State != PoolCredited || c.Accounts != 10 || !c.Will {
		t.Errorf("%+v", c)
	}
}

func (w *club) poolAddress() bitcoin.Derived {
	w.Helper()
	address, _, err := w.members()[0].core.PoolAddress()
	w.must(err)
	return address
}

// reward mines a block that pays an address of the pool, and has all members' pool nodes tell the shares.
func (w *club) reward(address bitcoin.Derived, amount int64, shares pool.Weights) wire.OutPoint {
	w.Helper()
	if w.height() > 1500 { // regtest's subsidy is too small soon, so fees pay the miners
		tx := wire.NewMsgTx(2)
		for _, coin := range w.purse[:2] {
			tx.AddTxIn(&wire.TxIn{PreviousOutPoint: coin, Sequence: wire.MaxTxInSequenceNum, Witness: wire.TxWitness{{txscript.OP_TRUE}}})
		}
		w.purse = w.purse[2:]
		tx.AddTxOut(wire.NewTxOut(1000, anyone))
		w.must(w.chain.Submit(w.Context(), tx))
	}
	hash, err := w.chain.MinePaying(func(value int64) []*wire.TxOut {
		return []*wire.TxOut{wire.NewTxOut(amount, address.Script), wire.NewTxOut(value-amount, anyone)}
	})
	w.must(err)
	w.tell()
	for _, p := range w.members() {
		w.do(p, func(core *Core) (Effects, error) { return core.RewardShared(w.Now, hash, pool.Shares{Weights: shares}) })
	}
	return wire.OutPoint{Hash: w.blocks[w.height()].Transactions[0].TxHash()}
}

// earned holds that miners got what blocks owed them, less little more than a hundredth.
func (w *club) earned(owed ...pool.Table) {
	w.Helper()
	for _, a := range pool.Join(owed...) {
		if got := w.paidTo([]byte(a.Script)); got > a.Amount || got*1000 < a.Amount*985 {
			w.Errorf("a miner got %v of %v", got, a.Amount)
		}
	}
}

// Members come and go while the pool's coins are too young to be moved. The next epoch learns from the chain who owns
// them, a member that joined too, and pays everybody.
func TestPoolOutlivesEpochs(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	t.Parallel()
	w := newClub(t, 4, func(terms *membership.Terms) { terms.MinEpoch, terms.Refresh, terms.Delay = 200, 300, 1000 })
	w.found()
	old := w.poolAddress()
	w.reward(old, 1_000_000, workers(40))
	w.until("epoch 0 may end", 240, func() bool { return w.height() > 330 })
	w.reward(w.poolAddress(), 500_000, workers(20))
	guest := w.apply(10)
	w.until("the guest is a member", 60, func() bool {
		w.plead()
		return w.acts(1) && slices.Contains(w.members(), guest)
	})
	moved, willed, signers, next := make(map[*person]bool), 0, make(map[[32]byte]bool), ""
	w.until("everybody is paid", 130, func() bool {
		done := true
		for _, p := range w.members() {
			v, err := p.core.Pool()
			w.must(err)
			next = cmp.Or(v.Next, next)
			if v.Signed != nil { // a miner who knows the first address can follow it to the one that signed
				signers[v.Signed.Signer] = true
				if key, _, err := pool.Follow(old.OutputKey, v.Certificates, pool.NoEnd); err != nil || key != v.Signed.Signer || !v.Signed.Valid() {
					w.Errorf("member %d: nothing leads to the key that signed the balances: %v", p.id, err)
				}
			}
			for l := range p.core.logs() { // no miner depends on the next epoch before it has signed that coin's last will
				for _, a := range l.state.Live() {
					if coin, ok := a.Moved(); ok && l.payments[a.TxID] != nil && l.payments[a.TxID].signed != nil {
						if willed++; p.core.Will(coin) == nil {
							w.Errorf("member %d: the coins are moved, and their new coin has no last will", p.id)
						}
					}
				}
			}
			for _, c := range v.Coins {
				if !c.Coinbase && c.Will && c.Accounts == 20 && p.core.acting.log.state.Reward(c.OutPoint) != nil {
					moved[p] = true
				}
			}
			done = done && moved[p] && len(v.Coins) == 0
		}
		return done
	})
	if willed == 0 {
		w.Error("no transaction moved the coins")
	}
	if first := w.members()[0].core.firstPaid(); w.height() < int(first) {
		w.mine(int(first) - w.height())
	}
	for _, p := range w.members() { // the guest too
		if d, _, err := p.core.PoolAddress(); err != nil || d.Address != next {
			w.Errorf("member %d: %q was to be the next address, and it is %s, %v", p.id, next, d.Address, err)
		}
	}
	if len(signers) != 2 {
		w.Errorf("balances were signed with %d keys", len(signers))
	}
	w.earned(pool.Apportion(1_000_000, workers(40)), pool.Apportion(500_000, workers(20)))
	for _, p := range w.members() { // pool nodes that know the first address find the new one, whomever they ask
		v, err := p.core.Pool()
		w.must(err)
		key, until, err := pool.Follow(old.OutputKey, v.Certificates, pool.NoEnd)
		if err != nil || key != w.poolAddress().OutputKey || int(until) <= w.height() || until > v.GoodUntil {
			w.Errorf("member %d: certified until block %d of %d, %v", p.id, until, v.GoodUntil, err)
		}
	}
}

// A pool's nodes are slow to learn the new address, and epochs follow each other as fast as terms allow: what comes in
// the last block that may pay the old one reaches the miners.
func TestPoolPaysOldAddress(t *testing.T) {
	if !*full {
		t.Skip("takes long; -full runs it")
	}
	t.Parallel()
	w := newClub(t, 4, func(terms *membership.Terms) { terms.MinEpoch, terms.Refresh, terms.Delay = 200, 200, 1000 })
	w.found()
	old := w.poolAddress()
	w.until("epoch 1 acts", 250, func() bool { return w.acts(1) })
	w.reward(old, 600_000, workers(30))
	good := int(w.members()[0].core.GoodUntil("epoch-0"))
	w.mine(good - w.height() - 1)
	w.reward(old, 1_000_000, workers(40))
	if w.height() != good {
		t.Fatalf("block %d, want %d", w.height(), good)
	}
	w.until("epoch 2 acts", 250, func() bool { return w.acts(2) })
	w.mine(60)
	if v, err := w.members()[0].core.Pool(); err != nil || len(v.Coins) > 0 {
		t.Errorf("%+v, %v", v, err)
	}
	w.earned(pool.Apportion(600_000, workers(30)), pool.Apportion(1_000_000, workers(40)))
}

// Anybody can pay the pool a little and name owners who own something else. That costs nobody anything.
func TestPoolStrangerNamesOwners(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	same := func(int) pool.Weights { return workers(10) }
	coin := w.reward(1_000_000, same, all[:4]...)
	address := w.poolAddress(0)
	owners := w.cores[0].acting.log.state.Reward(coin).Owners
	gift := w.deposit(address.Script, 1000)
	gift.AddTxOut(wire.NewTxOut(0, append([]byte{txscript.OP_RETURN, txscript.OP_DATA_32}, owners[:]...)))
	w.mine(nil, 0, gift)
	for i, core := range w.cores {
		if v, err := core.Pool(); err != nil || v.Balance != 1_000_000 {
			t.Errorf("member %d: %+v, %v", i, v, err)
		}
	}
	next := w.reward(2_000_000, same, all[:4]...)
	for i := range w.cores {
		if c := w.poolCoin(i, next); c.State != PoolCredited || !c.Will {
			t.Errorf("member %d: the next reward: %+v", i, c)
		}
		if c := w.poolCoin(i, wire.OutPoint{Hash: gift.TxHash()}); c.State != PoolUnknown {
			t.Errorf("member %d: %+v", i, c)
		}
	}
	coin = wire.OutPoint{Hash: gift.TxHash()} // people may say whose it is, as of every gift
	w.do(0, func(core *Core) (Effects, error) { return core.AssignReward(coin, pool.Shares{Weights: workers(1)}) })
	c := w.poolCoin(1, coin)
	if len(c.Tables) != 1 {
		t.Fatalf("%+v", c)
	}
	for i := 1; i < 3; i++ {
		w.do(i, func(core *Core) (Effects, error) { return core.AcceptReward(coin, c.Tables[0].Owners) })
	}
	if c := w.poolCoin(3, coin); c.State != PoolCredited || c.Accounts != 1 {
		t.Errorf("%+v", c)
	}
}

// A coinbase may pay the pool next to nothing, or nothing: when all miners had room in it, or by spite.
func TestPoolSmallRewards(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	address := w.poolAddress(0)
	for _, amounts := range [][]int64{{0}, {1}, {329}, {330}, {500}, {0, 1_000_000}, {1, 1_000_000}} {
		var outputs []*wire.TxOut
		for _, amount := range amounts {
			outputs = append(outputs, wire.NewTxOut(amount, address.Script))
		}
		w.addReward(outputs)
		w.run()
		block := w.blocks[len(w.blocks)-1]
		for i := range w.cores {
			w.do(i, func(core *Core) (Effects, error) {
				return core.RewardShared(w.Now, block.BlockHash(), pool.Shares{Weights: workers(10)})
			})
		}
		last := len(amounts) - 1
		for i, core := range w.cores {
			c := w.poolCoin(i, wire.OutPoint{Hash: block.Transactions[0].TxHash(), Index: uint32(last)})
			if credited := c.State == PoolCredited && c.Will; credited != (amounts[last] >= 330) || len(core.Unshared()) != 0 {
				t.Errorf("%d sat, member %d: %+v", amounts, i, c)
			}
		}
	}
}

// The finder of a block can pay the pool in many outputs. Each would make the next payday larger, so only the largest
// ones are shared out.
func TestPoolManyOutputs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	address := w.poolAddress(0)
	var outputs []*wire.TxOut
	for i := range 20 {
		outputs = append(outputs, wire.NewTxOut(1000+int64(i), address.Script))
	}
	outputs = append(outputs, wire.NewTxOut(1_000_000, address.Script))
	w.addReward(outputs)
	w.run()
	block := w.blocks[len(w.blocks)-1]
	for i := range w.cores {
		w.do(i, func(core *Core) (Effects, error) {
			return core.RewardShared(w.Now, block.BlockHash(), pool.Shares{Weights: workers(10)})
		})
	}
	for i, core := range w.cores {
		v, err := core.Pool()
		if err != nil || v.Balance != 1_000_000+1019+1018+1017 || len(v.Coins) != 21 {
			t.Errorf("member %d: %d coins, and miners own %v: %v", i, len(v.Coins), v.Balance, err)
		}
		if c := w.poolCoin(i, wire.OutPoint{Hash: block.Transactions[0].TxHash()}); c.State != PoolUnknown {
			t.Errorf("member %d: %+v", i, c)
		}
	}
}

// A miner may name the pool's own address as its own. Then it owns nothing, and the others share what it earned.
func TestPoolIsNoMiner(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	address := w.poolAddress(0)
	shares := func(int) pool.Weights {
		out := workers(10)
		out[string(address.Script)] = 500
		return out
	}
	if c := w.poolCoin(0, w.reward(10_000_000, shares, all[:4]...)); c.Accounts != 10 {
		t.Errorf("%+v", c)
	}
	w.payday()
	w.mineSigned(0)
	for i, core := range w.cores {
		if v, err := core.Pool(); err != nil || v.Balance != 0 || len(v.Coins) != 0 {
			t.Errorf("member %d: %+v, %v", i, v, err)
		}
	}
}

// Two keys get rewards each day: one that the pool still pays, and one that it should. None keeps the other's miners waiting.
func TestPoolOfTwoKeys(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, nil)
	w.newKey("pool")
	w.newKey("other")
	var coins []wire.OutPoint
	for range 3 {
		for _, label := range []string{"pool", "other"} {
			key, err := w.cores[0].keys.find(label)
			w.must(err)
			address, err := key.root.Derive(treasury.PoolPath)
			w.must(err)
			w.mine(address.Script, 1_000_000)
			block := w.blocks[len(w.blocks)-1]
			coins = append(coins, wire.OutPoint{Hash: block.Transactions[0].TxHash()})
			for i := range w.cores {
				w.do(i, func(core *Core) (Effects, error) {
					return core.RewardShared(w.Now, block.BlockHash(), pool.Shares{Weights: workers(10)})
				})
			}
		}
		w.payday()
		w.mineSigned(0)
	}
	for _, coin := range coins[:2] { // of the first day
		if c := w.poolCoin(0, coin); c.State != "" {
			t.Errorf("it is still there after three paydays: %+v", c)
		}
	}
}

// A coinbase may name owners too. Then members whose pool nodes agree with that still settle with the others.
func TestPoolFinderNamesOwners(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, nil)
	w.newKey("pool")
	address := w.poolAddress(0)
	shares := func(member int) pool.Weights {
		out := workers(40)
		for s := range out {
			out[s] *= 10_000
		}
		out[slices.Sorted(maps.Keys(out))[member/2]]++ // 0 and 1 see the same
		return out
	}
	outputs := []*wire.TxOut{wire.NewTxOut(100_000_000, address.Script), nil}
	r := pool.Reward{Height: bitcoin.Height(len(w.blocks)), Outputs: outputs[:1], Hub: address.Script, Shares: pool.Shares{Weights: shares(0)}}
	owners := treasury.OwnersID(r.Credits())
	outputs[1] = wire.NewTxOut(0, append([]byte{txscript.OP_RETURN, txscript.OP_DATA_32}, owners[:]...))
	w.addReward(outputs)
	w.run()
	block := w.blocks[len(w.blocks)-1]
	for i := range w.cores {
		w.do(i, func(core *Core) (Effects, error) {
			return core.RewardShared(w.Now, block.BlockHash(), pool.Shares{Weights: shares(i)})
		})
	}
	coin := wire.OutPoint{Hash: block.Transactions[0].TxHash()}
	if c := w.poolCoin(0, coin); c.State != PoolOpen || len(c.Tables) != 5 || c.Tables[0].Owners != owners {
		t.Fatalf("%+v", c)
	}
	w.bury(75)
	if c := w.poolCoin(0, coin); c.State != PoolCredited {
		t.Errorf("%+v", c)
	}
}

// With the terms of every network miners get the rewards before and after a change of the epoch. These are those of package node.
func TestPoolAtEveryTerms(t *testing.T) {
	if !*full {
		t.Skip("takes seconds; -full runs it")
	}
	for name, set := range map[string]func(t *membership.Terms){
		"mainnet": func(t *membership.Terms) {
			t.Delay, t.DepositDelay, t.MinEpoch, t.Refresh = 4320, 4032, 2016, 2880
			t.Depth, t.Final, t.Window, t.Keygen, t.Bump, t.Silent = 6, 100, 1008, 36, 6, 432
		},
		"signet and testnet4": func(t *membership.Terms) { t.Depth, t.Final, t.Window, t.Keygen, t.Silent = 3, 36, 72, 18, 72 },
		"regtest": func(t *membership.Terms) {
			t.Depth, t.Final, t.Window, t.Round, t.Keygen, t.Bump, t.Silent = 2, 4, 20, 2, 10, 4, 10
		},
	} {
		t.Run(name, func(t *testing.T) { rewardsAroundAChange(t, set) })
	}
}

// With mainnet's terms another address begins at a multiple of 144, at least 144 blocks after the epoch is final. With those of
// test networks it begins as late as the old address is good.
func TestPoolSwitch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		depth, final, minEpoch uint16
		began, first           bitcoin.Height
	}{
		"mainnet, just in time for a multiple": {6, 100, 2016, 144*1000 + 45, 144 * 1002},
		"mainnet, a block too late":            {6, 100, 2016, 144*1000 + 46, 144 * 1003},
		"test networks":                        {3, 36, 216, 144 * 1000, 144*1000 + 102},
		"epochs of a few blocks":               {2, 4, 4, 100, 104},
	} {
		core := &Core{cfg: Config{Charter: &membership.Charter{Terms: &membership.Terms{Terms: epoch.Terms{Depth: c.depth}, Final: c.final, MinEpoch: c.minEpoch}}}}
		if got := core.poolSwitch(c.began); got != c.first || got > c.began+bitcoin.Height(c.minEpoch) { // the next transition comes later
			t.Errorf("%s: block %d, want %d", name, got, c.first)
		}
	}
}

func rewardsAroundAChange(t *testing.T, set func(*membership.Terms)) {
	t.Parallel()
	w := newClub(t, 4, func(t *membership.Terms) {
		t.Delay, t.DepositDelay, t.MinEpoch, t.Refresh, t.Round = 576, 432, 216, 432, 3
		set(t)
	})
	w.found()
	old := w.poolAddress()
	w.until("epoch 1 acts", 3600, func() bool { return w.acts(1) })
	first := w.members()[0].core.firstPaid()
	w.mine(int(first) - w.height() - 2)
	for _, p := range w.members() {
		before, until, err := p.core.PoolAddressAt(first - 1)
		w.must(err)
		next, _, err := p.core.PoolAddressAt(first)
		w.must(err)
		if before.Address != old.Address || until != first-1 || next.Address == old.Address {
			t.Errorf("member %d: block %d pays %s until %d, and the next one %s; the old address is %s", p.id, first-1, before.Address, until, next.Address, old.Address)
		}
	}
	w.reward(w.poolAddress(), 700_000, workers(25)) // the last block before the switch
	w.reward(w.poolAddress(), 800_000, workers(30)) // the first one after it
	owed := []pool.Table{pool.Apportion(700_000, workers(25)), pool.Apportion(800_000, workers(30))}
	if good := int(w.members()[0].core.GoodUntil("epoch-0")); good > w.height() { // a pool node that is late
		w.mine(good - w.height() - 1)
		w.reward(old, 1_000_000, workers(40))
		if v, err := w.members()[0].core.Pool(); err != nil || !v.Coins[0].Outdated {
			t.Errorf("nobody says that a pool node has the old address: %+v, %v", v.Coins[0], err)
		}
		owed = append(owed, pool.Apportion(1_000_000, workers(40)))
	}
	w.mine(300)
	if v, err := w.members()[0].core.Pool(); err != nil || len(v.Coins) > 0 {
		t.Errorf("%+v, %v", v, err)
	}
	w.earned(owed...)
}

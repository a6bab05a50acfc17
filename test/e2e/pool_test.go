package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/btcsuite/btcd/wire/v2"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/test/kit"
)

var poolMiners = flag.Int("poolminers", 20, "miners of the pool; with -v TestPool says how long their payday takes")

// TestPool: the blocks of a pool pay everything to the federation, which pays the miners on a payday. Then all members
// are gone for weeks. A stranger who kept the last wills sends them, and everybody is paid. Members that come back count
// this as a payment, and pay the rest.
func TestPool(t *testing.T) {
	f := newFederation(t)
	f.found()
	shares := filepath.Join(filepath.Dir(f.alice.dir), "shares")
	if err := os.Mkdir(shares, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, m := range f.members {
		m.findShares(shares)
		m.start()
	}
	f.connected()
	f.alice.ok(new(v1.Key), "key", "new", label, "--wait")
	var state v1.GetPoolResponse
	kit.Eventually(t, "bob has the key too", func(ctx context.Context) error { return f.bob.try(ctx, &state, "pool", "address") })
	f.node.Start(t, state.Address)

	earned := make(map[string]bitcoin.Sat)
	var miner struct{ address, script string } // one of them
	// work has the pool find a block. The pool tells the shares of this one only; others wait for ever.
	work := func() string {
		hash := f.mine(1)
		var weights pool.Weights
		weights, miner.address = tellShares(t, shares, hash)
		script, err := bitcoin.ParseAddress(bitcoin.Regtest, miner.address)
		if err != nil {
			t.Fatal(err)
		}
		miner.script = string(script)
		coinbase := f.node.Block(t, hash).Transactions[0]
		for _, a := range pool.Apportion(bitcoin.Sat(coinbase.TxOut[0].Value), weights) {
			earned[a.Script] += a.Amount
		}
		return coinbase.TxID() + ":0"
	}
	coin := func(m *member, outpoint, what string, holds func(*v1.PoolCoin) bool) (found *v1.PoolCoin) {
		t.Helper()
		kit.Eventually(t, m.name+": "+what, func(ctx context.Context) error {
			var state v1.GetPoolResponse
			if err := m.try(ctx, &state, "pool"); err != nil {
				return err
			}
			for _, c := range state.Coins {
				if found = c; c.Outpoint == outpoint && holds(c) {
					return nil
				}
			}
			return fmt.Errorf("%d coins, and not that one", len(state.Coins))
		})
		return found
	}
	credited := func(c *v1.PoolCoin) bool { return c.State == "credited" && c.Will }
	// paying waits until the node has the payday that spends a coin. Fees may rise meanwhile, and replace it.
	paying := func(m *member, outpoint, what string) (txid string) {
		t.Helper()
		coin(m, outpoint, what, func(c *v1.PoolCoin) bool {
			txid = c.Payday
			return c.State == "paying" && f.node.InMempool(t.Context(), txid) == nil
		})
		return txid
	}

	first := work()
	for _, m := range f.members {
		coin(m, first, "the first reward is credited", credited)
	}
	wills := filepath.Join(filepath.Dir(shares), "wills")
	f.dave.ok(new(struct{ Files []string }), "pool", "wills", "--save", wills)
	f.alice.ok(&state, "pool")
	f.mine(int(state.Payday - state.Coins[0].Height - 1))
	due := time.Now()
	f.mine(1)
	payday := paying(f.carol, first, "a payday spends it")
	t.Logf("%d miners: the node has the payday %v after the block that makes it due", *poolMiners, time.Since(due).Round(10*time.Millisecond))
	got := make(map[string]bitcoin.Sat)
	take := func(tx *wire.MsgTx) {
		t.Helper()
		if tx == nil {
			t.Fatal("the transaction is not in the block")
		}
		for _, o := range tx.TxOut {
			got[string(o.PkScript)] += bitcoin.Sat(o.Value)
		}
	}
	take(findTx(f.node.Block(t, f.mine(1)), payday))

	// A member dies while the next payday is made. The others pay, and it knows that when it comes back.
	second := work()
	for _, m := range f.members {
		coin(m, second, "the second reward is credited", credited)
	}
	f.alice.ok(&state, "pool")
	f.mine(int(state.Payday - state.Coins[0].Height - 1))
	f.node.Mine(t, 1)
	f.bob.kill()
	payday = paying(f.carol, second, "a payday spends the second")
	take(findTx(f.node.Block(t, f.node.Mine(t, 1)[0]), payday))
	f.bob.start()
	f.connected()
	kit.Eventually(t, "bob knows the payday", func(ctx context.Context) error {
		var paydays v1.ListPaydaysResponse
		err := f.bob.try(ctx, &paydays, "pool", "paydays")
		if err == nil && (len(paydays.Paydays) != 2 || paydays.Paydays[0].Txid != payday) {
			err = fmt.Errorf("it lists %v", paydays.Paydays)
		}
		return err
	})

	last := work()
	coin(f.dave, last, "the last reward is credited", credited)
	f.dave.ok(new(struct{ Files []string }), "pool", "wills", "--save", wills)
	proof := filepath.Join(filepath.Dir(shares), "proof.json")
	var checked struct {
		Owed, WillSat int64
		SignedBy      string
	}
	kit.Eventually(t, "the members sign the balances", func(ctx context.Context) error {
		if err := os.WriteFile(proof, []byte(f.dave.run(ctx, "pool", "miner", miner.address, "--json").stdout), 0o600); err != nil {
			return err
		}
		return f.dave.try(ctx, &checked, "pool", "check", proof, "--wills", wills, "--from", state.Address)
	})
	if checked.SignedBy != state.Address {
		t.Errorf("%s signed, and the pool's address is %s", checked.SignedBy, state.Address)
	}
	if checked.Owed == 0 || checked.WillSat > checked.Owed || checked.WillSat < checked.Owed*99/100 {
		t.Errorf("a miner sees what it is owed, and what the last will pays: %+v", checked)
	}
	// In the weeks to come other miners find the blocks, else members have thousands of rewards to read when they come back.
	// btcd pays one address only: with it they stay away.
	const younger = 101 // blocks; both coins would be paid on the same day
	back, kept, weeks := filepath.Base(f.node.Binary) == "bitcoind", "", int(pool.Ladder[0].Lock)-2
	if back {
		f.mine(younger - 1)
		kept = work() // nobody saves its last will
		for _, m := range f.members {
			coin(m, kept, "a reward that no stranger pays is credited", credited)
		}
	}
	for _, m := range f.members {
		m.kill()
	}
	if back {
		other, err := bitcoin.EncodeAddress(bitcoin.Regtest, payees(1)[0].Script)
		if err == nil {
			err = f.node.Call(t.Context(), new([]string), "generatetoaddress", weeks-younger, other)
		}
		if err != nil {
			t.Fatal(err)
		}
	} else {
		f.node.Mine(t, weeks)
	}
	send := func(coin string, rung int) (txid string, err error) {
		text, err := os.ReadFile(filepath.Join(wills, fmt.Sprintf("%s-%d.hex", strings.ReplaceAll(coin, ":", "-"), rung)))
		if err != nil {
			t.Fatal(err)
		}
		err = f.node.Call(t.Context(), &txid, "sendrawtransaction", strings.TrimSpace(string(text)))
		return txid, err
	}
	if txid, err := send(last, 1); err == nil {
		t.Errorf("the node takes %s a block too early", txid)
	}
	sent := func(want string) string { // of the last coin, by a command that needs no daemon
		t.Helper()
		var result struct {
			Coins []struct{ Outpoint, State, Txid string }
		}
		f.dave.ok(&result, "pool", "wills", wills, "--send")
		for _, c := range result.Coins {
			if c.Outpoint == last && c.State == want {
				return c.Txid
			}
			if c.Outpoint != last && c.State != "spent" {
				t.Errorf("%+v", c)
			}
		}
		t.Fatalf("the last will is not %s: %+v", want, result)
		return ""
	}
	sent("locked")
	f.node.Mine(t, 1)
	if txid, err := send(first, 1); err == nil {
		t.Errorf("the node takes the last will %s of a coin that a payday spent", txid)
	}
	txid := sent("sent")
	if again := sent("pending"); again != txid {
		t.Errorf("%s waits, not %s", again, txid)
	}
	if txid, err := send(last, 2); err == nil {
		t.Errorf("the node takes the dearer will %s already", txid)
	}
	hashes := f.node.Mine(t, 1)
	take(findTx(f.node.Block(t, hashes[0]), txid))
	sent("spent")

	if back {
		for _, m := range f.members {
			m.start()
		}
		f.connected()
		for part := 1000; part <= weeks; part += 1000 { // there is patience for each
			for _, m := range f.members {
				m.await("weeks of blocks", func(s *v1.GetStatusResponse) bool { return int(s.Tip.GetHeight()) > part })
			}
		}
		payday = paying(f.erin, kept, "a payday spends the coin that is left")
		take(findTx(f.node.Block(t, f.mine(1)), payday))
		for _, m := range f.members {
			if m.ok(&state, "pool"); state.Balance != 0 {
				t.Errorf("%s still owes %d sat", m.name, state.Balance)
			}
		}
		var booked v1.GetMinerResponse
		if f.alice.ok(&booked, "pool", "miner", miner.address); bitcoin.Sat(booked.Paid) != got[miner.script] || booked.Times != 4 {
			t.Errorf("a member counts %d sat in %d payments, and the chain has %v in 4", booked.Paid, booked.Times, got[miner.script])
		}
	}
	for script, owed := range earned {
		if missing := owed - got[script]; missing < 0 || missing > owed/100 {
			t.Errorf("a miner has %v of %v", got[script], owed)
		}
	}
}

// tellShares writes who worked for a block, and returns that and the address of one miner.
func tellShares(t *testing.T, folder, block string) (weights pool.Weights, miner string) {
	t.Helper()
	weights = make(pool.Weights)
	csv := "address,weight\n"
	for i := range *poolMiners {
		hash := sha256.Sum256(binary.BigEndian.AppendUint32(nil, uint32(i)))
		script := append([]byte{0x00, 0x14}, hash[:20]...)
		var err error
		if miner, err = bitcoin.EncodeAddress(bitcoin.Regtest, script); err != nil {
			t.Fatal(err)
		}
		weights[string(script)] = uint64(1000 + i)
		csv += fmt.Sprintf("%s,%d\n", miner, 1000+i)
	}
	// Whole at once, as programs should write it.
	if err := os.WriteFile(filepath.Join(folder, "new"), []byte(csv), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(folder, "new"), filepath.Join(folder, block+".csv")); err != nil {
		t.Fatal(err)
	}
	return weights, miner
}

// TestPoolProposerIsSilent: the member whose turn it is to propose the payday hangs, and the others are still connected to
// it. The next one proposes. The silent one is killed, and knows the payday when it comes back: the miners are paid once.
func TestPoolProposerIsSilent(t *testing.T) {
	f := newFederation(t)
	f.found()
	shares := filepath.Join(filepath.Dir(f.alice.dir), "shares")
	if err := os.Mkdir(shares, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, m := range f.members {
		m.findShares(shares)
		m.start()
	}
	f.connected()
	f.alice.ok(new(v1.Key), "key", "new", label, "--wait")
	var state v1.GetPoolResponse
	f.alice.ok(&state, "pool", "address")
	f.node.Start(t, state.Address)
	hash := f.mine(1)
	weights, _ := tellShares(t, shares, hash)
	coinbase := f.node.Block(t, hash).Transactions[0]
	coin := coinbase.TxID() + ":0"
	for _, m := range f.members {
		kit.Eventually(t, m.name+": the reward has owners and a last will", func(ctx context.Context) error {
			if err := m.try(ctx, &state, "pool"); err != nil || state.Coins[0].State == "credited" && state.Coins[0].Will {
				return err
			}
			return fmt.Errorf("%v", state.Coins)
		})
	}
	f.mine(int(state.Payday) - 2)

	// Members take turns to propose the next entry of their log, in order of the charter.
	last, turn := int64(-1), 0
	kit.Eventually(t, "the log is quiet", func(ctx context.Context) error {
		before := last
		for i, m := range f.members {
			var s v1.GetStatusResponse
			if err := m.try(ctx, &s, "status"); err != nil {
				return err
			}
			if i > 0 && s.Log.Position != last {
				before = -1
			}
			last = s.Log.Position
		}
		if last != before {
			return fmt.Errorf("it has %d entries", last)
		}
		return nil
	})
	var roster v1.ListMembersResponse
	f.alice.ok(&roster, "peers")
	turn = int(last) % n
	silent := f.members[slices.IndexFunc(f.members, func(m *member) bool { return m.name == roster.Members[turn].Member.Name })]
	if err := silent.process.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	others := slices.DeleteFunc(slices.Clone(f.members), func(m *member) bool { return m == silent })
	due := time.Now()
	f.node.Mine(t, 1)
	var payday string
	kit.Eventually(t, others[0].name+": a payday is made without "+silent.name, func(ctx context.Context) error {
		if err := others[0].try(ctx, &state, "pool"); err != nil {
			return err
		}
		i := slices.IndexFunc(state.Coins, func(c *v1.PoolCoin) bool { return c.Outpoint == coin })
		if i < 0 || state.Coins[i].State != "paying" {
			return fmt.Errorf("%v", state.Coins)
		}
		payday = state.Coins[i].Payday
		return f.node.InMempool(ctx, payday)
	})
	if waited := time.Since(due); waited < time.Second { // the others give each proposer that long
		t.Errorf("the payday came after %v: it was not the turn of %s", waited, silent.name)
	}
	silent.kill()
	tx := findTx(f.node.Block(t, f.node.Mine(t, 1)[0]), payday)
	if tx == nil {
		t.Fatal("the payday is not in the block")
	}
	for _, a := range pool.Apportion(bitcoin.Sat(coinbase.TxOut[0].Value), weights) {
		i := slices.IndexFunc(tx.TxOut, func(o *wire.TxOut) bool { return string(o.PkScript) == a.Script })
		if i < 0 || bitcoin.Sat(tx.TxOut[i].Value) > a.Amount || bitcoin.Sat(tx.TxOut[i].Value) < a.Amount*99/100 {
			t.Errorf("a miner with %v is not paid that", a.Amount)
		}
	}
	silent.start()
	f.connected()
	f.mine(2)
	for _, m := range f.members {
		kit.Eventually(t, m.name+" knows one payday", func(ctx context.Context) error {
			var paydays v1.ListPaydaysResponse
			err := m.try(ctx, &paydays, "pool", "paydays")
			if err == nil && (len(paydays.Paydays) != 1 || paydays.Paydays[0].Txid != payday) {
				err = fmt.Errorf("it lists %v", paydays.Paydays)
			}
			return err
		})
		if m.ok(&state, "pool"); state.Balance != 0 {
			t.Errorf("%s still owes %d sat", m.name, state.Balance)
		}
	}
}

// findShares has a member look for the shares of blocks in a folder.
func (m *member) findShares(folder string) {
	m.t.Helper()
	path := filepath.Join(m.dir, "config.toml")
	text, err := os.ReadFile(path)
	if err != nil {
		m.t.Fatal(err)
	}
	changed := strings.NewReplacer("source = 'none'", "source = 'file'", "folder = ''", "folder = '"+folder+"'").Replace(string(text))
	if err := os.WriteFile(path, []byte(changed), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// disagree has the pool nodes of dave and erin give a miner three times its work for block 1.
func disagree(t *testing.T) (f *federation, state *v1.GetPoolResponse, miner string) {
	t.Helper()
	f, state = newFederation(t), new(v1.GetPoolResponse)
	f.found()
	liars := []*member{f.dave, f.erin}
	for _, m := range f.members {
		if err := os.Mkdir(filepath.Join(m.dir, "shares"), 0o700); err != nil {
			t.Fatal(err)
		}
		m.findShares(filepath.Join(m.dir, "shares"))
		m.start()
	}
	f.connected()
	f.alice.ok(new(v1.Key), "key", "new", label, "--wait")
	f.alice.ok(state, "pool", "address")
	f.node.Start(t, state.Address)
	hash := f.mine(1)
	for _, m := range f.members {
		rows := "address,weight\n"
		for i, p := range payees(1) {
			address, err := bitcoin.EncodeAddress(bitcoin.Regtest, p.Script)
			if err != nil {
				t.Fatal(err)
			}
			weight := 1000
			if i == 7 && slices.Contains(liars, m) {
				miner, weight = address, 3000
			}
			rows += fmt.Sprintf("%s,%d\n", address, weight)
		}
		if err := os.WriteFile(filepath.Join(m.dir, "shares", hash+".csv"), []byte(rows), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	kit.Eventually(t, "alice sees all tables", func(ctx context.Context) error {
		if err := f.alice.try(ctx, state, "pool"); err != nil {
			return err
		}
		if len(state.Coins) != 1 || len(state.Coins[0].Tables) != n {
			return fmt.Errorf("%v", state.Coins)
		}
		return nil
	})
	return f, state, miner
}

// TestPoolDisagrees: operators see that the members do not agree on who owns a reward, and decide.
func TestPoolDisagrees(t *testing.T) {
	f, state, miner := disagree(t)
	shown := f.alice.run(t.Context(), "pool").stdout
	if !strings.Contains(shown, "frostfed pool diff 1 dave") && !strings.Contains(shown, "frostfed pool diff 1 erin") {
		t.Errorf("nothing says how to compare:\n%s", shown)
	}
	if shown := f.alice.run(t.Context(), "pool", "reward", "1").stdout; !strings.Contains(shown, "waits for 1 more that say") || !strings.Contains(shown, "next: frostfed pool diff "+state.Coins[0].Outpoint) {
		t.Errorf("nothing says what the reward waits for:\n%s", shown)
	}
	var diff v1.DiffRewardResponse
	kit.Eventually(t, "alice has the table of dave", func(ctx context.Context) error { return f.alice.try(ctx, &diff, "pool", "diff", "1", "dave") })
	// 20 miners did the same; by the liars' tables one has 3 of 22 parts.
	reward := float64(diff.Amount)
	if first := diff.Miners[0]; len(diff.Miners) != miners || first.Address != miner || first.Difference != diff.Differs || diff.Member.Name != "dave" ||
		math.Abs(float64(first.Own)-reward/20) > 1 || math.Abs(float64(first.Theirs)-reward*3/22) > 1 {
		t.Errorf("%v", &diff)
	}
	if text := f.alice.run(t.Context(), "pool", "diff", diff.Outpoint, "dave").stdout; !strings.Contains(text, "8.6364 % of the reward") || !strings.Contains(text, miner) {
		t.Errorf("%s", text)
	}
	if why := f.alice.fails(exitError, "pool", "diff", "1", "bob"); !strings.Contains(why, "the same table") {
		t.Errorf("alice and bob agree: %s", why)
	}

	// The operator of dave agrees to what three others say, by what is on the screen.
	i := slices.IndexFunc(state.Coins[0].Tables, func(t *v1.PoolTable) bool { return t.Member.Name == "alice" })
	owners := state.Coins[0].Tables[i].Owners[:12]
	kit.Eventually(t, "dave has seen that table too", func(ctx context.Context) error { return f.dave.try(ctx, new(struct{}), "pool", "accept", "1", owners) })
	for _, m := range []*member{f.alice, f.erin} {
		kit.Eventually(t, m.name+": the reward is credited", func(ctx context.Context) error {
			if err := m.try(ctx, state, "pool"); err != nil || state.Coins[0].State == "credited" {
				return err
			}
			return fmt.Errorf("%v", state.Coins)
		})
	}
	f.alice.fails(exitError, "pool", "diff", "1", "dave")
}

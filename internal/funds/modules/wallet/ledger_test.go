package wallet_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/toyowner"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestLedgerHasOneEntryForEachMovement checks rule wallet-18: change doesn't get an entry, and a payment to one of our
// own addresses gets two.
func TestLedgerHasOneEntryForEachMovement(t *testing.T) {
	w := newWorld(t)
	w.market.MineReward(market.Output(w.address(bank), 50_000))
	banks := w.deposit(bank, 30_000, 20_000)
	w.fund(shop, 1_000_000)

	err := w.decide(func(t *toy, env module.Env) error {
		a := must.Get(t.Build(order{Payee: "alice", Amount: 300_000}, nil, wallet.Quote{Rate: 1000, Max: feeMax}))
		a.Tx.AddTxOut(market.Output(w.address(shop), 40_000))
		a.Tx.TxOut[1].Value -= 40_000
		return t.begin(env, wallet.Terms{Owner: shop}, a)
	})
	must.Do(t, err)
	w.script.memos = []wallet.Memo{{Kind: "order", Reference: "a", Amount: 300_000}, {Kind: "order", Reference: "b"}}
	w.mine(1)

	w.configure(toyowner.Settings{ExplainsSpends: true})
	heir := market.Output(market.Script("heir"), 25_000)
	w.force(w.market.Spend(banks[:1], heir, market.Output(w.address(bank), 4_500)))
	w.configure(toyowner.Settings{})
	w.force(w.market.Spend(banks[1:], market.Output(market.Script("thief"), 19_000)))

	got := xslices.Map(w.ledger(), summary)
	want := []string{
		`bank mining_reward "" in=50000 out=0 fee=0`,
		`bank deposit "" in=30000 out=0 fee=0`,
		`bank deposit "" in=20000 out=0 fee=0`,
		`shop deposit "" in=1000000 out=0 fee=0`,
		`shop order "a" in=0 out=300000 fee=568`,
		`shop order "b" in=0 out=40000 fee=0`,
		`shop deposit "" in=40000 out=0 fee=0`,
		`bank fallback_payout "" in=0 out=25000 fee=500`,
		`bank unrecognized_spend "" in=0 out=20000 fee=0`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("the ledger is\n%q, want\n%q", got, want)
	}
	w.wantBalanced("at the end")
}

// TestHeadCommitsToEveryRow checks rule wallet-22: following the hash chain from the head visits every event's row and
// ends at the empty journal.
func TestHeadCommitsToEveryRow(t *testing.T) {
	w := newWorld(t)
	w.market.Pay(w.address(shop), 50_000)
	w.mine(1)
	w.reorg(1)
	w.mine(1)

	var journal []byte
	for _, event := range w.Events {
		switch e := event.(type) {
		case wallet.LedgerPosted:
			journal = append(journal, e.Row...)
		case wallet.LedgerReverted:
			journal = append(journal, e.Row...)
		}
	}

	head := w.wallet().Head()
	for part, fromEnd := range map[string]int{"length": 4, "body": 20} {
		damaged := slices.Clone(journal)
		damaged[len(damaged)-fromEnd] ^= 1
		if row, _, ok := head.Pop(damaged); ok {
			t.Errorf("a row with a damaged %s reads as %+v, want it refused", part, row)
		}
	}

	var got []bitcoin.Sat
	for row, rest, ok := head.Pop(journal); ok; row, rest, ok = head.Pop(rest) {
		got = append(got, row.Net())
	}
	if want := []bitcoin.Sat{50_000, -50_000, 50_000}; !slices.Equal(got, want) {
		t.Errorf("the journal has the rows %v, want %v", got, want)
	}
	if head != (wallet.Head{}) {
		t.Errorf("the head before the first row is %+v, want that of the empty journal", head)
	}
}

// TestLedgerNamesTheApprovers checks rule wallet-18.
func TestLedgerNamesTheApprovers(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000)
	w.Members[2].Muted = true

	proposal := w.Members[0].Open(shop, order{Payee: "alice", Amount: 300_000}.Encode())
	w.Approve(proposal)
	w.mine(1)

	entry := w.ledger()[1]
	want := []module.MemberID{w.Members[0].ID, w.Members[1].ID, w.Members[3].ID}
	if entry.Proposal != proposal.ID {
		t.Errorf("the entry names proposal %d, want %d", entry.Proposal, proposal.ID)
	}
	if !slices.Equal(entry.Approvers, want) {
		t.Errorf("the entry names the approvers %q, want %q", entry.Approvers, want)
	}
	if block := w.market.BlockAt(entry.Height); entry.Time != block.Header.Timestamp.Unix() {
		t.Errorf("the entry has the time %d, want that of its block", entry.Time)
	}
}

// TestImportedOutputIsRevertedWithItsBlock checks rule wallet-18 for an output of a transaction that has already been
// posted.
func TestImportedOutputIsRevertedWithItsBlock(t *testing.T) {
	w := newWorld(t)
	w.configure(toyowner.Settings{ExplainsSpends: true})
	watch := w.app().shop.Watch(bitcoin.Path{Branch: bitcoin.Receive, Index: 5000})
	fallback := w.market.Spend(w.fund(shop, 30_000), market.Output(watch.Script, 29_500))
	w.force(fallback)

	missed := chainstate.Import{OutPoint: wire.OutPoint{Hash: fallback.TxHash()}, Key: watch.Key, Path: watch.Path}
	w.MustDecide(chainstate.Name, chainstate.ImportProposal([]chainstate.Import{missed}))
	if balance := w.wallet().Balance(shop); balance != 29_500 {
		t.Fatalf("after the import the balance is %v, want 29500 sat", balance)
	}
	w.wantBalanced("after the import")

	w.reorg(1)
	w.wantBalanced("after the reorganization")
}

// TestRandomHistoriesPayOnceAndStayBalanced checks rules wallet-2, wallet-7, wallet-8 and wallet-18. An adversary mines
// any attempt ever signed, double-spends deposits and reorganizes. At the end each payment is settled and has paid
// once, or it is dead or waits for a lost UTXO and has not paid.
func TestRandomHistoriesPayOnceAndStayBalanced(t *testing.T) {
	seeds := uint64(1)
	if level.AtLeast(level.Long) {
		seeds = 25
	}

	results := make(map[wallet.State]int)
	for seed := range seeds {
		w := newWorldWith(t, moduletest.Config{}, false)
		random := rand.New(rand.NewPCG(seed, 0))
		deposits := w.fund(shop, 400_000, 300_000)
		payments := 0

		for step := range 60 {
			switch random.IntN(8) {
			case 0:
				deposits = append(deposits, w.fund(shop, bitcoin.Sat(50_000+random.IntN(200_000)))...)
			case 1, 2, 3:
				o := order{Payee: fmt.Sprint("payee", payments+1), Amount: bitcoin.Sat(1 + random.IntN(200_000))}
				if w.Decide(shop, o.Encode()).Err == nil {
					payments++
				}
			case 4:
				w.idle(2)
			case 5:
				w.mine(1)
			default:
				w.attack(random, deposits[len(deposits)-1])
			}
			w.wantBalanced(fmt.Sprintf("seed %d, step %d", seed, step))
		}

		w.mine(10)
		w.skip(wallet.FinalDepth)
		for _, event := range moduletest.Only[wallet.StateChanged](w.Events) {
			if p := event.Payment; p.State == wallet.Settled {
				w.wantPaid(orderOf(p).Payee, orderOf(p).Amount)
				results[p.State]++
			} else if p.State == wallet.Dead {
				w.wantPaid(orderOf(p).Payee)
				results[p.State]++
			}
		}

		for p := range w.wallet().Payments() {
			if p.State != wallet.Orphaned && p.State != wallet.Broken {
				t.Errorf("seed %d: payment %d is still %v", seed, p.ID, p.State)
			}
			w.wantPaid(orderOf(p).Payee)
			results[p.State]++
		}
		if spends := w.wallet().UnrecognizedSpends(); len(spends) > 0 {
			t.Errorf("seed %d: attempts counted as the unrecognized spends %v", seed, spends)
		}
	}
	t.Logf("results: %v", results)
}

// attack reorganizes up to 8 blocks, and mines a double spend of the deposit or any signed attempt if that is valid.
func (w *world) attack(random *rand.Rand, deposit wire.OutPoint) {
	var candidates []*wire.MsgTx
	if w.market.Depth(deposit.Hash) > 0 {
		candidates = append(candidates, w.market.DoubleSpend(deposit.Hash))
	}
	for p := range w.wallet().Payments() {
		for _, a := range p.Attempts {
			if tx := w.signed(a); tx != nil {
				candidates = append(candidates, tx)
			}
		}
	}

	random.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
	depth := 1 + random.IntN(min(8, int(w.market.Height())))
	for _, tx := range candidates {
		if w.market.Reorg(depth, tx) == nil {
			break
		}
	}
	w.sync()
}

// TestOutflowCoversOpenPaymentsAndOneDay checks rule wallet-19.
func TestOutflowCoversOpenPaymentsAndOneDay(t *testing.T) {
	w := newWorld(t)
	w.fund(shop, 1_000_000, 900_000)
	want := func(when string, want bitcoin.Sat) {
		t.Helper()
		if got := w.wallet().Outflow(); got != want {
			t.Fatalf("%s: the outflow is %v, want %v", when, got, want)
		}
	}

	w.order(shop, order{Payee: "bob", Amount: 200_000, Exempt: true})
	id := w.pay("alice", 300_000)
	w.idle(2)
	first, second := w.payment(id).Attempts[0], w.payment(id).Attempts[1]
	want("with two attempts", 300_000+second.Fee())

	w.force(w.signed(first))
	want("with the first attempt in a block", 300_000+first.Fee())

	w.reorg(1)
	want("after a reorganization", 300_000+second.Fee())

	w.force(w.signed(second))
	w.skip(wallet.OutflowBlocks - 1)
	want("at depth 144", 300_000+second.Fee())
	w.skip(1)
	want("at depth 145", 0)
}

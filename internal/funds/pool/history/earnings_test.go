package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/pool/poolstate"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/pool"
	"github.com/frostfed/frostfed/protocols/module"
)

const csvHeader = "height,time,kind,credited_sat,paid_sat,lost_sat,txid,note"

// large is the miner whom every coinbase pays directly, in two outputs of 350 sat.
var large = miner(1 << 20)

// tableFor returns a table that credits the same amount to each miner below n.
func tableFor(n int, amount bitcoin.Sat) pool.BalanceTable {
	table := make(pool.BalanceTable, n)
	for i := range table {
		table[i] = pool.Account{ID: miner(i), Amount: amount}
	}
	return table
}

func splitFor(table pool.BalanceTable) poolstate.Split {
	return poolstate.Split{State: pool.Provisional, Table: module.Hash(table.ID()), Rows: []pool.BalanceTable{table}}
}

func rewardEntry(op wire.OutPoint, height bitcoin.Height) wallet.Entry {
	return wallet.Entry{
		ID: op.String(), TxID: op.Hash, Height: height, Account: poolstate.Name, Kind: wallet.KindMiningReward,
	}
}

// reward adds a block with a provisional reward.
func (f *fixture) reward(table pool.BalanceTable) wire.OutPoint {
	height := bitcoin.Height(len(f.blocks))
	coinbase := wire.NewMsgTx(bitcoin.TxVersion)
	coinbase.AddTxIn(&wire.TxIn{Sequence: uint32(height)})
	coinbase.AddTxOut(wire.NewTxOut(350, large.Script()))
	coinbase.AddTxOut(wire.NewTxOut(350, large.Script()))
	f.blocks = append(f.blocks, &wire.MsgBlock{Transactions: []*wire.MsgTx{coinbase}})

	op := wire.OutPoint{Hash: coinbase.TxHash()}
	f.splits[op] = splitFor(table)
	f.post(wallet.Row{Entry: rewardEntry(op, height)})
	return op
}

// spend marks a reward as spent by a ledger entry's transaction.
func (f *fixture) spend(op wire.OutPoint, by wallet.Entry) {
	split := f.splits[op]
	split.State = 0
	split.SpentBy = by.TxID
	f.splits[op] = split
}

// paidReward adds a reward and its payday, and syncs the history before the state forgets the reward.
func (f *fixture) paidReward(table pool.BalanceTable) wire.OutPoint {
	op := f.reward(table)
	f.spend(op, f.pay(1))
	must.Do(f.t, f.sync())
	delete(f.splits, op)
	return op
}

// listed describes an account's activity, apart from the federation's payments.
func (f *fixture) listed(id pool.AccountID) string {
	isPayday := func(a Activity) bool { return a.Kind == KindPayday }
	activity := slices.DeleteFunc(f.view.Load().Earnings(id).Activity, isPayday)
	return strings.Join(xslices.Map(activity, func(a Activity) string {
		if a.Unknown != "" {
			return fmt.Sprint(a.Kind, " ", a.Unknown)
		}
		return fmt.Sprintf("%s %d", a.Kind, a.Amount)
	}), ", ")
}

func (f *fixture) wantListed(id pool.AccountID, want string) {
	f.t.Helper()
	if got := f.listed(id); got != want {
		f.t.Errorf("got the activity %q, want %q", got, want)
	}
}

// A lifeStep is something that happens to a reward. It returns false if it isn't possible at that point.
type lifeStep struct {
	name string
	do   func(*life) bool
}

// A life is a model of one reward and a member that may be offline.
type life struct {
	*fixture
	op     wire.OutPoint
	amount bitcoin.Sat   // the true credit
	spent  *wallet.Entry // the payday, if it has confirmed

	isForgotten bool // by the replicated state
	isOffline   bool
	sawPayday   bool // the member was online while the state had the reward and its current payday
}

var lifeSteps = []lifeStep{
	{"correct", func(l *life) bool {
		l.amount++
		l.splits[l.op] = splitFor(tableFor(2, l.amount))
		return l.spent == nil
	}},
	{"pay", func(l *life) bool {
		wasUnspent := l.spent == nil
		l.spent = new(l.pay(1))
		l.spend(l.op, *l.spent)
		return wasUnspent
	}},
	{"reorg", func(l *life) bool {
		if l.spent == nil || l.isForgotten {
			return false
		}
		l.post(wallet.Row{Entry: *l.spent, IsReversal: true})
		l.splits[l.op] = splitFor(tableFor(2, l.amount))
		l.spent = nil
		l.sawPayday = false
		return true
	}},
	{"forget", func(l *life) bool {
		wasForgotten := l.isForgotten
		l.isForgotten = true
		delete(l.splits, l.op)
		return l.spent != nil && !wasForgotten
	}},
	{"stop or start", func(l *life) bool {
		l.restart()
		l.isOffline = !l.isOffline
		return true
	}},
}

// TestACreditIsRightOrUnknownInEverySequence includes a member that sleeps through a reorg and a correction, and wakes
// up with an outdated table after the state has forgotten the reward.
func TestACreditIsRightOrUnknownInEverySequence(t *testing.T) {
	const maxSteps = 6
	var explore func(steps []lifeStep)
	explore = func(steps []lifeStep) {
		l := &life{fixture: newFixture(t), amount: 100}
		l.op = l.reward(tableFor(2, l.amount))
		for _, step := range steps {
			if !step.do(l) {
				return
			}
			if !l.isOffline {
				must.Do(t, l.sync())
				l.sawPayday = l.sawPayday || (l.spent != nil && !l.isForgotten)
			}
		}

		l.restart()
		must.Do(t, l.sync())
		want := fmt.Sprintf("credit %d", l.amount)
		if l.isForgotten && !l.sawPayday {
			want = "credit missing"
		}
		if got := l.listed(miner(1)); got != want {
			names := xslices.Map(steps, func(s lifeStep) string { return s.name })
			t.Fatalf("after %q, got %q, want %q", names, got, want)
		}

		for _, next := range lifeSteps {
			isRepeat := len(steps) > 0 && steps[len(steps)-1].name == next.name
			if len(steps) < maxSteps && !isRepeat {
				explore(append(slices.Clip(steps), next))
			}
		}
	}
	explore(nil)
}

func TestADamagedTableIsUnknown(t *testing.T) {
	damages := map[string]func(path, other string) error{
		"deleted":   func(path, _ string) error { return os.Remove(path) },
		"truncated": func(path, _ string) error { return os.Truncate(path, 20) },
		"another reward's": func(path, other string) error {
			return os.WriteFile(path, must.Get(os.ReadFile(other)), 0o600)
		},
		"a row cut off": func(path, _ string) error {
			return os.Truncate(path, must.Get(os.Stat(path)).Size()-int64(encodedSize(tableFor(1, 1))))
		},
		"wrong amount": func(path, _ string) error {
			raw := must.Get(os.ReadFile(path))
			raw[len(raw)-5]++
			return os.WriteFile(path, raw, 0o600)
		},
		"replaced by a directory": func(path, _ string) error {
			return errors.Join(os.Remove(path), os.Mkdir(path, 0o700))
		},
	}
	for name, damage := range damages {
		for victim := range 3 {
			t.Run(fmt.Sprint(name, " ", victim), func(t *testing.T) {
				f := newFixture(t)
				var rewards []wire.OutPoint
				for i := range 3 {
					rewards = append(rewards, f.paidReward(tableFor(2, bitcoin.Sat(100+i))))
				}
				must.Do(t, damage(f.splitPath(rewards[victim]), f.splitPath(rewards[(victim+1)%3])))

				f.restart()
				must.Do(t, f.sync())

				want := []string{"credit 102", "credit 101", "credit 100"}
				want[2-victim] = "credit missing"
				f.wantListed(miner(1), strings.Join(want, ", "))
				for i, op := range rewards {
					if table, err := f.BalanceTable(op); errors.Is(err, ErrNoTable) != (i == victim) {
						t.Errorf("BalanceTable of reward %d = %v, %v", i, table, err)
					}
				}
			})
		}
	}
}

func TestATableIsKeptUntilItCanBeSaved(t *testing.T) {
	f := newFixture(t)
	must.Do(t, os.WriteFile(f.cfg.Dir, nil, 0o600))
	op := f.reward(tableFor(1, 100))
	f.spend(op, f.pay(1))
	if f.sync() == nil {
		t.Error("sync didn't report the directory")
	}

	delete(f.splits, op)
	f.Update(f.overview())
	f.wantListed(miner(0), "credit 100")

	must.Do(t, os.Remove(f.cfg.Dir))
	must.Do(t, f.sync())
	f.restart()
	must.Do(t, f.sync())
	f.wantListed(miner(0), "credit 100")
}

func TestCoinbasePaymentsAreListedOnceOrUnknown(t *testing.T) {
	f := newFixture(t)
	first := f.reward(tableFor(1, 100))
	second := wire.OutPoint{Hash: first.Hash, Index: 1}
	f.splits[second] = splitFor(tableFor(1, 200))
	f.post(wallet.Row{Entry: rewardEntry(second, 1)})

	f.prunedTo = 1
	if f.sync() == nil {
		t.Error("sync succeeded without the block")
	}
	f.wantListed(large, "coinbase missing")

	f.prunedTo = 0
	must.Do(t, f.sync())
	f.wantListed(large, "coinbase 700")
	f.wantListed(miner(0), "credit 200, credit 100")
	f.wantListed(miner(1), "")
}

func TestOrphansAndRedistributionsSurviveARestart(t *testing.T) {
	f := newFixture(t)
	op := f.reward(tableFor(1, 100))
	want := pool.Redistribution{NoAddress: pool.Portion{Percent: 0.5, Amount: 1}, BelowMinimum: pool.Portion{Amount: 2}}
	split := f.splits[op]
	split.Block = chainhash.Hash{9}
	withRedistribution := split
	withRedistribution.Redistributed = &want
	f.splits[op] = withRedistribution
	must.Do(t, f.sync())

	delete(f.splits, op)
	f.post(wallet.Row{Entry: rewardEntry(op, 1), IsReversal: true})
	f.restart()
	must.Do(t, f.sync())
	f.wantListed(miner(0), "orphaned 100")
	f.wantListed(large, "orphaned 700")
	orphan := Reward{OutPoint: op, Height: 1, State: Orphaned, Block: split.Block, Table: split.Table}
	if got := f.view.Load().PastRewards(); !slices.Equal(got, []Reward{orphan}) {
		t.Errorf("PastRewards = %+v, want %+v", got, orphan)
	}

	// Another reorg brings the block back.
	f.splits[op] = split
	f.post(wallet.Row{Entry: rewardEntry(op, 1)})
	must.Do(t, f.sync())
	f.wantListed(miner(0), "credit 100")
	f.wantListed(large, "coinbase 700")
	if got, ok := f.view.Load().Redistribution(op, split.Table); !ok || got != want {
		t.Errorf("Redistribution = %+v, %t, want %+v", got, ok, want)
	}
	if _, ok := f.view.Load().Redistribution(op, module.Hash{1}); ok {
		t.Error("the redistribution was reported for another table")
	}
}

func TestOrphanedCoinbasePaymentStaysListed(t *testing.T) {
	tests := []struct {
		name       string
		credited   pool.AccountID
		wasFetched bool
		want       string
	}{
		{"paid directly", miner(0), true, "orphaned 700"},
		{"credited too", large, true, "orphaned 100, orphaned 700"},
		{"coinbase never fetched", miner(0), false, "orphaned missing"},
		{"credited, and coinbase never fetched", large, false, "orphaned 100, orphaned missing"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := newFixture(t)
			op := f.reward(pool.BalanceTable{{ID: test.credited, Amount: 100}})
			if !test.wasFetched {
				f.prunedTo = 1
			}
			if err := f.sync(); (err == nil) != test.wasFetched {
				t.Fatalf("sync = %v, want it to fail only without the block", err)
			}

			f.prunedTo = 1 // The node no longer has that block at its height.
			delete(f.splits, op)
			f.post(wallet.Row{Entry: rewardEntry(op, 1), IsReversal: true})

			for range 2 {
				must.Do(t, f.sync())
				f.wantListed(large, test.want)
				f.restart()
			}
		})
	}
}

func TestOrphanIsOnlyUnknownIfItsSplitWasNeverSeen(t *testing.T) {
	for wasSeen, want := range map[bool]string{true: "", false: "orphaned missing"} {
		f := newFixture(t)
		op := f.reward(nil)
		f.splits[op] = poolstate.Split{Block: chainhash.Hash{9}, State: pool.Undecided}
		if wasSeen {
			must.Do(t, f.sync())
		}

		delete(f.splits, op)
		f.post(wallet.Row{Entry: rewardEntry(op, 1), IsReversal: true})
		f.restart()
		must.Do(t, f.sync())
		f.wantListed(miner(0), want)
	}
}

func TestStolenRewardStaysListed(t *testing.T) {
	f := newFixture(t)
	op := f.reward(tableFor(1, 100))
	theft := wire.NewMsgTx(bitcoin.TxVersion)
	theft.AddTxIn(&wire.TxIn{PreviousOutPoint: op})
	theft.AddTxOut(wire.NewTxOut(100, miner(0).Script()))
	f.blocks = append(f.blocks, &wire.MsgBlock{Transactions: []*wire.MsgTx{theft}})
	spend := wallet.Entry{TxID: theft.TxHash(), Height: 2, Account: poolstate.Name, Kind: wallet.KindUnrecognizedSpend}
	f.post(wallet.Row{Entry: spend})
	f.spend(op, spend)
	must.Do(t, f.sync())

	delete(f.splits, op)
	must.Do(t, f.sync())

	f.wantListed(miner(0), "credit 100")
	if got := f.view.Load().PastRewards(); len(got) != 1 || got[0].State != SpentElsewhere {
		t.Errorf("PastRewards = %+v, want one that was spent elsewhere", got)
	}
}

// spendUnrecognized adds a block with an unrecognized spend from a ledger account.
func (f *fixture) spendUnrecognized(account string) wallet.Entry {
	height := bitcoin.Height(len(f.blocks))
	tx := wire.NewMsgTx(bitcoin.TxVersion)
	tx.AddTxIn(&wire.TxIn{Sequence: uint32(height)})
	f.blocks = append(f.blocks, &wire.MsgBlock{Transactions: []*wire.MsgTx{tx}})

	txid := tx.TxHash()
	spend := wallet.Entry{
		ID: txid.String(), TxID: txid, Height: height, Account: account, Kind: wallet.KindUnrecognizedSpend,
	}
	f.post(wallet.Row{Entry: spend})
	return spend
}

func TestUnrecognizedSpendPutsEarlierCreditsInDoubt(t *testing.T) {
	credit := func(f *fixture) { f.reward(tableFor(1, 100)) }
	creditOther := func(f *fixture) { f.reward(pool.BalanceTable{{ID: miner(1), Amount: 100}}) }
	pay := func(f *fixture) { f.pay(1) }
	steal := func(f *fixture) { f.spendUnrecognized(poolstate.Name) }
	stealTreasury := func(f *fixture) { f.spendUnrecognized("treasury") }
	stealAndReorg := func(f *fixture) {
		f.post(wallet.Row{Entry: f.spendUnrecognized(poolstate.Name), IsReversal: true})
	}
	type steps []func(*fixture) // each adds a block
	tests := []struct {
		name  string
		steps steps
		want  bitcoin.Height
	}{
		{"no theft", steps{credit, pay}, 0},
		{"a theft", steps{credit, steal}, 2},
		{"two thefts", steps{credit, steal, credit, steal}, 4},
		{"a later credit too", steps{credit, steal, credit}, 2},
		{"only a later credit", steps{creditOther, steal, credit}, 0},
		{"a theft from the treasury", steps{credit, stealTreasury}, 0},
		{"a reversed theft", steps{credit, stealAndReorg}, 0},
		{"a second theft that's reversed", steps{credit, steal, stealAndReorg}, 2},
		{"a theft that's dropped to make room", steps{credit, steal, pay, pay, pay, pay}, 2},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := newFixture(t)
			f.maxSize = 4 * diskBlock // four spends, and two rewards
			for _, step := range test.steps {
				step(f)
			}

			must.Do(t, f.sync())

			login := miner(0).Text(bitcoin.Regtest)
			var got struct {
				Height bitcoin.Height `json:"unrecognizedSpendHeight"`
			}
			must.Do(t, json.Unmarshal(f.get(login).Body.Bytes(), &got))
			if got.Height != test.want {
				t.Errorf("unrecognizedSpendHeight = %d, want %d", got.Height, test.want)
			}
			csv := f.get(login + "?format=csv").Body.String()
			if hasRow := strings.Contains(csv, fmt.Sprintf("\n%d,,warning,", test.want)); hasRow != (test.want > 0) {
				t.Errorf("got this CSV, want a warning only for a height above 0, at %d:\n%s", test.want, csv)
			}
		})
	}
}

func TestOldestRewardsMakeRoom(t *testing.T) {
	f := newFixture(t)
	f.maxSize = 6 * diskBlock // two rewards, whose tables take two blocks each
	for i := range 5 {
		f.paidReward(tableFor(200, bitcoin.Sat(100+i)))
		if got := f.diskUse(); got > 2*f.maxSize {
			t.Fatalf("the files take up %d bytes, want at most %d", got, 2*f.maxSize)
		}
	}

	for range 2 {
		f.wantListed(miner(1), "credit 104, credit 103")
		if got := f.view.Load().CreditsStart; got != 6 {
			t.Errorf("the credits start at block %d, want 6", got)
		}
		f.restart()
		must.Do(t, f.sync())
	}
}

func TestEarningsSayWhereLongListsStart(t *testing.T) {
	f := newFixture(t)
	for range maxPayments + 1 {
		f.reward(tableFor(1, 100))
		f.pay(1)
	}
	overview := f.overview()
	overview.Mined = make(map[chainhash.Hash]*wire.MsgTx)
	for _, block := range f.blocks[1:] {
		overview.Mined[block.Transactions[0].TxHash()] = block.Transactions[0]
	}

	got := f.Update(overview).Earnings(miner(0))
	if got.CreditsStart != 2 || got.Start != 3 || got.Activity[len(got.Activity)-1].Height != 3 {
		t.Errorf("the lists start at %d and %d, want 2 and 3, with nothing older", got.CreditsStart, got.Start)
	}
}

func TestCSVKeepsKindsOfAmountsApart(t *testing.T) {
	earnings := Earnings{Height: 10, Start: 2, CreditsStart: 3, UnrecognizedSpend: 9, Activity: []Activity{
		{Kind: KindCredit, Height: 9, Time: 60, Amount: 1, IsProvisional: true},
		{Kind: KindCredit, Height: 8, Unknown: Undecided},
		{Kind: KindOrphaned, Height: 7, Amount: 2},
		{Kind: KindCoinbase, Height: 6, Unknown: Missing},
		{Kind: KindPayday, Height: 5, Amount: 3},
		{Kind: KindFallback, Height: 4, Amount: 4},
	}}
	want := csvHeader + `
10,,end,,,,,later blocks aren't included
9,,warning,,,,,"an unrecognized transaction spent pool funds in this block, so credits unpaid at the time may be lost"
9,1970-01-01T00:01:00Z,credit,1,,,TXID,provisional
8,,credit,unknown,,,TXID,undecided
7,,orphaned,,,2,TXID,
6,,coinbase,,unknown,,TXID,missing
5,,payday,,3,,TXID,
4,,fallback,,4,,TXID,
3,,start,,,,,earlier credits and coinbase payments may be missing
2,,start,,,,,earlier payments from the federation may be missing
`

	var out strings.Builder
	must.Do(t, earnings.WriteCSV(&out))
	if got := strings.ReplaceAll(out.String(), chainhash.Hash{}.String(), "TXID"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

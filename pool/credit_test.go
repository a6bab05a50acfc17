package pool

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// rewardOf returns the reward of a coinbase that pays the pool in output 0, and then some accounts directly.
func rewardOf(toPool bitcoin.Sat, direct ...Account) Reward {
	r := Reward{Network: bitcoin.Regtest, Height: 1}
	r.Outputs = append(r.Outputs, wire.NewTxOut(int64(toPool), poolKey.script()))
	for _, a := range direct {
		r.Outputs = append(r.Outputs, wire.NewTxOut(int64(a.Amount), a.ID.Script()))
	}
	r.Outputs = append(r.Outputs, wire.NewTxOut(0, []byte{0x6a})) // like the witness commitment
	return r
}

func TestCreditsEqualThoseOfTheReferenceImplementation(t *testing.T) {
	var cases []struct {
		Case              string
		Arguments, Result json.RawMessage
	}
	decode := func(raw []byte, into any) {
		must.Do(t, json.Unmarshal(raw, into))
	}
	decode(must.Get(os.ReadFile("testdata/credits.json")), &cases)
	id := func(script any) AccountID { return ScriptAccount(must.Get(hex.DecodeString(script.(string)))) }

	checked := 0
	for _, c := range cases {
		var in struct {
			Outputs, Fees [][2]any
			Hub           string
			Weights       map[string]uint64
		}
		var result map[string]bitcoin.Sat
		decode(c.Arguments, &in)
		decode(c.Result, &result)

		shares := Shares{Weights: map[string]uint64{}, Fees: map[string]bitcoin.Sat{}}
		for script, weight := range in.Weights {
			shares.Weights[address(id(script))] = weight
		}
		for _, fee := range in.Fees {
			shares.Fees[address(id(fee[1]))] = bitcoin.Sat(fee[0].(float64))
		}
		r := Reward{Network: bitcoin.Regtest}
		for _, out := range in.Outputs {
			r.Outputs = append(r.Outputs, wire.NewTxOut(int64(out[0].(float64)), id(out[1]).Script()))
		}

		var got, want BalanceTable
		for i, out := range r.Outputs {
			r.Index = uint32(i)
			if ScriptAccount(out.PkScript) == id(in.Hub) {
				split, err := r.Credit(shares)
				if mismatch, ok := errors.AsType[*MismatchError](err); ok {
					split = mismatch.Split // The vectors are about the split, and some of their coinbases cheat.
				} else if err != nil {
					t.Fatalf("%s: crediting the shares: %v", c.Case, err)
				}
				got = Join(got, split.Balances)
			}
		}

		for script, amount := range result {
			want = Join(want, BalanceTable{{ID: id(script), Amount: amount}})
		}
		checked++
		if !slices.Equal(got, want) {
			t.Errorf("%s: credits = %v, want %v", c.Case, got, want)
		}
	}

	if checked < 8 {
		t.Errorf("checked %d vectors, want at least 8", checked)
	}
}

func TestApportionIsExactAndBreaksTiesByOrder(t *testing.T) {
	for _, c := range []struct {
		amount  bitcoin.Sat
		weights []uint64
		want    []bitcoin.Sat
	}{
		{11, []uint64{1, 1, 1}, []bitcoin.Sat{4, 4, 3}},
		{10, []uint64{0, 1, 2}, []bitcoin.Sat{0, 3, 7}},
		{bitcoin.MaxMoney, []uint64{math.MaxInt64 - 1, 1}, []bitcoin.Sat{bitcoin.MaxMoney, 0}},
	} {
		if got := apportion(c.amount, c.weights); !slices.Equal(got, c.want) {
			t.Errorf("apportion(%d, %v) = %v, want %v", c.amount, c.weights, got, c.want)
		}
	}
}

// TestLoginWithoutAnAddressCountsOnlyInTheCheck checks rules pool-2 and pool-3.
func TestLoginWithoutAnAddressCountsOnlyInTheCheck(t *testing.T) {
	weights := map[string]uint64{
		address(miner(2)) + " ": 4, "bcrt1qtypo.rig1": 1, "": 1,
		address(miner(0)): 2, address(miner(1)) + ".rig1": 1, address(miner(1)) + "_rig2": 1,
	}
	got, err := rewardOf(6e8, Account{ID: miner(2), Amount: 4e8}).Credit(Shares{Weights: weights})
	if want := tableOf(2, each(3e8)); err != nil || !slices.Equal(got.Balances, want) {
		t.Errorf("Credit = %v, %v; want %v", got, err, want)
	}
}

// TestRedistributionIsReported checks rules pool-2 and pool-7.
func TestRedistributionIsReported(t *testing.T) {
	a, b, c := address(miner(0)), address(miner(1)), address(miner(2))
	type logins = map[string]uint64
	withFee := rewardOf(10_000)
	withFee.FederationFee = FederationFee{BasisPoints: 1000, Script: miner(9).Script()}
	allOpen := rewardOf(10_000)
	allOpen.IsOpen = func(AccountID) bool { return true }
	whalePaid := rewardOf(10_000, Account{ID: miner(0), Amount: 10_000})

	cases := []struct {
		name                    string
		reward                  Reward
		shares                  Shares
		noAddress, belowMinimum Portion
	}{
		{name: "nothing", reward: rewardOf(10_000), shares: Shares{Weights: logins{a: 1, b: 1, "idle": 0}}},
		{name: "open account", reward: allOpen, shares: Shares{Weights: logins{a: 99, b: 1}}},
		{name: "paid directly", reward: whalePaid, shares: Shares{Weights: logins{a: 1, b: 1}}},
		{
			name: "no address", reward: rewardOf(10_000), shares: Shares{Weights: logins{a: 6, "typo": 1, "": 1}},
			noAddress: Portion{25, 2500},
		},
		{
			name: "after the federation fee", reward: withFee, shares: Shares{Weights: logins{a: 3, "typo": 1}},
			noAddress: Portion{25, 2250},
		},
		{
			name: "next to a direct payment", reward: whalePaid, shares: Shares{Weights: logins{a: 2, b: 1, "typo": 1}},
			noAddress: Portion{25, 5000},
		},
		{
			name: "no one else is owed", reward: whalePaid, shares: Shares{Weights: logins{a: 1, "typo": 1}},
			noAddress: Portion{50, 10_000},
		},
		{
			name: "mismatch", reward: whalePaid, shares: Shares{Weights: logins{a: 1, b: 2, "typo": 2}},
			noAddress: Portion{40, 5000},
		},
		{
			name: "small first", reward: rewardOf(10_000), shares: Shares{Weights: logins{a: 1, b: 49, c: 50}},
			belowMinimum: Portion{1, 100},
		},
		{
			name: "small in the middle", reward: rewardOf(10_000), shares: Shares{Weights: logins{a: 49, b: 1, c: 50}},
			belowMinimum: Portion{1, 100},
		},
		{
			name: "small last", reward: rewardOf(10_000), shares: Shares{Weights: logins{a: 49, b: 50, c: 1}},
			belowMinimum: Portion{1, 100},
		},
		{
			name: "both", reward: rewardOf(10_000), shares: Shares{Weights: logins{a: 48, b: 1, c: 1, "typo": 50}},
			noAddress: Portion{50, 5000}, belowMinimum: Portion{2, 200},
		},
		{
			name: "credits", reward: rewardOf(10_000), shares: Shares{Credits: logins{a: 8900, b: 100, "typo": 1000}},
			noAddress: Portion{10, 1000}, belowMinimum: Portion{1, 100},
		},
	}
	for _, c := range cases {
		c.reward.MinCredit = 500
		split, err := c.reward.Credit(c.shares)
		if mismatch, ok := errors.AsType[*MismatchError](err); ok && c.name == "mismatch" {
			split = mismatch.Split
		} else if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}

		want := Redistribution{NoAddress: c.noAddress, BelowMinimum: c.belowMinimum}
		if split.Redistributed != want {
			t.Errorf("%s: redistributed %+v, want %+v", c.name, split.Redistributed, want)
		}
	}
}

// TestRewardBelowTheMinimumCreditHasAnOwner checks rule pool-7.
func TestRewardBelowTheMinimumCreditHasAnOwner(t *testing.T) {
	r := rewardOf(330)
	r.MinCredit = 1000
	credits := map[string]uint64{address(miner(0)): 20, address(miner(1)): 10, "typo": 300}
	got := must.Get(r.Credit(Shares{Credits: credits})).Balances
	if want := tableOf(1, each(330)); !slices.Equal(got, want) {
		t.Errorf("Credit = %v, want %v", got, want)
	}
}

func TestPoolFeeThatIsNotNamedIsNotTakenFromTheSmallMiners(t *testing.T) {
	large, small, operator := miner(0), miner(1), miner(2)
	r := rewardOf(9_800_000, Account{ID: large, Amount: 88_200_000}, Account{ID: operator, Amount: 2_000_000})
	shares := Shares{Weights: map[string]uint64{address(large): 9, address(small): 1}}
	split, err := r.Credit(shares)
	mismatch, _ := errors.AsType[*MismatchError](err)
	table := split.Balances
	if table != nil || mismatch == nil || mismatch.Account != address(operator) || mismatch.Total != 3_800_000 {
		t.Fatalf("Credit with an unnamed fee = %v, %v; want a mismatch of 3,800,000 sat that names it", table, err)
	}
	for _, fee := range []bitcoin.Sat{2_000_000, AllPaid} {
		shares.Fees = map[string]bitcoin.Sat{address(operator): fee}
		got := must.Get(r.Credit(shares)).Balances
		if want := (BalanceTable{{small, 9_800_000, 1}}); !slices.Equal(got, want) {
			t.Errorf("Credit with a fee of %v = %v, want %v", fee, got, want)
		}
	}
}

// TestFeeAddressThatMinesNeedsAnAmount checks rule pool-2.
func TestFeeAddressThatMinesNeedsAnAmount(t *testing.T) {
	operator, ann := miner(0), miner(1)
	r := rewardOf(490_000, Account{ID: operator, Amount: 20_000}, Account{ID: operator, Amount: 490_000})
	tests := []struct {
		name, login string
		weight      uint64
		fee         bitcoin.Sat
		wantErr     error
	}{
		{name: "no amount", login: address(operator), weight: 1, fee: AllPaid, wantErr: ErrShares},
		{name: "no amount, a worker", login: address(operator) + ".rig1", weight: 1, fee: AllPaid, wantErr: ErrShares},
		{name: "no amount, no weight", login: address(operator), weight: 0, fee: AllPaid},
		{name: "an amount", login: address(operator), weight: 1, fee: 20_000},
	}

	for _, test := range tests {
		split, err := r.Credit(Shares{
			Weights: map[string]uint64{test.login: test.weight, address(ann): 1},
			Fees:    map[string]bitcoin.Sat{address(operator): test.fee},
		})

		if !errors.Is(err, test.wantErr) {
			t.Errorf("%s: Credit = %v, want %v", test.name, err, test.wantErr)
		}
		if want := (BalanceTable{{ann, 490_000, 1}}); err == nil && !slices.Equal(split.Balances, want) {
			t.Errorf("%s: the table is %v, want %v", test.name, split.Balances, want)
		}
	}
}

// TestToleranceFollowsTheFederationsOutput checks rule pool-3 at its limit, with two miners.
func TestToleranceFollowsTheFederationsOutput(t *testing.T) {
	const total = 312_500_000
	large, small := miner(0), miner(1)
	limits := map[bitcoin.Sat]bitcoin.Sat{330: 4, 625_000: 629, 300_000_000: 300_004} // by the federation's output

	for held, limit := range limits {
		r := rewardOf(held, Account{ID: large, Amount: total - held})
		for excess, wantMismatch := range map[bitcoin.Sat]bool{
			limit: false, -limit: false, limit + 1: true, -limit - 1: true,
		} {
			weights := map[string]uint64{
				address(large): uint64(total - held - excess),
				address(small): uint64(held + excess),
			}

			_, err := r.Credit(Shares{Weights: weights})

			if _, got := errors.AsType[*MismatchError](err); got != wantMismatch {
				t.Errorf("%v held, direct payment off by %v: %v, want mismatch = %t", held, excess, err, wantMismatch)
			}
		}
	}
}

// TestSmallUndeclaredFeeIsAMismatch checks rule pool-3. The fee is under 0.05% of the coinbase, but would cost the
// small miner 19% of its earnings.
func TestSmallUndeclaredFeeIsAMismatch(t *testing.T) {
	const fee, held, direct = 150_000, 625_000, 311_725_000
	large, small, operator := miner(0), miner(1), miner(2)
	r := rewardOf(held, Account{ID: large, Amount: direct}, Account{ID: operator, Amount: fee})
	weights := map[string]uint64{address(large): direct, address(small): held}
	for i := range 1000 { // Neither workers nor idle miners may widen the tolerance.
		weights[fmt.Sprint(address(large), ".rig", i)] = 1
		weights[address(large)]--
		weights[address(miner(3+i))] = 0
	}

	split, err := r.Credit(Shares{Weights: weights})

	mismatch, ok := errors.AsType[*MismatchError](err)
	if !ok {
		t.Fatalf("Credit = %v, and the small miner gets %v; want a mismatch", err, split.Balances.Find(small).Amount)
	}
	if mismatch.Limit != 629 {
		t.Errorf("the limit is %v, want 629 sat", mismatch.Limit)
	}
}

// TestRoundingIsNotAMismatch checks rule pool-3 with a pool that rounds every miner's part down, which leaves almost
// 1 sat per miner. The federation's output is too small for 0.1% of it to cover that.
func TestRoundingIsNotAMismatch(t *testing.T) {
	const miners, paidDirectly = 300, 20
	operator := miner(miners)
	shares := Shares{Weights: make(map[string]uint64), Fees: map[string]bitcoin.Sat{address(operator): AllPaid}}
	var held bitcoin.Sat
	var direct []Account
	for i := range miners {
		part := bitcoin.Sat(100)
		if i < paidDirectly {
			part = 15_000_000
			direct = append(direct, Account{ID: miner(i), Amount: part})
		} else {
			held += part
		}
		shares.Weights[address(miner(i))] = uint64(part)*100 + 99 // in hundredths of a satoshi
	}

	const remainder = miners * 99 / 100
	withRemainder := func(id AccountID) Reward {
		return rewardOf(held, append(slices.Clip(direct), Account{ID: id, Amount: remainder})...)
	}
	rewards := map[string]Reward{
		"the federation": rewardOf(held+remainder, direct...),
		"a large miner":  withRemainder(miner(0)),
		"the operator":   withRemainder(operator),
		"nobody":         rewardOf(held, direct...),
	}

	for recipient, r := range rewards {
		if _, err := r.Credit(shares); err != nil {
			t.Errorf("the remainder goes to %s: %v", recipient, err)
		}
	}
}

func TestFederationFeeAndCreditsThatThePoolComputed(t *testing.T) {
	r := rewardOf(10_000)
	r.FederationFee = FederationFee{BasisPoints: 250, Script: miner(9).Script()}
	credits := map[string]uint64{address(miner(0)): 8000, address(miner(1)): 2000}
	got := must.Get(r.Credit(Shares{Credits: credits})).Balances
	want := NewBalanceTable([]Account{{miner(0), 7800, 1}, {miner(1), 1950, 1}, {miner(9), 250, 1}})
	if !slices.Equal(got, want) {
		t.Errorf("credits with a federation fee of 2.5 %% = %v, want %v", got, want)
	}
}

func TestUnusableSharesAreRefused(t *testing.T) {
	one := map[string]uint64{address(miner(0)): 1}
	for name, shares := range map[string]Shares{
		"no weights":             {},
		"weights of 0":           {Weights: map[string]uint64{address(miner(0)): 0}},
		"no address":             {Weights: map[string]uint64{"a": 1}},
		"weights that overflow":  {Weights: map[string]uint64{"a": math.MaxInt64, "b": 1}},
		"a fee that is not paid": {Weights: one, Fees: map[string]bitcoin.Sat{address(miner(0)): 1}},
		"a negative fee":         {Weights: one, Fees: map[string]bitcoin.Sat{address(miner(0)): -1}},
		"a fee without address":  {Weights: one, Fees: map[string]bitcoin.Sat{"pool": 0}},
		"credits of another sum": {Credits: one},
	} {
		if _, err := rewardOf(10_000).Credit(shares); !errors.Is(err, ErrShares) {
			t.Errorf("shares with %s: %v, want ErrShares", name, err)
		}
	}
}

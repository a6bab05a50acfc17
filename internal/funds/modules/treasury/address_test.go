package treasury_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/treasury"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/sim/moduletest"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols/module"
)

// TestConcurrentCallersEachLearnTheirAddress checks rule treasury-9: members may even use the same request ID in one
// entry.
func TestConcurrentCallersEachLearnTheirAddress(t *testing.T) {
	w := newWorld(t, options{})
	label := func(m *member, requestID string) string { return fmt.Sprint("user ", requestID, " of ", m.Index) }
	submitAll := func() {
		for _, requestID := range []string{"x", "y"} {
			for _, m := range w.Members {
				// The results are checked below, through Reservation.
				_ = m.Submit(treasury.Name, must.Get(treasury.ReserveOp(requestID, label(m, requestID))))
			}
		}
	}
	w.Together(submitAll)
	w.Members[1].LoseDisk()
	w.Together(submitAll)

	seen := make(map[string]bool)
	for _, m := range w.Members {
		for _, requestID := range []string{"x", "y"} {
			a, ok := m.App.treasury.Reservation(requestID, label(m, requestID))
			if !ok || seen[a.Text] || a.Label != label(m, requestID) ||
				!slices.Equal(scriptOf(a), w.script(bitcoin.Receive, a.Index)) {
				t.Errorf("member %d has %+v for the request ID %q, want its own address with its label",
					m.Index, a, requestID)
			}
			seen[a.Text] = true
		}
	}

	events := moduletest.Only[treasury.Reserved](w.Events)
	all := slices.Collect(w.node().treasury.Addresses(0))
	if len(events) != 8 {
		t.Errorf("there are %d events after each operation was repeated, want 8", len(events))
	}
	if len(all) != 8 {
		t.Errorf("there are %d addresses after each operation was repeated, want 8", len(all))
	}
}

// TestLabelHasOneAddressForEachKey checks rule treasury-9.
func TestLabelHasOneAddressForEachKey(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	ask := func(m *member) treasury.Address {
		if err := m.Submit(treasury.Name, must.Get(treasury.ReserveOp("", "shop"))); err != nil {
			t.Fatal(err)
		}
		address, _ := m.App.treasury.Reservation("", "shop")
		return address
	}

	first := ask(w.Members[0])
	if got := ask(w.Members[1]); got != first {
		t.Errorf("another member gets %+v, want %+v", got, first)
	}

	w.Rotate()
	second := ask(w.Members[0])
	w.retire(1)
	w.Members[1].LoseDisk()
	if got := ask(w.Members[1]); got != second || !slices.Equal(scriptOf(got), w.script(bitcoin.Receive, 0)) {
		t.Errorf("after the retirement the members get %+v and %+v, want the new key's first address", second, got)
	}

	w.fundAt(scriptOf(first), btc)
	w.mine(1)
	w.wantAllAtCurrentKey(1)
	all := slices.Collect(w.node().treasury.Addresses(0))
	if !all[0].Retired || all[0].PaidAt == 0 || all[1] != second {
		t.Errorf("addresses = %+v, want only the first retired and paid", all)
	}
}

// TestNewKeyInheritsNoReservations checks rules chain-3 and treasury-10: the number of watched scripts grows with the
// sum of keys and addresses, not their product.
func TestNewKeyInheritsNoReservations(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	var last treasury.Address
	for range gapLimit + 1 {
		last = must.Get(w.reserve(w.Members[0]))
		w.mine(1)
	}
	w.Rotate()
	w.fundAt(scriptOf(last), btc)
	n := w.node()
	if _, unpaid := n.treasury.QuotaUsed(w.Members[0].ID); n.chain.Watched(bitcoin.Receive) != gapLimit || unpaid != 0 {
		t.Errorf("the new key has %d watched and %d unpaid addresses", n.chain.Watched(bitcoin.Receive), unpaid)
	}
	if extent := n.chain.Extents()[bitcoin.Receive]; len(w.utxos()) != 1 || extent <= last.Index {
		t.Errorf("%d UTXOs and the extent %d, want the old key's last address covered", len(w.utxos()), extent)
	}
}

// TestLabelsCannotHoldControlCharacters checks rule treasury-9.
func TestLabelsCannotHoldControlCharacters(t *testing.T) {
	w := newWorld(t, options{})
	for _, label := range []string{"a\x1b[2J", "a\nb", "\u202eabc", "\xff", strings.Repeat("a", treasury.MaxLabel+1)} {
		directOp := append([]byte{1, 1, 't', byte(len(label))}, label...)
		if err := w.Members[0].Submit(treasury.Name, directOp); !errors.Is(err, treasury.ErrMalformed) {
			t.Errorf("the label %q: %v, want ErrMalformed", label, err)
		}
	}
	if err := w.Members[0].Submit(treasury.Name, append([]byte{1, 1, 't', 4}, "Zoë"...)); err != nil {
		t.Errorf("a name as the label: %v", err)
	}
}

// TestMemberCannotUseUpTheAddressesOfOthers checks rule treasury-10: each member has its share of the watched
// addresses.
func TestMemberCannotUseUpTheAddressesOfOthers(t *testing.T) {
	w := newWorld(t, options{})
	for round := range 3 {
		var last treasury.Address
		for _, m := range w.Members {
			for range gapLimit / len(w.Members) {
				last = must.Get(w.reserve(m))
			}
			if _, err := w.reserve(m); !errors.Is(err, treasury.ErrQuota) {
				t.Fatalf("round %d: an address beyond the member's share: %v, want ErrQuota", round, err)
			}
		}
		// Even the last address is watched before the very next block.
		w.market.Pay(scriptOf(last), 10_000)
		w.mine(1)
		if a, _ := w.node().treasury.Address(last.Number); len(w.utxos()) != round+1 || a.PaidAt != w.market.Height() {
			t.Fatalf("round %d: the treasury has %d UTXOs, and the paid address is %+v", round, len(w.utxos()), a)
		}
	}
}

// TestHigherGapLimitAllowsMoreAddressesInTheSameBlock checks rule treasury-10.
func TestHigherGapLimitAllowsMoreAddressesInTheSameBlock(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	m := w.Members[0]
	for range gapLimit / len(w.Members) {
		must.Get(w.reserve(m))
	}
	if _, err := w.reserve(m); !errors.Is(err, treasury.ErrQuota) {
		t.Fatalf("an address beyond the member's share: %v, want ErrQuota", err)
	}

	raised := treasury.Quota{GapLimit: 2 * gapLimit, Unpaid: treasury.DefaultUnpaid}
	w.MustDecide(treasury.Name, must.Get(treasury.WatchProposal(raised)))

	_, err := w.reserve(m)
	must.Succeed(t, "reserve an address after raising the gap limit", err)
}

// TestUnpaidAddressesDoNotRefillWithTime checks rule treasury-10: one member can't grow the watched range forever.
func TestUnpaidAddressesDoNotRefillWithTime(t *testing.T) {
	level.Need(t, level.CI)
	w := newWorld(t, options{founders: 2})
	watch := func(quota treasury.Quota) []byte { return must.Get(treasury.WatchProposal(quota)) }
	w.wantRefusal(watch(treasury.Quota{GapLimit: gapLimit - 1, Unpaid: 5000}), treasury.ErrWatch)
	w.MustDecide(treasury.Name, watch(treasury.Quota{GapLimit: 100, Unpaid: treasury.DefaultUnpaid}))

	m := w.Members[0]
	for range treasury.DefaultUnpaid / 50 {
		w.Unchecked = true
		w.Together(func() {
			for range 50 {
				_, _ = w.reserve(m) // A failure would show below, as a quota that is not used up.
			}
		})
		w.mine(1)
	}
	w.Unchecked = false

	wantQuota := func(when string, want error) {
		t.Helper()
		if _, err := w.reserve(m); !errors.Is(err, want) {
			t.Fatalf("another address %s: %v, want %v", when, err, want)
		}
	}
	w.mine(200)
	wantQuota("after 200 blocks", treasury.ErrQuota)
	if got := w.node().chain.Watched(bitcoin.Receive); got != treasury.DefaultUnpaid+100 {
		t.Errorf("%d addresses are watched, want the unpaid addresses and the gap limit", got)
	}

	payment := w.market.Pay(w.script(bitcoin.Receive, 7), 10_000)
	w.mine(1)
	if err := w.market.Reorg(1, w.market.DoubleSpend(payment.Hash)); err != nil {
		t.Fatal(err)
	}
	w.sync()
	wantQuota("after a payment was double-spent", treasury.ErrQuota)
	w.fundAt(w.script(bitcoin.Receive, 7), 10_000, 10_000)
	wantQuota("after a payment", nil)
	wantQuota("after two payments to one address", treasury.ErrQuota)
	w.MustDecide(treasury.Name, watch(treasury.Quota{GapLimit: 100, Unpaid: treasury.DefaultUnpaid + 1}))
	wantQuota("after Watch", nil)

	if _, err := treasury.WatchProposal(treasury.Quota{GapLimit: chainstate.MaxGapLimit + 1}); err == nil {
		t.Error("WatchProposal accepted a gap limit above the chain's limit")
	}
}

// TestSingleReservationsRarelyChangeTheWatchedRange checks rule treasury-10: each change ends a batch of blocks, so a
// member must not be able to cause a change in every block.
func TestSingleReservationsRarelyChangeTheWatchedRange(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	ranges := make(map[uint32]bool)
	for reserved := uint32(1); reserved <= gapLimit; reserved++ {
		must.Get(w.reserve(w.Members[0]))
		w.mine(1)
		watched := w.node().chain.Watched(bitcoin.Receive)
		ranges[watched] = true
		if watched < reserved+gapLimit {
			t.Fatalf("%d addresses are watched after %d reservations, want %d more", watched, reserved, gapLimit)
		}
	}
	if len(ranges) > 2 {
		t.Errorf("%d reservations in as many blocks led to %d ranges, want at most 2", gapLimit, len(ranges))
	}
}

// TestLargePaymentNearTheEndOfTheWatchedRangeWarns checks rule treasury-10.
func TestLargePaymentNearTheEndOfTheWatchedRangeWarns(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	pay := func(index uint32, value bitcoin.Sat) func() {
		return func() { w.fundAt(w.script(bitcoin.Receive, index), value) }
	}
	raise := must.Get(treasury.WatchProposal(treasury.Quota{GapLimit: 20, Unpaid: treasury.DefaultUnpaid}))
	for _, step := range []struct {
		name string
		do   func()
		want string
	}{
		{"a payment in the lower half", pay(gapLimit/2-1, btc), ""},
		{"a small payment in the upper half", pay(gapLimit-1, 99_999), ""},
		{"a large payment there", pay(gapLimit/2, 100_000), "gap limit to 20;"},
		{"a lower payment", pay(0, btc), "gap limit to 20;"},
		{"a snapshot", func() { w.Members[0].LoseDisk(); w.Settle() }, "gap limit to 20;"},
		{"following the advice", func() { w.MustDecide(treasury.Name, raise) }, ""},
		{"a payment in the new upper half", pay(10, btc), "gap limit to 44;"},
		{"a new key", func() { w.Rotate() }, ""},
	} {
		step.do()
		isLow := func(wait module.Wait) bool { return wait.Reason == treasury.WaitGapLimit }
		got := xslices.Find(w.Members[0].Waits(), isLow)
		if !strings.Contains(got.Until, step.want) || (step.want == "" && got.Until != "") {
			t.Errorf("after %s the wait is %q, want %q", step.name, got.Until, step.want)
		}
	}
}

// TestReservationOnlyClaimsLaterDeposits checks rule treasury-9 for one deposit, in each order of events.
func TestReservationOnlyClaimsLaterDeposits(t *testing.T) {
	tests := []struct {
		steps string
		want  []string // label of each ledger row, after + for a deposit or - for a reversal
	}{
		{"reserve confirm", []string{"+ann"}},
		{"confirm reserve", []string{"+"}},
		{"reserve confirm reorg confirm", []string{"+ann", "-ann", "+ann"}},
		{"confirm reserve reorg confirm", []string{"+", "-", "+"}},
		{"confirm reorg reserve restore confirm", []string{"+", "-", "+"}},
		{"confirm reserve restore reorg confirm reorg confirm", []string{"+", "-", "+", "-", "+"}},
		{"confirm reserve reorg confirm reorg wait reorg confirm", []string{"+", "-", "+", "-", "+"}},
		{"confirm reserve reorg confirm block reorg-2 confirm", []string{"+", "-", "+", "-", "+"}},
		{"confirm block reserve reorg-2 confirm", []string{"+", "-", "+"}},
		{"confirm reserve reorg-and-confirm", []string{"+", "-", "+"}},
		{"block reserve reorg-and-confirm", []string{"+ann"}},
	}
	for _, test := range tests {
		t.Run(test.steps, func(t *testing.T) {
			w := newWorld(t, options{founders: 2})
			inputs := []wire.OutPoint{w.market.Fund(101_000).OutPoint}
			deposit := w.market.Spend(inputs, wire.NewTxOut(100_000, w.script(bitcoin.Receive, 0)))
			steps := map[string]func(){
				"reserve": func() {
					w.reserveFor("ann")
					w.reserveFor("bob")
				},
				"confirm":           func() { w.mineTx(deposit) },
				"block":             func() { w.market.MineEmpty(1) },
				"wait":              func() { w.market.MineEmpty(chainstate.FinalDepth + 1) },
				"reorg":             func() { must.Do(t, w.market.Reorg(1)) },
				"reorg-2":           func() { must.Do(t, w.market.Reorg(2)) },
				"reorg-and-confirm": func() { must.Do(t, w.market.Reorg(1, deposit)) },
				"restore": func() {
					w.Members[0].Restart()
					w.Members[1].LoseDisk()
				},
			}
			for step := range strings.FieldsSeq(test.steps) {
				steps[step]()
				w.sync()
			}

			if got := w.rowLabels(); !slices.Equal(got, test.want) {
				t.Errorf("labels = %q, want %q", got, test.want)
			}
			address, _ := w.node().treasury.Reservation("", "ann")
			if got, want := address.PaidAt != 0, slices.Contains(test.want, "+ann"); got != want {
				t.Errorf("address is paid = %t, want %t", got, want)
			}
		})
	}
}

// TestReservationDoesNotClaimAnOlderImport checks rule treasury-9 for a payment that is only posted after the
// reservation.
func TestReservationDoesNotClaimAnOlderImport(t *testing.T) {
	w := newWorld(t, options{founders: 2})
	path := bitcoin.Path{Branch: bitcoin.Receive, Index: w.node().chain.Watched(bitcoin.Receive)}
	script := w.script(path.Branch, path.Index)
	missed := w.market.Pay(script, 100_000)
	w.mine(1)

	quota := treasury.Quota{GapLimit: 20, Unpaid: treasury.DefaultUnpaid}
	w.MustDecide(treasury.Name, must.Get(treasury.WatchProposal(quota)))
	for range path.Index {
		must.Get(w.reserve(w.Members[0]))
	}
	address := w.reserveFor("ann")
	imports := []chainstate.Import{{OutPoint: missed, Key: address.Key, Path: path}}
	w.MustDecide(chainstate.Name, chainstate.ImportProposal(imports))
	w.sync()

	must.Do(t, w.market.Reorg(1))
	w.mine(1)
	w.market.Pay(script, 1000)
	w.mine(1)

	if got, want := w.rowLabels(), []string{"+", "-", "+", "+ann"}; !slices.Equal(got, want) {
		t.Errorf("labels = %q, want %q", got, want)
	}
}

func (w *world) reserveFor(label string) treasury.Address {
	w.t.Helper()
	must.Do(w.t, w.Members[0].Submit(treasury.Name, must.Get(treasury.ReserveOp("", label))))
	address, _ := w.node().treasury.Reservation("", label)
	return address
}

// rowLabels returns the label of each ledger row, prefixed with - for a reversal and + otherwise.
func (w *world) rowLabels() []string {
	var labels []string
	for _, event := range w.Events {
		switch e := event.(type) {
		case wallet.LedgerPosted:
			labels = append(labels, "+"+e.Entry.Label)
		case wallet.LedgerReverted:
			labels = append(labels, "-"+e.Entry.Label)
		}
	}
	return labels
}

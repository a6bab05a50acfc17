package archive

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

func (b *bench) openingEntries() (entries []wallet.Entry) {
	for _, account := range slices.Sorted(maps.Keys(b.balances)) {
		entries = append(entries, wallet.Entry{
			ID: "opening/" + account, Account: account, Kind: wallet.KindOpening, In: b.balances[account],
		})
	}
	return entries
}

// apply has the replicated state apply an entry with a wallet's event. It returns the events of that entry, which the
// archive has not seen yet.
func (b *bench) apply(event module.Event) []module.Event {
	switch e := event.(type) {
	case wallet.Booked:
		b.balances[e.Entry.Account] += e.Entry.Net()
	case wallet.Unbooked:
		b.balances[e.Entry.Account] -= e.Entry.Net()
	}
	b.slot++
	return []module.Event{event, replica.Applied{Slot: b.slot - 1, Events: 1}}
}

// read returns all rows that a query selects, page by page.
func (b *bench) read(q LedgerQuery) (rows []Row) {
	for {
		page, more := b.Ledger(q)
		if rows = append(rows, page...); !more {
			return rows
		}
		q.After = page[len(page)-1].Number
	}
}

func numbers(rows []Row) []uint64 { return protocols.Map(rows, func(r Row) uint64 { return r.Number }) }

func deposit(id string, amount bitcoin.Sat) wallet.Entry {
	return wallet.Entry{ID: id, Account: "treasury", Kind: wallet.KindDeposit, In: amount}
}

// TestLedgerRebuildsEveryBalance runs random histories with reorganisations, restarts that repeat entries, and
// snapshots that skip entries. A reader that only ever fetches new rows must have the state's balances after each step.
func TestLedgerRebuildsEveryBalance(t *testing.T) {
	for seed := range uint64(20) {
		b, random := newBench(t), rand.New(rand.NewPCG(seed, 0))
		var booked []wallet.Entry
		next := func() []module.Event {
			if last := len(booked) - 1; last >= 0 && random.IntN(3) == 0 {
				entry := booked[last]
				booked = booked[:last]
				return b.apply(wallet.Unbooked{Entry: entry})
			}
			entry := deposit(fmt.Sprint(len(booked)), bitcoin.Sat(1+random.IntN(1000)))
			entry.Account = []string{"treasury", "bonds", "hub"}[random.IntN(3)]
			if balance := b.balances[entry.Account]; random.IntN(2) == 0 {
				entry.In, entry.Out, entry.Fee = 0, balance/2, balance/10
			}
			booked = append(booked, entry)
			return b.apply(wallet.Booked{Entry: entry})
		}

		var sinceSnapshot []module.Event
		var cursor uint64
		sums := make(map[string]bitcoin.Sat)
		for step := range 100 {
			switch random.IntN(10) {
			case 0:
				b.restart()
				b.observe(sinceSnapshot...)
			case 1:
				for range 1 + random.IntN(5) {
					next()
				}
				sinceSnapshot = append(next(), next()...) // the same batch applies these entries
				b.observe(append([]module.Event{replica.Gap{}}, sinceSnapshot...)...)
			default:
				events := next()
				sinceSnapshot = append(sinceSnapshot, events...)
				b.observe(events...)
			}
			for _, row := range b.read(LedgerQuery{After: cursor, Limit: 2}) {
				sums[row.Account] += row.Net()
				cursor = row.Number
			}
			for account, want := range b.balances {
				if sums[account] != want {
					t.Fatalf("seed %d, step %d: the rows of %s add up to %v, want %v",
						seed, step, account, sums[account], want)
				}
			}
		}
	}
}

func TestOpeningBalancePrecedesTheRowsThatFollowTheSnapshot(t *testing.T) {
	b := newBench(t)
	b.apply(wallet.Booked{Entry: deposit("missed", 700)})
	payout := wallet.Entry{ID: "payout", Account: "treasury", Out: 100, Fee: 1, Approvers: []module.MemberID{"bob"}}
	b.observe(append([]module.Event{replica.Gap{}}, b.apply(wallet.Booked{Entry: payout})...)...)
	b.restart()
	rows := b.read(LedgerQuery{})
	if len(rows) != 2 || rows[0].Kind != wallet.KindOpening || rows[0].In != 700 || rows[1].Net() != -101 ||
		!slices.Equal(rows[1].Names, []string{"name of bob"}) {
		t.Errorf("ledger = %+v, want an opening balance of 700 sat, and the payout with its approver", rows)
	}
}

// TestNothingOfAnUntrustedHistoryIsKept checks rule R11, with a restart that repeats the false events.
func TestNothingOfAnUntrustedHistoryIsKept(t *testing.T) {
	b := newBench(t)
	b.isUntrusted = true
	forged := b.decide(replica.Proposal{ID: 1, Module: "false"})
	forged = append(forged, b.apply(wallet.Booked{Entry: deposit("false", 9000)})...)
	b.observe(forged...)

	b.restart()
	b.isUntrusted, b.open, b.balances["treasury"] = false, []replica.Proposal{{ID: 1, Module: "genuine"}}, 700
	b.observe(append(forged, b.apply(wallet.Booked{Entry: deposit("genuine", 5)})...)...)
	if p, _ := b.Get(1); p.Module != "genuine" || p.Outcome != Open {
		t.Errorf("proposal 1 = %+v, want the open proposal of the genuine state", p)
	}
	if rows := b.read(LedgerQuery{}); len(rows) != 2 || rows[0].In != 700 || rows[1].ID != "genuine" {
		t.Errorf("ledger = %+v, want an opening balance of 700 sat, and the genuine deposit", rows)
	}
}

func TestLedgerIsReadInPagesAndByFilters(t *testing.T) {
	b := newBench(t)
	reward := wallet.Entry{ID: "c", Account: "hub", In: 3, Reference: "block 9"}
	for _, event := range []module.Event{
		wallet.Booked{Entry: deposit("a", 1)}, wallet.Booked{Entry: deposit("b", 2)},
		wallet.Unbooked{Entry: deposit("b", 2)}, wallet.Booked{Entry: reward}, wallet.Booked{Entry: deposit("b", 2)},
	} {
		b.observe(b.apply(event)...)
	}
	b.restart()
	for q, want := range map[*LedgerQuery][]uint64{
		{Limit: 2}:                      {1, 2, 3, 4, 5},
		{After: 3}:                      {4, 5},
		{After: 9}:                      nil,
		{NewestFirst: true, Limit: 2}:   {5, 4, 3, 2, 1},
		{NewestFirst: true, After: 3}:   {2, 1},
		{Account: "treasury", Limit: 1}: {1, 2, 3, 5},
		{Reference: "block 9"}:          {4},
		{HideReversed: true}:            {1, 4, 5},
	} {
		if got := numbers(b.read(*q)); !slices.Equal(got, want) {
			t.Errorf("rows of %+v = %v, want %v", *q, got, want)
		}
	}
}

func TestLedgerWithAMissingRowIsRefused(t *testing.T) {
	b := newBench(t)
	b.observe(b.apply(wallet.Booked{Entry: deposit("a", 1)})...)
	b.observe(b.apply(wallet.Booked{Entry: deposit("b", 2)})...)
	if _, err := Restore(b.config(), []protocols.Record{{Key: rowKey(2), Value: b.disk[rowKey(2)]}}); err == nil {
		t.Error("Restore without the first row succeeded, want an error")
	}
}

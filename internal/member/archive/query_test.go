package archive

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/modules/wallet"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
	"github.com/frostfed/frostfed/protocols/replica"
)

func txidOf(number int) chainhash.Hash { return chainhash.HashH(fmt.Append(nil, number)) }

// withPayouts returns an archive whose ledger has ten deposits to the bonds and one reversal, followed by payouts.
func withPayouts(t testing.TB, count int) *bench {
	b := newBench(t)
	for i := range 10 {
		entry := deposit(fmt.Sprint("deposit ", i), 1000)
		entry.Account, entry.Script = "bonds", []byte{byte(i % 3)}
		if b.ledger.add(&Row{Entry: entry}); i == 9 {
			b.ledger.add(&Row{Entry: entry, IsReversal: true})
		}
	}
	for i := range count {
		b.ledger.add(&Row{Entry: wallet.Entry{
			ID: fmt.Sprint(i), Account: "treasury", Kind: "payout", Reference: fmt.Sprint("week ", i), TxID: txidOf(i),
		}})
	}
	return b
}

var ledgerQueries = []struct {
	name string
	LedgerQuery
}{
	{"oldest", LedgerQuery{}},
	{"newest", LedgerQuery{NewestFirst: true, HideReversed: true}},
	{"reference", LedgerQuery{Account: "treasury", Reference: "week 7"}},
	{"txid", LedgerQuery{TxID: txidOf(7)}},
	{"rare kind", LedgerQuery{NewestFirst: true, Kind: wallet.KindDeposit}},
	{"rare account", LedgerQuery{Account: "bonds", Kind: "payout"}},
	{"addresses", LedgerQuery{Scripts: [][]byte{{2}, {0}}}},
	{"reversals", LedgerQuery{IsReversal: true}},
}

func TestLedgerIndexesAgreeWithAScan(t *testing.T) {
	b := withPayouts(t, 20)
	for _, q := range ledgerQueries {
		var want []uint64
		for _, r := range b.ledger.rows {
			isScript := func(script []byte) bool { return bytes.Equal(script, r.Script) }
			if (q.Account == "" || q.Account == r.Account) && (q.Kind == "" || q.Kind == r.Kind) &&
				(q.Reference == "" || q.Reference == r.Reference) && (q.TxID == chainhash.Hash{} || q.TxID == r.TxID) &&
				(!q.IsReversal || r.IsReversal) && (q.Scripts == nil || slices.ContainsFunc(q.Scripts, isScript)) &&
				(!q.HideReversed || r.ReversedBy+r.Reverses == 0) {
				want = append(want, r.Number)
			}
		}
		if q.Limit = 3; q.NewestFirst {
			slices.Reverse(want)
		}
		if got := numbers(b.read(q.LedgerQuery)); !slices.Equal(got, want) {
			t.Errorf("the rows of the query %q = %v, want %v", q.name, got, want)
		}
	}
}

func TestProposalsAreSelectedInBothDirections(t *testing.T) {
	b := newBench(t)
	b.decide(replica.Proposal{ID: 1, Author: "other"})
	b.decide(b.send("mine", 2))
	b.open = []replica.Proposal{{ID: 3, Author: "other"}}
	b.observe(replica.Opened{Proposal: b.open[0]}, replica.Applied{Slot: b.slot, Events: 1})
	b.restart()
	for q, want := range map[ProposalQuery][]module.ProposalID{
		{After: 1}:                          {2, 3},
		{NewestFirst: true}:                 {3, 2, 1},
		{After: 3, NewestFirst: true}:       {2, 1},
		{OpenOnly: true}:                    {3},
		{RequestID: "mine"}:                 {2},
		{RequestID: "mine", OpenOnly: true}: nil,
		{RequestID: "unknown"}:              nil,
	} {
		got := protocols.Map(slices.Collect(b.Archive.Proposals(q)), func(p Proposal) module.ProposalID { return p.ID })
		if !slices.Equal(got, want) {
			t.Errorf("Proposals(%+v) = %v, want %v", q, got, want)
		}
	}
}

// BenchmarkLedger reads a page of 10 rows.
func BenchmarkLedger(b *testing.B) {
	for _, count := range []int{100, 100_000} {
		a := withPayouts(b, count)
		for _, q := range ledgerQueries {
			q.Limit = 10
			b.Run(fmt.Sprintf("%s of %d", q.name, count), func(b *testing.B) {
				for b.Loop() {
					a.Ledger(q.LedgerQuery)
				}
			})
		}
	}
}

// BenchmarkProposals reads the 10 newest proposals, of a history up to the most that one member keeps of its own.
func BenchmarkProposals(b *testing.B) {
	for _, count := range []int{100, MaxReceipts} {
		a := newBench(b)
		for i := 1; i <= count; i++ {
			a.decide(a.send(fmt.Sprint(i), module.ProposalID(i)))
		}
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			for b.Loop() {
				read := 0
				for range a.Archive.Proposals(ProposalQuery{NewestFirst: true}) {
					if read++; read > 10 {
						break
					}
				}
			}
		})
	}
}

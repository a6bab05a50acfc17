package funds

import (
	"bufio"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/btcsuite/btcd/chainhash/v2"

	"github.com/frostfed/frostfed/internal/funds/ledger"
	"github.com/frostfed/frostfed/internal/funds/modules/chainstate"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/funds/wiring"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/protocols"
)

func liveMegabytes() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / 1e6
}

// BenchmarkLedger gives a running member a ledger file with a million deposits, along with the matching head. It
// reports verification time and heap growth, then reads pages of ten rows.
func BenchmarkLedger(b *testing.B) {
	const rows = 1_000_000
	const maxMegabytes = 4
	node := &bank{node: market.New(market.Config{}).NewNode()}
	_, genesis := node.node.Market.Tip()
	modules := wiring.BitcoinModules(chainstate.Params{BirthdayHash: genesis, GapLimit: 20})
	f := newFederation(b, modules, func(cfg *nodeConfig) {
		cfg.wiring = &wiring.BitcoinConfig{Node: node, Poll: protocols.Never}
	})

	n := f.nodes[0]
	txidOf := func(i int) chainhash.Hash { return chainhash.HashH(fmt.Append(nil, i)) }
	var head wallet.Head
	file := bufio.NewWriter(n.ledger)
	for i := range rows {
		txid := txidOf(i)
		entry := wallet.Entry{
			ID:      txid.String() + ":0",
			TxID:    txid,
			Account: "treasury",
			Kind:    wallet.KindDeposit,
			In:      1000,
			Script:  append([]byte{0, 32}, txid[:]...),
		}
		encoded := head.Push(wallet.Row{Entry: entry})
		_, _ = file.Write(encoded) // Flush returns the error.
	}
	must.Do(b, file.Flush())

	before := liveMegabytes()
	start := time.Now()
	_, err := n.journal.Append(head, nil)
	must.Do(b, err)
	_, err = n.Ledger().Rows(b.Context(), LedgerQuery{})
	must.Do(b, err)
	seconds := time.Since(start).Seconds()
	growth := liveMegabytes() - before
	if growth > maxMegabytes {
		b.Errorf("the heap grew by %.1f MB, want at most %d", growth, maxMegabytes)
	}

	for name, q := range map[string]ledger.Query{"newest": {NewestFirst: true}, "txid": {TxID: txidOf(7)}} {
		b.Run(name, func(b *testing.B) {
			q.Limit = 10
			for b.Loop() {
				if page, err := n.Ledger().Rows(b.Context(), LedgerQuery{Query: q}); len(page.Items) == 0 {
					b.Fatalf("Rows returned no items (err = %v)", err)
				}
			}
			b.ReportMetric(growth, "MB-heap")
			b.ReportMetric(float64(head.Size)/1e6, "MB-disk")
			b.ReportMetric(seconds, "s-to-verify")
		})
	}
}

package e2e_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"
	"github.com/libp2p/go-libp2p/core/host"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/frostfedtest"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/cheat"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// History returns a member's ledger, without the rows that reorgs reversed exactly.
func (w *world) History(m *frostfed.Member) []funds.LedgerEntry {
	var rows []funds.LedgerEntry
	for _, row := range w.Cluster.History(m) {
		isReversed := func(r funds.LedgerEntry) bool {
			isOpposite := r.In == -row.In && r.Out == -row.Out && r.Fee == -row.Fee
			return row.Reversal && r.TxID == row.TxID && isOpposite
		}
		if i := slices.IndexFunc(rows, isReversed); i >= 0 {
			rows = slices.Delete(rows, i, i+1)
		} else {
			rows = append(rows, row)
		}
	}
	return rows
}

// mineExactly adds a block containing only these transactions.
func (w *world) mineExactly(txs ...*wire.MsgTx) {
	raw := []string{}
	for _, tx := range txs {
		var buffer bytes.Buffer
		w.check("encode a transaction", tx.Serialize(&buffer))
		raw = append(raw, hex.EncodeToString(buffer.Bytes()))
	}
	w.call(new(any), "generateblock", w.outsider(fmt.Sprint("rival ", len(w.outside))), raw)
}

// reorganize replaces the latest depth blocks with depth+1 blocks, of which only the last contains transactions.
func (w *world) reorganize(depth int, txs ...*wire.MsgTx) {
	w.t.Helper()
	first := must.Get(w.client.BlockHashAt(w.t.Context(), int32(w.height())-int32(depth)+1))
	w.call(new(any), "invalidateblock", first.String())
	for range depth {
		w.mineExactly()
	}
	w.mineExactly(txs...)
	w.wakeups.Wake()
	w.Sync()

	w.scanned = 0
	clear(w.txs)
	clear(w.firstSeen)
}

// TestReorganizationsPayEverybodyOnce checks rules wallet-2, wallet-18 and pool-17 on a real node. A bond renewal, a
// payday and a payout are bumped and confirm. A reorg then confirms their first attempts instead, and removes a batch
// payment, a reward and a payout that spent change. A second reorg is 99 blocks deep.
func TestReorganizationsPayEverybodyOnce(t *testing.T) {
	terms := funds.DefaultBondTerms(1_000_000)
	terms.Renewal = 110
	terms.Delay = 400
	terms.DepositDelay = 200
	w := newWorld(newMarket(t), 4, frostfedtest.WithBonds(terms), frostfedtest.WithPool(poolTerms))
	weights := map[string]uint64{w.outsider("alice"): 600, w.outsider("bob"): 399, unpayable: 1}
	l := &life{miners: newMiners(w, weights), terms: terms}

	w.Fund(10_000_000)
	l.findBlock()
	w.Mine(coinbaseMaturity - 1)
	w.order(orderFor("first", w.outsider("first"), 1_000_000))
	originals := w.awaitPayments(3)

	// Two blocks leave the originals out, so the members bump them.
	w.price = 1000
	w.Mine(2)
	w.awaitPayments(3)
	w.price = 0
	w.Mine(1)

	w.order(orderFor("second", w.outsider("second"), 2_000_000))
	w.awaitPayments(2)
	w.MineReward(weights)
	w.wantReceived(w.outsider("second"), 2_000_000)

	w.reorganize(2, originals...)
	w.confirmNext(funds.EntryPayday, 1)
	l.auditAll()

	w.Mine(93) // the originals are 99 deep
	w.reorganize(99, originals...)
	w.AwaitBroadcast()
	w.Mine(99)
	w.confirm("second", 2)
	l.auditAll()
	w.wantReceived(w.outsider("first"), 1_000_000)
	w.wantReceived(w.outsider("second"), 2_000_000)
}

// TestCheatingMemberIsSlashed has a member send invalid partial signatures. It's expelled and gets its bond back minus
// the penalty, even though a reorg removes the bond transaction once.
func TestCheatingMemberIsSlashed(t *testing.T) {
	const name = "member5"
	terms := funds.DefaultBondTerms(1_000_000)
	mallory := new(cheat.Member)
	var tapped host.Host
	attach := frostfedtest.WithConfig(func(member string, cfg *frostfed.Config) {
		if member != name {
			return
		}
		if identity, err := frostfed.Identity(*cfg); err == nil && tapped == nil {
			plain := must.Get(barehost.New(barehost.Config{Identity: identity, Listen: true}))
			t.Cleanup(func() { _ = plain.Close() })
			tapped = cheat.Tapped(plain, mallory.Tap)
		}
		if tapped != nil {
			cfg.Host = tapped
			cfg.Listen = nil
		}
	})

	w := newWorld(newMarket(t), 5, frostfedtest.WithBonds(terms), frostfedtest.WithPool(poolTerms), attach)
	l := &life{miners: newMiners(w, map[string]uint64{unpayable: 1}), terms: terms, everybody: w.Names()}
	key := w.EnsureKey("notary", frostfed.WithSuite(frostfed.Ed25519))
	cfg := w.Config(name)
	mallory.SignBadly(must.Get(datadir.Dir(cfg.Dir).Keys(cfg.Passphrase)))

	for i := range 200 {
		if status := must.Get(w.Members()[0].Status(t.Context())); status.Changing || len(status.Members) == 4 {
			break
		}
		_, err := key.Sign(t.Context(), fmt.Append(nil, i))
		w.check("sign", err)
	}

	w.AwaitDeparture(name)
	w.reorganize(7) // the bond transaction and its return
	w.AwaitBroadcast()
	w.Mine(6)
	w.awaitPayments(0)
	w.Mine(1)
	l.auditAll()

	refunds := w.rows(funds.EntryBondRefund)
	fee := bitcoin.Sat(w.fee(w.mined(refunds[len(refunds)-1].TxID)))
	w.wantReceived(w.FundsConfig(name).RefundAddress, 800_000-fee)
}

package e2e_test

import (
	"bytes"
	"errors"
	"reflect"
	"slices"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// scan reads the Bitcoin node's new blocks. These tests have no reorgs.
func (w *world) scan() {
	w.t.Helper()
	for tip := w.height(); w.scanned < tip; w.scanned++ {
		hash, err := w.client.BlockHashAt(w.t.Context(), int32(w.scanned+1))
		w.check("ask for a block's hash", err)
		block, err := w.client.Block(w.t.Context(), hash)
		w.check("read a block", err)
		for _, tx := range block.Transactions {
			w.txs[tx.TxHash()] = tx
		}
	}
}

// mined returns a transaction that must be in a block.
func (w *world) mined(txid chainhash.Hash) *wire.MsgTx {
	w.t.Helper()
	w.scan()
	if w.txs[txid] == nil {
		w.t.Fatalf("%v is not in any block", txid)
	}
	return w.txs[txid]
}

// output returns an output of a transaction that must be in a block.
func (w *world) output(at wire.OutPoint) *wire.TxOut {
	w.t.Helper()
	if tx := w.txs[at.Hash]; tx != nil {
		return tx.TxOut[at.Index]
	}
	return w.mined(at.Hash).TxOut[at.Index]
}

// fee returns the fee of a transaction whose inputs are confirmed.
func (w *world) fee(tx *wire.MsgTx) (fee int64) {
	w.t.Helper()
	for _, in := range tx.TxIn {
		fee += w.output(in.PreviousOutPoint).Value
	}
	for _, out := range tx.TxOut {
		fee -= out.Value
	}
	return fee
}

// received returns the total that the blocks have paid to an address.
func (w *world) received(address string) (sum bitcoin.Sat) {
	w.t.Helper()
	w.scan()
	script := must.Get(bitcoin.ParseAddress(bitcoin.Regtest, address))
	for _, tx := range w.txs {
		for _, out := range tx.TxOut {
			if bytes.Equal(out.PkScript, script) {
				sum += bitcoin.Sat(out.Value)
			}
		}
	}
	return sum
}

func (w *world) wantReceived(address string, want bitcoin.Sat) {
	w.t.Helper()
	if got := w.received(address); got != want {
		w.t.Errorf("the blocks paid %d sat to %s, want %d", got, address, want)
	}
}

func (w *world) isOwn(out *wire.TxOut) bool {
	return out.Value > 0 && !w.outside[string(out.PkScript)] && !bytes.Equal(out.PkScript, txscript.PayToAnchorScript)
}

// utxos returns every output in the Bitcoin node's UTXO set that isn't an outsider's. It doesn't ask the members.
func (w *world) utxos() map[wire.OutPoint]bitcoin.Sat {
	w.t.Helper()
	w.scan()
	utxos := make(map[wire.OutPoint]bitcoin.Sat)
	for txid, tx := range w.txs {
		for i, out := range tx.TxOut {
			if !w.isOwn(out) {
				continue
			}
			at := wire.OutPoint{Hash: txid, Index: uint32(i)}
			utxo, err := w.client.Output(w.t.Context(), at)
			if !errors.Is(err, chain.ErrNotFound) {
				w.check("look up an output", err)
				utxos[at] = bitcoin.Sat(utxo.Value)
			}
		}
	}
	return utxos
}

// feesPaid returns the total fees of all confirmed transactions that spend a federation output.
func (w *world) feesPaid() (sum bitcoin.Sat) {
	w.t.Helper()
	w.scan()
	spendsOwn := func(in *wire.TxIn) bool {
		parent := w.txs[in.PreviousOutPoint.Hash]
		return parent != nil && w.isOwn(parent.TxOut[in.PreviousOutPoint.Index])
	}
	for _, tx := range w.txs {
		if slices.ContainsFunc(tx.TxIn, spendsOwn) {
			sum += bitcoin.Sat(w.fee(tx))
		}
	}
	return sum
}

// audit compares each running member's ledger and balance with the Bitcoin node's UTXO set. The argument lists the
// outputs of every account except the treasury, which must own all the rest.
func (w *world) audit(accounts map[funds.Account][]wire.OutPoint) {
	w.t.Helper()
	utxos := w.utxos()
	want := make(map[funds.Account]bitcoin.Sat)
	for account, outputs := range accounts {
		for _, at := range outputs {
			if utxos[at] == 0 {
				w.t.Errorf("%v of account %s is missing from the UTXO set, or listed twice", at, account)
			}
			want[account] += utxos[at]
			delete(utxos, at)
		}
	}
	for _, value := range utxos {
		want[funds.AccountTreasury] += value
	}

	wantFees := w.feesPaid()
	for _, m := range w.Members() {
		status, err := m.Status(w.t.Context())
		w.check("read the status", err)
		got := make(map[funds.Account]bitcoin.Sat)
		fees := bitcoin.Sat(0)
		rows := w.History(m)
		if !reflect.DeepEqual(rows, w.History(w.Members()[0])) {
			w.t.Errorf("%s's ledger differs from the oldest member's", status.Name)
		}
		for _, row := range rows {
			got[row.Account] += row.In - row.Out - row.Fee
			want[row.Account] += 0
			fees += row.Fee
		}
		for account := range want {
			if got[account] != want[account] {
				w.t.Errorf("%s's ledger has %d sat in account %s, but the UTXO set has %d",
					status.Name, got[account], account, want[account])
			}
		}
		if fees != wantFees {
			w.t.Errorf("%s's ledger has %d sat in fees, but the blocks have %d", status.Name, fees, wantFees)
		}
		b, err := funds.WalletOf(m).Balance(w.t.Context())
		w.check("read the balance", err)
		if b.Spendable+b.Immature+b.Reserved != want[funds.AccountTreasury] {
			w.t.Errorf("%s's balance is %+v, but the UTXO set has %d sat", status.Name, b, want[funds.AccountTreasury])
		}
	}
}

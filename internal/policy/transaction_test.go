package policy

import (
	"bytes"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// foreign is a world with a PSBT that somebody composed: all coins to one address
// of the allow-list, the rest to a change address.
type foreign struct {
	*world
	packet *psbt.Packet
	fee    int64
}

func newForeign(t testing.TB) *foreign {
	t.Helper()
	w := newWorld(t)
	addr, err := bitcoin.EncodeAddress(bitcoin.Regtest, payeeScript(50))
	if err != nil {
		t.Fatal(err)
	}
	w.cfg.AllowList = []string{addr}
	tx := wire.NewMsgTx(2)
	for _, op := range w.order {
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: op, Sequence: bitcoin.Sequence})
	}
	change := w.derive(t, bitcoin.Path{Branch: bitcoin.Change, Index: 1})
	tx.AddTxOut(wire.NewTxOut(200_000, payeeScript(50)))
	tx.AddTxOut(wire.NewTxOut(98_000, change.Script))
	packet, err := psbt.NewFromUnsignedTx(tx)
	if err != nil {
		t.Fatal(err)
	}
	return &foreign{w, packet, 2_000}
}

func (f *foreign) decide(t testing.TB) (Verdict, *bitcoin.Spend) {
	t.Helper()
	var b bytes.Buffer
	if err := f.packet.Serialize(&b); err != nil {
		t.Fatal(err)
	}
	p, err := bitcoin.DecodePSBT(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return Transaction(f.cfg, f.world, f.key, p)
}

var transactionRefusals = []struct {
	name string
	rule Rule
	edit func(testing.TB, *foreign)
}{
	{"no node", TipUnknown, func(_ testing.TB, f *foreign) { f.noTip = true }},
	{"node not synced", TipStale, func(_ testing.TB, f *foreign) { f.tip.Synced = false }},
	{"unknown coin", CoinUnknown, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.TxIn[0].PreviousOutPoint.Index = 77 }},
	{"somebody else's coin", CoinNotOurs, func(_ testing.TB, f *foreign) {
		f.packet.UnsignedTx.TxIn[0].PreviousOutPoint.Index = 77
		f.packet.Inputs[0].WitnessUtxo = wire.NewTxOut(1, payeeScript(1))
	}},
	{"own coin that no block holds", CoinUnknown, func(t testing.TB, f *foreign) {
		f.packet.UnsignedTx.TxIn[0].PreviousOutPoint.Index = 77
		f.packet.Inputs[0].WitnessUtxo = wire.NewTxOut(1, f.derive(t, bitcoin.Path{Branch: bitcoin.Change, Index: 1}).Script)
	}},
	{"spent coin", CoinSpent, func(_ testing.TB, f *foreign) { f.editCoin(func(c *Coin) { c.Spent = true }) }},
	{"coin too young", CoinUnconfirmed, func(_ testing.TB, f *foreign) {
		f.editCoin(func(c *Coin) { c.Height = testHeight - 4 })
	}},
	{"coinbase too young", CoinImmature, func(_ testing.TB, f *foreign) {
		f.editCoin(func(c *Coin) { c.Coinbase, c.Height = true, testHeight-98 })
	}},
	{"coin at another path", CoinNotOurs, func(_ testing.TB, f *foreign) { f.editCoin(func(c *Coin) { c.Path.Index = 9 }) }},
	{"SIGHASH_SINGLE", BadSighashType, func(_ testing.TB, f *foreign) { f.packet.Inputs[1].SighashType = txscript.SigHashSingle }},
	{"SIGHASH_ALL with ANYONECANPAY", BadSighashType, func(_ testing.TB, f *foreign) {
		f.packet.Inputs[1].SighashType = txscript.SigHashAll | txscript.SigHashAnyOneCanPay
	}},
	{"wrong amount claimed", TxMalformed, func(_ testing.TB, f *foreign) {
		f.packet.Inputs[0].WitnessUtxo = wire.NewTxOut(1, payeeScript(1))
	}},
	{"version 1", BadVersion, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.Version = 1 }},
	{"version 4", BadVersion, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.Version = 4 }},
	{"version 3, too large to be relayed", TooHeavy, func(_ testing.TB, f *foreign) {
		f.packet.UnsignedTx.Version = 3
		for range 400 {
			f.packet.UnsignedTx.AddTxOut(wire.NewTxOut(0, payeeScript(50)))
			f.packet.Outputs = append(f.packet.Outputs, psbt.POutput{})
		}
	}},
	{"relative lock that is closed", BadSequence, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.TxIn[1].Sequence = f.age(1) + 1 }},
	{"relative lock that is a time", BadSequence, func(_ testing.TB, f *foreign) {
		f.packet.UnsignedTx.TxIn[0].Sequence = wire.SequenceLockTimeIsSeconds | 1
	}},
	{"lock time ahead", BadLockTime, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.LockTime = testHeight + 1 }},
	{"lock time is a time", BadLockTime, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.LockTime = 1_700_000_000 }},
	{"over our weight limit", TooHeavy, func(_ testing.TB, f *foreign) { f.cfg.MaxWeight = 500 }},
	{"more inputs than fit", TooHeavy, func(_ testing.TB, f *foreign) {
		for i := range uint32(MaxCoins) {
			f.packet.UnsignedTx.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Index: i}})
			f.packet.Inputs = append(f.packet.Inputs, psbt.PInput{})
		}
	}},
	{"fee below our minimum", FeeTooLow, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.TxOut[1].Value += f.fee - 100 }},
	{"fee above our maximum", FeeTooHigh, func(_ testing.TB, f *foreign) { f.cfg.FeeMax = 5 }},
	{"value left to the miner", FeeTooHigh, func(_ testing.TB, f *foreign) {
		f.cfg.FeeMax = 50
		f.packet.UnsignedTx.TxOut = f.packet.UnsignedTx.TxOut[:1]
		f.packet.Outputs = f.packet.Outputs[:1]
	}},
	{"creates money", TxMalformed, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.TxOut[1].Value = 100_001 }},
	{"output to a stranger", NotAllowListed, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.TxOut[0].PkScript = payeeScript(51) }},
	{"empty allow-list", NotAllowListed, func(_ testing.TB, f *foreign) { f.cfg.AllowList = nil }},
	{"data output", NotAllowListed, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.TxOut[0].PkScript = []byte{0x6a, 1, 2} }},
	{"change out of reach", ChangeTooFar, func(t testing.TB, f *foreign) {
		d := f.derive(t, bitcoin.Path{Branch: bitcoin.Change, Index: f.next + maxChangeGap})
		f.packet.UnsignedTx.TxOut[1].PkScript = d.Script
	}},
	{"value into a bond", ChangeNotOurs, func(t testing.TB, f *foreign) {
		f.packet.UnsignedTx.TxOut[1].PkScript = f.derive(t, bitcoin.Path{Branch: bitcoin.Bond}).Script
	}},
	{"dust", Dust, func(_ testing.TB, f *foreign) { f.packet.UnsignedTx.TxOut[1].Value = 329; f.cfg.FeeMax = 10_000 }},
}

func TestTransactionRefusals(t *testing.T) {
	for _, r := range transactionRefusals {
		t.Run(r.name, func(t *testing.T) {
			f := newForeign(t)
			r.edit(t, f)
			verdict, spend := f.decide(t)
			if verdict.Allow || verdict.Rule != r.rule || verdict.Reason == "" || spend != nil {
				t.Errorf("got %v, want %s", verdict, r.rule)
			}
		})
	}
}

// age is the number of confirmations of an input's coin.
func (f *foreign) age(input int) uint32 {
	return uint32(f.tip.Height - f.coins[f.packet.UnsignedTx.TxIn[input].PreviousOutPoint].Height + 1)
}

// TestWalletsDiffer: members sign what wallets of all kinds make, as long as it can be mined now.
func TestWalletsDiffer(t *testing.T) {
	for name, edit := range map[string]func(*foreign){
		"a third of a satoshi per vB": func(f *foreign) {
			f.cfg.FeeMin = 0.3
			f.packet.UnsignedTx.TxOut[1].Value += f.fee - 100
		},
		"version 3":                       func(f *foreign) { f.packet.UnsignedTx.Version = 3 },
		"SIGHASH_ALL":                     func(f *foreign) { f.packet.Inputs[0].SighashType = txscript.SigHashAll },
		"final":                           func(f *foreign) { f.packet.UnsignedTx.TxIn[0].Sequence = wire.MaxTxInSequenceNum },
		"not replaceable":                 func(f *foreign) { f.packet.UnsignedTx.TxIn[0].Sequence = wire.MaxTxInSequenceNum - 1 },
		"no relative lock":                func(f *foreign) { f.packet.UnsignedTx.TxIn[0].Sequence = 0 },
		"relative lock of the coin's age": func(f *foreign) { f.packet.UnsignedTx.TxIn[1].Sequence = f.age(1) },
		"lock time of the tip":            func(f *foreign) { f.packet.UnsignedTx.LockTime = testHeight },
	} {
		f := newForeign(t)
		edit(f)
		if verdict, _ := f.decide(t); !verdict.Allow {
			t.Errorf("%s: %v", name, verdict)
		}
	}
}

func TestTransactionAllows(t *testing.T) {
	f := newForeign(t)
	verdict, spend := f.decide(t)
	if !verdict.Allow || spend == nil {
		t.Fatal(verdict)
	}
	if got, want := spend.Leaving(), bitcoin.Sat(200_000+f.fee); got != want {
		t.Errorf("%v leaves, want %v", got, want)
	}
	// To a receive address of ours no allow-list is needed.
	f.cfg.AllowList = nil
	f.packet.UnsignedTx.TxOut[0].PkScript = f.derive(t, bitcoin.Path{Branch: bitcoin.Receive, Index: 9}).Script
	if verdict, spend := f.decide(t); !verdict.Allow || spend.Leaving() != bitcoin.Sat(f.fee) {
		t.Errorf("to ourselves: %v", verdict)
	}
}

func TestAllowListTakesFutureWitnessVersions(t *testing.T) {
	f := newForeign(t)
	script := append([]byte{txscript.OP_2, 32}, make([]byte, 32)...)
	f.packet.UnsignedTx.TxOut[0].PkScript = script
	if v, _ := f.decide(t); v.Rule != NotAllowListed {
		t.Errorf("verdict on an output to witness version 2 = %+v, want %s", v, NotAllowListed)
	}
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, script)
	if err != nil {
		t.Fatal(err)
	}
	f.cfg.AllowList = []string{address}
	if v, _ := f.decide(t); v != allow() {
		t.Errorf("verdict with %s on the allow list = %+v, want it allowed", address, v)
	}
}

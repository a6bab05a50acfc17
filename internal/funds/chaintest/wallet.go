package chaintest

import (
	"sync"
	"testing"

	"github.com/btcsuite/btcd/address/v2"
	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// minerKey returns the private key for all of the suite's coinbase outputs. The key is deliberately public. It's
// computed lazily so that test binaries that link this package start faster.
var minerKey = sync.OnceValue(func() *btcec.PrivateKey {
	key, _ := btcec.PrivKeyFromBytes([]byte("regtest coins, worth nothing at "))
	return key
})

// Script returns the scriptPubKey that Node.Generate must mine to. It is a key-path-only Taproot output.
func Script() []byte {
	script, err := txscript.PayToTaprootScript(txscript.ComputeTaprootKeyNoScript(minerKey().PubKey()))
	if err != nil {
		panic(err) // the key is a constant
	}
	return script
}

// Address returns the address of [Script] on the given network.
func Address(params *chaincfg.Params) string {
	key := schnorr.SerializePubKey(txscript.ComputeTaprootKeyNoScript(minerKey().PubKey()))
	a, err := address.NewAddressTaproot(key, params)
	if err != nil {
		panic(err) // 32 bytes by construction
	}
	return a.EncodeAddress()
}

// A utxo is an output that pays to Script.
type utxo struct {
	wire.OutPoint
	wire.TxOut
}

// replaceable is a sequence number that signals replace-by-fee (BIP 125) without setting a relative timelock.
const replaceable = wire.MaxTxInSequenceNum - 2

// spend builds and signs a transaction that spends c, creates outs and pays fee satoshis. Its last output returns the
// change to Script.
func spend(t *testing.T, c utxo, fee int64, outs ...*wire.TxOut) *wire.MsgTx {
	t.Helper()
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(&c.OutPoint, nil, nil))
	tx.TxIn[0].Sequence = replaceable

	change := c.Value - fee
	for _, out := range outs {
		tx.AddTxOut(out)
		change -= out.Value
	}
	tx.AddTxOut(wire.NewTxOut(change, Script()))
	return sign(t, tx, c)
}

// sign signs the only input of tx, which spends c. Call it again after modifying tx.
func sign(t *testing.T, tx *wire.MsgTx, c utxo) *wire.MsgTx {
	t.Helper()
	prevouts := txscript.NewCannedPrevOutputFetcher(c.PkScript, c.Value)
	sig, err := txscript.RawTxInTaprootSignature(tx, txscript.NewTxSigHashes(tx, prevouts), 0,
		c.Value, c.PkScript, nil, txscript.SigHashDefault, minerKey())
	if err != nil {
		t.Fatal(err)
	}
	tx.TxIn[0].Witness = wire.TxWitness{sig}
	return tx
}

// outpoint returns the outpoint of an output of tx.
func outpoint(tx *wire.MsgTx, index uint32) wire.OutPoint {
	return wire.OutPoint{Hash: tx.TxHash(), Index: index}
}

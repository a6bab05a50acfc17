package bitcoin

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// testSecret takes the place of the threshold secret key, which in production no member ever holds.
var testSecret, _ = btcec.PrivKeyFromBytes(bytes.Repeat([]byte{7}, 32))

func testKey(t testing.TB) Key {
	t.Helper()
	pub := [33]byte(testSecret.PubKey().SerializeCompressed())
	key, err := NewKey(Regtest, pub, ChainCode([32]byte{1}, pub))
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// tweaked applies a list of tweaks to a secret the way BIP 445 applies them to shares. An x-only tweak first makes the
// key even.
func tweaked(secret *btcec.PrivateKey, d Derived) *btcec.PrivateKey {
	k := secret.Key
	for i := range d.Tweaks {
		priv := btcec.PrivateKey{Key: k}
		if d.XOnly[i] && priv.PubKey().SerializeCompressed()[0] == 3 {
			k.Negate()
		}
		var t btcec.ModNScalar
		t.SetBytes(&d.Tweaks[i])
		k.Add(&t)
	}
	return &btcec.PrivateKey{Key: k}
}

// testScript returns the nth payee's script, cycling through the script types.
func testScript(n int) []byte {
	h := chainhash.HashB(binary.BigEndian.AppendUint32(nil, uint32(n)))
	switch n % 5 {
	case 0: // P2PKH
		return append(append([]byte{0x76, 0xa9, 20}, h[:20]...), 0x88, 0xac)
	case 1: // P2SH
		return append(append([]byte{0xa9, 20}, h[:20]...), 0x87)
	case 2: // P2WPKH
		return append([]byte{0, 20}, h[:20]...)
	case 3: // P2WSH
		return append([]byte{0, 32}, h...)
	default: // P2TR
		secret, _ := btcec.PrivKeyFromBytes(h)
		return p2tr([32]byte(schnorr.SerializePubKey(secret.PubKey())))
	}
}

func testList(t testing.TB, n int, amount Sat) PayoutList {
	t.Helper()
	var payees []Payee
	for i := range n {
		payees = append(payees, Payee{Script: testScript(i), Amount: amount + Sat(i)})
	}
	list, err := NewPayoutList(Regtest, "", payees)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// A testTx is an unsigned transaction that spends outputs of testKey.
type testTx struct {
	tx       *wire.MsgTx
	prevouts []*wire.TxOut
	keys     []Derived // the output key of each input
}

// newTestTx returns a transaction with lock time 321 that spends three made-up outputs and pays the payees.
func newTestTx(t testing.TB, payees []Payee) *testTx {
	t.Helper()
	s := &testTx{tx: &wire.MsgTx{Version: TxVersion, LockTime: 321}}
	for i := range uint32(3) {
		s.addInput(t, wire.OutPoint{Hash: chainhash.Hash{1}, Index: i},
			int64(PayoutList{Payees: payees}.Total())/3+1000, Path{Receive, i})
	}
	for _, p := range payees {
		s.tx.AddTxOut(wire.NewTxOut(int64(p.Amount), p.Script))
	}
	return s
}

// sampleTx returns a transaction with three inputs and outputs of every type.
func sampleTx(t testing.TB) *testTx { return newTestTx(t, testList(t, 7, 10_000).Payees) }

func (s *testTx) addInput(t testing.TB, op wire.OutPoint, value int64, path Path) {
	t.Helper()
	key, err := testKey(t).Derive(path)
	if err != nil {
		t.Fatal(err)
	}
	s.tx.AddTxIn(&wire.TxIn{PreviousOutPoint: op, Sequence: Sequence})
	s.prevouts, s.keys = append(s.prevouts, wire.NewTxOut(value, key.Script)), append(s.keys, key)
}

// signatures returns a valid signature for each input.
func (s *testTx) signatures(t testing.TB) (sigs [][64]byte) {
	t.Helper()
	hashes, err := Sighashes(s.tx, s.prevouts)
	if err != nil {
		t.Fatal(err)
	}
	for i, h := range hashes {
		sig, err := schnorr.Sign(tweaked(testSecret, s.keys[i]), h[:])
		if err != nil {
			t.Fatal(err)
		}
		sigs = append(sigs, [64]byte(sig.Serialize()))
	}
	return sigs
}

// signed returns a signed copy of the transaction.
func (s *testTx) signed(t testing.TB) *wire.MsgTx {
	t.Helper()
	tx, err := finish(s.tx, s.prevouts, s.signatures(t))
	if err != nil {
		t.Fatal(err)
	}
	return tx
}

// mustPSBT returns the transaction as a binary PSBT. It is finalized with sigs, or unsigned if sigs is nil.
func mustPSBT(t testing.TB, s *testTx, sigs [][64]byte) []byte {
	t.Helper()
	packet, err := psbt.NewFromUnsignedTx(s.tx)
	if err != nil {
		t.Fatal(err)
	}
	for i := range packet.Inputs {
		in := &packet.Inputs[i]
		in.WitnessUtxo = s.prevouts[i]
		if sigs == nil {
			in.TaprootInternalKey = s.keys[i].InternalKey[:]
		} else {
			in.FinalScriptWitness = append([]byte{1, 64}, sigs[i][:]...)
		}
	}
	return mustSerialize(t, packet)
}

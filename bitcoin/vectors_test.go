package bitcoin

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"testing"

	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/vectortest"
)

// None of our dependencies include the official BIP 328 and BIP 341 vectors. Unless FROSTFED_VECTORS provides them,
// these tests run cases with the same schema, computed by btcd (see btcd_test.go).

// loadVectors decodes the official file into v if it's available, and otherwise uses the cases computed by btcd.
func loadVectors[V any](t *testing.T, name string, v *V, fromBtcd func(*testing.T) V) {
	t.Helper()
	data, ok := vectortest.External(t, name)
	if !ok {
		t.Log("vectors: computing the answers with btcd")
		*v = fromBtcd(t)
	} else if err := json.Unmarshal(data, v); err != nil {
		t.Fatalf("decode %s: %v", name, err)
	}
}

// hexBytes is a hex string in JSON. A null decodes as empty.
type hexBytes []byte

func (h *hexBytes) UnmarshalText(text []byte) (err error) {
	*h, err = hex.DecodeString(string(text))
	return err
}

type bip328Case struct {
	Aggregate hexBytes `json:"aggregate_pubkey"`
	Xpub      string   `json:"xpub"`
}

// bip328ChainCode is the chain code that BIP 328 fixes for MuSig2. In this package the chain code is a parameter.
var bip328ChainCode = sha256.Sum256([]byte("MuSig2MuSig2MuSig2"))

func TestVectorsBIP328(t *testing.T) {
	const file = "bip328/vectors.json"
	var cases []bip328Case
	loadVectors(t, file, &cases, bip328FromBtcd)
	for i, c := range cases {
		key, err := NewKey(Mainnet, [33]byte(c.Aggregate), bip328ChainCode)
		if err != nil {
			t.Fatal(err)
		}
		if got := key.Xpub(); got != c.Xpub {
			t.Errorf("case %d: %s, want %s", i, got, c.Xpub)
		}
	}
	vectortest.Count(t, file, len(cases), btcdCases)
}

const bip341File = "bip341/wallet-test-vectors.json"

type bip341 struct {
	ScriptPubKey    []bip341Output
	KeyPathSpending []bip341Spend
}

type bip341Output struct {
	Given        struct{ InternalPubkey hexBytes }
	Intermediary struct{ MerkleRoot, Tweak, TweakedPubkey hexBytes }
	Expected     struct {
		ScriptPubKey            hexBytes
		Bip350Address           string
		ScriptPathControlBlocks []hexBytes
	}
}

type bip341Spend struct {
	Given struct {
		RawUnsignedTx hexBytes
		UtxosSpent    []bip341UTXO
	}
	InputSpending []bip341Input
	Auxiliary     struct{ FullySignedTx hexBytes }
}

type bip341UTXO struct {
	ScriptPubKey hexBytes
	AmountSats   int64
}

type bip341Input struct {
	Given struct {
		TxinIndex  int
		MerkleRoot hexBytes
		HashType   txscript.SigHashType
	}
	Intermediary struct{ InternalPubkey, Tweak, SigHash hexBytes }
}

func TestVectorsBIP341Outputs(t *testing.T) {
	var v bip341
	loadVectors(t, bip341File, &v, bip341FromBtcd)
	blocks := 0
	for i, c := range v.ScriptPubKey {
		out, tweak, err := taproot([32]byte(c.Given.InternalPubkey), c.Intermediary.MerkleRoot)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(tweak[:], c.Intermediary.Tweak) || !bytes.Equal(out[1:], c.Intermediary.TweakedPubkey) {
			t.Errorf("case %d: tweak %x, output key %x; want the vector's values", i, tweak, out[1:])
		}
		script := p2tr([32]byte(out[1:]))
		if !bytes.Equal(script, c.Expected.ScriptPubKey) {
			t.Errorf("case %d: script %x, want the vector's script", i, script)
		}
		if addr, err := EncodeAddress(Mainnet, script); err != nil || addr != c.Expected.Bip350Address {
			t.Errorf("case %d: address %s, %v; want the vector's address", i, addr, err)
		}
		if back, err := ParseAddress(Mainnet, c.Expected.Bip350Address); err != nil || !bytes.Equal(back, script) {
			t.Errorf("case %d: ParseAddress = %x, %v; want the vector's script", i, back, err)
		}
		for _, b := range c.Expected.ScriptPathControlBlocks {
			// leaf version with the parity of the output key, then the internal key
			if b[0]&1 != out[0]&1 || !bytes.Equal(b[1:33], c.Given.InternalPubkey) {
				t.Errorf("case %d: control block %x does not fit output key %x", i, b, out)
			}
			blocks++
		}
	}
	if blocks == 0 {
		t.Error("no control block was checked")
	}
	vectortest.Count(t, bip341File, len(v.ScriptPubKey), btcdCases)
}

func TestVectorsBIP341KeyPath(t *testing.T) {
	var v bip341
	loadVectors(t, bip341File, &v, bip341FromBtcd)

	ran, defaults := 0, 0
	for _, c := range v.KeyPathSpending {
		tx := new(wire.MsgTx)
		must.Do(t, tx.DeserializeNoWitness(bytes.NewReader(c.Given.RawUnsignedTx)))
		var prevouts []*wire.TxOut
		for _, u := range c.Given.UtxosSpent {
			prevouts = append(prevouts, wire.NewTxOut(u.AmountSats, u.ScriptPubKey))
		}

		ours := must.Get(Sighashes(tx, prevouts))
		f := fetcher(tx, prevouts)
		for _, in := range c.InputSpending {
			i := in.Given.TxinIndex
			out, tweak, err := taproot([32]byte(in.Intermediary.InternalPubkey), in.Given.MerkleRoot)
			if err != nil || !bytes.Equal(tweak[:], in.Intermediary.Tweak) ||
				!bytes.Equal(p2tr([32]byte(out[1:])), prevouts[i].PkScript) {
				t.Errorf("input %d: tweak %x, output key %x, %v", i, tweak, out, err)
			}

			// We only sign with SIGHASH_DEFAULT. The other types show that the prevouts reach the engine in the right
			// order.
			got, err := txscript.CalcTaprootSignatureHash(txscript.NewTxSigHashes(tx, f), in.Given.HashType, tx, i, f)
			if err != nil || !bytes.Equal(got, in.Intermediary.SigHash) {
				t.Errorf("input %d: sighash %x, %v; want the vector's sighash", i, got, err)
			}
			if in.Given.HashType == txscript.SigHashDefault {
				defaults++
				if !bytes.Equal(ours[i][:], in.Intermediary.SigHash) {
					t.Errorf("input %d: our sighash %x, want the vector's sighash", i, ours[i])
				}
			}
			ran++
		}

		signed := new(wire.MsgTx)
		must.Do(t, signed.Deserialize(bytes.NewReader(c.Auxiliary.FullySignedTx)))
		if err := Verify(signed, prevouts); err != nil {
			t.Errorf("Verify of the signed transaction = %v, want nil", err)
		}

		broken := c.InputSpending[len(c.InputSpending)-1].Given.TxinIndex
		signed.TxIn[broken].Witness[0][0] ^= 1
		var bad *SignatureError
		if err := Verify(signed, prevouts); !errors.As(err, &bad) || bad.Input != broken {
			t.Errorf("with a broken signature on input %d: %v", broken, err)
		}
	}

	if defaults == 0 {
		t.Error("no input with SIGHASH_DEFAULT was checked")
	}
	vectortest.Count(t, bip341File, ran, btcdCases)
}

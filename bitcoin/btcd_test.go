package bitcoin

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/address/v2"
	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
	"github.com/btcsuite/btcd/chaincfg/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/internal/testutil/vectortest"
)

// btcdCases is the number of keys in the btcd-computed cases. They include both parities.
const btcdCases = 8

func btcdKey(i int) *btcec.PrivateKey {
	secret := sha256.Sum256(fmt.Appendf(nil, "key %d", i))
	key, _ := btcec.PrivKeyFromBytes(secret[:])
	return key
}

func bip328FromBtcd(*testing.T) []bip328Case {
	var cases []bip328Case
	for i := range btcdCases {
		key := btcdKey(i).PubKey().SerializeCompressed()
		version := chaincfg.MainNetParams.HDPublicKeyID
		xpub := hdkeychain.NewExtendedKey(version[:], key, bip328ChainCode[:], make([]byte, 4), 0, 0, false)
		cases = append(cases, bip328Case{key, xpub.String()})
	}
	return cases
}

// bip341FromBtcd returns outputs with zero to three scripts, and a transaction that spends them all by their keys.
func bip341FromBtcd(t *testing.T) bip341 {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("compute the cases with btcd: %v", err)
		}
	}

	var (
		outputs []bip341Output
		spend   bip341Spend
	)
	tx := wire.NewMsgTx(2)
	prevouts := txscript.NewMultiPrevOutFetcher(nil)
	for i := range btcdCases {
		var (
			c      bip341Output
			leaves []txscript.TapLeaf
			proofs []txscript.TapscriptProof
		)
		for j := range i % 4 {
			leaves = append(leaves, txscript.NewBaseTapLeaf([]byte{txscript.OP_1 + byte(j)}))
		}
		if leaves != nil {
			tree := txscript.AssembleTaprootScriptTree(leaves...)
			root := tree.RootNode.TapHash()
			c.Intermediary.MerkleRoot = root[:]
			proofs = tree.LeafMerkleProofs
		}

		internal := btcdKey(i).PubKey()
		root := c.Intermediary.MerkleRoot
		for _, proof := range proofs {
			block := proof.ToControlBlock(internal)
			encoded, err := block.ToBytes()
			check(err)
			c.Expected.ScriptPathControlBlocks = append(c.Expected.ScriptPathControlBlocks, encoded)
		}

		c.Given.InternalPubkey = schnorr.SerializePubKey(internal)
		c.Intermediary.Tweak = chainhash.TaggedHash(chainhash.TagTapTweak, c.Given.InternalPubkey, root)[:]
		c.Intermediary.TweakedPubkey = schnorr.SerializePubKey(txscript.ComputeTaprootOutputKey(internal, root))
		addr, err := address.NewAddressTaproot(c.Intermediary.TweakedPubkey, &chaincfg.MainNetParams)
		check(err)
		c.Expected.Bip350Address = addr.EncodeAddress()
		c.Expected.ScriptPubKey, err = txscript.PayToAddrScript(addr)
		check(err)
		outputs = append(outputs, c)

		utxo := bip341UTXO{c.Expected.ScriptPubKey, int64(10_000 + i)}
		outpoint := wire.OutPoint{Index: uint32(i)}
		spend.Given.UtxosSpent = append(spend.Given.UtxosSpent, utxo)
		prevouts.AddPrevOut(outpoint, wire.NewTxOut(utxo.AmountSats, utxo.ScriptPubKey))
		tx.AddTxIn(wire.NewTxIn(&outpoint, nil, nil))
		tx.AddTxOut(wire.NewTxOut(9_000, utxo.ScriptPubKey))
	}

	var unsigned, signed bytes.Buffer
	check(tx.SerializeNoWitness(&unsigned))
	shared := txscript.NewTxSigHashes(tx, prevouts)
	for i, c := range outputs {
		var in bip341Input
		in.Given.TxinIndex = i
		in.Given.MerkleRoot = c.Intermediary.MerkleRoot
		in.Intermediary.InternalPubkey = c.Given.InternalPubkey
		in.Intermediary.Tweak = c.Intermediary.Tweak
		hash, err := txscript.CalcTaprootSignatureHash(shared, txscript.SigHashDefault, tx, i, prevouts)
		check(err)
		in.Intermediary.SigHash = hash
		spend.InputSpending = append(spend.InputSpending, in)

		sig, err := schnorr.Sign(txscript.TweakTaprootPrivKey(*btcdKey(i), in.Given.MerkleRoot), hash)
		check(err)
		tx.TxIn[i].Witness = wire.TxWitness{sig.Serialize()}
	}

	check(tx.Serialize(&signed))
	spend.Given.RawUnsignedTx = unsigned.Bytes()
	spend.Auxiliary.FullySignedTx = signed.Bytes()
	return bip341{outputs, []bip341Spend{spend}}
}

// TestVectorsTaprootOfBitcoinCore runs the valid spends among Bitcoin Core's Taproot script vectors, which ship in
// btcd's module txscript. A signature with SIGHASH_DEFAULT must verify under our sighash, and a control block must
// lead through our tweak to the key and parity of the output.
//
// The files are named after their hashes. An eighth of them run by default, and all of them at level ci.
func TestVectorsTaprootOfBitcoinCore(t *testing.T) {
	dir := filepath.Join(vectortest.PackageDir(t, "github.com/btcsuite/btcd/txscript/v2"), "data", "taproot-ref")
	pattern := "[01]*"
	wantKeyPaths := 6
	wantScriptPaths := 256
	if level.AtLeast(level.CI) {
		pattern = "*"
		wantKeyPaths = 54
		wantScriptPaths = 1987
	}
	files := must.Get(fs.Glob(os.DirFS(dir), pattern))

	keyPaths, scriptPaths := 0, 0
	for _, file := range files {
		c := readCoreCase(t, filepath.Join(dir, file))
		if c.Success == nil || !strings.Contains(c.Flags, "TAPROOT") {
			continue
		}
		tx, prevouts := c.decode(t)
		script := prevouts[c.Index].PkScript
		witness := c.Success.Witness
		if !txscript.IsPayToTaproot(script) || len(witness) == 0 {
			continue
		}

		last := witness[len(witness)-1]
		switch {
		case len(witness) == 1 && len(last) == 64:
			keyPaths++
			hashes, err := Sighashes(tx, prevouts)
			if err != nil || !memberkey.Verify(append([]byte{2}, script[2:]...), hashes[c.Index][:], last) {
				t.Errorf("%s (%s): the signature is invalid for our sighash; error %v", file, c.Comment, err)
			}
		case len(witness) > 1 && last[0] != txscript.TaprootAnnexTag:
			scriptPaths++
			block, err := txscript.ParseControlBlock(last)
			if err != nil {
				t.Fatalf("%s (%s): parsing the control block: %v", file, c.Comment, err)
			}
			got, _, err := taproot([32]byte(last[1:33]), block.RootHash(witness[len(witness)-2]))
			if want := append([]byte{2 | last[0]&1}, script[2:]...); err != nil || !bytes.Equal(got[:], want) {
				t.Errorf("%s (%s): output key is %x (%v), want %x", file, c.Comment, got, err, want)
			}
		}
	}

	t.Logf("vectors: Taproot: %d key-path and %d script-path spends, read from %s", keyPaths, scriptPaths, dir)
	if keyPaths != wantKeyPaths || scriptPaths != wantScriptPaths {
		t.Errorf("ran %d key-path and %d script-path spends, want %d and %d",
			keyPaths, scriptPaths, wantKeyPaths, wantScriptPaths)
	}
}

// coreCase is one case of Bitcoin Core's script_assets_test.json.
type coreCase struct {
	Tx             hexBytes
	Prevouts       []hexBytes
	Index          int
	Flags, Comment string
	Success        *struct{ Witness []hexBytes }
}

func readCoreCase(t *testing.T, file string) coreCase {
	t.Helper()
	data := must.Get(os.ReadFile(file))
	data = bytes.TrimRight(data, ",\n") // each file is an element of a list, with its comma

	var c coreCase
	must.Succeed(t, "read "+file, json.Unmarshal(data, &c))
	return c
}

func (c coreCase) decode(t *testing.T) (*wire.MsgTx, []*wire.TxOut) {
	t.Helper()
	tx := new(wire.MsgTx)
	if err := tx.Deserialize(bytes.NewReader(c.Tx)); err != nil {
		t.Fatalf("%s: decode the transaction: %v", c.Comment, err)
	}

	// An output is an amount of 8 bytes and a script. wire.ReadTxOut would allocate 4 MiB for each one.
	var prevouts []*wire.TxOut
	for _, encoded := range c.Prevouts {
		amount := int64(binary.LittleEndian.Uint64(encoded))
		script, err := wire.ReadVarBytes(bytes.NewReader(encoded[8:]), 0, txscript.MaxScriptSize, "script")
		if err != nil {
			t.Fatalf("%s: decode a spent output: %v", c.Comment, err)
		}
		prevouts = append(prevouts, wire.NewTxOut(amount, script))
	}
	return tx, prevouts
}

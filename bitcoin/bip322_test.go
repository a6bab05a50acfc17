package bitcoin

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

// The test vectors of BIP 322. Both signatures are of "Hello World".
const (
	bip322Segwit          = "bc1q9vza2e8x573nczrlzms0wvx3gsqjx7vavgkx0l"
	bip322SegwitSignature = "AkcwRAIgZRfIY3p7/DoVTty6YZbWS71bc5Vct9p9Fia83eRmw2QCICK/ENGfwLtptFluMGs2KsqoNSk89pO7F29z" +
		"JLUx9a/sASECx/EgAxlkQpQ9hYjgGu6EBCPMVPwVIVJqO4XCsMvViHI="
	bip322Taproot          = "bc1ppv609nr0vr25u07u95waq5lucwfm6tde4nydujnu8npg4q75mr5sxq8lt3"
	bip322TaprootSignature = "AUHd69PrJQEv+oKTfZ8l+WROBHuy9HKrbFCJu7U1iK2iiEy1vMU5EfMtjc+VSHM7aU0SDbak5IUZRVno2P5" +
		"mjSafAQ=="
)

func TestBIP322TransactionsMatchTheVectors(t *testing.T) {
	script := must.Get(ParseAddress(Mainnet, bip322Segwit))
	for message, want := range map[string]string{
		"":            "1e9654e951a5ba44c8604c4de6c67fd78a27e81dcadcfe1edf638ba3aaebaed6",
		"Hello World": "88737ae86f2077145f93cc4b153ae9a1cb8d56afa511988c149c5c8c9d93bddf",
	} {
		if tx, _ := bip322ToSign(script, []byte(message)); tx.TxHash().String() != want {
			t.Errorf("to_sign of %q = %v, want %s", message, tx.TxHash(), want)
		}
	}
}

func TestBIP322VectorsVerifyOnlyForTheirAddressAndMessage(t *testing.T) {
	signatures := map[string]string{bip322Segwit: bip322SegwitSignature, bip322Taproot: bip322TaprootSignature}
	for signer, signature := range signatures {
		for address := range signatures {
			for _, message := range []string{"Hello World", ""} {
				err := VerifyBIP322(must.Get(ParseAddress(Mainnet, address)), []byte(message), signature)
				if want := address == signer && message != ""; (err == nil) != want {
					t.Errorf("signature of %s for %s and %q: error %v, want valid = %v",
						signer, address, message, err, want)
				}
			}
		}
	}
}

// The script engine's error for a wrong key-path signature has no text.
func TestBIP322ErrorForAnotherMessageIsComplete(t *testing.T) {
	script := must.Get(ParseAddress(Mainnet, bip322Taproot))

	err := VerifyBIP322(script, []byte("another message"), bip322TaprootSignature)

	const want = "verify BIP 322 signature: input 0: invalid signature"
	if err == nil || err.Error() != want {
		t.Errorf("error = %q, want %q", err, want)
	}
}

func TestBIP322VectorsWithAndWithoutPrefix(t *testing.T) {
	cases := make(map[string]int)
	for line := range strings.Lines(string(must.Get(os.ReadFile("testdata/bip322.txt")))) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		section := f[0]
		script := must.Get(ParseAddress(Mainnet, f[1]))
		message := []byte(f[2])
		cases[section]++

		for _, signature := range []string{f[3], strings.TrimPrefix(f[3], "smp")} {
			if err := VerifyBIP322(script, message, signature); (err == nil) != (section == "simple") {
				t.Errorf("signature %.20s in section %q: error %v", signature, section, err)
			}
		}
	}

	if cases["simple"] != 10 || cases["error"] != 36 {
		t.Errorf("ran %v cases, want 10 simple signatures and 36 errors", cases)
	}
}

// The signature is a test vector of BIP 322 version 2.1.1.
func TestBIP322AllowsAnUncompressedKey(t *testing.T) {
	const signature = "smpAkgwRQIhALsMyFdoxA9qhjeWcsSSYvtuCCJXdzEpuZlv6QSi0fxeAiASEnLRNZp+PAtLk39CLFG5AmjinvyS0axyV" +
		"rtlTgZ6XgFBBOYPzpO1np7FMBGqvCHCPpeyoxNpuHpa6cRO6J4qbewK9+NQc5nllZKduZ809Xk3EBKWiR5E0j8L4fMszmlhaCE="
	script := must.Get(ParseAddress(Mainnet, "bc1q220fuqpdm3vf6cddlqtj0rmedrwz7ue9ueqczc"))

	for message, want := range map[string]error{"Hello World": nil, "Hello World!": ErrSignature} {
		if err := VerifyBIP322(script, []byte(message), signature); !errors.Is(err, want) {
			t.Errorf("VerifyBIP322 for %q = %v, want %v", message, err, want)
		}
	}
}

func TestBIP322MultisigMustSignAll(t *testing.T) {
	key := append([]byte{txscript.OP_DATA_33}, rootPublic.SerializeCompressed()...)
	multisig := slices.Concat([]byte{txscript.OP_3}, key, key, key, []byte{txscript.OP_3, txscript.OP_CHECKMULTISIG})
	hash := sha256.Sum256(multisig)
	script := append([]byte{txscript.OP_0, txscript.OP_DATA_32}, hash[:]...)
	tx, spent := bip322ToSign(script, nil)
	shared := txscript.NewTxSigHashes(tx, fetcher(tx, []*wire.TxOut{spent}))
	for hashTypes, want := range map[[3]txscript.SigHashType]error{
		{1, 1, 1}: nil, {2, 1, 1}: errSighashType, {1, 0x81, 1}: errSighashType, {1, 1, 2}: errSighashType,
	} {
		witness := []byte{5, 0}
		for _, hashType := range hashTypes {
			sig := must.Get(txscript.RawTxInWitnessSignature(tx, shared, 0, 0, multisig, hashType, rootSecret))
			witness = slices.Concat(witness, []byte{byte(len(sig))}, sig)
		}
		witness = slices.Concat(witness, []byte{byte(len(multisig))}, multisig)
		if err := VerifyBIP322(script, nil, base64.StdEncoding.EncodeToString(witness)); !errors.Is(err, want) {
			t.Errorf("sighash types %#x: error %v, want %v", hashTypes, err, want)
		}
	}
}

func TestBIP322RefusesWeakSignatures(t *testing.T) {
	script := must.Get(must.Get(testRoot().Derive(nil)).Taproot(nil)).Script()
	message := []byte("a message")
	secret := txscript.TweakTaprootPrivKey(*rootSecret, nil)
	hash := must.Get(BIP322Sighash(script, message))
	valid := EncodeBIP322([64]byte(must.Get(schnorr.Sign(secret, hash[:])).Serialize()))

	if err := VerifyBIP322(script, message, valid); err != nil {
		t.Fatalf("VerifyBIP322 of our own signature = %v, want nil", err)
	}
	bare, ok := strings.CutPrefix(valid, "smp")
	if !ok {
		t.Errorf("our own signature is %s, want the prefix smp", valid)
	}

	tx, spent := bip322ToSign(script, message)
	shared := txscript.NewTxSigHashes(tx, fetcher(tx, []*wire.TxOut{spent}))
	none := must.Get(txscript.RawTxInTaprootSignature(tx, shared, 0, 0, script, nil, txscript.SigHashNone, rootSecret))
	encode := base64.StdEncoding.EncodeToString
	weak := map[string]string{
		"SIGHASH_NONE":   encode(append([]byte{1, 65}, none...)),
		"trailing byte":  encode(append(must.Get(base64.StdEncoding.DecodeString(bare)), 0)),
		"empty witness":  encode([]byte{0}),
		"empty element":  encode([]byte{1, 0}),
		"invalid base64": "?",
		"two prefixes":   "smp" + valid,
		"other variant":  "ful" + bare,
	}

	for name, signature := range weak {
		if err := VerifyBIP322(script, message, signature); !errors.Is(err, ErrBIP322) {
			t.Errorf("%s: error %v, want %v", name, err, ErrBIP322)
		}
	}
}

// FuzzBIP322 checks that no signature verifies for a message that the vectors' keys never signed.
func FuzzBIP322(f *testing.F) {
	f.Add(bip322SegwitSignature)
	f.Add(bip322TaprootSignature)
	f.Fuzz(func(t *testing.T, signature string) {
		for _, address := range []string{bip322Segwit, bip322Taproot} {
			if VerifyBIP322(must.Get(ParseAddress(Mainnet, address)), []byte("never signed"), signature) == nil {
				t.Errorf("%q verifies for %s", signature, address)
			}
		}
	})
}

package bitcoin_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/btcutil/v2/hdkeychain"
	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// reserveProof signs for a receiving address of the key that's derived from seed.
func reserveProof(network bitcoin.Network, seed string, index uint32) (bitcoin.Key, bitcoin.ReserveProof) {
	master := must.Get(hdkeychain.NewMaster([]byte(strings.Repeat(seed, 32)), network.Params()))
	public := bitcoin.PublicKey(must.Get(master.ECPubKey()).SerializeCompressed())
	key := must.Get(bitcoin.NewKey(network, public, [32]byte(master.ChainCode())))

	message := bitcoin.ReservesPrefix([32]byte{1}) + "audit"
	hash := must.Get(bitcoin.BIP322Sighash(must.Get(key.Derive(bitcoin.Path{Index: index})).Script, []byte(message)))
	secret := must.Get(must.Get(must.Get(master.Derive(0)).Derive(index)).ECPrivKey())
	signature := must.Get(schnorr.Sign(txscript.TweakTaprootPrivKey(*secret, nil), hash[:])).Serialize()
	return key, bitcoin.ReserveProof{
		Message:    message,
		Descriptor: key.Descriptor(),
		Signature:  bitcoin.EncodeBIP322([64]byte(signature)),
	}
}

// TestReserveProofOnlyCoversItsDescriptor checks rule signer-24. A descriptor that merely starts with the key could
// describe anybody's coins.
func TestReserveProofOnlyCoversItsDescriptor(t *testing.T) {
	for _, network := range []bitcoin.Network{bitcoin.Mainnet, bitcoin.Signet, bitcoin.Regtest} {
		key, valid := reserveProof(network, "a", 0)
		other, _ := reserveProof(network, "b", 0)
		_, secondAddress := reserveProof(network, "a", 1)
		if err := valid.Verify(); err != nil {
			t.Errorf("%v: Verify = %v, want nil", network, err)
		}

		withoutChecksum, _, _ := strings.Cut(valid.Descriptor, "#")
		for _, descriptor := range []string{withoutChecksum, " " + valid.Descriptor + "\r\n"} {
			pasted := valid
			pasted.Descriptor = descriptor
			if err := pasted.Verify(); err != nil {
				t.Errorf("Verify with descriptor %q = %v, want nil", descriptor, err)
			}
		}

		otherKey, otherMessage := valid, valid
		otherKey.Descriptor = other.Descriptor()
		otherMessage.Message += "2"
		for _, forged := range []bitcoin.ReserveProof{otherKey, otherMessage, secondAddress} {
			if err := forged.Verify(); !errors.Is(err, bitcoin.ErrBIP322) {
				t.Errorf("Verify(%+v) = %v, want ErrBIP322", forged, err)
			}
		}

		for _, descriptor := range []string{
			"", key.Xpub(), key.BranchDescriptor(bitcoin.Pool), key.Descriptor() + "x",
			"tr(" + key.Xpub() + "/<0;1>/*,pk(" + other.Xpub() + "))",
		} {
			proof := valid
			proof.Descriptor = descriptor
			if err := proof.Verify(); err == nil || errors.Is(err, bitcoin.ErrBIP322) {
				t.Errorf("Verify with descriptor %q = %v, want it refused as malformed", descriptor, err)
			}
		}
	}
}

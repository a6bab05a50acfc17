package bitcoin

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestKeyIsRecognizedHoweverAWalletWritesIt checks rule signer-12. A real wallet fills in each PSBT, and the node runs
// the scripts of the signed result.
func TestKeyIsRecognizedHoweverAWalletWritesIt(t *testing.T) {
	node := kit.NewBitcoind(t, "-keypool=1", "-unsafesqlitesync")
	node.Start(t, testAddress(t, 4))
	key := must.Get(NewKey(Regtest, [33]byte(rootPublic.SerializeCompressed()), rootChainCode))
	other := fmt.Sprintf("%x", otherPublic.SerializeCompressed()[1:])

	forms := []string{ // all expressions that take a key in Taproot
		"tr(KEY)", "rawtr(KEY)", "tr(KEY,pk(OTHER))", "tr(OTHER,pk(KEY))", "tr(OTHER,pkh(KEY))",
		"tr(OTHER,multi_a(1,OTHER,KEY))", "tr(OTHER,sortedmulti_a(1,OTHER,KEY))",
		"tr(OTHER,{pk(OTHER),and_v(vc:pk_h(KEY),after(500000001))})",
	}
	origins := []string{"", "[deadbeef/86h/1h/0h]", "[00000000/1/2]", fmt.Sprintf("[%x/86h/1h/0h]", key.Fingerprint())}
	isSearched := map[string]bool{"": true, "/1/99": true, "/5": false, "/0/5000": false, "/1/2/3/4/5/6/7/8": false}

	for i, origin := range origins {
		n := &realNode{T: t, Bitcoin: node}
		wallet := fmt.Sprint("wallet", i)
		n.call(new(any), "createwallet", wallet, true)
		for _, form := range forms {
			for path, isSearched := range isSearched {
				t.Run(strings.Replace(form, "KEY", origin+"xpub"+path, 1), func(t *testing.T) {
					n := &realNode{T: t, Bitcoin: node}
					p := n.walletPSBT(strings.NewReplacer("KEY", origin+key.Xpub()+path, "OTHER", other).Replace(form))
					slots, err := p.Slots(testRoot())
					if form == "rawtr(KEY)" && !isSearched && len(p.packet.Inputs[0].TaprootBip32Derivation) == 0 {
						// The wallet only filled in the spent output.
						if want := "needs its BIP 32 derivation"; !strings.Contains(fmt.Sprint(err), want) {
							t.Errorf("error %v, want %q in it", err, want)
						}
						return
					}
					if len(slots) != 1 {
						t.Fatalf("Slots returned %d slots, %v; want 1", len(slots), err)
					}

					signed := must.Get(p.WithSignatures(slots, signSlots(slots)))
					var final struct{ Complete bool }
					n.call(&final, "finalizepsbt", base64.StdEncoding.EncodeToString(signed))
					if !final.Complete {
						t.Error("the node failed to finalize the signed PSBT")
					}
				})
			}
		}
		n.call(new(any), "unloadwallet", wallet)
	}
}

// walletPSBT imports a descriptor, and returns the wallet's PSBT for an invented output at its address.
func (n *realNode) walletPSBT(descriptor string) *PSBT {
	checksum, _ := descriptorChecksum(descriptor)
	descriptor += "#" + checksum
	var imported []map[string]any
	n.call(&imported, "importdescriptors", []any{map[string]any{"desc": descriptor, "timestamp": "now"}})
	if imported[0]["success"] != true {
		n.Fatalf("importing %s = %v, want success", descriptor, imported)
	}
	var addresses []string
	n.call(&addresses, "deriveaddresses", descriptor)
	bare := encodePSBT(psbt.PInput{WitnessUtxo: wire.NewTxOut(1000, must.Get(ParseAddress(Regtest, addresses[0])))})
	var filled struct{ PSBT string }
	n.call(&filled, "walletprocesspsbt", base64.StdEncoding.EncodeToString(bare), false)
	p, err := DecodePSBT([]byte(filled.PSBT))
	if err != nil {
		n.Fatal(err)
	}
	return p
}

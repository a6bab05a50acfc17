package bitcoin

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// realNode is a bitcoind whose wallet watches a key by its descriptor.
type realNode struct {
	*testing.T
	*kit.Bitcoin
	key      Key
	coinbase *wire.MsgTx // mature, and pays to the address /0/0
}

func startNode(t *testing.T) *realNode {
	t.Helper()
	n := &realNode{T: t, Bitcoin: kit.NewBitcoind(t, "-fallbackfee=0.00002"), key: testKey(t)}
	first := must.Get(n.key.Derive(Path{}))
	n.Start(t, first.Address)
	n.coinbase = n.Block(t, n.Mine(t, 1)[0]).Transactions[0]
	n.call(new(any), "generatetoaddress", 100, testAddress(t, 4))

	// Create the wallet after mining, because a loaded wallet slows mining down with disk writes.
	n.call(new(any), "createwallet", "watch", true) // without private keys
	var imported []struct {
		Success bool
		Error   any
	}
	request := map[string]any{"desc": n.key.Descriptor(), "timestamp": 0, "active": true, "range": 20}
	n.call(&imported, "importdescriptors", []any{request})
	if len(imported) != 1 || !imported[0].Success {
		t.Fatalf("importing %s = %+v, want success", n.key.Descriptor(), imported)
	}
	return n
}

func (n *realNode) call(result any, method string, params ...any) {
	n.Helper()
	if err := n.Call(n.Context(), result, method, params...); err != nil {
		n.Fatal(err)
	}
}

// submit broadcasts a signed transaction, and checks that the node computes the same size as SignedWeight.
func (n *realNode) submit(tx *wire.MsgTx) {
	n.Helper()
	text, verdict := n.testAccept(tx)
	if !verdict.Allowed {
		n.Fatalf("the node rejected %v: %s", tx.TxHash(), verdict.Reason)
	}
	if want := int(SignedWeight(tx)+3) / 4; verdict.VSize != want {
		n.Errorf("the node computed %d vB, but SignedWeight gave %d vB", verdict.VSize, want)
	}
	n.call(new(any), "sendrawtransaction", text)
}

type verdict struct {
	Allowed bool
	Reason  string `json:"reject-reason"`
	VSize   int
}

// testAccept asks the node whether it would accept a transaction. It also returns the transaction in hex.
func (n *realNode) testAccept(tx *wire.MsgTx) (string, verdict) {
	n.Helper()
	var raw bytes.Buffer
	if err := tx.Serialize(&raw); err != nil {
		n.Fatal(err)
	}
	text := hex.EncodeToString(raw.Bytes())
	var verdicts []verdict
	n.call(&verdicts, "testmempoolaccept", []string{text})
	return text, verdicts[0]
}

// signPSBT signs and broadcasts a PSBT that the node's wallet created, and returns the transaction's ID.
func (n *realNode) signPSBT(text string) chainhash.Hash {
	n.Helper()
	p := must.Get(DecodePSBT([]byte(text)))
	slots := must.Get(p.Slots(Root{n.key.root}))
	var signatures [][]byte
	for _, slot := range slots {
		secret := tweaked(testSecret, Derived{Tweaks: slot.Key.Tweaks, XOnly: slot.Key.XOnly})
		signatures = append(signatures, must.Get(schnorr.Sign(secret, slot.Sighash[:])).Serialize())
	}
	signed := must.Get(p.WithSignatures(slots, signatures))
	tx := must.Get(must.Get(DecodePSBT(signed)).Extract())

	var final struct{ Hex string }
	n.call(&final, "finalizepsbt", base64.StdEncoding.EncodeToString(signed))
	if want, _ := n.testAccept(tx); final.Hex != want {
		n.Errorf("finalizepsbt returned %q, want %q", final.Hex, want)
	}
	n.submit(tx)
	return tx.TxHash()
}

// TestBitcoind checks that a real bitcoind derives the same addresses from our descriptor, and that we can sign the
// PSBTs of its wallet, including a fee bump. So far it has only been run against Bitcoin Knots.
func TestBitcoind(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var addresses [2][]string
	n.call(&addresses, "deriveaddresses", n.key.Descriptor(), [2]int{0, 4})
	for branch := range addresses {
		for index, got := range addresses[branch] {
			if want := must.Get(n.key.Derive(Path{Branch(branch), uint32(index)})).Address; got != want {
				t.Errorf("the node's address /%d/%d is %s, want %s", branch, index, got, want)
			}
		}
	}

	outputs := []any{map[string]any{testAddress(t, 2): 1.5}}
	var funded, bumped struct{ PSBT string }
	n.call(&funded, "walletcreatefundedpsbt", []any{}, outputs, 0, map[string]any{"fee_rate": 3})
	txid := n.signPSBT(funded.PSBT)
	n.call(&bumped, "psbtbumpfee", txid.String(), map[string]any{"fee_rate": 9})
	txid = n.signPSBT(bumped.PSBT)
	block := n.Block(t, n.Mine(t, 1)[0])
	if len(block.Transactions) != 2 || block.Transactions[1].TxHash() != txid {
		t.Errorf("the block has %d transactions, want the coinbase and %v", len(block.Transactions), txid)
	}
}

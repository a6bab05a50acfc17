package e2e

import (
	"bytes"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/kit"
)

// A tracker pays a federation from the Bitcoin node's wallet and follows those funds through the blocks. It knows
// nothing about the federation's keys, so it also finds funds that a rescue missed.
type tracker struct {
	t    *testing.T
	node *kit.Bitcoin

	// paid lists the outputs through which funds entered the federation.
	paid map[wire.OutPoint]bitcoin.Sat
}

func newTracker(t *testing.T, node *kit.Bitcoin) *tracker {
	b := &tracker{t: t, node: node, paid: make(map[wire.OutPoint]bitcoin.Sat)}
	var address string
	b.call(new(any), "createwallet", "payer")
	b.call(&address, "getnewaddress")
	b.call(new(any), "generatetoaddress", 1, address)
	node.Mine(t, 100)
	return b
}

func (b *tracker) call(result any, method string, params ...any) {
	b.t.Helper()
	if err := b.node.Call(b.t.Context(), result, method, params...); err != nil {
		b.t.Fatal(err)
	}
}

func (b *tracker) height() int {
	var height int
	b.call(&height, "getblockcount")
	return height
}

// pay sends a payment to the mempool and returns its outpoint.
func (b *tracker) pay(address string, amount bitcoin.Sat) wire.OutPoint {
	b.t.Helper()
	var sent struct{ TxID string }
	b.call(&sent, "send", map[string]float64{address: float64(amount) / 1e8}, nil, "unset", 2,
		map[string]int{"change_position": 1})
	at, err := wire.NewOutPointFromString(sent.TxID + ":0")
	if err != nil {
		b.t.Fatal(err)
	}
	b.paid[*at] = amount
	return *at
}

// reward mines a block that pays an address, and returns the block hash.
func (b *tracker) reward(address string) string {
	b.t.Helper()
	var hashes []string
	b.call(&hashes, "generatetoaddress", 1, address)
	coinbase := b.node.Block(b.t, hashes[0]).Transactions[0]
	b.paid[wire.OutPoint{Hash: coinbase.TxHash()}] = bitcoin.Sat(coinbase.TxOut[0].Value)
	return hashes[0]
}

// A balance accounts for all funds that the federation has received. total is the sum of fees and unspent.
type balance struct {
	total, fees bitcoin.Sat
	unspent     map[wire.OutPoint]*wire.TxOut
}

// follow reads all blocks and returns where the funds are now.
func (b *tracker) follow() balance {
	b.t.Helper()
	result := balance{unspent: make(map[wire.OutPoint]*wire.TxOut)}
	for height := range b.height() {
		var hash string
		b.call(&hash, "getblockhash", height+1)
		for _, tx := range b.node.Block(b.t, hash).Transactions {
			isOurs := false
			for _, in := range tx.TxIn {
				if spent, ok := result.unspent[in.PreviousOutPoint]; ok {
					result.fees += bitcoin.Sat(spent.Value)
					isOurs = true
					delete(result.unspent, in.PreviousOutPoint)
				}
			}

			for i, out := range tx.TxOut {
				at := wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}
				if isOurs {
					result.fees -= bitcoin.Sat(out.Value)
					result.unspent[at] = out
				} else if _, ok := b.paid[at]; ok {
					result.unspent[at] = out
				}
			}
		}
	}

	for _, amount := range b.paid {
		result.total += amount
	}
	return result
}

func (b balance) sum() bitcoin.Sat {
	var sum bitcoin.Sat
	for _, out := range b.unspent {
		sum += bitcoin.Sat(out.Value)
	}
	return sum
}

// at returns the balance of an address.
func (b balance) at(t *testing.T, address string) (sum bitcoin.Sat) {
	t.Helper()
	script, err := bitcoin.ParseAddress(bitcoin.Regtest, address)
	if err != nil {
		t.Fatal(err)
	}
	for _, out := range b.unspent {
		if bytes.Equal(out.PkScript, script) {
			sum += bitcoin.Sat(out.Value)
		}
	}
	return sum
}

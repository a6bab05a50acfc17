package bitcoin

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/test/kit"
)

// realNode is a bitcoind whose wallet watches a key by its descriptor.
type realNode struct {
	*testing.T
	*kit.Bitcoin
	key   Key
	coins map[wire.OutPoint]Coin
}

func startNode(t *testing.T) *realNode {
	t.Helper()
	n := &realNode{t, kit.NewBitcoind(t, "-fallbackfee=0.00002"), testKey(t), make(map[wire.OutPoint]Coin)}
	first, err := n.key.Derive(Path{})
	if err != nil {
		t.Fatal(err)
	}
	n.Start(t, first.Address)
	for i, hash := range n.Mine(t, 5) {
		coinbase := n.Block(t, hash).Transactions[0]
		c := Coin{OutPoint: wire.OutPoint{Hash: coinbase.TxHash()}, Amount: Sat(coinbase.TxOut[0].Value), Height: Height(i + 1)}
		n.coins[c.OutPoint] = c
	}
	n.call(new(any), "generatetoaddress", 100, testAddress(t, 4))
	// Now, since a wallet writes to the disk for each coin.
	n.call(new(any), "createwallet", "watch", true) // without private keys
	var imported []struct {
		Success bool
		Error   any
	}
	n.call(&imported, "importdescriptors", []any{map[string]any{"desc": n.key.Descriptor(), "timestamp": 0, "active": true, "range": 20}})
	if len(imported) != 1 || !imported[0].Success {
		t.Fatalf("import %s: %+v", n.key.Descriptor(), imported)
	}
	return n
}

func (n *realNode) call(result any, method string, params ...any) {
	n.Helper()
	if err := n.Call(n.Context(), result, method, params...); err != nil {
		n.Fatal(err)
	}
}

// take hands in a signed transaction, which the node must find good beforehand.
func (n *realNode) take(tx *wire.MsgTx) {
	n.Helper()
	text, verdict := n.judge(tx)
	if !verdict.Allowed {
		n.Fatalf("%v is refused: %s", tx.TxHash(), verdict.Reason)
	}
	if want := int(SignedWeight(tx)+3) / 4; verdict.VSize != want {
		n.Errorf("%d vB, we say %d", verdict.VSize, want)
	}
	n.call(new(any), "sendrawtransaction", text)
}

type verdict struct {
	Allowed bool
	Reason  string `json:"reject-reason"`
	VSize   int
}

// judge asks the node whether it would take a transaction, and returns that in hex.
func (n *realNode) judge(tx *wire.MsgTx) (string, verdict) {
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

// TestPayeeHoldsUpAPayout: a payee spends its part of a payout in the largest transaction that a node takes, at 1 sat/vB. The
// node then refuses a higher fee for the payout until that pays for both. Raised as the log does it, the fee gets there within
// the limit of the default policy, see ADR 29.
func TestPayeeHoldsUpAPayout(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	anyone := sha256.Sum256([]byte{txscript.OP_TRUE})
	script := append([]byte{txscript.OP_0, txscript.OP_DATA_32}, anyone[:]...)
	for _, c := range []struct{ payees, raises int }{{5, 23}, {200, 9}} {
		const part, least = 2_000_000, 330
		list, err := NewPayoutList(Regtest, "", append(testList(t, c.payees-1, 10_000).Payees, Payee{Amount: part, Script: script}))
		if err != nil {
			t.Fatal(err)
		}
		p := Payout{Key: n.key, List: list, FeeRate: PerVByte(1), LockTime: 105}
		for _, coin := range n.coins {
			p.Coins = []Coin{coin}
		}
		delete(n.coins, p.Coins[0].OutPoint)
		spend := mustBuild(t, p)
		tx, err := spend.Finish(signAll(t, spend))
		if err != nil {
			t.Fatal(err)
		}
		n.take(tx)

		child := wire.NewMsgTx(TxVersion)
		i := slices.IndexFunc(tx.TxOut, func(o *wire.TxOut) bool { return o.Value == part })
		child.AddTxIn(&wire.TxIn{PreviousOutPoint: wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}, Witness: wire.TxWitness{{txscript.OP_TRUE}}})
		outputs := (100_000 - int64(spend.Weight())/4) / 43 // both together have 101,000 vB at most
		for range outputs {
			child.AddTxOut(wire.NewTxOut(least, script))
		}
		child.TxOut[0].Value = part - (outputs-1)*least - outputs*43 - 60
		text, verdict := n.judge(child)
		if !verdict.Allowed {
			t.Fatalf("the payee's transaction of %d vB is refused: %s", verdict.VSize, verdict.Reason)
		}
		n.call(new(any), "sendrawtransaction", text)

		raises := 0
		for verdict.Allowed = false; !verdict.Allowed && p.FeeRate < PerVByte(500); raises++ {
			p.Replaces = mustBuild(t, p).Fee()
			p.FeeRate += max((p.FeeRate+3)/4, p.FeeRate.Increment())
			spend = mustBuild(t, p)
			if tx, err = spend.Finish(signAll(t, spend)); err != nil {
				t.Fatal(err)
			}
			_, verdict = n.judge(tx)
		}
		if !verdict.Allowed || raises != c.raises {
			t.Errorf("the payout to %d is free after %d raises, at %v: %+v", c.payees, raises, p.FeeRate, verdict)
		}
	}
}

// signPSBT signs what the wallet made, as members do, and sends it.
func (n *realNode) signPSBT(text string) chainhash.Hash {
	n.Helper()
	p, err := DecodePSBT([]byte(text))
	if err != nil {
		n.Fatal(err)
	}
	spend, err := p.Spend(n.key, func(op wire.OutPoint) (Coin, bool) { c, ok := n.coins[op]; return c, ok }, func(script []byte) (Path, bool) {
		for i := range uint32(5) {
			for _, path := range []Path{{Receive, i}, {Change, i}} {
				if d, err := n.key.Derive(path); err == nil && bytes.Equal(d.Script, script) {
					return path, true
				}
			}
		}
		return Path{}, false
	})
	if err != nil {
		n.Fatal(err)
	}
	if own := len(spend.Own); own != 2 || (spend.Own[0] == nil) == (spend.Own[1] == nil) {
		n.Errorf("of %d outputs one is change: %v", own, spend.Own)
	}
	signatures := signAll(n, spend)
	tx, err := spend.Finish(signatures)
	if err != nil {
		n.Fatal(err)
	}
	// The wallet agrees that this is its transaction, signed.
	signed, err := spend.PSBT(signatures)
	if err != nil {
		n.Fatal(err)
	}
	var final struct {
		Complete bool
		Hex      string
	}
	n.call(&final, "finalizepsbt", base64.StdEncoding.EncodeToString(signed))
	var raw bytes.Buffer
	if err := tx.Serialize(&raw); err != nil {
		n.Fatal(err)
	}
	if !final.Complete || final.Hex != hex.EncodeToString(raw.Bytes()) {
		n.Errorf("finalizepsbt: %+v", final)
	}
	n.take(tx)
	return tx.TxHash()
}

// TestBitcoind: a real node finds our addresses by the descriptor, takes our payouts and their
// replacements, and its wallet composes transactions that members can sign.
func TestBitcoind(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var addresses [2][]string
	n.call(&addresses, "deriveaddresses", n.key.Descriptor(), [2]int{0, 4})
	for branch := range addresses {
		for index, got := range addresses[branch] {
			if d, err := n.key.Derive(Path{Branch(branch), uint32(index)}); err != nil || got != d.Address {
				t.Errorf("address /%d/%d is %s there and %s here, %v", branch, index, got, d.Address, err)
			}
		}
	}

	var coins []Coin
	for _, c := range n.coins {
		if c.Height <= 2 {
			coins = append(coins, c)
		}
	}
	p := Payout{Key: n.key, List: testList(t, 50, 10_000), Coins: coins, FeeRate: PerVByte(1), Change: 1, LockTime: 105}
	first := mustBuild(t, p)
	p.FeeRate, p.Replaces = PerVByte(2), first.Fee()
	for _, spend := range []*Spend{first, mustBuild(t, p)} {
		tx, err := spend.Finish(signAll(t, spend))
		if err != nil {
			t.Fatal(err)
		}
		n.take(tx)
		for i, own := range spend.Own {
			if op := (wire.OutPoint{Hash: tx.TxHash(), Index: uint32(i)}); own != nil {
				n.coins[op] = Coin{OutPoint: op, Amount: Sat(tx.TxOut[i].Value), Path: own.Path, Height: 106}
			}
		}
	}
	n.Mine(t, 1)

	to, err := EncodeAddress(Regtest, testScript(2))
	if err != nil {
		t.Fatal(err)
	}
	var funded, bumped struct{ PSBT string }
	n.call(&funded, "walletcreatefundedpsbt", []any{}, []any{map[string]any{to: 1.5}}, 0, map[string]any{"fee_rate": 3})
	txid := n.signPSBT(funded.PSBT)
	n.call(&bumped, "psbtbumpfee", txid.String(), map[string]any{"fee_rate": 9})
	txid = n.signPSBT(bumped.PSBT)
	block := n.Block(t, n.Mine(t, 1)[0])
	if len(block.Transactions) != 2 || block.Transactions[1].TxHash() != txid {
		t.Errorf("the block has %d transactions", len(block.Transactions))
	}
}

// A node relays payouts to future witness versions at our dust limit and not below it, and computes the same size.
func TestBitcoindTakesFutureWitnessVersions(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	p := Payout{Key: n.key, FeeRate: PerVByte(2), LockTime: 105}
	for _, coin := range n.coins {
		p.Coins = []Coin{coin}
	}
	var payees []Payee
	for _, c := range [][2]int{{1, 20}, {2, maxProgram}, {16, 2}} {
		script := futureScript(c[0], c[1])
		dust, err := DustLimit(script)
		if err != nil {
			t.Fatal(err)
		}
		payees = append(payees, Payee{Script: script, Amount: dust})
	}
	var err error
	if p.List, err = NewPayoutList(Regtest, "", payees); err != nil {
		t.Fatal(err)
	}
	spend := mustBuild(t, p)
	tx, err := spend.Finish(signAll(t, spend))
	if err != nil {
		t.Fatal(err)
	}
	for i := range payees { // outputs are sorted by amount, so change is last
		below := tx.Copy()
		below.TxOut[i].Value--
		if _, verdict := n.judge(below); !strings.HasPrefix(verdict.Reason, "dust") {
			t.Errorf("1 sat below the limit to %x: the node says %q, want dust", tx.TxOut[i].PkScript, verdict.Reason)
		}
	}
	n.take(tx)
}

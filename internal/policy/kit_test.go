package policy

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// world is a member's view that tests edit.
type world struct {
	cfg   Config
	key   bitcoin.Key
	tip   Tip
	noTip bool
	coins map[wire.OutPoint]Coin
	order []wire.OutPoint
	own   map[string]bitcoin.Path
	next  uint32
}

func (w *world) Tip() (Tip, bool)                       { return w.tip, !w.noTip }
func (w *world) Coin(op wire.OutPoint) (Coin, bool)     { c, ok := w.coins[op]; return c, ok }
func (w *world) Own(script []byte) (bitcoin.Path, bool) { p, ok := w.own[string(script)]; return p, ok }
func (w *world) NextChange() uint32                     { return w.next }

func blockHash(h bitcoin.Height) chainhash.Hash {
	return chainhash.HashH(binary.BigEndian.AppendUint32(nil, uint32(h)))
}

// payeeScript is the n-th payee's P2WPKH script.
func payeeScript(n int) []byte {
	return append([]byte{0, 20}, chainhash.HashB(binary.BigEndian.AppendUint32([]byte("payee"), uint32(n)))[:20]...)
}

const testHeight = 500

// newWorld has three coins of 100,000 sat.
func newWorld(t testing.TB) *world {
	t.Helper()
	secret, _ := btcec.PrivKeyFromBytes(bytes.Repeat([]byte{7}, 32))
	pub := [33]byte(secret.PubKey().SerializeCompressed())
	key, err := bitcoin.NewKey(bitcoin.Regtest, pub, bitcoin.ChainCode([32]byte{1}, pub))
	if err != nil {
		t.Fatal(err)
	}
	cfg := DefaultConfig()
	cfg.FeeMin = 1
	w := &world{
		cfg:   cfg,
		key:   key,
		tip:   Tip{testHeight, true},
		coins: map[wire.OutPoint]Coin{},
		own:   map[string]bitcoin.Path{},
		next:  2,
	}
	for i := range uint32(3) {
		w.derive(t, bitcoin.Path{Branch: bitcoin.Change, Index: i})
		w.order = append(w.order, w.addCoin(t, int(i), bitcoin.Path{Branch: bitcoin.Receive, Index: i}, 100_000))
	}
	return w
}

func (w *world) derive(t testing.TB, p bitcoin.Path) bitcoin.Derived {
	t.Helper()
	d, err := w.key.Derive(p)
	if err != nil {
		t.Fatal(err)
	}
	w.own[string(d.Script)] = p
	return d
}

func (w *world) addCoin(t testing.TB, n int, p bitcoin.Path, amount bitcoin.Sat) wire.OutPoint {
	op := wire.OutPoint{Hash: blockHash(bitcoin.Height(1_000_000 + n)), Index: uint32(n)}
	coin := bitcoin.Coin{OutPoint: op, Amount: amount, Path: p, Height: 300}
	w.coins[op] = Coin{Coin: coin, Script: w.derive(t, p).Script, Confirmed: true}
	return op
}

// editCoin changes what the member knows of one of the coins.
func (w *world) editCoin(edit func(*Coin)) {
	c := w.coins[w.order[1]]
	edit(&c)
	w.coins[w.order[1]] = c
}

package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"testing"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin/chain"
)

// willNode is a Bitcoin node that knows some coins, and refuses some transactions.
type willNode struct {
	chain.Backend
	coins   map[wire.OutPoint]chain.Output
	refuses map[chainhash.Hash]chain.RejectKind
	took    []chainhash.Hash
}

func (n *willNode) Output(_ context.Context, o wire.OutPoint) (chain.Output, error) {
	if c, ok := n.coins[o]; ok {
		return c, nil
	}
	return chain.Output{}, fmt.Errorf("output: %w", chain.ErrNotFound)
}

func (n *willNode) Submit(_ context.Context, tx *wire.MsgTx) error {
	if kind, ok := n.refuses[tx.TxHash()]; ok {
		return &chain.RejectedError{Kind: kind, Reason: "because"}
	}
	n.took = append(n.took, tx.TxHash())
	return nil
}

// TestFollowWills: of each coin the cheapest transaction is sent that is open and that the node takes, and what follows
// it once a block holds it.
func TestFollowWills(t *testing.T) {
	coin := wire.OutPoint{Hash: chainhash.Hash{1}, Index: 3}
	var files []willFile
	add := func(spends wire.OutPoint, sequence uint32) chainhash.Hash {
		tx := wire.NewMsgTx(2)
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: spends, Sequence: sequence})
		tx.AddTxOut(wire.NewTxOut(1000, []byte{0x51}))
		var raw bytes.Buffer
		if err := tx.Serialize(&raw); err != nil {
			t.Fatal(err)
		}
		files = append(files, willFile{"file", hex.EncodeToString(raw.Bytes())})
		return tx.TxHash()
	}
	second, first := add(coin, 4464), add(coin, 4032) // in whatever order the folder has them
	part := wire.OutPoint{Hash: first}
	next := add(part, wire.MaxTxInSequenceNum-2)
	files = append(files, files[0]) // saved twice
	const tip = 10_000
	fee, conflict := chain.RejectFee, chain.RejectConflict
	for name, c := range map[string]struct {
		age     int32 // blocks of the coin; 0: it is spent
		pending *chainhash.Hash
		refuses map[chainhash.Hash]chain.RejectKind
		flags   willFlags
		state   string
		txid    chainhash.Hash
		left    int32
		parts   int32 // blocks of the output that next spends
		took    []chainhash.Hash
	}{
		"a block too early":         {age: 4031, flags: willFlags{send: true}, state: willLocked, left: 1},
		"not asked to send":         {age: 4032, state: willOpen, txid: first, left: 432},
		"open":                      {age: 4032, flags: willFlags{send: true}, state: willSent, txid: first, left: 432, took: []chainhash.Hash{first}},
		"the cheap one comes first": {age: 5000, flags: willFlags{send: true}, state: willSent, txid: first, took: []chainhash.Hash{first}},
		"it is too cheap": {age: 5000, refuses: map[chainhash.Hash]chain.RejectKind{first: fee}, flags: willFlags{send: true}, state: willSent, txid: second,
			took: []chainhash.Hash{second}},
		"it is too cheap, the other not open": {age: 4032, refuses: map[chainhash.Hash]chain.RejectKind{first: fee}, flags: willFlags{send: true}, state: willRefused, txid: first, left: 432},
		"something else waits":                {age: 5000, refuses: map[chainhash.Hash]chain.RejectKind{first: conflict}, flags: willFlags{send: true}, state: willRefused, txid: first},
		"it waits":                            {age: 5000, pending: &first, flags: willFlags{send: true}, state: willPending, txid: first},
		"it waits too long":                   {age: 5000, pending: &first, flags: willFlags{send: true, raise: true}, state: willSent, txid: second, took: []chainhash.Hash{second}},
		"nothing is dearer":                   {age: 5000, pending: &second, flags: willFlags{send: true, raise: true}, state: willPending, txid: second},
		"paid":                                {flags: willFlags{send: true}, state: willSpent},
		"paid in part":                        {flags: willFlags{send: true}, state: willSpent, parts: 1, took: []chainhash.Hash{next}},
	} {
		t.Run(name, func(t *testing.T) {
			node := &willNode{coins: make(map[wire.OutPoint]chain.Output), refuses: c.refuses}
			if c.age > 0 {
				node.coins[coin] = chain.Output{Value: 5000, Confirmations: c.age, Spender: c.pending}
			}
			if c.parts > 0 {
				node.coins[part] = chain.Output{Value: 1100, Confirmations: c.parts}
			}
			wills, err := groupWills(files)
			if err != nil || len(wills) != 2 || wills[0].follows || !wills[1].follows {
				t.Fatalf("%d coins, %v", len(wills), err)
			}
			got, err := followAll(t.Context(), node, wills, tip, &c.flags)
			if err != nil {
				t.Fatal(err)
			}
			s := got[0]
			if s.State != c.state || c.txid != (chainhash.Hash{}) && s.TxID != c.txid.String() || s.Left != c.left || c.left != 0 && s.Opens != tip+1+c.left || !slices.Equal(node.took, c.took) {
				t.Errorf("%+v, sent %v", s, node.took)
			}
			if want := 1 + int(c.parts); len(got) != want {
				t.Errorf("%d coins, want %d: %+v", len(got), want, got)
			}
		})
	}
	if _, err := groupWills([]willFile{{"note.hex", "00"}}); err == nil {
		t.Error("any file is a last will")
	}
}

// TestCheckWills: a miner adds up what last wills pay it, also if one splits the coin first. They must be valid.
func TestCheckWills(t *testing.T) {
	const miner = "bcrt1qf063yte5g42v2w7796ace54hu0gkqzkkf9pxha"
	_, script, err := anyAddress(miner)
	if err != nil {
		t.Fatal(err)
	}
	anyone := []byte{txscript.OP_TRUE} // valid without a signature
	var files []willFile
	add := func(spends wire.OutPoint, sequence uint32, outputs ...*wire.TxOut) chainhash.Hash {
		tx := wire.NewMsgTx(2)
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: spends, Sequence: sequence})
		tx.TxOut = outputs
		var raw bytes.Buffer
		if err := tx.Serialize(&raw); err != nil {
			t.Fatal(err)
		}
		files = append(files, willFile{"file", hex.EncodeToString(raw.Bytes())})
		return tx.TxHash()
	}
	whole, split := wire.OutPoint{Hash: chainhash.Hash{1}}, wire.OutPoint{Hash: chainhash.Hash{2}}
	add(whole, 4464, wire.NewTxOut(800, script)) // dearer
	add(whole, 4032, wire.NewTxOut(1000, script), wire.NewTxOut(500, anyone))
	parts := add(split, 4032, wire.NewTxOut(3000, anyone), wire.NewTxOut(2000, anyone))
	add(wire.OutPoint{Hash: parts, Index: 1}, 0, wire.NewTxOut(70, script))
	coins := func(a, b []byte) *v1.GetMinerResponse {
		return &v1.GetMinerResponse{Address: miner, Coins: []*v1.PoolCoin{
			{Outpoint: whole.String(), Amount: 2000, Script: hex.EncodeToString(a)}, {Outpoint: split.String(), Amount: 6000, Script: hex.EncodeToString(b)}}}
	}
	if sat, err := checkWills(coins(anyone, anyone), files); err != nil || sat != 1070 {
		t.Errorf("%v, %v", sat, err)
	}
	if _, err := checkWills(coins(anyone, script), files); err == nil {
		t.Error("a last will needs no signature")
	}
	if _, err := checkWills(coins(anyone, anyone), files[:2]); err == nil {
		t.Error("a last will may be missing")
	}
}

package wallet

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/bitcoin/chain/rpc"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

type submitFunc func(*wire.MsgTx) error

func (f submitFunc) Submit(tx *wire.MsgTx) error { return f(tx) }

// stamp is a valid P2WSH script. Knots mistakes it for token data, but only if two more outputs follow.
var stamp = append([]byte("\x00\x20\x00\x40stamp:"), make([]byte, 24)...)

// sharedSubmission returns a transaction with count outputs, of which the given ones pay stamp.
func sharedSubmission(count int, stamps ...int) submission {
	tx := wire.NewMsgTx(2)
	tx.AddTxIn(wire.NewTxIn(&wire.OutPoint{Hash: [32]byte{1}}, nil, wire.TxWitness{make([]byte, 64)}))
	for i := range count {
		tx.AddTxOut(wire.NewTxOut(294, append([]byte{0, 20}, bytes.Repeat([]byte{byte(i + 1)}, 20)...)))
	}
	for _, i := range stamps {
		tx.TxOut[i] = wire.NewTxOut(1000, stamp)
	}
	return submission{txid: tx.TxHash(), tx: tx, isShared: true}
}

func filterStamps(tx *wire.MsgTx) error {
	if slices.ContainsFunc(tx.TxOut, func(out *wire.TxOut) bool { return bytes.Equal(out.PkScript, stamp) }) {
		return chain.Rejection("tokens-olga")
	}
	return chain.Rejection("missing-inputs")
}

// blamedIndex submits s and returns the index of the blamed output, or -1.
func blamedIndex(node submitFunc, s submission) int {
	return slices.Index(s.tx.TxOut, submit(node, []submission{s})[0].blame)
}

// TestBlameFindsTheFirstFilteredOutput checks rule wallet-20.
func TestBlameFindsTheFirstFilteredOutput(t *testing.T) {
	for _, stamps := range [][]int{{0}, {5}, {9}, {3, 7}, {0, 1, 2, 3, 4, 5, 6, 7, 8, 9}} {
		if got := blamedIndex(filterStamps, sharedSubmission(10, stamps...)); got != stamps[0] {
			t.Errorf("filtered outputs %v: blamed %d, want %d", stamps, got, stamps[0])
		}
	}
}

// TestOtherRejectionsBlameNoOutput checks rule wallet-20.
func TestOtherRejectionsBlameNoOutput(t *testing.T) {
	s := sharedSubmission(10, 4)
	rejectIf := func(reason string, applies func(*wire.MsgTx) bool) submitFunc {
		return func(tx *wire.MsgTx) error {
			if applies(tx) {
				return chain.Rejection(reason)
			}
			return chain.Rejection("missing-inputs")
		}
	}
	isOriginal := func(tx *wire.MsgTx) bool { return tx == s.tx }
	isAsLarge := func(tx *wire.MsgTx) bool { return tx.SerializeSize() >= s.tx.SerializeSize() }
	hasBoth := func(tx *wire.MsgTx) bool { return tx.TxOut[2].Value == 294 && tx.TxOut[6].Value == 294 }

	nodes := map[string]submitFunc{
		"fee":         rejectIf("min relay fee not met", isOriginal),
		"conflict":    rejectIf("insufficient fee", isOriginal),
		"signature":   rejectIf("mandatory-script-verify-flag-failed", isOriginal),
		"size":        rejectIf("tx-size", isAsLarge),
		"combination": rejectIf("something new", hasBoth),
	}
	for name, node := range nodes {
		if got := blamedIndex(node, s); got != -1 {
			t.Errorf("%s: blamed output %d, want none", name, got)
		}
	}
}

// TestBlameStopsAtAFailure checks rule wallet-20, with a failure at each of the probes in turn.
func TestBlameStopsAtAFailure(t *testing.T) {
	for failAt := 2; failAt <= 5; failAt++ {
		s := sharedSubmission(10, 4)
		calls := 0
		node := submitFunc(func(tx *wire.MsgTx) error {
			calls++
			if tx != s.tx && tx.TxIn[0].PreviousOutPoint == s.tx.TxIn[0].PreviousOutPoint {
				t.Errorf("probe %d spends the real input", calls)
			}
			if calls == failAt {
				return context.DeadlineExceeded
			}
			return filterStamps(tx)
		})

		s = submit(node, []submission{s})[0]
		if s.blame != nil || calls != failAt {
			t.Errorf("call %d failed: got %+v after %d calls, want no blame and no more calls", failAt, s.blame, calls)
		}

		before := calls
		if got := blamedIndex(node, s); got != 4 || calls > before+6 {
			t.Errorf("rebroadcast: blamed %d after %d calls, want 4 after at most 6", got, calls-before)
		}
	}
}

// TestBlameOnBitcoind checks rule wallet-20 against a real node's filters.
func TestBlameOnBitcoind(t *testing.T) {
	node := kit.NewBitcoind(t)
	node.Conf = []string{"corepolicy=0"}
	node.Start(t, "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080")
	var info struct{ Subversion string }
	must.Do(t, node.Call(t.Context(), &info, "getnetworkinfo"))
	backend := must.Get(rpc.New(rpc.Config{
		URL:          "http://" + node.Addr,
		Params:       bitcoin.Regtest.Params(),
		User:         kit.RPCUser,
		PasswordFile: node.PasswordFile(),
	}))
	defer backend.Close()
	send := func(tx *wire.MsgTx) error { return backend.Submit(t.Context(), tx) }

	want := -1
	if strings.Contains(info.Subversion, "Knots") {
		want = 6
	}
	if got := blamedIndex(send, sharedSubmission(13, 6, 9)); got != want {
		t.Errorf("filtered address: blamed output %d, want %d", got, want)
	}

	nonstandard := sharedSubmission(13)
	nonstandard.tx.TxOut[11].PkScript = []byte{0x51}
	if got := blamedIndex(send, nonstandard); got != 11 {
		t.Errorf("nonstandard script: blamed output %d, want 11", got)
	}

	if got := blamedIndex(send, sharedSubmission(3300)); got != -1 {
		t.Errorf("oversized transaction: blamed output %d, want none", got)
	}
}

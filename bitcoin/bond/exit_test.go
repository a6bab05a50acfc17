package bond_test

import (
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcutil/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/internal/sim/market"
	"github.com/frostfed/frostfed/internal/testutil/kit"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// TestOnlyTheOwnerExitsAndOnlyAfterTheDelay checks rule bonds-10 for a bond and a deposit.
func TestOnlyTheOwnerExitsAndOnlyAfterTheDelay(t *testing.T) {
	h := newHistory(t)
	home := market.Script("home")
	owner := holderOf(0).BondKey
	locks := []bond.Lock{h.Outputs(h.last)[1].Lock, h.DepositLock(treasuryKey(1), owner)}

	for _, lock := range locks {
		utxo := bond.UTXO{OutPoint: h.market.Pay(must.Get(lock.Output()).Script, amount), Value: amount, Lock: lock}
		exit := must.Get(bond.NewExit(utxo, home, bitcoin.PerVByte(2)))
		if _, err := exit.Sign(&keysOf(1).Bond, [32]byte{}); !errors.Is(err, bitcoin.ErrSignature) {
			t.Errorf("exit with another key: error %v, want %v", err, bitcoin.ErrSignature)
		}

		tx := must.Get(exit.Sign(&keysOf(0).Bond, [32]byte{}))
		if got := exit.Weight().VBytes(); got != market.Size(tx) || tx.TxOut[0].Value != int64(amount)-2*got {
			t.Errorf("the %d vB exit paid out %d, want %d vB at 2 sat/vB", got, tx.TxOut[0].Value, market.Size(tx))
		}

		h.market.Mine(int(lock.Delay) - 1)
		if err := h.market.Submit(tx); !errors.Is(err, market.ErrSequenceLock) {
			t.Errorf("exit before %d blocks: error %v, want %v", lock.Delay, err, market.ErrSequenceLock)
		}
		h.market.Mine(1)
		if err := h.market.Submit(tx); err != nil {
			t.Errorf("exit after %d blocks: %v", lock.Delay, err)
		}

		exit.Tx.TxIn[0].Sequence--
		if _, err := exit.Sign(&keysOf(0).Bond, [32]byte{}); err == nil {
			t.Errorf("the script accepted a sequence below its delay of %d", lock.Delay)
		}
	}

	if _, err := bond.NewExit(h.Outputs(h.last)[0], home, bitcoin.PerVByte(2)); !errors.Is(err, bond.ErrExit) {
		t.Errorf("exit of the state output: error %v, want %v", err, bond.ErrExit)
	}
	if _, err := bond.NewExit(h.Outputs(h.last)[1], home, bitcoin.MaxFeeRate); !errors.Is(err, bond.ErrExit) {
		t.Errorf("exit that cannot pay its fee: error %v, want %v", err, bond.ErrExit)
	}
}

// TestBitcoindWalletSignsTheExit checks rule bonds-10 on a real node: its wallet computes our addresses from the output
// descriptors, and signs an exit that the node accepts.
func TestBitcoindWalletSignsTheExit(t *testing.T) {
	node := kit.NewBitcoind(t)
	node.Start(t, "")
	call := func(result any, method string, params ...any) {
		t.Helper()
		if err := node.Call(t.Context(), result, method, params...); err != nil {
			t.Fatalf("bitcoind %s: %v", method, err)
		}
	}
	outputs := live(t)
	utxos := outputs.Outputs(outputs.last)
	for _, utxo := range utxos {
		output := must.Get(utxo.Lock.Output())
		var addresses []string
		call(&addresses, "deriveaddresses", output.Descriptor())
		if addresses[0] != output.Address {
			t.Errorf("address of %s = %s, want %s", output.Descriptor(), addresses[0], output.Address)
		}
	}

	output := must.Get(utxos[1].Lock.Output())
	var blocks []string
	call(&blocks, "generatetoaddress", 1, output.Address)
	call(new(any), "generatetoaddress", 100, market.Address("miner"))
	coinbase := node.Block(t, blocks[0]).Transactions[0]
	utxo := bond.UTXO{Value: bitcoin.Sat(coinbase.TxOut[0].Value), Lock: output.Lock}
	utxo.OutPoint.Hash = coinbase.TxHash()

	secret := keysOf(0).Bond.Secret()
	private, _ := btcec.PrivKeyFromBytes(secret[:])
	wif := must.Get(btcutil.NewWIF(private, bitcoin.Regtest.Params(), true))
	text, _, _ := strings.Cut(output.Descriptor(), "#")
	text = strings.Replace(text, hex.EncodeToString(output.Lock.Owner[:]), wif.String(), 1)
	text = must.Get(bitcoin.WithChecksum(text))
	call(new(any), "createwallet", "owner")
	call(new(any), "importdescriptors", []any{map[string]any{"desc": text, "timestamp": "now"}})

	exit := must.Get(bond.NewExit(utxo, market.Script("home"), bitcoin.PerVByte(2)))
	var unsigned strings.Builder
	if err := exit.Tx.Serialize(hex.NewEncoder(&unsigned)); err != nil {
		t.Fatal(err)
	}
	var signed struct{ Hex string }
	call(&signed, "signrawtransactionwithwallet", unsigned.String())
	call(new(any), "sendrawtransaction", signed.Hex)
}

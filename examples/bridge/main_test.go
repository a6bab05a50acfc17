package main

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
)

// newNode starts a bitcoind. If there is none, the test is skipped.
func newNode(t *testing.T) *bitcoind {
	t.Helper()
	node, err := startBitcoind(t.Context())
	if errors.Is(err, exec.ErrNotFound) {
		t.Skip("needs a bitcoind on PATH")
	}
	if err != nil {
		t.Fatalf("start bitcoind: %v", err)
	}
	t.Cleanup(func() {
		if err := node.stop(); err != nil {
			t.Errorf("stop bitcoind: %v", err)
		}
	})
	return node
}

func TestProgramRefusesTheTheftAndMinesTheWithdrawal(t *testing.T) {
	var out strings.Builder
	if err := run(t.Context(), &out, newNode(t)); err != nil {
		t.Fatalf("run: %v; output:\n%s", err, &out)
	}
	for _, want := range []string{"payment does not match the order", "was mined in block"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output:\n%s\nwant %q", &out, want)
		}
	}
}

func TestUserGetsARefundOnlyAfterTheDelay(t *testing.T) {
	ctx := t.Context()
	node := newNode(t)
	user := must(btcec.NewPrivateKey())
	federation := must(btcec.NewPrivateKey())
	tree := must(newTree(schnorr.SerializePubKey(federation.PubKey()), schnorr.SerializePubKey(user.PubKey())))
	d := must(node.deposit(ctx, tree))

	packet := d.spend(refundLeaf, wire.NewTxOut(d.output.Value-fee, payTo("user")))
	tx := packet.UnsignedTx
	leaf := packet.Inputs[0].TaprootLeafScript[0]
	tx.TxIn[0].Sequence = refundDelay
	hashes := txscript.NewTxSigHashes(tx, txscript.NewCannedPrevOutputFetcher(d.output.PkScript, d.output.Value))
	signature := must(txscript.RawTxInTapscriptSignature(tx, hashes, 0, d.output.Value, d.output.PkScript,
		txscript.NewBaseTapLeaf(leaf.Script), txscript.SigHashDefault, user))
	tx.TxIn[0].Witness = wire.TxWitness{signature, leaf.Script, leaf.ControlBlock}

	if _, err := node.confirm(ctx, tx); err == nil || !strings.Contains(err.Error(), "non-BIP68-final") {
		t.Fatalf("early refund: error = %v, want non-BIP68-final", err)
	}

	// The deposit has 101 confirmations already.
	if _, _, err := node.mine(ctx, refundDelay-101, payTo("miner")); err != nil {
		t.Fatal(err)
	}
	if _, err := node.confirm(ctx, tx); err != nil {
		t.Errorf("refund after %d blocks: %v", refundDelay, err)
	}
}

func TestValidators(t *testing.T) {
	var books books
	c := frostfedtest.NewCluster(t, 4, frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		cfg.Allow = []string{"bridge:script_path"}
		validate := validator(books.of(name))
		cfg.Validator = func(ctx context.Context, r frostfed.Request) error {
			err := validate(ctx, r)
			if o, ok := books.of("member1")("8"); ok { // the order reaches this book only after the request
				books.add("8", o, name)
			}
			return err
		}
	}))

	key := c.EnsureKey("bridge")
	tree := must(newTree(key.PublicKey(), schnorr.SerializePubKey(unspendable)))
	d := deposit{tree: tree, outpoint: wire.OutPoint{Index: 1}, output: wire.NewTxOut(50_000, scriptOf(tree))}
	payment := func() *wire.TxOut { return wire.NewTxOut(49_000, payTo("customer")) }
	books.add("7", order{d, payTo("customer")}, c.Names()...)

	tests := map[string]struct {
		change func(*psbt.Packet)
		reason string
	}{
		"another deposit": {func(p *psbt.Packet) { p.UnsignedTx.TxIn[0].PreviousOutPoint.Index++ }, "order's coins"},
		"a high fee":      {func(p *psbt.Packet) { p.UnsignedTx.TxOut[0].Value -= maxFee }, "too high"},
		"SIGHASH_NONE":    {func(p *psbt.Packet) { p.Inputs[0].SighashType = txscript.SigHashNone }, "partial_sighash"},
	}
	for name, test := range tests {
		t.Run(name+" is refused", func(t *testing.T) {
			packet := d.spend(withdrawalLeaf, payment())
			test.change(packet)
			_, err := withdraw(t.Context(), key, packet, "7")
			if !errors.Is(err, frostfed.ErrRefused) || !strings.Contains(err.Error(), test.reason) {
				t.Errorf("withdraw: error = %v, want a refusal that says %q", err, test.reason)
			}
		})
	}

	t.Run("a raw hash is refused", func(t *testing.T) {
		_, err := key.Sign(t.Context(), make([]byte, 32), frostfed.WithContextData([]byte("7")))
		if !errors.Is(err, frostfed.ErrRefused) {
			t.Errorf("Sign: error = %v, want a refusal", err)
		}
	})

	t.Run("members sign after the order reaches their books", func(t *testing.T) {
		books.add("8", order{d, payTo("customer")}, "member1")
		if _, err := withdraw(t.Context(), key, d.spend(withdrawalLeaf, payment()), "8"); err != nil {
			t.Errorf("withdraw: %v", err)
		}
	})
}

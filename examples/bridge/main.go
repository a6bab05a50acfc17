// Command bridge holds a user's deposit in a Taproot output with two leaves. The federation can spend the output to
// fill an order, or the user can reclaim it after a day. The withdrawal is mined on regtest by a real bitcoind.
package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"os"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
	"github.com/btcsuite/btcd/psbt/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/frostfedtest"
)

const (
	refundDelay = 144   // blocks
	fee         = 1_000 // satoshis
	maxFee      = 5_000
)

// Leaf indexes in a deposit's script tree.
const (
	withdrawalLeaf = 0
	refundLeaf     = 1
)

// newTree builds a deposit's script tree, consisting of withdrawalLeaf and refundLeaf. Both keys are x-only.
func newTree(federation, user []byte) (*txscript.IndexedTapScriptTree, error) {
	withdraw, err1 := txscript.NewScriptBuilder().AddData(federation).AddOp(txscript.OP_CHECKSIG).Script()
	refund, err2 := txscript.NewScriptBuilder().AddData(user).AddOp(txscript.OP_CHECKSIGVERIFY).
		AddInt64(refundDelay).AddOp(txscript.OP_CHECKSEQUENCEVERIFY).Script()
	tree := txscript.AssembleTaprootScriptTree(txscript.NewBaseTapLeaf(withdraw), txscript.NewBaseTapLeaf(refund))
	return tree, errors.Join(err1, err2)
}

// An order specifies the deposit to spend and who gets it. Every version of the withdrawal spends that deposit, so only
// one can confirm.
type order struct {
	deposit deposit
	payee   []byte
}

// validator returns a validator that checks requests against a member's own order book. A request's context is its
// order number.
func validator(lookUp func(number string) (order, bool)) frostfed.Validator {
	return func(_ context.Context, r frostfed.Request) error {
		if r.Key != "bridge" || r.Kind != frostfed.KindPSBT {
			return errors.New("this bridge only signs withdrawals")
		}
		o, found := lookUp(string(r.Context))
		if !found {
			return frostfed.RetryLater("order not received yet")
		}

		outputs := r.PSBT.UnsignedTx.TxOut
		if len(outputs) != 1 || !bytes.Equal(outputs[0].PkScript, o.payee) {
			return errors.New("payment does not match the order")
		}
		if outputs[0].Value < o.deposit.output.Value-maxFee {
			return errors.New("fee is too high")
		}
		return r.RequireCoins(o.deposit.outpoint.String())
	}
}

// withdraw asks the federation to sign the withdrawal leaf in packet and returns the finalized transaction.
func withdraw(ctx context.Context, key *frostfed.Key, packet *psbt.Packet, number string) (*wire.MsgTx, error) {
	signed, err := key.SignPSBT(ctx, packet, frostfed.WithContextData([]byte(number)))
	if err != nil {
		return nil, err
	}
	if err := psbt.MaybeFinalizeAll(signed); err != nil {
		return nil, err
	}
	return psbt.Extract(signed)
}

func run(ctx context.Context, out io.Writer, node *bitcoind) error {
	report := log.New(out, "", 0).Printf
	var books books
	withValidators := frostfedtest.WithConfig(func(name string, cfg *frostfed.Config) {
		cfg.Validator = validator(books.of(name))
		cfg.Allow = []string{"bridge:script_path"}
	})

	return frostfedtest.Run(ctx, 4, func(c *frostfedtest.Cluster) error {
		key := c.EnsureKey("bridge")
		user, err := btcec.NewPrivateKey()
		if err != nil {
			return err
		}
		tree, err := newTree(key.PublicKey(), schnorr.SerializePubKey(user.PubKey()))
		if err != nil {
			return err
		}
		d, err := node.deposit(ctx, tree)
		if err != nil {
			return err
		}
		report("The user deposited %d sat in %v.", d.output.Value, d.outpoint)

		payment := wire.NewTxOut(d.output.Value-fee, payTo("customer"))
		books.add("7", order{d, payment.PkScript}, c.Names()...)
		report("Each member has order 7 in its book: pay that deposit to the customer.")

		theft := wire.NewTxOut(payment.Value, payTo("thief"))
		_, err = withdraw(ctx, key, d.spend(withdrawalLeaf, theft), "7")
		if !errors.Is(err, frostfed.ErrRefused) {
			return errors.Join(errors.New("the theft was not refused"), err)
		}
		report("A member cites order 7 but tries to pay itself:\n%v", err)

		tx, err := withdraw(ctx, key, d.spend(withdrawalLeaf, payment), "7")
		if err != nil {
			return err
		}
		report("Signed withdrawal %v. Now suppose its fee is too low.", tx.TxHash())

		payment = wire.NewTxOut(payment.Value-fee, payment.PkScript)
		tx, err = withdraw(ctx, key, d.spend(withdrawalLeaf, payment), "7")
		if err != nil {
			return err
		}
		block, err := node.confirm(ctx, tx)
		if err != nil {
			return err
		}
		report("Its replacement %v was mined in block %s.", tx.TxHash(), block)
		return nil
	}, withValidators)
}

func main() {
	ctx := context.Background()
	node, err := startBitcoind(ctx)
	if err != nil {
		log.Fatal(err)
	}

	runErr := run(ctx, os.Stdout, node)
	stopErr := node.stop()
	if err := errors.Join(runErr, stopErr); err != nil {
		log.Fatal(err)
	}
}

// Command bridge holds a user's deposit in a Taproot output with two leaves. The federation can spend the output to
// fill an order, or the user can reclaim it after a day. The withdrawal is mined on regtest by a real bitcoind.
package main

import (
	"context"
	"errors"
	"io"
	"log"
	"os"
	"regexp"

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
)

// Leaf indexes in a deposit's script tree.
const (
	withdrawalLeaf = 0
	refundLeaf     = 1
)

// series matches the bridge's key and its successors. Keys outside this series don't know which orders have already
// been signed and would sign them again.
var series = regexp.MustCompile(`^bridge(/[0-9]+)?$`)

// newTree builds a deposit's script tree, consisting of withdrawalLeaf and refundLeaf. Both keys are x-only.
func newTree(federation, user []byte) (*txscript.IndexedTapScriptTree, error) {
	withdraw, err1 := txscript.NewScriptBuilder().AddData(federation).AddOp(txscript.OP_CHECKSIG).Script()
	refund, err2 := txscript.NewScriptBuilder().AddData(user).AddOp(txscript.OP_CHECKSIGVERIFY).
		AddInt64(refundDelay).AddOp(txscript.OP_CHECKSEQUENCEVERIFY).Script()
	tree := txscript.AssembleTaprootScriptTree(txscript.NewBaseTapLeaf(withdraw), txscript.NewBaseTapLeaf(refund))
	return tree, errors.Join(err1, err2)
}

// An order specifies a payment and the deposit it must spend. Pinning the deposit ensures that an order and its
// replacement can't both be paid.
type order struct {
	deposit deposit
	payment *wire.TxOut
}

// validator returns a validator that checks requests against a member's own order book. A request's reference is its
// order number.
func validator(lookUp func(number string) (order, bool)) frostfed.Validator {
	return func(_ context.Context, r frostfed.Request) error {
		if !series.MatchString(r.Key) || r.Kind != frostfed.KindPSBT {
			return errors.New("this bridge only signs withdrawals")
		}

		// Look up the entire reference. If "7/x" were accepted as order "7", the order could be signed twice, and a
		// huge number could make the key series permanently unusable.
		o, found := lookUp(r.Reference)
		if !found {
			return frostfed.RetryLater("order not received yet")
		}
		return o.check(r)
	}
}

// check returns an error unless the request's PSBT fills the order. The first transaction the members choose for an
// order is final, so check also refuses transactions that are harmless but can't be mined.
func (o order) check(r frostfed.Request) error {
	tx := r.PSBT.UnsignedTx
	if len(tx.TxIn) != 1 || tx.TxIn[0].PreviousOutPoint != o.deposit.outpoint {
		return errors.New("transaction must spend only the order's deposit")
	}
	if len(tx.TxOut) != 1 || !psbt.TxOutsEqual(tx.TxOut[0], o.payment) {
		return errors.New("payment does not match the order")
	}
	if tx.Version != 2 || tx.LockTime != 0 || tx.TxIn[0].Sequence != 0 {
		return errors.New("transaction cannot be mined immediately")
	}

	if !psbt.TxOutsEqual(&r.Slots[0].Spent, o.deposit.output) {
		return errors.New("PSBT misstates the deposit, so the signature would be invalid")
	}
	return nil
}

// withdraw asks the federation to sign the withdrawal leaf in packet and returns the finalized transaction.
func withdraw(ctx context.Context, key *frostfed.Key, packet *psbt.Packet, number string) (*wire.MsgTx, error) {
	signed, err := key.SignPSBT(ctx, packet, frostfed.WithReference(number))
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
		cfg.Allow = []string{"bridge:script_path"} // a successor, such as bridge/2, needs its own entry
	})

	return frostfedtest.Run(ctx, 4, func(c *frostfedtest.Cluster) error {
		key := c.EnsureKey("bridge", frostfed.WithDoubleSignProtection())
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
		books.add("7", order{d, payment}, c.Names()...)
		report("Each member has order 7 in its book: pay %d sat to the customer.", payment.Value)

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
		_, err = withdraw(ctx, key, d.spend(withdrawalLeaf, payment), "7")
		if !errors.As(err, new(*frostfed.ReferenceConflictError)) {
			return errors.Join(errors.New("the second withdrawal did not cause a reference conflict"), err)
		}
		report("Order 7 can't be signed again with a different fee:\n%v", err)

		books.add("7/2", order{d, payment}, c.Names()...)
		tx, err = withdraw(ctx, key, d.spend(withdrawalLeaf, payment), "7/2")
		if err != nil {
			return err
		}
		block, err := node.confirm(ctx, tx)
		if err != nil {
			return err
		}
		report("Order 7/2 spends the same deposit. Its withdrawal %v was mined in block %s.", tx.TxHash(), block)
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

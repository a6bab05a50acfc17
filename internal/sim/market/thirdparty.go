package market

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/txscript/v2"
	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
)

// thirdPartyFee is the fee on a third party's payment. Blocks include these payments at any fee.
const thirdPartyFee = 1000

// fundingScript locks the third parties' initial outputs. Any witness can spend them.
var fundingScript = Script("third party")

// Script returns the P2WPKH script of a named third party. No one has its key.
func Script(name string) []byte {
	hash := sha256.Sum256([]byte(name))
	return append([]byte{txscript.OP_0, txscript.OP_DATA_20}, hash[:20]...)
}

// Address returns the regtest address of [Script].
func Address(name string) string {
	address, err := bitcoin.EncodeAddress(bitcoin.Regtest, Script(name))
	if err != nil {
		panic(err)
	}
	return address
}

// Output returns an output that pays a value to a script.
func Output(script []byte, value bitcoin.Sat) *wire.TxOut { return wire.NewTxOut(int64(value), script) }

// Fund creates a third-party UTXO, which is treated as part of the genesis block. Any witness can spend it.
func (m *Market) Fund(value bitcoin.Sat) TXO {
	*m.serial++
	outpoint := wire.OutPoint{Hash: sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(*m.serial)))}
	m.txos[outpoint] = TXO{OutPoint: outpoint, Value: value, Script: fundingScript}
	return m.txos[outpoint]
}

// Pay puts a third party's payment into the mempool, and returns the output that pays the script. See [Market.PayMany].
func (m *Market) Pay(script []byte, value bitcoin.Sat) wire.OutPoint {
	return wire.OutPoint{Hash: m.PayMany(Output(script, value)).TxHash()}
}

// PayMany puts a third-party transaction with exactly these outputs into the mempool. It doesn't have to be standard,
// so it can contain dust. The next ordinary block includes it at any fee. PayMany panics if the transaction is invalid.
func (m *Market) PayMany(outputs ...*wire.TxOut) *wire.MsgTx {
	sum := bitcoin.Sat(thirdPartyFee)
	for _, out := range outputs {
		sum += bitcoin.Sat(out.Value)
	}

	tx := m.Spend([]wire.OutPoint{m.Fund(sum).OutPoint}, outputs...)
	e, err := m.validate(tx, false)
	if err != nil {
		panic(fmt.Sprintf("market: a third party's payment is invalid: %v", err))
	}

	m.prioritized[e.id] = true
	m.pool.add(e)
	return tx
}

// Spend returns a version 2 transaction that counts as correctly signed for any inputs, so it can simulate a theft. The
// caller submits or mines it.
func (m *Market) Spend(inputs []wire.OutPoint, outputs ...*wire.TxOut) *wire.MsgTx {
	return m.Trust(newTx(2, inputs, outputs))
}

// Trust marks a transaction as correctly signed regardless of its witnesses, and returns it.
func (m *Market) Trust(tx *wire.MsgTx) *wire.MsgTx {
	m.trusted[tx.TxHash()] = true
	return tx
}

// DoubleSpend returns a transaction that spends the first input of a transaction to a third party. Pass it to
// [Market.Reorg] or [Market.MineBlock]. DoubleSpend panics unless the original transaction is in the mempool or the
// best chain.
func (m *Market) DoubleSpend(txid chainhash.Hash) *wire.MsgTx {
	input := m.Tx(txid).TxIn[0].PreviousOutPoint
	tx := m.Spend([]wire.OutPoint{input}, Output(Script("double spender"), m.txos[input].Value))
	m.prioritized[tx.TxHash()] = true // so that it confirms again after another reorganization
	return tx
}

// Tx returns a transaction from the mempool or the best chain, or nil. The caller must not modify it.
func (m *Market) Tx(txid chainhash.Hash) *wire.MsgTx {
	if e := m.pool.entries[txid]; e != nil {
		return e.tx
	}

	// An unknown txid selects the genesis block, which lists no IDs.
	b := m.chain[m.confirmed[txid]]
	for i, id := range b.ids {
		if id == txid {
			return b.Transactions[i]
		}
	}
	return nil
}

// Pin has the owner of an unconfirmed output make its transaction as expensive to replace as possible. The owner
// attaches the largest possible child, with a fee that keeps the package just under the rate below. If that's the
// clearing rate, the pin costs the attacker nothing. A later Pin replaces the child if it pays enough.
//
// Pin returns the mempool's error, or ErrBelowFloor if the parent leaves no room under that rate.
func (m *Market) Pin(output wire.OutPoint, below bitcoin.SatPerKWU) error {
	parent := m.pool.entries[output.Hash]
	if parent == nil {
		return fmt.Errorf("%w: %v is not in the mempool", ErrMissingInputs, output.Hash)
	}

	size := min(maxStandardSize, maxClusterSize-m.pool.withAncestors(parent).size())
	if parent.tx.Version == trucVersion {
		size = maxTRUCChildSize
	}

	fee := feeFor(below, parent.size+size) - parent.fee - 1
	if fee < feeFor(m.fees.Floor, size) {
		return ErrBelowFloor
	}
	return m.Submit(m.Child(parent.tx, output.Index, size, fee))
}

// Child returns a third-party transaction of size vB that spends one of parent's outputs, such as an anchor, and pays
// fee from its own funds. It has the same version as the parent. Sizes below 200 vB are raised to the smallest possible
// size.
func (m *Market) Child(parent *wire.MsgTx, index uint32, size int64, fee bitcoin.Sat) *wire.MsgTx {
	const change = 1000
	inputs := []wire.OutPoint{{Hash: parent.TxHash(), Index: index}, m.Fund(fee + change).OutPoint}
	padding := Output([]byte{txscript.OP_RETURN}, 0)
	rest := Output(Script("payee"), bitcoin.Sat(parent.TxOut[index].Value)+change)
	tx := newTx(parent.Version, inputs, []*wire.TxOut{rest, padding})
	padding.PkScript = append(padding.PkScript, make([]byte, max(0, size-Size(tx)))...)

	// The script's length prefix may have grown as well.
	excess := min(max(0, int(Size(tx)-size)), len(padding.PkScript)-1)
	padding.PkScript = padding.PkScript[:len(padding.PkScript)-excess]
	return m.Trust(tx)
}

func newTx(version int32, inputs []wire.OutPoint, outputs []*wire.TxOut) *wire.MsgTx {
	tx := &wire.MsgTx{Version: version, TxOut: outputs}
	for _, outpoint := range inputs {
		witness := wire.TxWitness{make([]byte, 64)} // the size of a Schnorr signature
		tx.AddTxIn(&wire.TxIn{PreviousOutPoint: outpoint, Sequence: wire.MaxTxInSequenceNum - 2, Witness: witness})
	}
	return tx
}

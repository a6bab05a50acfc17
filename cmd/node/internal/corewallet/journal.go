package corewallet

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/btcsuite/btcd/psbt/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/durable"
)

// An order is one transaction of the wallet, with all that is needed to repeat the calls that propose it.
type order struct {
	TxID string `json:"txid"`

	// PSBT holds only the transaction and the outputs that it spends. The wallet may vary all other fields, and a
	// request ID must always have the same content.
	PSBT []byte `json:"psbt"`

	// Payees holds the scripts of the outputs that have a value, and that the wallet has not marked as its own.
	Payees [][]byte `json:"payees"`

	// Deadline is the expire_time of the proposal, in whole milliseconds like the log's deadlines.
	Deadline time.Time `json:"deadline"`
}

func newOrder(given *bitcoin.PSBT) (*order, error) {
	tx := given.Tx()
	bare, err := psbt.NewFromUnsignedTx(tx)
	if err != nil {
		return nil, err
	}
	for i := range bare.Inputs {
		bare.Inputs[i].WitnessUtxo = given.Spent(i)
	}
	var raw bytes.Buffer
	if err := bare.Serialize(&raw); err != nil {
		return nil, err
	}
	o := &order{TxID: tx.TxID(), PSBT: raw.Bytes()}
	for i, out := range tx.TxOut {
		if out.Value > 0 && len(given.Packet().Outputs[i].TaprootBip32Derivation) == 0 {
			o.Payees = append(o.Payees, out.PkScript)
		}
	}
	return o, nil
}

// mayRepeat reports whether an order could be the wallet's retry of an earlier order. Amounts are not compared, because
// they change with the fee if the payee pays the fee.
func (o *order) mayRepeat(earlier *order) bool {
	return o.TxID == earlier.TxID || slices.ContainsFunc(o.Payees, func(script []byte) bool {
		return slices.ContainsFunc(earlier.Payees, func(other []byte) bool { return bytes.Equal(script, other) })
	})
}

// A journal is a folder with one file for each order whose outcome the wallet has not received.
type journal string

const (
	orderSuffix  = ".json"
	maxOrderSize = 4 * bitcoin.MaxPSBT
)

func (j journal) path(txid string) string { return filepath.Join(string(j), txid+orderSuffix) }

func (j journal) orders() (orders []*order, err error) {
	entries, err := os.ReadDir(string(j))
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		txid, ok := strings.CutSuffix(entry.Name(), orderSuffix)
		if !ok || strings.HasPrefix(txid, ".") {
			continue
		}
		raw, err := durable.Read(j.path(txid), maxOrderSize)
		if errors.Is(err, fs.ErrNotExist) { // another wallet's signer has just finished
			continue
		} else if err != nil {
			return nil, err
		}
		o := new(order)
		if err := json.Unmarshal(raw, o); err != nil || o.TxID != txid {
			return nil, fmt.Errorf("%s is damaged", j.path(txid))
		}
		orders = append(orders, o)
	}
	return orders, nil
}

func (j journal) add(o *order) error {
	raw, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return durable.Replace(j.path(o.TxID), raw, 0o600)
}

// remove ignores errors: a file that stays behind can only make a later call refuse, and that call names the file.
func (j journal) remove(o *order) { _ = os.Remove(j.path(o.TxID)) }

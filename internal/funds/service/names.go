package service

import (
	"strings"

	"github.com/btcsuite/btcd/wire/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/funds/modules/wallet"
	"github.com/frostfed/frostfed/internal/server/rpc"
)

// Collections used only by this service. The ones shared with package server are in package rpc.
const (
	bondTransactionCollection = "bondTransactions/"
	minerCollection           = "miners/"
	poolUTXOCollection        = "poolUtxos/"
)

func paymentName(id wallet.PaymentID) string {
	return rpc.NumberedName(rpc.PaymentCollection, uint64(id))
}

// payoutID extracts the ID from a payout's resource name.
func payoutID(name string) (string, error) {
	id, ok := strings.CutPrefix(name, rpc.PayoutCollection)
	if !ok || id == "" || bitcoin.CheckPayoutID(id) != nil {
		return "", rpc.BadName(name, rpc.PayoutCollection+"{payout ID}")
	}
	return id, nil
}

// outPointID extracts the outpoint from the resource name of a reward or pool UTXO.
func outPointID(collection, name string) (wire.OutPoint, error) {
	text, ok := strings.CutPrefix(name, collection)
	op, err := parseOutPoint(text)
	if !ok || err != nil {
		return op, rpc.BadName(name, collection+"{txid}:{index}")
	}
	return op, nil
}

package service

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/server/rpc"
)

// parseTxID parses a txid in the usual byte order. Unlike chainhash, it rejects short strings.
func parseTxID(text string) (chainhash.Hash, error) {
	txid, err := chainhash.NewHashFromStr(text)
	if err != nil || len(text) != chainhash.MaxHashStringSize {
		return chainhash.Hash{}, rpc.Invalid("malformed txid %.100q, expected 64 hexadecimal digits", text)
	}
	return *txid, nil
}

func parseOutPoint(text string) (wire.OutPoint, error) {
	first, second, _ := strings.Cut(text, ":")
	txid, txidErr := parseTxID(first)
	index, err := strconv.ParseUint(second, 10, 32)
	if txidErr != nil || err != nil {
		return wire.OutPoint{}, rpc.Invalid("malformed outpoint %.100q, expected {txid}:{index}", text)
	}
	return wire.OutPoint{Hash: txid, Index: uint32(index)}, nil
}

func parseTreasuryKey(key []byte) (bitcoin.PublicKey, error) {
	if len(key) != 33 {
		return bitcoin.PublicKey{}, rpc.Invalid("treasury_key is %d bytes, expected 33", len(key))
	}
	return bitcoin.PublicKey(key), nil
}

// An addressCodec converts the messages that contain addresses but no members, and so need no roster.
type addressCodec struct{ network bitcoin.Network }

// address returns the address for script, or "" if script is empty.
func (c addressCodec) address(script []byte) string {
	address, _ := bitcoin.EncodeAddress(c.network, script) // the federation only pays and watches addresses
	return address
}

func (c addressCodec) payee(p bitcoin.Payee) *pb.Payee {
	return &pb.Payee{Address: c.address(p.Script), AmountSat: int64(p.Amount)}
}

// stringOrEmpty formats a hash or outpoint, or returns "" for the zero value.
func stringOrEmpty[T interface {
	comparable
	fmt.Stringer
}](value T) string {
	if value == *new(T) {
		return ""
	}
	return value.String()
}

// clampInt32 converts a number that a faulty member may have chosen, without letting huge values turn negative.
func clampInt32[T ~uint32](n T) int32 { return int32(min(n, math.MaxInt32)) }

// perKVB converts a fee rate to satoshis per 1,000 virtual bytes. A virtual byte is four weight units.
func perKVB(rate bitcoin.SatPerKWU) int64 { return 4 * int64(rate) }

// perKWU is the inverse of perKVB, rounding up.
func perKWU(satPerKVB int64) bitcoin.SatPerKWU { return bitcoin.SatPerKWU((satPerKVB + 3) / 4) }

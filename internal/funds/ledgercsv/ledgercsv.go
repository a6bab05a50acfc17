// Package ledgercsv exports a member's ledger as CSV (RFC 4180) for spreadsheets and accounting software.
package ledgercsv

import (
	"encoding/csv"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/protocols/module"
)

var header = []string{
	"number", "time", "height", "account", "kind", "in_btc", "out_btc", "fee_btc", "reference", "label", "address",
	"txid", "approved_by", "reversal", "outpoint",
}

// Write writes a header followed by one row per entry, or per receipt if it has any. Times are in UTC, and amounts are
// in BTC with eight decimal places.
func Write(w io.Writer, entries []*pb.LedgerEntry) error {
	out := csv.NewWriter(w)
	_ = out.Write(header) // write errors are reported by out.Error
	for _, e := range entries {
		var blockTime string
		if e.BlockTime != nil {
			blockTime = e.BlockTime.AsTime().Format(time.RFC3339)
		}
		var approvers []string
		for _, m := range e.Approvers {
			approvers = append(approvers, m.DisplayName)
		}
		for _, r := range lines(e) {
			_ = out.Write([]string{
				strconv.FormatInt(e.Number, 10),
				blockTime,
				strconv.Itoa(int(e.Height)),
				escapeCell(e.Account),
				Kind(e),
				btc(e.InSat),
				btc(r.AmountSat),
				btc(r.FeeSat),
				escapeCell(e.Reference),
				escapeCell(e.Label),
				r.Address,
				e.Txid,
				escapeCell(strings.Join(approvers, " ")),
				strconv.FormatBool(e.Reversal),
				r.Outpoint,
			})
		}
	}

	out.Flush()
	return out.Error()
}

// lines returns an entry's receipts or, if it has none, the entry's own values in the same form.
func lines(e *pb.LedgerEntry) []*pb.Receipt {
	if len(e.Receipts) > 0 {
		return e.Receipts
	}
	return []*pb.Receipt{{Address: e.Address, AmountSat: e.OutSat, Outpoint: e.Outpoint, FeeSat: e.FeeSat}}
}

// FeeShare returns the fee to display for an entry, in satoshis. FeeSat puts a batch's whole fee on its first payout.
func FeeShare(e *pb.LedgerEntry) int64 {
	var fee int64
	for _, r := range lines(e) {
		fee += r.FeeSat
	}
	return fee
}

// Kind returns the entry's kind in snake case, such as "mining_reward".
func Kind(e *pb.LedgerEntry) string {
	return strings.ToLower(strings.TrimPrefix(e.Kind.String(), "KIND_"))
}

// escapeCell guards against formula injection in text chosen by another member. Spreadsheets evaluate a cell that
// starts with one of "=+-@" as a formula, and in some locales a semicolon also starts a new cell. A leading apostrophe
// makes them treat it as text.
func escapeCell(cell string) string {
	var b strings.Builder
	atStart := true
	for _, r := range cell {
		if !module.IsPlainText(string(r)) {
			r = unicode.ReplacementChar
		}
		if atStart && strings.ContainsRune("=+-@＝＋－＠", r) {
			b.WriteByte('\'')
		}
		b.WriteRune(r)

		isSeparator := r == ';' || r == ','
		isPadding := r == '"' || unicode.In(r, unicode.Zs, unicode.Cf) // spaces and invisible characters
		atStart = isSeparator || (atStart && isPadding)
	}
	return b.String()
}

func btc(sat int64) string { return bitcoin.Sat(sat).BTC() }

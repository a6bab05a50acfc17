package bitcoin

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/frostfed/frostfed/internal/testutil/must"
)

func TestTablesAreReadAsSpreadsheetsSaveThem(t *testing.T) {
	want := must.Get(ParseList(Regtest, "f", withPayees(t, "address,sats\n<a>,25000000\n<b>,150000")))
	wantRows := []Row{{testAddress(t, 0), 25_000_000}, {testAddress(t, 4), 150_000}}
	files := map[string]string{
		"semicolons":           "address;btc\n<a>;0.25\n<b>;0.0015\n",
		"decimal commas":       "address;btc\n<a>;0,25\n<b>;1,5E-03\n",
		"quoted decimal comma": "address,btc\n<a>,\"0,250\"\n<b>, \"0,0015\"\n",
		"point and thousands":  "address,bits\n<a>,\"250,000.00\"\n<b>,1500.00\n",
		"separator line":       "sep=;\n\"address\";\"sats\"\n<a>;25000000\n<b>;150000\n",
		"tabs":                 "note\taddress\tday\tbtc\n\t<a>\t\t0.25\nx, y; z\t<b>\t3\t0.0015\n",
		"amount first":         "btc,address\n0.25,<a>\n0.0015,<b>\n",
		"unit in parentheses":  "BTC Address,Amount (BTC)\n<a>,0.25\n<b>,0.0015\n",
		"database names":       "id,payee_address,amount_sat\n1,<a>,25000000\n2,<b>,150000\n",
		"other columns": "Vendor,Email address,Amount (USD),Amount in mBTC,Wallet Address\n" +
			"\"Acme, Inc\",a@example.org,9.50,250,<a>\nTotal,,,1.5,<b>\n",
		"title":           "Payouts for week 47,\nDate,2027-01-05\n,\naddress,btc\n<a>,0.25\n<b>,0.0015\n",
		"margin":          ",Payouts,\n,address,btc\n,<a>,0.25\n,<b>,0.0015\n",
		"thousands":       "address,satoshis\n<a>,\"25,000,000.00\"\n<b>,\"150,000\"\n",
		"other thousands": "address;sats\n<a>;25.000.000,00\n<b>;150\u202f000\n",
		"total":           "address,btc\n<a>,0.25\n<b>,0.0015\nTotal,0.2515\n",
		"total by name":   "name;address;btc;usd\nx;<a>;0,25;1\ny;<b>;0,0015;2\nSum:;;0,2515;3\n",
		"Windows-1252":    "name,address,btc\nM\xfcller,<a>,0.25\n,<b>,0.0015\n",
	}

	for name, file := range files {
		if got, err := ParseList(Regtest, "f", withPayees(t, file)); err != nil || got.Hash() != want.Hash() {
			t.Errorf("%s as a list = %+v, %v; want %+v", name, got, err, want)
		}
		if got, err := ParseBalances("f", withPayees(t, file)); err != nil || !slices.Equal(got, wantRows) {
			t.Errorf("%s as balances = %v, %v; want %v", name, got, err, wantRows)
		}
	}
}

func TestUnclearTablesAreRefused(t *testing.T) {
	tests := []struct {
		file  string
		line  int
		cause string
	}{
		{"Week 47\nAddress,Amount\n<a>,0.25", 2, "known unit"},
		{"address,fee (btc)\n<a>,0.25", 1, "known unit"},
		{"address,sats (000)\n<a>,2500", 1, "known unit"},
		{"address,\xb5BTC\n<a>,25", 1, "known unit"},
		{"refund address,btc\n<a>,0.25", 1, "not a valid header"},
		{"address,btc,sats\n<a>,0.25,150000", 1, "more than one"},
		{"address,btc,net_sat\n<a>,0.25,150000", 1, "more than one"},
		{"address,amountSat,netSat\n<a>,150000,140000", 1, "more than one"},
		{"address,sats,address2,sats2\n<a>,150000,<b>,150000", 1, "more than one"},
		{"address,wallet address,btc\n<a>,<b>,0.25", 1, "more than one"},

		{"address;btc\n<a>;1,234", 2, "could be a decimal"},
		{"address;btc\n<a>;1.234", 2, "could be a decimal"},
		{"address\tsats\n<a>\t600,000", 2, "could be a decimal"},
		{"address,mbtc\n<a>,\"1,234\"", 2, "could be a decimal"},
		{"address,mbtc\n<a>,1.234\n<b>,\"1.234,50\"", 2, "could be a decimal"},
		{"address,mbtc\n<a>,\"0,5\"\n<b>,1.234", 3, "could be a decimal"},
		{"address,btc\n<a>,#REF!", 2, "not a positive number"},
		{"address;btc\n<a>;1,23,4", 2, "not a positive number"},
		{"address;btc\n<a>;1.234.56", 2, "not a positive number"},
		{"address,sats\n<a>,\"1500,000\"", 2, "not a positive whole number"},
		{"address,btc,invoice\n<a>,1,5", 2, "could be one amount"},
		{"address,mbtc,label\n<a>,1 000,50", 2, "could be one amount"},
		{"address,invoice,btc\n<a>,0,5", 2, "could be one amount"},

		{"<b>,0.0015\naddress,btc\n<a>,0.25", 1, "above the header"},
		{"also pay <b>\naddress,btc\n<a>,0.25", 1, "above the header"},
		{"bob;0,0015\naddress;btc\n<a>;0,25", 1, "above the header"},
		{"bob;25 000\naddress;sats\n<a>;1000", 1, "above the header"},
		{"name,address,btc\nann,<a>,0.25\nbob,,0.25", 3, "is empty"},
		{"name,address,btc,refund\nann,<a>,0.25,partial\nbob,,0.25,total", 3, "is empty"},
		{"address,btc\n<a>,0.25\n,0.25", 3, "is empty"},
		{"address,btc\n<a>,0.25\nand bob", 3, "has 1 columns"},
		{"address,btc,\"note\n<b>,0.5,\"\n<a>,0.25,", 1, "multiple lines"},
		{"address,btc,label\n<a>,0.25,\"\n<b>,0.5,\"", 2, "multiple lines"},

		{"address,btc\n<a>,0.25\n<b>,0.0015\nTotal,0.25", 4, "add up to"},
		{"address,btc\n<a>,0.25\nTotal,0.25\n<b>,0.0015", 3, "add up to"},
		{"address,btc\n<a>,0.25\nTotal,rest", 3, "add up to"},
		{"address,btc,note\n<a>,0.25,\nTotal,0.25,<b>", 3, "invalid address"},

		{"id,week 47\naddress;btc\n<a>;0.25", 1, "payout ID"},
		{"Payout ID: week 47\naddress,btc\n<a>,0.25", 1, "payout ID"},
		{"Payout-ID week 47\naddress,btc\n<a>,0.25", 1, "payout ID"},
		{"PK\x03\x04\x14\x00\xff", 1, "workbook"},
	}

	for _, test := range tests {
		got := problemsOf(t, withPayees(t, test.file))
		if len(got) != 1 || got[0].Line != test.line || !strings.Contains(got[0].Err.Error(), test.cause) {
			t.Errorf("problems of %q = %v, want %q in line %d", test.file, got, test.cause, test.line)
		}
	}
}

func TestPayoutIDIsNotTakenForATitleOrHeader(t *testing.T) {
	for file, want := range map[string]string{
		"Payouts\nid;week 47\naddress;btc\n<a>;1":    "week 47",
		",Payout ID:,week 47\n,address,btc\n,<a>,1":  "week 47",
		"\u200bid,week 47\naddress,btc\n<a>,1":       "week 47",
		"id,payout-address\naddress,btc\n<a>,1":      "payout-address",
		"id ,address\n<a>,1.00000000":                "address",
		"Ideal Inc\nid,address,btc\ninvoice 7,<a>,1": "",
	} {
		if got, err := ParseList(Regtest, "f", withPayees(t, file)); err != nil || got.PayoutID != want {
			t.Errorf("payout ID of %q = %q, %v; want %q", file, got.PayoutID, err, want)
		}
	}
}

func TestBalanceTableIsNotAPayoutList(t *testing.T) {
	file := withPayees(t, "miner,sat\n<a>,1000\n<a>.rig,1\n")
	want := []Row{{testAddress(t, 0), 1000}, {testAddress(t, 0) + ".rig", 1}}
	if got, err := ParseBalances("f", file); err != nil || !slices.Equal(got, want) {
		t.Errorf("ParseBalances = %v, %v; want %v", got, err, want)
	}
	if _, err := ParseList(Regtest, "f", file); !errors.Is(err, ErrFormat) {
		t.Errorf("ParseList: %v, want %v", err, ErrFormat)
	}

	for file, want := range map[string]error{
		"miner,sat\n":         ErrNoPayees,
		"miner,sat\n<a>,rest": ErrRest,
		"<a>,0.00001000":      ErrFormat,
	} {
		if _, err := ParseBalances("f", withPayees(t, file)); !errors.Is(err, want) {
			t.Errorf("ParseBalances(%q): %v, want %v", file, err, want)
		}
	}
}

// Package payoutcases is the table of payouts that every entry point must accept or refuse alike. The CLI's tests run
// it against the flags, list files, the API and the library, and the browser tests against the dashboard.
package payoutcases

import (
	"slices"
	"strings"

	"github.com/btcsuite/btcd/txscript/v2"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Secret is a private key that someone has pasted as an address. No error may repeat it.
const Secret = "cMahea7zqjxrtgAbB7LSGbcQUr1uX1ojuat9jZodMN87JcbXMTcA"

// A Case is a regtest payout to one address.
type Case struct {
	Name, ID, Address string

	// Number and Unit are the amount as it's typed. Number may be "rest".
	Number, Unit string

	// Sat is the same amount for entry points that take an integer. It's 0 for "rest", and if only text can be wrong
	// in this way.
	Sat bitcoin.Sat

	// Problem must appear in the error. It's empty if the payout is valid.
	Problem string
}

// IsRest reports whether the address receives the remaining balance.
func (c Case) IsRest() bool { return c.Number == "rest" }

// witness returns the address of a witness program that consists of zeros.
func witness(version, size byte) string {
	script := slices.Concat([]byte{txscript.OP_1 + version - 1, size}, make([]byte, size))
	return must.Get(bitcoin.EncodeAddress(bitcoin.Regtest, script))
}

// All returns the table. The valid payouts have distinct IDs.
func All() []Case {
	const payee = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
	id := func(name, id, problem string) Case {
		return Case{Name: name, ID: id, Address: payee, Number: "5000", Unit: "sat", Sat: 5000, Problem: problem}
	}
	address := func(name, address, problem string) Case {
		c := id(name, name, problem)
		c.Address = address
		return c
	}
	amount := func(name, number, unit string, sat bitcoin.Sat, problem string) Case {
		return Case{Name: name, ID: name, Address: payee, Number: number, Unit: unit, Sat: sat, Problem: problem}
	}
	rest := func(name, address, problem string) Case {
		return Case{Name: name, ID: name, Address: address, Number: "rest", Problem: problem}
	}

	return []Case{
		address("P2WPKH", payee, ""),
		address("uppercase", strings.ToUpper(payee), ""),
		address("P2PKH", "mipcBbFg9gMiCh81Kj8tqqdgoZub1ZJRfn", ""),
		address("future witness version", witness(2, 32), "future witness version"),
		address("unspendable key", witness(1, 32), "not on the curve"),
		address("anchor", "bcrt1pfeesnyr2tx", "spent by anyone"),
		address("typo", payee[:len(payee)-1]+"1", "invalid checksum"),
		address("mainnet", "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", "is for mainnet"),
		address("URI", "bitcoin:"+payee, "use only the address between"),
		address("private key", Secret, "treat the secret as exposed"),

		rest("rest", payee, ""),
		rest("rest to a future version", witness(2, 32), "future witness version"),
		rest("rest to a private key", Secret, "treat the secret as exposed"),

		amount("dust limit", "294", "sat", 294, ""),
		amount("BTC", "0.00025", "btc", 25_000, ""),
		amount("trailing zeros", "0.000250000", "btc", 25_000, ""),
		amount("exponent", "2.5e-4", "btc", 25_000, ""),
		amount("no leading zero", ".00025", "btc", 25_000, ""),
		amount("grouped with a space", "25 000", "sat", 25_000, ""),
		amount("dust", "293", "sat", 293, "dust"),
		amount("too much", "21000001", "btc", 21_000_001e8, "invalid amount"),
		amount("zero", "0", "sat", 0, "is zero"),
		amount("thousands separator", "600.000", "sat", 0, "whole number"),
		amount("fraction of a satoshi", "0.000000001", "btc", 0, "8 decimal places"),

		id("longest ID", strings.Repeat("x", bitcoin.MaxPayoutID), ""),
		id("long ID", strings.Repeat("x", bitcoin.MaxPayoutID+1), "longer than 64"),
		id("non-ASCII ID", "café", "printable ASCII"),
	}
}

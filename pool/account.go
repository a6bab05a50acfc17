package pool

import (
	"fmt"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
)

// An AccountID identifies a miner by the raw bytes of its payout script.
type AccountID string

// NoAccount represents a login without an address. It never appears in a balance table.
const NoAccount AccountID = ""

// ParseAccount returns the account for a miner's login, or [NoAccount]. The address is the first run of ASCII letters
// and digits, so "ADDRESS.rig1", "ADDRESS_rig2" and " ADDRESS " all refer to the same account.
func ParseAccount(network bitcoin.Network, login string) AccountID {
	address := strings.TrimLeftFunc(login, isSeparator)
	if end := strings.IndexFunc(address, isSeparator); end >= 0 {
		address = address[:end]
	}

	if script, ok := bitcoin.TryParseAddress(network, address); ok {
		return ScriptAccount(script)
	}
	return NoAccount
}

// isSeparator reports whether r can't be part of an address, which contains only ASCII letters and digits.
func isSeparator(r rune) bool {
	isDigit := '0' <= r && r <= '9'
	isUpper := 'A' <= r && r <= 'Z'
	isLower := 'a' <= r && r <= 'z'
	return !isDigit && !isUpper && !isLower
}

// ScriptAccount returns the account for an output script, which must be one that [bitcoin.PayableType] accepts.
func ScriptAccount(script []byte) AccountID { return AccountID(script) }

// Script returns the account's output script.
func (id AccountID) Script() []byte { return []byte(id) }

// Text returns the account's address. The result is safe to print.
func (id AccountID) Text(network bitcoin.Network) string {
	if id == NoAccount {
		return "no address"
	}
	if address, err := bitcoin.EncodeAddress(network, id.Script()); err == nil {
		return address
	}
	return fmt.Sprintf("script %x", id.Script())
}

// Valid reports whether id is a standard script. It doesn't check that a Taproot key is on the curve: [ParseAccount]
// already did, and the check is too slow to repeat for every row of a balance table.
func (id AccountID) Valid() bool { return id.dustLimit() > 0 }

// dustLimit returns the smallest output to the account that nodes will relay, or 0 if its script is nonstandard.
func (id AccountID) dustLimit() bitcoin.Sat {
	scriptType, _ := bitcoin.ScriptTypeOf(id.Script()) // Unknown types have a dust limit of 0.
	return scriptType.Dust()
}

// outputSize returns the size in vB of an output paying the account: the value, script length and script.
func (id AccountID) outputSize() int64 { return int64(8 + 1 + len(id)) }

// An Account is a row of a [BalanceTable]: one miner's share of one UTXO.
type Account struct {
	ID     AccountID
	Amount bitcoin.Sat

	// Credited is the height of the last block that contributed to Amount.
	Credited bitcoin.Height
}

// Payable reports whether the balance is at least 1.5 times the dust limit for the account's address. The margin covers
// the highest fee a payday or fallback payout can charge, so a fee bump never turns a payee's output into dust.
func (a Account) Payable() bool {
	dust := a.ID.dustLimit()
	return dust > 0 && 2*a.Amount >= 3*dust
}
